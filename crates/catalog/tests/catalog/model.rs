//! Compares the catalog with a reference model on random command histories. Also checks that batching,
//! snapshots and repeated requests do not change the results.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_catalog::{Overlay, Txn, group_clock, query_guarded, state_hash};
use cairn_testkit::{BTreeStore, audit};
use cairn_types::id::{BlobId, BucketId, Epoch, PlacementGroupId, RequestId, UploadId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{
    DeleteRefusal, Deleted, ListObjects, ListUploads, ListVersions, UploadKey,
};
use cairn_types::namespace::{
    Command, DataMutation, DataQuery, DataReply, DataView, Mutation, MutationRequest, Query,
    Refusal, SettingsGuard, View,
};
use cairn_types::object::Content;
use cairn_types::settings::SettingChange;
use cairn_types::version::NamedVersion;
use proptest::prelude::{ProptestConfig, any, proptest};
use proptest::sample::Index;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

use crate::feed_steps::{Mirror, limits};
use crate::group::{GROUP, Group, MutationResult, apply_data, query_data};
use crate::reference::{self, Model, Version};
use crate::script::{self, KEYS, Script, Step};

const BUCKETS: [BucketId; 3] = [BucketId::new(1), BucketId::new(2), BucketId::new(3)];

/// Applies a history to the store and to the model, and compares each reply.
fn run_history(steps: &[Step]) -> (BTreeStore, Model, Script, Vec<(Command, MutationResult)>) {
    let mut store = BTreeStore::new();
    let mut model = Model::default();
    let mut script = Script::default();
    let mut log = Vec::new();
    for step in steps {
        let Some(command) = script.command(step, &model) else {
            continue;
        };
        let outcome = apply_data(&mut store, &command);
        let expected = model.apply(GROUP, &command);
        assert_eq!(outcome, expected, "{command:?}");
        log.push((command, outcome));
    }
    (store, model, script, log)
}

fn compare_objects(store: &BTreeStore, model: &Model) {
    for id in BUCKETS {
        let bucket = model.buckets.get(&id);
        for text in KEYS {
            let key = ObjectKey::parse(text).unwrap();
            let versions = bucket.and_then(|bucket| bucket.versions.get(&key));
            let versions = versions.map_or_default(Vec::as_slice);
            let get = |version| {
                let query = DataQuery::Object {
                    bucket: id,
                    key: key.clone(),
                    version,
                };
                query_data(store, query)
            };
            let missing = |refusal: Refusal| match bucket {
                Some(_) => Err(refusal),
                None => Err(Refusal::NoSuchBucket),
            };
            if versions.is_empty() {
                assert_eq!(get(None), missing(Refusal::NoSuchKey));
            }
            if versions.iter().all(|version| !version.is_null) {
                let answer = get(Some(NamedVersion::Null));
                assert_eq!(answer, missing(Refusal::NoSuchVersion));
            }
            for (index, version) in versions.iter().enumerate() {
                let answer = get(Some(version.name()));
                let by_id = get(Some(NamedVersion::Id(version.version)));
                assert_eq!(answer, by_id);
                if index + 1 == versions.len() {
                    assert_eq!(answer, get(None));
                }
                compare_version(store, &(id, key.clone()), version, answer);
            }
        }
    }
}

fn compare_version(
    store: &BTreeStore,
    (bucket, key): &(BucketId, ObjectKey),
    expected: &Version,
    answer: Result<DataView, Refusal>,
) {
    let Some(object) = &expected.object else {
        let marker = Refusal::DeleteMarker {
            version: expected.version,
            is_null: expected.is_null,
            last_modified: expected.at,
        };
        assert_eq!(answer, Err(marker));
        return;
    };
    let Ok(DataView::Object(version)) = answer else {
        panic!("{answer:?}");
    };
    assert_eq!(version.version, expected.version);
    assert_eq!(version.is_null, expected.is_null);
    assert_eq!(version.last_modified, expected.at);
    assert_eq!(version.len, object.new.len);
    assert_eq!(version.etag, object.new.etag);
    assert_eq!(version.checksum, object.new.checksum);
    assert_eq!(version.headers, object.new.headers);
    assert_eq!(version.settings, object.new.settings);
    assert_eq!(version.content, object.new.content);
    if let Content::Parts { upload, .. } = version.content {
        let upload = UploadKey {
            bucket: *bucket,
            key: key.clone(),
            upload,
        };
        compare_parts(store, &upload, object);
    }
}

fn compare_parts(store: &BTreeStore, upload: &UploadKey, object: &reference::Object) {
    let answer = query_data(
        store,
        DataQuery::PartContents {
            upload: upload.clone(),
            from: 0,
            limit: 1_000,
        },
    );
    let Ok(DataView::PartContents(parts)) = answer else {
        panic!("{answer:?}");
    };
    let stored = parts.iter().map(|part| {
        (
            part.number,
            part.len,
            &part.etag,
            &part.checksum,
            &part.content,
        )
    });
    let expected = object
        .parts
        .iter()
        .map(|(number, part)| (*number, part.len, &part.etag, &part.checksum, &part.content));
    assert!(stored.eq(expected), "{parts:?} of {object:?}");
}

fn compare_uploads(store: &BTreeStore, model: &Model, script: &Script) {
    for upload in &script.uploads {
        let bucket = model.buckets.get(&upload.bucket);
        let open = bucket.and_then(|row| row.uploads.get(&(upload.key.clone(), upload.upload)));
        let answer = query_data(
            store,
            DataQuery::Parts {
                upload: upload.clone(),
                after: 1,
                limit: 2,
            },
        );
        match (open, answer) {
            (
                Some(open),
                Ok(DataView::Parts {
                    info,
                    parts,
                    truncated,
                }),
            ) => {
                assert_eq!(info.initiated, open.initiated);
                assert_eq!(info.checksum, open.new.checksum);
                assert_eq!(info.settings, open.new.settings);
                assert_eq!(info.initiator, open.new.initiator);
                let mut rest = open.parts.range(2..);
                for part in parts {
                    let (number, (new, at)) = rest.next().unwrap();
                    assert_eq!((part.number, part.last_modified), (*number, *at));
                    assert_eq!((part.len, part.etag), (new.len, new.etag.clone()));
                    assert_eq!(part.checksum, new.checksum);
                }
                assert_eq!(truncated, rest.next().is_some());
            }
            (None, Err(refusal)) => assert_eq!(
                refusal,
                match bucket {
                    Some(_) => Refusal::NoSuchUpload,
                    None => Refusal::NoSuchBucket,
                }
            ),
            (open, answer) => panic!("{open:?} is {answer:?}"),
        }
    }
}

/// Compares the pages of referenced and of degraded blobs. Returns the number of degraded blobs.
fn compare_blob_entries(store: &BTreeStore, model: &Model) -> u64 {
    let page = |query| match query_data(store, query) {
        Ok(DataView::Blobs { entries, next }) => (entries, next),
        other => panic!("{other:?}"),
    };
    let mut expected = model.blob_entries();
    let mut listed = Vec::new();
    for group in (0..3).map(PlacementGroupId::new) {
        let mut next = Some(BlobId::new(group, GROUP, 0, 0));
        while let Some(from) = next {
            let (entries, after) = page(DataQuery::Blobs { from, limit: 2 });
            listed.extend(entries);
            next = after;
        }
    }
    assert_eq!(listed, expected);
    let named = expected.iter().map(|entry| entry.extent.blob);
    let freed = model.freed().into_iter().map(|freed| freed.blob);
    let blobs = named.chain(freed).chain([BlobId::from_bits(0)]).collect();
    assert_eq!(page(DataQuery::BlobsById { blobs }), (listed, None));

    expected.retain(|entry| !entry.extent.missing_shards.is_empty());
    let mut after = None;
    for chunk in expected.chunks(2).chain([[].as_slice()]) {
        assert_eq!(page(DataQuery::DegradedBlobs { after, limit: 2 }).0, chunk);
        after = chunk.last().map(|entry| entry.extent.blob);
    }
    expected.len() as u64
}

/// Compares the state of every blob that the history named.
fn compare_blobs(store: &BTreeStore, model: &Model, script: &Script) {
    let freed = query_data(
        store,
        DataQuery::FreedBlobs {
            after: None,
            limit: 1_000,
        },
    );
    assert_eq!(freed, Ok(DataView::FreedBlobs(model.freed())));
    let Ok(DataView::Status(status)) = query_data(store, DataQuery::Status) else {
        panic!("no status");
    };
    let referenced = model.referenced();
    let degraded_count = compare_blob_entries(store, model);
    assert_eq!(status.clock, model.clock);
    assert_eq!(status.clock, group_clock(store).unwrap());
    assert_eq!(status.horizon, model.horizon);
    assert_eq!(status.freed_blobs, model.freed().len() as u64);
    assert_eq!(status.condemned_blobs, model.condemned.len() as u64);
    assert_eq!(status.degraded_blobs, degraded_count);
    assert_eq!(status.state_hash, state_hash(store).unwrap());

    let ours: BTreeSet<BlobId> = script
        .blobs
        .iter()
        .copied()
        .filter(|blob| blob.group() == GROUP)
        .collect();
    let blobs: Vec<BlobId> = ours.into_iter().collect();
    for blobs in blobs.chunks(1_000) {
        let probe = Command {
            apply_version: 1,
            request: MutationRequest {
                request: RequestId::new(0),
                id_created_at: model.clock,
                guard: None,
                mutation: Mutation::Data(DataMutation::CondemnBlobs {
                    blobs: blobs.to_vec(),
                }),
                origin: None,
            },
            proposed: model.clock,
            uptime: None,
            random: 0,
        };
        let outcome = apply_data(&mut Overlay::new(store), &probe);
        let unreferenced = blobs.iter().filter(|blob| !referenced.contains_key(blob));
        let condemned = unreferenced.filter(|blob| !model.is_replaced(**blob));
        assert_eq!(
            outcome,
            Ok(DataReply::Condemned(condemned.copied().collect()))
        );
    }
}

fn compare_counters(store: &BTreeStore, model: &Model) {
    for bucket in BUCKETS {
        let row = model.buckets.get(&bucket);
        let versioning = row.map(|row| DataView::Versioning(row.settings.versioning));
        assert_eq!(
            query_data(store, DataQuery::Versioning { bucket }),
            versioning.ok_or(Refusal::NoSuchBucket)
        );
        let settings = row.map(|row| DataView::Settings(Box::new(row.settings.clone())));
        assert_eq!(
            query_data(store, DataQuery::Settings { bucket }),
            settings.clone().ok_or(Refusal::NoSuchBucket)
        );
        compare_guards(store, bucket, settings.as_ref());
        let counters = model.counters(bucket).map(DataView::Counters);
        assert_eq!(
            query_data(store, DataQuery::Counters { bucket }),
            counters.ok_or(Refusal::NoSuchBucket)
        );
    }
}

/// Checks that a guarded query succeeds only with the current settings epoch.
fn compare_guards(store: &BTreeStore, bucket: BucketId, settings: Option<&DataView>) {
    let query = Query::Data(DataQuery::Settings { bucket });
    let latest = match settings {
        Some(DataView::Settings(settings)) => settings.epoch.get(),
        _ => 1,
    };
    for known in [latest - 1, latest, latest + 1] {
        let epoch = Epoch::new(known);
        let guard = SettingsGuard {
            bucket,
            settings: epoch,
        };
        let answer = query_guarded(store, GROUP, Some(guard), &query).unwrap();
        let expected = settings.cloned().filter(|_| known == latest);
        assert_eq!(
            answer,
            expected.map(View::Data).ok_or(Refusal::SettingsChanged)
        );
    }
}

/// Compares every page of every listing.
fn compare_listings(store: &BTreeStore, model: &Model, pages: &[PageRequest], script: &Script) {
    for page in pages {
        for bucket in BUCKETS {
            let mut objects = ListObjects {
                bucket,
                prefix: page.prefix.clone(),
                delimiter: page.delimiter.clone(),
                after: page.after.clone(),
                limit: page.limit,
            };
            while let Some(expected) = model.list_objects(&objects) {
                store.reset_read_counts();
                let answer = query_data(store, DataQuery::ListObjects(objects.clone()));
                assert_eq!(answer.as_ref(), Ok(&expected), "{objects:?}");
                let DataView::Objects {
                    objects: rows,
                    common_prefixes,
                    next,
                } = expected
                else {
                    panic!("{expected:?}");
                };
                let seeks = store.reset_read_counts().seeks;
                assert!(seeks <= 1 + (rows.len() + common_prefixes.len()) as u64);
                let Some(next) = next else { break };
                objects.after = next;
            }
            compare_versions(store, model, page, bucket);
            let mut uploads = ListUploads {
                bucket,
                prefix: page.prefix.clone(),
                delimiter: page.delimiter.clone(),
                after_key: page.after.clone(),
                after_upload: page.after_upload(script),
                limit: page.limit,
                hides_imports: false,
            };
            while let Some(expected) = model.list_uploads(&uploads) {
                let answer = query_data(store, DataQuery::Uploads(uploads.clone()));
                assert_eq!(answer.as_ref(), Ok(&expected), "{uploads:?}");
                let DataView::Uploads { next, .. } = expected else {
                    panic!("{expected:?}");
                };
                let Some((key, upload)) = next else { break };
                uploads.after_key = key;
                uploads.after_upload = upload;
            }
        }
    }
}

/// Compares every page of a listing of versions.
fn compare_versions(store: &BTreeStore, model: &Model, page: &PageRequest, bucket: BucketId) {
    let mut query = ListVersions {
        bucket,
        prefix: page.prefix.clone(),
        delimiter: page.delimiter.clone(),
        after_key: page.after.clone(),
        after_version: page.after_version(bucket, model),
        limit: page.limit,
    };
    while let Some(expected) = model.list_versions(&query) {
        store.reset_read_counts();
        let answer = query_data(store, DataQuery::ListVersions(query.clone()));
        assert_eq!(answer.as_ref(), Ok(&expected), "{query:?}");
        let DataView::Versions {
            common_prefixes,
            next,
            ..
        } = expected
        else {
            panic!("{expected:?}");
        };
        let seeks = store.reset_read_counts().seeks;
        assert!(seeks <= 1 + common_prefixes.len() as u64);
        let Some((key, version)) = next else { break };
        query.after_key = key;
        query.after_version = version;
    }
}

#[derive(Debug, Clone)]
struct PageRequest {
    prefix: String,
    delimiter: String,
    after: String,
    after_upload: Option<Index>,
    after_version: Option<Index>,
    limit: u32,
}

impl PageRequest {
    fn after_upload(&self, script: &Script) -> Option<UploadId> {
        let index = self.after_upload.as_ref()?;
        let uploads = &script.uploads;
        (!uploads.is_empty()).then(|| index.get(uploads).upload)
    }

    /// Selects a version of any key of the bucket, or the null version, which may not exist.
    fn after_version(&self, bucket: BucketId, model: &Model) -> Option<NamedVersion> {
        let index = self.after_version.as_ref()?;
        let bucket = model.buckets.get(&bucket);
        let versions: Vec<_> = bucket
            .into_iter()
            .flat_map(|bucket| bucket.versions.values().flatten())
            .map(Version::name)
            .chain([NamedVersion::Null])
            .collect();
        Some(*index.get(&versions))
    }
}

proptest::prop_compose! {
    fn pages()(pages in proptest::collection::vec((
        proptest::sample::select(vec!["", "a", "a/", "a→", "a\0", "a/b", "b", "c", "\u{10ffff}"]),
        proptest::sample::select(vec!["", "/", "→", "b/", "b", "\0", "\u{10ffff}"]),
        proptest::sample::select([&KEYS[..], &["", "", "", "a/b/", "a→", "Z", "z"]].concat()),
        any::<[Option<Index>; 2]>(),
        0_u32..5,
    ), 4)) -> Vec<PageRequest> {
        pages
            .into_iter()
            .map(|(prefix, delimiter, after, [after_upload, after_version], limit)| PageRequest {
                prefix: prefix.to_owned(),
                delimiter: delimiter.to_owned(),
                after: after.to_owned(),
                after_upload,
                after_version,
                limit,
            })
            .collect()
    }
}

/// Returns the variant name of a reply or refusal, such as `Committed`.
fn variant_name(outcome: &MutationResult) -> String {
    let text = match outcome {
        Ok(reply) => format!("{reply:?}"),
        Err(refusal) => format!("{refusal:?}"),
    };
    let word = text.split(|letter: char| !letter.is_alphanumeric());
    word.take(1).collect()
}

/// Returns a label for the result of each deletion.
fn deletion_labels(command: &Command, outcome: &MutationResult) -> Vec<String> {
    let (
        Mutation::Data(DataMutation::DeleteObjects { targets, .. }),
        Ok(DataReply::Deleted(deleted)),
    ) = (&command.request.mutation, outcome)
    else {
        return Vec::new();
    };
    let words = targets.iter().zip(deleted).map(|(target, deleted)| {
        let what = match deleted {
            Deleted::Missing => return "missing".to_owned(),
            Deleted::Removed { is_marker: true } => "marker removed",
            Deleted::Removed { is_marker: false } => "object removed",
            Deleted::Marked { is_null: true, .. } => "key marked as null",
            Deleted::Marked { is_null: false, .. } => "key marked",
            Deleted::Refused(DeleteRefusal::Locked) => "locked",
            Deleted::Refused(DeleteRefusal::PreconditionFailed) => "kept",
        };
        match target.version {
            None => what.replace("object", "key"),
            Some(NamedVersion::Null) => format!("{what} by null"),
            Some(NamedVersion::Id(_)) => format!("{what} by id"),
        }
    });
    words.collect()
}

/// Replies and labels of deletions that the random histories must lead to.
const COVERED_REPLIES: &[&str] = &[
    "BlobCondemned",
    "BucketInTransition",
    "BucketNotEmpty",
    "ChangedDuringUpload",
    "ChecksumKindMismatch",
    "ChecksumMismatch",
    "Committed",
    "Condemned",
    "Deleted",
    "Done",
    "InvalidBucketState",
    "NoObjectLock",
    "Settings",
    "SettingsChanged",
    "VersionChanged",
    "kept",
    "kept by id",
    "locked by id",
    "Drained",
    "InvalidPart",
    "InvalidPartOrder",
    "Malformed",
    "NoSuchBucket",
    "NoSuchKey",
    "NoSuchUpload",
    "PartCommitted",
    "PartTooSmall",
    "PreconditionFailed",
    "QuotaExceeded",
    "RequestTooNew",
    "RequestTooOld",
    "UploadCreated",
    "key marked",
    "key marked as null",
    "key removed",
    "marker removed by id",
    "marker removed by null",
    "object removed by id",
    "object removed by null",
];

#[test]
fn random_histories_cover_every_reply_of_data_groups() {
    let mut runner = TestRunner::deterministic();
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    let mut rare = COVERED_REPLIES.to_vec();
    // The rarest replies occur in about one of fifty histories.
    for _ in 0..1000 {
        let steps = script::steps(120).new_tree(&mut runner).unwrap().current();
        let (_, _, _, log) = run_history(&steps);
        for (command, outcome) in &log {
            *counts.entry(variant_name(outcome)).or_default() += 1;
            for label in deletion_labels(command, outcome) {
                *counts.entry(label).or_default() += 1;
            }
        }
        rare.retain(|wanted| counts.get(*wanted).is_none_or(|count| *count < 5));
        if rare.is_empty() {
            break;
        }
    }
    assert!(rare.is_empty(), "{rare:?}: {counts:?}");
}

/// Applies commands to an overlay and writes all changes as one batch.
fn apply_batch(store: &mut BTreeStore, batch: &[(Command, MutationResult)]) {
    let mut overlay = Overlay::new(&*store);
    for (command, outcome) in batch {
        assert_eq!(apply_data(&mut overlay, command), *outcome);
    }
    for (key, value) in overlay.into_writes() {
        match value {
            Some(value) => store.put(key, value),
            None => store.delete(key),
        }
    }
}

fn snapshot(store: &BTreeStore) -> BTreeStore {
    let rows = store.rows();
    rows.map(|(key, value)| (key.to_vec(), Bytes::copy_from_slice(value)))
        .collect()
}

fn cases(default: u32) -> ProptestConfig {
    ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::with_cases(default)
    }
}

