//! Checks for lifecycle rules that contradict themselves or each other.

use std::collections::HashSet;
use std::mem::discriminant;

use cairn_lifecycle::{
    Day, Filter, FilterForm, NoncurrentAge, Rule, Transition, Trigger, coldness,
};
use cairn_types::name::ObjectKey;
use cairn_types::storage_class::StorageClass;
use cairn_types::tag::{Tags, TagsError};

use crate::date::format_iso8601;
use crate::dialect::Dialect;
use crate::error::S3Error;

/// Maximum length of a rule ID in characters.
const ID_LIMIT: usize = 255;
/// Days that AWS requires between a transition to a class for infrequent access and the next one.
const INFREQUENT_ACCESS_DAYS: u32 = 30;

/// Transitions and expiration of either the current or the noncurrent versions in one rule.
struct Timeline {
    /// Start of the names of the actions' elements.
    scope: &'static str,
    /// Name of the element with the number of days.
    days_element: &'static str,
    transitions: Vec<Transition<Trigger>>,
    expiration: Option<Trigger>,
}

/// Checks one rule, and adds its id to the `ids` of the earlier ones.
pub(super) fn rule(
    rule: &Rule,
    ids: &mut HashSet<String>,
    dialect: Dialect,
) -> Result<(), S3Error> {
    if rule.id.chars().count() > ID_LIMIT {
        let message = format!("ID length should not exceed allowed limit of {ID_LIMIT}");
        return Err(S3Error::invalid_argument("ID", &rule.id, message));
    }
    if !ids.insert(rule.id.clone()) {
        let message = "Rule ID must be unique. Found same ID for more than one rule";
        return Err(S3Error::invalid_argument("ID", &rule.id, message));
    }
    filter(&rule.filter)?;
    actions(rule, dialect)
}

/// Checks that the rules of a configuration do not contradict each other.
pub(super) fn together(rules: &[Rule], dialect: Dialect) -> Result<(), S3Error> {
    if dialect.restricts_lifecycle_rules_without_filter() && rules.iter().any(has_own_prefix) {
        first_api_version(rules)?;
    }
    Ok(())
}

fn filter(filter: &Filter) -> Result<(), S3Error> {
    if filter.prefix().len() > ObjectKey::MAX_LEN {
        return Err(S3Error::invalid_request(
            "The maximum size of a prefix is 1024",
        ));
    }
    if let (Some(lower), Some(upper)) = (filter.larger_than, filter.smaller_than)
        && upper <= lower
    {
        return Err(S3Error::invalid_request(
            "'ObjectSizeLessThan' has to be a value greater than 'ObjectSizeGreaterThan'.",
        ));
    }
    match Tags::of_object(filter.tags.clone()) {
        Ok(_) => Ok(()),
        Err(TagsError::DuplicateKey) => Err(S3Error::invalid_request(
            "Duplicate Tag Keys are not allowed.",
        )),
        Err(error) => Err(S3Error::invalid_request(format!(
            "Invalid Filter: {error}."
        ))),
    }
}

fn actions(rule: &Rule, dialect: Dialect) -> Result<(), S3Error> {
    if action_names(rule).next().is_none() {
        let message = "At least one action needs to be specified in a rule";
        return Err(S3Error::invalid_request(message));
    }
    // Uploads and delete markers have neither tags nor a size.
    let abort = rule
        .abort_upload_days
        .map(|_| "AbortIncompleteMultipartUpload");
    let marker =
        (rule.removes_expired_markers == Some(true)).then_some("ExpiredObjectDeleteMarker");
    let tags = rule.filter.tags.first().map(|_| "Tags");
    let size = rule.filter.limits_size().then_some("Object Size");
    if let (Some(action), Some(condition)) = (abort.or(marker), tags.or(size)) {
        let message = format!("{action} cannot be specified with {condition}.");
        return Err(S3Error::invalid_request(message));
    }
    for timeline in [Timeline::current(rule), Timeline::noncurrent(rule)] {
        timeline.check_consistency()?;
        if dialect.restricts_transitions() {
            timeline.check_class_order()?;
        }
    }
    Ok(())
}

