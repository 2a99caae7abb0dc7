//! `GetBucketEncryption`, `PutBucketEncryption` and `DeleteBucketEncryption`.

use cairn_keys::KeyAdmission;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::output::setting;
use cairn_s3::xml::encryption::{parse_encryption, write_encryption};
use cairn_types::encryption::EncryptionMode;
use cairn_types::settings::DocumentKind;
use http::HeaderValue;

use super::{OperationContext, OperationResult, bucket_settings, with_index};
use crate::api_error::ApiError;
use crate::authorize::kms::opening_advice;
use crate::request_body::RequestBody;

const KIND: DocumentKind = DocumentKind::Encryption;

/// Returns the configuration. If the dialect reports the cluster's default, that stands in for a missing
/// default of the bucket, but only while new objects are really encrypted.
pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    let current = bucket_settings::read(context).await?;
    let gateway = context.gateway;
    let rules = context.bucket_access()?.rules();
    let mut configuration = rules.encryption.clone();
    if configuration.default.is_none()
        && context.dialect().reports_cluster_encryption()
        && gateway.keys.encrypts_by_default()
    {
        configuration.default = Some(EncryptionMode::S3);
    } else if !rules.settings.documents.contains_key(&KIND) {
        return Err(Code::ServerSideEncryptionConfigurationNotFoundError.into());
    }
    let mut response = setting(write_encryption(&configuration));
    if !rules.settings.documents.contains_key(&KIND) {
        response.headers_mut().insert(
            cairn_import::INHERITED_HEADER,
            HeaderValue::from_static("true"),
        );
    }
    Ok(with_index(current.index, response))
}

/// Stores the configuration. Existing objects and open uploads keep their encryption.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let configuration = context.read_document(body, parse_encryption).await?;
    if configuration.default == Some(EncryptionMode::S3) {
        // Without a usable master key, this default would make every later write fail.
        let keys = &context.gateway.keys;
        keys.generate(EncryptionMode::S3, None).await?;
    }
    if let Some(EncryptionMode::Kms(kms)) = &configuration.default {
        check_owner_may_use(context, &kms.key_id)?;
    }
    bucket_settings::put_document(context, KIND, write_encryption(&configuration)).await
}

/// Rejects a default key under which the bucket's owner could not write. Keys are reserved by name, so the key need not
/// exist yet, and the response does not reveal whether it does.
fn check_owner_may_use(context: OperationContext<'_>, key_id: &str) -> Result<(), ApiError> {
    let gateway = context.gateway;
    let rules = context.bucket_access()?.rules();
    let owner = rules.owner.as_str();
    let name = gateway.keys.name_of(key_id);
    if rules.owner == *gateway.identities.root_id()
        || gateway.keys.admission(name, Some(owner)) == KeyAdmission::Full
    {
        return Ok(());
    }
    let advice = opening_advice(&gateway.keys, name, owner);
    let message = format!("The KMS key {name} is not open to the bucket's owner: {advice}.");
    Err(S3Error::with_message(Code::InvalidArgument, message).into())
}

/// Removes the configuration, so that the cluster's default applies again.
pub(super) async fn delete(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::delete_document(context, KIND).await
}
