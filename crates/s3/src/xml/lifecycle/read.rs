//! Parser for one lifecycle rule. It checks the schema and the range of each value.

use cairn_lifecycle::{Day, Filter, FilterForm, NoncurrentAge, Rule, Transition, Trigger};
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;

use super::malformed;
use crate::date::parse_iso8601;
use crate::dialect::Dialect;
use crate::error::S3Error;
use crate::xml::reader::{Element, invalid_text, is_enabled, known_children};

/// Largest size in a filter in bytes, as on AWS.
const SIZE_LIMIT: u64 = 1000 << 40;
/// Largest value of `NewerNoncurrentVersions`, as on AWS.
const NEWER_VERSIONS_LIMIT: u32 = 100;

/// Elements that can occur several times in their parent.
const REPEATABLE: [&str; 3] = ["Tag", "Transition", "NoncurrentVersionTransition"];

const LARGER: &str = "ObjectSizeGreaterThan";
const SMALLER: &str = "ObjectSizeLessThan";
const NEWER: &str = "NewerNoncurrentVersions";
const MARKER: &str = "ExpiredObjectDeleteMarker";

/// Parses a `Rule`. A missing or empty id is replaced by `default_id`.
pub(super) fn rule(element: &Element, dialect: Dialect, default_id: u128) -> Result<Rule, S3Error> {
    let children = children_of(
        element,
        &[
            "ID",
            "Status",
            "Prefix",
            "Filter",
            "Expiration",
            "Transition",
            "NoncurrentVersionExpiration",
            "NoncurrentVersionTransition",
            "AbortIncompleteMultipartUpload",
        ],
    )?;
    let named = |name: &'static str| children.iter().filter(move |child| child.name() == name);
    let id = element.optional("ID")?.filter(|id| !id.is_empty());
    let mut rule = Rule {
        id: id.map_or_else(|| format!("{default_id:032x}"), str::to_owned),
        is_enabled: is_enabled(element)?,
        filter: filter(element, dialect)?,
        ..Rule::default()
    };
    if let Some(action) = element.optional_child("Expiration")? {
        (rule.expiration, rule.removes_expired_markers) = expiration(action)?;
    }
    for action in named("Transition") {
        children_of(action, &["Days", "Date", "StorageClass"])?;
        // MinIO's clients omit `Days` if it is 0.
        let when = trigger(action, 0)?.unwrap_or(Trigger::Days(0));
        rule.transitions.push(transition(action, when, dialect)?);
    }
    if let Some(action) = element.optional_child("NoncurrentVersionExpiration")? {
        children_of(action, &["NoncurrentDays", NEWER])?;
        rule.noncurrent_expiration = Some(noncurrent_age(action, 1)?);
    }
    for action in named("NoncurrentVersionTransition") {
        children_of(action, &["NoncurrentDays", NEWER, "StorageClass"])?;
        let transition = transition(action, noncurrent_age(action, 0)?, dialect)?;
        rule.noncurrent_transitions.push(transition);
    }
    if let Some(action) = element.optional_child("AbortIncompleteMultipartUpload")? {
        children_of(action, &["DaysAfterInitiation"])?;
        rule.abort_upload_days = Some(required_count(action, "DaysAfterInitiation", 1)?);
    }
    Ok(rule)
}

/// Returns the children of an element, after checking their names, and that only lists repeat.
fn children_of<'a>(parent: &'a Element, allowed: &[&str]) -> Result<&'a [Element], S3Error> {
    let children = known_children(parent, allowed)?;
    let mut single = allowed.iter().filter(|name| !REPEATABLE.contains(name));
    match single.find(|name| parent.optional_child(name).is_err()) {
        Some(name) => Err(malformed(&format!(
            "{} can have only one {name}",
            parent.name()
        ))),
        None => Ok(children),
    }
}

fn filter(rule: &Element, dialect: Dialect) -> Result<Filter, S3Error> {
    let prefix = rule.optional("Prefix")?.map(str::to_owned);
    // AWS requires a prefix or a filter, but clients of other servers send neither for a whole bucket.
    let Some(element) = rule.optional_child("Filter")? else {
        return Ok(Filter {
            form: FilterForm::Rule,
            prefix,
            ..Filter::default()
        });
    };
    if prefix.is_some() {
        return Err(malformed("a Rule cannot have both Prefix and Filter"));
    }
    let children = children_of(element, &["Prefix", "Tag", LARGER, SMALLER, "And"])?;
    if children.len() > 1 && !dialect.combines_sibling_lifecycle_filters() {
        return Err(malformed("several conditions must be inside And"));
    }
    let mut filter = Filter::default();
    add_conditions(&mut filter, element, children)?;
    let and = element.optional_child("And")?;
    if let Some(and) = and {
        let children = children_of(and, &["Prefix", "Tag", LARGER, SMALLER])?;
        add_conditions(&mut filter, and, children)?;
    }
    if and.is_some() || children.len() > 1 {
        filter.form = FilterForm::And;
    }
    Ok(filter)
}

/// Narrows a filter by the conditions that are `children` of `parent`.
fn add_conditions(
    filter: &mut Filter,
    parent: &Element,
    children: &[Element],
) -> Result<(), S3Error> {
    if let Some(prefix) = parent.optional("Prefix")? {
        if prefix.starts_with(filter.prefix()) {
            filter.prefix = Some(prefix.to_owned());
        } else if !filter.prefix().starts_with(prefix) {
            return Err(malformed("the prefixes of a Filter exclude each other"));
        }
    }
    for tag in children.iter().filter(|child| child.name() == "Tag") {
        children_of(tag, &["Key", "Value"])?;
        let key = tag.optional("Key")?.ok_or_else(|| missing(tag, "a Key"))?;
        let value = tag.optional("Value")?.unwrap_or_default();
        filter.tags.push((key.to_owned(), value.to_owned()));
    }
    filter.larger_than = filter.larger_than.max(size(parent, LARGER, 0)?);
    let upper_bounds = [filter.smaller_than, size(parent, SMALLER, 1)?];
    filter.smaller_than = upper_bounds.into_iter().flatten().min();
    Ok(())
}

