//! Replicas and the order of versions: two buckets converge, and a replica cannot bypass a bucket's rules.

use cairn_types::etag::ETag;
use cairn_types::id::{Order, VersionId};
use cairn_types::lock::{BucketLock, LegalHold, ObjectLock, Retention, RetentionMode};
use cairn_types::namespace::data::{KeyAction, ListedVersion, UploadKey};
use cairn_types::namespace::feed::{ChangeKind, ConsumerKind};
use cairn_types::namespace::{DataMutation, DataReply, Refusal};
use cairn_types::object::NewUpload;
use cairn_types::replication::{
    CopyState, RecordedCopy, Replica, ReplicatedChange, ReplicationMutation, ReplicationState,
    RestoredAs, VersionOrigin,
};
use cairn_types::settings::{ObjectSettings, Quota, SettingChange};
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;
use cairn_types::version::{NamedVersion, Versioning};

use crate::feed_steps::{Mirror, subscribed};
use crate::group::{BUCKET, Dice, Group, MutationResult, malformed, object, object_key};
use crate::lifecycle_steps::{FAR_FUTURE, rules, target};
use crate::upload::{complete, put_part};
use crate::versions::{add_delete_marker, delete, with_versions};

const DELETE: ReplicatedChange = ReplicatedChange::Delete {
    bypass_governance: false,
};

/// Returns a versioned bucket with replication and lifecycle rules. Each number gives other random bits.
fn site(number: u128) -> Group {
    let mut group = with_versions();
    group.serial += number * 5_000;
    group.set(subscribed(ConsumerKind::Replication, &[("other", "")]));
    group.set(rules(true));
    group
}

fn replica(order: u64, random: u64) -> Replica {
    Replica {
        version: VersionId::new(Order::new(order), random),
        last_modified: Timestamp::from_millis(1_000),
        etag: Some(ETag::from_md5([3; 16])),
    }
}

fn settings_of(replica: &Replica) -> ObjectSettings {
    let state = ReplicationState::of_replica(replica.clone(), Timestamp::default());
    ObjectSettings {
        replication: Some(Box::new(state)),
        ..ObjectSettings::default()
    }
}

fn put_replica(group: &mut Group, key: &str, replica: &Replica) -> MutationResult {
    let mut new = object(7, group.new_body(7));
    new.settings = settings_of(replica);
    group.put(key, new)
}

fn upload_replica(group: &mut Group, key: &str, replica: &Replica) -> UploadKey {
    let bucket = BUCKET;
    let key = object_key(key);
    let created = group.mutate(DataMutation::CreateUpload {
        bucket,
        key: key.clone(),
        upload: NewUpload {
            settings: settings_of(replica),
            ..NewUpload::default()
        },
    });
    let Ok(DataReply::UploadCreated { upload, .. }) = created else {
        panic!("{created:?}");
    };
    let upload = UploadKey {
        bucket,
        key,
        upload,
    };
    put_part(group, &upload, 1, 7).unwrap();
    upload
}

fn receive(
    group: &mut Group,
    key: &str,
    version: VersionId,
    change: ReplicatedChange,
) -> MutationResult {
    let bucket = BUCKET;
    let key = object_key(key);
    group.mutate(DataMutation::Replication(ReplicationMutation::Apply {
        bucket,
        key,
        version,
        change,
    }))
}

fn marker(last_modified: Timestamp) -> ReplicatedChange {
    let owner = None;
    ReplicatedChange::Marker {
        last_modified,
        owner,
    }
}

fn settings(changed: Timestamp, tags: Tags, lock: Option<ObjectLock>) -> ReplicatedChange {
    ReplicatedChange::Settings {
        changed,
        tags,
        lock,
        bypass_governance: false,
    }
}

/// Returns all versions with their tags.
fn snapshot(group: &Group) -> Vec<(ListedVersion, Tags)> {
    let summaries = ["a", "b"]
        .into_iter()
        .flat_map(|key| group.history(key).versions);
    let tags = summaries.map(|one| one.object.map_or_default(|object| object.tags));
    group.all_versions().into_iter().zip(tags).collect()
}

