//! Last step of each action: the credentials of an authorized session, and their XML.

use cairn_identity::{Directory, IssuedSession, Role, SessionSource, SessionSubject};
use cairn_policy::SessionKind;
use cairn_s3::date::format_iso8601_seconds;

use super::request::SessionRequest;
use crate::IdentityApi;
use crate::query::{ErrorCode, QueryError, Reply};

/// Issues a session of a role that has admitted the caller.
pub(super) async fn of_role(
    api: &IdentityApi,
    directory: &Directory,
    source: SessionSource<'_>,
    role: &Role,
    request: SessionRequest<'_>,
) -> Result<IssuedSession, QueryError> {
    if request.seconds > role.max_session_seconds {
        let message =
            "The requested DurationSeconds exceeds the MaxSessionDuration set for this role.";
        return Err(QueryError::new(ErrorCode::ValidationError, message));
    }
    issue(
        api,
        directory,
        source,
        SessionSubject::Role(role),
        &role.entity.account,
        request,
    )
    .await
}

/// Issues an authorized session in `account`, within the caller's rate limit.
pub(super) async fn issue(
    api: &IdentityApi,
    directory: &Directory,
    source: SessionSource<'_>,
    subject: SessionSubject<'_>,
    account: &str,
    request: SessionRequest<'_>,
) -> Result<IssuedSession, QueryError> {
    let (details, duration) = request.resolve(directory, account)?;
    let caller = match &source {
        SessionSource::Signer(signer) => signer.credential.identity.subject_arn().to_string(),
        SessionSource::Federation(provenance) => {
            format!("{} {}", provenance.provider, provenance.subject)
        }
    };
    if !api.sts.sessions.permits(&caller) {
        return Err(QueryError::new(ErrorCode::Throttling, "Rate exceeded"));
    }
    api.sts.sessions.record(&caller);
    Ok(api
        .identities
        .issue_session(source, subject, details, duration)
        .await?)
}

/// Returns the reply with a session's credentials and names, and with `further` elements.
pub(super) fn reply(issued: &IssuedSession, further: &[(&str, &str)]) -> Reply {
    let session = issued.identity.session();
    let user_elements = session.and_then(|session| match session.kind {
        SessionKind::Role => Some(("AssumedRoleUser", "AssumedRoleId")),
        SessionKind::Federated => Some(("FederatedUser", "FederatedUserId")),
        SessionKind::User => None,
    });
    Reply::new(|xml| {
        xml.open("Credentials");
        xml.text("AccessKeyId", issued.key.id.as_str());
        xml.text("SecretAccessKey", issued.key.secret.expose());
        xml.text("SessionToken", issued.token.expose());
        xml.text("Expiration", &format_iso8601_seconds(issued.expires));
        xml.close("Credentials");
        if let Some((user, id)) = user_elements {
            xml.open(user);
            xml.text(id, issued.identity.user_id());
            xml.text("Arn", issued.identity.arn());
            xml.close(user);
            xml.value("PackedPolicySize", &issued.packed_percent);
        }
        xml.optional_text(
            "SourceIdentity",
            session.and_then(|session| session.source_identity.as_deref()),
        );
        for (name, value) in further {
            xml.text(name, value);
        }
    })
}
