//! Proptest strategies for the types of `cairn-types`.
//!
//! Bucket names and keys are valid, an extent has as many roots as its profile requires, and the length of a
//! new object matches its content. Other rules may be broken: a query may have an invalid limit, a part
//! may refer to an upload that does not exist, and an encrypted object may have plain content. Names and bucket
//! ids mostly come from a small set, so that generated values collide.

mod account;
mod cluster;
mod data;
mod encryption;
mod feed;
mod identity;
mod lifecycle;
mod maintenance;
mod object;
mod quota;
mod replication;
mod root;
mod settings;

use cairn_types::id::{BlobId, BucketId, Epoch, GroupId, RequestId, UploadId};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::{
    Command, Mutation, MutationRequest, Query, Refusal, Reply, SettingsGuard, Uptime, View,
};
use cairn_types::time::Timestamp;
use proptest::option;
use proptest::prelude::{Just, Strategy, any, prop_oneof};

pub use account::{
    access_key_id, account, account_entry, account_mutation, account_refusal, canonical_id,
    identity_page, issued_key,
};
pub use cluster::{
    class_target, disk, disk_id, meta_node, placement_group, pool, profile, storage_node, topology,
};
pub use data::{
    data_mutation, data_query, data_reply, data_view, upload_info, upload_key, version_target,
    write_condition,
};
pub use encryption::{cluster_key, encryption};
pub use feed::{PLAIN_CHANGE_KINDS, feed_mutation, feed_query, feed_view};
pub use lifecycle::{
    archive, lifecycle_mutation, lifecycle_query, lifecycle_view, remote_copy, restore_state,
};
pub use maintenance::{blob_entry, maintenance, maintenance_mutation, work_record};
pub use object::{
    checksum, checksum_spec, content, etag, extent, named_version, new_object, new_part,
    new_upload, object_checksum, object_headers, object_version, storage_class, version_id,
    versioning,
};
pub use replication::replication_mutation;
pub use root::{bucket_entry, cluster_info, root_mutation, root_query, root_reply, root_view};
pub use settings::{
    acl, bucket_lock, bucket_settings, initial_settings, legal_hold, object_settings, retention,
    setting_change, tags,
};

/// Generates commands with any apply version and any mutation.
pub fn command() -> impl Strategy<Value = Command> {
    let uptime = (timestamp(), any::<u64>()).prop_map(|(started, elapsed_ms)| Uptime {
        started,
        elapsed_ms,
    });
    let clocks = (timestamp(), proptest::option::of(uptime));
    (any::<u32>(), mutation_request(), clocks, any::<u128>()).prop_map(
        |(apply_version, request, (proposed, uptime), random)| Command {
            apply_version,
            request,
            proposed,
            uptime,
            random,
        },
    )
}

/// Generates mutation requests, about a third of them with a settings guard.
pub fn mutation_request() -> impl Strategy<Value = MutationRequest> {
    let guard = option::weighted(0.3, settings_guard());
    let origin = option::weighted(0.3, feed::origin().prop_map(Box::new)).boxed();
    (any::<u128>(), timestamp(), guard, origin, mutation()).prop_map(
        |(request, id_created_at, guard, origin, mutation)| MutationRequest {
            request: RequestId::new(request),
            id_created_at,
            guard,
            origin,
            mutation,
        },
    )
}

/// Generates guards for any epoch of the settings.
pub fn settings_guard() -> impl Strategy<Value = SettingsGuard> {
    (bucket_id(), epoch()).prop_map(|(bucket, settings)| SettingsGuard { bucket, settings })
}

/// Generates mutations of the root group and of data groups.
pub fn mutation() -> impl Strategy<Value = Mutation> {
    prop_oneof![
        root_mutation().prop_map(Mutation::Root),
        data_mutation().prop_map(Mutation::Data),
    ]
}

/// Generates replies to mutations of the root group and of data groups.
pub fn reply() -> impl Strategy<Value = Reply> {
    prop_oneof![
        root_reply().prop_map(Reply::Root),
        data_reply().prop_map(Reply::Data),
    ]
}

/// Generates queries to the root group and to data groups.
pub fn query() -> impl Strategy<Value = Query> {
    prop_oneof![
        root_query().prop_map(Query::Root),
        data_query().prop_map(Query::Data),
    ]
}

/// Generates replies to queries to the root group and to data groups.
pub fn view() -> impl Strategy<Value = View> {
    prop_oneof![
        root_view().prop_map(View::Root),
        data_view().prop_map(View::Data),
    ]
}

