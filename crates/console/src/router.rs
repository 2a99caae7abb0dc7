//! Way of every request: its route, the checks of origin, session and CSRF token, the handler, and error pages.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use bytes::Bytes;
use cairn_admin::listener::{PageBody, page_body};
use cairn_gateway::Browser;
use cairn_runtime::slots::Claimant;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use subtle::ConstantTimeEq;
use tokio::time::timeout;

use crate::layout::{Layout, MenuItem};
use crate::objects::Archive;
use crate::route::{Audience, Handler};
use crate::{
    Context, Link, PageError, Pages, Response, Route, assets, backups, notice, response, session,
    text,
};

/// Maximum length of a body in bytes.
const BODY_LEN_MAX: usize = 2 << 20;
const SIGN_IN_BODY_LEN_MAX: usize = 16 << 10;

const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Shorter than the minute after which proxies give up, so that people get our message.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(55);

#[derive(Template)]
#[template(path = "error.html")]
struct ErrorPage<'a> {
    title: &'a str,
    error: &'a PageError,
    retry: Option<Link>,
    /// Way to the backups of a bucket that does not exist.
    restore: Option<Link>,
}

impl Pages {
    /// Serves a request of a browser. Limits the size of the body and the time for all steps.
    pub fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
        browser: Browser,
    ) -> BoxFuture<'static, http::Response<PageBody>> {
        Box::pin(self.serve(request, browser))
    }

    async fn serve(
        self: Arc<Self>,
        request: Request<Incoming>,
        browser: Browser,
    ) -> http::Response<PageBody> {
        let Some((console, s3)) = self.config.addresses(&browser) else {
            let mut response = response::plain(StatusCode::BAD_REQUEST, text::error::host());
            response::protect(&mut response, "'self'");
            return response.map(Full::new).map(page_body);
        };
        let (head, body) = request.into_parts();
        let uri = head.uri.clone();
        let s3_source = s3.policy_source();
        // A proxy may or may not have removed its own path.
        let name = uri.path().strip_prefix(console.path());
        let name = name.or(uri.path().strip_prefix('/')).unwrap_or("/");
        let is_known = Route::all().any(|route| route.name == name);
        let mut streamed = None;
        let mut response = if !matches!(head.method, Method::GET | Method::HEAD | Method::POST) {
            response::plain(StatusCode::METHOD_NOT_ALLOWED, text::error::method())
        } else if !is_known && console.path().strip_suffix('/') == Some(uri.path()) {
            response::redirect(console.path())
        } else if name.contains('/') {
            // The relative links of an error page would not work at this depth.
            let missing = || response::plain(StatusCode::NOT_FOUND, text::error::no_path());
            assets::respond(name, &head.headers).unwrap_or_else(missing)
        } else {
            let route = Route::find(head.method == Method::POST, name);
            let mut context = Context::new(self, head, browser, (console, s3), route);
            let mut response = match dispatch(&mut context, route, body).await {
                Ok(response) => response,
                Err(error) => report(&context, &error).await,
            };
            notice::consume(&context, &mut response);
            session::renew(&context, &mut response);
            let archive = response.extensions_mut().remove::<Arc<Archive>>();
            streamed = archive.map(|archive| archive.into_body(context));
            response
        };
        response::protect(&mut response, &s3_source);
        response.map(|bytes| streamed.unwrap_or_else(|| page_body(Full::new(bytes))))
    }
}

async fn dispatch(
    context: &mut Context,
    route: Option<&Route>,
    body: Incoming,
) -> Result<Response, PageError> {
    context.read_query()?;
    let origin = context.console_url.origin();
    // `SameSite` is not enough: a page in a bucket on another port belongs to the same site.
    if context.is_post() && context.header("origin") != Some(origin) {
        return Err(PageError::denied().with_message(text::error::origin(origin)));
    }
    let audience = route.map_or(Audience::Anybody, |route| route.audience);
    admit(context, audience).await?;
    let route = route.ok_or_else(|| PageError::not_found(text::error::no_page()))?;
    if route.is_post {
        let form = if context.is_signed_in() {
            let form = receive(body, BODY_LEN_MAX).await?;
            // The browser may have held the form back until its person had lost a right.
            admit(context, audience).await?;
            form
        } else {
            let client = Claimant::client(context.browser.address());
            let pending = context.state().pending_forms.try_take(&client);
            let _pending = pending.ok_or_else(|| {
                PageError::new(StatusCode::TOO_MANY_REQUESTS, text::sign_in::crowded())
            })?;
            receive(body, SIGN_IN_BODY_LEN_MAX).await?
        };
        context.read_form(&form)?;
        let token = context
            .header("x-csrf-token")
            .unwrap_or_else(|| context.field("csrf"));
        if !bool::from(token.as_bytes().ct_eq(context.csrf().as_bytes())) {
            return Err(PageError::denied().with_message(text::error::token()));
        }
    }
    match (run(route.handler, context).await, route.form_page) {
        (Err(error), Some(page)) if !context.accepts_json() => {
            context.failure = Some(error.clone());
            match run(page, context).await {
                Ok(mut response) if !response.status().is_redirection() => {
                    *response.status_mut() = error.status();
                    Ok(response)
                }
                _ => {
                    // Only the frame can show a question.
                    context.failure.take_if(|error| error.question().is_none());
                    Err(error)
                }
            }
        }
        (result, _) => result,
    }
}

/// Resumes the session, and checks that its person belongs to the audience.
async fn admit(context: &mut Context, audience: Audience) -> Result<(), PageError> {
    context.session = match audience {
        // The form for signing in has a token of its own, also if another tab has signed in meanwhile.
        Audience::Anybody if context.is_post() => None,
        Audience::Anybody => session::resume(context).await.ok(),
        _ => Some(session::resume(context).await?),
    };
    context.require_audience(audience)
}

async fn receive(body: Incoming, limit: usize) -> Result<Bytes, PageError> {
    match timeout(BODY_TIMEOUT, Limited::new(body, limit).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(PageError::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            text::error::too_large(),
        )),
        _ => Err(PageError::invalid(text::error::incomplete())),
    }
}

async fn run(handler: Handler, context: &Context) -> Result<Response, PageError> {
    let running = AssertUnwindSafe(handler(context)).catch_unwind();
    let error = match timeout(HANDLER_TIMEOUT, running).await {
        Ok(Ok(result)) => return result,
        Ok(Err(_)) => PageError::internal(format!("the handler of `{}` panicked", context.route())),
        Err(_) => PageError::timeout(),
    };
    Err(error.of_change(context.is_post()))
}

/// Returns an error as JSON for scripts, and otherwise as a page.
async fn report(context: &Context, error: &PageError) -> Response {
    let status = error.status();
    let mut response = if context.accepts_json() {
        response::json(&serde_json::json!({"code": error.code(), "message": error.to_string()}))
    } else if status == StatusCode::UNAUTHORIZED {
        return crate::sign_in::redirect(context);
    } else {
        let title = match status {
            StatusCode::FORBIDDEN => text::error::denied_title(),
            StatusCode::NOT_FOUND => text::error::not_found_title(),
            _ => text::error::title(),
        };
        let retry = (status.is_server_error() && !context.is_post()).then(|| context.here());
        let page = ErrorPage {
            title,
            error,
            retry,
            restore: backups::offer(context, context.query("bucket"), "")
                .filter(|_| error.code() == "NoSuchBucket"),
        };
        let page = Layout::new(MenuItem::Elsewhere, title)
            .render(context, &page)
            .await;
        page.unwrap_or_else(|_| response::plain(status, error))
    };
    *response.status_mut() = status;
    response
}
