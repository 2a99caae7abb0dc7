//! Condition operators.

use std::cmp::Ordering;

use super::names;

/// Comparison between a value of the request and a value of the policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    StringEquals,
    StringEqualsIgnoreCase,
    StringLike,
    Numeric(Relation),
    Date(Relation),
    Bool,
    Binary,
    IpAddress,
    /// `ArnEquals` and `ArnLike`, which are equivalent.
    Arn,
    Null,
}

/// Relation of the request's value to the policy's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    Equals,
    Less,
    LessEquals,
    Greater,
    GreaterEquals,
}

/// Treatment of condition keys with several values or none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quantifier {
    /// No quantifier: one value is expected.
    Single,
    /// `ForAllValues:`: all values must match. A key without values matches.
    All,
    /// `ForAnyValue:`: at least one value must match.
    Any,
}

/// Condition operator with its optional quantifier and `IfExists` suffix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Operator {
    pub(super) name: &'static str,
    pub(super) comparison: Comparison,
    /// Whether the result of the comparison is inverted, as in `StringNotEquals`.
    pub(super) is_negated: bool,
    /// Whether the operator has the suffix `IfExists`, which makes the condition hold if the key is absent.
    pub(super) if_exists: bool,
    pub(super) quantifier: Quantifier,
}

/// Name of each operator, with its comparison and whether it is negated.
///
/// Source: AWS, "IAM JSON policy elements: Condition operators".
const OPERATORS: &[(&str, Comparison, bool)] = &[
    ("StringEquals", Comparison::StringEquals, false),
    ("StringNotEquals", Comparison::StringEquals, true),
    (
        "StringEqualsIgnoreCase",
        Comparison::StringEqualsIgnoreCase,
        false,
    ),
    (
        "StringNotEqualsIgnoreCase",
        Comparison::StringEqualsIgnoreCase,
        true,
    ),
    ("StringLike", Comparison::StringLike, false),
    ("StringNotLike", Comparison::StringLike, true),
    (
        "NumericEquals",
        Comparison::Numeric(Relation::Equals),
        false,
    ),
    (
        "NumericNotEquals",
        Comparison::Numeric(Relation::Equals),
        true,
    ),
    (
        "NumericLessThan",
        Comparison::Numeric(Relation::Less),
        false,
    ),
    (
        "NumericLessThanEquals",
        Comparison::Numeric(Relation::LessEquals),
        false,
    ),
    (
        "NumericGreaterThan",
        Comparison::Numeric(Relation::Greater),
        false,
    ),
    (
        "NumericGreaterThanEquals",
        Comparison::Numeric(Relation::GreaterEquals),
        false,
    ),
    ("DateEquals", Comparison::Date(Relation::Equals), false),
    ("DateNotEquals", Comparison::Date(Relation::Equals), true),
    ("DateLessThan", Comparison::Date(Relation::Less), false),
    (
        "DateLessThanEquals",
        Comparison::Date(Relation::LessEquals),
        false,
    ),
    (
        "DateGreaterThan",
        Comparison::Date(Relation::Greater),
        false,
    ),
    (
        "DateGreaterThanEquals",
        Comparison::Date(Relation::GreaterEquals),
        false,
    ),
    ("Bool", Comparison::Bool, false),
    ("BinaryEquals", Comparison::Binary, false),
    ("IpAddress", Comparison::IpAddress, false),
    ("NotIpAddress", Comparison::IpAddress, true),
    ("ArnEquals", Comparison::Arn, false),
    ("ArnNotEquals", Comparison::Arn, true),
    ("ArnLike", Comparison::Arn, false),
    ("ArnNotLike", Comparison::Arn, true),
    ("Null", Comparison::Null, false),
];

impl Comparison {
    /// Returns the form of the values in a policy, as a part of a message.
    pub(super) const fn form(self) -> &'static str {
        match self {
            Self::StringEquals | Self::StringEqualsIgnoreCase | Self::StringLike | Self::Arn => {
                "a text in quotes, or a list of texts"
            }
            Self::Numeric(_) => "a number such as 10 or 1.2",
            Self::Date(_) => "a time such as 2030-01-31T12:00:00Z, or a date such as 2030-01-31",
            Self::Bool | Self::Null => "true or false",
            Self::Binary => "a text in base64",
            Self::IpAddress => "an address such as 192.0.2.7, or a range such as 192.0.2.0/24",
        }
    }
}

