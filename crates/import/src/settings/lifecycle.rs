//! Lifecycle rules. A translated rule never deletes more than at the source: actions may be left out or delayed,
//! but conditions never. An unknown element could be a condition, so the action or the rule around it is left out.

use cairn_lifecycle::Configuration;
use cairn_s3::dialect::Dialect;
use cairn_s3::error::S3Error;
use cairn_s3::xml::Element;
use cairn_s3::xml::lifecycle::{MINIMUM_SIZE_HEADER, parse_lifecycle};
use cairn_types::settings::{DocumentKind, SettingChange};
use http::HeaderMap;

use super::translation::{Translation, Untranslatable};
use super::xml;

const NONCURRENT: &str = "NoncurrentVersionExpiration";

const ACTIONS: [&str; 5] = [
    "Expiration",
    NONCURRENT,
    "AbortIncompleteMultipartUpload",
    "Transition",
    "NoncurrentVersionTransition",
];

/// Elements of MinIO that only add deletions.
const EXTENSIONS: [&str; 3] = [
    "AllVersionsExpiration",
    "DelMarkerExpiration",
    "ExpiredObjectAllVersions",
];

pub(super) fn translate(
    translation: &mut Translation<'_>,
    root: &Element,
    headers: &HeaderMap,
) -> Result<(), Untranslatable> {
    let mut rules = String::new();
    let mut earlier = Vec::new();
    for (rule, number) in root.find_all(&["Rule"]).into_iter().zip(1_u32..) {
        let id = rule
            .find("ID")
            .map_or_else(|| number.to_string(), str::to_owned);
        let mut notes = Vec::new();
        rules.extend(translate_rule(
            rule,
            &earlier,
            translation.source.is_minio,
            &mut notes,
        ));
        earlier.push(rule);
        for note in notes {
            translation.note(format!("lifecycle: rule {id}: {note}"));
        }
    }
    if rules.is_empty() {
        return Ok(());
    }
    let minimum_size = headers
        .get(MINIMUM_SIZE_HEADER)
        .and_then(|value| value.to_str().ok());
    let document = Some(parse(&rules, minimum_size)?.to_document()?);
    let change = SettingChange::Document {
        kind: DocumentKind::Lifecycle,
        document,
    };
    translation.hold_back(
        change,
        "lifecycle:",
        "no rule acts on an incomplete history",
    );
    Ok(())
}

/// Returns a rule with the actions that are valid here; `None` if there are none.
fn translate_rule(
    rule: &Element,
    earlier: &[&Element],
    is_minio: bool,
    notes: &mut Vec<String>,
) -> Option<String> {
    for extension in rule
        .find_all(&EXTENSIONS)
        .iter()
        .filter(|extension| extension.text() != "false")
    {
        notes.push(format!(
            "{} is left out, because only MinIO has it; old versions stay",
            extension.name()
        ));
    }
    let is_standard = |element: &Element| !EXTENSIONS.contains(&element.name());
    let children = rule.elements().iter().filter(|child| is_standard(child));
    let (actions, conditions): (Vec<_>, Vec<_>) =
        children.partition(|child| ACTIONS.contains(&child.name()));
    let conditions = write_conditions(&conditions);
    let mut kept = String::new();
    for action in actions {
        let name = action.name();
        let mut text = xml::filtered(action, &is_standard);
        if let Some(tier) = action.find("StorageClass").filter(|_| is_minio) {
            notes.push(format!(
                "{name} is left out, because {tier} is a tier of the source"
            ));
            continue;
        }
        if is_minio && name == NONCURRENT && is_overridden(rule, earlier) {
            notes.push(format!("{name} is left out, because it would delete versions that an earlier rule keeps on MinIO"));
            continue;
        }
        if is_minio
            && action.find("NewerNoncurrentVersions").is_some()
            && action.find("NoncurrentDays").is_none()
        {
            notes.push("surplus versions expire after a day instead of at once, because Cairn needs NoncurrentDays".to_owned());
            text = text.replacen('>', "><NoncurrentDays>1</NoncurrentDays>", 1);
        }
        match parse(&format!("<Rule>{conditions}{kept}{text}</Rule>"), None) {
            Ok(_) => kept.push_str(&text),
            Err(error) => notes.push(format!("{name} is left out: {}", xml::explain(&error))),
        }
    }
    (!kept.is_empty()).then(|| format!("<Rule>{conditions}{kept}</Rule>"))
}

/// Writes the elements of a rule that are no actions. A prefix moves into a filter, because a configuration must
/// not mix both forms.
fn write_conditions(elements: &[&Element]) -> String {
    let mut text = String::new();
    for element in elements {
        let written = xml::filtered(element, &|_| true);
        match element.name() {
            "Prefix" | "Filter" if element.text().is_empty() && element.elements().is_empty() => {}
            "Prefix" => text.extend(["<Filter>", &written, "</Filter>"]),
            _ => text.push_str(&written),
        }
    }
    if !text.contains("<Filter>") {
        text.push_str("<Filter/>");
    }
    text
}

/// Returns the days and the number of versions of an enabled rule that limits the number of versions.
fn version_limit(rule: &Element) -> Option<(u64, u64)> {
    let action = *rule.find_all(&[NONCURRENT]).first()?;
    let number = |name| action.find(name)?.parse().ok();
    let limit = (
        number("NoncurrentDays").unwrap_or(0),
        number("NewerNoncurrentVersions")?,
    );
    (rule.find("Status") == Some("Enabled")).then_some(limit)
}

/// Whether an earlier rule keeps more versions of some of a rule's keys. MinIO applies only the first limit on the
/// number of versions that matches a key, whereas Cairn applies all.
fn is_overridden(rule: &Element, earlier: &[&Element]) -> bool {
    let Some((days, versions)) = version_limit(rule) else {
        return false;
    };
    earlier.iter().any(|other| {
        let [own, its] = [rule, other].map(|rule| rule.find("Prefix").unwrap_or_default());
        (own.starts_with(its) || its.starts_with(own))
            && version_limit(other).is_some_and(|limit| limit.0 > days || limit.1 > versions)
    })
}

fn parse(rules: &str, minimum_size: Option<&str>) -> Result<Configuration, S3Error> {
    let document = format!("<LifecycleConfiguration>{rules}</LifecycleConfiguration>");
    parse_lifecycle(document.as_bytes(), minimum_size, Dialect::Aws, 1)
}
