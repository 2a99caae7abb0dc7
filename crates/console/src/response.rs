//! Kinds of responses, and the headers that all of them have.

use std::fmt::Display;

use askama::Template;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use serde::Serialize;

use crate::PageError;

pub(crate) type Response = http::Response<Bytes>;

const SECURITY_HEADERS: [(&str, &str); 5] = [
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    // With `no-referrer`, browsers would send forms with `Origin: null`.
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
];

/// Renders a template. Pages are not compressed, because they have secrets beside text that others choose.
pub(crate) fn html(template: &impl Template) -> Result<Response, PageError> {
    let page = crate::shown::page(template.render()?);
    Ok(with_type("text/html; charset=utf-8", page))
}

pub(crate) fn json(value: &impl Serialize) -> Response {
    let body = serde_json::to_vec(value).expect("replies have only strings for keys");
    with_type("application/json", body)
}

pub(crate) fn plain(status: StatusCode, text: impl Display) -> Response {
    let mut response = with_type("text/plain; charset=utf-8", format!("{text}\n"));
    *response.status_mut() = status;
    response
}

/// Sends the browser to a `Link`, or to a URL that is percent-encoded.
pub(crate) fn redirect(to: impl Display) -> Response {
    let mut response = plain(StatusCode::SEE_OTHER, "");
    let location = HeaderValue::from_bytes(to.to_string().as_bytes())
        .expect("a URL has no control characters");
    response.headers_mut().insert(header::LOCATION, location);
    response
}

pub(crate) fn with_type(content_type: &'static str, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(body.into());
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Adds the security headers. `s3` is the only other source that a page may load from.
pub(crate) fn protect(response: &mut Response, s3: &str) {
    let policy = format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' {s3}; media-src 'self' {s3}; \
         connect-src 'self' {s3}; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    );
    let policy =
        HeaderValue::from_bytes(policy.as_bytes()).expect("the source is from a checked URL");
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, policy);
    headers
        .entry(header::CACHE_CONTROL)
        .or_insert(HeaderValue::from_static("no-store"));
    for (name, value) in SECURITY_HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

/// Returns the first value of a header, if it is UTF-8.
pub(crate) fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    str::from_utf8(headers.get(name)?.as_bytes()).ok()
}
