//! Points in time in policies.

use std::fmt;
use std::str::FromStr;

use cairn_types::time::Timestamp;
use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, date};

/// Point in time in milliseconds since 1970. Can be negative.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment(i64);

const EPOCH: DateTime = date(1970, 1, 1).at(0, 0, 0, 0);
/// Last second of the year 9999. Larger values are rejected.
const MAX_SECONDS: i64 = 253_402_300_799;

impl Moment {
    /// Parses a point in time in one of these formats:
    /// - a W3C date: `2026`, `2026-11`, `2026-11-22` or `2026-11-22T14:15Z`, also with seconds, a fraction,
    ///   or `+01:00` instead of `Z`
    /// - seconds since 1970, except that a number of four digits is a year
    ///
    /// Source: AWS, "IAM JSON policy elements: Condition operators", date operators; W3C, "Date and Time
    /// Formats".
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let is_number = text
            .strip_prefix('-')
            .unwrap_or(text)
            .bytes()
            .all(|byte| byte.is_ascii_digit());
        if is_number && text.len() != 4 {
            return Self::from_seconds(text.parse().ok()?);
        }
        let (date, clock) = match text.split_once('T') {
            Some((date, clock)) => (date, Some(clock)),
            None => (text, None),
        };
        let mut parts = date.split('-');
        let year = digits(parts.next()?, 4)?;
        let month = parts.next().map_or(Some(1), |part| digits(part, 2))?;
        let day = parts.next().map_or(Some(1), |part| digits(part, 2))?;
        let is_complete = date.len() == 10;
        if parts.next().is_some() || (clock.is_some() && !is_complete) {
            return None;
        }
        let midnight = Date::new(year, month, day).ok()?.at(0, 0, 0, 0);
        let clock_ms = clock.map_or(Some(0), parse_clock)?;
        let date_ms = midnight.duration_since(EPOCH).as_secs() * 1000;
        Some(Self(date_ms + clock_ms))
    }

    /// Creates a moment from seconds since 1970. `None` if it is more than `MAX_SECONDS` before or after
    /// 1970.
    pub(crate) fn from_seconds(seconds: i64) -> Option<Self> {
        (-MAX_SECONDS..=MAX_SECONDS)
            .contains(&seconds)
            .then(|| Self(seconds * 1000))
    }
}

impl From<Timestamp> for Moment {
    fn from(time: Timestamp) -> Self {
        Self(i64::try_from(time.as_millis()).unwrap_or(i64::MAX))
    }
}

/// Writes `2026-11-22T14:15:00Z`, with milliseconds unless they are 0. Times after the year 9999 are written
/// as the end of that year.
impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = EPOCH.saturating_add(SignedDuration::from_millis(self.0));
        write!(
            f,
            "{:04}-{:02}-{:02}T{:02}:{:02}:{:02}",
            at.year(),
            at.month(),
            at.day(),
            at.hour(),
            at.minute(),
            at.second()
        )?;
        if at.millisecond() != 0 {
            write!(f, ".{:03}", at.millisecond())?;
        }
        f.write_str("Z")
    }
}

/// Parses `14:15Z`, `14:15:16Z` or `14:15:16.789Z`, also with `+hh:mm` or `-hh:mm` instead of `Z`. Returns
/// the milliseconds since midnight UTC. Because of the offset, the result can be negative or exceed one day.
fn parse_clock(text: &str) -> Option<i64> {
    let (clock, offset_ms) = split_offset(text)?;
    let (clock, fraction) = match clock.split_once('.') {
        Some((clock, fraction)) => (clock, Some(fraction)),
        None => (clock, None),
    };
    let mut parts = clock.split(':');
    let hour: i64 = digits(parts.next()?, 2)?;
    let minute: i64 = digits(parts.next()?, 2)?;
    let second = parts.next().map(|part| digits(part, 2));
    if parts.next().is_some() || (fraction.is_some() && second.is_none()) {
        return None;
    }
    let second = second.unwrap_or(Some(0))?;
    let milli = fraction.map_or(Some(0), parse_fraction)?;
    // A leap second (60) counts as the first second of the next minute.
    if hour > 23 || minute > 59 || second > 60 {
        return None;
    }
    Some(((hour * 60 + minute) * 60 + second) * 1000 + milli - offset_ms)
}

/// Splits a time of day into the local time and its offset from UTC in milliseconds.
fn split_offset(text: &str) -> Option<(&str, i64)> {
    if let Some(clock) = text.strip_suffix('Z') {
        return Some((clock, 0));
    }
    let (clock, offset) = text.split_at(text.rfind(['+', '-'])?);
    let (hours, minutes) = offset.get(1..)?.split_once(':')?;
    let hours: i64 = digits(hours, 2)?;
    let minutes: i64 = digits(minutes, 2)?;
    if hours > 23 || minutes > 59 {
        return None;
    }
    let sign = if offset.starts_with('-') { -1 } else { 1 };
    Some((clock, sign * (hours * 60 + minutes) * 60_000))
}

