//! Reasons of denials for the requester. A reason only shows what the requester could look up.

use super::{DenyReason, Request, decide, decide_action};
use crate::action::Action;
use crate::context::Context;
use crate::identity::Identity;
use crate::resource::Resource;

/// Maximum length of a disclosed reason. A `Sid` can be as long as its policy.
const REASON_LEN_MAX: usize = 1024;

/// Returns the reason why an S3 request was denied, in printable ASCII; `None` if the requester may not see it.
///
/// The statement of a bucket policy is shown to those who may read that policy. For all other reasons, see
/// [`disclose_action`].
pub fn disclose(request: &Request<'_>, reason: &DenyReason) -> Option<String> {
    let identity = request.requester.principal()?;
    if matches!(reason, DenyReason::ByBucketPolicy(_)) && may_read_bucket_policy(request) {
        return Some(printable(reason));
    }
    disclose_action(identity, request.context, reason)
}

/// Returns the reason of a denial in printable ASCII, if the identity has `iam:SimulatePrincipalPolicy` on
/// itself, as roots do. Statements of a resource's policy are left out.
pub fn disclose_action(
    identity: &Identity,
    context: &Context,
    reason: &DenyReason,
) -> Option<String> {
    let mut context = context.without_resource_keys();
    context.add_resource_tags(&identity.permissions().tags);
    let simulate = Action::new("iam:SimulatePrincipalPolicy");
    let decision = decide_action(
        identity,
        simulate,
        &identity.subject_arn().to_string(),
        &context,
    );
    decision.is_allowed().then(|| match reason {
        DenyReason::ByBucketPolicy(_) => "bucket policy".to_owned(),
        DenyReason::ByTrustPolicy(_) => printable(&DenyReason::NotTrusted),
        _ => printable(reason),
    })
}

fn may_read_bucket_policy(request: &Request<'_>) -> bool {
    let (Resource::Bucket(name) | Resource::Object(name, _)) = request.resource else {
        return false;
    };
    let read = Request {
        action: Action::new("s3:GetBucketPolicy"),
        resource: Resource::Bucket(name),
        object: None,
        ..*request
    };
    decide(&read).is_allowed()
}

fn printable(reason: &DenyReason) -> String {
    let replace = |letter| {
        if matches!(letter, ' '..='~') {
            letter
        } else {
            '?'
        }
    };
    reason
        .to_string()
        .chars()
        .take(REASON_LEN_MAX)
        .map(replace)
        .collect()
}
