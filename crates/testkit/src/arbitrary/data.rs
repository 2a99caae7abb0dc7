//! Strategies for mutations, queries and replies of data groups.

use bytes::Bytes;
use cairn_types::encryption::KeyFingerprint;
use cairn_types::id::{Order, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{
    ClockStep, Committed, CompletedPart, Counters, DeleteCondition, DeleteRefusal, DeleteTarget,
    Deleted, ETagCondition, FreedBlob, GroupStatus, HeldSource, ListObjects, ListUploads,
    ListVersions, ListedContent, ListedObject, ListedPart, ListedUpload, ListedVersion,
    PartContent, RequestedBytes, UploadInfo, UploadKey, VersionTarget, WriteCondition,
};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::{BoxedStrategy, Just, Strategy, any, prop_oneof};

use super::encryption::{listed_data_key, resealed_data_key};
use super::object::{new_content, part_number, part_span};
use super::quota::{allowance_change, share};
use super::replication::replication_state;
use super::{
    acl, blob_entry, blob_id, bucket_id, bucket_name, bucket_settings, canonical_id, checksum,
    checksum_spec, epoch, etag, extent, feed_mutation, feed_query, feed_view, initial_settings,
    legal_hold, lifecycle_mutation, lifecycle_query, lifecycle_view, named_version, new_object,
    new_part, new_upload, object_checksum, object_headers, object_key, object_settings,
    object_version, replication_mutation, restore_state, retention, setting_change, storage_class,
    tags, text, timestamp, upload_id, version_id, versioning,
};

/// Generates write conditions of every variant.
pub fn write_condition() -> impl Strategy<Value = WriteCondition> {
    prop_oneof![
        Just(WriteCondition::Always),
        Just(WriteCondition::IfAbsent),
        Just(WriteCondition::IfPresent),
        etag().prop_map(WriteCondition::IfMatch),
        etag().prop_map(WriteCondition::IfNoneMatch),
    ]
}

/// Generates references to multipart uploads (bucket, key and upload id). Most refer to no existing upload.
pub fn upload_key() -> impl Strategy<Value = UploadKey> {
    (bucket_id(), object_key(), upload_id()).prop_map(|(bucket, key, upload)| UploadKey {
        bucket,
        key,
        upload,
    })
}

/// Generates mutations of data groups, all variants about equally often.
pub fn data_mutation() -> impl Strategy<Value = DataMutation> {
    prop_oneof![
        7 => bucket_mutation(),
        4 => version_mutation(),
        4 => upload_mutation(),
        6 => blob_mutation(),
        1 => vec(resealed_data_key(), 0..3).prop_map(DataMutation::ResealDataKeys),
        8 => lifecycle_mutation().prop_map(DataMutation::Lifecycle),
        1 => allowance_change().prop_map(DataMutation::SetAllowance),
        2 => feed_mutation().prop_map(DataMutation::Feed),
        2 => replication_mutation().prop_map(DataMutation::Replication),
        1 => (bucket_id(), super::replication::import_mutation())
            .prop_map(|(bucket, step)| DataMutation::Import(bucket, step)),
    ]
}

fn bucket_mutation() -> BoxedStrategy<DataMutation> {
    let put = (bucket_id(), object_key(), new_object(), write_condition());
    prop_oneof![
        (bucket_id(), bucket_name(), epoch(), initial_settings()).prop_map(
            |(bucket, name, epoch, initial)| {
                DataMutation::OpenBucket {
                    bucket,
                    name,
                    epoch,
                    initial,
                }
            }
        ),
        (bucket_id(), epoch())
            .prop_map(|(bucket, epoch)| DataMutation::FenceBucket { bucket, epoch }),
        (bucket_id(), epoch())
            .prop_map(|(bucket, epoch)| DataMutation::PurgeBucket { bucket, epoch }),
        (bucket_id(), epoch())
            .prop_map(|(bucket, epoch)| DataMutation::UnfenceBucket { bucket, epoch }),
        (bucket_id(), epoch(), bucket_id(), any::<u32>()).prop_map(
            |(bucket, epoch, opened_below, limit)| DataMutation::DrainBucket {
                bucket,
                epoch,
                opened_below,
                limit,
            }
        ),
        put.prop_map(|(bucket, key, object, condition)| DataMutation::PutObject {
            bucket,
            key,
            object,
            condition,
        }),
        (bucket_id(), epoch(), setting_change()).prop_map(|(bucket, epoch, change)| {
            DataMutation::ChangeSettings {
                bucket,
                epoch,
                change,
            }
        }),
        (bucket_id(), vec(delete_target(), 1..4))
            .prop_map(|(bucket, targets)| DataMutation::DeleteObjects { bucket, targets }),
    ]
    .boxed()
}

fn delete_target() -> impl Strategy<Value = DeleteTarget> {
    let plain = object_key().prop_map(DeleteTarget::from);
    let any = (
        object_key(),
        option::weighted(0.3, named_version()),
        any::<bool>(),
        delete_condition(),
        option::of(canonical_id()),
    )
        .prop_map(
            |(key, version, bypass_governance, condition, marker_owner)| DeleteTarget {
                key,
                version,
                bypass_governance,
                condition,
                marker_owner,
            },
        );
    prop_oneof![3 => plain, 1 => any]
}

fn delete_condition() -> impl Strategy<Value = DeleteCondition> {
    let etag = prop_oneof![Just(ETagCondition::Any), etag().prop_map(ETagCondition::Is)];
    (
        option::of(etag),
        option::of(timestamp()),
        option::of(any::<u64>()),
        any::<bool>(),
    )
        .prop_map(|(etag, last_modified, len, must_exist)| DeleteCondition {
            etag,
            last_modified,
            len,
            must_exist,
        })
}

/// Generates references to the newest, the null or a named version of a key.
pub fn version_target() -> impl Strategy<Value = VersionTarget> {
    (bucket_id(), object_key(), option::of(named_version())).prop_map(|(bucket, key, version)| {
        VersionTarget {
            bucket,
            key,
            version,
        }
    })
}

fn version_mutation() -> BoxedStrategy<DataMutation> {
    let retention = (version_target(), option::of(retention()), any::<bool>());
    prop_oneof![
        (version_target(), tags())
            .prop_map(|(target, tags)| DataMutation::SetObjectTags { target, tags }),
        (version_target(), option::of(acl()))
            .prop_map(|(target, acl)| DataMutation::SetObjectAcl { target, acl }),
        retention.prop_map(|(target, retention, bypass_governance)| {
            DataMutation::SetRetention {
                target,
                retention,
                bypass_governance,
            }
        }),
        (version_target(), legal_hold())
            .prop_map(|(target, legal_hold)| DataMutation::SetLegalHold { target, legal_hold }),
    ]
    .boxed()
}

fn deleted() -> impl Strategy<Value = Deleted> {
    prop_oneof![
        3 => Just(Deleted::Missing),
        4 => Just(Deleted::Removed { is_marker: false }),
        1 => Just(Deleted::Removed { is_marker: true }),
        1 => (version_id(), any::<bool>())
            .prop_map(|(version, is_null)| Deleted::Marked { version, is_null }),
        1 => Just(Deleted::Refused(DeleteRefusal::Locked)),
        1 => Just(Deleted::Refused(DeleteRefusal::PreconditionFailed)),
    ]
}

fn blob_mutation() -> BoxedStrategy<DataMutation> {
    let blobs = || vec(blob_id(), 0..4);
    prop_oneof![
        blobs().prop_map(|blobs| DataMutation::CondemnBlobs { blobs }),
        timestamp().prop_map(|horizon| DataMutation::RaiseHorizon { horizon }),
        (timestamp(), any::<bool>())
            .prop_map(|(today, was_behind)| DataMutation::ConfirmClock { today, was_behind }),
        blobs().prop_map(|blobs| DataMutation::ForgetBlobs { blobs }),
        Just(DataMutation::RunCleanup),
        extent().prop_map(DataMutation::ProbeCommit),
        blobs().prop_map(|blobs| DataMutation::MarkRepaired { blobs }),
        (blob_id(), vec(extent(), 0..3))
            .prop_map(|(old, new)| DataMutation::ReplaceBlob { old, new }),
    ]
    .boxed()
}

fn upload_mutation() -> BoxedStrategy<DataMutation> {
    let part =
        (part_number(), etag(), option::of(checksum())).prop_map(|(number, etag, checksum)| {
            CompletedPart {
                number,
                etag,
                checksum,
            }
        });
    let complete = (
        upload_key(),
        vec(part, 1..4),
        write_condition(),
        option::of(checksum()),
        option::of(any::<u64>()),
        vec(part_span(), 0..2),
    );
    prop_oneof![
        (bucket_id(), object_key(), new_upload()).prop_map(|(bucket, key, upload)| {
            DataMutation::CreateUpload {
                bucket,
                key,
                upload,
            }
        }),
        (upload_key(), part_number(), new_part()).prop_map(|(upload, number, part)| {
            DataMutation::PutPart {
                upload,
                number,
                part,
            }
        }),
        complete.prop_map(
            |(upload, parts, condition, checksum, declared_len, slices)| {
                DataMutation::CompleteUpload {
                    upload,
                    parts,
                    condition,
                    checksum,
                    declared_len,
                    slices,
                    announced_id: None,
                }
            }
        ),
        upload_key().prop_map(|upload| DataMutation::AbortUpload { upload }),
    ]
    .boxed()
}

/// Generates replies to mutations of data groups.
pub fn data_reply() -> impl Strategy<Value = DataReply> {
    let committed = (
        version_id(),
        any::<bool>(),
        etag(),
        any::<u64>(),
        option::of(object_checksum()),
        timestamp(),
    )
        .prop_map(
            |(version, is_null, etag, len, checksum, last_modified)| Committed {
                version,
                is_null,
                etag,
                len,
                checksum,
                last_modified,
            },
        );
    prop_oneof![
        Just(DataReply::Done),
        any::<bool>().prop_map(|more| DataReply::Drained { more }),
        committed.prop_map(DataReply::Committed),
        vec(deleted(), 0..4).prop_map(DataReply::Deleted),
        (upload_id(), timestamp())
            .prop_map(|(upload, initiated)| DataReply::UploadCreated { upload, initiated }),
        timestamp().prop_map(|last_modified| DataReply::PartCommitted { last_modified }),
        vec(blob_id(), 0..4).prop_map(DataReply::Condemned),
        vec(any::<bool>(), 0..4).prop_map(DataReply::Decided),
        restore_state().prop_map(DataReply::RestoreRequested),
        any::<u64>().prop_map(|revision| DataReply::Saved { revision }),
    ]
}

fn requested_bytes() -> impl Strategy<Value = RequestedBytes> {
    prop_oneof![
        any::<(u64, u64)>().prop_map(|(first, last)| RequestedBytes::Range(first, last)),
        any::<u64>().prop_map(RequestedBytes::Suffix),
        any::<u16>().prop_map(RequestedBytes::Part),
    ]
}

/// Generates queries to data groups.
pub fn data_query() -> impl Strategy<Value = DataQuery> {
    let object = || (bucket_id(), object_key(), option::of(named_version()));
    let page = || (upload_key(), any::<u16>(), any::<u32>());
    prop_oneof![
        object().prop_map(|(bucket, key, version)| DataQuery::Object {
            bucket,
            key,
            version,
        }),
        (object(), requested_bytes()).prop_map(|((bucket, key, version), requested)| {
            DataQuery::ObjectWithParts {
                bucket,
                key,
                version,
                requested,
            }
        }),
        object().prop_map(|(bucket, key, version)| DataQuery::ObjectHead {
            bucket,
            key,
            version,
        }),
        list_objects().prop_map(DataQuery::ListObjects),
        list_versions().prop_map(DataQuery::ListVersions),
        upload_key().prop_map(|upload| DataQuery::Upload { upload }),
        page().prop_map(|(upload, after, limit)| DataQuery::Parts {
            upload,
            after,
            limit,
        }),
        list_uploads().prop_map(DataQuery::Uploads),
        page().prop_map(|(upload, from, limit)| DataQuery::PartContents {
            upload,
            from,
            limit,
        }),
        bucket_id().prop_map(|bucket| DataQuery::Counters { bucket }),
        bucket_id().prop_map(|bucket| DataQuery::Versioning { bucket }),
        bucket_id().prop_map(|bucket| DataQuery::Settings { bucket }),
        (option::of(freed_blob()), any::<u32>())
            .prop_map(|(after, limit)| DataQuery::FreedBlobs { after, limit }),
        vec(blob_id(), 0..4).prop_map(|blobs| DataQuery::UnreferencedBlobs { blobs }),
        blob_id().prop_map(|from| DataQuery::CountBlobs { from }),
        blob_id().prop_map(|recent_from| DataQuery::BlobDigest { recent_from }),
        Just(DataQuery::Status),
        (blob_id(), any::<u32>()).prop_map(|(from, limit)| DataQuery::Blobs { from, limit }),
        vec(blob_id(), 0..4).prop_map(|blobs| DataQuery::BlobsById { blobs }),
        (option::of(blob_id()), any::<u32>())
            .prop_map(|(after, limit)| DataQuery::DegradedBlobs { after, limit }),
        (bucket_id(), text().prop_map(Bytes::from))
            .prop_map(|(bucket, from)| DataQuery::DataKeys { bucket, from }),
        lifecycle_query().prop_map(DataQuery::Lifecycle),
        canonical_id().prop_map(DataQuery::Share),
        feed_query().prop_map(DataQuery::Feed),
    ]
}

fn list_objects() -> impl Strategy<Value = ListObjects> {
    (bucket_id(), text(), text(), text(), any::<u32>()).prop_map(
        |(bucket, prefix, delimiter, after, limit)| ListObjects {
            bucket,
            prefix,
            delimiter,
            after,
            limit,
        },
    )
}

fn list_versions() -> impl Strategy<Value = ListVersions> {
    let after = (text(), option::of(named_version()));
    (bucket_id(), text(), text(), after, any::<u32>()).prop_map(
        |(bucket, prefix, delimiter, (after_key, after_version), limit)| ListVersions {
            bucket,
            prefix,
            delimiter,
            after_key,
            after_version,
            limit,
        },
    )
}

fn list_uploads() -> impl Strategy<Value = ListUploads> {
    let after = (text(), option::of(upload_id()));
    (bucket_id(), text(), text(), after, any::<u32>()).prop_map(
        |(bucket, prefix, delimiter, (after_key, after_upload), limit)| ListUploads {
            bucket,
            prefix,
            delimiter,
            after_key,
            after_upload,
            limit,
            hides_imports: limit % 2 == 0,
        },
    )
}

/// Generates the parameters of open uploads.
pub fn upload_info() -> impl Strategy<Value = UploadInfo> {
    let checksum = option::of(checksum_spec());
    let initiator = option::of(canonical_id());
    (
        timestamp(),
        object_headers(),
        checksum,
        object_settings(),
        initiator,
        write_condition(),
        option::of(any::<u64>().prop_map(Order::new)),
        option::of(any::<u64>()),
    )
        .prop_map(
            |(initiated, headers, checksum, settings, initiator, condition, newest, sequence)| {
                UploadInfo {
                    initiated,
                    headers,
                    checksum,
                    settings,
                    initiator,
                    condition,
                    newest_at_creation: newest,
                    sequence,
                    shared_key: sequence.map(|bits| KeyFingerprint::new(!bits)),
                    held_source: newest.map(|order| {
                        Box::new(HeldSource {
                            key: ObjectKey::parse("source").expect("a valid key"),
                            version: VersionId::new(order, 7),
                            len: order.get(),
                            parts_len: !order.get(),
                        })
                    }),
                }
            },
        )
}

/// Generates replies to queries to data groups.
pub fn data_view() -> impl Strategy<Value = DataView> {
    let prefixes = || vec(text(), 0..3);
    let objects = (vec(listed_object(), 0..3), prefixes(), option::of(text()));
    let parts = (upload_info(), vec(listed_part(), 0..3), any::<bool>());
    let cursor = option::of((text(), option::of(upload_id())));
    let version_cursor = option::of((text(), option::of(named_version())));
    let versions = (vec(listed_version(), 0..3), prefixes(), version_cursor);
    let uploads = (vec(listed_upload(), 0..3), prefixes(), cursor);
    prop_oneof![
        object_version().prop_map(|object| DataView::Object(Box::new(object))),
        objects.prop_map(|(objects, common_prefixes, next)| DataView::Objects {
            objects,
            common_prefixes,
            next,
        }),
        versions.prop_map(|(versions, common_prefixes, next)| DataView::Versions {
            versions,
            common_prefixes,
            next,
        }),
        upload_info().prop_map(DataView::Upload),
        parts.prop_map(|(info, parts, truncated)| DataView::Parts {
            info,
            parts,
            truncated,
        }),
        uploads.prop_map(|(uploads, common_prefixes, next)| DataView::Uploads {
            uploads,
            common_prefixes,
            next,
        }),
        vec(part_content(), 0..3).prop_map(DataView::PartContents),
        counters().prop_map(DataView::Counters),
        option::of(versioning()).prop_map(DataView::Versioning),
        bucket_settings().prop_map(|settings| DataView::Settings(Box::new(settings))),
        vec(freed_blob(), 0..4).prop_map(DataView::FreedBlobs),
        vec(blob_id(), 0..4).prop_map(DataView::UnreferencedBlobs),
        (any::<u64>(), option::of(blob_id()))
            .prop_map(|(referenced, next)| DataView::BlobCount { referenced, next }),
        group_status().prop_map(DataView::Status),
        (vec(blob_entry(), 0..3), option::of(blob_id()))
            .prop_map(|(entries, next)| DataView::Blobs { entries, next }),
        (
            vec(listed_data_key(), 0..3),
            option::of(text().prop_map(Bytes::from))
        )
            .prop_map(|(entries, next)| DataView::DataKeys { entries, next }),
        lifecycle_view().prop_map(DataView::Lifecycle),
        share().prop_map(DataView::Share),
        feed_view().prop_map(DataView::Feed),
    ]
}

fn freed_blob() -> impl Strategy<Value = FreedBlob> {
    (blob_id(), timestamp(), any::<u64>()).prop_map(|(blob, freed, replaced_at)| FreedBlob {
        blob,
        freed,
        replaced_at,
    })
}

fn listed_object() -> impl Strategy<Value = ListedObject> {
    let checksum = option::of(checksum_spec());
    let owner = option::of(canonical_id());
    (
        object_key(),
        any::<u64>(),
        etag(),
        timestamp(),
        checksum,
        owner,
        storage_class(),
    )
        .prop_map(
            |(key, len, etag, last_modified, checksum, owner, storage_class)| ListedObject {
                key,
                len,
                etag,
                last_modified,
                checksum,
                owner,
                storage_class,
            },
        )
}

fn listed_version() -> impl Strategy<Value = ListedVersion> {
    let content = (
        any::<u64>(),
        etag(),
        option::of(checksum_spec()),
        storage_class(),
    )
        .prop_map(|(len, etag, checksum, storage_class)| ListedContent {
            len,
            etag,
            checksum,
            storage_class,
        });
    let flags = any::<[bool; 2]>();
    (
        object_key(),
        version_id(),
        flags,
        timestamp(),
        option::of(canonical_id()),
        option::of(content),
        replication_state(),
    )
        .prop_map(
            |(key, version, [is_null, is_latest], last_modified, owner, object, replication)| {
                ListedVersion {
                    key,
                    version,
                    is_null,
                    is_latest,
                    last_modified,
                    owner,
                    object,
                    replication,
                }
            },
        )
}

fn listed_upload() -> impl Strategy<Value = ListedUpload> {
    (
        object_key(),
        upload_id(),
        timestamp(),
        option::of(checksum_spec()),
        option::of(canonical_id()),
        option::of(canonical_id()),
        storage_class(),
    )
        .prop_map(
            |(key, upload, initiated, checksum, owner, initiator, storage_class)| ListedUpload {
                key,
                upload,
                initiated,
                checksum,
                owner,
                initiator,
                storage_class,
            },
        )
}

fn listed_part() -> impl Strategy<Value = ListedPart> {
    let checksum = option::of(object_checksum());
    (part_number(), any::<u64>(), etag(), checksum, timestamp()).prop_map(
        |(number, len, etag, checksum, last_modified)| ListedPart {
            number,
            len,
            etag,
            checksum,
            last_modified,
            slice_start: (number % 2 == 0).then_some(!len),
        },
    )
}

pub(super) fn part_content() -> impl Strategy<Value = PartContent> {
    let checksum = option::of(object_checksum());
    (part_number(), any::<u64>(), etag(), checksum, new_content()).prop_map(
        |(number, len, etag, checksum, content)| PartContent {
            number,
            len,
            etag,
            checksum,
            content,
        },
    )
}

fn counters() -> impl Strategy<Value = Counters> {
    any::<[u64; 7]>().prop_map(
        |[
            objects,
            bytes,
            versions,
            version_bytes,
            uploads,
            parts,
            part_bytes,
        ]| Counters {
            objects,
            bytes,
            versions,
            version_bytes,
            uploads,
            parts,
            part_bytes,
        },
    )
}

fn group_status() -> impl Strategy<Value = GroupStatus> {
    let step =
        (timestamp(), any::<Option<u64>>()).prop_map(|(system_time, accepted_in_ms)| ClockStep {
            system_time,
            accepted_in_ms,
        });
    let clocks = (
        timestamp(),
        proptest::option::of(step),
        timestamp(),
        timestamp(),
    );
    (clocks, any::<[u64; 3]>(), any::<u128>()).prop_map(
        |(
            (clock, step, corrected, horizon),
            [freed_blobs, condemned_blobs, degraded_blobs],
            state_hash,
        )| {
            GroupStatus {
                clock,
                step,
                corrected,
                horizon,
                freed_blobs,
                condemned_blobs,
                degraded_blobs,
                state_hash,
            }
        },
    )
}
