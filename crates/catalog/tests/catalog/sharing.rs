//! Copies by reference, renames, and the replacement of shared blobs.

mod parts;
pub(crate) mod slices;

use cairn_types::id::{BlobId, PlacementGroupId};
use cairn_types::namespace::data::{
    BlobEntry, DeleteTarget, KeyAction, MAX_SHARERS, Rename, RenameTarget, RenameToken, SharedCopy,
    Sharers, SharingMutation, WriteCondition,
};
use cairn_types::namespace::{DataMutation, DataQuery, DataView, Mutation, Refusal};
use cairn_types::object::{Extent, ObjectVersion};
use cairn_types::settings::{Quota, SettingChange};
use cairn_types::storage_class::StorageClass;
use cairn_types::version::{NamedVersion, Versioning};

use crate::apply_versions::adapted;
use crate::group::{BUCKET, Dice, Group, MutationResult, extent, object_key};
use crate::upload::complete_object;

fn change(group: &mut Group, mutation: SharingMutation) -> MutationResult {
    let result = group.mutate(DataMutation::Sharing(mutation));
    group.audit();
    result
}

fn copy(group: &mut Group, source: &ObjectVersion, to: &str) -> MutationResult {
    change(group, copying(source, to))
}

pub(crate) fn copying(source: &ObjectVersion, to: &str) -> SharingMutation {
    let copy = SharedCopy {
        from: source.key.clone(),
        source: source.version,
        to: object_key(to),
        headers: source.headers.clone(),
        settings: source.settings.clone(),
        condition: WriteCondition::Always,
        announced_id: None,
    };
    SharingMutation::Copy(BUCKET, Box::new(copy))
}

fn renaming(source: &ObjectVersion, to: &str) -> Rename {
    Rename {
        from: source.key.clone(),
        source: Some(source.version),
        to: object_key(to),
        target: RenameTarget::Any,
        token: None,
        sealed_key: None,
    }
}

fn rename(group: &mut Group, request: &Rename) -> MutationResult {
    change(
        group,
        SharingMutation::Rename(BUCKET, Box::new(request.clone())),
    )
}

fn replace(group: &mut Group, old: &Extent, sharers: Sharers) -> MutationResult {
    let new = vec![extent(group.blob(), old.plain_len)];
    let old = old.blob;
    change(group, SharingMutation::Replace { old, new, sharers })
}

fn entries(group: &Group) -> Vec<BlobEntry> {
    let from = BlobId::first_in(PlacementGroupId::new(1));
    match group.query(DataQuery::Blobs { from, limit: 1_000 }) {
        Ok(DataView::Blobs { entries, .. }) => entries,
        other => panic!("{other:?}"),
    }
}

/// Returns the concatenated keys of each blob.
fn holders(group: &Group) -> Vec<String> {
    entries(group)
        .iter()
        .map(|entry| entry.holders().map(|(key, _)| key.as_str()).collect())
        .collect()
}

/// Returns a group in which `a` and `b` share a blob, and the version of `a`.
fn with_copy() -> (Group, ObjectVersion) {
    let mut group = Group::with_rules();
    group.put_blob("a");
    let source = group.newest("a");
    copy(&mut group, &source, "b").unwrap();
    (group, source)
}

#[test]
fn shared_blob_counts_for_each_version_and_is_freed_with_the_last() {
    let (mut group, source) = with_copy();
    assert_eq!(group.counters().bytes, 14);
    group.set(SettingChange::Quota(Quota {
        bytes: Some(14),
        ..Quota::default()
    }));
    assert_eq!(copy(&mut group, &source, "c"), Err(Refusal::QuotaExceeded));
    rename(&mut group, &renaming(&source, "c")).unwrap();
    assert_eq!(copy(&mut group, &source, "d"), Err(Refusal::NotShareable));
    for (key, freed) in [("b", 0), ("c", 1)] {
        group.delete(&[key]).unwrap();
        assert_eq!(group.status().freed_blobs, freed);
    }
}

#[test]
fn limit_of_sharers_stops_copies_but_not_renames() {
    let (mut group, source) = with_copy();
    for number in 2..MAX_SHARERS {
        copy(&mut group, &source, &number.to_string()).unwrap();
    }
    assert_eq!(copy(&mut group, &source, "c"), Err(Refusal::NotShareable));
    rename(&mut group, &renaming(&source, "c")).unwrap();
}

#[test]
fn replacement_reaches_only_the_selected_versions() {
    let (mut group, source) = with_copy();
    copy(&mut group, &source, "c").unwrap();
    copy(&mut group, &source, "d").unwrap();
    let version = group.newest("d").version;
    let class = StorageClass::StandardIa;
    assert!(group.act("d", KeyAction::SetClass { version, class }));
    let old = entries(&group).remove(0).extent;
    replace(&mut group, &old, Sharers::Version(source.version)).unwrap();
    replace(&mut group, &old, Sharers::Class(StorageClass::Standard)).unwrap();
    assert_eq!(holders(&group), ["d", "a", "bc"]);
}

