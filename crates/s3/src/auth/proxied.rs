//! Signed headers that proxies remove.
//!
//! Each of them only describes how the body travels, and has only one possible value. So restoring it lets no request
//! pass that does something other than the signed one.

use http::HeaderValue;
use http::header::{CONTENT_LENGTH, EXPECT, TRANSFER_ENCODING};
use http::request::Parts;

/// Returns the head with those of the signed headers that a proxy may have removed; `None` if it lacks none of them.
///
/// - nginx removes `Expect`, because it responds to that header itself.
/// - Proxies in Go remove `Content-Length: 0` from a DELETE.
/// - `Transfer-Encoding` is removed by a proxy that buffers the body, and in HTTP/2.
pub(super) fn restore_headers(parts: &Parts, signed_headers: &[String]) -> Option<Parts> {
    // A chunked body can have any length, so it must not pass for the signed length 0.
    let is_chunked = parts.headers.contains_key(TRANSFER_ENCODING);
    let candidates = [
        Some((EXPECT, "100-continue")),
        Some((TRANSFER_ENCODING, "chunked")),
        (!is_chunked).then_some((CONTENT_LENGTH, "0")),
    ];
    let mut restored = None;
    for (name, value) in candidates.into_iter().flatten() {
        let is_signed = signed_headers.iter().any(|signed| signed == name.as_str());
        if is_signed && !parts.headers.contains_key(&name) {
            let head = restored.get_or_insert_with(|| parts.clone());
            head.headers.insert(name, HeaderValue::from_static(value));
        }
    }
    restored
}
