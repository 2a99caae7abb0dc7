//! Exact decimal numbers for the numeric operators of policies.

/// Decimal number with up to nine fraction digits.
///
/// Stored in billionths, because comparisons of binary floating-point numbers would not be exact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Decimal(i128);

const FRACTION_DIGITS: usize = 9;
const BILLIONTHS: i128 = 1_000_000_000;
/// Maximum number of digits before the point: enough for all 64-bit integers, and few enough that the value
/// in billionths fits into 128 bits.
const INTEGER_DIGITS: usize = 20;

impl Decimal {
    /// Parses an optional sign, up to 20 digits, and optionally a point with up to 9 digits.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (is_negative, digits) = match text.strip_prefix('-') {
            Some(digits) => (true, digits),
            None => (false, text.strip_prefix('+').unwrap_or(text)),
        };
        let (integer, fraction) = match digits.split_once('.') {
            Some((integer, fraction)) if !fraction.is_empty() => (integer, fraction),
            Some(_) => return None,
            None => (digits, ""),
        };
        let all_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        if integer.is_empty() || !all_digits(integer) || !all_digits(fraction) {
            return None;
        }
        if integer.len() > INTEGER_DIGITS || fraction.len() > FRACTION_DIGITS {
            return None;
        }
        let integer: i128 = integer.parse().ok()?;
        let fraction: i128 = format!("{fraction:0<FRACTION_DIGITS$}").parse().ok()?;
        let magnitude = integer * BILLIONTHS + fraction;
        Some(Self(if is_negative { -magnitude } else { magnitude }))
    }
}

impl From<i64> for Decimal {
    fn from(number: i64) -> Self {
        Self(i128::from(number) * BILLIONTHS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::{any, proptest};

    #[test]
    fn only_plain_decimal_notation_is_accepted() {
        for good in [
            "0",
            "-0",
            "+1",
            "007",
            "1.5",
            "-1.000000001",
            "18446744073709551615",
        ] {
            assert!(Decimal::parse(good).is_some(), "{good}");
        }
        for bad in [
            "",
            "-",
            ".5",
            "5.",
            "1e3",
            "inf",
            "NaN",
            " 1",
            "0x10",
            "--1",
            "1.0000000001",
            "1_000",
            "100000000000000000000000",
        ] {
            assert_eq!(Decimal::parse(bad), None, "{bad}");
        }
        assert_eq!(Decimal::parse("1.50"), Decimal::parse("1.5"));
        assert_eq!(Decimal::parse("-0"), Decimal::parse("0"));
        assert!(Decimal::parse("-1.5") < Decimal::parse("-1.4"));
    }

    proptest! {
        #[test]
        fn integers_keep_their_order(left in any::<i64>(), right in any::<i64>()) {
            let parsed = |number: i64| Decimal::parse(&number.to_string()).unwrap();
            assert_eq!(parsed(left).cmp(&parsed(right)), left.cmp(&right));
            assert_eq!(parsed(left), Decimal::from(left));
        }
    }
}
