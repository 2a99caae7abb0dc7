//! Reads fault rules from files and request bodies, and writes them as JSON.

use std::path::Path;
use std::time::Duration;

use cairn_config::toml_file::{self, Mistake};
use cairn_config::values::{self, Parsed};
use cairn_gateway::faults::{Action, RULES_MAX, Rule, Selectors};
use cairn_provisioning::document::{
    self, Document, Field, Fields, FileError, Schema, Section, is_same_name,
};
use cairn_s3::code::Code;
use cairn_s3::operations::Operation;
use serde_json::{Value, json};

const SECTION: Section = Section {
    singular: "fault",
    plural: "faults",
};

const SCHEMA: Schema = Schema {
    subject: "a fault rule",
    keys: &[
        "action",
        "code",
        "duration",
        "after",
        "operation",
        "bucket",
        "key",
        "skip",
        "times",
        "probability",
        "seed",
        // Ignored. It is allowed so that the response of a GET can be sent back in a PUT.
        "hits",
    ],
    aliases: &[("operations", "operation")],
};

/// Keys that only some actions accept.
const PARAMETERS: [&str; 3] = ["code", "duration", "after"];

/// Reads a file of fault rules in TOML, YAML or JSON. Blocks.
///
/// # Errors
/// When the file cannot be read or is invalid.
pub fn read_faults(path: &Path) -> Result<Vec<Rule>, FileError> {
    document::read_file("fault file", path, |text| parse(text, Some(path)))
}

/// Returns rules in the format of `/_cairn/faults`. Each rule comes with the number of its hits.
pub fn rules_to_json<'a>(rules: impl Iterator<Item = (&'a Rule, u64)>) -> Value {
    let rules: Vec<Value> = rules.map(|(rule, hits)| rule_to_json(rule, hits)).collect();
    json!({ "faults": rules })
}

/// Formats a response of `/_cairn/faults` for humans, with one line for each rule.
pub fn faults_text(response: &Value) -> String {
    let rules = response.get("faults").and_then(Value::as_array);
    let line = |(index, rule): (usize, &Value)| {
        let pairs = SCHEMA.keys.iter().filter_map(|key| {
            let value = rule.get(key)?.to_string();
            Some(format!(
                "{key}={}",
                value.trim_matches(['[', ']']).replace('"', "")
            ))
        });
        format!("{}. {}", index + 1, pairs.collect::<Vec<_>>().join(" "))
    };
    let lines: Vec<String> = rules.into_iter().flatten().enumerate().map(line).collect();
    if lines.is_empty() {
        return "no fault rules are set".to_owned();
    }
    lines.join("\n")
}

pub(super) fn parse(text: &str, path: Option<&Path>) -> Result<Vec<Rule>, Mistake> {
    let document = Document::parse(text, path, SCHEMA.keys)?;
    let [nodes] = document.sections(&[SECTION])?;
    if let Some(node) = nodes.get(RULES_MAX) {
        return Err(node.mistake(format!("at most {RULES_MAX} fault rules are allowed")));
    }
    let rules = nodes.into_iter().map(|node| rule(&SCHEMA.read(node)?));
    rules.collect()
}

fn rule(fields: &Fields<'_>) -> Result<Rule, Mistake> {
    let count = |field: Field<'_>| field.number(values::count);
    let selectors = Selectors {
        operations: fields
            .optional("operation", operations)?
            .unwrap_or_default(),
        bucket: fields.optional("bucket", Field::word)?.map(str::to_owned),
        key: fields.optional("key", Field::text)?.map(str::to_owned),
        skip: fields.optional("skip", count)?.unwrap_or(0),
        times: fields.optional("times", count)?,
        probability: fields.optional("probability", |field| field.parse(probability))?,
        seed: fields.optional("seed", count)?,
    };
    Rule::new(selectors, action(fields)?)
        .map_err(|error| fields.mistake(Some(error.field), error.to_string()))
}

fn action(fields: &Fields<'_>) -> Result<Action, Mistake> {
    let duration = || {
        let millis = fields.required("duration")?.number(values::duration);
        millis.map(Duration::from_millis)
    };
    let name = fields.required("action")?.parse(|typed| {
        let mut names = ["error", "delay", "cut-body", "lose-response", "list-late"].into_iter();
        let name = names.find(|name| is_same_name(typed, name));
        name.ok_or("error, delay, cut-body, lose-response or list-late")
    })?;
    let action = match name {
        "error" => Action::Error {
            code: fields
                .optional("code", code)?
                .unwrap_or(Code::ServiceUnavailable),
        },
        "delay" => Action::Delay {
            duration: duration()?,
        },
        "cut-body" => Action::CutBody {
            after: fields.required("after")?.number(values::size)?,
        },
        "list-late" => Action::ListLate {
            duration: duration()?,
        },
        _ => Action::LoseResponse,
    };
    let used = parameter(action).map(|(key, _)| key);
    let is_unused = |field: &Field<'_>| PARAMETERS.contains(&field.key) && Some(field.key) != used;
    match fields.iter().find(is_unused) {
        Some(field) => Err(field.mistake(&format!("has no effect with the action {name}"))),
        None => Ok(action),
    }
}

