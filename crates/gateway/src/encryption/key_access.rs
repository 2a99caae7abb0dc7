//! Permissions on the keys of SSE-KMS.
//!
//! Source: AWS, "Using server-side encryption with AWS KMS keys (SSE-KMS)", section "Permissions".

use cairn_keys::{DEFAULT_KEY, Keys, key_name};
use cairn_policy::Action;
use cairn_types::encryption::EncryptionMode;

use crate::api_error::ApiError;
use crate::authorize::RequestCaller;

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

/// Authorizes the use of the KMS key in `mode`, if it has one. Policies see the key's canonical ARN, so that
/// another spelling of its id evades no denial.
///
/// # Errors
/// `AccessDenied`.
pub(super) fn authorize_key(
    keys: &Keys,
    caller: &RequestCaller,
    action: Action,
    mode: &EncryptionMode,
) -> Result<(), ApiError> {
    let id = match mode {
        EncryptionMode::Kms(kms) if kms.key_id.is_empty() => keys.default_kms_key(),
        EncryptionMode::Kms(kms) => &kms.key_id,
        EncryptionMode::ClusterDefault | EncryptionMode::S3 | EncryptionMode::Customer => {
            return Ok(());
        }
    };
    let name = key_name(id).unwrap_or(id);
    // Like `aws/s3` on AWS, the built-in key is open to all who are not explicitly denied.
    let needs_grant = name != DEFAULT_KEY;
    caller.authorize_kms(action, &key_arn(caller.region(), name), needs_grant)
}

/// Authorizes a rule that replicates versions with SSE-KMS. It decrypts them, whichever key they have.
///
/// # Errors
/// `AccessDenied`.
pub(crate) fn authorize_key_replication(caller: &RequestCaller) -> Result<(), ApiError> {
    caller.authorize_kms(DECRYPT, &key_arn(caller.region(), "*"), true)
}