/// Generates refusals of every variant.
pub fn refusal() -> impl Strategy<Value = Refusal> {
    prop_oneof![
        Just(Refusal::GenesisConflict),
        text().prop_map(|reason| Refusal::TopologyConflict { reason }),
        Just(Refusal::BucketExists),
        Just(Refusal::NoSuchBucket),
        bucket_id().prop_map(|bucket| Refusal::BucketInTransition { bucket }),
        Just(Refusal::BucketNotEmpty),
        Just(Refusal::SettingsChanged),
        Just(Refusal::InvalidBucketState),
        Just(Refusal::NoObjectLock),
        Just(Refusal::ObjectLocked),
        Just(Refusal::NoSuchKey),
        Just(Refusal::NoSuchVersion),
        (version_id(), any::<bool>(), timestamp()).prop_map(|(version, is_null, last_modified)| {
            Refusal::DeleteMarker {
                version,
                is_null,
                last_modified,
            }
        }),
        Just(Refusal::PreconditionFailed),
        Just(Refusal::NoSuchUpload),
        any::<u16>().prop_map(|number| Refusal::InvalidPart { number }),
        Just(Refusal::InvalidPartOrder),
        (any::<u16>(), any::<u64>())
            .prop_map(|(number, len)| Refusal::PartTooSmall { number, len }),
        Just(Refusal::ObjectTooLarge),
        Just(Refusal::ChecksumMismatch),
        Just(Refusal::ChecksumKindMismatch),
        blob_id().prop_map(|blob| Refusal::BlobCondemned { blob }),
        timestamp().prop_map(|clock| Refusal::RequestTooOld { clock }),
        timestamp().prop_map(|clock| Refusal::RequestTooNew { clock }),
        Just(Refusal::ChangedDuringUpload),
        Just(Refusal::UpgradeIncomplete),
        Just(Refusal::MetadataDiskFull),
        Just(Refusal::QuotaExceeded),
        quota::usage().prop_map(|growth| Refusal::OwnerQuotaExceeded { growth }),
        Just(Refusal::InvalidObjectState),
        Just(Refusal::ReplicaConflict),
        Just(Refusal::ReplicaFromFuture),
        Just(Refusal::NotShareable),
        Just(Refusal::DataKeyChanged),
        Just(Refusal::UnwrittenSlices),
        Just(Refusal::TokenMismatch),
        account_refusal().prop_map(Refusal::Account),
        text().prop_map(|reason| Refusal::Malformed { reason }),
    ]
}

/// Generates bucket ids, mostly from 1 to 3.
pub fn bucket_id() -> impl Strategy<Value = BucketId> {
    prop_oneof![3 => 1_u64..=3, 1 => any::<u64>()].prop_map(BucketId::new)
}

/// Generates bucket names, mostly of three letters.
pub fn bucket_name() -> impl Strategy<Value = BucketName> {
    prop_oneof![3 => "[a-c]{3}", 1 => "[a-z0-9][a-z0-9-]{1,61}[a-z0-9]"]
        .prop_map(|name| BucketName::parse(&name).expect("the patterns match valid names"))
}

/// Generates object keys: mostly from a few nested folders, sometimes other text of up to 1,024 bytes.
pub fn object_key() -> impl Strategy<Value = ObjectKey> {
    prop_oneof![
        3 => "[ab](/[ab]){0,2}/?",
        1 => "\\PC{1,40}",
        1 => "[\\x00-\\x7f]{1,1024}",
    ]
    .prop_map(|key| ObjectKey::parse(&key).expect("the patterns match 1 to 1,024 bytes"))
}

/// Generates times over the full range.
pub fn timestamp() -> impl Strategy<Value = Timestamp> {
    any::<u64>().prop_map(Timestamp::from_millis)
}

/// Generates blob ids with arbitrary bits, including impossible ids.
pub fn blob_id() -> impl Strategy<Value = BlobId> {
    any::<u128>().prop_map(BlobId::from_bits)
}

/// Generates upload ids with arbitrary bits.
pub fn upload_id() -> impl Strategy<Value = UploadId> {
    any::<u128>().prop_map(UploadId::new)
}

/// Generates epochs over the full range.
pub fn epoch() -> impl Strategy<Value = Epoch> {
    any::<u64>().prop_map(Epoch::new)
}

/// Generates ids of Raft groups, including the root group.
pub fn group_id() -> impl Strategy<Value = GroupId> {
    any::<u16>().prop_map(GroupId::new)
}

/// Generates texts of up to 20 printable characters, half of them empty.
fn text() -> impl Strategy<Value = String> {
    prop_oneof![Just(String::new()), "\\PC{0,20}"]
}
