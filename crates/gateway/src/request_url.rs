//! URL of a request, for the `Location` of new objects.

use http::request::Parts;

use crate::origin::{Encryption, RequestOrigin};

/// Returns the URL that the client addressed, without its query. The host is the one in `Host`, which is
/// signed, and never that of `X-Forwarded-Host`.
pub(crate) fn request_url(parts: &Parts) -> String {
    let origin = parts.extensions.get::<RequestOrigin>();
    let is_encrypted = origin.is_some_and(|origin| origin.encryption != Encryption::Plain);
    let scheme = if is_encrypted { "https" } else { "http" };
    let host = cairn_s3::route::host(parts).unwrap_or_default();
    format!("{scheme}://{host}{}", parts.uri.path())
}
