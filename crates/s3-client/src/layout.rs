//! Byte ranges of the parts of an object, within the limits of S3.

use std::ops::Range;

/// Highest part number, and so the maximum number of parts of an object.
pub const PARTS_MAX: u16 = 10_000;

/// Maximum length in bytes of a part, and of an object that one request stores or copies.
pub const PART_LEN_MAX: u64 = 5 << 30;

/// Minimum length in bytes of every part but the last.
const PART_LEN_MIN: u64 = 5 << 20;

/// Length in bytes of even parts, unless the object would then need more than `PARTS_MAX`.
const EVEN_PART_LEN: u64 = 64 << 20;

/// Place of one part in its object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartRange {
    /// From 1 to [`PARTS_MAX`]. The numbers of an object's parts may have gaps.
    pub number: u16,
    /// Offsets in the object. Only the last part can be empty.
    pub range: Range<u64>,
}

/// All parts of an object in order, without gaps between their ranges. An upload with these parts can be completed.
///
/// The ETag and a composite checksum depend on the layout, so a copy keeps them only with its source's layout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartLayout(Vec<PartRange>);

impl PartLayout {
    /// Converts the numbers and lengths that a server reports for an object of `count` parts and `len` bytes. Returns
    /// `None` unless they add up to that object and are within the limits of S3.
    pub fn of_lengths(
        lengths: impl IntoIterator<Item = (u16, u64)>,
        count: usize,
        len: u64,
    ) -> Option<Self> {
        let mut parts = Vec::new();
        let mut end = 0;
        for (number, part_len) in lengths {
            let is_last = parts.len() + 1 >= count;
            if part_len > PART_LEN_MAX || (!is_last && part_len < PART_LEN_MIN) {
                return None;
            }
            let range = end..end + part_len;
            end = range.end;
            parts.push(PartRange { number, range });
        }
        (parts.len() == count && end == len).then_some(Self(parts))
    }

    /// Divides `len` bytes into parts of equal length and a shorter last one, for an object whose own parts are unknown.
    /// An empty object gets one empty part.
    pub fn even(len: u64) -> Self {
        let mut parts = Vec::new();
        let mut start = 0;
        for number in 1..=PARTS_MAX {
            let part = PartRange::even(number, start, len);
            start = part.range.end;
            parts.push(part);
            if start == len {
                break;
            }
        }
        Self(parts)
    }
}

impl IntoIterator for PartLayout {
    type Item = PartRange;
    type IntoIter = std::vec::IntoIter<PartRange>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl PartRange {
    /// Returns the part at `start` if the rest of an object of `len` bytes is divided evenly. The part is long enough
    /// for the numbers from `number` on to suffice.
    pub(crate) fn even(number: u16, start: u64, len: u64) -> Self {
        let left = len.saturating_sub(start);
        let numbers_left = PARTS_MAX.saturating_sub(number) + 1;
        let part_len = EVEN_PART_LEN
            .max(len.div_ceil(PARTS_MAX.into()))
            .max(left.div_ceil(numbers_left.into()));
        Self {
            number,
            range: start..start + part_len.min(left),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn spans(layout: PartLayout) -> Vec<(u16, Range<u64>)> {
        let parts = layout.into_iter();
        parts.map(|part| (part.number, part.range)).collect()
    }

    #[test]
    fn reported_parts_keep_their_numbers_and_an_empty_last_part() {
        let layout = PartLayout::of_lengths([(2, 5 * MIB), (7, 0)], 2, 5 * MIB);
        let expected = [(2, 0..5 * MIB), (7, 5 * MIB..5 * MIB)];
        assert_eq!(spans(layout.unwrap()), expected);
    }

    #[test]
    fn reported_parts_must_form_a_valid_upload_of_the_object() {
        let too_long = PART_LEN_MAX + 1;
        for (lengths, count, len) in [
            (vec![5 * MIB, 1], 3, 5 * MIB + 1),
            (vec![5 * MIB, 1], 1, 5 * MIB + 1),
            (vec![5 * MIB, 1], 2, 5 * MIB),
            (vec![5 * MIB - 1, 1], 2, 5 * MIB),
            (vec![too_long], 1, too_long),
        ] {
            let layout = PartLayout::of_lengths((1..).zip(lengths.clone()), count, len);
            assert_eq!(layout, None, "{lengths:?}");
        }
    }

    #[test]
    fn even_parts_cover_any_object() {
        assert_eq!(spans(PartLayout::even(0)), [(1, 0..0)]);
        assert_eq!(spans(PartLayout::even(64 * MIB)), [(1, 0..64 * MIB)]);
        let expected = [(1, 0..64 * MIB), (2, 64 * MIB..65 * MIB)];
        assert_eq!(spans(PartLayout::even(65 * MIB)), expected);
        let largest = spans(PartLayout::even(5 << 40));
        let (number, range) = largest.last().unwrap();
        assert_eq!((*number, range.end), (PARTS_MAX, 5 << 40));
    }

    #[test]
    fn even_part_grows_if_few_numbers_are_left() {
        let part = PartRange::even(PARTS_MAX - 1, MIB, 1001 * MIB);
        assert_eq!(part.range, MIB..501 * MIB);
    }
}
