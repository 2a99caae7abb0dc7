//! Keys that clients send with their requests (SSE-C). No error and no debug output contains such a key.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderMap;
use md5::{Digest, Md5};

use super::{AES256, ALGORITHM, CUSTOMER_HEADERS, SOURCE_CUSTOMER_HEADERS};
use crate::auth::redact::HIDDEN;
use crate::code::Code;
use crate::dialect::Dialect;
use crate::error::S3Error;
use crate::input::header_text;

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
        Self::parse_headers(headers, CUSTOMER_HEADERS, invalid_key)
    }

    /// Like `parse`, but a key of another length that matches its MD5 counts as the wrong key for the version.
    pub(crate) fn parse_for_read(
        headers: &HeaderMap,
        dialect: Dialect,
    ) -> Result<Option<Self>, S3Error> {
        Self::parse_headers(headers, CUSTOMER_HEADERS, || {
            CustomerKeyUse::Version.wrong_key(dialect)
        })
    }

    /// Parses the key for the source of a copy.
    pub(crate) fn parse_source(headers: &HeaderMap) -> Result<Option<Self>, S3Error> {
        Self::parse_headers(headers, SOURCE_CUSTOMER_HEADERS, invalid_key)
    }

    /// Returns the error for a key that was sent without TLS.
    pub fn insecure_connection() -> S3Error {
        invalid(format!("{REQUESTS_MUST} be made over a secure connection.")).hint(
            "use HTTPS: set s3.tls_certificate_file, or name the proxy in s3.trusted_proxies; \
             on a trusted network, set s3.allow_sse_c_without_tls",
        )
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
        wrong_len: impl FnOnce() -> S3Error,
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
            // A long value may be a key in the wrong header.
            let shown = if algorithm.len() < 32 {
                algorithm.as_str()
            } else {
                HIDDEN
            };
            return Err(error
                .detail("ArgumentName", ALGORITHM)
                .detail("ArgumentValue", shown));
        }
        let bytes = STANDARD.decode(key).unwrap_or_default();
        let is_intact = STANDARD.encode(Md5::digest(&bytes)) == md5;
        let Ok(key) = bytes.try_into().map(Self) else {
            return Err(if is_intact {
                wrong_len()
            } else {
                invalid_key()
            });
        };
        if !is_intact {
            let message =
                "The calculated MD5 hash of the key did not match the hash that was provided.";
            return Err(invalid(message.to_owned()));
        }
        Ok(Some(key))
    }
}

impl fmt::Debug for CustomerKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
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
            (false, Some(_), Self::Version) => {
                "The encryption parameters are not applicable to this object."
            }
            (true, None, Self::Version) => {
                "The object was stored using a form of Server Side Encryption. The correct parameters must be \
                 provided to retrieve the object."
            }
            (_, _, Self::Upload) => {
                "The multipart upload initiate requested encryption. Subsequent part requests must include the \
                 appropriate encryption parameters."
            }
        };
        Err(S3Error::invalid_request(message))
    }

    /// Returns the error for a key that differs from the key of the version or upload.
    pub fn wrong_key(self, dialect: Dialect) -> S3Error {
        match self {
            Self::Version => S3Error::with_message(
                dialect.wrong_customer_key(),
                format!("{REQUESTS_MUST} provide the correct secret key."),
            ),
            Self::Upload => S3Error::invalid_request(
                "The provided encryption parameters did not match the ones used originally.",
            ),
        }
    }
}

fn invalid_key() -> S3Error {
    let message = "The secret key was invalid for the specified algorithm.";
    invalid(message.to_owned()).hint("the key must be 32 bytes in base64")
}

fn invalid(message: String) -> S3Error {
    S3Error::with_message(Code::InvalidArgument, message).detail("ArgumentName", ALGORITHM)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_has_no_key() {
        assert_eq!(format!("{:?}", CustomerKey([7; 32])), "***");
    }
}
