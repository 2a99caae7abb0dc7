//! Permissions on the keys of SSE-KMS.

use cairn_crypto::DataKey;
use cairn_keys::Keys;
use cairn_policy::{Action, Resource};
use cairn_s3::encryption::{CustomerKey, CustomerKeyUse};
use cairn_types::encryption::EncryptionMode;
use cairn_types::object::{ObjectHeaders, ObjectVersion};

use crate::Gateway;
use crate::api_error::ApiError;
use crate::authorize::kms::{DECRYPT, GENERATE_DATA_KEY, KeyUse, key_arn};
use crate::authorize::{BucketAccess, RequestCaller};

impl RequestCaller {
    /// Returns the ARN by which policies see a key, so that another spelling of its id evades no denial.
    pub(crate) fn kms_key_arn(&self, keys: &Keys, id: &str) -> String {
        key_arn(self.region(), keys.name_of(id))
    }
}

impl Gateway {
    /// Like `open_data_key`, for a version that the request's path need not address, such as a copy's source.
    pub(crate) async fn open_source_key(
        &self,
        access: &BucketAccess,
        version: &ObjectVersion,
        customer: Option<&CustomerKey>,
    ) -> Result<Option<DataKey>, ApiError> {
        self.authorize_source_key(access, version)?;
        self.unseal(&version.headers, customer, CustomerKeyUse::Version)
            .await
    }

    /// Authorizes the decryption of a version that the request's path need not address.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(crate) fn authorize_source_key(
        &self,
        access: &BucketAccess,
        version: &ObjectVersion,
    ) -> Result<(), ApiError> {
        let Some(encryption) = &version.headers.encryption else {
            return Ok(());
        };
        authorize_for(Some(version), &self.keys, access, DECRYPT, &encryption.mode)
    }

    /// Authorizes the use of a version's KMS key as for a copy to the object that the request addresses.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(crate) fn authorize_renamed_key(
        &self,
        access: &BucketAccess,
        version: &ObjectVersion,
    ) -> Result<(), ApiError> {
        let Some(encryption) = &version.headers.encryption else {
            return Ok(());
        };
        self.authorize_source_key(access, version)?;
        authorize_key(&self.keys, access, GENERATE_DATA_KEY, &encryption.mode)
    }

    /// Authorizes reading the checksums of the request's object or upload. They confirm a guess of the content,
    /// so they need the permission to decrypt it.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(crate) fn authorize_checksums(
        &self,
        access: &BucketAccess,
        stored: &ObjectHeaders,
    ) -> Result<(), ApiError> {
        stored.encryption.as_ref().map_or(Ok(()), |encryption| {
            authorize_key(&self.keys, access, DECRYPT, &encryption.mode)
        })
    }
}

/// Authorizes the use of the KMS key in `mode`, if it has one, for the object that the request addresses.
///
/// # Errors
/// `AccessDenied`.
pub(super) fn authorize_key(
    keys: &Keys,
    access: &BucketAccess,
    action: Action,
    mode: &EncryptionMode,
) -> Result<(), ApiError> {
    authorize_for(None, keys, access, action, mode)
}

/// Like `authorize_key`, but for `source` if there is one.
fn authorize_for(
    source: Option<&ObjectVersion>,
    keys: &Keys,
    access: &BucketAccess,
    action: Action,
    mode: &EncryptionMode,
) -> Result<(), ApiError> {
    let EncryptionMode::Kms(kms) = mode else {
        return Ok(());
    };
    let caller = access.caller();
    let entry = access.entry();
    let object = match source {
        Some(version) => Resource::Object(&entry.name, &version.key),
        None => caller.target.resource(),
    };
    let key_use = KeyUse::new(
        keys,
        caller.region(),
        caller.identity(),
        action,
        kms,
        object,
    );
    access.authorize_key_use(source, key_use)
}
