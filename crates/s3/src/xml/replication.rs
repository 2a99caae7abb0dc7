//! `ReplicationConfiguration`.
//!
//! Source: AWS, "Replication configuration file elements". `DeleteReplication` is an extension of MinIO.

mod read;
#[cfg(test)]
mod tests;
mod write;

use std::collections::HashSet;

use cairn_types::name::ObjectKey;
use cairn_types::replication::ReplicationState;
use cairn_types::tag::Tags;

use super::reader::{Element, known_children, malformed};
use crate::error::S3Error;
use crate::replication::{Configuration, FilterForm, Rule};

pub use write::write_replication;

const ROOT: &str = "ReplicationConfiguration";
/// Only valid number of minutes in `Metrics` and `ReplicationTime`.
const MINUTES: &str = "15";
/// Maximum number of rules, as on AWS.
const RULE_LIMIT: usize = 1000;
/// Maximum number of elements. A rule with 10 tags and all options has fewer than 70.
const ELEMENT_LIMIT: usize = RULE_LIMIT * 70;
const ID_LIMIT: usize = 255;
const ARN_LIMIT: usize = 512;

/// Parses and checks the replication rules of a bucket. A rule without an id gets one.
/// The destinations are not looked up.
///
/// Cost: quadratic in the number of rules. Run this on the CPU pool.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`, `InvalidArgument` for values out of range, `InvalidRequest` for
/// contradictions and exceeded limits.
pub fn parse_replication(document: &[u8]) -> Result<Configuration, S3Error> {
    let root = Element::parse_body(document, ROOT, ELEMENT_LIMIT)?;
    let children = known_children(&root, &["Role", "Rule"])?.iter();
    let rules = children
        .filter(|child| child.name() == "Rule")
        .map(read::rule);
    let mut rules = rules.collect::<Result<Vec<_>, _>>()?;
    check_counts(&rules)?;
    name_rules(&mut rules);
    for (index, rule) in rules.iter().enumerate() {
        check_rule(rule)?;
        rules
            .iter()
            .take(index)
            .try_for_each(|earlier| check_pair(earlier, rule))?;
    }
    // MinIO's clients send no role.
    let role = root.optional("Role")?.unwrap_or_default().to_owned();
    Ok(Configuration { role, rules })
}

fn check_counts(rules: &[Rule]) -> Result<(), S3Error> {
    if rules.is_empty() {
        return Err(malformed("the configuration needs at least one Rule"));
    }
    let destinations: HashSet<_> = rules.iter().map(|rule| &rule.destination.bucket).collect();
    for (items, count, limit) in [
        ("rules", rules.len(), RULE_LIMIT),
        (
            "destination buckets",
            destinations.len(),
            ReplicationState::MAX_COPIES,
        ),
    ] {
        if count > limit {
            return Err(S3Error::invalid_request(format!(
                "The number of {items} must not exceed the allowed limit of {limit}."
            )));
        }
    }
    Ok(())
}

/// Gives each rule without an id the first unused one of `rule-1`, `rule-2` and so on.
fn name_rules(rules: &mut [Rule]) {
    let used: HashSet<String> = rules.iter().map(|rule| rule.id.clone()).collect();
    let unused = (1..=RULE_LIMIT)
        .map(|number| format!("rule-{number}"))
        .filter(|id| !used.contains(id));
    for (rule, id) in rules
        .iter_mut()
        .filter(|rule| rule.id.is_empty())
        .zip(unused)
    {
        rule.id = id;
    }
}

fn check_rule(rule: &Rule) -> Result<(), S3Error> {
    let filter = &rule.filter;
    let destination = &rule.destination;
    if rule.id.chars().count() > ID_LIMIT {
        let message = format!("ID length should not exceed allowed limit of {ID_LIMIT}");
        return Err(S3Error::invalid_argument("ID", &rule.id, message));
    }
    if !destination.bucket.starts_with("arn:") || destination.bucket.len() > ARN_LIMIT {
        let error = S3Error::invalid_argument("Bucket", &destination.bucket, "Invalid bucket ARN");
        return Err(error.hint("use arn:aws:s3:::BUCKET or arn:aws:s3:::REMOTE/BUCKET"));
    }
    Tags::of_object(filter.tags.clone()).map_err(|error| {
        S3Error::invalid_request("No object can have the tags of the filter.")
            .hint(&error.to_string())
    })?;
    let is_first_schema = filter.form == FilterForm::Rule;
    let problem = if filter.prefix().len() > ObjectKey::MAX_LEN {
        "The maximum size of a prefix is 1024."
    } else if is_first_schema && (rule.priority.is_some() || rule.delete_markers.is_some()) {
        "Priority and DeleteMarkerReplication cannot be used in a rule without a Filter."
    } else if !is_first_schema && rule.priority.is_none() {
        "Priority must be specified in a rule with a Filter."
    } else if !is_first_schema && rule.delete_markers.is_none() {
        "DeleteMarkerReplication must be specified in a rule with a Filter."
    } else if !filter.tags.is_empty() && rule.replicates_markers() {
        "Delete marker replication is not supported if any Tag filter is specified."
    } else if !filter.tags.is_empty() && rule.version_deletions == Some(true) {
        "DeleteReplication is not supported if any Tag filter is specified."
    } else if rule.kms_objects == Some(true) && destination.kms_key.is_none() {
        "ReplicaKmsKeyID must be specified if SseKmsEncryptedObjects is enabled."
    } else if rule.kms_objects.is_none() && destination.kms_key.is_some() {
        "SseKmsEncryptedObjects must be specified if EncryptionConfiguration is present."
    } else if destination.overrides_owner && destination.account.is_none() {
        "Account must be specified if AccessControlTranslation is present."
    } else {
        return Ok(());
    };
    Err(S3Error::invalid_request(problem).detail("RuleId", &rule.id))
}

/// Checks that two rules leave no doubt about which of them applies.
fn check_pair(earlier: &Rule, rule: &Rule) -> Result<(), S3Error> {
    if earlier.id == rule.id {
        return Err(S3Error::invalid_argument(
            "ID",
            &rule.id,
            "Rule Id must be unique",
        ));
    }
    let first = earlier.filter.prefix();
    let second = rule.filter.prefix();
    let problem = match (earlier.priority, rule.priority) {
        (Some(other), Some(priority)) if other == priority => {
            format!("Found duplicate priority {priority}.")
        }
        (None, None) if first.starts_with(second) || second.starts_with(first) => {
            format!("Found overlapping prefixes '{first}' and '{second}'.")
        }
        (Some(_), None) | (None, Some(_)) => {
            "Either all rules or none must have a Filter.".to_owned()
        }
        _ => return Ok(()),
    };
    Err(S3Error::invalid_request(problem).detail("RuleId", &rule.id))
}
