//! Signing in and out.

mod failures;
mod single_sign_on;

use std::sync::Arc;

use askama::Template;
use cairn_identity::{DEFAULT_ACCOUNT, Signer, User};
use cairn_request_log::RequestRecord;
use http::StatusCode;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::cookie::Cookie;
use crate::error::in_time;
use crate::layout::{Layout, MenuItem};
use crate::seal::random_token;
use crate::session::{self, Session, SessionKey};
use crate::{Context, Link, PageError, Response, Route, response, routes, text};
pub(crate) use failures::Failures;

/// Forms that one client sends at a time without a session. Each holds a connection until its body has arrived. The
/// limit is below half of the smallest number of connections, because idle ones may have the other half.
pub(crate) const FORMS_PER_CLIENT_MAX: u32 = 6;

pub(crate) const ROUTES: &[Route] = routes![
    GET "sign-in" Anybody => page,
    POST "sign-in" Anybody => submit | page,
    GET "sign-on" Anybody => single_sign_on::start | page,
    GET "sign-on-return" Anybody => single_sign_on::finish | page,
    POST "sign-out" SignedIn => sign_out,
];

/// CSRF token of a browser without a session.
const FORM_COOKIE: Cookie = Cookie {
    name: "form",
    lifetime: None,
};

#[derive(Template)]
#[template(path = "sign_in.html")]
struct SignInPage<'a> {
    context: &'a Context,
    action: Link,
    /// Names of the OIDC providers, with the links that start a sign-in there.
    providers: Vec<(&'a str, Link)>,
    has_directory: bool,
    /// Reason why the browser has no session any more.
    reason: Option<&'static str>,
    is_unencrypted: bool,
}

/// Returns the CSRF token for the sign-in form; a new one if the browser has none.
pub(crate) fn form_token(context: &Context) -> String {
    let is_valid = |token: &&str| hex::decode_to_slice(token, &mut [0; 16]).is_ok();
    FORM_COOKIE
        .get(context)
        .filter(is_valid)
        .map_or_else(random_token, str::to_owned)
}

/// Sends a browser without a session to the sign-in page, which leads back to the page that it was on.
pub(crate) fn redirect(context: &Context) -> Response {
    let back = if context.is_post() {
        let base = context.console_url.to_string();
        context
            .header("referer")
            .and_then(|url| Link::parse(url.strip_prefix(&base)?))
    } else {
        Some(context.here())
    };
    response::redirect(leading_back("sign-in", back))
}

fn leading_back(route: &'static str, back: Option<Link>) -> Link {
    Link::to(route).with_optional("back", back.filter(|back| *back != Link::to("")))
}

/// Returns the page to open after the sign-in; the start page unless `back` names another one of ours.
fn destination(back: &str) -> Link {
    let link = Link::parse(back).filter(|link| !link.to_string().starts_with("sign-"));
    link.unwrap_or_else(|| Link::to(""))
}

async fn page(context: &Context) -> Result<Response, PageError> {
    let back = destination(context.query("back"));
    if context.is_signed_in() {
        return Ok(response::redirect(back));
    }
    let federation = &context.services().federation;
    let start = leading_back("sign-on", Some(back.clone()));
    let flows = federation.oidc().code_flows().iter();
    let is_local = context
        .browser
        .address()
        .is_some_and(|address| address.is_loopback());
    let page = SignInPage {
        context,
        action: leading_back("sign-in", Some(back)),
        providers: flows
            .map(|flow| (flow.name(), start.clone().with("provider", flow.name())))
            .collect(),
        has_directory: !single_sign_on::directory_roles(context).is_empty(),
        reason: match context.query("signed-out") {
            _ if session::COOKIE.is_repeated(context) || FORM_COOKIE.is_repeated(context) => {
                Some(text::sign_in::repeated_cookie())
            }
            "yes" => Some(text::sign_in::signed_out()),
            "here" => Some(text::sign_in::signed_out_here()),
            _ => session::COOKIE
                .get(context)
                .map(|_| text::error::signed_out()),
        },
        is_unencrypted: !context.console_url.is_secure() && !is_local,
    };
    let layout = Layout::new(MenuItem::Elsewhere, text::sign_in::title());
    let mut response = layout.render(context, &page).await?;
    FORM_COOKIE.set(context, &mut response, context.csrf());
    Ok(response)
}

