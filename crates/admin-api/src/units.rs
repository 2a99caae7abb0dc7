//! Sizes, times, counts and names in messages for people.

use std::fmt;

/// Returns a number with its noun: `1 blob`, `2 blobs`.
pub fn counted(count: u64, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

/// Returns a number of blobs in the words of a user: `1 object or part`, `2 objects or parts`.
pub fn objects_or_parts(blobs: u64) -> String {
    let plural = if blobs == 1 { "" } else { "s" };
    format!("{blobs} object{plural} or part{plural}")
}

/// Returns the first few of some names: `a, b, c and 2 more`.
pub fn listed(names: &[String]) -> String {
    match names.split_at_checked(3) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

/// Formats milliseconds since 1970 as a time in UTC, to the second.
#[derive(Debug, Clone, Copy)]
pub struct Time(pub u64);

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = i64::try_from(self.0 / 1000).unwrap_or(i64::MAX);
        let time = jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX);
        write!(f, "{time}")
    }
}

/// Formats a duration in seconds with the largest unit of which it has at least two.
pub struct Seconds(pub u64);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0..120 => write!(f, "{} s", self.0),
            120..7200 => write!(f, "{} min", self.0 / 60),
            7200..172_800 => write!(f, "{} h", self.0 / 3600),
            _ => write!(f, "{} days", self.0 / 86_400),
        }
    }
}

/// Formats a duration in microseconds as milliseconds or seconds: `0.4 ms`, `12 ms`, `5.9 s`.
#[derive(Debug, Clone, Copy)]
pub struct Micros(pub u64);

impl fmt::Display for Micros {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            1..100 => f.write_str("<0.1 ms"),
            time @ ..10_000 => write!(f, "{}.{} ms", time / 1000, time / 100 % 10),
            time @ ..1_000_000 => write!(f, "{} ms", time / 1000),
            time => write!(f, "{}.{} s", time / 1_000_000, time / 100_000 % 10),
        }
    }
}

/// Formats bytes with one decimal and a binary unit.
pub struct Size(pub u64);

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const UNITS: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
        if self.0 < 1024 {
            return write!(f, "{} B", self.0);
        }
        // Counts tenths of the unit, so that no floating point is needed.
        let mut tenths = u128::from(self.0) * 10;
        let mut unit = "B";
        for name in UNITS {
            if tenths < 10_240 {
                break;
            }
            tenths /= 1024;
            unit = name;
        }
        write!(f, "{}.{} {unit}", tenths / 10, tenths % 10)
    }
}

/// Estimated number, shown with two significant digits and rounded down: `340,000`, `1.2 million`.
#[derive(Debug, Clone, Copy)]
pub struct Roughly(pub u64);

impl fmt::Display for Roughly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let step = 10_u64.pow(self.0.max(10).ilog10() - 1);
        let number = self.0 / step * step;
        let (unit, word) = match number {
            ..1_000 => return write!(f, "{number}"),
            1_000..1_000_000 => return write!(f, "{},{:03}", number / 1000, number % 1000),
            1_000_000..1_000_000_000 => (1_000_000, "million"),
            _ => (1_000_000_000, "billion"),
        };
        match number % unit / (unit / 10) {
            0 => write!(f, "{} {word}", number / unit),
            tenths => write!(f, "{}.{tenths} {word}", number / unit),
        }
    }
}

/// Formats milliseconds as seconds, minutes or hours.
pub fn span(millis: u64) -> String {
    match millis / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3_600),
    }
}

/// Returns a sort key that orders numbered names by number: `meta-10` after `meta-9`.
pub fn name_order(name: &str) -> (usize, String) {
    (name.len(), name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimates_have_two_digits() {
        for (number, text) in [
            (0, "0"),
            (99, "99"),
            (999, "990"),
            (1_099, "1,000"),
            (349_999, "340,000"),
            (1_299_999, "1.2 million"),
            (45_600_000, "45 million"),
            (3_000_000_000, "3 billion"),
        ] {
            assert_eq!(Roughly(number).to_string(), text);
        }
    }

    #[test]
    fn sizes_have_binary_units() {
        for (bytes, text) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1024, "1.0 KiB"),
            (1536, "1.5 KiB"),
            (1 << 30, "1.0 GiB"),
            (u64::MAX, "15.9 EiB"),
        ] {
            assert_eq!(Size(bytes).to_string(), text);
        }
    }
}
