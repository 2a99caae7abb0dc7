//! Counts the objects that a rule of expiry would delete at once, before the rule is stored.

use std::fmt;
use std::sync::Arc;

use cairn_admin_api::units::counted;
use cairn_cluster_client::Objects;
use cairn_lifecycle::{Configuration, Day, Rule, Trigger};
use cairn_types::namespace::data::{ListVersions, ListedVersion};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::{BucketSettings, DocumentKind};
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use super::BucketAdmin;

/// Number of versions in a page of the listing.
const PAGE_LEN: u32 = 1_000;

/// Maximum number of pages that are read for one rule.
const PAGES_MAX: u32 = 100;

/// Parts of a lifecycle rule that delete versions.
#[derive(Debug, Clone, Copy, Default)]
pub struct Expiry<'a> {
    /// Start of the keys; empty for all.
    pub prefix: &'a str,
    /// Age at which a current object is deleted.
    pub days: Option<u32>,
    /// Time after which a version that is no longer current is deleted.
    pub noncurrent_days: Option<u32>,
    /// Number of the newest old versions of a key that stay.
    pub keep_versions: u32,
}

/// Versions that have reached the age of a rule. Those under a lock are counted, although they stay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DueCount {
    /// Number of current objects that are due.
    pub objects: u64,
    /// Number of old versions that are due.
    pub old_versions: u64,
    /// Number of versions and delete markers that were looked at.
    pub examined: u64,
    /// Whether all versions were looked at. Otherwise the numbers are lower limits.
    pub is_complete: bool,
}

/// Count in progress, which receives the versions of each key from the newest to the oldest.
struct Counter<'a> {
    rule: Expiry<'a>,
    day: Day,
    now: Timestamp,
    /// Time of the preceding version, since which the next one of its key is not current.
    successor_time: Timestamp,
    /// Number of old versions of the present key so far.
    newer_versions: u32,
    count: DueCount,
}

/// Returns the lifecycle rules of a bucket; none if they cannot be read.
pub fn rules_of(settings: &BucketSettings) -> Vec<Rule> {
    let document = settings.documents.get(&DocumentKind::Lifecycle);
    let present = document.and_then(|document| Configuration::from_document(document).ok());
    present.unwrap_or_default().rules
}

impl Expiry<'_> {
    /// Returns the parts of the rule that delete more than a present rule of the bucket; `None` if there are none.
    pub fn beyond(mut self, settings: &BucketSettings) -> Option<Self> {
        for rule in rules_of(settings) {
            if !self.is_within(&rule) {
                continue;
            }
            if let Some(Trigger::Days(present_days)) = rule.expiration {
                self.days = self.days.filter(|days| *days < present_days);
            }
            if let Some(age) = rule.noncurrent_expiration
                && age.newer_versions.unwrap_or(0) <= self.keep_versions
            {
                self.noncurrent_days = self.noncurrent_days.filter(|days| *days < age.days);
            }
        }
        self.days.or(self.noncurrent_days).map(|_| self)
    }

    /// Returns the rule with the periods of the bucket's present rule for the same keys; `None` if there is none.
    pub fn with_periods_of(self, settings: &BucketSettings) -> Option<Self> {
        let mut rules = rules_of(settings).into_iter();
        let rule =
            rules.find(|rule| self.is_within(rule) && rule.filter.prefix() == self.prefix)?;
        let age = rule.noncurrent_expiration;
        Some(Self {
            prefix: self.prefix,
            days: match rule.expiration {
                Some(Trigger::Days(days)) => Some(days),
                Some(Trigger::Date(_)) | None => None,
            },
            noncurrent_days: age.map(|age| age.days),
            keep_versions: age.and_then(|age| age.newer_versions).unwrap_or(0),
        })
    }

    /// Whether a lifecycle rule applies to all versions that this rule applies to.
    fn is_within(&self, rule: &Rule) -> bool {
        let filter = &rule.filter;
        rule.is_enabled
            && self.prefix.starts_with(filter.prefix())
            && filter.tags.is_empty()
            && filter.larger_than.or(filter.smaller_than).is_none()
    }
}

impl BucketAdmin {
    /// Counts the versions of a bucket that are due under `rule`. Reads at most 100,000, and stops at `deadline` or
    /// when the listing fails.
    pub fn count_due<'a>(
        &'a self,
        bucket: &'a Arc<BucketEntry>,
        rule: Expiry<'a>,
        deadline: Instant,
    ) -> BoxFuture<'a, DueCount> {
        Box::pin(async move {
            let objects = Objects::new(self.buckets.clone());
            let now = self.buckets.meta().clock().now();
            let mut counter = Counter::new(rule, self.options.lifecycle_day, now);
            let mut query = ListVersions {
                bucket: bucket.bucket,
                prefix: rule.prefix.to_owned(),
                delimiter: String::new(),
                after_key: String::new(),
                after_version: None,
                limit: PAGE_LEN,
            };
            for _ in 0..PAGES_MAX {
                let Ok(Ok(page)) =
                    timeout_at(deadline, objects.list_versions(bucket, &query)).await
                else {
                    break;
                };
                for version in &page.value.versions {
                    counter.add(version);
                }
                let Some(next) = page.value.next else {
                    counter.count.is_complete = true;
                    break;
                };
                (query.after_key, query.after_version) = next;
            }
            counter.count
        })
    }
}

impl<'a> Counter<'a> {
    fn new(rule: Expiry<'a>, day: Day, now: Timestamp) -> Self {
        Self {
            rule,
            day,
            now,
            successor_time: now,
            newer_versions: 0,
            count: DueCount::default(),
        }
    }

    fn add(&mut self, version: &ListedVersion) {
        let is_due = |since, days: Option<u32>| {
            version.object.is_some()
                && days.is_some_and(|days| self.day.after(since, days) <= self.now)
        };
        if version.is_latest {
            self.count.objects += u64::from(is_due(version.last_modified, self.rule.days));
            self.newer_versions = 0;
        } else {
            let is_kept = self.newer_versions < self.rule.keep_versions;
            let is_old = is_due(self.successor_time, self.rule.noncurrent_days);
            self.count.old_versions += u64::from(is_old && !is_kept);
            self.newer_versions = self.newer_versions.saturating_add(1);
        }
        self.successor_time = version.last_modified;
        self.count.examined += 1;
    }
}

/// Writes a phrase such as `3 objects due now`.
impl fmt::Display for DueCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.is_complete {
            f.write_str("at least ")?;
        }
        f.write_str(&counted(self.objects, "object"))?;
        if self.old_versions > 0 {
            write!(f, " and {}", counted(self.old_versions, "old version"))?;
        }
        f.write_str(" due now")?;
        if !self.is_complete {
            write!(
                f,
                " (the count stopped after {})",
                counted(self.examined, "version")
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_count_is_shown_as_a_lower_limit() {
        let mut count = DueCount {
            objects: 1,
            old_versions: 2,
            examined: 9,
            is_complete: true,
        };
        assert_eq!(count.to_string(), "1 object and 2 old versions due now");
        count.is_complete = false;
        assert_eq!(
            count.to_string(),
            "at least 1 object and 2 old versions due now (the count stopped after 9 versions)"
        );
    }
}
