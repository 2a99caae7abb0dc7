//! Sign-in at an OIDC provider or an LDAP directory. STS issues the credentials, so trust policies decide.

use std::time::Duration;

use cairn_federation::{Attempt, CodeFlow, CodeFlowError, Ldap, TokenError, WebIdentity};
use cairn_identity::Role;
use cairn_policy::Arn;
use cairn_types::time::Timestamp;
use http::StatusCode;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::cookie::Cookie;
use crate::link::{Fields, encode_query};
use crate::seal::random_token;
use crate::session::{SESSION_TIMEOUT, Session, SessionKey};
use crate::{Context, Document, Link, PageError, Response, documents, response, text};

documents! {
    /// Result of an action of STS that assumes a role.
    struct AssumedRole { Credentials: Credentials }
    struct Credentials { AccessKeyId: String, SessionToken: String, Expiration: Option<Timestamp> }
}

/// Seed, provider and destination of a sign-in that has begun. It needs no seal: it grants nothing, and only
/// shows that the returning browser is the one that began.
const COOKIE: Cookie = Cookie {
    name: "sign-on",
    lifetime: Some(Duration::from_mins(15)),
};

/// Maximum length of a destination that the cookie keeps, in bytes.
const BACK_LEN_MAX: usize = 800;

/// Sends the browser to the provider.
pub(super) async fn start(context: &Context) -> Result<Response, PageError> {
    let flow = flow(context, context.query("provider"))?;
    let seed = random_token();
    let attempt = Attempt {
        seed: &seed,
        redirect_uri: &redirect_uri(context),
    };
    let mut response = response::redirect(flow.start(&attempt).await?);
    let back = context
        .optional("back")
        .filter(|back| back.len() <= BACK_LEN_MAX);
    let fields = [
        ("provider", flow.name()),
        ("seed", &seed),
        ("back", back.unwrap_or_default()),
    ];
    COOKIE.set(context, &mut response, &encode_query(fields));
    Ok(response)
}

/// Receives the browser back from the provider.
pub(super) async fn finish(context: &Context) -> Result<Response, PageError> {
    let fields = Fields::parse(COOKIE.get(context).unwrap_or_default())?;
    let field = |name| fields.all(name).next().unwrap_or_default();
    let session = with_code(context, field("provider"), field("seed")).await;
    let mut response = super::enter(context, session, field("back"))?;
    COOKIE.remove(context, &mut response);
    Ok(response)
}

/// Returns the roles for people of the LDAP directory. Without any, the console does not offer the directory.
pub(super) fn directory_roles(context: &Context) -> &[String] {
    context
        .services()
        .federation
        .ldap()
        .map_or(&[], Ldap::roles)
}

/// Signs in at the LDAP directory, which limits failed attempts itself.
pub(super) async fn with_password(context: &Context) -> Result<Session, PageError> {
    let parameters = [
        ("LDAPUsername", context.field("name").trim()),
        ("LDAPPassword", context.field("password")),
    ];
    assume(
        context,
        "AssumeRoleWithLDAPIdentity",
        &parameters,
        directory_roles(context),
    )
    .await
}

async fn with_code(context: &Context, provider: &str, seed: &str) -> Result<Session, PageError> {
    let attempt = Attempt {
        seed,
        redirect_uri: &redirect_uri(context),
    };
    let has_state = attempt
        .state()
        .as_bytes()
        .ct_eq(context.query("state").as_bytes());
    if seed.is_empty() || !bool::from(has_state) {
        return Err(PageError::denied().with_message(text::sign_in::wrong_state()));
    }
    let Some(code) = context.optional("code") else {
        let reason = crate::format::name(format!("{:.100}", context.query("error")));
        return Err(PageError::denied().with_message(text::sign_in::refused(reason)));
    };
    let flow = flow(context, provider)?;
    let failures = &context.state().failures;
    let client = context.browser.address();
    failures.check(client, seed)?;
    let verified = flow
        .finish(context.services().federation.oidc(), &attempt, code, client)
        .await;
    let (token, person) = verified.inspect_err(|_| failures.record(client, seed))?;
    let name = session_name(&person);
    for role in flow.roles() {
        let parameters = [
            ("RoleArn", role.as_str()),
            ("RoleSessionName", &name),
            ("WebIdentityToken", token.expose()),
        ];
        match assume(
            context,
            "AssumeRoleWithWebIdentity",
            &parameters,
            std::slice::from_ref(role),
        )
        .await
        {
            Err(error) if error.code() == "AccessDenied" => {}
            result => return result,
        }
    }
    Err(PageError::denied().with_message(text::sign_in::no_role(name)))
}

/// Starts a session with credentials from STS that last as long as each of `roles` allows.
async fn assume(
    context: &Context,
    action: &str,
    parameters: &[(&str, &str)],
    roles: &[String],
) -> Result<Session, PageError> {
    let directory = context.services().identities.current().await?;
    let limits = roles.iter().filter_map(|role| {
        let arn = Arn::parse(role)?;
        let role = directory.find::<Role>(arn.account.as_str(), &arn.name)?;
        Some(u64::from(role.max_session_seconds))
    });
    let seconds = limits.fold(SESSION_TIMEOUT.as_secs(), u64::min).to_string();
    let parameters = [parameters, &[("DurationSeconds", &seconds)]].concat();
    let issued = AssumedRole::read_xml(&context.sts(action, &parameters).await?).Credentials;
    let key = SessionKey {
        id: issued.AccessKeyId,
        token: Some(issued.SessionToken),
        end_ms: issued.Expiration.map(Timestamp::as_millis),
    };
    let signer = key.signer(context).await?.ok_or_else(PageError::denied)?;
    Ok(Session::start(context, key, signer))
}

/// Returns the first name of the person that fits into an ARN. Replacing characters could give two people one name.
fn session_name(person: &WebIdentity) -> String {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_+=,.@-".contains(&byte);
    ["email", "preferred_username", "sub"]
        .into_iter()
        .filter_map(|claim| person.claims.get(claim)?.first())
        .find(|name| (2..=64).contains(&name.len()) && name.bytes().all(is_allowed))
        .map_or_else(
            || hex::encode(Sha256::digest(&person.subject)),
            String::clone,
        )
}

fn flow<'a>(context: &'a Context, name: &str) -> Result<&'a CodeFlow, PageError> {
    let flows = context.services().federation.oidc().code_flows();
    let flow = flows.iter().find(|flow| flow.name() == name);
    flow.ok_or_else(|| PageError::not_found(text::sign_in::no_provider()))
}

fn redirect_uri(context: &Context) -> String {
    context.absolute(&Link::to("sign-on-return"))
}

impl From<CodeFlowError> for PageError {
    fn from(error: CodeFlowError) -> Self {
        let status = match error {
            CodeFlowError::Provider | CodeFlowError::Token(TokenError::Unavailable) => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            CodeFlowError::Token(_) => StatusCode::FORBIDDEN,
        };
        Self::new(status, text::sign_in::failed(error))
    }
}