/// Checks a configuration in which a rule has a prefix outside of a filter.
fn first_api_version(rules: &[Rule]) -> Result<(), S3Error> {
    let mut prefixes = Vec::new();
    for rule in rules {
        if rule.filter.form != FilterForm::Rule {
            let error =
                S3Error::invalid_request("Filter element can only be used in Lifecycle V2.");
            return Err(error.hint("Move the Prefix of every rule into a Filter"));
        }
        let ages = rule.noncurrent_transitions.iter().map(|step| step.when);
        let mut ages = ages.chain(rule.noncurrent_expiration);
        if ages.any(|age| age.newer_versions.is_some()) {
            let message = "NewerNoncurrentVersions element can only be used in Lifecycle V2.";
            return Err(S3Error::invalid_request(message).hint("Move the Prefix into a Filter"));
        }
        prefixes.extend(action_names(rule).map(|action| (action, rule.filter.prefix())));
    }
    // In sorted order, a prefix of any other entry is also a prefix of its direct successor.
    prefixes.sort_unstable();
    for [(action, short), (other_action, long)] in prefixes.array_windows() {
        if action == other_action && long.starts_with(short) {
            return Err(S3Error::invalid_request(format!(
                "Found overlapping prefixes '{short}' and '{long}' for same action type '{action}'"
            )));
        }
    }
    Ok(())
}

fn has_own_prefix(rule: &Rule) -> bool {
    rule.filter.form == FilterForm::Rule && rule.filter.prefix.is_some()
}

/// Returns the element names of the kinds of actions that a rule has.
fn action_names(rule: &Rule) -> impl Iterator<Item = &'static str> {
    let expires = rule.expiration.is_some() || rule.removes_expired_markers.is_some();
    let names = [
        expires.then_some("Expiration"),
        rule.transitions.first().map(|_| "Transition"),
        rule.noncurrent_expiration
            .map(|_| "NoncurrentVersionExpiration"),
        rule.noncurrent_transitions
            .first()
            .map(|_| "NoncurrentVersionTransition"),
        rule.abort_upload_days
            .map(|_| "AbortIncompleteMultipartUpload"),
    ];
    names.into_iter().flatten()
}

impl Timeline {
    fn current(rule: &Rule) -> Self {
        Self {
            scope: "",
            days_element: "Days",
            transitions: rule.transitions.clone(),
            expiration: rule.expiration,
        }
    }

    fn noncurrent(rule: &Rule) -> Self {
        let days = |age: NoncurrentAge| Trigger::Days(age.days);
        let transitions = rule.noncurrent_transitions.iter().map(|step| Transition {
            when: days(step.when),
            class: step.class,
        });
        Self {
            scope: "NoncurrentVersion",
            days_element: "NoncurrentDays",
            transitions: transitions.collect(),
            expiration: rule.noncurrent_expiration.map(days),
        }
    }

    /// Checks that the times are comparable, that no class occurs twice, and that the expiration comes last.
    fn check_consistency(&self) -> Result<(), S3Error> {
        let scope = self.scope;
        let times = || self.transitions.iter().map(|step| step.when);
        let kinds = times()
            .chain(self.expiration)
            .map(|when| discriminant(&when));
        if kinds.collect::<HashSet<_>>().len() > 1 {
            return Err(S3Error::invalid_request(
                "Found mixed 'Date' and 'Days' based Expiration and Transition actions in lifecycle rule",
            ));
        }
        let classes = self.transitions.iter().map(|step| step.class.name());
        if classes.collect::<HashSet<_>>().len() < self.transitions.len() {
            return Err(S3Error::invalid_request(format!(
                "'StorageClass' must be different for '{scope}Transition' actions in same 'Rule'"
            )));
        }
        match self.expiration {
            Some(end) if times().any(|when| when >= end) => {
                let demand = format!("greater than in the {scope}Transition action");
                Err(self.too_early("Expiration", end, &demand))
            }
            _ => Ok(()),
        }
    }

    /// Checks that colder classes come later, with AWS's minimum times for infrequent access.
    fn check_class_order(mut self) -> Result<(), S3Error> {
        let minimum_days = |class| match class {
            StorageClass::StandardIa | StorageClass::OnezoneIa => INFREQUENT_ACCESS_DAYS,
            _ => 0,
        };
        self.transitions.sort_by_key(|step| coldness(step.class));
        for [warm, cold] in self.transitions.array_windows() {
            let gap = minimum_days(warm.class).max(1);
            let earliest = match warm.when {
                Trigger::Days(days) => Trigger::Days(days.saturating_add(gap)),
                Trigger::Date(date) => Trigger::Date(Day::REAL.after(date, gap)),
            };
            if cold.when < earliest {
                let from = warm.class.name();
                let to = cold.class.name();
                let demand = format!("at least {gap} days later for '{to}' than for '{from}'");
                return Err(self.too_early("Transition", cold.when, &demand));
            }
        }
        Ok(())
    }

    fn too_early(&self, action: &str, when: Trigger, demand: &str) -> S3Error {
        let (element, value) = match when {
            Trigger::Days(days) => (self.days_element, days.to_string()),
            Trigger::Date(date) => ("Date", format_iso8601(date)),
        };
        let scope = self.scope;
        let message = format!("'{element}' in {scope}{action} action must be {demand}");
        S3Error::invalid_argument(element, &value, message)
    }
}
