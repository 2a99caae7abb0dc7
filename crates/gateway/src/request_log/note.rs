//! Adds facts to the current request. Outside a request, these functions have no effect.

use std::sync::Arc;

use cairn_identity_api::{ApiAction, Params, QueryError};
use cairn_minio::admin::Rejection;
use cairn_request_log::{FailureCause, LOGGED_PARAMETERS, ObjectRecord};
use cairn_runtime::phases::Phase;
use cairn_s3::auth::Verified;
use cairn_s3::input::CopySource;
use cairn_s3::output::DeletedEntry;
use cairn_s3::route::Route;
use cairn_types::namespace::data::DeleteTarget;
use cairn_types::outcome::Outcome;

use super::CURRENT;
use super::facts::RequestFacts;
use crate::api_error::{ApiError, UnavailableReason};
use crate::authorize::BucketAccess;
use crate::origin::RequestOrigin;
use crate::request_id::HttpRequestId;

/// Maximum logged length of a value from a request's body, in bytes.
const VALUE_LEN_MAX: usize = 1024;

/// Notes the API that serves the request.
pub(crate) fn call(api: &'static str, request_id: HttpRequestId, origin: RequestOrigin) {
    update(|facts| (facts.record.api, facts.call) = (api, Some((request_id, origin))));
}

/// Notes the name of an operation outside S3, IAM, STS and SNS.
pub(crate) fn operation(name: &'static str) {
    update(|facts| facts.operation = name);
}

/// Notes the operation and the resource of an S3 request.
pub(crate) fn route(route: &Route) {
    update(|facts| {
        facts.operation = route.operation.name();
        facts.record.s3_operation = Some(route.operation);
    });
    resource(route);
}

/// Notes that the request only checks a setting, so that no log shows it as a change.
pub(crate) fn setting_check() {
    update(|facts| (facts.operation, facts.record.s3_operation) = ("CheckBucketSetting", None));
}

/// Notes the bucket, the key and the version.
pub(crate) fn resource(route: &Route) {
    update(|facts| {
        facts.target = route.target.clone();
        facts.record.requested_version = route.query.get("versionId").map(shortened);
    });
}

/// Notes an action of IAM, STS or SNS.
pub(crate) fn action(action: ApiAction, params: &Params) {
    update(|facts| {
        facts.record.api = action.service().name();
        facts.operation = action.name();
        let given = |name: &str| Some((name.to_owned(), shortened(params.get(name)?).into()));
        facts.record.parameters = LOGGED_PARAMETERS.into_iter().filter_map(given).collect();
    });
}

/// Notes a parameter of MinIO's admin API.
pub(crate) fn parameter(name: &str, value: &str) {
    update(|facts| {
        facts
            .record
            .parameters
            .insert(name.to_owned(), shortened(value).into());
    });
}

/// Notes an access key that was found to exist.
pub(crate) fn access_key(key: &str) {
    let _ = CURRENT.try_with(|current| {
        if current.logs.audit.is_on() {
            current.facts().record.access_key = Some(key.to_owned());
        }
    });
}

pub(crate) fn caller(verified: &Verified) {
    update(|facts| {
        facts.identity = verified.caller().identity().cloned();
        facts.record.signature = verified.signature_method();
    });
}

/// Notes that the request may go on, so that further time does not count as deciding.
pub(crate) fn decided() {
    let _ = CURRENT.try_with(|current| current.enter(Phase::Processing));
}

/// Notes the addressed bucket. Its rules at the end of the request decide about the access log.
pub(crate) fn bucket(access: &Arc<BucketAccess>) {
    update(|facts| facts.access = Some(Arc::clone(access)));
}

/// Notes the source of a copy, with its length once that is known.
pub(crate) fn copy_source(access: &Arc<BucketAccess>, source: &CopySource, size: Option<u64>) {
    update(|facts| {
        facts.source_access = Some(Arc::clone(access));
        facts.record.copy_source = Some(ObjectRecord {
            bucket: Some(source.bucket.as_str().to_owned()),
            size,
            ..object(source.key.as_str(), source.version)
        });
    });
}

