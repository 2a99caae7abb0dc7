//! Conversion of sealed data keys and cluster keys.

use cairn_types::encryption::{ClusterKey, Encryption, EncryptionMode, KeyVersion, KmsParameters};
use cairn_types::time::Timestamp;

use crate::field::{DecodeError, Field, encode_all};
use crate::proto;
use crate::proto::Empty;
use crate::proto::encryption::Mode;

impl From<&Encryption> for proto::Encryption {
    fn from(encryption: &Encryption) -> Self {
        let mode = match &encryption.mode {
            EncryptionMode::ClusterDefault => Mode::ClusterDefault(Empty {}),
            EncryptionMode::S3 => Mode::S3(Empty {}),
            EncryptionMode::Kms(kms) => Mode::Kms(proto::KmsParameters {
                key_id: kms.key_id.clone(),
                context: kms.context.clone(),
                is_bucket_key_enabled: kms.is_bucket_key_enabled,
            }),
            EncryptionMode::Customer => Mode::Customer(Empty {}),
        };
        Self {
            sealed_key: encryption.sealed_key.clone(),
            mode: Some(mode),
        }
    }
}

impl TryFrom<proto::Encryption> for Encryption {
    type Error = DecodeError;

    fn try_from(message: proto::Encryption) -> Result<Self, DecodeError> {
        let mode = match Field::new("Encryption", "mode").required(message.mode)? {
            Mode::ClusterDefault(Empty {}) => EncryptionMode::ClusterDefault,
            Mode::S3(Empty {}) => EncryptionMode::S3,
            Mode::Kms(kms) => EncryptionMode::Kms(KmsParameters {
                key_id: kms.key_id,
                context: kms.context,
                is_bucket_key_enabled: kms.is_bucket_key_enabled,
            }),
            Mode::Customer(Empty {}) => EncryptionMode::Customer,
        };
        Ok(Self {
            mode,
            sealed_key: message.sealed_key,
        })
    }
}

impl From<&ClusterKey> for proto::ClusterKey {
    fn from(key: &ClusterKey) -> Self {
        Self {
            name: key.name.clone(),
            revision: key.revision,
            is_enabled: key.is_enabled,
            versions: encode_all(&key.versions),
        }
    }
}

impl From<proto::ClusterKey> for ClusterKey {
    fn from(message: proto::ClusterKey) -> Self {
        Self {
            name: message.name,
            revision: message.revision,
            is_enabled: message.is_enabled,
            versions: message.versions.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<&KeyVersion> for proto::KeyVersion {
    fn from(version: &KeyVersion) -> Self {
        Self {
            created_ms: version.created.as_millis(),
            sealed: version.sealed.clone(),
        }
    }
}

impl From<proto::KeyVersion> for KeyVersion {
    fn from(message: proto::KeyVersion) -> Self {
        Self {
            created: Timestamp::from_millis(message.created_ms),
            sealed: message.sealed,
        }
    }
}
