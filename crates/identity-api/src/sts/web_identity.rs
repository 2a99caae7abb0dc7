//! `AssumeRoleWithWebIdentity`: a session of a role, for the holder of an OIDC provider's token.

use cairn_federation::{Provider, TokenError, WebIdentity, WebToken};
use cairn_identity::{Directory, FederatedProvenance, OidcProvider, SessionSource, Tag};
use cairn_policy::authorization::TrustCaller;
use cairn_policy::{Arn, ArnKind, Convention};

use super::issue;
use super::request::{HOUR_SECONDS, SessionRequest, session_name};
use super::trust::{Applicant, role_arn};
use crate::query::{Alphabet, ErrorCode, QueryError, Reply, Rule};
use crate::{Call, IdentityApi};

const TOKEN: Rule = Rule::new(4, 20_000, Alphabet::Latin1);

/// Claims that remain condition keys during the session. The others could overfill its token.
const SESSION_CLAIMS: [&str; 5] = ["amr", "aud", "email", "preferred_username", "sub"];

pub(super) async fn run(api: &IdentityApi, call: &Call<'_>) -> Result<Reply, QueryError> {
    let params = call.params;
    let (arn, Arn { account, .. }) = role_arn(params)?;
    let mut request = SessionRequest::parse(params, &["Policy", "PolicyArns"], HOUR_SECONDS)?;
    request.details.name = session_name(params)?.into();
    let token = WebToken::parse(params.required("WebIdentityToken", TOKEN)?)?;
    let name = token.provider_name();

    let earlier = api.identities.current().await?;
    let found = find_provider(api, &earlier, account.as_str(), name);
    let (provider_id, provider) = found.ok_or(TokenError::Issuer)?;
    let verified = api.sts.federation.oidc().verify(&token, provider).await?;
    // Fetching keys can take longer than a snapshot may be used.
    let directory = api.identities.current().await?;
    if find_provider(api, &directory, account.as_str(), name) != found {
        return Err(QueryError::new(
            ErrorCode::IDPCommunicationError,
            "The provider was changed during the request.",
        ));
    }

    add_session_facts(&mut request, &verified).map_err(|error| {
        let message = format!(
            "The token's tags or source identity are invalid. {}",
            error.message()
        );
        QueryError::new(ErrorCode::InvalidIdentityToken, message)
    })?;
    let mut claims = condition_values(&verified, api.dialect.convention());
    let user = cairn_policy::WebIdentity {
        provider: cairn_policy::Provider::Oidc(Arn::new(
            &account,
            ArnKind::OidcProvider,
            "/",
            name,
        )),
        claims: Tag::pairs(&claims),
    };
    let role = Applicant::new(TrustCaller::Web(&user), call, &request).admit(&directory, arn)?;

    claims.retain(|claim| SESSION_CLAIMS.contains(&claim.key.as_str()));
    request.details.claims = claims;
    let source = SessionSource::Federation(FederatedProvenance {
        provider: provider_id.to_owned(),
        name: name.to_owned(),
        subject: verified.subject.clone(),
    });
    let issued = issue::of_role(api, &directory, source, role, request).await?;
    let further = [
        ("SubjectFromWebIdentityToken", verified.subject.as_str()),
        ("Audience", &verified.audience),
        ("Provider", provider.issuer),
    ];
    Ok(issue::reply(&issued, &further))
}

/// Returns the account's provider with this name, or else the cluster's, with the id that its sessions refer to.
fn find_provider<'a>(
    api: &'a IdentityApi,
    directory: &'a Directory,
    account: &str,
    name: &'a str,
) -> Option<(&'a str, Provider<'a>)> {
    let Some(record) = directory.find::<OidcProvider>(account, name) else {
        return Some((name, api.sts.federation.oidc().configured(name)?));
    };
    // Without client ids, AWS accepts no token, and Ceph leaves the audience to the trust policy.
    let accepts_all = record.client_ids.is_empty() && api.dialect.convention() == Convention::Ceph;
    let provider = Provider {
        issuer: &record.url,
        audiences: (!accepts_all).then_some(&record.client_ids),
    };
    Some((&record.entity.id, provider))
}

fn add_session_facts(
    request: &mut SessionRequest<'_>,
    verified: &WebIdentity,
) -> Result<(), QueryError> {
    for (key, values) in &verified.tags {
        request.add_tag(key, values)?;
    }
    for key in &verified.transitive_tag_keys {
        request.make_transitive(key)?;
    }
    request.set_source_identity(verified.source_identity.as_deref())
}

/// Returns each value of each claim. Ceph also has the audience under the name `app_id`.
fn condition_values(verified: &WebIdentity, convention: Convention) -> Vec<Tag> {
    let mut claims = verified.claims.clone();
    if convention == Convention::Ceph
        && let Some(audiences) = verified.claims.get("aud")
    {
        claims.insert("app_id".to_owned(), audiences.clone());
    }
    claims
        .iter()
        .flat_map(|(name, values)| values.iter().map(|value| Tag::new(name, value)))
        .collect()
}

impl From<TokenError> for QueryError {
    fn from(error: TokenError) -> Self {
        let code = match error {
            TokenError::Expired => ErrorCode::ExpiredTokenException,
            // SDKs retry only this code.
            TokenError::Unavailable => ErrorCode::IDPCommunicationError,
            _ => ErrorCode::InvalidIdentityToken,
        };
        Self::new(code, format!("The web identity was not accepted: {error}."))
    }
}