/// Notes the whole length of the object or part that is read or was written.
pub(crate) fn object_len(len: u64) {
    update(|facts| facts.record.object_len = Some(len));
}

/// Notes the objects that a commit is about to delete, in case its result never arrives.
pub(crate) fn deleting(targets: &[DeleteTarget]) {
    let objects = targets
        .iter()
        .map(|target| object(target.key.as_str(), target.version));
    update(|facts| facts.record.deleted = objects.collect());
}

/// Notes the results of `DeleteObjects`.
pub(crate) fn deleted(entries: &[DeletedEntry]) {
    let objects = entries.iter().map(|entry| match entry {
        DeletedEntry::Deleted { key, version, .. } => ObjectRecord {
            status: Some(204),
            ..object(key, *version)
        },
        DeletedEntry::Failed {
            key,
            version,
            error,
        } => ObjectRecord {
            status: Some(error.code().status().as_u16()),
            error: Some(error.code().name()),
            ..object(key, version.as_ref())
        },
    });
    update(|facts| facts.record.deleted = objects.collect());
}

/// Counts bytes of the request's body.
pub(crate) fn received(len: u64) {
    let _ = CURRENT.try_with(|current| {
        let mut facts = current.facts();
        facts.record.received_bytes += len;
        facts.last_received = current.logs.clock.monotonic();
    });
}

pub(crate) fn error(error: &ApiError) {
    let code = error.code().name();
    let status = error.code().status();
    update(|facts| facts.is_throttled = error.reason == Some(UnavailableReason::RateLimit));
    if !status.is_redirection() {
        let cause = error.cause.as_deref().filter(|_| status.is_server_error());
        let message = cause.unwrap_or(error.s3_error.message());
        let denied_by = || error.denied_by.as_ref()?.to_str().ok();
        let reason = error.reason.map(UnavailableReason::name).or_else(denied_by);
        let cause = FailureCause::new(status.as_u16(), code, message, reason);
        failure(code, error.outcome == Outcome::Unknown, cause);
    }
}

/// Returns whether the last noted error was that of an exceeded rate.
pub(crate) fn is_throttled() -> bool {
    CURRENT
        .try_with(|current| current.facts().is_throttled)
        .unwrap_or(false)
}

/// Notes a client error of a website. The list of recent failures omits it, because any visitor can cause one.
pub(crate) fn visitor_error(error: &ApiError) {
    failure(error.code().name(), false, None);
}

/// Notes an error of IAM, STS or SNS. Its message is left out, because it may repeat a parameter.
pub(crate) fn query_error(error: &QueryError) {
    let code = error.code().name();
    let status = error.code().status();
    let cause = FailureCause::new(status.as_u16(), code, "", error.denied_by());
    failure(code, status.is_server_error(), cause);
}

/// Notes an error of MinIO's admin API. Its message is left out, because it may repeat a parameter.
pub(crate) fn rejection(rejection: &Rejection) {
    let cause = FailureCause::new(rejection.status.as_u16(), rejection.code, "", None);
    failure(rejection.code, false, cause);
}

/// Keeps an earlier cause, which has more details than its translation for another API.
fn failure(code: &'static str, is_outcome_unknown: bool, cause: Option<FailureCause>) {
    update(|facts| {
        facts.record.error = Some(code);
        facts.record.is_outcome_unknown = is_outcome_unknown;
        facts.failure = facts.failure.take().or(cause);
    });
}

fn object(key: &str, version: Option<impl ToString>) -> ObjectRecord {
    ObjectRecord {
        key: shortened(key),
        version_id: version.map(|version| version.to_string().chars().take(128).collect()),
        ..ObjectRecord::default()
    }
}

fn shortened(text: &str) -> String {
    text.split_at(text.floor_char_boundary(VALUE_LEN_MAX))
        .0
        .to_owned()
}

fn update(change: impl FnOnce(&mut RequestFacts)) {
    let _ = CURRENT.try_with(|current| change(&mut current.facts()));
}