/// Parses 1 to 9 fraction digits of a second. Returns whole milliseconds, rounded down.
fn parse_fraction(text: &str) -> Option<i64> {
    let is_fraction =
        (1..=9).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    let padded = is_fraction.then(|| format!("{text:0<3}"))?;
    padded.get(..3)?.parse().ok()
}

/// Parses a number with exactly `count` digits.
fn digits<N: FromStr>(text: &str, count: usize) -> Option<N> {
    let matches = text.len() == count && text.bytes().all(|byte| byte.is_ascii_digit());
    matches.then(|| text.parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::proptest;

    const DAY_MS: i64 = 24 * 60 * 60 * 1000;

    #[test]
    fn w3c_dates_and_seconds_are_parsed() {
        for (text, millis) in [
            ("1970", 0),
            ("1970-02", 31 * DAY_MS),
            ("1970-01-02", DAY_MS),
            ("1970-01-01T00:01Z", 60_000),
            ("1970-01-01T00:00:01Z", 1_000),
            ("1970-01-01T00:00:01.5Z", 1_500),
            ("1970-01-01T01:00:00+01:00", 0),
            ("1969-12-31T23:00:00-01:00", 0),
            ("0", 0),
            ("-1", -1_000),
            ("1795356900", 1_795_356_900_000),
            ("2026-11-22T14:15:00Z", 1_795_356_900_000),
            ("2000-02-29", 951_782_400_000),
            // Fractions are rounded down to milliseconds.
            ("1970-01-01T00:00:00.9999Z", 999),
            ("1970-01-01T00:00:00.123456789Z", 123),
            // Offsets can move the time into another day.
            ("1970-01-01T00:00+23:59", -86_340_000),
            ("1970-01-01T00:00-00:00", 0),
            ("9999-12-31T23:59:59-23:59", 253_402_387_139_000),
            // A leap second is accepted in any minute.
            ("1970-01-01T00:00:60Z", 60_000),
            ("9999-12-31T23:59:60Z", 253_402_300_800_000),
            // Years have four digits. The year 0 is valid, and is a leap year.
            ("0000", -62_167_219_200_000),
            ("0000-02-29", -62_162_121_600_000),
            ("9999-12-31T23:59:59.999Z", 253_402_300_799_999),
            ("253402300799", 253_402_300_799_000),
            ("-253402300799", -253_402_300_799_000),
        ] {
            assert_eq!(Moment::parse(text), Some(Moment(millis)), "{text}");
        }
    }

    #[test]
    fn malformed_dates_are_rejected() {
        for bad in [
            "",
            "-",
            "soon",
            "2026-13-01",
            "2026-02-29",
            "1900-02-29",
            "2026-00-10",
            "2026-1-1",
            "2026-01-01T",
            "2026-01-01T10",
            "2026-01-01T10:00",
            "2026-01-01T24:00Z",
            "2026-01T10:00Z",
            "2026-01-01T10:60Z",
            "2026-01-01T10:00:61Z",
            "2026-01-01T10:00:00.Z",
            "2026-01-01T10:00.5Z",
            "2026-01-01T10:00:00+1",
            "2026-01-01T10:00:00+24:00",
            "2026-01-01-01",
            "253402300800",
            "-253402300800",
            "99999999999999",
            "10000-01-01",
            "+2026-01-01",
            "2026-01-01t10:00Z",
            "2026-01-01T10:00z",
            "2026-01-01 10:00Z",
            "2026-01-01T10Z",
            "2026-01-01T1000Z",
            "2026-01-01T10:00:00,5Z",
            "2026-01-01T10:00:00.1234567890Z",
            "2026-01-01T10:00+0100",
            "2026-01-01T10:00+01",
            "2026-01-01T10:00+01:60",
            "2026-001",
            "2026-W01-1",
            "2026-01-01T10:00:00é",
            "20é6",
        ] {
            assert_eq!(Moment::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn years_beyond_four_digits_are_displayed_as_the_end_of_9999() {
        let end = "9999-12-31T23:59:59.999Z";
        for millis in [253_402_300_799_999, 253_402_300_800_000, i64::MAX] {
            assert_eq!(Moment(millis).to_string(), end);
        }
    }

    proptest! {
        #[test]
        fn moment_round_trips_through_text(
            millis in -62_167_219_200_000_i64..=253_402_300_799_999,
        ) {
            let moment = Moment(millis);
            assert_eq!(Moment::parse(&moment.to_string()), Some(moment), "{moment}");
        }

        #[test]
        fn parsing_random_text_does_not_panic(text in "[-+0-9T:.Zé]{0,30}") {
            let _ = Moment::parse(&text);
        }
    }
}
