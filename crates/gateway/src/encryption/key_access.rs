//! Permissions on the keys of SSE-KMS.
//!
//! Source: AWS, "Using server-side encryption with AWS KMS keys (SSE-KMS)", section "Permissions".

use cairn_crypto::DataKey;
use cairn_keys::{KeyAdmission, Keys};
use cairn_policy::context::Context;
use cairn_policy::{Action, Resource};
use cairn_s3::encryption::{CustomerKey, CustomerKeyUse};
use cairn_types::encryption::EncryptionMode;
use cairn_types::key_names::{DEFAULT_KEY, key_name};
use cairn_types::object::{ObjectHeaders, ObjectVersion};

use crate::Gateway;
use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, KeyUse, RequestCaller};

/// Action for creating an object or an upload.
pub(super) const GENERATE_DATA_KEY: Action = Action::new("kms:GenerateDataKey");

/// Action for reading an object, and for adding a part to an upload.
pub(super) const DECRYPT: Action = Action::new("kms:Decrypt");

/// Account in the ARNs of KMS keys. Keys belong to the cluster, but clients expect twelve digits.
const KMS_ACCOUNT: &str = "000000000000";

/// Returns the canonical ARN of a key.
pub(super) fn key_arn(region: &str, name: &str) -> String {
    format!("arn:aws:kms:{region}:{KMS_ACCOUNT}:key/{name}")
}

impl RequestCaller {
    /// Returns the ARN by which policies see a key, so that another spelling of its id evades no denial.
    pub(crate) fn kms_key_arn(&self, keys: &Keys, id: &str) -> String {
        key_arn(self.region(), name_of(keys, id))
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
    let name = name_of(keys, &kms.key_id);
    let needs_ownership = match keys.admission(name, caller.owner_name()) {
        _ if caller.acts_for_cluster_root() => false,
        KeyAdmission::Full => false,
        KeyAdmission::OwnObjects if action == DECRYPT => true,
        KeyAdmission::OwnObjects | KeyAdmission::Refused => return Err(KeyUse::refusal()),
    };
    let entry = access.entry();
    let object = match source {
        Some(version) => Resource::Object(&entry.name, &version.key),
        None => caller.target.resource(),
    };
    let protected = match object {
        Resource::Object(bucket, _) if kms.is_bucket_key_enabled => Resource::Bucket(bucket),
        _ => object,
    };
    let mut conditions = Context::new();
    conditions.add_encryption_context(&protected.to_string(), &kms.context);
    // Like `aws/s3` on AWS, the built-in key is open to all who are not explicitly denied.
    let needs_grant = name != DEFAULT_KEY;
    let key_use = KeyUse {
        action,
        key_arn: key_arn(caller.region(), name),
        needs_grant,
        conditions,
        needs_ownership,
    };
    access.authorize_key_use(source, key_use)
}

/// Returns the name of the key with an id. The empty id stands for the default key.
fn name_of<'a>(keys: &'a Keys, id: &'a str) -> &'a str {
    let id = if id.is_empty() {
        keys.default_kms_key()
    } else {
        id
    };
    key_name(id).unwrap_or(id)
}
