//! Conditions of policy statements.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::context::{Context, Value, normalize_key, parse_flag};
use crate::decimal::Decimal;
use crate::moment::Moment;

use super::error::PolicyError;
use super::json::Json;
use super::network::Network;
use super::operator::{Comparison, Operator, Quantifier};
use super::pattern::{Case, Pattern, PatternSyntax};

/// Condition that tests one key with one operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Condition {
    operator: Operator,
    /// Name of the key, as returned by `normalize_key`.
    key: String,
    /// Name of the key as the document spells it, for messages.
    pub(super) written_key: String,
    operands: Vec<Operand>,
}

/// Value of a condition in the policy, parsed for its operator.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Operand {
    Text(Pattern),
    /// Patterns for the fields of an ARN. A single pattern, such as `*`, is compared with the whole text.
    Arn(Vec<Pattern>),
    Number(Decimal),
    Moment(Moment),
    Flag(bool),
    Bytes(Vec<u8>),
    Network(Network),
}

/// Number of fields in an ARN. Only the last one can contain colons.
const ARN_PARTS: usize = 6;

impl Condition {
    /// Parses a `Condition` element, such as `{"StringEquals": {"s3:prefix": ["a", "b"]}}`. A single value
    /// needs no list.
    pub(super) fn parse_all(block: &Json, has_variables: bool) -> Result<Vec<Self>, PolicyError> {
        let Json::Object(operators) = block else {
            return Err(PolicyError::Syntax);
        };
        let mut conditions = Vec::new();
        for (name, keys) in operators {
            let operator = Operator::parse(name)
                .ok_or_else(|| PolicyError::ConditionType(name.chars().take(64).collect()))?;
            let Json::Object(keys) = keys else {
                return Err(PolicyError::Syntax);
            };
            for (key, values) in keys {
                let values = match values {
                    Json::List(values) => values.as_slice(),
                    value => std::slice::from_ref(value),
                };
                let parse_operand = |value: &Json| match value {
                    Json::Text(text) | Json::Bare(text) => {
                        Operand::parse(text, operator, has_variables)
                    }
                    Json::Null | Json::List(_) | Json::Object(_) => Err(PolicyError::Syntax),
                };
                conditions.push(Self {
                    operator,
                    key: normalize_key(key),
                    written_key: key.clone(),
                    operands: values.iter().map(parse_operand).collect::<Result<_, _>>()?,
                });
            }
        }
        Ok(conditions)
    }

    /// Returns the name of the key, as returned by `normalize_key`.
    pub(super) fn key(&self) -> &str {
        &self.key
    }

    /// Returns the tested key and the keys that the values use as variables.
    pub(super) fn keys(&self) -> impl Iterator<Item = &str> {
        let patterns = self.operands.iter().flat_map(|operand| match operand {
            Operand::Text(pattern) => std::slice::from_ref(pattern),
            Operand::Arn(patterns) => patterns.as_slice(),
            _ => &[],
        });
        std::iter::once(self.written_key.as_str()).chain(patterns.flat_map(Pattern::variables))
    }

    /// Whether the request's context satisfies the condition.
    ///
    /// If a key has several values and the operator has no quantifier, one matching value is sufficient. A
    /// negated operator, such as `StringNotEquals`, is the exact opposite: it holds only if none of the
    /// values matches.
    ///
    /// Source: AWS, "IAM JSON policy elements: Condition operators"; "Set operators for multivalued context
    /// keys".
    pub(super) fn is_met(&self, context: &Context) -> bool {
        let values = context.get_normalized(&self.key);
        let operator = self.operator;
        if operator.comparison == Comparison::Null {
            return self.operands.contains(&Operand::Flag(values.is_empty()));
        }
        if values.is_empty() {
            return match operator.quantifier {
                Quantifier::All => true,
                Quantifier::Any => operator.if_exists,
                Quantifier::Single => operator.if_exists || operator.is_negated,
            };
        }
        let passes = |value: &Value| {
            let mut operands = self.operands.iter();
            operands.any(|operand| operand.holds(value, operator.comparison, context))
                != operator.is_negated
        };
        match operator.quantifier {
            Quantifier::All => values.iter().all(passes),
            Quantifier::Single if operator.is_negated => values.iter().all(passes),
            Quantifier::Any | Quantifier::Single => values.iter().any(passes),
        }
    }

