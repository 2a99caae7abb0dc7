//! Continuation tokens of listings.
//!
//! A token contains `after`, the name after which the next page starts, and a checksum of this name and the
//! bucket. The checksum detects mistakes, such as a token for another bucket. It is not a signature, and none
//! is needed: a forged token only changes where the listing starts.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cairn_types::checksum::ChecksumAlgorithm;
use cairn_types::name::BucketName;

use crate::checksum::Hasher;
use crate::code::Code;
use crate::error::S3Error;

/// First byte of a token: version of the format.
const VERSION: u8 = 1;
/// Maximum length of a token in bytes. The token for the longest possible key is shorter than this.
const TEXT_LIMIT: usize = 2048;

/// Returns the token for the page that starts after the name `after`. `bucket` is the bucket whose objects
/// are listed, or `None` in a listing of buckets.
pub fn encode(bucket: Option<&BucketName>, after: &str) -> String {
    let mut bytes = vec![VERSION];
    bytes.extend_from_slice(&check(bucket, after));
    bytes.extend_from_slice(after.as_bytes());
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Decodes a token and returns the name after which the next page starts.
///
/// # Errors
/// `InvalidArgument` if `token` is malformed or belongs to another listing.
pub fn decode(bucket: Option<&BucketName>, token: &str) -> Result<String, S3Error> {
    let incorrect = || {
        S3Error::with_message(
            Code::InvalidArgument,
            "The continuation token provided is incorrect",
        )
        .detail("ArgumentName", "continuation-token")
    };
    if token.len() > TEXT_LIMIT {
        return Err(incorrect());
    }
    let bytes = URL_SAFE_NO_PAD.decode(token).map_err(|_| incorrect())?;
    let (version, rest) = bytes.split_first().ok_or_else(incorrect)?;
    let (found, after) = rest.split_at_checked(4).ok_or_else(incorrect)?;
    let after = std::str::from_utf8(after).map_err(|_| incorrect())?;
    if *version == VERSION && found == check(bucket, after) {
        Ok(after.to_owned())
    } else {
        Err(incorrect())
    }
}

fn check(bucket: Option<&BucketName>, after: &str) -> Vec<u8> {
    let mut hasher = Hasher::new(ChecksumAlgorithm::Crc32c);
    hasher.update(bucket.map_or("", BucketName::as_str).as_bytes());
    hasher.update(b"/");
    hasher.update(after.as_bytes());
    hasher.finish().value().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::code::Code;
    use proptest::prelude::{any, proptest};

    #[test]
    fn malformed_tokens_and_tokens_of_other_listings_are_rejected() {
        let bucket = BucketName::parse("bucket").unwrap();
        let other = BucketName::parse("other").unwrap();
        let token = encode(Some(&bucket), "key");
        assert_eq!(decode(Some(&bucket), &token).unwrap(), "key");
        assert!(decode(Some(&other), &token).is_err());
        assert!(decode(None, &token).is_err());
        for bad in [
            "",
            "x",
            "AAAA",
            "key",
            "a b",
            "🙂",
            &token[1..],
            &"A".repeat(1 << 20),
        ] {
            let error = decode(Some(&bucket), bad).unwrap_err();
            assert_eq!(error.code(), Code::InvalidArgument);
        }
    }

    proptest! {
        #[test]
        fn encoded_tokens_decode_to_the_same_key(after in any::<String>()) {
            let short = after.chars().take(250).collect::<String>();
            assert_eq!(decode(None, &encode(None, &short)).unwrap(), short);
        }
    }
}
