//! Strategies for replication states and mutations.

use cairn_types::checksum::ChecksumKind;
use cairn_types::import::{ImportMutation, Proof};
use cairn_types::lock::ObjectLock;
use cairn_types::replication::{
    CopyState, RecordedCopy, Replica, ReplicatedChange, ReplicationMutation, ReplicationState,
    RestoredAs, VersionOrigin,
};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::{BoxedStrategy, Just, Strategy, any, prop_compose, prop_oneof};
use proptest::sample::select;

use super::{
    bucket_id, canonical_id, etag, legal_hold, object_key, retention, tags, text, timestamp,
    upload_id, version_id,
};

/// Generates mutations for replication.
pub fn replication_mutation() -> BoxedStrategy<ReplicationMutation> {
    let apply = (bucket_id(), object_key(), version_id(), replicated_change()).prop_map(
        |(bucket, key, version, change)| ReplicationMutation::Apply {
            bucket,
            key,
            version,
            change,
        },
    );
    let copy =
        (object_key(), version_id(), copy_state()).prop_map(|(key, version, state)| RecordedCopy {
            key,
            version,
            state,
        });
    let record = (bucket_id(), vec(copy, 0..3))
        .prop_map(|(bucket, copies)| ReplicationMutation::RecordCopies { bucket, copies });
    let marker = (
        bucket_id(),
        object_key(),
        replica(),
        option::of(canonical_id()),
    )
        .prop_map(
            |(bucket, key, identity, owner)| ReplicationMutation::RestoreMarker {
                bucket,
                key,
                identity,
                owner,
            },
        );
    prop_oneof![3 => apply, 1 => record, 1 => marker].boxed()
}

pub(super) fn import_mutation() -> BoxedStrategy<ImportMutation> {
    let mirror =
        (object_key(), version_id(), replicated_change()).prop_map(|(key, version, change)| {
            ImportMutation::Mirror {
                key,
                version,
                change,
            }
        });
    let adopt = (object_key(), version_id()).prop_map(|(key, id)| ImportMutation::Adopt {
        key,
        newest: id.order(),
        fingerprint: id.random(),
    });
    let kind = option::of(select(vec![
        ChecksumKind::FullObject,
        ChecksumKind::Composite,
    ]));
    let prove = (object_key(), upload_id(), proof(), kind).prop_map(
        |(key, upload, proof, checksum_kind)| ImportMutation::Prove {
            key,
            upload,
            proof,
            checksum_kind,
        },
    );
    prop_oneof![mirror, adopt, prove, Just(ImportMutation::End)].boxed()
}

fn proof() -> impl Strategy<Value = Proof> {
    select(vec![
        Proof::Checksum,
        Proof::ETag,
        Proof::PartETags,
        Proof::SecondRead,
        Proof::SecondReadAfterMismatch,
    ])
}

pub(super) fn replication_state() -> BoxedStrategy<Option<Box<ReplicationState>>> {
    let fields = (origin(), any::<u64>(), timestamp(), vec(copy_state(), 0..3));
    let state = fields.prop_map(
        |(origin, change, settings_changed, copies)| ReplicationState {
            origin,
            change,
            settings_changed,
            copies,
        },
    );
    option::weighted(0.2, state.prop_map(Box::new)).boxed()
}

fn origin() -> BoxedStrategy<VersionOrigin> {
    let imported = (replica(), option::of(proof()))
        .prop_map(|(identity, proof)| VersionOrigin::Imported { identity, proof });
    let same_version = (replica(), option::of(etag()))
        .prop_map(|(identity, etag)| RestoredAs::SameVersion { identity, etag });
    let new_version = etag().prop_map(|etag| RestoredAs::NewVersion { etag });
    prop_oneof![
        Just(VersionOrigin::Written),
        replica().prop_map(VersionOrigin::Replicated),
        imported,
        same_version.prop_map(VersionOrigin::Restored),
        new_version.prop_map(VersionOrigin::Restored),
    ]
    .boxed()
}

fn replica() -> BoxedStrategy<Replica> {
    let fields = (version_id(), timestamp(), option::of(etag()));
    let replica = fields.prop_map(|(version, last_modified, etag)| Replica {
        version,
        last_modified,
        etag,
    });
    replica.boxed()
}

prop_compose! {
    pub(super) fn copy_state()(
        destination in text(),
        change in any::<u64>(),
        foreign_version in option::of(text()),
        failure in option::of(text()),
    ) -> CopyState {
        CopyState { destination, change, foreign_version, failure }
    }
}

fn replicated_change() -> BoxedStrategy<ReplicatedChange> {
    let marker = (timestamp(), option::of(canonical_id())).prop_map(|(last_modified, owner)| {
        ReplicatedChange::Marker {
            last_modified,
            owner,
        }
    });
    let delete =
        any::<bool>().prop_map(|bypass_governance| ReplicatedChange::Delete { bypass_governance });
    let lock =
        (option::of(retention()), option::of(legal_hold())).prop_map(|(retention, legal_hold)| {
            ObjectLock {
                retention,
                legal_hold,
            }
        });
    let settings = (timestamp(), tags(), option::of(lock), any::<bool>()).prop_map(
        |(changed, tags, lock, bypass_governance)| ReplicatedChange::Settings {
            changed,
            tags,
            lock,
            bypass_governance,
        },
    );
    prop_oneof![marker, delete, settings].boxed()
}
