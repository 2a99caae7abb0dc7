//! Headers with which a resync finds and replaces the lost data of a copy at another Cairn.
//!
//! | request | effect |
//! |---|---|
//! | `HeadObject` with [`RefillRequest::Check`] | reads the copy there, and reports the first lost body |
//! | `PutObject` of a replica with [`RefillRequest::Replace`] | replaces that body, if it is lost and the bytes are the same |

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cairn_crypto::DataKey;
use cairn_engine::{DataCheck, LostBody};
use http::{HeaderMap, HeaderValue};

use crate::headers::text;

const REQUEST: &str = "x-amz-cairn-replica-refill";
const ETAG_KEY: &str = "x-amz-cairn-replica-etag-key";
const RESULT: &str = "x-cairn-data-check";

/// Header of `GetBucketVersioning` by which a sender recognizes a cluster that serves these requests.
const ANNOUNCEMENT: &str = "x-cairn-refills";

/// Request about the data of an existing copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RefillRequest {
    /// Reads the copy from this position on.
    Check(u64),
    /// Replaces a body by that of the request.
    Replace {
        /// Result of a check.
        lost: LostBody,
        /// Data key of the original, if it masks the MD5 in the copy's ETag. It opens only the bytes that the
        /// request carries in the clear.
        etag_key: Option<DataKey>,
    },
}

impl RefillRequest {
    /// Whether a request has these headers, which may be malformed.
    pub fn is_in(headers: &HeaderMap) -> bool {
        headers.contains_key(REQUEST)
    }

    /// Parses the headers; `None` if they are missing or malformed.
    pub fn parse(headers: &HeaderMap) -> Option<Self> {
        let etag_key = match text(headers, ETAG_KEY) {
            Some(text) => Some(DataKey::from_bytes(
                BASE64_STANDARD.decode(text).ok()?.try_into().ok()?,
            )),
            None => None,
        };
        match text(headers, REQUEST)?.split_once('=')? {
            ("check", position) => position.parse().ok().map(Self::Check),
            ("replace", lost) => parse_lost(lost).map(|lost| Self::Replace { lost, etag_key }),
            _ => None,
        }
    }

    pub(crate) fn write(&self, headers: &mut HeaderMap) {
        let request = match self {
            Self::Check(position) => format!("check={position}"),
            Self::Replace { lost, etag_key } => {
                if let Some(key) = etag_key {
                    let mut value = value(BASE64_STANDARD.encode(key.expose()));
                    value.set_sensitive(true);
                    headers.insert(ETAG_KEY, value);
                }
                format!("replace={}", lost_text(lost))
            }
        };
        headers.insert(REQUEST, value(request));
    }
}

/// Marks a response of `GetBucketVersioning` as that of a cluster that serves these requests.
pub fn announce(headers: &mut HeaderMap) {
    headers.insert(ANNOUNCEMENT, HeaderValue::from_static("accepted"));
}

pub(crate) fn is_announced(headers: &HeaderMap) -> bool {
    headers.contains_key(ANNOUNCEMENT)
}

/// Adds the result of a check to a response.
pub fn write_result(headers: &mut HeaderMap, result: DataCheck) {
    let text = match result {
        DataCheck::Readable => "readable".to_owned(),
        DataCheck::Unfinished(position) => format!("unfinished={position}"),
        DataCheck::Lost(lost) => format!("lost={}", lost_text(&lost)),
    };
    headers.insert(RESULT, value(text));
}

pub(crate) fn parse_result(headers: &HeaderMap) -> Option<DataCheck> {
    let text = text(headers, RESULT)?;
    match text.split_once('=').unwrap_or((text, "")) {
        ("readable", "") => Some(DataCheck::Readable),
        ("unfinished", position) => position.parse().ok().map(DataCheck::Unfinished),
        ("lost", lost) => parse_lost(lost).map(DataCheck::Lost),
        _ => None,
    }
}

fn lost_text(lost: &LostBody) -> String {
    let LostBody {
        part,
        position,
        span,
    } = lost;
    match span {
        Some((start, len)) => format!("{part},{position},{start},{len}"),
        None => format!("{part},{position}"),
    }
}

fn parse_lost(text: &str) -> Option<LostBody> {
    let (part, position, span) = match text.split(',').collect::<Vec<_>>()[..] {
        [part, position] => (part, position, None),
        [part, position, start, len] => (
            part,
            position,
            Some((start.parse().ok()?, len.parse().ok()?)),
        ),
        _ => return None,
    };
    Some(LostBody {
        part: part.parse().ok()?,
        position: position.parse().ok()?,
        span,
    })
}

fn value(text: String) -> HeaderValue {
    text.try_into()
        .expect("words, numbers and Base64 are valid in a header")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_headers_are_parsed() {
        let lost = LostBody {
            part: 3,
            position: 1 << 40,
            span: None,
        };
        let sliced = LostBody {
            span: Some((5, 1 << 30)),
            ..lost
        };
        let etag_key = Some(DataKey::from_bytes([7; 32]));
        let mut headers = HeaderMap::new();
        for request in [
            RefillRequest::Check(9),
            RefillRequest::Replace { lost, etag_key },
        ] {
            request.write(&mut headers);
            assert_eq!(RefillRequest::parse(&headers), Some(request));
        }
        for result in [
            DataCheck::Readable,
            DataCheck::Unfinished(9),
            DataCheck::Lost(lost),
            DataCheck::Lost(sliced),
        ] {
            write_result(&mut headers, result);
            assert_eq!(parse_result(&headers), Some(result));
        }
    }
}