#[test]
fn blob_of_an_archived_sharer_is_kept_for_the_backup_after_its_last_deletion() {
    let (mut group, _) = with_copy();
    group.archive_newest("a", 1);
    assert_eq!(holders(&group), ["b"]);
    group.delete(&["b"]).unwrap();
    let freed = group.query(DataQuery::FreedBlobs {
        after: None,
        limit: 1,
    });
    assert!(matches!(freed, Ok(DataView::FreedBlobs(blobs)) if blobs[0].replaced_at > 0));
}

#[test]
fn token_repeats_only_a_success_with_the_same_parameters() {
    let (mut group, source) = with_copy();
    let token = |parameters| {
        Some(RenameToken {
            id: 1 << 100,
            parameters,
        })
    };
    let mut request = Rename {
        token: token(2 << 100),
        target: RenameTarget::Absent,
        ..renaming(&source, "b")
    };
    assert_eq!(
        rename(&mut group, &request),
        Err(Refusal::PreconditionFailed)
    );
    request.target = RenameTarget::Is(group.newest("b").version);
    let reply = rename(&mut group, &request).unwrap();
    assert_eq!(rename(&mut group, &request), Ok(reply));
    request.token = token(3 << 100);
    assert_eq!(rename(&mut group, &request), Err(Refusal::TokenMismatch));

    group.now = group.now.plus_millis(11 * 60 * 1000);
    let later = Rename {
        token: request.token,
        ..renaming(&group.newest("b"), "c")
    };
    let reply = rename(&mut group, &later).unwrap();
    assert_eq!(rename(&mut group, &later), Ok(reply));
}

#[test]
fn random_sharing_leaves_no_dangling_reference_and_no_leak() {
    const KEYS: [&str; 3] = ["a", "b", "c"];
    for seed in 0..20 {
        let mut group = Group::with_bucket();
        let mut dice = Dice(seed);
        for key in KEYS {
            complete_object(&mut group, key, 2);
        }
        for _ in 0..30 {
            let from = KEYS[dice.below(3)];
            let to = KEYS[dice.below(3)];
            let source = group.newest(from);
            match dice.below(6) {
                0 => {
                    rename(&mut group, &renaming(&source, to)).unwrap();
                    group.put_blob(from);
                }
                1 => {
                    complete_object(&mut group, to, 2);
                }
                2 | 3 => {
                    let old = entries(&group).remove(0).extent;
                    let sharers = [Sharers::All, Sharers::Version(source.version)][dice.below(2)];
                    let result = replace(&mut group, &old, sharers);
                    assert!(
                        matches!(result, Ok(_) | Err(Refusal::NoSuchVersion)),
                        "seed {seed}"
                    );
                }
                _ => {
                    copy(&mut group, &source, to).unwrap();
                    assert_eq!(group.newest(to).etag, source.etag, "seed {seed}");
                }
            }
        }
        group.delete(&KEYS).unwrap();
        group.audit();
        assert_eq!(entries(&group), [], "seed {seed}");
    }
}

#[test]
fn versions_of_one_key_share_a_blob_until_the_last_is_removed() {
    let (mut group, source) = with_copy();
    group.set(SettingChange::Versioning(Versioning::Enabled));
    let mut versions = vec![("a", NamedVersion::Null), ("b", NamedVersion::Null)];
    for _ in 0..2 {
        // A delete marker hides the source.
        group.delete(&["a"]).unwrap();
        copy(&mut group, &source, "b").unwrap();
        versions.push(("b", NamedVersion::Id(group.newest("b").version)));
    }
    group.set(SettingChange::Versioning(Versioning::Suspended));
    copy(&mut group, &source, "b").unwrap();
    assert_eq!(holders(&group), ["abbb"]);
    assert_eq!(group.counters().version_bytes, 28);
    for (key, version) in versions {
        assert_eq!(group.status().freed_blobs, 0);
        let targets = vec![DeleteTarget {
            version: Some(version),
            ..DeleteTarget::from(object_key(key))
        }];
        group
            .mutate(DataMutation::DeleteObjects {
                bucket: BUCKET,
                targets,
            })
            .unwrap();
        group.audit();
    }
    assert_eq!(group.status().freed_blobs, 1);
}

#[test]
fn sharing_is_refused_before_version_9() {
    let (_, source) = with_copy();
    let renamed = SharingMutation::Rename(BUCKET, Box::new(renaming(&source, "c")));
    for sharing in [copying(&source, "c"), renamed] {
        let mutation = Mutation::Data(DataMutation::Sharing(sharing));
        assert_eq!(adapted(&mutation, 8), Err(Refusal::UpgradeIncomplete));
        assert_eq!(adapted(&mutation, 9), Ok(mutation));
    }
}
