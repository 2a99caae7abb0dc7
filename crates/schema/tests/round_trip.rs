//! Round trips: decoding an encoded value returns an equal value.

use cairn_schema::{DecodeError, decode_command, encode_command, proto};
use cairn_testkit::arbitrary;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::cluster::{Disk, PlacementGroup, Pool, Profile, StorageNode, Topology};
use cairn_types::etag::ETag;
use cairn_types::id::{Order, VersionId};
use cairn_types::import::Proof;
use cairn_types::namespace::data::{
    LifecycleMutation, LifecycleQuery, LifecycleView, UploadInfo, UploadKey, WriteCondition,
};
use cairn_types::namespace::feed::{FeedMutation, FeedQuery, FeedView};
use cairn_types::namespace::root::{BucketEntry, ClusterInfo};
use cairn_types::namespace::{Mutation, MutationRequest, Query, Refusal, Reply, View};
use cairn_types::object::{Content, Extent, NewObject, NewPart, NewUpload, ObjectVersion};
use cairn_types::replication::{
    Replica, ReplicationMutation, ReplicationState, RestoredAs, VersionOrigin,
};
use cairn_types::time::Timestamp;
use proptest::prelude::{ProptestConfig, prop_assert_eq, proptest};
use prost::Message;

/// Encodes and decodes a value.
fn round_trip<T, P>(value: &T) -> Result<T, DecodeError>
where
    P: for<'a> From<&'a T> + Message + Default,
    T: TryFrom<P, Error = DecodeError>,
{
    let encoded = P::from(value).encode_to_vec();
    T::try_from(P::decode(encoded.as_slice())?)
}

macro_rules! round_trip_tests {
    ($($test:ident: $type:ty, $message:ty, $strategy:ident;)*) => {
        proptest! {
            #![proptest_config(ProptestConfig::with_cases(512))]
            $(
                #[test]
                fn $test(value in arbitrary::$strategy()) {
                    prop_assert_eq!(round_trip::<$type, $message>(&value), Ok(value));
                }
            )*
        }
    };
}

round_trip_tests! {
    checksums_round_trip: Checksum, proto::Checksum, checksum;
    object_checksums_round_trip: ObjectChecksum, proto::ObjectChecksum, object_checksum;
    checksum_specs_round_trip: (ChecksumAlgorithm, ChecksumKind), proto::ChecksumSpec, checksum_spec;
    etags_round_trip: ETag, proto::ETag, etag;
    extents_round_trip: Extent, proto::Extent, extent;
    contents_round_trip: Content, proto::Content, content;
    object_versions_round_trip: ObjectVersion, proto::ObjectVersion, object_version;
    new_objects_round_trip: NewObject, proto::NewObject, new_object;
    new_uploads_round_trip: NewUpload, proto::NewUpload, new_upload;
    new_parts_round_trip: NewPart, proto::NewPart, new_part;
    profiles_round_trip: Profile, proto::Profile, profile;
    storage_nodes_round_trip: StorageNode, proto::StorageNode, storage_node;
    disks_round_trip: Disk, proto::Disk, disk;
    pools_round_trip: Pool, proto::Pool, pool;
    placement_groups_round_trip: PlacementGroup, proto::PlacementGroup, placement_group;
    topologies_round_trip: Topology, proto::Topology, topology;
    write_conditions_round_trip: WriteCondition, proto::WriteCondition, write_condition;
    upload_keys_round_trip: UploadKey, proto::UploadKey, upload_key;
    upload_infos_round_trip: UploadInfo, proto::UploadInfo, upload_info;
    bucket_entries_round_trip: BucketEntry, proto::BucketEntry, bucket_entry;
    cluster_infos_round_trip: ClusterInfo, proto::ClusterInfo, cluster_info;
    lifecycle_mutations_round_trip: LifecycleMutation, proto::LifecycleMutation, lifecycle_mutation;
    lifecycle_queries_round_trip: LifecycleQuery, proto::LifecycleQuery, lifecycle_query;
    lifecycle_views_round_trip: LifecycleView, proto::LifecycleView, lifecycle_view;
    feed_mutations_round_trip: FeedMutation, proto::FeedMutation, feed_mutation;
    feed_queries_round_trip: FeedQuery, proto::FeedQuery, feed_query;
    feed_views_round_trip: FeedView, proto::FeedView, feed_view;
    replication_mutations_round_trip: ReplicationMutation, proto::ReplicationMutation, replication_mutation;
    mutations_round_trip: Mutation, proto::Mutation, mutation;
    mutation_requests_round_trip: MutationRequest, proto::MutationRequest, mutation_request;
    replies_round_trip: Reply, proto::Reply, reply;
    queries_round_trip: Query, proto::Query, query;
    views_round_trip: View, proto::View, view;
    refusals_round_trip: Refusal, proto::Refusal, refusal;
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1024))]

    #[test]
    fn commands_round_trip(command in arbitrary::command()) {
        prop_assert_eq!(decode_command(encode_command(&command)), Ok(command));
    }

    #[test]
    fn equal_commands_have_equal_bytes(command in arbitrary::command()) {
        prop_assert_eq!(encode_command(&command.clone()), encode_command(&command));
    }
}

