//! Strategies for the schedule of keys and for archived versions.

use bytes::Bytes;
use cairn_types::archive::{Archive, RemoteCopy, RestoreState};
use cairn_types::namespace::data::{
    ArchivedVersion, KeyAction, KeyDecision, KeyHistory, LifecycleMutation, LifecycleQuery,
    LifecycleView, ObjectSummary, ScheduledKey, UnreferencedCopy, VersionSummary,
};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::{BoxedStrategy, Just, Strategy, any, prop_oneof};

use super::object::new_content;
use super::replication::replication_state;
use super::{
    bucket_id, object_key, object_settings, storage_class, tags, timestamp, upload_id, version_id,
    version_target,
};

/// Generates states of archived versions.
pub fn archive() -> BoxedStrategy<Archive> {
    (remote_copy(), any::<[u8; 32]>(), restore_state())
        .prop_map(|(copy, digest, restore)| Archive {
            copy,
            digest,
            restore,
        })
        .boxed()
}

/// Generates remote copies in tiers with valid names.
pub fn remote_copy() -> BoxedStrategy<RemoteCopy> {
    (any::<u128>(), "[a-c]{1,3}")
        .prop_map(|(id, tier)| RemoteCopy { id, tier })
        .boxed()
}

/// Generates restore states of every variant.
pub fn restore_state() -> BoxedStrategy<RestoreState> {
    prop_oneof![
        Just(RestoreState::NotRequested),
        (1..=u32::MAX).prop_map(|days| RestoreState::Ongoing { days }),
        timestamp().prop_map(|until| RestoreState::Restored { until }),
    ]
    .boxed()
}

/// Generates mutations of the schedule, all variants equally often.
pub fn lifecycle_mutation() -> BoxedStrategy<LifecycleMutation> {
    prop_oneof![
        bucket_id().prop_map(|bucket| LifecycleMutation::StartScan { bucket }),
        (bucket_id(), any::<u32>())
            .prop_map(|(bucket, limit)| LifecycleMutation::ContinueScan { bucket, limit }),
        (bucket_id(), vec(key_decision(), 0..3))
            .prop_map(|(bucket, decisions)| LifecycleMutation::Decide { bucket, decisions }),
        (version_target(), any::<u32>(), timestamp()).prop_map(|(target, days, until)| {
            LifecycleMutation::RequestRestore {
                target,
                days,
                until,
            }
        }),
        (
            bucket_id(),
            object_key(),
            version_id(),
            any::<u64>(),
            any::<u16>(),
            new_content()
        )
            .prop_map(|(bucket, key, version, attempt, part, content)| {
                LifecycleMutation::RestoreBody {
                    bucket,
                    key,
                    version,
                    attempt,
                    part,
                    content,
                }
            }),
        remote_copy().prop_map(LifecycleMutation::ReserveCopy),
        vec(any::<u128>(), 0..3).prop_map(LifecycleMutation::FreeCopies),
        vec(any::<u128>(), 0..3).prop_map(LifecycleMutation::ForgetCopies),
    ]
    .boxed()
}

/// Generates queries of the schedule.
pub fn lifecycle_query() -> BoxedStrategy<LifecycleQuery> {
    prop_oneof![
        (option::of(scheduled_key()), timestamp(), any::<u32>()).prop_map(
            |(after, until, limit)| LifecycleQuery::Due {
                after,
                until,
                limit
            }
        ),
        (bucket_id(), object_key(), option::of(version_id()))
            .prop_map(|(bucket, key, after)| LifecycleQuery::History { bucket, key, after }),
        Just(LifecycleQuery::Scans),
        bucket_id().prop_map(|after| LifecycleQuery::BucketWithUploads { after }),
        any::<Option<u128>>().prop_map(|after| LifecycleQuery::UnreferencedCopies { after }),
        position().prop_map(|from| LifecycleQuery::ArchivedVersions { from }),
    ]
    .boxed()
}

