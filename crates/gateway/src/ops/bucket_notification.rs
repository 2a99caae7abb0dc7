//! `GetBucketNotificationConfiguration`, `PutBucketNotificationConfiguration`, and events for reads.

use cairn_events::{Author, ConfigureError, NewRules};
use cairn_s3::code::Code;
use cairn_s3::notification::Rule;
use cairn_s3::output::bucket_configured;
use cairn_s3::xml::notification::{parse_notification, write_notification};
use cairn_types::namespace::feed::{Change, ChangeKind};
use cairn_types::object::ObjectVersion;
use cairn_types::settings::{DocumentKind, SettingChange};
use http::Method;

use super::{OperationContext, OperationResult, bucket_settings, with_index};
use crate::api_error::ApiError;
use crate::authorize::BucketAccess;
use crate::request_body::RequestBody;

const KIND: DocumentKind = DocumentKind::Notification;

pub(super) async fn get(context: OperationContext<'_>) -> OperationResult {
    bucket_settings::get_document(context, KIND, || Ok(write_notification([]))).await
}

/// Replaces all rules. A document without rules turns notifications off.
pub(super) async fn put(context: OperationContext<'_>, body: RequestBody) -> OperationResult {
    let rules = context.read_document(body, parse_notification).await?;
    let index = if rules.is_empty() {
        bucket_settings::subscribe(context, KIND, None, Vec::new()).await?
    } else {
        store(context, &rules).await?
    };
    Ok(with_index(index, bucket_configured()))
}

async fn store(context: OperationContext<'_>, rules: &[Rule]) -> Result<u64, ApiError> {
    let document = bucket_settings::document(write_notification(rules))?;
    let access = context.bucket_access()?;
    // No settings guard covers the test event, so outdated rules must not authorize it.
    let current = access.fresh_rules().await?;
    let directory = context.gateway.identities.service.current().await?;
    access
        .refuse_denied_notifications(&directory, rules)
        .await?;
    let bucket = access.entry();
    let caller = access.caller();
    let skip = context
        .parts
        .headers
        .get("x-amz-skip-destination-validation");
    let new = NewRules {
        bucket: &bucket,
        account: current.account.as_str(),
        rules,
        previous: &current.notifications,
        caller: context.verified.identity().into(),
        author: author(context).await?,
        context: caller.all_conditions(),
        origin: &caller.origin(),
        skips_validation: skip.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"true")),
    };
    let subscriptions = context.gateway.notifier.subscribe(&new).await;
    let change = SettingChange::Subscribed {
        kind: KIND,
        document: Some(document),
        subscriptions: subscriptions.map_err(|error| match error {
            ConfigureError::Refused(error) => ApiError::from(error),
            ConfigureError::Identities(error) => error.into(),
        })?,
    };
    bucket_settings::change(context, |_| {
        // The consumers have the rights of this bucket's owner, which must not pass to a namesake.
        let is_same = access.entry().bucket == bucket.bucket;
        is_same
            .then(|| change.clone())
            .ok_or_else(|| Code::OperationAborted.into())
    })
    .await
}

/// Returns the caller as the author of rules; `None` if it is anonymous or has the root keys.
async fn author(context: OperationContext<'_>) -> Result<Option<Author>, ApiError> {
    let Some(identity) = context
        .verified
        .identity()
        .filter(|identity| !identity.is_root)
    else {
        return Ok(None);
    };
    Ok(Some(Author {
        arn: identity.arn().to_owned(),
        delegation: context.delegation().await?,
        address: context.bucket_access()?.caller().origin().source_ip,
    }))
}

/// Queues the event for a successful GET or HEAD, if a rule selects it.
pub(super) fn report_read(
    context: OperationContext<'_>,
    access: &BucketAccess,
    object: &ObjectVersion,
) {
    let kind = match context.parts.method {
        Method::HEAD => ChangeKind::Head,
        _ => ChangeKind::Get,
    };
    let selects = |rule: &Rule| rule.event_name(kind, object.key.as_str()).is_some();
    if !access.rules().notifications.iter().any(selects) {
        return;
    }
    let read = Change {
        kind,
        key: object.key.clone(),
        version: object.version,
        is_null: object.is_null,
        len: object.len,
        etag: Some(object.etag.clone()),
        is_replicated: false,
        origin: Some(access.caller().origin()),
        copies: Vec::new(),
    };
    context.gateway.notifier.report_read(&access.entry(), read);
}