/// Sends a version as it was at some time.
fn deliver(to: &mut Group, (listed, tags): (ListedVersion, Tags), is_multipart: bool) {
    let key = listed.key.as_str();
    let version = listed.version;
    let last_modified = listed.last_modified;
    let Some(content) = listed.object else {
        receive(to, key, version, marker(last_modified)).unwrap();
        return;
    };
    let replica = Replica {
        version,
        last_modified,
        etag: Some(content.etag),
    };
    if is_multipart {
        let upload = upload_replica(to, key, &replica);
        complete(to, &upload, 1..=1).unwrap();
    } else {
        put_replica(to, key, &replica).unwrap();
    }
    let changed = listed.replication.unwrap().settings_changed;
    receive(to, key, version, settings(changed, tags, None)).unwrap();
}

fn change_at_random(group: &mut Group, dice: &mut Dice) {
    group.now = group.now.plus_millis([0, 0, 0, 1, 50][dice.below(5)]);
    let key = ["a", "b"][dice.below(2)];
    let oldest = group
        .history(key)
        .versions
        .into_iter()
        .rfind(|one| one.object.is_some());
    let created = match (dice.below(5), oldest) {
        (0, _) => add_delete_marker(group, key).0,
        (1, _) | (_, None) => group.put_blob(key),
        (_, Some(oldest)) => {
            group.tag(key, oldest.version, &dice.0.to_string()).unwrap();
            return;
        }
    };
    assert_eq!(group.history(key).versions[0].version, created);
}

#[test]
fn buckets_that_exchange_replicas_in_any_order_and_repeatedly_converge() {
    for seed in 0..30 {
        println!("seed {seed}");
        let mut dice = Dice(seed);
        let mut sites = [site(0), site(1)];
        sites[1].now = sites[1].now.plus_millis(seed % 2 * 3_600_000);
        let mut mirrors = [Mirror::default(), Mirror::default()];
        let mut in_flight = Vec::new();
        let mut changes_left = 30;
        while changes_left > 0 || !in_flight.is_empty() {
            let mut side = dice.below(2);
            let is_local = changes_left > 0 && (in_flight.is_empty() || dice.below(5) < 2);
            if is_local {
                changes_left -= 1;
                change_at_random(&mut sites[side], &mut dice);
            } else {
                let version;
                (side, version) = in_flight.swap_remove(dice.below(in_flight.len()));
                deliver(&mut sites[side], version, dice.below(3) == 0);
            }
            for change in mirrors[side].follow(&sites[side]) {
                assert_eq!(change.is_replicated, !is_local);
                if is_local {
                    let mut versions = snapshot(&sites[side]).into_iter();
                    let version = versions
                        .find(|(one, _)| one.version == change.version)
                        .unwrap();
                    in_flight.extend(vec![(1 - side, version); 1 + dice.below(2)]);
                }
            }
        }
        let [left, right] = sites.map(|group| {
            group.audit();
            let mut versions = snapshot(&group);
            for (listed, _) in &mut versions {
                listed.replication = None;
            }
            (versions, group.counters())
        });
        assert_eq!(left, right);
    }
}

#[test]
fn orders_increase_across_the_upgrade_and_within_one_millisecond() {
    let mut group = with_versions();
    let mut orders = Vec::new();
    for apply_version in [7, 7].into_iter().chain([8, 7].repeat(100)) {
        group.apply_version = apply_version;
        orders.push(group.put_blob("a").order().get());
    }
    assert_eq!(orders[..2], [1, 2]);
    assert_eq!(orders[2] >> 21, group.now.as_millis());
    assert!(orders[2..].is_sorted_by(|left, right| left + (1 << 14) == *right));
}

