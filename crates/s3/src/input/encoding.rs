//! Encoding of keys in listings (`encoding-type`).

use super::request::Request;
use crate::error::S3Error;
use crate::uri;

/// Encoding of keys, prefixes and markers in a response.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum KeyEncoding {
    /// Unencoded.
    #[default]
    Plain,
    /// Percent-encoded, except for slashes.
    Url {
        /// Encoding of a space: `+` or `%20`.
        space: &'static str,
    },
}

impl KeyEncoding {
    /// Parses the requested encoding.
    ///
    /// # Errors
    /// `InvalidArgument` for an unknown encoding.
    pub(super) fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        match request.query().get("encoding-type") {
            None => Ok(Self::Plain),
            Some("") if request.dialect().accepts_empty_encoding_type() => Ok(Self::Plain),
            Some(kind) if kind.eq_ignore_ascii_case("url") => Ok(Self::Url {
                space: request.dialect().space_in_encoded_keys(),
            }),
            Some(other) => Err(S3Error::invalid_argument(
                "encoding-type",
                other,
                "Invalid Encoding Method specified in Request",
            )),
        }
    }

    /// Encodes a key.
    pub(crate) fn text(self, key: &str) -> String {
        match self {
            Self::Plain => key.to_owned(),
            Self::Url { space } if space == "%20" || !key.contains(' ') => uri::encode_path(key),
            // A percent sign in the key is encoded as %25, so every %20 in the result stands for a space.
            Self::Url { space } => uri::encode_path(key).replace("%20", space),
        }
    }

    /// Returns the value of `EncodingType` in the response.
    pub(crate) const fn name(self) -> Option<&'static str> {
        match self {
            Self::Plain => None,
            Self::Url { .. } => Some("url"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_spaces_use_the_encoding_of_the_dialect() {
        let key = "a b/%20+é";
        let of = |space| KeyEncoding::Url { space }.text(key);
        assert_eq!(of("+"), "a+b/%2520%2B%C3%A9");
        assert_eq!(of("%20"), "a%20b/%2520%2B%C3%A9");
        assert_eq!(KeyEncoding::Plain.text(key), key);
    }
}
