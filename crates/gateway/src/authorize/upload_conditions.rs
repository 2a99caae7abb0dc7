//! Condition keys of a write whose values are not in its headers.
//!
//! Clients name the settings of an object only when they create its upload. The parts and the completion inherit
//! them, or else a policy that requires a setting would deny all parts.

use std::sync::Arc;

use cairn_engine::Engine;
use cairn_policy::CanonicalId;
use cairn_policy::acl::{Acl, CannedAcl, Grantee, Permission};
use cairn_policy::context::{Context, Value};
use cairn_s3::code::Code;
use cairn_s3::encryption::{AES256, AWS_KMS};
use cairn_s3::input::UploadInput;
use cairn_s3::operations::Operation;
use cairn_s3::route::Route;
use cairn_types::encryption::EncryptionMode;
use cairn_types::id::UploadId;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, ObjectHeaders, ObjectVersion};
use cairn_types::settings::ObjectSettings;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;

use super::context::{legal_hold_conditions, retention_conditions, tag_conditions};
use super::upload_key;
use crate::api_error::ApiError;
use crate::rules::BucketRules;

const ALGORITHM: &str = "s3:x-amz-server-side-encryption";
const KEY_ID: &str = "s3:x-amz-server-side-encryption-aws-kms-key-id";
const CUSTOMER_ALGORITHM: &str = "s3:x-amz-server-side-encryption-customer-algorithm";

/// Condition keys of the encryption, which can come from the bucket's default.
pub(super) const ENCRYPTION_KEYS: [&str; 3] = [ALGORITHM, KEY_ID, CUSTOMER_ALGORITHM];

/// Condition keys whose values come from the upload, not from the request's headers.
pub(super) const INHERITED_KEYS: [&str; 17] = [
    ALGORITHM,
    KEY_ID,
    CUSTOMER_ALGORITHM,
    "s3:RequestObjectTag/KEY",
    "s3:RequestObjectTagKeys",
    "s3:object-lock-legal-hold",
    "s3:object-lock-mode",
    "s3:object-lock-remaining-retention-days",
    "s3:object-lock-retain-until-date",
    "s3:x-amz-acl",
    "s3:x-amz-grant-full-control",
    "s3:x-amz-grant-read",
    "s3:x-amz-grant-read-acp",
    "s3:x-amz-grant-write",
    "s3:x-amz-grant-write-acp",
    "s3:x-amz-storage-class",
    "s3:x-amz-website-redirect-location",
];

/// Returns the upload that a request adds a part to or completes.
pub(super) fn continued_upload(route: &Route) -> Option<UploadInput> {
    match route.operation {
        Operation::UploadPart | Operation::UploadPartCopy | Operation::CompleteMultipartUpload => {
            Some(UploadInput {
                bucket: route.target.bucket()?.clone(),
                key: route.target.key()?.clone(),
                upload: UploadId::parse(route.query.get("uploadId")?).ok()?,
            })
        }
        _ => None,
    }
}

/// Returns the values of `ENCRYPTION_KEYS` for a new object that override those `sent` in its headers.
/// `key_arn` maps the id of a KMS key to its canonical ARN.
pub(super) fn new_object_conditions(
    sent: &Context,
    rules: &BucketRules,
    key_arn: impl Fn(&str) -> String,
) -> Context {
    let values = ENCRYPTION_KEYS.map(|key| match sent.get(key) {
        [Value::Text(text)] => text.as_str(),
        _ => "",
    });
    let mut context = Context::new();
    match values {
        ["", "", ""] => add_encryption(&mut context, rules.encryption.default.as_ref(), key_arn),
        [AWS_KMS, id, _] => context.add_text(KEY_ID, &key_arn(id)),
        _ => {}
    }
    context
}

/// Returns the values of `INHERITED_KEYS` for each request that would have created an upload with the same
/// settings. There are several, because an upload does not record how its ACL and the standard class were named.
/// There are none if the upload is neither open nor the key's current version.
///
/// # Errors
/// The metadata is unavailable.
pub(super) async fn inherited_conditions(
    engine: &Engine,
    bucket: &Arc<BucketEntry>,
    rules: &BucketRules,
    input: &UploadInput,
    key_arn: impl Fn(&str) -> String,
) -> Result<Vec<Context>, ApiError> {
    let info = engine
        .uploads()
        .info(bucket, &upload_key(bucket, input))
        .await;
    let (headers, settings, created) = match info.map(|info| info.value).map_err(ApiError::from) {
        Ok(info) => (info.headers, info.settings, info.initiated),
        Err(error) if error.code() == Code::NoSuchUpload => {
            let Some(version) = completed_version(engine, bucket, input, None).await? else {
                return Ok(Vec::new());
            };
            (version.headers, version.settings, version.last_modified)
        }
        Err(error) => return Err(error),
    };
    Ok(creating_conditions(
        &headers, &settings, created, rules, key_arn,
    ))
}

