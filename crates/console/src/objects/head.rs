//! Properties of an object, from `HeadObject`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_s3::date::parse_http_date;
use cairn_s3::encoded_word;
use cairn_types::time::Timestamp;
use http::{HeaderMap, Method, StatusCode};

use super::location::Object;
use crate::preview::Preview;
use crate::{Context, PageError, response, text};

/// Start of the header names of user-defined metadata.
pub(super) const USER_PREFIX: &str = "x-amz-meta-";
pub(super) const REDIRECT_HEADER: &str = "x-amz-website-redirect-location";
/// Headers that are stored with an object, besides user-defined metadata.
pub(super) const STORED_HEADERS: [&str; 7] = [
    "content-type",
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "expires",
    REDIRECT_HEADER,
];

/// Names and values of tags, metadata or other properties.
pub(super) type Pairs = Vec<(String, String)>;

/// Result of looking up an object or version.
pub(super) enum Lookup {
    Readable(Head),
    /// The object is encrypted with SSE-C, so that even its headers need the client's key.
    CustomerKey,
    DeleteMarker,
    Missing,
    Denied,
}

/// Response headers of `HeadObject`.
pub(super) struct Head(HeaderMap);

impl Lookup {
    pub(super) async fn of(context: &Context, object: &Object) -> Result<Self, PageError> {
        // S3 rejects these characters with the same status as a missing SSE-C key.
        if object.key.as_str().contains(['\0', '\u{fffe}', '\u{ffff}']) {
            return Ok(Self::Missing);
        }
        let request = object
            .request(Method::HEAD)
            .header("x-amz-checksum-mode", "ENABLED");
        match context.s3(request).await {
            Ok(response) => Ok(Self::Readable(Head(response.headers))),
            Err(error) if error.is_denied() => Ok(Self::Denied),
            Err(error) if error.header("x-amz-delete-marker") == Some("true") => {
                Ok(Self::DeleteMarker)
            }
            Err(error) if error.is_not_found() => Ok(Self::Missing),
            Err(error) if error.status() == StatusCode::BAD_REQUEST => Ok(Self::CustomerKey),
            Err(error) => Err(error),
        }
    }

    /// Returns the headers, or the reason why there are none.
    pub(super) fn into_head(self) -> Result<Head, PageError> {
        match self {
            Self::Readable(head) => Ok(head),
            Self::CustomerKey => Err(PageError::invalid(text::object::customer_key())),
            Self::DeleteMarker => Err(PageError::not_found(text::object::marker())),
            Self::Missing => Err(PageError::not_found(text::object::missing())),
            Self::Denied => Err(PageError::denied().with_message(text::object::denied())),
        }
    }
}

impl Head {
    pub(super) async fn of(context: &Context, object: &Object) -> Result<Self, PageError> {
        Lookup::of(context, object).await?.into_head()
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        response::header_text(&self.0, name)
    }

    pub(super) fn size(&self) -> u64 {
        self.get("content-length")
            .and_then(|len| len.parse().ok())
            .unwrap_or_default()
    }

    pub(super) fn modified(&self) -> Option<Timestamp> {
        self.get("last-modified").and_then(parse_http_date)
    }

    pub(super) fn version(&self) -> Option<&str> {
        self.get("x-amz-version-id")
    }

    pub(super) fn etag(&self) -> &str {
        self.get("etag").unwrap_or_default()
    }

    /// Returns the time at which a lifecycle rule deletes the object.
    pub(super) fn expiry(&self) -> Option<Timestamp> {
        parse_http_date(self.get("x-amz-expiration")?.split('"').nth(1)?)
    }

    /// Whether the bytes are in a cold tier. No header shows that, so the first byte is requested.
    pub(super) async fn is_archived(&self, context: &Context, object: &Object) -> bool {
        let first_byte = object.request(Method::GET).header("range", "bytes=0-0");
        self.get("x-amz-storage-class").is_some()
            && context
                .s3(first_byte)
                .await
                .is_err_and(|error| error.code() == "InvalidObjectState")
    }

