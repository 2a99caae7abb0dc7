//! Functions that several operations share to read and change the settings of the request's bucket.

use std::sync::Arc;

use bytes::Bytes;
use cairn_cluster_client::Indexed;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_engine::Engine;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::output::{bucket_configured, setting, setting_removed};
use cairn_types::id::Epoch;
use cairn_types::namespace::feed::Subscription;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::{Document, DocumentKind, SettingChange};

use super::{OperationContext, OperationResult, account_limits, with_index};
use crate::api_error::ApiError;
use crate::rules::BucketRules;

/// Extension of a request within the process that puts or deletes a bucket's versioning, Object Lock, lifecycle,
/// encryption, notifications, website, CORS rules, tags, public access block or policy. No request from the network
/// has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingMode {
    /// The request is authorized and validated, and nothing is stored.
    Check,
    /// The request fails with `PreconditionFailed` if the bucket's settings have a later epoch.
    StoreIfUnchanged(Epoch),
}

/// Whether the request must store nothing.
pub(super) fn is_check(context: OperationContext<'_>) -> bool {
    context.parts.extensions.get() == Some(&SettingMode::Check)
}

/// Enforces `SettingMode::StoreIfUnchanged`. If `rules` are outdated, the settings guard rejects the change.
pub(super) fn require_unchanged(
    context: OperationContext<'_>,
    rules: &BucketRules,
) -> Result<(), ApiError> {
    match context.parts.extensions.get() {
        Some(SettingMode::StoreIfUnchanged(epoch)) if rules.epoch() > *epoch => {
            Err(Code::PreconditionFailed.into())
        }
        _ => Ok(()),
    }
}

/// Reads the bucket's current settings. Afterwards, `BucketAccess::rules` is up to date with these settings.
pub(super) async fn read(
    context: OperationContext<'_>,
) -> Result<Indexed<BucketWithSettings>, ApiError> {
    let read = |engine: Engine, bucket: Arc<BucketEntry>| async move {
        Ok(engine.buckets().settings(&bucket).await?)
    };
    context
        .bucket_access()?
        .retry_on_settings_change(read)
        .await
}

/// Changes one setting and returns the log index of the change.
///
/// `new_setting` computes the setting from the bucket's rules, and is called again if the rules change before
/// the setting is stored. If `new_setting` can fail, the operation has to be authorized with freshly fetched
/// rules, so that outdated rules never cause a rejection.
pub(super) async fn change(
    context: OperationContext<'_>,
    new_setting: impl Fn(&BucketRules) -> Result<SettingChange, ApiError>,
) -> Result<u64, ApiError> {
    let access = context.bucket_access()?;
    if is_check(context) {
        let index = read(context).await?.index;
        return new_setting(&access.rules()).map(|_| index);
    }
    let store = |engine: Engine, bucket: Arc<BucketEntry>| {
        let rules = access.rules();
        let change = require_unchanged(context, &rules).and_then(|()| new_setting(&rules));
        async move {
            let change = change?;
            account_limits::check_setting(context, &rules, &change).await?;
            Ok(engine.buckets().change_settings(&bucket, &change).await?)
        }
    };
    Ok(access.retry_on_settings_change(store).await?.index)
}

/// Responds with one of the bucket's configuration documents. If that document is not set, responds with the
/// result of `default`.
pub(super) async fn get_document(
    context: OperationContext<'_>,
    kind: DocumentKind,
    default: impl FnOnce() -> Result<String, Code>,
) -> OperationResult {
    let current = read(context).await?;
    let document = current.value.settings.documents.get(&kind);
    let text = match document {
        Some(document) => document.text().clone(),
        None => Bytes::from(default()?),
    };
    Ok(with_index(current.index, setting(text)))
}

/// Stores one of the bucket's configuration documents.
pub(super) async fn put_document(
    context: OperationContext<'_>,
    kind: DocumentKind,
    text: String,
) -> OperationResult {
    let document = document(text)?;
    let change = SettingChange::Document {
        kind,
        document: Some(document),
    };
    let index = self::change(context, |_| Ok(change.clone())).await?;
    Ok(with_index(index, bucket_configured()))
}

/// Removes one of the bucket's configuration documents. Succeeds if it is not set.
pub(super) async fn delete_document(
    context: OperationContext<'_>,
    kind: DocumentKind,
) -> OperationResult {
    let index = change(context, |_| {
        Ok(SettingChange::Document {
            kind,
            document: None,
        })
    });
    Ok(with_index(index.await?, setting_removed()))
}

/// Replaces or removes a document together with its consumers, and returns the log index of the change.
pub(super) async fn subscribe(
    context: OperationContext<'_>,
    kind: DocumentKind,
    text: Option<String>,
    subscriptions: Vec<Subscription>,
) -> Result<u64, ApiError> {
    let access = context.bucket_access()?;
    let bucket = access.entry().bucket;
    let document = text.map(document).transpose()?;
    let is_removal = document.is_none();
    let setting = SettingChange::Subscribed {
        kind,
        document,
        subscriptions,
    };
    change(context, |_| {
        // The document was checked for the owner of this bucket, not for that of a namesake.
        if !is_removal && access.entry().bucket != bucket {
            return Err(Code::OperationAborted.into());
        }
        Ok(setting.clone())
    })
    .await
}

/// Creates a document from its text.
///
/// # Errors
/// `MaxMessageLengthExceeded`.
pub(super) fn document(text: String) -> Result<Document, S3Error> {
    Document::new(Bytes::from(text)).map_err(|_| S3Error::new(Code::MaxMessageLengthExceeded))
}
