//! Strategies for sealed data keys and cluster keys.

use bytes::Bytes;
use cairn_types::encryption::{ClusterKey, Encryption, EncryptionMode, KeyVersion, KmsParameters};
use cairn_types::namespace::data::{DataKeyHolder, HolderId, ListedDataKey, ResealedDataKey};
use proptest::collection::vec;
use proptest::prelude::{BoxedStrategy, Just, Strategy, any, prop_oneof};

use super::{bucket_id, object_key, text, timestamp, upload_id, version_id};

/// Generates encryptions of every mode. Their sealed keys are arbitrary bytes.
pub fn encryption() -> BoxedStrategy<Encryption> {
    let kms =
        (text(), text(), any::<bool>()).prop_map(|(key_id, context, is_bucket_key_enabled)| {
            KmsParameters {
                key_id,
                context,
                is_bucket_key_enabled,
            }
        });
    let mode = prop_oneof![
        Just(EncryptionMode::ClusterDefault),
        Just(EncryptionMode::S3),
        kms.prop_map(EncryptionMode::Kms),
        Just(EncryptionMode::Customer),
    ];
    (mode, sealed())
        .prop_map(|(mode, sealed_key)| Encryption { mode, sealed_key })
        .boxed()
}

/// Generates cluster keys with any revision and one to three versions.
pub fn cluster_key() -> BoxedStrategy<ClusterKey> {
    let version =
        (timestamp(), sealed()).prop_map(|(created, sealed)| KeyVersion { created, sealed });
    (
        "[a-c]{1,3}",
        any::<u64>(),
        any::<bool>(),
        vec(version, 1..4),
    )
        .prop_map(|(name, revision, is_enabled, versions)| ClusterKey {
            name,
            revision,
            is_enabled,
            versions,
        })
        .boxed()
}

pub(super) fn listed_data_key() -> impl Strategy<Value = ListedDataKey> {
    (holder(), encryption()).prop_map(|(holder, encryption)| ListedDataKey { holder, encryption })
}

pub(super) fn resealed_data_key() -> impl Strategy<Value = ResealedDataKey> {
    (holder(), sealed(), sealed()).prop_map(|(holder, old, new)| ResealedDataKey {
        holder,
        old,
        new,
    })
}

fn holder() -> impl Strategy<Value = DataKeyHolder> {
    let id = prop_oneof![
        version_id().prop_map(HolderId::Version),
        upload_id().prop_map(HolderId::Upload),
    ];
    (bucket_id(), object_key(), id).prop_map(|(bucket, key, id)| DataKeyHolder { bucket, key, id })
}

fn sealed() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 1..16).prop_map(Bytes::from)
}
