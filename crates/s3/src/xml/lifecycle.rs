//! `LifecycleConfiguration`, and the response headers that follow from it.

mod check;
mod read;
#[cfg(test)]
mod tests;
mod write;

use std::collections::HashSet;

use cairn_lifecycle::{Configuration, Deadline, Direction, MinimumSize};
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;

use crate::code::Code;
use crate::date::format_http_date;
use crate::dialect::Dialect;
use crate::error::S3Error;
use crate::uri;
use crate::xml::reader::{Element, known_children, malformed};

pub use write::write_lifecycle;

/// Header of requests and responses that selects the minimum size of objects for transitions.
pub const MINIMUM_SIZE_HEADER: &str = "x-amz-transition-default-minimum-object-size";

const ALL_CLASSES: &str = "all_storage_classes_128K";
const VARIES_BY_CLASS: &str = "varies_by_storage_class";

/// Maximum number of rules, as on AWS.
pub const RULE_LIMIT: usize = 1000;
/// Maximum number of elements. A rule with 10 tags and all actions has fewer than 100.
const ELEMENT_LIMIT: usize = RULE_LIMIT * 100;

/// Parses and checks the lifecycle rules of a bucket. `minimum_size` is the value of [`MINIMUM_SIZE_HEADER`].
/// Rules without an id get one that is made from `random`. The result fits into a stored document.
///
/// Cost: one pass. Run this on the CPU pool, because the document can be a megabyte long.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`, `InvalidArgument` for values out of range, `InvalidRequest` for
/// contradictions and exceeded limits. After AWS's message come the rule, if there are several, the value and the
/// expected form.
pub fn parse_lifecycle(
    document: &[u8],
    minimum_size: Option<&str>,
    dialect: Dialect,
    random: u128,
) -> Result<Configuration, S3Error> {
    if document.is_empty() {
        return Err(Code::MissingRequestBodyError.into());
    }
    let root = Element::parse(document, "LifecycleConfiguration", ELEMENT_LIMIT).map_err(|_| {
        malformed("The body must be one LifecycleConfiguration, as XML in UTF-8").explained(None)
    })?;
    let elements = known_children(&root, &["Rule"]).map_err(|error| error.explained(None))?;
    if elements.is_empty() {
        return Err(malformed("The configuration needs at least one Rule").explained(None));
    }
    if elements.len() > RULE_LIMIT {
        return Err(S3Error::invalid_request(format!(
            "The number of lifecycle rules must not exceed the allowed limit of {RULE_LIMIT} rules."
        )));
    }
    let mut ids = HashSet::new();
    let rules = elements.iter().zip(0..).map(|(element, index)| {
        let rule = read::rule(element, dialect, random.wrapping_add(index));
        let checked = rule.and_then(|rule| check::rule(&rule, &mut ids, dialect).map(|()| rule));
        checked
            .map_err(|error| error.explained((elements.len() > 1).then(|| place(element, index))))
    });
    let configuration = Configuration {
        rules: rules.collect::<Result<_, _>>()?,
        minimum_size: parse_minimum_size(minimum_size, dialect)?,
        direction: if dialect.restricts_transitions() {
            Direction::Colder
        } else {
            Direction::Any
        },
    };
    check::together(&configuration.rules, dialect).map_err(|error| error.explained(None))?;
    configuration.to_document().map_err(|error| {
        S3Error::invalid_request("The IDs, prefixes and tags of the lifecycle rules are too long.")
            .hint(&error.to_string())
    })?;
    Ok(configuration)
}

/// Returns the value of [`MINIMUM_SIZE_HEADER`] in responses; `None` if transitions have no minimum size.
pub const fn minimum_size_header(configuration: &Configuration) -> Option<&'static str> {
    match configuration.minimum_size {
        MinimumSize::AllClasses => Some(ALL_CLASSES),
        MinimumSize::VariesByClass => Some(VARIES_BY_CLASS),
        MinimumSize::Unlimited => None,
    }
}

/// Returns the value of `x-amz-expiration` for a current version, in ASCII; `None` if no rule expires it.
pub fn expiration_header(
    configuration: &Configuration,
    key: &str,
    len: u64,
    tags: &Tags,
    last_modified: Timestamp,
) -> Option<String> {
    let (date, id) = header_values(configuration.expiration(key, len, tags, last_modified)?);
    Some(format!("expiry-date=\"{date}\", rule-id=\"{id}\""))
}

/// Returns the values of `x-amz-abort-date` and `x-amz-abort-rule-id` for an upload, in ASCII; `None` if no
/// rule aborts it.
pub fn abort_headers(
    configuration: &Configuration,
    key: &str,
    initiated: Timestamp,
) -> Option<(String, String)> {
    configuration.abort(key, initiated).map(header_values)
}

/// Names a rule by its position, counted from 1, and its id.
fn place(rule: &Element, index: u128) -> String {
    match rule.find("ID") {
        Some(id) => format!("Rule {} ({:?})", index + 1, format!("{id:.64}")),
        None => format!("Rule {}", index + 1),
    }
}

fn header_values(deadline: Deadline<'_>) -> (String, String) {
    let id = uri::encode_path(deadline.rule_id);
    (format_http_date(deadline.at), id)
}

fn parse_minimum_size(header: Option<&str>, dialect: Dialect) -> Result<MinimumSize, S3Error> {
    match header {
        None if !dialect.restricts_transitions() => Ok(MinimumSize::Unlimited),
        None | Some(ALL_CLASSES) => Ok(MinimumSize::AllClasses),
        Some(VARIES_BY_CLASS) => Ok(MinimumSize::VariesByClass),
        Some(other) => Err(S3Error::invalid_request(format!(
            "Invalid TransitionDefaultMinimumObjectSize found: {other:.64}"
        ))),
    }
}
