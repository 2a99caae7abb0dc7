//! Keys that clients send with their requests (SSE-C). No error and no debug output contains such a key.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderMap;
use md5::{Digest, Md5};

use super::{AES256, ALGORITHM, CUSTOMER_HEADERS, SOURCE_CUSTOMER_HEADERS};
use crate::code::Code;
use crate::dialect::Dialect;
use crate::error::S3Error;
use crate::input::header_text;

/// Text that takes the place of a key in error responses.
pub(crate) const HIDDEN_KEY: &str = "***";

/// End of the name of each header, parameter and form field that contains a key.
const KEY_NAME_END: &[u8] = b"server-side-encryption-customer-key";

/// Start of most error messages about keys.
const REQUESTS_MUST: &str =
    "Requests specifying Server Side Encryption with Customer provided keys must";

/// SSE-C key that matches the MD5 sent with it.
#[derive(Clone, PartialEq, Eq)]
pub struct CustomerKey([u8; 32]);

/// Purpose for which a request presents a key. It selects the errors for a key that does not fit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CustomerKeyUse {
    /// Reading a version or its attributes.
    Version,
    /// Continuing a multipart upload.
    Upload,
}

impl CustomerKey {
    /// Parses the key for the object that a request addresses; `None` if there are no SSE-C headers.
    ///
    /// # Errors
    /// `InvalidEncryptionAlgorithmError`; `InvalidArgument` if a header is missing or malformed.
    pub fn parse(headers: &HeaderMap) -> Result<Option<Self>, S3Error> {
        Self::parse_headers(headers, CUSTOMER_HEADERS)
    }

    /// Parses the key for the source of a copy.
    pub(crate) fn parse_source(headers: &HeaderMap) -> Result<Option<Self>, S3Error> {
        Self::parse_headers(headers, SOURCE_CUSTOMER_HEADERS)
    }

    /// Returns the error for a key that was sent without TLS.
    pub fn insecure_connection() -> S3Error {
        invalid(format!("{REQUESTS_MUST} be made over a secure connection."))
            .hint("use HTTPS: set s3.tls_certificate_file, or name the proxy in s3.trusted_proxies")
    }

    /// Returns the secret bytes.
    pub const fn expose(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the MD5 of the key in base64.
    pub(super) fn md5(&self) -> String {
        STANDARD.encode(Md5::digest(self.0))
    }

    fn parse_headers(
        headers: &HeaderMap,
        names: [&'static str; 3],
    ) -> Result<Option<Self>, S3Error> {
        let missing = |what| invalid(format!("{REQUESTS_MUST} provide {what}."));
        let [algorithm, key, md5] = names.map(|name| header_text(headers, name));
        let (algorithm, key, md5) = match (algorithm?, key?, md5?) {
            (None, None, None) => return Ok(None),
            (None, _, _) => return Err(missing("a valid encryption algorithm")),
            (_, None, _) => return Err(missing("an appropriate secret key")),
            (_, _, None) => return Err(missing("the client calculated MD5 of the secret key")),
            (Some(algorithm), Some(key), Some(md5)) => (algorithm, key, md5),
        };
        if algorithm != AES256 {
            let error = S3Error::new(Code::InvalidEncryptionAlgorithmError);
            return Err(error.detail("ArgumentName", ALGORITHM));
        }
        let bytes = STANDARD.decode(key).unwrap_or_default();
        let Ok(key) = bytes.try_into().map(Self) else {
            let message = "The secret key was invalid for the specified algorithm.";
            return Err(invalid(message.to_owned()).hint("the key must be 32 bytes in base64"));
        };
        if key.md5() != md5 {
            let message =
                "The calculated MD5 hash of the key did not match the hash that was provided.";
            return Err(invalid(message.to_owned()));
        }
        Ok(Some(key))
    }
}

impl fmt::Debug for CustomerKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN_KEY)
    }
}

impl CustomerKeyUse {
    /// Checks that a request has a key if and only if the version or upload is encrypted with one.
    ///
    /// # Errors
    /// `InvalidRequest`.
    pub fn check_presence(self, is_needed: bool, key: Option<&CustomerKey>) -> Result<(), S3Error> {
        let message = match (is_needed, key, self) {
            (true, Some(_), _) | (false, None, _) => return Ok(()),
            (false, Some(_), _) => "The encryption parameters are not applicable to this object.",
            (true, None, Self::Version) => {
                "The object was stored using a form of Server Side Encryption. The correct parameters must be \
                 provided to retrieve the object."
            }
            (true, None, Self::Upload) => {
                "The multipart upload initiate requested encryption. Subsequent part requests must include the \
                 appropriate encryption parameters."
            }
        };
        Err(S3Error::with_message(Code::InvalidRequest, message))
    }

    /// Returns the error for a key that differs from the key of the version or upload.
    pub fn wrong_key(self, dialect: Dialect) -> S3Error {
        match self {
            Self::Version => S3Error::with_message(
                dialect.wrong_customer_key(),
                format!("{REQUESTS_MUST} provide the correct secret key."),
            ),
            Self::Upload => S3Error::with_message(
                Code::InvalidRequest,
                "The provided encryption parameters did not match the ones used originally.",
            ),
        }
    }
}

/// Whether a text, such as the policy of a form, contains the name of a header for a key.
pub(crate) fn names_customer_key(text: &[u8]) -> bool {
    split_after_key_name(text).is_some()
}

/// Replaces the keys in the headers (`name:value`) and parameters (`name=value`) of a canonical request or a
/// string to sign.
pub(crate) fn hide_customer_keys(mut text: &[u8]) -> Vec<u8> {
    let mut hidden = Vec::with_capacity(text.len());
    while let Some((head, rest)) = split_after_key_name(text) {
        hidden.extend_from_slice(head);
        text = rest;
        if let Some((&separator @ (b':' | b'='), value)) = rest.split_first() {
            let is_end = |byte: &u8| *byte == b'\n' || (separator == b'=' && *byte == b'&');
            let len = value.iter().position(is_end).unwrap_or(value.len());
            hidden.push(separator);
            hidden.extend_from_slice(HIDDEN_KEY.as_bytes());
            text = value.split_at(len).1;
        }
    }
    hidden.extend_from_slice(text);
    hidden
}

fn split_after_key_name(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut windows = text.windows(KEY_NAME_END.len());
    let start = windows.position(|window| window.eq_ignore_ascii_case(KEY_NAME_END))?;
    Some(text.split_at(start + KEY_NAME_END.len()))
}

fn invalid(message: String) -> S3Error {
    S3Error::with_message(Code::InvalidArgument, message).detail("ArgumentName", ALGORITHM)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_values_of_keys_are_hidden() {
        let [_, key, md5] = CUSTOMER_HEADERS;
        let [_, source, _] = SOURCE_CUSTOMER_HEADERS;
        let parameter = key.to_ascii_uppercase();
        let text = |value: &str| {
            format!(
                "{parameter}={value}&a=b\n{source}:{value}\n{md5}:m\n{key};{md5}\n{key}:{value}"
            )
        };
        let hidden = hide_customer_keys(text("c2VjcmV0=").as_bytes());
        assert_eq!(String::from_utf8(hidden).unwrap(), text("***"));
    }

    #[test]
    fn debug_output_has_no_key() {
        assert_eq!(format!("{:?}", CustomerKey([7; 32])), "***");
    }
}
