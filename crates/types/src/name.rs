//! Names of buckets and objects, chosen by users.

use std::fmt;
use std::sync::Arc;

/// Valid S3 bucket name. Reserved names count as valid, so that a bucket stays accessible if its name becomes
/// reserved later. [`BucketName::check_unreserved`] rejects them when a bucket is created.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BucketName(Arc<str>);

/// Reason why text is not a bucket name, or why a new bucket cannot have the name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BucketNameError {
    /// The name is shorter than 3 or longer than 63 characters.
    #[error("bucket name must have 3 to 63 characters")]
    Length,
    /// The name has a character other than a–z, 0–9, `.` and `-`.
    #[error("bucket name must contain only a-z, 0-9, `.` and `-`")]
    Character,
    /// The name begins or ends with `.` or `-`.
    #[error("bucket name must begin and end with a letter or digit")]
    Edge,
    /// The name contains `..`, `.-` or `-.`.
    #[error("bucket name must not contain `..`, `.-` or `-.`")]
    Dots,
    /// The name is formatted as an IPv4 address.
    #[error("bucket name must not be an IP address")]
    IpAddress,
    /// S3 reserves the prefix or suffix of the name.
    #[error("bucket name has a reserved prefix or suffix")]
    Reserved,
}

impl BucketName {
    const RESERVED_PREFIXES: [&str; 3] = ["xn--", "sthree-", "amzn-s3-demo-"];
    const RESERVED_SUFFIXES: [&str; 5] = ["-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3"];

    /// Parses a name by the rules for general purpose buckets. Reserved names are accepted.
    ///
    /// # Errors
    /// The first violated rule.
    ///
    /// Source: AWS, "General purpose bucket naming rules".
    pub fn parse(text: &str) -> Result<Self, BucketNameError> {
        if !(3..=63).contains(&text.len()) {
            return Err(BucketNameError::Length);
        }
        let allowed = |byte: u8| {
            byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'.' || byte == b'-'
        };
        if !text.bytes().all(allowed) {
            return Err(BucketNameError::Character);
        }
        if text.starts_with(['.', '-']) || text.ends_with(['.', '-']) {
            return Err(BucketNameError::Edge);
        }
        if ["..", ".-", "-."].iter().any(|pair| text.contains(pair)) {
            return Err(BucketNameError::Dots);
        }
        if text.parse::<std::net::Ipv4Addr>().is_ok() {
            return Err(BucketNameError::IpAddress);
        }
        Ok(Self(text.into()))
    }

    /// Rejects a name with a prefix or suffix that S3 reserves. No new bucket may have such a name.
    ///
    /// # Errors
    /// `Reserved`.
    ///
    /// Source: AWS, "General purpose bucket naming rules".
    pub fn check_unreserved(&self) -> Result<(), BucketNameError> {
        let mut prefixes = Self::RESERVED_PREFIXES.iter();
        let mut suffixes = Self::RESERVED_SUFFIXES.iter();
        if prefixes.any(|prefix| self.0.starts_with(prefix))
            || suffixes.any(|suffix| self.0.ends_with(suffix))
        {
            return Err(BucketNameError::Reserved);
        }
        Ok(())
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for BucketName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for BucketName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "bucket {:?}", self.0)
    }
}

/// Object key: 1 to 1,024 bytes of UTF-8. A key is opaque, not a path: `a/../b` is not normalized.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectKey(Arc<str>);

/// Reason why text is not an object key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ObjectKeyError {
    /// The key is empty.
    #[error("object key must not be empty")]
    Empty,
    /// The key is longer than 1,024 bytes.
    #[error("object key must have at most 1024 bytes, not {len}")]
    TooLong {
        /// Length of the key in bytes.
        len: usize,
    },
}

impl ObjectKey {
    /// Maximum length in bytes.
    pub const MAX_LEN: usize = 1024;

    /// Parses an object key.
    ///
    /// # Errors
    /// `text` is empty or longer than 1,024 bytes.
    pub fn parse(text: &str) -> Result<Self, ObjectKeyError> {
        match text.len() {
            0 => Err(ObjectKeyError::Empty),
            1..=Self::MAX_LEN => Ok(Self(text.into())),
            len => Err(ObjectKeyError::TooLong { len }),
        }
    }

    /// Returns the key as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key {:?}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_names_are_checked_by_s3_rules() {
        let good = ["abc", "a.b-c", "my-bucket.2024", "0ab", &"a".repeat(63)];
        for name in good {
            assert!(BucketName::parse(name).is_ok(), "{name}");
        }
        for (name, error) in [
            ("ab", BucketNameError::Length),
            (&"a".repeat(64)[..], BucketNameError::Length),
            ("Abc", BucketNameError::Character),
            ("a_b", BucketNameError::Character),
            ("a/b", BucketNameError::Character),
            ("-ab", BucketNameError::Edge),
            ("ab.", BucketNameError::Edge),
            ("a..b", BucketNameError::Dots),
            ("a.-b", BucketNameError::Dots),
            ("a-.b", BucketNameError::Dots),
            ("192.168.0.1", BucketNameError::IpAddress),
        ] {
            assert_eq!(BucketName::parse(name), Err(error), "{name}");
        }
    }

    #[test]
    fn reserved_names_are_parsed_but_rejected_for_new_buckets() {
        for name in [
            "xn--abc",
            "sthree-abc",
            "amzn-s3-demo-abc",
            "abc-s3alias",
            "abc--ol-s3",
            "abc.mrap",
            "abc--x-s3",
            "abc--table-s3",
        ] {
            let name = BucketName::parse(name).unwrap();
            assert_eq!(name.check_unreserved(), Err(BucketNameError::Reserved));
        }
        for name in ["abc", "s3alias", "my-xn--abc"] {
            let name = BucketName::parse(name).unwrap();
            assert_eq!(name.check_unreserved(), Ok(()));
        }
    }

    #[test]
    fn object_keys_have_1_to_1024_bytes() {
        assert_eq!(ObjectKey::parse(""), Err(ObjectKeyError::Empty));
        assert!(ObjectKey::parse(&"é".repeat(512)).is_ok());
        assert_eq!(
            ObjectKey::parse(&"é".repeat(513)),
            Err(ObjectKeyError::TooLong { len: 1026 })
        );
    }
}
