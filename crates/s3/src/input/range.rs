//! Byte ranges.

use crate::code::Code;
use crate::error::S3Error;

/// Requested range, not yet compared with the length of the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RangeSpec {
    /// Offsets of the first and the last byte, both inclusive. Without a last byte, the range extends to the
    /// end of the object.
    From(u64, Option<u64>),
    /// Suffix range: this many bytes at the end of the object.
    Last(u64),
}

/// Non-empty range that lies inside an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ByteRange {
    /// Offset of the first byte.
    pub start: u64,
    /// Length in bytes, at least 1.
    pub len: u64,
}

impl RangeSpec {
    /// Parses a `Range` header. Numbers that do not fit into 64 bits become `u64::MAX`.
    ///
    /// Returns `None` for other units, several ranges and malformed values. The header must then be ignored,
    /// and the whole object returned.
    ///
    /// Source: RFC 9110, 14.2; S3 returns the whole object for several ranges.
    pub fn parse(header: &str) -> Option<Self> {
        let (unit, range) = header.split_once('=')?;
        if !unit.trim().eq_ignore_ascii_case("bytes") {
            return None;
        }
        let (first, last) = range.trim().split_once('-')?;
        match (first, last) {
            ("", last) => Some(Self::Last(number(last)?)),
            (first, "") => Some(Self::From(number(first)?, None)),
            (first, last) => {
                let first = number(first)?;
                let last = number(last)?;
                (first <= last).then_some(Self::From(first, Some(last)))
            }
        }
    }

    /// Returns the range inside an object of `len` bytes, or `None` if they do not overlap.
    pub const fn resolve(self, len: u64) -> Option<ByteRange> {
        let (start, end) = match self {
            // `last` is below `len`, so `last + 1` does not overflow.
            Self::From(first, Some(last)) if last < len => (first, last + 1),
            Self::From(first, _) => (first, len),
            Self::Last(count) => (len.saturating_sub(count), len),
        };
        if start < end {
            Some(ByteRange {
                start,
                len: end - start,
            })
        } else {
            None
        }
    }
}

impl ByteRange {
    /// Returns the value of `Content-Range` for this range of an object of `object_len` bytes.
    pub fn content_range(self, object_len: u64) -> String {
        let last = self.start.saturating_add(self.len).saturating_sub(1);
        format!("bytes {}-{last}/{object_len}", self.start)
    }
}

/// Creates the error for a range outside the object.
pub(super) fn unsatisfiable(requested: &str, len: u64) -> S3Error {
    S3Error::new(Code::InvalidRange)
        .detail("RangeRequested", requested)
        .detail("ActualObjectSize", len.to_string())
}

fn number(text: &str) -> Option<u64> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some(text.parse().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::{any, proptest};

    #[test]
    fn range_headers_are_parsed_as_in_rfc_9110() {
        for (text, expected) in [
            ("bytes=0-0", Some(RangeSpec::From(0, Some(0)))),
            ("Bytes = 5-", Some(RangeSpec::From(5, None))),
            ("bytes=-7", Some(RangeSpec::Last(7))),
            ("bytes=-0", Some(RangeSpec::Last(0))),
            (
                "bytes=1-99999999999999999999",
                Some(RangeSpec::From(1, Some(u64::MAX))),
            ),
            ("bytes=5-2", None),
            ("bytes=0-1,3-4", None),
            ("bytes=", None),
            ("bytes=-", None),
            ("bytes=a-b", None),
            ("bytes=+1-2", None),
            ("items=0-1", None),
            ("0-1", None),
            ("", None),
        ] {
            assert_eq!(RangeSpec::parse(text), expected, "{text}");
        }
    }

    #[test]
    fn empty_object_satisfies_no_range() {
        for spec in [
            RangeSpec::From(0, None),
            RangeSpec::From(0, Some(0)),
            RangeSpec::Last(1),
        ] {
            assert_eq!(spec.resolve(0), None);
        }
        let huge = RangeSpec::From(u64::MAX, Some(u64::MAX));
        assert_eq!(huge.resolve(u64::MAX), None);
        let last = RangeSpec::From(u64::MAX - 1, None).resolve(u64::MAX);
        let last = last.unwrap();
        assert_eq!((last.start, last.len), (u64::MAX - 1, 1));
        assert_eq!(
            last.content_range(u64::MAX),
            format!("bytes {0}-{0}/{1}", u64::MAX - 1, u64::MAX)
        );
    }

    /// Returns the offsets of all bytes in a range, by testing each byte.
    fn brute_force(spec: RangeSpec, len: u64) -> Vec<u64> {
        let bytes = (0..len).filter(|byte| match spec {
            RangeSpec::From(first, last) => *byte >= first && last.is_none_or(|last| *byte <= last),
            RangeSpec::Last(count) => byte + count >= len,
        });
        bytes.collect()
    }

    proptest! {
        #[test]
        fn resolved_range_matches_brute_force(
            first in 0..40u64, more in 0..40u64, len in 0..40u64, open in any::<bool>(), last in any::<bool>(),
        ) {
            let spec = match (last, open) {
                (true, _) => RangeSpec::Last(first),
                (false, true) => RangeSpec::From(first, None),
                (false, false) => RangeSpec::From(first, Some(first + more)),
            };
            let resolved = spec.resolve(len);
            let bytes: Vec<u64> = resolved
                .map_or_default(|range| (range.start..range.start + range.len).collect());
            assert_eq!(bytes, brute_force(spec, len));
        }
    }
}
