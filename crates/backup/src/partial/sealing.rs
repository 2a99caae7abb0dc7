//! Encryption of a copy.
//!
//! Encrypted bytes and sealed data keys are bound to neither bucket nor key, so the bytes are copied as they are
//! stored. The data key is sealed anew where it can be opened. That proves that the copy is readable, and keeps it from
//! depending on a version of a key that a rotation has retired.

use cairn_crypto::DataKey;
use cairn_keys::{KeyError, Keys};
use cairn_s3::encryption::BucketEncryption;
use cairn_types::encryption::{Encryption, EncryptionMode};
use cairn_types::etag::ETag;

use super::failure::Failure;

/// Keys, with the default encryption of the bucket that is written to.
pub(super) struct Sealer {
    keys: Keys,
    default: Option<EncryptionMode>,
    blocks_customer_keys: bool,
}

/// Treatment of the bytes of one version.
#[derive(Default)]
pub(super) struct Sealing {
    /// Sealed key of the copy; `None` if the copy is not encrypted.
    pub(super) encryption: Option<Encryption>,
    /// Data key, unless only a client or an unreachable provider can open it.
    pub(super) key: Option<DataKey>,
    /// Whether the bytes in the backup are encrypted.
    pub(super) is_encrypted_already: bool,
    /// Whether the copy has SSE-KMS and the original had not, so that the ETags of its bodies are masked.
    gains_mask: bool,
}

impl Sealer {
    pub(super) fn new(keys: &Keys, bucket: BucketEncryption) -> Self {
        let mut default = bucket.default;
        if let Some(EncryptionMode::Kms(kms)) = &mut default {
            kms.is_bucket_key_enabled = bucket.is_bucket_key_enabled;
        }
        Self {
            keys: keys.clone(),
            default,
            blocks_customer_keys: bucket.blocks_customer_keys == Some(true),
        }
    }

    /// Keeps the form of encryption that a client or a bucket had chosen. Other versions get the default of a write.
    pub(super) async fn choose(&self, saved: Option<&Encryption>) -> Result<Sealing, Failure> {
        let Some(saved) = saved else {
            return self.encrypt().await;
        };
        let unchanged = Sealing {
            encryption: Some(saved.clone()),
            is_encrypted_already: true,
            ..Sealing::default()
        };
        let key = match self.keys.open(saved, None).await {
            Err(KeyError::NoCustomerKey) if self.blocks_customer_keys => {
                return Err(Failure::skip("the bucket blocks objects with SSE-C"));
            }
            // Metadata nodes need not have access to Vault.
            Err(KeyError::NoCustomerKey | KeyError::Unavailable(_)) => return Ok(unchanged),
            opened => opened?,
        };
        let default = self.default.as_ref();
        let default = default.filter(|_| saved.mode == EncryptionMode::ClusterDefault);
        let mode = default.unwrap_or(&saved.mode).clone();
        Ok(Sealing {
            encryption: Some(self.keys.seal(&key, mode, None).await?),
            key: Some(key),
            is_encrypted_already: true,
            gains_mask: matches!(default, Some(EncryptionMode::Kms(_))),
        })
    }

    /// Adapts `sealing` to an upload of an earlier attempt. Returns `false` if the parts of that upload would not fit.
    pub(super) async fn resume(&self, sealing: &mut Sealing, earlier: Option<&Encryption>) -> bool {
        let (Some(own), Some(earlier)) = (&sealing.encryption, earlier) else {
            return sealing.encryption.as_ref() == earlier;
        };
        if own == earlier || own.mode != earlier.mode {
            return own == earlier;
        }
        let Ok(key) = self.keys.open(earlier, None).await else {
            return false;
        };
        let is_same = sealing
            .key
            .as_ref()
            .is_some_and(|own| own.expose() == key.expose());
        if sealing.is_encrypted_already && !is_same {
            return false;
        }
        sealing.encryption = Some(earlier.clone());
        sealing.key = Some(key);
        true
    }

    /// Whether two versions certainly have the same data key, or both have none.
    pub(super) async fn is_same_key(&self, sealed: [Option<&Encryption>; 2]) -> bool {
        match sealed {
            [Some(left), Some(right)] if left != right => {
                let keys =
                    futures::try_join!(self.keys.open(left, None), self.keys.open(right, None));
                keys.is_ok_and(|(left, right)| left.expose() == right.expose())
            }
            [left, right] => left == right,
        }
    }

    async fn encrypt(&self) -> Result<Sealing, Failure> {
        let mode = match &self.default {
            Some(mode) => mode.clone(),
            None if self.keys.encrypts_by_default() => EncryptionMode::ClusterDefault,
            None => return Ok(Sealing::default()),
        };
        let gains_mask = matches!(mode, EncryptionMode::Kms(_));
        let (key, encryption) = self.keys.generate(mode, None).await?;
        Ok(Sealing {
            encryption: Some(encryption),
            key: Some(key),
            is_encrypted_already: false,
            gains_mask,
        })
    }
}

impl Sealing {
    /// Returns the ETag that an upload of the same bytes would get, for a body with the ETag `saved`.
    pub(super) fn etag(&self, saved: &ETag) -> ETag {
        let mask = self.key.as_ref().filter(|_| self.gains_mask);
        ETag::from_md5(mask.map_or(saved.md5(), |key| key.mask_md5(saved.md5())))
    }
}