proptest! {
    #![proptest_config(cases(1_000))]

    #[test]
    fn catalog_matches_reference_model(steps in script::steps(120), pages in pages()) {
        let (store, model, script, _) = run_history(&steps);
        assert_eq!(audit(&store).unwrap(), []);
        compare_objects(&store, &model);
        compare_uploads(&store, &model, &script);
        compare_blobs(&store, &model, &script);
        compare_counters(&store, &model);
        compare_listings(&store, &model, &pages, &script);
    }

    #[test]
    fn purge_after_any_history_is_consistent_after_each_command(
        mut steps in script::steps(60),
        limit in 1_u32..5,
    ) {
        steps.extend(script::purge_steps(limit));
        let (store, model, script, log) = run_history(&steps);
        let mut replayed = BTreeStore::new();
        for (command, _) in &log {
            let outcome = apply_data(&mut replayed, command);
            if outcome == Ok(DataReply::Drained { more: true }) {
                assert_eq!(audit(&replayed).unwrap(), []);
            }
        }
        assert_eq!(audit(&store).unwrap(), []);
        compare_objects(&store, &model);
        compare_uploads(&store, &model, &script);
        compare_blobs(&store, &model, &script);
        compare_counters(&store, &model);
    }

    #[test]
    fn same_log_gives_same_rows_regardless_of_batches_and_snapshots(
        steps in script::steps(60),
        batch_len in 1_usize..9,
        snapshot_at in any::<Index>(),
    ) {
        let (store, _, _, log) = run_history(&steps);
        let mut batched = BTreeStore::new();
        for batch in log.chunks(batch_len) {
            apply_batch(&mut batched, batch);
        }
        assert_eq!(batched, store);

        let (before, behind) = log.split_at(snapshot_at.index(log.len() + 1));
        let mut first = BTreeStore::new();
        apply_batch(&mut first, before);
        let mut second = snapshot(&first);
        apply_batch(&mut second, behind);
        assert_eq!(second, store);
        assert_eq!(state_hash(&second).unwrap(), state_hash(&store).unwrap());
    }

    #[test]
    fn repeated_requests_change_only_clock_and_hash(
        steps in script::steps(60),
        repeats in proptest::collection::vec((any::<Index>(), any::<u128>()), 1..20),
    ) {
        let (store, model, script, log) = run_history(&steps);
        let mut repeated = BTreeStore::new();
        for (at, (command, outcome)) in log.iter().enumerate() {
            assert_eq!(apply_data(&mut repeated, command), *outcome);
            for (index, random) in &repeats {
                let before = index.index(at + 1);
                let (command, outcome) = &log[before];
                // A client retries a request that was refused as too new under a new id, so it is not
                // repeated here.
                if matches!(outcome, Err(Refusal::RequestTooNew { .. })) {
                    continue;
                }
                let again = Command { random: *random, ..command.clone() };
                let answer = apply_data(&mut repeated, &again);
                let is_cleanup = command.request.mutation == Mutation::Data(DataMutation::RunCleanup);
                assert!(
                    answer == *outcome || matches!(answer, Err(Refusal::RequestTooOld { .. })) || is_cleanup,
                    "{answer:?} instead of {outcome:?}"
                );
            }
        }
        assert_eq!(audit(&repeated).unwrap(), []);
        compare_objects(&repeated, &model);
        compare_uploads(&repeated, &model, &script);
        compare_blobs(&repeated, &model, &script);
        compare_counters(&repeated, &model);
        assert_eq!(group_clock(&repeated).unwrap(), group_clock(&store).unwrap());
    }
}

#[test]
fn replaying_the_change_feed_gives_the_versions_after_every_command() {
    let mut runner = TestRunner::deterministic();
    let mut entry_count = 0;
    for _ in 0..100 {
        let steps = script::steps(80).new_tree(&mut runner).unwrap().current();
        let (_, _, _, log) = run_history(&steps);
        let mut group = Group::new();
        let mut mirror = Mirror::default();
        apply_data(&mut group.store, &log[0].0).unwrap();
        group.now = log[0].0.proposed;
        group.serial = 1 << 40;
        group.set(limits(600, 1 << 20));
        for (command, _) in &log[1..] {
            if matches!(
                command.request.mutation,
                Mutation::Data(
                    DataMutation::DrainBucket { .. }
                        | DataMutation::ChangeSettings {
                            change: SettingChange::Feed(_),
                            ..
                        }
                )
            ) {
                continue;
            }
            _ = apply_data(&mut group.store, command);
            entry_count += mirror.follow(&group).len();
        }
        group.audit();
    }
    assert!(entry_count > 300, "{entry_count}");
}