async fn submit(context: &Context) -> Result<Response, PageError> {
    let session = if context.is_checked("directory") {
        single_sign_on::with_password(context).await
    } else {
        with_key(context).await
    };
    enter(context, session, context.query("back"))
}

async fn with_key(context: &Context) -> Result<Session, PageError> {
    let name = context.field("access_key").trim();
    let failures = &context.state().failures;
    let client = context.browser.address();
    failures.check(client, name)?;
    let keys = named_keys(context, name).await?;
    // Concurrent attempts may have failed during the lookup.
    failures.check(client, name)?;
    let hash = |secret: &str| Sha256::digest(secret.trim());
    let typed = hash(context.field("secret_key"));
    let found = keys.into_iter().find(|(_, signer)| {
        hash(signer.credential.secret.expose())
            .as_slice()
            .ct_eq(&typed)
            .into()
    });
    let Some((key, signer)) = found else {
        failures.record(client, name);
        return Err(PageError::denied().with_message(text::sign_in::wrong_key()));
    };
    Ok(Session::start(context, key, signer))
}

/// Returns the valid key with this id, or else those of the default account's user with this name. Keys with a name
/// or limits are for programs, and too many to try.
async fn named_keys(
    context: &Context,
    name: &str,
) -> Result<Vec<(SessionKey, Arc<Signer>)>, PageError> {
    let key = SessionKey::permanent(name);
    if let Some(signer) = key.signer(context).await? {
        return Ok(vec![(key, signer)]);
    }
    let directory = in_time(context.services().identities.current()).await?;
    let mut keys = Vec::new();
    // Each other spelling of the name would have its own count of failures.
    if let Some(user) = directory.find::<User>(DEFAULT_ACCOUNT, name)
        && user.entity.name == name
    {
        for stored in &user.keys {
            if !user.key_terms.contains_key(&stored.id) {
                let key = SessionKey::permanent(&stored.id);
                let signer = key.signer(context).await?;
                keys.extend(signer.map(|signer| (key, signer)));
            }
        }
    }
    Ok(keys)
}

/// Ends every kind of sign-in: records the result, and gives the browser its session.
fn enter(
    context: &Context,
    session: Result<Session, PageError>,
    back: &str,
) -> Result<Response, PageError> {
    let mut response = response::redirect(destination(back));
    let session =
        session.and_then(|session| session.store(context, &mut response).map(|()| session));
    audit(
        context,
        "sign-in",
        session.as_ref().ok(),
        session.as_ref().err(),
    );
    session.map(|_| response)
}

async fn sign_out(context: &Context) -> Result<Response, PageError> {
    let session = context.session()?;
    let error = session.end(context).await.err();
    audit(context, "sign-out", Some(session), error.as_ref());
    let extent = if error.is_none() { "yes" } else { "here" };
    let mut response = response::redirect(Link::to("sign-in").with("signed-out", extent));
    session::COOKIE.remove(context, &mut response);
    Ok(response)
}

/// Adds a record to the audit log. The access key of a failed sign-in is left out: it may be a misplaced secret.
fn audit(context: &Context, operation: &str, session: Option<&Session>, error: Option<&PageError>) {
    context.services().audit.record(&RequestRecord {
        time: context.now(),
        api: "console",
        operation: operation.to_owned(),
        method: context.head.method.to_string(),
        path: context.head.uri.path().to_owned(),
        principal: session.map(|session| session.signer.credential.identity.arn().to_owned()),
        access_key: session.map(|session| session.key().id.clone()),
        status: Some(error.map_or(StatusCode::OK, PageError::status).as_u16()),
        ..context.browser.record()
    });
}
