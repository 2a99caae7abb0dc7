//! Notification rules. Only a gateway can check whether their targets exist.

use cairn_s3::error::S3Error;
use cairn_s3::notification::Rule;
use cairn_s3::xml::Element;
use cairn_s3::xml::notification::{parse_notification, write_notification};
use cairn_s3_client::Client;
use cairn_types::settings::DocumentKind;

use super::translation::Translation;
use super::{put, xml};
use crate::ImportError;

/// Collects the rules, without the events that Cairn does not have.
pub(super) fn translate(translation: &mut Translation<'_>, root: &Element) {
    for rule in root.elements() {
        let target = ["Queue", "Topic", "CloudFunction"]
            .into_iter()
            .find_map(|name| rule.find(name));
        let target = target.unwrap_or(rule.name());
        let events: Vec<_> = rule
            .find_all(&["Event"])
            .into_iter()
            .map(Element::text)
            .collect();
        let (known, unknown): (Vec<_>, Vec<_>) = events
            .iter()
            .partition(|event| parse(rule, &[event]).is_ok());
        match parse(rule, if known.is_empty() { &events } else { &known }) {
            Ok(rules) => {
                translation.notifications.extend(rules);
                if !unknown.is_empty() {
                    let names = unknown.join(", ");
                    translation.note(format!(
                        "notifications: {target} gets no {names}, because Cairn has no such events"
                    ));
                }
            }
            Err(error) => translation.note(format!(
                "notifications: a rule for {target} is left out: {}",
                xml::explain(&error)
            )),
        }
    }
}

/// Stores the rules that this cluster accepts, and adds a note for each other one.
pub(super) async fn store(
    local: &Client,
    translation: &mut Translation<'_>,
) -> Result<(), ImportError> {
    let rules = std::mem::take(&mut translation.notifications);
    let bucket = translation.bucket;
    let put = |document| put(local, bucket, "notification", document);
    let all = write_notification(&rules);
    if rules.is_empty() {
        return Ok(());
    }
    let stored = if translation.is_stored(DocumentKind::Notification, &all) {
        Ok(())
    } else {
        put(all).await
    };
    if !matches!(stored, Err(ImportError::Refused(_))) {
        translation.settled.insert(DocumentKind::Notification);
        return stored;
    }
    let mut accepted = Vec::new();
    for rule in &rules {
        match put(write_notification(accepted.iter().copied().chain([rule]))).await {
            Ok(()) => {
                accepted.push(rule);
                translation.settled.insert(DocumentKind::Notification);
            }
            Err(ImportError::Refused(reason)) => {
                translation.note(format!(
                    "notifications: a rule for {} is left out: {reason}",
                    rule.destination.arn
                ));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Parses one rule with only these events.
fn parse(rule: &Element, events: &[&str]) -> Result<Vec<Rule>, S3Error> {
    let rule = xml::filtered(rule, &|child| {
        child.name() != "Event" || events.contains(&child.text())
    });
    parse_notification(
        format!("<NotificationConfiguration>{rule}</NotificationConfiguration>").as_bytes(),
    )
}