    pub(super) fn is_being_retrieved(&self) -> bool {
        self.get("x-amz-restore") == Some("ongoing-request=\"true\"")
    }

    /// Returns the checksum and the ETag with their labels. A checksum of the whole object is also given in
    /// hexadecimal, as tools like `sha256sum` print it.
    pub(super) fn digests(&self) -> Pairs {
        let mut digests = Pairs::new();
        let checksum = self.0.iter().find_map(|(name, value)| {
            let algorithm = name
                .as_str()
                .strip_prefix("x-amz-checksum-")
                .filter(|rest| *rest != "type")?;
            Some((algorithm.to_ascii_uppercase(), value.to_str().ok()?))
        });
        if let Some((algorithm, value)) = checksum {
            if let Ok(bytes) = STANDARD.decode(value) {
                digests.push((text::object::checksum(&algorithm), value.to_owned()));
                digests.push((text::object::checksum_hex(&algorithm), hex::encode(bytes)));
            } else {
                digests.push((
                    text::object::checksum_of_parts(&algorithm),
                    value.to_owned(),
                ));
            }
        }
        digests.push((
            text::object::etag().to_owned(),
            self.etag().trim_matches('"').to_owned(),
        ));
        digests
    }

    /// Returns the type and the way in which the object is stored, with their labels.
    pub(super) fn properties(&self) -> Pairs {
        let encryption = match self.get("x-amz-server-side-encryption") {
            None => text::object::unencrypted(),
            Some("AES256") => "SSE-S3",
            Some(_) => "SSE-KMS",
        };
        [
            (text::object::content_type(), self.get("content-type")),
            (
                text::object::storage_class(),
                self.get("x-amz-storage-class").or(Some("STANDARD")),
            ),
            (text::object::encryption(), Some(encryption)),
            (
                text::object::kms_key(),
                self.get("x-amz-server-side-encryption-aws-kms-key-id"),
            ),
            (
                text::object::replication(),
                self.get("x-amz-replication-status"),
            ),
        ]
        .into_iter()
        .filter_map(|(label, value)| Some((label.to_owned(), value?.to_owned())))
        .collect()
    }

    /// Returns the stored headers and the user-defined metadata, sorted by header name.
    pub(super) fn metadata(&self) -> Pairs {
        let pairs = self.0.iter().filter_map(|(name, value)| {
            let value = match name.as_str() {
                name if name.starts_with(USER_PREFIX) => decode_metadata(value.as_bytes()),
                name if STORED_HEADERS.contains(&name) => self.get(name)?.to_owned(),
                _ => return None,
            };
            Some((name.to_string(), value))
        });
        let mut pairs: Pairs = pairs.collect();
        pairs.sort();
        pairs
    }

    pub(super) fn preview(&self, object: &Object) -> Preview {
        let content_type = self.get("content-type").unwrap_or_default();
        Preview::new(
            object.bucket.as_str(),
            object.key.as_str(),
            object.version.as_deref(),
            content_type,
            self.size(),
        )
    }
}

/// Reverses `HeaderEncoding::encode` of both dialects.
fn decode_metadata(value: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(value) else {
        return value.iter().copied().map(char::from).collect();
    };
    encoded_word::decode(text)
        // Any other encoded word was stored in that form by a client.
        .filter(|decoded| {
            !decoded.is_ascii() && !decoded.contains(|letter: char| letter.is_ascii_control())
        })
        .unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use cairn_s3::dialect::HeaderEncoding;

    use super::*;

    #[test]
    fn metadata_is_decoded_to_the_stored_text() {
        for encoding in [HeaderEncoding::EncodedWord, HeaderEncoding::Latin1] {
            for stored in ["", "plain", "Zürich", "東京", "=?UTF-8?B?w7wK?="] {
                assert_eq!(decode_metadata(&encoding.encode(stored)), stored);
            }
        }
    }
}
