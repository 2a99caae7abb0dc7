//! The canonical request: the text that Signature Version 4 signs.
//!
//! S3 does not normalize paths: a path is decoded once and encoded once, and `//` and `..` stay.

use http::request::Parts;
use sha2::{Digest, Sha256};

use crate::code::Code;
use crate::error::S3Error;
use crate::query::Query;
use crate::route::host;
use crate::uri::{self, Plus};

/// Returns the canonical request. `payload` is the payload hash (`x-amz-content-sha256`).
pub(super) fn request(
    parts: &Parts,
    query: &Query,
    signed_headers: &[String],
    payload: &str,
) -> Result<Vec<u8>, S3Error> {
    let path =
        uri::decode(parts.uri.path(), Plus::Literal).map_err(|_| S3Error::new(Code::InvalidURI))?;
    let mut text = Vec::with_capacity(1024);
    push_line(&mut text, parts.method.as_str().as_bytes());
    push_line(&mut text, uri::encode_path(&path).as_bytes());
    push_line(&mut text, canonical_query(query).as_bytes());
    for name in signed_headers {
        text.extend_from_slice(name.as_bytes());
        text.push(b':');
        push_header_value(&mut text, parts, name);
        text.push(b'\n');
    }
    text.push(b'\n');
    push_line(&mut text, signed_headers.join(";").as_bytes());
    text.extend_from_slice(payload.as_bytes());
    Ok(text)
}

/// Returns `canonical` with the parameters in the order of the request, if the request is for one of MinIO's own
/// APIs. MinIO's clients for Go do not sort the values of a repeated parameter.
pub(super) fn of_minio(canonical: &[u8], parts: &Parts, query: &Query) -> Option<Vec<u8>> {
    if !query.contains("events") && !parts.uri.path().starts_with("/minio/admin/") {
        return None;
    }
    let encode = |pair| uri::encode_query(std::iter::once(pair));
    let unsorted = query.iter().map(encode).collect::<Vec<_>>().join("&");
    let mut lines: Vec<_> = canonical.splitn(4, |byte| *byte == b'\n').collect();
    *lines.get_mut(2)? = unsorted.as_bytes();
    Some(lines.join(&b'\n'))
}

/// Returns the string to sign, which contains the hash of the canonical request.
pub(super) fn string_to_sign(amz_date: &str, scope: &str, canonical: &[u8]) -> String {
    let hash = hex::encode(Sha256::digest(canonical));
    format!("AWS4-HMAC-SHA256\n{amz_date}\n{scope}\n{hash}")
}

/// Returns all parameters except the signature, sorted by encoded name and then by value.
pub(super) fn canonical_query(query: &Query) -> String {
    uri::encode_query(query.iter().filter(|(name, _)| *name != "X-Amz-Signature"))
}

/// Appends all values of a header, separated by commas. Each value is trimmed, and consecutive spaces in it
/// become one.
fn push_header_value(text: &mut Vec<u8>, parts: &Parts, name: &str) {
    let mut values = parts.headers.get_all(name).iter();
    match values.next() {
        Some(first) => push_normalized(text, first.as_bytes()),
        None if name == "host" => {
            text.extend_from_slice(host(parts).unwrap_or_default().as_bytes());
        }
        // A header that is listed as signed but was not sent counts as empty.
        None => {}
    }
    for value in values {
        text.push(b',');
        push_normalized(text, value.as_bytes());
    }
}

fn push_normalized(text: &mut Vec<u8>, value: &[u8]) {
    // These searches are much faster than splitting, which matters for long session tokens.
    if !value.contains(&b' ') && !value.contains(&b'\t') {
        text.extend_from_slice(value);
        return;
    }
    let words = value
        .split(|byte| *byte == b' ' || *byte == b'\t')
        .filter(|word| !word.is_empty());
    for (index, word) in words.enumerate() {
        if index > 0 {
            text.push(b' ');
        }
        text.extend_from_slice(word);
    }
}

fn push_line(text: &mut Vec<u8>, line: &[u8]) {
    text.extend_from_slice(line);
    text.push(b'\n');
}