impl Operator {
    /// Returns advice for a name that [`Self::parse`] rejects.
    pub(super) fn advice(written: &str) -> String {
        let suffixed = written.rsplit(':').next().unwrap_or_default();
        let base = suffixed.strip_suffix("IfExists").unwrap_or(suffixed);
        match names::closest(base, OPERATORS.iter().map(|(name, ..)| *name)) {
            Some(meant) if meant != base => format!("Did you mean {meant}?"),
            _ => "An operator is a name such as StringEquals, Bool or IpAddress. Except for Null, it may begin \
                  with ForAllValues: or ForAnyValue:, and end with IfExists"
                .to_owned(),
        }
    }

    /// Parses an operator, such as `StringEquals` or `ForAnyValue:StringLikeIfExists`. `Null` accepts neither
    /// a quantifier nor `IfExists`.
    pub(super) fn parse(written: &str) -> Option<Self> {
        let (quantifier, suffixed) = match written.split_once(':') {
            Some(("ForAllValues", name)) => (Quantifier::All, name),
            Some(("ForAnyValue", name)) => (Quantifier::Any, name),
            Some(_) => return None,
            None => (Quantifier::Single, written),
        };
        let (base, if_exists) = match suffixed.strip_suffix("IfExists") {
            Some(base) => (base, true),
            None => (suffixed, false),
        };
        let (name, comparison, is_negated) = *OPERATORS.iter().find(|(name, ..)| *name == base)?;
        if comparison == Comparison::Null && (if_exists || quantifier != Quantifier::Single) {
            return None;
        }
        Some(Self {
            name,
            comparison,
            is_negated,
            if_exists,
            quantifier,
        })
    }
}

impl Relation {
    /// Whether the relation holds for `ordering`, the result of comparing the request's value with the
    /// policy's value.
    pub(super) fn includes(self, ordering: Ordering) -> bool {
        match self {
            Self::Equals => ordering.is_eq(),
            Self::Less => ordering.is_lt(),
            Self::LessEquals => ordering.is_le(),
            Self::Greater => ordering.is_gt(),
            Self::GreaterEquals => ordering.is_ge(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_accept_quantifiers_and_if_exists_except_null() {
        for (name, comparison, is_negated) in OPERATORS {
            let plain = Operator::parse(name).unwrap();
            assert_eq!(
                (plain.comparison, plain.is_negated),
                (*comparison, *is_negated),
                "{name}"
            );
            assert_eq!(
                (plain.if_exists, plain.quantifier),
                (false, Quantifier::Single)
            );
            let full = Operator::parse(&format!("ForAllValues:{name}IfExists"));
            assert_eq!(full.is_none(), *comparison == Comparison::Null, "{name}");
            if let Some(full) = full {
                assert_eq!((full.if_exists, full.quantifier), (true, Quantifier::All));
            }
        }
        let any = Operator::parse("ForAnyValue:StringLike").unwrap();
        assert_eq!(any.quantifier, Quantifier::Any);
    }

    #[test]
    fn malformed_operators_are_rejected() {
        for bad in [
            "",
            "stringEquals",
            "StringMatches",
            "IfExists",
            "NullIfExists",
            "ForAnyValue:",
            "ForAnyValue:Null",
            "ForSomeValues:StringEquals",
            "StringEqualsIfExistsIfExists",
            "ForAnyValue:ForAnyValue:Bool",
            "NotBool",
        ] {
            assert_eq!(Operator::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn relations_include_the_expected_orderings() {
        let of = |relation: Relation| {
            [Ordering::Less, Ordering::Equal, Ordering::Greater]
                .map(|ordering| relation.includes(ordering))
        };
        assert_eq!(of(Relation::Equals), [false, true, false]);
        assert_eq!(of(Relation::Less), [true, false, false]);
        assert_eq!(of(Relation::LessEquals), [true, true, false]);
        assert_eq!(of(Relation::Greater), [false, false, true]);
        assert_eq!(of(Relation::GreaterEquals), [false, true, true]);
    }
}
