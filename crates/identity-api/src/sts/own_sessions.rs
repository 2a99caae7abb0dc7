//! Sessions with the caller's own permissions, or fewer. They need a long-term key, so that no session can
//! prolong itself or drop its policy.

use cairn_identity::{SessionSource, SessionSubject};
use cairn_policy::authorization::{Decision, DenyReason, decide_action, disclose_action};
use cairn_policy::{Arn, ArnKind};

use super::issue;
use super::request::{HOUR_SECONDS, SECONDS_MAX, SessionRequest};
use crate::failure::access_denied;
use crate::query::{Alphabet, ErrorCode, QueryError, Reply, Rule};
use crate::{Call, IdentityApi};

/// MinIO's limit for `AssumeRole`.
const DROP_IN_SECONDS_MAX: u32 = 365 * 24 * HOUR_SECONDS;
const FEDERATED_NAME: Rule = Rule::new(2, 32, Alphabet::NAME);

pub(super) async fn get_session_token(
    api: &IdentityApi,
    call: &Call<'_>,
) -> Result<Reply, QueryError> {
    start(api, call, SessionSubject::Caller, token_request(call, &[])?).await
}

pub(super) async fn get_federation_token(
    api: &IdentityApi,
    call: &Call<'_>,
) -> Result<Reply, QueryError> {
    let mut request = token_request(call, &["Policy", "PolicyArns", "Tags"])?;
    request.details.name = call.params.required("Name", FEDERATED_NAME)?.into();
    start(api, call, SessionSubject::FederatedUser, request).await
}

/// Runs `AssumeRole` without a role, as MinIO does. Tags are refused, because they would replace the caller's.
pub(super) async fn assume_self(api: &IdentityApi, call: &Call<'_>) -> Result<Reply, QueryError> {
    let limit = if api.sts.mode.allows_year_long_sessions() {
        DROP_IN_SECONDS_MAX
    } else {
        SECONDS_MAX
    };
    let request =
        SessionRequest::parse_within(call.params, &["Policy", "PolicyArns"], HOUR_SECONDS, limit)?;
    start(api, call, SessionSubject::Caller, request).await
}

/// Reads the request of a `Get…Token` action. As on AWS, the session of a root is shortened to one hour.
fn token_request<'a>(
    call: &Call<'a>,
    supported: &[&str],
) -> Result<SessionRequest<'a>, QueryError> {
    let mut request = SessionRequest::parse(call.params, supported, 12 * HOUR_SECONDS)?;
    if call.signer()?.credential.identity.subject_arn().kind == ArnKind::Root {
        request.seconds = request.seconds.min(HOUR_SECONDS);
    }
    Ok(request)
}

async fn start(
    api: &IdentityApi,
    call: &Call<'_>,
    subject: SessionSubject<'_>,
    request: SessionRequest<'_>,
) -> Result<Reply, QueryError> {
    let signer = call.signer()?;
    if signer.session().is_some() {
        let message = "Session credentials can only start the session of a role.";
        return Err(QueryError::new(ErrorCode::AccessDenied, message));
    }
    let directory = api.identities.current().await?;
    let caller = api.identities.confirm(&directory, signer)?;
    let is_federated = matches!(subject, SessionSubject::FederatedUser);
    let resource = if is_federated {
        Arn::new(
            caller.account(),
            ArnKind::FederatedUser,
            "/",
            &request.details.name,
        )
        .to_string()
    } else {
        caller.subject_arn().to_string()
    };
    let context = request.context(call);
    for action in request.actions(call) {
        match decide_action(&caller, action, &resource, &context) {
            Decision::Allow(_) => {}
            // A session under the caller's own name gains nothing, so it needs no `Allow`.
            Decision::Deny(
                DenyReason::NotGrantedByOwnAccount
                | DenyReason::OutsideBoundary(_)
                | DenyReason::OutsideKeyPolicy,
            ) if !is_federated => {}
            Decision::Deny(reason) => {
                let denied_by = disclose_action(&caller, &context, &reason);
                return Err(access_denied(&caller, action, &resource).with_denied_by(denied_by));
            }
        }
    }
    let source = SessionSource::Signer(signer);
    let account = caller.account().as_str();
    let issued = issue::issue(api, &directory, source, subject, account, request).await?;
    Ok(issue::reply(&issued, &[]))
}
