//! `AssumeRoleWithLDAPIdentity`, MinIO's extension: a session of a role, for a user of the directory.

use std::net::Ipv4Addr;

use cairn_federation::{LDAP_PROVIDER, LoginError};
use cairn_identity::{Directory, FederatedProvenance, Role, SessionSource, Signer, Tag};
use cairn_policy::authorization::TrustCaller;
use cairn_policy::context::Value;
use cairn_policy::{Provider, WebIdentity};
use cairn_runtime::Secret;
use futures::future::BoxFuture;

use super::issue;
use super::request::{HOUR_SECONDS, SESSION_NAME, SessionRequest};
use super::trust::{Applicant, role_arn};
use crate::query::{ErrorCode, QueryError, Reply};
use crate::{Call, IdentityApi};

/// Reason why a session with a valid token cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionCheckError {
    /// The session's user may no longer log in to the directory.
    Ended,
    /// The directory has not been reachable for too long.
    Unavailable,
}

impl IdentityApi {
    /// Checks that the user of a session from LDAP still exists, also at the end of a chain of roles. Returns at
    /// once for all other signers. Cancel safe.
    ///
    /// # Errors
    /// When the request must be refused.
    pub fn confirm_session<'a>(
        &'a self,
        signer: &'a Signer,
    ) -> BoxFuture<'a, Result<(), SessionCheckError>> {
        Box::pin(async move {
            let Some(provenance) = signer
                .federation()
                .filter(|provenance| provenance.provider == LDAP_PROVIDER)
            else {
                return Ok(());
            };
            let ldap = self.sts.federation.ldap().ok_or(SessionCheckError::Ended)?;
            let (id, name) = provenance
                .subject
                .split_once(' ')
                .ok_or(SessionCheckError::Ended)?;
            ldap.confirm(name, id).await.map_err(|error| match error {
                LoginError::Rejected => SessionCheckError::Ended,
                LoginError::Throttled | LoginError::Unavailable => SessionCheckError::Unavailable,
            })
        })
    }
}

pub(super) async fn run(api: &IdentityApi, call: &Call<'_>) -> Result<Reply, QueryError> {
    let params = call.params;
    let ldap = api.sts.federation.ldap().ok_or_else(|| {
        QueryError::new(
            ErrorCode::InvalidAction,
            "This server has no LDAP directory: ldap.url is not set.",
        )
    })?;
    let roles = if params.get("RoleArn").is_some() || ldap.roles().is_empty() {
        &[role_arn(params)?.0.to_owned()]
    } else {
        ldap.roles()
    };
    let mut request = SessionRequest::parse(params, &["Policy", "PolicyArns"], HOUR_SECONDS)?;
    let required = |name| params.get(name).ok_or_else(|| QueryError::missing(name));
    let client = match call.context.get("aws:SourceIp") {
        [Value::Address(address)] => *address,
        _ => Ipv4Addr::UNSPECIFIED.into(),
    };
    let password = Secret::new(required("LDAPPassword")?);
    let user = ldap
        .login(required("LDAPUsername")?, password, client)
        .await?;

    // Replacing the characters that an ARN cannot have could give two users the same name.
    request.details.name = SESSION_NAME
        .check("LDAPUsername", &user.name)
        .unwrap_or(&user.id)
        .into();
    request.details.claims = vec![Tag::new("username", &user.name), Tag::new("dn", &user.dn)];
    let mut claims = Tag::pairs(&request.details.claims);
    claims.extend(
        user.groups
            .into_iter()
            .map(|group| ("groups".to_owned(), group)),
    );
    let caller = WebIdentity {
        provider: Provider::Ldap,
        claims,
    };
    let applicant = Applicant::new(TrustCaller::Web(&caller), call, &request);
    let directory = api.identities.current().await?;
    let role = first_admitting(&applicant, &directory, roles)?;
    let source = SessionSource::Federation(FederatedProvenance {
        provider: LDAP_PROVIDER.to_owned(),
        name: LDAP_PROVIDER.to_owned(),
        subject: format!("{} {}", user.id, user.name),
    });
    let issued = issue::of_role(api, &directory, source, role, request).await?;
    Ok(issue::reply(&issued, &[]))
}

fn first_admitting<'d>(
    applicant: &Applicant<'_>,
    directory: &'d Directory,
    roles: &[String],
) -> Result<&'d Role, QueryError> {
    for arn in roles {
        match applicant.admit(directory, arn) {
            Err(error) if error.code() == ErrorCode::AccessDenied => {}
            result => return result,
        }
    }
    Err(QueryError::new(
        ErrorCode::AccessDenied,
        "No requested or configured role trusts this user.",
    ))
}

impl From<LoginError> for QueryError {
    fn from(error: LoginError) -> Self {
        let code = match error {
            LoginError::Rejected => ErrorCode::AccessDenied,
            LoginError::Throttled => ErrorCode::Throttling,
            LoginError::Unavailable => ErrorCode::IDPCommunicationError,
        };
        Self::new(code, format!("The login failed: {error}."))
    }
}
