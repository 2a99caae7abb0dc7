//! Writer for replication rules.

use cairn_types::storage_class::StorageClass;

use super::{MINUTES, ROOT};
use crate::replication::{Configuration, Filter, FilterForm, Rule, RuleDestination};
use crate::xml::writer::XmlWriter;

/// Returns the document from which `parse_replication` reads the same configuration.
pub fn write_replication(configuration: &Configuration) -> String {
    let mut xml = XmlWriter::with_root(ROOT);
    xml.text("Role", &configuration.role);
    for rule in &configuration.rules {
        write_rule(&mut xml, rule);
    }
    xml.finish()
}

fn write_rule(xml: &mut XmlWriter, rule: &Rule) {
    xml.open("Rule");
    xml.text("ID", &rule.id);
    if let Some(priority) = rule.priority {
        xml.value("Priority", &priority);
    }
    write_filter(xml, &rule.filter);
    xml.text("Status", status(rule.is_enabled));
    write_switch(xml, "DeleteMarkerReplication", rule.delete_markers);
    write_switch(xml, "DeleteReplication", rule.version_deletions);
    write_switch(xml, "ExistingObjectReplication", rule.existing_objects);
    if rule.kms_objects.or(rule.replica_modifications).is_some() {
        xml.open("SourceSelectionCriteria");
        write_switch(xml, "SseKmsEncryptedObjects", rule.kms_objects);
        write_switch(xml, "ReplicaModifications", rule.replica_modifications);
        xml.close("SourceSelectionCriteria");
    }
    write_destination(xml, &rule.destination);
    xml.close("Rule");
}

fn write_filter(xml: &mut XmlWriter, filter: &Filter) {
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
    for parent in parents.iter().rev() {
        xml.close(parent);
    }
}

fn write_destination(xml: &mut XmlWriter, destination: &RuleDestination) {
    xml.open("Destination");
    xml.text("Bucket", &destination.bucket);
    xml.optional_text("Account", destination.account.as_deref());
    xml.optional_text(
        "StorageClass",
        destination.storage_class.map(StorageClass::name),
    );
    let owner = destination.overrides_owner.then_some("Destination");
    write_nested(xml, "AccessControlTranslation", "Owner", owner);
    let key = destination.kms_key.as_deref();
    write_nested(xml, "EncryptionConfiguration", "ReplicaKmsKeyID", key);
    for (name, time, control) in [
        ("ReplicationTime", "Time", destination.replication_time),
        ("Metrics", "EventThreshold", destination.metrics),
    ] {
        if let Some(control) = control {
            xml.open(name);
            xml.text("Status", status(control.is_enabled));
            write_nested(xml, time, "Minutes", control.has_time.then_some(MINUTES));
            xml.close(name);
        }
    }
    xml.close("Destination");
}

fn write_switch(xml: &mut XmlWriter, name: &str, is_enabled: Option<bool>) {
    write_nested(xml, name, "Status", is_enabled.map(status));
}

fn write_nested(xml: &mut XmlWriter, name: &str, leaf: &str, text: Option<&str>) {
    if let Some(text) = text {
        xml.group(name, &[(leaf, text)]);
    }
}

const fn status(is_enabled: bool) -> &'static str {
    if is_enabled { "Enabled" } else { "Disabled" }
}