/// Generates replies to queries of the schedule.
pub fn lifecycle_view() -> BoxedStrategy<LifecycleView> {
    let copy = (remote_copy(), any::<bool>(), timestamp()).prop_map(|(copy, is_freed, since)| {
        UnreferencedCopy {
            copy,
            is_freed,
            since,
        }
    });
    prop_oneof![
        vec((scheduled_key(), key_history()), 0..3).prop_map(LifecycleView::Due),
        key_history().prop_map(LifecycleView::History),
        vec(bucket_id(), 0..3).prop_map(LifecycleView::Scans),
        bucket_id().prop_map(|id| LifecycleView::BucketWithUploads((id.get() > 0).then_some(id))),
        vec(copy, 0..3).prop_map(LifecycleView::UnreferencedCopies),
        (vec(archived_version(), 0..3), option::of(position()))
            .prop_map(|(versions, next)| LifecycleView::ArchivedVersions { versions, next }),
    ]
    .boxed()
}

fn position() -> BoxedStrategy<Bytes> {
    vec(any::<u8>(), 0..20).prop_map(Bytes::from).boxed()
}

fn archived_version() -> BoxedStrategy<ArchivedVersion> {
    let name = (bucket_id(), object_key(), version_id(), any::<bool>());
    (name, remote_copy(), any::<u64>(), any::<bool>())
        .prop_map(
            |((bucket, key, version, is_null), copy, stored_len, is_restored)| ArchivedVersion {
                bucket,
                key,
                version,
                is_null,
                copy,
                stored_len,
                is_restored,
            },
        )
        .boxed()
}

fn key_decision() -> BoxedStrategy<KeyDecision> {
    let actions = vec(key_action(), 0..4);
    (object_key(), any::<u64>(), actions, option::of(timestamp()))
        .prop_map(|(key, stamp, actions, next)| KeyDecision {
            key,
            stamp,
            actions,
            next,
        })
        .boxed()
}

fn key_action() -> BoxedStrategy<KeyAction> {
    prop_oneof![
        version_id().prop_map(KeyAction::ExpireCurrent),
        version_id().prop_map(KeyAction::RemoveNoncurrent),
        version_id().prop_map(KeyAction::RemoveExpiredMarker),
        upload_id().prop_map(KeyAction::AbortUpload),
        (version_id(), storage_class())
            .prop_map(|(version, class)| KeyAction::SetClass { version, class }),
        (
            version_id(),
            storage_class(),
            any::<u128>(),
            any::<[u8; 32]>()
        )
            .prop_map(|(version, class, copy, digest)| KeyAction::Archive {
                version,
                class,
                copy,
                digest
            }),
        (version_id(), any::<u64>())
            .prop_map(|(version, attempt)| KeyAction::BeginRestore { version, attempt }),
        (version_id(), any::<u64>(), timestamp()).prop_map(|(version, attempt, until)| {
            KeyAction::FinishRestore {
                version,
                attempt,
                until,
            }
        }),
        version_id().prop_map(KeyAction::EndRestore),
    ]
    .boxed()
}

fn scheduled_key() -> BoxedStrategy<ScheduledKey> {
    (timestamp(), bucket_id(), object_key())
        .prop_map(|(due, bucket, key)| ScheduledKey { due, bucket, key })
        .boxed()
}

fn key_history() -> BoxedStrategy<KeyHistory> {
    let object = option::of(object_summary());
    let version = (
        version_id(),
        any::<bool>(),
        timestamp(),
        object,
        replication_state(),
    )
        .prop_map(
            |(version, is_null, last_modified, object, replication)| VersionSummary {
                version,
                is_null,
                last_modified,
                object,
                replication,
            },
        );
    let uploads = vec((upload_id(), timestamp()), 0..3);
    (any::<u64>(), vec(version, 0..3), any::<bool>(), uploads)
        .prop_map(|(stamp, versions, has_more_versions, uploads)| KeyHistory {
            stamp,
            versions,
            has_more_versions,
            uploads,
        })
        .boxed()
}

fn object_summary() -> BoxedStrategy<ObjectSummary> {
    let lock = object_settings().prop_map(|settings| settings.lock);
    let restore = option::of(restore_state());
    (any::<u64>(), tags(), lock, storage_class(), restore)
        .prop_map(|(len, tags, lock, storage_class, restore)| ObjectSummary {
            len,
            tags,
            lock,
            storage_class,
            restore,
        })
        .boxed()
}
