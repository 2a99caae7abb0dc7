//! Errors for denied requests.

use cairn_policy::authorization::{Decision, DenyReason, Request as IamRequest, disclose};
use cairn_policy::{Identity, Subject};
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use http::HeaderValue;

use super::RequestCaller;
use crate::api_error::ApiError;

/// Whether IAM policies govern a caller: an IAM user, a session, or a standalone user who has policies.
fn is_iam_principal(identity: &Identity) -> bool {
    identity.has_policies()
        || identity.session().is_some()
        || matches!(identity.subject(), Subject::User(_))
}

/// Returns the error for a denied action of S3.
pub(super) fn denied(
    caller: &RequestCaller,
    request: &IamRequest<'_>,
    reason: &DenyReason,
) -> ApiError {
    if *reason == DenyReason::ReservedForOwner {
        return Code::MethodNotAllowed.into();
    }
    let Some(identity) = request.requester.principal() else {
        return Code::AccessDenied.into();
    };
    // The reason must not show an outsider whether the object exists.
    let is_outsider = request
        .bucket
        .is_some_and(|bucket| bucket.writer(identity) != bucket.owner);
    let without_object = IamRequest {
        object: None,
        ..*request
    };
    if is_outsider
        && request.object.is_some()
        && let Decision::Deny(reason) = caller.decide(&without_object)
    {
        return denied(caller, &without_object, &reason);
    }
    let message = reason.message(identity, request.action, request.resource);
    // Disclosing takes further decisions, and the entries of a response have no headers for the reason.
    let denied_by = if caller.is_bulk_request() {
        None
    } else {
        disclose(request, reason)
    };
    access_denied(identity, &message, denied_by)
}

/// Returns `AccessDenied`. Only IAM users and sessions get `message`, because programs of other callers may rely
/// on the standard text. `denied_by` is the reason if the caller may see it.
pub(super) fn access_denied(
    identity: &Identity,
    message: &str,
    denied_by: Option<String>,
) -> ApiError {
    let mut error = S3Error::new(Code::AccessDenied);
    if is_iam_principal(identity) {
        // An object's key may contain characters that XML parsers reject.
        let is_rejected = |letter: char| matches!(letter, ..' ' | '\u{fffe}' | '\u{ffff}');
        error = error.replace_message(message.replace(is_rejected, "?"));
    }
    let denied_by = denied_by.and_then(|text| HeaderValue::from_bytes(text.as_bytes()).ok());
    ApiError {
        denied_by: denied_by.map(Box::new),
        ..error.into()
    }
}