/// Parses an `Expiration` into its time and the value of `ExpiredObjectDeleteMarker`.
fn expiration(action: &Element) -> Result<(Option<Trigger>, Option<bool>), S3Error> {
    children_of(action, &["Days", "Date", MARKER])?;
    let removes_markers = match action.optional(MARKER)?.map(str::trim) {
        None => None,
        Some("true" | "1") => Some(true),
        Some("false" | "0") => Some(false),
        Some(other) => return Err(invalid_text(MARKER, other, "true or false")),
    };
    match (trigger(action, 1)?, removes_markers) {
        (None, None) | (Some(_), Some(true)) => Err(missing(
            action,
            "exactly one of Days, Date and ExpiredObjectDeleteMarker",
        )),
        expiration => Ok(expiration),
    }
}

fn transition<T>(action: &Element, when: T, dialect: Dialect) -> Result<Transition<T>, S3Error> {
    let name = action.optional("StorageClass")?.unwrap_or_default().trim();
    let is_allowed = |class: &StorageClass| match class {
        StorageClass::Standard | StorageClass::ReducedRedundancy => {
            !dialect.restricts_transitions()
        }
        _ => true,
    };
    if let Some(class) = StorageClass::parse(name).filter(is_allowed) {
        return Ok(Transition { when, class });
    }
    let allowed = StorageClass::ALL.into_iter().filter(is_allowed);
    let allowed: Vec<_> = allowed.map(StorageClass::name).collect();
    let expected = format!("one of {}", allowed.join(", "));
    Err(invalid_text("StorageClass", name, &expected))
}

fn trigger(action: &Element, least_days: u32) -> Result<Option<Trigger>, S3Error> {
    match action.optional("Date")? {
        None => Ok(count(action, "Days", least_days)?.map(Trigger::Days)),
        Some(_) if action.optional("Days")?.is_some() => {
            Err(missing(action, "either Days or Date, not both"))
        }
        Some(text) => Ok(Some(Trigger::Date(midnight(text.trim())?))),
    }
}

/// Parses an ISO 8601 date that is at midnight UTC. The time and the zone may be missing.
fn midnight(text: &str) -> Result<Timestamp, S3Error> {
    let date = ["", "Z", "T00:00:00Z"]
        .iter()
        .find_map(|rest| parse_iso8601(&format!("{text}{rest}")))
        .filter(|_| text.as_bytes().get(4) == Some(&b'-'))
        .ok_or_else(|| invalid_text("Date", text, "a date such as 2030-01-01T00:00:00Z"))?;
    // Earlier dates are unset fields of a client, which must not expire a whole bucket.
    if text < "1970" {
        let message = "'Date' must not be before 1970";
        return Err(S3Error::invalid_argument("Date", text, message));
    }
    if Day::REAL.after(date, 0) != date {
        let message = "'Date' must be at midnight GMT";
        return Err(S3Error::invalid_argument("Date", text, message));
    }
    Ok(date)
}

fn noncurrent_age(action: &Element, least_days: u32) -> Result<NoncurrentAge, S3Error> {
    let days = required_count(action, "NoncurrentDays", least_days)?;
    match count(action, NEWER, 1)? {
        Some(newer) if newer > NEWER_VERSIONS_LIMIT => Err(S3Error::invalid_argument(
            NEWER,
            &newer.to_string(),
            format!("'{NEWER}' must not be greater than {NEWER_VERSIONS_LIMIT}"),
        )),
        newer_versions => Ok(NoncurrentAge {
            days,
            newer_versions,
        }),
    }
}

fn required_count(action: &Element, name: &'static str, least: u32) -> Result<u32, S3Error> {
    count(action, name, least)?.ok_or_else(|| missing(action, name))
}

/// Parses a number of days or versions. `least` is 0 or 1.
fn count(action: &Element, name: &'static str, least: u32) -> Result<Option<u32>, S3Error> {
    let Some(number) = integer::<i32>(action, name)? else {
        return Ok(None);
    };
    let count = u32::try_from(number).ok().filter(|count| *count >= least);
    count.map(Some).ok_or_else(|| {
        let sign = if least == 0 {
            "nonnegative"
        } else {
            "positive"
        };
        let action = action.name();
        let message = format!("'{name}' for {action} action must be a {sign} integer");
        S3Error::invalid_argument(name, &number.to_string(), message)
    })
}

fn size(parent: &Element, name: &str, least: u64) -> Result<Option<u64>, S3Error> {
    match integer::<i64>(parent, name)?.map(u64::try_from) {
        None => Ok(None),
        Some(Ok(size)) if (least..=SIZE_LIMIT).contains(&size) => Ok(Some(size)),
        Some(_) => Err(S3Error::invalid_request(format!(
            "'{name}' should be between {least} and {SIZE_LIMIT}."
        ))),
    }
}

fn integer<T: std::str::FromStr>(parent: &Element, name: &str) -> Result<Option<T>, S3Error> {
    let parse = |text: &str| {
        let number = text.trim().parse();
        number.map_err(|_| invalid_text(name, text, "an integer"))
    };
    parent.optional(name)?.map(parse).transpose()
}

fn missing(action: &Element, content: &str) -> S3Error {
    malformed(&format!("{} needs {content}", action.name()))
}
