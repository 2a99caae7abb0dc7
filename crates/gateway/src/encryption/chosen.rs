//! Encryption of a new object, from its choice to the commit.
//!
//! The choice is made before the body is staged, with cached rules of the bucket. If the settings guard shows
//! at the commit that the bucket's default has changed, the same data key is sealed again as the new default
//! requires. So an object always has the encryption that its bucket calls for at the time of its commit.

use cairn_crypto::DataKey;
use cairn_engine::{StageOptions, StagedBody};
use cairn_keys::Keys;
use cairn_s3::encryption::{BucketEncryption, RequestedEncryption, set_encryption_context};
use cairn_types::encryption::{Encryption, EncryptionMode};
use cairn_types::storage_class::StorageClass;
use http::HeaderMap;

use super::key_access::authorize_key;
use super::{can_share_key, key_failure, wrapping_key};
use crate::Gateway;
use crate::api_error::{ApiError, UnavailableReason};
use crate::authorize::kms::GENERATE_DATA_KEY;
use crate::authorize::{BucketAccess, RequestCaller};

/// Encryption of an object or an upload that is not committed yet.
pub(crate) struct ChosenEncryption {
    keys: Keys,
    requested: RequestedEncryption,
    /// Form that the request or the bucket's configuration named when the data key was sealed.
    named: Option<EncryptionMode>,
    /// Data key and its sealed form; `None` if the object is not encrypted.
    sealed: Option<(DataKey, Encryption)>,
    /// Whether the client may have received the response headers, so that the choice cannot change.
    is_reported: bool,
}

impl ChosenEncryption {
    /// Chooses the encryption and generates the data key. `len` is the length of the body, if known.
    ///
    /// Cached rules are not enough to reject the request, or to write unencrypted bytes to disks. In these
    /// cases the current rules are fetched.
    ///
    /// # Errors
    /// The bucket blocks the requested form, the caller may not use the KMS key, the key provider fails, or the
    /// current rules deny the request.
    pub(crate) async fn choose(
        gateway: &Gateway,
        access: &BucketAccess,
        requested: &RequestedEncryption,
        len: Option<u64>,
    ) -> Result<Self, ApiError> {
        let is_inline = len.is_some_and(|len| gateway.engine.is_inline(len));
        let cached = access.rules();
        let chosen = Self::generate(&gateway.keys, access, requested, &cached.encryption).await;
        if matches!(&chosen, Ok(chosen) if chosen.sealed.is_some() || is_inline) {
            return chosen;
        }
        let current = access.fresh_rules().await?;
        if current.encryption == cached.encryption {
            return chosen;
        }
        Self::generate(&gateway.keys, access, requested, &current.encryption).await
    }

    /// Returns the sealed data key for `ObjectHeaders::encryption`.
    pub(crate) fn stored(&self) -> Option<Box<Encryption>> {
        self.encryption().cloned().map(Box::new)
    }

    /// Returns the options for staging the object's body.
    pub(crate) fn stage_options(&self, storage_class: StorageClass) -> StageOptions {
        StageOptions {
            storage_class,
            encryption: self.sealed.clone(),
            part: 0,
        }
    }

    /// Adapts the encryption of a staged body to the bucket's configuration, if that has changed.
    ///
    /// # Errors
    /// Those of `choose`. A temporary error if the encryption was reported already, or if the body is
    /// on disks without encryption.
    pub(crate) async fn revise(
        &mut self,
        access: &BucketAccess,
        bucket: &BucketEncryption,
        staged: &mut StagedBody,
    ) -> Result<(), ApiError> {
        let named = self.requested.mode_in(bucket)?;
        if named == self.named {
            return Ok(());
        }
        let too_late = || {
            let cause = "the bucket's default encryption changed during the write";
            ApiError::unavailable(UnavailableReason::SettingsChanged, &cause)
        };
        if self.is_reported {
            return Err(too_late());
        }
        let key = (self.sealed.as_ref()).map_or_else(DataKey::generate, |(key, _)| key.clone());
        // Encrypted bytes stay encrypted, even if the cluster's default is off.
        let mode = named.clone().unwrap_or(EncryptionMode::ClusterDefault);
        authorize_key(&self.keys, access, GENERATE_DATA_KEY, &mode)?;
        let encryption = self
            .keys
            .seal(&key, mode, None)
            .await
            .map_err(|error| key_failure(access.caller().region(), error))?;
        if !staged.set_encryption(&key, encryption.clone()) {
            return Err(too_late());
        }
        self.named = named;
        self.sealed = Some((key, encryption));
        Ok(())
    }

    /// Whether a copy with this encryption may keep the data key and the ETag of its source.
    pub(crate) fn can_share(&self, source: Option<&Encryption>) -> bool {
        can_share_key(source, self.encryption())
    }

    /// Whether the choice is still the one that the bucket's configuration calls for.
    pub(crate) fn is_current(&self, bucket: &BucketEncryption) -> bool {
        self.requested
            .mode_in(bucket)
            .is_ok_and(|named| named == self.named)
    }

    /// Like [`Self::stored`], with the data key of a copy's source. Sealing it anew keeps an outdated version of
    /// the wrapping key from spreading behind a running rotation.
    ///
    /// # Errors
    /// The key provider fails.
    pub(crate) async fn seal_shared(
        &self,
        caller: &RequestCaller,
        key: Option<&DataKey>,
    ) -> Result<Option<Box<Encryption>>, ApiError> {
        let Some((key, chosen)) = key.zip(self.encryption()) else {
            return Ok(None);
        };
        let sealed = self.keys.seal(key, chosen.mode.clone(), None).await;
        let sealed = sealed.map_err(|error| key_failure(caller.region(), error))?;
        Ok(Some(Box::new(sealed)))
    }

    /// Adds the response headers, which makes the choice final.
    pub(crate) fn report(&mut self, gateway: &Gateway, headers: &mut HeaderMap) {
        self.is_reported = true;
        gateway.report_encryption(headers, self.encryption(), self.requested.customer_key());
        if let Some(encryption) = self.encryption() {
            set_encryption_context(headers, &encryption.mode);
        }
    }

    async fn generate(
        keys: &Keys,
        access: &BucketAccess,
        requested: &RequestedEncryption,
        bucket: &BucketEncryption,
    ) -> Result<Self, ApiError> {
        let named = requested.mode_in(bucket)?;
        let sealed = if named.is_some() || keys.encrypts_by_default() {
            let mode = named.clone().unwrap_or(EncryptionMode::ClusterDefault);
            authorize_key(keys, access, GENERATE_DATA_KEY, &mode)?;
            let customer = requested.customer_key().map(wrapping_key);
            Some(
                keys.generate(mode, customer.as_ref())
                    .await
                    .map_err(|error| key_failure(access.caller().region(), error))?,
            )
        } else {
            None
        };
        Ok(Self {
            keys: keys.clone(),
            requested: requested.clone(),
            named,
            sealed,
            is_reported: false,
        })
    }

    fn encryption(&self) -> Option<&Encryption> {
        self.sealed.as_ref().map(|(_, encryption)| encryption)
    }
}