#[test]
fn replica_never_replaces_a_version_and_needs_a_plausible_id() {
    let mut group = Group::with_bucket();
    let null = group.put_blob("a");
    assert_eq!(
        put_replica(&mut group, "a", &replica(1, 1)),
        Err(Refusal::InvalidBucketState)
    );
    group.set(SettingChange::Versioning(Versioning::Enabled));
    let taken = null.order().get();
    let late = Replica {
        last_modified: FAR_FUTURE,
        ..replica(1, 1)
    };
    for (replica, refusal) in [
        (replica(taken, 1), Refusal::ReplicaConflict),
        (replica(taken, null.random()), Refusal::ReplicaConflict),
        (replica(u64::MAX, 1), Refusal::ReplicaFromFuture),
        (late, Refusal::ReplicaFromFuture),
        (replica(0, 1), malformed()),
    ] {
        assert_eq!(put_replica(&mut group, "a", &replica), Err(refusal.clone()));
        let change = marker(replica.last_modified);
        assert_eq!(
            receive(&mut group, "a", replica.version, change),
            Err(refusal)
        );
    }
    for order in [taken + 1, 1] {
        put_replica(&mut group, "a", &replica(order, 1)).unwrap();
    }
    assert_eq!(group.all_versions()[1].version, null);
    receive(&mut group, "a", replica(taken + 1, 1).version, DELETE).unwrap();
    assert_eq!(group.newest("a").version, null);
    group.audit();
}

#[test]
fn replica_counts_toward_the_quota_once_and_a_repetition_frees_its_blobs() {
    let mut group = site(0);
    let uploads = [(); 2].map(|()| upload_replica(&mut group, "a", &replica(5, 1)));
    group.set(SettingChange::Quota(Quota {
        bytes: Some(10),
        ..Quota::default()
    }));
    let first = complete(&mut group, &uploads[0], 1..=1).unwrap();
    for upload in &uploads {
        assert_eq!(complete(&mut group, upload, 1..=1).unwrap(), first);
    }
    assert_eq!(put_replica(&mut group, "a", &replica(5, 1)).unwrap(), first);
    assert_eq!(
        put_replica(&mut group, "a", &replica(4, 1)),
        Err(Refusal::QuotaExceeded)
    );
    assert_eq!((group.status().freed_blobs, group.ends()), (2, (0, 1)));
    group.audit();
}

#[test]
fn replica_between_two_versions_outdates_a_lifecycle_decision() {
    let mut group = site(0);
    put_replica(&mut group, "a", &replica(1, 1)).unwrap();
    group.put_blob("a");
    let decision = group.decision("a", &[KeyAction::RemoveNoncurrent(replica(1, 1).version)]);
    put_replica(&mut group, "a", &replica(2, 1)).unwrap();
    assert_eq!(group.decide(decision), [false]);
}

#[test]
fn lock_survives_replicated_changes_and_concurrent_tags() {
    let mut group = site(0);
    let version = group.put_blob("a");
    let now = group.now;
    group.tag("a", version, "later").unwrap();
    let lock = |until, legal_hold| ObjectLock {
        retention: Some(Retention {
            mode: RetentionMode::Compliance,
            until,
        }),
        legal_hold,
    };
    let send = |group: &mut Group, changed, lock| {
        receive(
            group,
            "a",
            version,
            settings(changed, Tags::default(), Some(lock)),
        )
    };
    let earlier = Timestamp::from_millis(1);
    let later = now.plus_millis(1);
    let strong = lock(FAR_FUTURE, Some(LegalHold::On));
    assert_eq!(
        send(&mut group, earlier, strong),
        Err(Refusal::NoObjectLock)
    );
    group.set(SettingChange::Lock(BucketLock::default()));
    send(&mut group, earlier, strong).unwrap();
    assert_eq!(group.newest("a").settings.tags.get("tag"), Some("later"));

    for weaker in [ObjectLock::default(), lock(later, Some(LegalHold::Off))] {
        send(&mut group, earlier, weaker).unwrap();
        assert_eq!(send(&mut group, later, weaker), Err(Refusal::ObjectLocked));
    }
    send(&mut group, later, lock(FAR_FUTURE, None)).unwrap();
    assert_eq!(group.newest("a").settings.lock, strong);
    assert_eq!(
        receive(&mut group, "a", version, DELETE),
        Err(Refusal::ObjectLocked)
    );
}

