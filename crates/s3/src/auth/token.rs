//! Session tokens, which accompany the access keys of temporary credentials.
//!
//! Every signature covers the token: both versions sign all `x-amz-` headers and parameters, and the policy of
//! a form must name the field.

use http::HeaderMap;

use crate::code::Code;
use crate::error::S3Error;
use crate::query::Query;

/// Name of the header, query parameter and form field with the token.
pub(crate) const TOKEN_NAME: &str = "x-amz-security-token";

/// Returns the session token in the headers or the query of a request. An empty value is no token: clients send it
/// if the variable `AWS_SESSION_TOKEN` is empty.
///
/// # Errors
/// `InvalidToken` if the token is not text, or the request has different tokens.
pub fn session_token<'a>(
    headers: &'a HeaderMap,
    query: &'a Query,
) -> Result<Option<&'a str>, S3Error> {
    let in_headers = headers.get_all(TOKEN_NAME).iter();
    let in_query = query
        .iter()
        .filter(|(name, _)| name.eq_ignore_ascii_case(TOKEN_NAME));
    let mut tokens = in_headers
        .map(|value| str::from_utf8(value.as_bytes()))
        .chain(in_query.map(|(_, value)| Ok(value)))
        .filter(|token| *token != Ok(""));
    match tokens.next() {
        None => Ok(None),
        Some(Ok(token)) if tokens.all(|other| other == Ok(token)) => Ok(Some(token)),
        Some(_) => Err(Code::InvalidToken.into()),
    }
}
