//! Ways to sign and encode a request body, as declared in `x-amz-content-sha256`.

use crate::error::S3Error;

/// Way in which a request body is signed and encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PayloadForm {
    /// Plain body with this SHA-256.
    Signed([u8; 32]),
    /// Plain body without a signed hash.
    Unsigned,
    /// Chunks with one signature each.
    SignedChunks,
    /// Signed chunks followed by signed trailers.
    SignedChunksWithTrailer,
    /// Unsigned chunks followed by unsigned trailers.
    UnsignedChunksWithTrailer,
}

impl PayloadForm {
    /// Parses a value of `x-amz-content-sha256`.
    ///
    /// # Errors
    /// `NotImplemented` for ECDSA, `InvalidRequest` for an empty value, `InvalidArgument` for any other
    /// unknown value.
    pub fn parse(value: &str) -> Result<Self, S3Error> {
        match value {
            "UNSIGNED-PAYLOAD" => Ok(Self::Unsigned),
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" => Ok(Self::SignedChunks),
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER" => Ok(Self::SignedChunksWithTrailer),
            "STREAMING-UNSIGNED-PAYLOAD-TRAILER" => Ok(Self::UnsignedChunksWithTrailer),
            "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD"
            | "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD-TRAILER" => {
                Err(S3Error::unsupported_header("x-amz-content-sha256"))
            }
            digits => {
                let mut sha256 = [0; 32];
                match hex::decode_to_slice(digits, &mut sha256) {
                    Ok(()) => Ok(Self::Signed(sha256)),
                    Err(_) => Err(unknown(value)),
                }
            }
        }
    }

    /// Returns whether the body is aws-chunked.
    pub const fn is_chunked(self) -> bool {
        matches!(
            self,
            Self::SignedChunks | Self::SignedChunksWithTrailer | Self::UnsignedChunksWithTrailer
        )
    }

    /// Returns whether each chunk has a signature.
    pub const fn has_signed_chunks(self) -> bool {
        matches!(self, Self::SignedChunks | Self::SignedChunksWithTrailer)
    }

    /// Returns whether trailers follow the last chunk.
    pub const fn has_trailer(self) -> bool {
        matches!(
            self,
            Self::SignedChunksWithTrailer | Self::UnsignedChunksWithTrailer
        )
    }
}

fn unknown(value: &str) -> S3Error {
    if value.is_empty() {
        return S3Error::invalid_request(
            "Missing required header for this request: x-amz-content-sha256",
        );
    }
    S3Error::invalid_argument(
        "x-amz-content-sha256",
        value,
        "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, STREAMING-UNSIGNED-PAYLOAD-TRAILER, \
         STREAMING-AWS4-HMAC-SHA256-PAYLOAD, STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER, \
         STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD, STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD-TRAILER or a valid sha256 \
         value.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::code::Code;

    #[test]
    fn documented_values_are_parsed_and_others_rejected() {
        let digits = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        assert!(matches!(
            PayloadForm::parse(digits),
            Ok(PayloadForm::Signed(_))
        ));
        for (value, code) in [
            ("", Code::InvalidRequest),
            ("abc", Code::InvalidArgument),
            (&digits[1..], Code::InvalidArgument),
            ("STREAMING-SOMETHING", Code::InvalidArgument),
            ("unsigned-payload", Code::InvalidArgument),
            (
                "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD",
                Code::NotImplemented,
            ),
        ] {
            let error = PayloadForm::parse(value).unwrap_err();
            assert_eq!(error.code(), code, "{value}");
        }
        for (value, signed, trailer) in [
            ("STREAMING-AWS4-HMAC-SHA256-PAYLOAD", true, false),
            ("STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER", true, true),
            ("STREAMING-UNSIGNED-PAYLOAD-TRAILER", false, true),
        ] {
            let form = PayloadForm::parse(value).unwrap();
            assert!(form.is_chunked());
            assert_eq!(form.has_signed_chunks(), signed);
            assert_eq!(form.has_trailer(), trailer);
        }
    }
}
