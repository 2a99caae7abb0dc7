//! `NotificationConfiguration`.

use md5::{Digest, Md5};

use crate::code::Code;
use crate::error::S3Error;
use crate::notification::{Destination, DestinationKind, EventFormat, EventType, KeyFilter, Rule};
use crate::xml::reader::{Element, Malformed};
use crate::xml::writer::XmlWriter;

const ROOT: &str = "NotificationConfiguration";
const ELEMENT_LIMIT: usize = 5_000;
const RULE_LIMIT: usize = 100;
/// Maximum length of a rule's id in characters.
const ID_LIMIT: usize = 255;
/// Maximum length of a prefix or suffix in bytes.
const FILTER_LIMIT: usize = 1024;

/// Message of AWS, followed by that of MinIO, which `mc event add --ignore-existing` looks for.
const OVERLAP: &str = "Configuration is ambiguously defined. Cannot have overlapping suffixes in two rules if \
                       the prefixes are overlapping for the same event type. An object key name filtering rule \
                       defined with overlapping prefixes, overlapping suffixes, or overlapping combinations of \
                       prefixes and suffixes for the same event types.";

/// Parses the notification rules of a bucket. A rule without an id gets one that depends on its content.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`, `InvalidArgument`, or `NotImplemented` for `EventBridge`.
pub fn parse_notification(document: &[u8]) -> Result<Vec<Rule>, S3Error> {
    let root = Element::parse_body(document, ROOT, ELEMENT_LIMIT)?;
    if root.optional_child("EventBridgeConfiguration")?.is_some() {
        let message = "EventBridge is not implemented. Send the events to a queue or a topic.";
        return Err(S3Error::with_message(Code::NotImplemented, message));
    }
    let elements = root.children(&DestinationKind::ALL.map(|kind| kind.elements().0))?;
    if elements.len() > RULE_LIMIT {
        let message =
            format!("A bucket can have at most {RULE_LIMIT} notification configurations.");
        return Err(S3Error::with_message(Code::InvalidArgument, message));
    }
    let mut rules: Vec<Rule> = Vec::new();
    for element in elements {
        let rule = read_rule(element)?;
        if let Some(other) = rules.iter().find(|other| other.conflicts_with(&rule)) {
            let hint = format!("the rules {} and {} overlap", other.id, rule.id);
            return Err(S3Error::with_message(Code::InvalidArgument, OVERLAP).hint(&hint));
        }
        if rules.iter().any(|other| other.id == rule.id) {
            let message = "Same ID used for multiple configurations. IDs must be unique.";
            return Err(S3Error::invalid_argument("Id", &rule.id, message));
        }
        rules.push(rule);
    }
    Ok(rules)
}

/// Returns the `NotificationConfiguration` document.
pub fn write_notification<'a>(rules: impl IntoIterator<Item = &'a Rule>) -> String {
    let mut xml = XmlWriter::with_root(ROOT);
    for rule in rules {
        let (element, arn_element) = rule.destination.kind.elements();
        xml.open(element);
        xml.text("Id", &rule.id);
        xml.text(arn_element, &rule.destination.arn);
        for event in &rule.events {
            xml.text("Event", event.name);
        }
        if rule.prefix.is_some() || rule.suffix.is_some() {
            write_filter(&mut xml, rule);
        }
        xml.close(element);
    }
    xml.finish()
}

fn write_filter(xml: &mut XmlWriter, rule: &Rule) {
    // MinIO's clients recognize only the lowercase names.
    let names = match rule.destination.format {
        EventFormat::Aws => ["Prefix", "Suffix"],
        EventFormat::Cairn | EventFormat::Minio => ["prefix", "suffix"],
    };
    xml.open("Filter");
    xml.open("S3Key");
    let mut filters = [(names[0], &rule.prefix), (names[1], &rule.suffix)];
    if rule.is_suffix_first {
        filters.reverse();
    }
    for (name, filter) in filters {
        if let Some(filter) = filter {
            xml.group("FilterRule", &[("Name", name), ("Value", &filter.text)]);
        }
    }
    xml.close("S3Key");
    xml.close("Filter");
}

fn read_rule(element: &Element) -> Result<Rule, S3Error> {
    let mut kinds = DestinationKind::ALL.into_iter();
    let kind = kinds
        .find(|kind| kind.elements().0 == element.name())
        .ok_or(Malformed)?;
    let (_, arn_element) = kind.elements();
    element.children(&["Id", arn_element, "Event", "Filter"])?;
    let arn = element.required(arn_element)?.trim();
    let destination = Destination::parse(kind, arn).ok_or_else(|| {
        S3Error::invalid_argument(arn_element, arn, "The ARN could not be parsed")
            .hint("the ARN of a target is arn:cairn:sqs::NAME:TYPE")
    })?;
    let id = element.optional("Id")?.unwrap_or_default();
    if id.chars().count() > ID_LIMIT {
        let message = format!("ID length exceeded allowed limit of {ID_LIMIT}");
        return Err(S3Error::invalid_argument("Id", id, message));
    }
    let mut rule = Rule {
        id: id.to_owned(),
        destination,
        events: read_events(element)?,
        prefix: None,
        suffix: None,
        is_suffix_first: false,
    };
    if let Some(filter) = element.optional_child("Filter")? {
        for key in filter.children(&["S3Key"])? {
            for filter_rule in key.children(&["FilterRule"])? {
                read_filter(filter_rule, &mut rule)?;
            }
        }
    }
    if id.is_empty() {
        rule.id = hex::encode(Md5::digest(write_notification([&rule])));
    }
    Ok(rule)
}

fn read_events(element: &Element) -> Result<Vec<EventType>, S3Error> {
    let mut events = Vec::new();
    for text in element.texts("Event")? {
        let event = EventType::parse(text.trim()).ok_or_else(|| {
            S3Error::invalid_argument(
                "Event",
                &text,
                "The event is not supported for notifications",
            )
        })?;
        if !events.contains(&event) {
            events.push(event);
        }
    }
    if events.is_empty() {
        return Err(S3Error::from(Malformed).hint("each configuration needs an Event"));
    }
    Ok(events)
}

fn read_filter(element: &Element, rule: &mut Rule) -> Result<(), S3Error> {
    element.children(&["Name", "Value"])?;
    let name = element.required("Name")?;
    let value = element.required("Value")?;
    let invalid = |message: String| S3Error::invalid_argument("FilterRule.Name", name, message);
    let part = name.trim().to_ascii_lowercase();
    let filter = match part.as_str() {
        "prefix" => &mut rule.prefix,
        "suffix" => &mut rule.suffix,
        _ => {
            return Err(invalid(
                "filter rule name must be either prefix or suffix".to_owned(),
            ));
        }
    };
    if filter.is_some() {
        return Err(invalid(format!(
            "Cannot specify more than one {part} rule in a filter."
        )));
    }
    if value.len() > FILTER_LIMIT {
        let message = format!(
            "Size of filter rule value cannot exceed {FILTER_LIMIT} bytes in UTF-8 representation"
        );
        return Err(S3Error::invalid_argument(
            "FilterRule.Value",
            value,
            message,
        ));
    }
    *filter = Some(KeyFilter::new(value, rule.destination.format));
    rule.is_suffix_first = part == "prefix" && rule.suffix.is_some();
    Ok(())
}

#[cfg(test)]
mod tests;