#[test]
fn state_of_a_copy_covers_one_change_and_reaches_the_feed_with_a_failure_or_deletion() {
    use ChangeKind::{Delete, Put, PutAcl, PutTags, ReplicationFailed};
    let mut group = site(0);
    let version = group.put_blob("a");
    let record = |group: &mut Group, destination: &str, change, failure: Option<&str>| {
        let state = CopyState {
            destination: destination.to_owned(),
            change,
            foreign_version: None,
            failure: failure.map(str::to_owned),
        };
        let bucket = BUCKET;
        let key = object_key("a");
        let copies = vec![RecordedCopy {
            key,
            version,
            state,
        }];
        let mutation = ReplicationMutation::RecordCopies { bucket, copies };
        group.mutate(DataMutation::Replication(mutation)).unwrap()
    };
    let current = |group: &Group| {
        let state = group.newest("a").settings.replication.unwrap();
        state.current_copy("other").map(|copy| copy.change)
    };
    record(&mut group, "other", 1, None);
    assert_eq!(current(&group), Some(1));
    let target = target("a", version);
    let acl = None;
    group
        .mutate(DataMutation::SetObjectAcl { target, acl })
        .unwrap();
    assert_eq!(current(&group), None);
    record(&mut group, "other", 2, None);
    group.tag("a", version, "1").unwrap();
    assert_eq!(current(&group), None);
    for (change, failure) in [(3, Some("denied")), (3, Some("again")), (1, None)] {
        record(&mut group, "other", change, failure);
    }
    assert_eq!(current(&group), Some(3));
    for number in 0..ReplicationState::MAX_COPIES {
        record(&mut group, &number.to_string(), 3, None);
    }
    delete(&mut group, "a", Some(NamedVersion::Id(version)));
    assert_eq!(
        record(&mut group, "other", 3, None),
        DataReply::Decided(vec![false])
    );
    let changes = group.changes(0).into_iter();
    let (kinds, copies): (Vec<_>, Vec<_>) = changes.map(|one| (one.kind, one.copies.len())).unzip();
    assert_eq!(kinds, [Put, PutAcl, PutTags, ReplicationFailed, Delete]);
    assert_eq!(copies, [0, 0, 0, 1, ReplicationState::MAX_COPIES]);
}

#[test]
fn restored_version_returns_to_its_place_once_and_is_an_original() {
    let mut group = site(0);
    let newest = group.put_blob("a");
    let identity = replica(2, 1);
    for _ in 0..2 {
        let mut new = object(7, group.new_body(7));
        let origin = VersionOrigin::Restored(RestoredAs::SameVersion {
            identity: identity.clone(),
            etag: None,
        });
        new.settings.replication = Some(Box::new(ReplicationState::new(origin)));
        group.put("a", new).unwrap();
        let marker = ReplicationMutation::RestoreMarker {
            bucket: BUCKET,
            key: object_key("a"),
            identity: replica(1, 1),
            owner: None,
        };
        group.mutate(DataMutation::Replication(marker)).unwrap();
    }
    let versions = group.all_versions();
    let ids: Vec<_> = versions.iter().map(|listed| listed.version).collect();
    assert_eq!(ids, [newest, identity.version, replica(1, 1).version]);
    for restored in &versions[1..] {
        assert_eq!(restored.last_modified, identity.last_modified);
        let state = restored.replication.as_ref().unwrap();
        assert!(state.origin.is_restored() && state.change > 0);
    }
    group.audit();
}

#[test]
fn restored_etag_needs_neither_an_identity_nor_versioning() {
    let mut group = Group::with_bucket();
    let etag = ETag::from_md5([9; 16]);
    let mut new = object(7, group.new_body(7));
    let origin = VersionOrigin::Restored(RestoredAs::NewVersion { etag: etag.clone() });
    new.settings.replication = Some(Box::new(ReplicationState::new(origin)));
    group.put("a", new).unwrap();
    let stored = group.newest("a");
    assert!(stored.is_null);
    assert_eq!(stored.etag, etag);
    group.audit();
}