    /// Whether the condition restricts its key to narrow address ranges, or to constant values that
    /// `is_trusted` accepts. A statement that allows everyone is not public if it restricts a trusted key in
    /// this way.
    pub(super) fn is_limited_to(&self, is_trusted: impl Fn(&str) -> bool) -> bool {
        let passes_without = self.operator.if_exists || self.operator.quantifier == Quantifier::All;
        if self.operator.is_negated || passes_without {
            return false;
        }
        let is_trusted_value = |operand: &Operand| match operand {
            Operand::Text(pattern) => {
                let is_literal = pattern.is_constant() && !pattern.source().contains(['*', '?']);
                is_literal && is_trusted(pattern.source())
            }
            Operand::Arn(parts) => {
                let source = parts
                    .iter()
                    .map(Pattern::source)
                    .collect::<Vec<_>>()
                    .join(":");
                parts.iter().all(Pattern::is_constant) && is_trusted(&source)
            }
            Operand::Network(network) => !network.is_wide(),
            Operand::Number(_) | Operand::Moment(_) | Operand::Flag(_) | Operand::Bytes(_) => false,
        };
        self.operands.iter().all(is_trusted_value)
    }

    /// Whether the condition allows only ARNs whose account field is constant. This is meant for keys whose
    /// values are ARNs.
    pub(super) fn is_limited_to_accounts(&self) -> bool {
        let passes_others = self.operator.is_negated || self.operator.if_exists;
        if passes_others || self.operator.quantifier == Quantifier::All {
            return false;
        }
        let is_constant = |text: &str| !text.is_empty() && !text.contains(['*', '?', '$']);
        self.operands.iter().all(|operand| match operand {
            Operand::Text(pattern) => pattern.source().split(':').nth(4).is_some_and(is_constant),
            Operand::Arn(parts) => parts.get(4).is_some_and(|part| is_constant(part.source())),
            _ => false,
        })
    }
}

impl Operand {
    fn parse(text: &str, operator: Operator, has_variables: bool) -> Result<Self, PolicyError> {
        let syntax = |has_wildcards| PatternSyntax {
            has_wildcards,
            has_variables,
        };
        let invalid = PolicyError::ConditionValue(operator.name);
        match operator.comparison {
            Comparison::StringEquals | Comparison::StringEqualsIgnoreCase => {
                Ok(Self::Text(Pattern::parse(text, syntax(false))))
            }
            Comparison::StringLike => Ok(Self::Text(Pattern::parse(text, syntax(true)))),
            Comparison::Arn => {
                let parts = text.splitn(ARN_PARTS, ':');
                Ok(Self::Arn(
                    parts
                        .map(|part| Pattern::parse(part, syntax(true)))
                        .collect(),
                ))
            }
            Comparison::Numeric(_) => Decimal::parse(text).map(Self::Number).ok_or(invalid),
            Comparison::Date(_) => Moment::parse(text).map(Self::Moment).ok_or(invalid),
            Comparison::Bool | Comparison::Null => parse_flag(text).map(Self::Flag).ok_or(invalid),
            Comparison::Binary => STANDARD.decode(text).map(Self::Bytes).map_err(|_| invalid),
            Comparison::IpAddress => Network::parse(text)
                .map(Self::Network)
                .ok_or(PolicyError::IpAddress),
        }
    }

    /// Compares a value of the request with the operand. Returns `false` if the value cannot be converted to
    /// the operator's type.
    fn holds(&self, value: &Value, comparison: Comparison, context: &Context) -> bool {
        match (self, comparison) {
            (Self::Text(pattern), _) => {
                let case = match comparison {
                    Comparison::StringEqualsIgnoreCase => Case::Ignored,
                    _ => Case::Sensitive,
                };
                let matches = |text: &str| pattern.matches(text, context, case) == Some(true);
                value.text().is_some_and(|text| matches(&text))
            }
            (Self::Arn(parts), _) => value
                .text()
                .is_some_and(|text| matches_arn(parts, &text, context)),
            (Self::Number(wanted), Comparison::Numeric(relation)) => value
                .number()
                .is_some_and(|number| relation.includes(number.cmp(wanted))),
            (Self::Moment(wanted), Comparison::Date(relation)) => value
                .moment()
                .is_some_and(|moment| relation.includes(moment.cmp(wanted))),
            (Self::Flag(wanted), _) => value.flag() == Some(*wanted),
            (Self::Bytes(wanted), _) => value.bytes() == Some(wanted.as_slice()),
            (Self::Network(network), _) => value
                .address()
                .is_some_and(|address| network.contains(address)),
            (Self::Number(_) | Self::Moment(_), _) => false,
        }
    }
}

/// Whether each field of an ARN matches its pattern.
fn matches_arn(patterns: &[Pattern], text: &str, context: &Context) -> bool {
    let matches = |pattern: &Pattern, text: &str| {
        pattern.matches(text, context, Case::Sensitive) == Some(true)
    };
    if let [pattern] = patterns {
        return matches(pattern, text);
    }
    let fields: Vec<&str> = text.splitn(ARN_PARTS, ':').collect();
    let mut pairs = patterns.iter().zip(&fields);
    fields.len() == patterns.len() && pairs.all(|(pattern, field)| matches(pattern, field))
}

#[cfg(test)]
mod tests;
