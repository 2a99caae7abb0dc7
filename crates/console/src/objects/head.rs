//! Looks up an object with `HeadObject`, and shows its properties.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_s3::encoded_word;
use cairn_s3_client::{Head, USER_METADATA_PREFIX};
use http::StatusCode;

use super::location::Object;
use crate::preview::Preview;
use crate::{Context, PageError, text};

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

/// Properties of an object in the form in which pages show them.
pub(super) trait Facts {
    /// Returns the checksum and the ETag with their labels. A checksum of the whole object is also given in
    /// hexadecimal, as tools like `sha256sum` print it.
    fn digests(&self) -> Pairs;

    /// Returns the type and the way in which the object is stored, with their labels.
    fn properties(&self) -> Pairs;

    /// Returns the stored headers and the user-defined metadata as they were written, sorted by header name.
    fn decoded_metadata(&self) -> Pairs;

    fn preview(&self, object: &Object) -> Preview;
}

impl Lookup {
    pub(super) async fn of(context: &Context, object: &Object) -> Result<Self, PageError> {
        // S3 rejects these characters with the same status as a missing SSE-C key.
        if object.key.as_str().contains(['\0', '\u{fffe}', '\u{ffff}']) {
            return Ok(Self::Missing);
        }
        let head = context.client()?.head(object.address()).await;
        match head.map_err(PageError::from) {
            Ok(head) => Ok(Self::Readable(head)),
            Err(error) if error.is_denied() => Ok(Self::Denied),
            Err(error) if error.is_delete_marker() => Ok(Self::DeleteMarker),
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

impl Object {
    /// Returns the properties, or an error that names the reason why there are none.
    pub(super) async fn head(&self, context: &Context) -> Result<Head, PageError> {
        Lookup::of(context, self).await?.into_head()
    }

    /// Whether the bytes are in a cold tier. No header shows that, so the first byte is requested.
    pub(super) async fn is_archived(&self, context: &Context, head: &Head) -> bool {
        head.storage().class.is_some()
            && context
                .s3(self.address().probe())
                .await
                .is_err_and(|error| error.code() == "InvalidObjectState")
    }
}

impl Facts for Head {
    fn digests(&self) -> Pairs {
        let mut digests = Pairs::new();
        if let Some((algorithm, value)) = self.checksum() {
            let algorithm = algorithm.name();
            if let Ok(bytes) = STANDARD.decode(value) {
                digests.push((text::object::checksum(algorithm), value.to_owned()));
                digests.push((text::object::checksum_hex(algorithm), hex::encode(bytes)));
            } else {
                digests.push((text::object::checksum_of_parts(algorithm), value.to_owned()));
            }
        }
        digests.push((
            text::object::etag().to_owned(),
            self.etag().trim_matches('"').to_owned(),
        ));
        digests
    }

    fn properties(&self) -> Pairs {
        let storage = self.storage();
        let encryption = match storage.encryption.as_deref() {
            None => text::object::unencrypted(),
            Some("AES256") => "SSE-S3",
            Some(_) => "SSE-KMS",
        };
        [
            (text::object::content_type(), self.content_type()),
            (
                text::object::storage_class(),
                storage.class.as_deref().or(Some("STANDARD")),
            ),
            (text::object::encryption(), Some(encryption)),
            (text::object::kms_key(), storage.kms_key.as_deref()),
            (text::object::replication(), self.replication_status()),
        ]
        .into_iter()
        .filter_map(|(label, value)| Some((label.to_owned(), value?.to_owned())))
        .collect()
    }

    fn decoded_metadata(&self) -> Pairs {
        let mut pairs: Pairs = self.metadata().into_iter().collect();
        for (name, value) in &mut pairs {
            if name.starts_with(USER_METADATA_PREFIX) {
                *value = decode_metadata(value);
            }
        }
        pairs
    }

    fn preview(&self, object: &Object) -> Preview {
        let content_type = self.content_type().unwrap_or_default();
        Preview::new(
            object.bucket.as_str(),
            object.key.as_str(),
            object.version.as_deref(),
            content_type,
            self.size(),
        )
    }
}

/// Reverses the encoded words of `HeaderEncoding::encode`.
fn decode_metadata(text: &str) -> String {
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
    use cairn_s3_client::Response;

    use super::*;

    #[test]
    fn metadata_is_decoded_to_the_stored_text() {
        for encoding in [HeaderEncoding::EncodedWord, HeaderEncoding::Latin1] {
            for stored in ["", "plain", "Zürich", "東京", "=?UTF-8?B?w7wK?="] {
                let mut response = Response::default();
                let value = encoding.encode(stored).try_into().unwrap();
                response.headers.insert("x-amz-meta-a", value);
                assert_eq!(Head::from(response).decoded_metadata()[0].1, stored);
            }
        }
    }
}
