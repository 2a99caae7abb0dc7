//! Writer for lifecycle rules. It keeps the form of each filter, because Terraform compares the forms.

use cairn_lifecycle::{Configuration, Filter, FilterForm, NoncurrentAge, Rule, Trigger};

use crate::date::format_iso8601;
use crate::xml::writer::XmlWriter;

/// Returns the `LifecycleConfiguration` document.
pub fn write_lifecycle(configuration: &Configuration) -> String {
    let mut xml = XmlWriter::with_root("LifecycleConfiguration");
    for rule in &configuration.rules {
        xml.open("Rule");
        xml.text("ID", &rule.id);
        filter(&mut xml, &rule.filter);
        let status = if rule.is_enabled {
            "Enabled"
        } else {
            "Disabled"
        };
        xml.text("Status", status);
        actions(&mut xml, rule);
        xml.close("Rule");
    }
    xml.finish()
}

fn filter(xml: &mut XmlWriter, filter: &Filter) {
    let parents: &[&str] = match filter.form {
        FilterForm::Rule => &[],
        FilterForm::Filter => &["Filter"],
        FilterForm::And => &["Filter", "And"],
    };
    for parent in parents {
        xml.open(parent);
    }
    xml.optional_text("Prefix", filter.prefix.as_deref());
    for (key, value) in &filter.tags {
        xml.group("Tag", &[("Key", key), ("Value", value)]);
    }
    optional(xml, "ObjectSizeGreaterThan", filter.larger_than);
    optional(xml, "ObjectSizeLessThan", filter.smaller_than);
    for parent in parents.iter().rev() {
        xml.close(parent);
    }
}

fn actions(xml: &mut XmlWriter, rule: &Rule) {
    for transition in &rule.transitions {
        xml.open("Transition");
        trigger(xml, transition.when);
        xml.text("StorageClass", transition.class.name());
        xml.close("Transition");
    }
    if rule.expiration.is_some() || rule.removes_expired_markers.is_some() {
        xml.open("Expiration");
        if let Some(when) = rule.expiration {
            trigger(xml, when);
        }
        optional(
            xml,
            "ExpiredObjectDeleteMarker",
            rule.removes_expired_markers,
        );
        xml.close("Expiration");
    }
    for transition in &rule.noncurrent_transitions {
        xml.open("NoncurrentVersionTransition");
        noncurrent_age(xml, transition.when);
        xml.text("StorageClass", transition.class.name());
        xml.close("NoncurrentVersionTransition");
    }
    if let Some(age) = rule.noncurrent_expiration {
        xml.open("NoncurrentVersionExpiration");
        noncurrent_age(xml, age);
        xml.close("NoncurrentVersionExpiration");
    }
    if let Some(days) = rule.abort_upload_days {
        xml.open("AbortIncompleteMultipartUpload");
        xml.value("DaysAfterInitiation", &days);
        xml.close("AbortIncompleteMultipartUpload");
    }
}

fn trigger(xml: &mut XmlWriter, when: Trigger) {
    match when {
        Trigger::Days(days) => xml.value("Days", &days),
        Trigger::Date(date) => xml.text("Date", &format_iso8601(date)),
    }
}

fn noncurrent_age(xml: &mut XmlWriter, age: NoncurrentAge) {
    xml.value("NoncurrentDays", &age.days);
    optional(xml, "NewerNoncurrentVersions", age.newer_versions);
}

fn optional(xml: &mut XmlWriter, name: &str, value: Option<impl ToString>) {
    if let Some(value) = value {
        xml.value(name, &value);
    }
}
