//! Round trips: decoding an encoded value returns an equal value.

use cairn_schema::{DecodeError, decode_command, encode_command, proto};
use cairn_testkit::arbitrary;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::cluster::{Disk, PlacementGroup, Pool, Profile, StorageNode, Topology};
use cairn_types::etag::ETag;
use cairn_types::namespace::data::{
    LifecycleMutation, LifecycleQuery, LifecycleView, UploadInfo, UploadKey, WriteCondition,
};
use cairn_types::namespace::feed::{FeedMutation, FeedQuery, FeedView};
use cairn_types::namespace::root::{BucketEntry, ClusterInfo};
use cairn_types::namespace::{Mutation, MutationRequest, Query, Refusal, Reply, View};
use cairn_types::object::{Content, Extent, NewObject, NewPart, NewUpload, ObjectVersion};
use cairn_types::replication::ReplicationMutation;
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
