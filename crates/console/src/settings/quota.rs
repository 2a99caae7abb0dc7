//! The quota of a bucket as a document.

use std::num::{NonZeroU32, NonZeroU64};

use cairn_access_admin::buckets::{Bucket, Limit, QuotaEdit};
use cairn_admin::listener::api::EDIT_QUOTA;
use cairn_types::settings::Quota;
use http::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::store::Stored;
use crate::{Command, Context, PageError, minio, text, usage};

const SET_MINIO_QUOTA: &str = "set-bucket-quota";

/// Typed limits. A misspelled name is an error, because it would remove its limit.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct TypedLimits {
    bytes: Option<u64>,
    objects: Option<u64>,
    requests_per_second: Option<NonZeroU32>,
    bytes_per_second: Option<NonZeroU64>,
}

/// Returns the limits that are set; `null` if there are none.
pub(super) fn document(quota: Quota) -> Value {
    let mut document = json!({
        "bytes": quota.bytes,
        "objects": quota.objects,
        "requests_per_second": quota.requests_per_second,
        "bytes_per_second": quota.bytes_per_second,
    });
    super::json::prune(&mut document);
    document
}

pub(super) async fn may_change(context: &Context) -> bool {
    context.is_operator() || context.may_call_minio(SET_MINIO_QUOTA, None).await
}

pub(super) fn check(typed: &Value) -> Result<Value, PageError> {
    parse(typed).map(document)
}

/// Returns a warning if the bucket holds more than a proposed quota allows.
pub(super) async fn excess(context: &Context, stored: &Stored, proposed: &Value) -> Option<String> {
    let quota = parse(proposed).ok()?;
    let counters = usage::counters(context, &stored.bucket).await?;
    let excess = usage::excess(quota, counters.stored_bytes(), counters.objects)?;
    Some(text::quota::exceeded(excess))
}

/// Sends only the limits that differ from `stored`, so that concurrent changes of the others stay.
pub(super) async fn save(
    context: &Context,
    stored: &Stored,
    document: &Value,
) -> Result<Command, PageError> {
    let before = parse(&stored.document)?;
    let after = parse(document)?;
    let edit = QuotaEdit {
        bucket: stored.bucket.to_string(),
        bytes: changed(before.bytes, after.bytes),
        objects: changed(before.objects, after.objects),
        requests_per_second: changed(before.requests_per_second, after.requests_per_second),
        bytes_per_second: changed(before.bytes_per_second, after.bytes_per_second),
    };
    if !context.is_operator() {
        return save_as_on_minio(context, &edit, after.bytes).await;
    }
    context.admin::<Bucket>(EDIT_QUOTA, &edit).await?;
    let command = Command::admin("bucket quota").arg(&stored.bucket);
    let command = with_limit(command, "--bytes", edit.bytes);
    let command = with_limit(command, "--objects", edit.objects);
    let command = with_limit(command, "--requests-per-second", edit.requests_per_second);
    Ok(with_limit(
        command,
        "--bytes-per-second",
        edit.bytes_per_second,
    ))
}

/// Sets the one limit that MinIO's admin API has.
async fn save_as_on_minio(
    context: &Context,
    edit: &QuotaEdit,
    bytes: Option<u64>,
) -> Result<Command, PageError> {
    let changes_rate = edit.requests_per_second.is_some() || edit.bytes_per_second.is_some();
    // For the API, the size 0 is no limit.
    if edit.objects.is_some() || changes_rate || bytes == Some(0) {
        return Err(PageError::denied().with_message(text::quota::only_size()));
    }
    let request = minio::request(Method::PUT, SET_MINIO_QUOTA)
        .query("bucket", &edit.bucket)
        .body(json!({"size": bytes.unwrap_or(0)}).to_string());
    context.call_minio(request).await?;
    let bucket = format!("cairn/{}", edit.bucket);
    Ok(match bytes {
        Some(bytes) => Command::new("mc quota set")
            .arg(bucket)
            .option("--size", bytes),
        None => Command::new("mc quota clear").arg(bucket),
    })
}

fn parse(document: &Value) -> Result<Quota, PageError> {
    let limits = Option::<TypedLimits>::deserialize(document);
    let limits = limits
        .map_err(|error| PageError::invalid(text::quota::invalid(error)))?
        .unwrap_or_default();
    Ok(Quota {
        bytes: limits.bytes,
        objects: limits.objects,
        requests_per_second: limits.requests_per_second,
        bytes_per_second: limits.bytes_per_second,
    })
}

fn changed<T: Copy + PartialEq>(before: Option<T>, after: Option<T>) -> Option<Limit<T>> {
    (before != after).then_some(Limit { max: after })
}

fn with_limit(
    command: Command,
    option: &str,
    limit: Option<Limit<impl std::fmt::Display>>,
) -> Command {
    match limit {
        Some(Limit { max: Some(max) }) => command.option(option, max),
        Some(Limit { max: None }) => command.option(option, "none"),
        None => command,
    }
}
