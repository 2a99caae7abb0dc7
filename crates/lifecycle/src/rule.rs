//! Rules, in enough detail that a client reads back what it has written.

use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;

use crate::day::Day;
use crate::transition::{Direction, MinimumSize, Transition};

/// Lifecycle configuration of a bucket. The default has no rules.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Configuration {
    /// Rules in the client's order.
    pub rules: Vec<Rule>,
    /// Size below which rules without a size condition cause no transition.
    pub minimum_size: MinimumSize,
    /// Permitted changes of the storage class.
    pub direction: Direction,
}

/// Filter with the actions on the versions and uploads that match it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rule {
    /// Name that is unique in the configuration.
    pub id: String,
    /// Whether the rule has any effect.
    pub is_enabled: bool,
    /// Conditions that a version must meet.
    pub filter: Filter,
    /// Time at which a current version is deleted, or a delete marker without other versions is removed.
    pub expiration: Option<Trigger>,
    /// Value of `ExpiredObjectDeleteMarker`: whether delete markers without other versions are removed.
    pub removes_expired_markers: Option<bool>,
    /// Transitions of current versions.
    pub transitions: Vec<Transition<Trigger>>,
    /// Age at which noncurrent versions are removed.
    pub noncurrent_expiration: Option<NoncurrentAge>,
    /// Transitions of noncurrent versions.
    pub noncurrent_transitions: Vec<Transition<NoncurrentAge>>,
    /// Days after its creation at which an open upload is aborted.
    pub abort_upload_days: Option<u32>,
}

/// Conditions of a rule, which must all hold. The default matches everything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// Place of the conditions in the XML document. It has no effect on their meaning.
    pub form: FilterForm,
    /// Start of the key.
    pub prefix: Option<String>,
    /// Keys and values of the tags that a version must have.
    pub tags: Vec<(String, String)>,
    /// Exclusive lower bound of the length in bytes.
    pub larger_than: Option<u64>,
    /// Exclusive upper bound of the length in bytes.
    pub smaller_than: Option<u64>,
}

/// XML element that contains the conditions of a rule.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum FilterForm {
    /// `Rule` itself, as in the first version of the API. The only condition is the prefix.
    Rule,
    /// `Filter`, with at most one condition.
    #[default]
    Filter,
    /// `And` inside `Filter`.
    And,
}

/// Time of an action on a current version. Triggers of the same variant are ordered by time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trigger {
    /// Number of days after the creation of the version.
    Days(u32),
    /// Midnight UTC from which the action applies, also to versions that are created later.
    Date(Timestamp),
}

/// Age that a noncurrent version must reach for an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoncurrentAge {
    /// Number of days after the creation of the next newer version.
    pub days: u32,
    /// Number of newest noncurrent versions that are exempt, including delete markers.
    pub newer_versions: Option<u32>,
}

/// Time of an action as response headers report it, which is always in real days.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deadline<'a> {
    /// Midnight UTC from which the action is due.
    pub at: Timestamp,
    /// Id of the first rule with that time.
    pub rule_id: &'a str,
}

impl Configuration {
    /// Returns the earliest expiration of a current version. Cost: one pass over the rules.
    pub fn expiration(
        &self,
        key: &str,
        len: u64,
        tags: &Tags,
        created: Timestamp,
    ) -> Option<Deadline<'_>> {
        self.earliest(key, |rule| {
            let at = match rule.expiration? {
                Trigger::Days(days) => Day::REAL.after(created, days),
                Trigger::Date(date) => date,
            };
            rule.filter.matches(len, tags).then_some(at)
        })
    }

    /// Returns the earliest abort of an upload. Cost: one pass over the rules.
    pub fn abort(&self, key: &str, initiated: Timestamp) -> Option<Deadline<'_>> {
        self.earliest(key, |rule| {
            Some(Day::REAL.after(initiated, rule.abort_upload_days?))
        })
    }

    /// Returns the enabled rules whose prefix matches `key`.
    pub(crate) fn rules_for<'a>(&'a self, key: &str) -> impl Iterator<Item = &'a Rule> {
        let enabled = self.rules.iter().filter(|rule| rule.is_enabled);
        enabled.filter(move |rule| key.starts_with(rule.filter.prefix()))
    }

    fn earliest(
        &self,
        key: &str,
        time_of: impl Fn(&Rule) -> Option<Timestamp>,
    ) -> Option<Deadline<'_>> {
        let deadlines = self.rules_for(key).filter_map(|rule| {
            let rule_id = &rule.id;
            time_of(rule).map(|at| Deadline { at, rule_id })
        });
        deadlines.min_by_key(|deadline| deadline.at)
    }
}

impl Filter {
    /// Returns the prefix, which is empty if the filter has none.
    pub fn prefix(&self) -> &str {
        self.prefix.as_deref().unwrap_or_default()
    }

    /// Whether the filter has a lower or an upper bound for the length.
    pub const fn limits_size(&self) -> bool {
        self.larger_than.is_some() || self.smaller_than.is_some()
    }

    /// Whether a version meets the conditions other than the prefix.
    pub(crate) fn matches(&self, len: u64, tags: &Tags) -> bool {
        let is_set = |(key, value): &(String, String)| tags.get(key) == Some(value);
        self.larger_than.is_none_or(|bound| len > bound)
            && self.smaller_than.is_none_or(|bound| len < bound)
            && self.tags.iter().all(is_set)
    }
}

impl Trigger {
    /// Returns the time at which the action is due for a version.
    pub(crate) fn due(self, created: Timestamp, day: Day) -> Timestamp {
        match self {
            Self::Days(days) => day.after(created, days),
            Self::Date(date) => date.max(day.end_of_grace(created)),
        }
    }
}

impl NoncurrentAge {
    /// Returns the time at which the action is due for a version that has been noncurrent `since` then, and
    /// follows `newer` other noncurrent versions. `None` if the version is exempt.
    pub(crate) fn due(self, since: Timestamp, newer: u32, day: Day) -> Option<Timestamp> {
        (newer >= self.newer_versions.unwrap_or(0)).then(|| day.after(since, self.days))
    }
}
