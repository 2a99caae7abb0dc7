//! Conditions of policy statements.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::arn::{self, Arn, Convention};
use crate::context::{KeySource, Value, fold_case, normalize_key, parse_flag};
use crate::decimal::Decimal;
use crate::moment::Moment;

use super::error::PolicyError;
use super::json::Json;
use super::network::Network;
use super::operator::{Comparison, Operator, Quantifier};
use super::pattern::{ARN_PARTS, Case, Pattern, PatternSyntax, split_arn};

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

/// Keys whose values are ARNs of IAM, which have two spellings in the default account.
const IAM_ARN_KEYS: [&str; 4] = [
    "aws:federatedprovider",
    "aws:principalarn",
    "iam:permissionsboundary",
    "iam:policyarn",
];

/// Key whose value is the canonical ARN of a KMS key. A policy can name that key by any of its ids.
const KMS_KEY_ID: &str = "s3:x-amz-server-side-encryption-aws-kms-key-id";

/// Steps that parsing, formatting or folding a value counts as, besides one for each byte.
const CONVERSION_STEPS: usize = 16;

impl Condition {
    /// Parses a `Condition` element, such as `{"StringEquals": {"s3:prefix": ["a", "b"]}}`. A single value
    /// needs no list.
    pub(super) fn parse_all(block: &Json, has_variables: bool) -> Result<Vec<Self>, PolicyError> {
        let Json::Object(operators) = block else {
            let expected = r#"an object such as {"StringEquals": {"KEY": "VALUE"}}"#;
            return Err(PolicyError::wrong_form("Condition", block, expected));
        };
        let mut conditions = Vec::new();
        for (name, keys) in operators {
            let operator = Operator::parse(name).ok_or_else(|| {
                PolicyError::ConditionType(format!("{name:.64}")).because(Operator::advice(name))
            })?;
            let Json::Object(keys) = keys else {
                let expected = r#"an object such as {"KEY": "VALUE"}"#;
                return Err(PolicyError::wrong_form(name, keys, expected));
            };
            for (key, values) in keys {
                let values = match values {
                    Json::List(values) => values.as_slice(),
                    value => std::slice::from_ref(value),
                };
                let parse_operand = |value: &Json| {
                    let parsed = match value {
                        Json::Text(text) | Json::Bare(text) => {
                            Operand::parse(text, operator, has_variables)
                        }
                        Json::Null | Json::List(_) | Json::Object(_) => Err(PolicyError::Syntax),
                    };
                    let expected = operator.comparison.form();
                    parsed.map_err(|error| {
                        error.must_be(&format!("{key} in {name}"), value, expected)
                    })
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

    /// Whether the operator is one such as `StringNotEquals`.
    pub(super) const fn is_negated(&self) -> bool {
        self.operator.is_negated
    }

    /// Returns the tested key and the keys that the values use as variables.
    pub(super) fn keys(&self) -> impl Iterator<Item = &str> {
        let variables = self.patterns().flat_map(Pattern::variables);
        std::iter::once(self.written_key.as_str()).chain(variables)
    }

    /// Returns the patterns of the values that are texts or ARNs.
    pub(super) fn patterns(&self) -> impl Iterator<Item = &Pattern> {
        self.operands.iter().flat_map(Operand::patterns)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + 2 * self.key.len()
            + self.operands.capacity() * size_of::<Operand>()
            + self.patterns().map(Pattern::memory_bytes).sum::<usize>()
    }

    /// Makes variables work in all fields of the ARN values, not only in the last. Bucket policies do not get this,
    /// because it would change the meaning of stored ones.
    pub(super) fn join_arn_variables(&mut self) {
        let syntax = PatternSyntax {
            has_wildcards: true,
            has_variables: true,
        };
        for operand in &mut self.operands {
            if matches!(operand, Operand::Arn(_)) {
                let source = operand.source();
                let fields = split_arn(&source).into_iter();
                *operand =
                    Operand::Arn(fields.map(|field| Pattern::parse(field, syntax)).collect());
            }
        }
    }

    /// Whether the request's context satisfies the condition.
    ///
    /// If a key has several values and the operator has no quantifier, one matching value is sufficient. A
    /// negated operator, such as `StringNotEquals`, is the exact opposite: it holds only if none of the
    /// values matches.
    ///
    /// Source: AWS, "IAM JSON policy elements: Condition operators"; "Set operators for multivalued context
    /// keys".
    pub(super) fn is_met(&self, context: &dyn KeySource) -> bool {
        let values = context.values(&self.key);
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
            let holds = |operand: &Operand| {
                let holds_for = |value: &Value| operand.holds(value, operator.comparison, context);
                holds_for(value)
                    || self
                        .respell(value, operand, context)
                        .is_some_and(|arn| holds_for(&arn))
            };
            context.charge(1 + self.operands.len() * self.steps_per_operand(value))
                && self.operands.iter().any(holds) != operator.is_negated
        };
        match operator.quantifier {
            Quantifier::All => values.iter().all(passes),
            Quantifier::Single if operator.is_negated => values.iter().all(passes),
            Quantifier::Any | Quantifier::Single => values.iter().any(passes),
        }
    }

    /// Returns the cost of comparing a value with an operand, apart from the matching of a pattern.
    fn steps_per_operand(&self, value: &Value) -> usize {
        let needs_no_conversion = matches!(
            (self.operator.comparison, value),
            (
                Comparison::StringEquals | Comparison::StringLike,
                Value::Text(_)
            ) | (Comparison::IpAddress, Value::Address(_))
        );
        if needs_no_conversion
            && self.key != KMS_KEY_ID
            && !IAM_ARN_KEYS.contains(&self.key.as_str())
        {
            return 1;
        }
        CONVERSION_STEPS + value.bytes().map_or(0, <[u8]>::len)
    }

    /// Returns the ARN of a KMS key, or one of the default account, in the spelling that `operand` uses.
    fn respell(&self, value: &Value, operand: &Operand, context: &dyn KeySource) -> Option<Value> {
        if self.key == KMS_KEY_ID {
            return respell_kms_key(&value.text()?, &operand.source()).map(Value::Text);
        }
        if !IAM_ARN_KEYS.contains(&self.key.as_str()) {
            return None;
        }
        let source = operand.source();
        let [.., account, name] = arn::fields(&source)?;
        let convention = Convention::of_account_field(account)?;
        // `arn:aws:iam:::user/*` must not match the users of tenants.
        let names_iam_principal =
            self.key == "aws:principalarn" && (convention == Convention::Aws || name == "root");
        let text = match context.principal_arn() {
            Some(arn) if names_iam_principal => arn.to_text(convention),
            _ => Arn::parse(&value.text()?)?.to_text(convention),
        };
        Some(Value::Text(text))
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
                parts.iter().all(Pattern::is_constant) && is_trusted(&operand.source())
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
    fn patterns(&self) -> &[Pattern] {
        match self {
            Self::Text(pattern) => std::slice::from_ref(pattern),
            Self::Arn(patterns) => patterns,
            _ => &[],
        }
    }

    /// Returns a text or an ARN as the document spells it; empty for other types.
    fn source(&self) -> String {
        let fields: Vec<&str> = self.patterns().iter().map(Pattern::source).collect();
        fields.join(":")
    }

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
    fn holds(&self, value: &Value, comparison: Comparison, context: &dyn KeySource) -> bool {
        match (self, comparison) {
            (Self::Text(pattern), _) => value
                .text()
                .is_some_and(|text| matches_text(pattern, &text, context, comparison)),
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

/// Returns the id `model`, which is a name, an alias or an ARN of any region and account, with the name of the
/// key in `arn` in place of its own.
fn respell_kms_key(arn: &str, model: &str) -> Option<String> {
    let (_, name) = arn.rsplit_once(":key/")?;
    if model.ends_with("aws/s3") {
        return (name == "default").then(|| model.to_owned());
    }
    let before_variables = model.split("${").next()?;
    let prefix = before_variables.trim_end_matches(|letter| !matches!(letter, '/' | ':'));
    Some(format!("{prefix}{name}"))
}

/// Whether a text matches a pattern. A pattern that is just a principal tag stands for each value of that tag.
fn matches_text(
    pattern: &Pattern,
    text: &str,
    context: &dyn KeySource,
    comparison: Comparison,
) -> bool {
    let ignores_case = comparison == Comparison::StringEqualsIgnoreCase;
    let matched = if ignores_case {
        pattern.equals_folded(text, context)
    } else {
        pattern.matches(text, context, Case::Sensitive)
    };
    let is_equal = |value: &str| {
        value == text
            || (ignores_case
                && context.charge(value.len() + text.len())
                && fold_case(value) == fold_case(text))
    };
    matched.unwrap_or_else(|| {
        let tag = pattern
            .sole_variable()
            .filter(|key| key.starts_with("aws:principaltag/"));
        let values = tag.map_or_default(|key| context.values(key));
        context.charge(values.len())
            && values
                .iter()
                .filter_map(Value::text)
                .any(|value| is_equal(&value))
    })
}

/// Whether each field of an ARN matches its pattern.
fn matches_arn(patterns: &[Pattern], text: &str, context: &dyn KeySource) -> bool {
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
