//! Sizes, counts, times and names as people read them.
//!
//! Templates pass arguments by references of any depth, so the functions are generic over [`Number`] and
//! [`Time`].

use std::fmt::Display;

use cairn_admin_api::printable;
pub(crate) use cairn_admin_api::printable::name;
use cairn_s3::date::format_iso8601_seconds;
use cairn_types::time::Timestamp;

use crate::text;

/// Unsigned integer, or a reference to one.
pub(crate) trait Number: Copy {
    fn widen(self) -> u64;
}

impl Number for u64 {
    fn widen(self) -> u64 {
        self
    }
}

impl Number for u32 {
    fn widen(self) -> u64 {
        self.into()
    }
}

impl Number for usize {
    fn widen(self) -> u64 {
        self as u64
    }
}

impl<T: Number> Number for &T {
    fn widen(self) -> u64 {
        (*self).widen()
    }
}

/// Point in time, or a reference to one.
pub(crate) trait Time: Copy {
    fn timestamp(self) -> Timestamp;
}

impl Time for Timestamp {
    fn timestamp(self) -> Timestamp {
        self
    }
}

impl<T: Time> Time for &T {
    fn timestamp(self) -> Timestamp {
        (*self).timestamp()
    }
}

/// Formats a number with separators: `12,345`.
pub(crate) fn count(number: impl Number) -> String {
    match number.widen() {
        small @ ..1000 => small.to_string(),
        large => format!("{},{:03}", count(large / 1000), large % 1000),
    }
}

/// Formats bytes in the largest binary unit, rounded to one decimal: `1.5 MiB`.
pub(crate) fn size(bytes: impl Number) -> String {
    let bytes = u128::from(bytes.widen());
    let units = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"].into_iter();
    let fitting = units.zip(1..).find_map(|(unit, power)| {
        let unit_bytes = 1024_u128.pow(power);
        let tenths = (bytes * 10 + unit_bytes / 2) / unit_bytes;
        (tenths < 10_240).then_some((tenths, unit))
    });
    match fitting {
        Some((tenths, unit)) if bytes >= 1024 => format!("{}.{} {unit}", tenths / 10, tenths % 10),
        _ => format!("{bytes} B"),
    }
}

/// Formats bytes both rounded and exactly: `1.5 MiB (1,572,864 bytes)`.
pub(crate) fn exact_size(bytes: impl Number) -> String {
    match bytes.widen() {
        small @ ..1024 => text::units::bytes(small),
        large => format!("{} ({})", size(large), text::units::bytes(large)),
    }
}

/// Returns a share in hundredths, rounded down so that only the whole is 100. A share of nothing is 0.
pub(crate) fn hundredths(part: impl Number, whole: impl Number) -> u128 {
    (u128::from(part.widen()) * 100)
        .checked_div(whole.widen().into())
        .unwrap_or(0)
}

/// Formats a share: `42%`.
pub(crate) fn percent(part: impl Number, whole: impl Number) -> String {
    format!("{}%", hundredths(part, whole))
}

/// Formats seconds in one unit, rounded: `3 hours`.
pub(crate) fn duration(seconds: impl Number) -> String {
    const MINUTE: u64 = 60;
    const HOUR: u64 = 60 * MINUTE;
    const DAY: u64 = 24 * HOUR;
    const WEEK: u64 = 7 * DAY;
    const YEAR: u64 = 365 * DAY;

    let seconds = seconds.widen();
    let rounded = |unit: u64| seconds.saturating_add(unit / 2) / unit;
    // Below two units, rounding would be off by up to a third.
    let fits = |unit: u64| seconds == unit || seconds >= 2 * unit;
    if fits(YEAR) {
        text::units::years(rounded(YEAR))
    } else if seconds >= 5 * WEEK {
        text::units::weeks(rounded(WEEK))
    } else if fits(DAY) {
        text::units::days(rounded(DAY))
    } else if fits(HOUR) {
        text::units::hours(rounded(HOUR))
    } else if fits(MINUTE) {
        text::units::minutes(rounded(MINUTE))
    } else {
        text::units::seconds(seconds)
    }
}

/// Formats a time for programs: `2026-12-27T18:56:09.000Z`.
pub(crate) fn iso_time(time: impl Time) -> String {
    format_iso8601_seconds(time.timestamp())
}

/// Formats a time for people: `2026-12-27 18:56 UTC`. Pages use `ui::time`, which the browser shows in its own zone.
pub(crate) fn time(time: impl Time) -> String {
    let exact = exact_time(time);
    let (minutes, _) = exact.rsplit_once(':').unwrap_or_default();
    format!("{minutes} UTC")
}

/// Formats a time with seconds: `2026-12-27 18:56:09 UTC`.
pub(crate) fn exact_time(time: impl Time) -> String {
    iso_time(time).replace('T', " ").replace(".000Z", " UTC")
}

/// Returns a value if a page would not show it exactly.
pub(crate) fn exact(value: impl Display) -> Option<String> {
    Some(value.to_string()).filter(|text| printable::text(text) != *text)
}

#[cfg(test)]
mod tests {
    use super::{Timestamp, count, duration, exact_size, exact_time, name, percent, size, time};

    #[test]
    fn sizes_round_into_the_next_unit() {
        for (bytes, shown) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1024, "1.0 KiB"),
            ((1 << 20) - 1, "1.0 MiB"),
            (3 << 29, "1.5 GiB"),
            (u64::MAX, "16.0 EiB"),
        ] {
            assert_eq!(size(bytes), shown);
        }
        assert_eq!(exact_size(1_u64), "1 byte");
        assert_eq!(exact_size(1_572_864_u64), "1.5 MiB (1,572,864 bytes)");
    }

    #[test]
    fn counts_keep_inner_zeros() {
        assert_eq!(count(999_u32), "999");
        assert_eq!(count(1_000_020_u32), "1,000,020");
    }

    #[test]
    fn only_the_whole_is_100_percent() {
        assert_eq!(percent(u64::MAX - 1, u64::MAX), "99%");
        assert_eq!(percent(7_u64, 7_u64), "100%");
        assert_eq!(percent(0_u64, 0_u64), "0%");
    }

    #[test]
    fn durations_use_a_unit_that_rounding_does_not_distort() {
        for (seconds, shown) in [
            (0_u64, "0 seconds"),
            (90, "90 seconds"),
            (3600, "1 hour"),
            (5400, "90 minutes"),
            (7 * 86_400, "7 days"),
            (69 * 86_400, "10 weeks"),
            (1000 * 86_400, "3 years"),
        ] {
            assert_eq!(duration(seconds), shown);
        }
    }

    #[test]
    fn times_name_their_zone_and_only_exact_ones_have_seconds() {
        let moment = Timestamp::from_millis(1_798_397_769_120);
        assert_eq!(time(moment), "2026-12-27 18:56 UTC");
        assert_eq!(exact_time(moment), "2026-12-27 18:56:09 UTC");
    }

    #[test]
    fn invisible_characters_become_marks() {
        assert_eq!(name("a\u{202e}fdp.exe"), "a⟨U+202E⟩fdp.exe");
        assert_eq!(name("a\nb\u{200b}c d "), "a⟨U+000A⟩b⟨U+200B⟩c d⟨U+0020⟩");
        assert_eq!(name("größe 写真 שלום"), "größe 写真 שלום");
    }
}