/// Returns each origin with the names of the fields in which the releases store it.
fn stored_origins(
    identity: &Replica,
    etag: &ETag,
) -> [(VersionOrigin, &'static [&'static str]); 7] {
    let imported = |proof| VersionOrigin::Imported {
        identity: identity.clone(),
        proof,
    };
    let same_version = |etag| {
        let identity = identity.clone();
        VersionOrigin::Restored(RestoredAs::SameVersion { identity, etag })
    };
    let new_version = VersionOrigin::Restored(RestoredAs::NewVersion { etag: etag.clone() });
    [
        (VersionOrigin::Written, &[]),
        (VersionOrigin::Replicated(identity.clone()), &["replica"]),
        (imported(None), &["imported"]),
        (imported(Some(Proof::PartETags)), &["imported", "proof"]),
        (same_version(None), &["restored"]),
        (
            same_version(Some(etag.clone())),
            &["restored", "restored_etag"],
        ),
        (new_version, &["restored_etag"]),
    ]
}

/// Returns the stored form of a replication state in which these fields of the origin are set.
fn state_with(fields: &[&str], identity: &Replica, etag: &ETag) -> proto::ReplicationState {
    let identity_in = |field| fields.contains(&field).then(|| identity.into());
    let proof = fields
        .contains(&"proof")
        .then_some(proto::ImportProof::PartEtags);
    proto::ReplicationState {
        replica: identity_in("replica"),
        imported: identity_in("imported"),
        proof: proof.unwrap_or_default().into(),
        restored: identity_in("restored"),
        restored_etag: fields.contains(&"restored_etag").then(|| etag.into()),
        change: 3,
        settings_changed_ms: 4,
        copies: vec![proto::CopyState::default()],
    }
}

#[test]
fn each_stored_origin_keeps_its_bytes_and_other_combinations_are_invalid() {
    const FIELDS: [&str; 5] = ["replica", "imported", "proof", "restored", "restored_etag"];
    let etag = ETag::from_parts([1; 16], 2);
    let mut valid = 0;
    for own_etag in [None, Some(ETag::from_md5([2; 16]))] {
        let identity = Replica {
            version: VersionId::new(Order::new(5), 6),
            last_modified: Timestamp::from_millis(7),
            etag: own_etag,
        };
        let origins = stored_origins(&identity, &etag);
        for subset in 0..1 << FIELDS.len() {
            let chosen = (0..FIELDS.len()).filter(|bit| subset & (1 << bit) != 0);
            let fields: Vec<_> = chosen.map(|bit| FIELDS[bit]).collect();
            let stored = state_with(&fields, &identity, &etag).encode_to_vec();
            let message = proto::ReplicationState::decode(stored.as_slice()).unwrap();
            let decoded = ReplicationState::try_from(message);
            let Some((origin, _)) = origins.iter().find(|(_, names)| *names == fields) else {
                assert!(
                    matches!(decoded, Err(DecodeError::Rule { .. })),
                    "{fields:?}"
                );
                continue;
            };
            let state = decoded.unwrap();
            assert_eq!(state.origin, *origin);
            let encoded = proto::ReplicationState::from(&state).encode_to_vec();
            assert_eq!(encoded, stored, "{fields:?}");
            valid += 1;
        }
    }
    assert_eq!(valid, 2 * 7);
}
