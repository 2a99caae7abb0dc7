//! `AssumeRole`: a session of a role, for the holder of an access key or of another session.

use cairn_identity::SessionSource;
use cairn_policy::Subject;
use cairn_policy::authorization::TrustCaller;
use cairn_types::mode::Mode;

use super::issue;
use super::request::{HOUR_SECONDS, SessionRequest, session_name};
use super::trust::{Applicant, role_arn};
use crate::query::{Alphabet, ErrorCode, Params, QueryError, Reply, Rule};
use crate::{Call, IdentityApi};

const SUPPORTED_PARAMS: [&str; 5] = [
    "Policy",
    "PolicyArns",
    "SourceIdentity",
    "Tags",
    "TransitiveTagKeys",
];
const EXTERNAL_ID: Rule = Rule::new(2, 1_224, Alphabet::Word("_+=,.@:/-"));

/// Value that MinIO's users pass because AWS's tools require a `RoleArn`.
const PLACEHOLDER_ARN: &str = "arn:xxx:xxx:xxx:xxxx";

/// Whether the call is for a role. An empty or mistyped ARN counts as one, so that a mistake never yields the
/// caller's own rights. In drop-in mode, every ARN outside AWS's partitions is a placeholder.
pub(super) fn names_role(params: &Params, mode: Mode) -> bool {
    params.get("RoleArn").is_some_and(|arn| {
        let is_foreign = arn.starts_with("arn:") && !arn.starts_with("arn:aws");
        !(arn == PLACEHOLDER_ARN || (is_foreign && mode.ignores_foreign_role_arns()))
    })
}

pub(super) async fn run(api: &IdentityApi, call: &Call<'_>) -> Result<Reply, QueryError> {
    let signer = call.signer()?;
    let params = call.params;
    let (arn, _) = role_arn(params)?;
    let mut request = SessionRequest::parse(params, &SUPPORTED_PARAMS, HOUR_SECONDS)?;
    request.details.name = session_name(params)?.into();
    if let Some(parent) = signer.session() {
        request.inherit(parent)?;
    }
    let directory = api.identities.current().await?;
    let caller = api.identities.confirm(&directory, signer)?;
    if matches!(caller.subject(), Subject::Role(_)) && request.seconds > HOUR_SECONDS {
        let message = "The requested DurationSeconds exceeds the 1 hour session limit for roles assumed by role chaining.";
        return Err(QueryError::new(ErrorCode::ValidationError, message));
    }
    let mut applicant = Applicant::new(TrustCaller::Signed(&caller), call, &request);
    if let Some(id) = params.optional("ExternalId", EXTERNAL_ID)? {
        applicant.context.add_text("sts:ExternalId", id);
    }
    let role = applicant.admit(&directory, arn)?;
    let issued = issue::of_role(
        api,
        &directory,
        SessionSource::Signer(signer),
        role,
        request,
    )
    .await?;
    Ok(issue::reply(&issued, &[]))
}