/// Returns the values of `INHERITED_KEYS` for each request that results in these headers and settings.
pub(super) fn creating_conditions(
    headers: &ObjectHeaders,
    settings: &ObjectSettings,
    created: Timestamp,
    rules: &BucketRules,
    key_arn: impl Fn(&str) -> String,
) -> Vec<Context> {
    let mut common = tag_conditions(&settings.tags);
    add_encryption(
        &mut common,
        headers.encryption.as_ref().map(|stored| &stored.mode),
        key_arn,
    );
    if let Some(hold) = settings.lock.legal_hold {
        common.overlay(&legal_hold_conditions(hold));
    }
    if let Some(location) = &headers.website_redirect {
        common.add_text("s3:x-amz-website-redirect-location", location);
    }
    let mut class = Context::new();
    class.add_text("s3:x-amz-storage-class", headers.storage_class.name());
    let retention = settings.lock.retention;
    let has_default_retention = rules
        .settings
        .lock
        .is_some_and(|lock| lock.default.is_some());
    let mut requests = acl_spellings(settings, &rules.owner);
    for (keys, may_be_default) in [
        (common, false),
        (class, headers.storage_class == StorageClass::Standard),
        (
            retention_conditions(retention, created),
            retention.is_some() && has_default_retention,
        ),
    ] {
        let without = if may_be_default {
            requests.clone()
        } else {
            Vec::new()
        };
        for request in &mut requests {
            request.overlay(&keys);
        }
        requests.extend(without);
    }
    requests
}

fn add_encryption(
    context: &mut Context,
    mode: Option<&EncryptionMode>,
    key_arn: impl Fn(&str) -> String,
) {
    match mode {
        None | Some(EncryptionMode::ClusterDefault) => {}
        Some(EncryptionMode::S3) => context.add_text(ALGORITHM, AES256),
        Some(EncryptionMode::Kms(kms)) => {
            context.add_text(ALGORITHM, AWS_KMS);
            context.add_text(KEY_ID, &key_arn(&kms.key_id));
        }
        Some(EncryptionMode::Customer) => context.add_text(CUSTOMER_ALGORITHM, AES256),
    }
}

/// Returns the condition keys of each set of headers that results in an object's ACL.
fn acl_spellings(settings: &ObjectSettings, bucket_owner: &CanonicalId) -> Vec<Context> {
    let owner = settings.owning_account().unwrap_or(bucket_owner);
    let acl = settings.acl.clone().unwrap_or_else(|| Acl::private(owner));
    let mut spellings = Vec::from_iter(settings.acl.is_none().then(Context::new));
    for canned in CannedAcl::ALL {
        if canned.for_object(owner, bucket_owner).as_ref() == Some(&acl) {
            let mut keys = Context::new();
            keys.add_text("s3:x-amz-acl", canned.as_str());
            spellings.push(keys);
        }
    }
    for quote in ["", "\""] {
        let mut keys = Context::new();
        for permission in Permission::ALL {
            let grants = acl
                .grants()
                .iter()
                .filter(|grant| grant.permission == permission);
            let grantees = grants.map(|grant| match &grant.grantee {
                Grantee::Account(id) => format!("id={quote}{id}{quote}"),
                Grantee::Group(group) => format!("uri={quote}{}{quote}", group.uri()),
            });
            if let Some(text) = grantees.reduce(|list, grantee| list + "," + &grantee) {
                keys.add_text(&format!("s3:{}", permission.header()), &text);
            }
        }
        spellings.push(keys);
    }
    spellings
}

/// Returns `version`, or the current version for `None`, if it exists and the upload has created it. It
/// stands in for the upload when a client repeats the completion.
///
/// # Errors
/// The metadata is unavailable.
pub(crate) async fn completed_version(
    engine: &Engine,
    bucket: &Arc<BucketEntry>,
    input: &UploadInput,
    version: Option<NamedVersion>,
) -> Result<Option<ObjectVersion>, ApiError> {
    let is_of_upload = |version: &ObjectVersion| matches!(version.content, Content::Parts { upload, .. } if upload == input.upload);
    let found = engine.objects().head(bucket, &input.key, version).await;
    match found.map_err(ApiError::from) {
        Ok(found) => Ok(Some(found.value).filter(is_of_upload)),
        Err(error) if matches!(error.code(), Code::NoSuchKey | Code::NoSuchVersion) => Ok(None),
        Err(error) => Err(error),
    }
}
