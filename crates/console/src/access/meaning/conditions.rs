//! The conditions of a statement in words.

use serde_json::Value;

use super::phrase_for;
use crate::Document;
use crate::settings::sections::all_of;
use crate::text::condition as words;

const KEYS: &[(&str, &str)] = &[
    ("aws:CurrentTime", words::time()),
    ("aws:PrincipalArn", words::caller()),
    ("aws:SourceIp", words::address()),
    ("aws:username", words::user_name()),
    ("s3:prefix", words::prefix()),
];

const OPERATORS: &[(&str, &str)] = &[
    ("ArnEquals", words::like()),
    ("ArnLike", words::like()),
    ("ArnNotEquals", words::not_like()),
    ("ArnNotLike", words::not_like()),
    ("Bool", words::equal()),
    ("DateGreaterThan", words::after()),
    ("DateLessThan", words::before()),
    ("IpAddress", words::within()),
    ("NotIpAddress", words::not_within()),
    ("NumericEquals", words::equal()),
    ("NumericGreaterThan", words::above()),
    ("NumericGreaterThanEquals", words::at_least()),
    ("NumericLessThan", words::below()),
    ("NumericLessThanEquals", words::at_most()),
    ("NumericNotEquals", words::not_equal()),
    ("StringEquals", words::equal()),
    ("StringLike", words::like()),
    ("StringNotEquals", words::not_equal()),
    ("StringNotLike", words::not_like()),
];

/// Returns the clause for a `Condition` element; `None` if it is empty.
pub(super) fn describe(condition: &Value) -> Option<String> {
    let mut phrases = Vec::new();
    for (operator, keys) in condition.as_object()? {
        for (key, values) in keys.as_object().into_iter().flatten() {
            phrases.push(phrase(operator, key, &Vec::<String>::read(values)));
        }
    }
    (!phrases.is_empty()).then(|| words::clause(all_of(phrases)))
}

fn phrase(operator: &str, key: &str, values: &[String]) -> String {
    let values = values.join(words::or());
    let subject = phrase_for(KEYS, key).unwrap_or(key);
    let is_about_tls = key.eq_ignore_ascii_case("aws:SecureTransport");
    let (subject, operator) = match (operator, operator.split_once(':'), values.as_str()) {
        ("Bool", _, "true") if is_about_tls => return words::encrypted().to_owned(),
        ("Bool", _, "false") if is_about_tls => return words::not_encrypted().to_owned(),
        ("Null", _, "true") => return words::absent(subject),
        ("Null", _, "false") => return words::present(subject),
        (_, Some(("ForAllValues", operator)), _) => (words::each_value(subject), operator),
        (_, Some(("ForAnyValue", operator)), _) => (words::some_value(subject), operator),
        _ => (subject.to_owned(), operator),
    };
    let optional = operator.strip_suffix("IfExists");
    match (
        phrase_for(OPERATORS, optional.unwrap_or(operator)),
        optional,
    ) {
        (Some(relation), Some(_)) => words::absent_or(subject, relation, values),
        (Some(relation), None) => words::comparison(subject, relation, values),
        (None, _) => words::other(subject, operator, values),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_part_of_an_operator_is_in_the_clause() {
        for (operator, clause) in [
            ("StringNotLike", "if k does not match a or b"),
            ("StringEqualsIfExists", "if k is absent or is a or b"),
            (
                "ForAllValues:StringLike",
                "if each value of k (if any) matches a or b",
            ),
            (
                "BinaryEquals",
                "if k passes the test BinaryEquals with a or b",
            ),
        ] {
            assert_eq!(
                describe(&json!({operator: {"k": ["a", "b"]}})).unwrap(),
                clause
            );
        }
    }
}
