//! Parser for one replication rule. It checks the schema and the range of each value.
//!
//! MinIO's clients send unset options as empty elements, so those count as missing.

use cairn_types::storage_class::StorageClass;

use super::MINUTES;
use crate::error::S3Error;
use crate::replication::{Filter, FilterForm, Rule, RuleDestination, TimeControl};
use crate::xml::reader::{Element, invalid_text, is_enabled, known_children, malformed};

/// Parses a `Rule`. Its id is empty if it has none.
pub(super) fn rule(element: &Element) -> Result<Rule, S3Error> {
    known_children(
        element,
        &[
            "ID",
            "Status",
            "Priority",
            "Prefix",
            "Filter",
            "DeleteMarkerReplication",
            "DeleteReplication",
            "ExistingObjectReplication",
            "SourceSelectionCriteria",
            "Destination",
        ],
    )?;
    let priority = text(element, "Priority")?.map(|text| {
        let priority = text
            .parse::<i32>()
            .ok()
            .and_then(|number| u32::try_from(number).ok());
        priority.ok_or_else(|| invalid_text("Priority", text, "a nonnegative integer"))
    });
    let mut rule = Rule {
        id: element.optional("ID")?.unwrap_or_default().to_owned(),
        is_enabled: is_enabled(element)?,
        priority: priority.transpose()?,
        filter: filter(element)?,
        delete_markers: switch(element, "DeleteMarkerReplication")?,
        version_deletions: switch(element, "DeleteReplication")?,
        existing_objects: switch(element, "ExistingObjectReplication")?,
        destination: destination(element)?,
        ..Rule::default()
    };
    if let Some(criteria) = element.optional_child("SourceSelectionCriteria")? {
        known_children(
            criteria,
            &["SseKmsEncryptedObjects", "ReplicaModifications"],
        )?;
        rule.kms_objects = switch(criteria, "SseKmsEncryptedObjects")?;
        rule.replica_modifications = switch(criteria, "ReplicaModifications")?;
    }
    Ok(rule)
}

fn filter(rule: &Element) -> Result<Filter, S3Error> {
    let Some(element) = rule.optional_child("Filter")? else {
        return conditions(rule, &[], FilterForm::Rule);
    };
    if rule.optional("Prefix")?.is_some() {
        return Err(malformed("a Rule cannot have both Prefix and Filter"));
    }
    let count = |filter: &Filter| usize::from(!filter.prefix().is_empty()) + filter.tags.len();
    let outer = conditions(
        element,
        known_children(element, &["Prefix", "Tag", "And"])?,
        FilterForm::Filter,
    )?;
    let inner = element.optional_child("And")?.map(|and| {
        conditions(
            and,
            known_children(and, &["Prefix", "Tag"])?,
            FilterForm::And,
        )
    });
    let is_bare = outer.prefix.is_none() && outer.tags.is_empty();
    let is_used = |inner: &Filter| count(inner) > 0 || (is_bare && inner.prefix.is_some());
    match (count(&outer), inner.transpose()?.filter(is_used)) {
        (0, Some(inner)) => Ok(inner),
        (0 | 1, None) => Ok(outer),
        _ => Err(malformed("several conditions must be inside And")),
    }
}

/// Parses the prefix of `parent`, and the tags among its `children`.
fn conditions(parent: &Element, children: &[Element], form: FilterForm) -> Result<Filter, S3Error> {
    let mut tags = Vec::new();
    for tag in children.iter().filter(|child| child.name() == "Tag") {
        if !known_children(tag, &["Key", "Value"])?.is_empty() {
            let value = tag.optional("Value")?.unwrap_or_default();
            tags.push((tag.required("Key")?.to_owned(), value.to_owned()));
        }
    }
    let prefix = parent.optional("Prefix")?.map(str::to_owned);
    Ok(Filter { form, prefix, tags })
}

fn destination(rule: &Element) -> Result<RuleDestination, S3Error> {
    let missing = || malformed("a Rule needs a Destination with a Bucket");
    let element = rule.optional_child("Destination")?.ok_or_else(missing)?;
    known_children(
        element,
        &[
            "Bucket",
            "Account",
            "StorageClass",
            "AccessControlTranslation",
            "EncryptionConfiguration",
            "Metrics",
            "ReplicationTime",
        ],
    )?;
    let storage_class = text(element, "StorageClass")?.map(|name| {
        StorageClass::parse(name)
            .ok_or_else(|| invalid_text("StorageClass", name, "a class such as STANDARD_IA"))
    });
    Ok(RuleDestination {
        bucket: text(element, "Bucket")?.ok_or_else(missing)?.to_owned(),
        account: text(element, "Account")?.map(str::to_owned),
        storage_class: storage_class.transpose()?,
        overrides_owner: has_constant(element, "AccessControlTranslation", "Owner", "Destination")?,
        kms_key: nested_text(element, "EncryptionConfiguration", "ReplicaKmsKeyID")?
            .map(str::to_owned),
        metrics: time_control(element, "Metrics", "EventThreshold")?,
        replication_time: time_control(element, "ReplicationTime", "Time")?,
    })
}

fn time_control(parent: &Element, name: &str, time: &str) -> Result<Option<TimeControl>, S3Error> {
    let Some(element) = parent.optional_child(name)? else {
        return Ok(None);
    };
    known_children(element, &["Status", time])?;
    Ok(Some(TimeControl {
        is_enabled: is_enabled(element)?,
        has_time: has_constant(element, time, "Minutes", MINUTES)?,
    }))
}

/// Parses a child that contains only a `Status`.
fn switch(parent: &Element, name: &str) -> Result<Option<bool>, S3Error> {
    let status = nested_text(parent, name, "Status")?;
    status
        .map(|_| is_enabled(parent.required_child(name)?))
        .transpose()
}

/// Whether a nested leaf exists whose only valid text is `constant`.
fn has_constant(parent: &Element, name: &str, leaf: &str, constant: &str) -> Result<bool, S3Error> {
    match nested_text(parent, name, leaf)? {
        Some(other) if other != constant => Err(invalid_text(leaf, other, constant)),
        found => Ok(found.is_some()),
    }
}

/// Returns the text of `leaf`, which must be the only content of the child `name`.
fn nested_text<'a>(
    parent: &'a Element,
    name: &str,
    leaf: &str,
) -> Result<Option<&'a str>, S3Error> {
    let Some(element) = parent.optional_child(name)? else {
        return Ok(None);
    };
    known_children(element, &[leaf])?;
    text(element, leaf)
}

fn text<'a>(parent: &'a Element, name: &str) -> Result<Option<&'a str>, S3Error> {
    Ok(parent
        .optional(name)?
        .map(str::trim)
        .filter(|text| !text.is_empty()))
}