fn operations(field: Field<'_>) -> Result<Vec<Operation>, Mistake> {
    let typed = field.words()?;
    if typed == ["*"] {
        return Ok(Vec::new());
    }
    // An empty list in `Selectors` selects all operations, which is not what an empty value suggests.
    if typed.is_empty() {
        return Err(field.mistake("is empty: remove it to select all operations"));
    }
    let rows = Operation::rows().iter();
    let names: Vec<_> = rows.map(|row| (row.name, row.operation)).collect();
    let find = |typed| by_name(field, typed, &names, "an S3 operation such as PutObject");
    typed.into_iter().map(find).collect()
}

fn code(field: Field<'_>) -> Result<Code, Mistake> {
    let names: Vec<_> = Code::ALL.iter().map(|code| (code.name(), *code)).collect();
    let expected =
        "an S3 error code such as ServiceUnavailable (503), SlowDown (503) or InternalError (500)";
    by_name(field, field.word()?, &names, expected)
}

/// Looks up a name, so that `put_object` and `put-object` both find `PutObject`. The error suggests the most
/// similar name.
fn by_name<T: Copy>(
    field: Field<'_>,
    typed: &str,
    names: &[(&str, T)],
    expected: &str,
) -> Result<T, Mistake> {
    if let Some((_, value)) = names.iter().find(|(name, _)| is_same_name(typed, name)) {
        return Ok(*value);
    }
    let closest = toml_file::closest(typed, names.iter().map(|(name, _)| *name));
    let advice = closest.map(|name| format!(": did you mean {name}?"));
    let advice = advice.unwrap_or_default();
    Err(field.mistake(&format!("must be {expected}; found {typed:?}{advice}")))
}

/// Parses `0.25` or `25%`.
fn probability(typed: &str) -> Parsed<f64> {
    let (number, divisor) = match typed.strip_suffix('%') {
        Some(percent) => (percent.trim_end(), 100.0),
        None => (typed, 1.0),
    };
    let number = number.parse::<f64>().map(|number| number / divisor);
    number.map_err(|_| "a number from 0 to 1 such as 0.25, or a percentage such as \"25%\"")
}

/// Returns the key and the value of an action's parameter, if the action has one.
fn parameter(action: Action) -> Option<(&'static str, Value)> {
    match action {
        Action::Error { code } => Some(("code", code.name().into())),
        Action::Delay { duration } | Action::ListLate { duration } => {
            Some(("duration", format!("{}ms", duration.as_millis()).into()))
        }
        Action::CutBody { after } => Some(("after", after.into())),
        Action::LoseResponse => None,
    }
}

fn rule_to_json(rule: &Rule, hits: u64) -> Value {
    let selectors = rule.selectors();
    let operations = selectors.operations.iter();
    let operations: Vec<&str> = operations.map(|operation| operation.name()).collect();
    let members = [
        ("action", json!(rule.action().name())),
        (
            "operation",
            json!((!operations.is_empty()).then_some(operations)),
        ),
        ("bucket", json!(selectors.bucket)),
        ("key", json!(selectors.key)),
        (
            "skip",
            json!((selectors.skip > 0).then_some(selectors.skip)),
        ),
        ("times", json!(selectors.times)),
        ("probability", json!(selectors.probability)),
        ("seed", json!(selectors.seed)),
        ("hits", json!(hits)),
    ];
    let members = members.into_iter().chain(parameter(rule.action()));
    members.filter(|(_, value)| !value.is_null()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const YAML: &str = "faults:
  - action: error
    operation: [put_object, GetObject]
    key: '*.jpg'
    skip: 1
    times: 2
  - {action: delay, duration: 1.5s, probability: 25%, seed: 7}
  - {action: cut_body, after: 1KiB, bucket: photos}
  - {action: lose-response}
";

    #[test]
    fn rules_are_the_same_after_a_round_trip_through_json() {
        let rules = parse(YAML, None).unwrap();
        let duration = Duration::from_millis(1500);
        assert_eq!(rules[1].action(), Action::Delay { duration });
        assert_eq!(rules[1].selectors().probability, Some(0.25));
        let json = rules_to_json(rules.iter().map(|rule| (rule, 3)));
        assert_eq!(parse(&json.to_string(), None).unwrap(), rules);
        assert_eq!(
            faults_text(&json).lines().next().unwrap(),
            "1. action=error code=ServiceUnavailable operation=PutObject,GetObject key=*.jpg skip=1 times=2 hits=3"
        );
    }

    #[test]
    fn mistakes_name_their_line() {
        for (from, to, line, expected) in [
            ("action: error", "action: fail", 2, "error, delay, cut-body"),
            ("action: error", "code: SlowDown", 2, "action is missing"),
            ("GetObject", "GetObjekt", 3, "did you mean GetObject?"),
            ("[put_object, GetObject]", "[]", 3, "is empty"),
            ("skip: 1", "code: 503", 5, "ServiceUnavailable (503)"),
            ("skip: 1", "after: 1", 5, "no effect with the action error"),
            ("times: 2", "times: 0", 6, "at least 1"),
            ("25%", "25", 7, "from 0 to 1"),
            ("duration: 1.5s,", "", 7, "duration is missing"),
        ] {
            let Mistake { position, reason } =
                parse(&YAML.replacen(from, to, 1), None).unwrap_err();
            assert_eq!(position.line, line, "{to}: {reason}");
            assert!(reason.contains(expected), "{to}: {reason}");
        }
        let many = "[[fault]]\naction = 'error'\n".repeat(RULES_MAX + 1);
        assert!(parse(&many, None).unwrap_err().reason.contains("at most"));
    }
}
