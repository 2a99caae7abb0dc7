//! Evaluation of one key: the work that is due now, and the time of the next evaluation.
//!
//! If rules conflict, permanent removal comes before a transition, and a transition comes before the creation
//! of a delete marker. Source: AWS, "How Amazon S3 handles conflicts in lifecycle configurations".

use std::collections::BTreeMap;

use cairn_types::archive::RestoreState;
use cairn_types::id::{UploadId, VersionId};
use cairn_types::lock::{LegalHold, ObjectLock};
use cairn_types::namespace::data::{KeyAction, KeyHistory, ObjectSummary, VersionSummary};
use cairn_types::storage_class::{ClassTarget, StorageClass};
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;
use cairn_types::version::Versioning;

use crate::day::Day;
use crate::destination::Destination;
use crate::rule::{Configuration, NoncurrentAge, Rule, Trigger};
use crate::transition::{Direction, Transition, coldness};

/// Inputs of an evaluation that are the same for all keys of a bucket.
#[derive(Debug, Clone, Copy)]
pub struct Conditions<'a> {
    /// Rules of the bucket.
    pub configuration: &'a Configuration,
    /// Versioning state of the bucket.
    pub versioning: Option<Versioning>,
    /// Targets of the storage classes that have one.
    pub targets: &'a BTreeMap<StorageClass, ClassTarget>,
    /// Length of a day.
    pub day: Day,
    /// Time of the evaluation.
    pub now: Timestamp,
    /// Time before which nothing is deleted or aborted, whatever the rules call for.
    pub deletes_from: Timestamp,
    /// Destinations to which the bucket replicates.
    pub destinations: &'a [Destination],
    /// Whether no version expires or moves. Restores from cold tiers go on.
    pub is_quiet: bool,
    /// Time of the next evaluation of a version whose actions wait for a destination or a promotion; later than `now`.
    pub review_at: Timestamp,
}

/// Work that is due for one page of a key's history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Work {
    /// Changes of the metadata, in the order in which they must be applied.
    pub actions: Vec<KeyAction>,
    /// Work that moves bytes. The key must be evaluated again after it.
    pub transfers: Vec<Transfer>,
}

/// Work on a version that moves its bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transfer {
    /// Version whose bytes move; the null version has an id too.
    pub version: VersionId,
    /// Whether the version is the null version.
    pub is_null: bool,
    /// Storage class of the version after the transfer.
    pub class: StorageClass,
    /// Destination of the bytes.
    pub kind: TransferKind,
}

/// Destination of a transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransferKind {
    /// Pool or cold tier of the class.
    Transition,
    /// Temporary copy in the cluster.
    Restore {
        /// Lifetime of the copy in days.
        days: u32,
    },
}

/// Evaluation of one key. It receives the history page by page, and its size does not depend on the history.
#[derive(Debug)]
pub struct Evaluation<'a> {
    conditions: Conditions<'a>,
    /// Enabled rules whose prefix matches the key.
    rules: Vec<&'a Rule>,
    /// Creation time of the last evaluated version, since which the following version is noncurrent.
    successor_created: Option<Timestamp>,
    /// Number of evaluated noncurrent versions that stay.
    kept_noncurrent: u32,
    /// Newest version, if it is a delete marker.
    current_marker: Option<VersionSummary>,
    work: Work,
    next: Option<Timestamp>,
}

impl<'a> Evaluation<'a> {
    /// Starts the evaluation of a key. Cost: one pass over the rules.
    pub fn new(conditions: Conditions<'a>, key: &str) -> Self {
        Self {
            conditions,
            rules: conditions.configuration.rules_for(key).collect(),
            successor_created: None,
            kept_noncurrent: 0,
            current_marker: None,
            work: Work::default(),
            next: None,
        }
    }

    /// Evaluates the next page of the history. Cost: for each version, the rules whose prefix matches.
    pub fn page(&mut self, page: &KeyHistory) -> Work {
        self.uploads(&page.uploads);
        for version in &page.versions {
            let since = self.successor_created.replace(version.last_modified);
            match (since, &version.object) {
                (Some(since), _) => self.noncurrent(version, since),
                (None, Some(object)) => self.current(version, object),
                (None, None) => self.current_marker = Some(version.clone()),
            }
        }
        if !page.has_more_versions
            && self.kept_noncurrent == 0
            && let Some(marker) = self.current_marker.take()
        {
            self.expired_marker(&marker);
        }
        std::mem::take(&mut self.work)
    }

    /// Returns the time of the next evaluation, given that all pages are evaluated and their actions applied.
    /// `None` if only a change of the key, of the rules or of the targets can cause further work.
    pub const fn next_due(&self) -> Option<Timestamp> {
        self.next
    }

    fn uploads(&mut self, uploads: &[(UploadId, Timestamp)]) {
        let days = self.rules.iter().filter_map(|rule| rule.abort_upload_days);
        let Some(days) = days.min().filter(|_| !uploads.is_empty()) else {
            return;
        };
        // The times do not ascend if the clock was set back between two uploads.
        let mut are_all_due = true;
        for (upload, initiated) in uploads {
            let due = self.conditions.day.after(*initiated, days);
            if self.is_due_or_schedule(due.max(self.conditions.deletes_from)) {
                self.work.actions.push(KeyAction::AbortUpload(*upload));
            } else {
                are_all_due = false;
            }
        }
        // A history has only the oldest uploads, so more may be due.
        if are_all_due {
            self.evaluate_again(self.conditions.now);
        }
    }

    fn current(&mut self, version: &VersionSummary, object: &ObjectSummary) {
        let Conditions {
            day, versioning, ..
        } = self.conditions;
        let due = |trigger: Trigger| Some(trigger.due(version.last_modified, day));
        let expiry = self.deletion_time(version, |rule| due(rule.expiration?));
        let is_expired = expiry.is_some_and(|at| self.is_due_or_schedule(at));
        // Buckets with locks always have versioning enabled, so a permanent removal cannot meet a lock.
        let is_permanent = version.is_null && versioning != Some(Versioning::Enabled);
        if !(is_expired && is_permanent) {
            let class = self.due_class(version, object, |rule| &rule.transitions, due);
            self.keep(version, object, class);
            if !is_expired || class != object.storage_class {
                return;
            }
        }
        let action = KeyAction::ExpireCurrent(version.version);
        self.work.actions.push(action);
        if versioning.is_some() {
            // The new delete marker changes the roles of the other versions.
            self.evaluate_again(self.conditions.now);
        }
    }

    fn noncurrent(&mut self, version: &VersionSummary, since: Timestamp) {
        let day = self.conditions.day;
        let newer = self.kept_noncurrent;
        let due = |age: NoncurrentAge| age.due(since, newer, day);
        let lock = version.object.as_ref().map(|object| object.lock);
        let expiry = self.deletion_time(version, |rule| due(rule.noncurrent_expiration?));
        let removal = expiry.and_then(|at| unlocked_from(at, lock.unwrap_or_default()));
        if removal.is_some_and(|at| self.is_due_or_schedule(at)) {
            let action = KeyAction::RemoveNoncurrent(version.version);
            self.work.actions.push(action);
            return;
        }
        self.kept_noncurrent = newer.saturating_add(1);
        if let Some(object) = &version.object {
            let class = self.due_class(version, object, |rule| &rule.noncurrent_transitions, due);
            self.keep(version, object, class);
        }
    }

    fn expired_marker(&mut self, marker: &VersionSummary) {
        let removal = self.deletion_time(marker, |rule| {
            let trigger = match rule.removes_expired_markers {
                Some(true) => Trigger::Days(0),
                Some(false) | None => rule.expiration?,
            };
            Some(trigger.due(marker.last_modified, self.conditions.day))
        });
        if removal.is_some_and(|at| self.is_due_or_schedule(at)) {
            let action = KeyAction::RemoveExpiredMarker(marker.version);
            self.work.actions.push(action);
        }
    }

    /// Returns the class that an object must have now, and schedules its next transition.
    fn due_class<T: Copy>(
        &mut self,
        version: &VersionSummary,
        object: &ObjectSummary,
        transitions_of: impl Fn(&Rule) -> &Vec<Transition<T>>,
        due: impl Fn(T) -> Option<Timestamp>,
    ) -> StorageClass {
        let configuration = self.conditions.configuration;
        // Only a restore brings bytes back from a cold tier.
        let direction = match object.restore {
            Some(_) => Direction::Colder,
            None => configuration.direction,
        };
        let earliest = self.held_until(version).unwrap_or_default();
        let mut candidates = Vec::new();
        for rule in self.matching(object.len, &object.tags) {
            for &Transition { when, class } in transitions_of(rule) {
                let is_large_enough = rule.filter.limits_size()
                    || configuration.minimum_size.allows(object.len, class);
                if is_large_enough && direction.allows(object.storage_class, class) {
                    candidates.extend(due(when).map(|at| (at, class)));
                }
            }
        }
        // A version that already has the class of a later transition does not move back. It can get there
        // because the removal of its successor has made it younger. `STANDARD` is where versions start.
        let is_reached = |class| class == object.storage_class && class != StorageClass::Standard;
        candidates
            .retain(|&(at, class)| self.is_due_or_schedule(at.max(earliest)) || is_reached(class));
        let winner = candidates.into_iter().max_by_key(|&(at, class)| {
            let time = (direction == Direction::Any).then_some(at);
            (time, coldness(class))
        });
        winner.map_or(object.storage_class, |(_, class)| class)
    }

    /// Adds the work for a version that stays and must have `class`.
    fn keep(&mut self, summary: &VersionSummary, object: &ObjectSummary, class: StorageClass) {
        let version = summary.version;
        let transfer = |kind| Transfer {
            version,
            is_null: summary.is_null,
            class,
            kind,
        };
        let targets = self.conditions.targets;
        let target = targets.get(&class);
        let is_misplaced = matches!(target, Some(ClassTarget::Tier(_)))
            || target != targets.get(&object.storage_class);
        match object.restore {
            None if is_misplaced => {
                // Replication cannot read the bytes in a cold tier.
                match self.held_until(summary) {
                    Some(review_at) => self.evaluate_again(review_at),
                    None => self.work.transfers.push(transfer(TransferKind::Transition)),
                }
                return;
            }
            Some(RestoreState::Ongoing { days }) => {
                let restore = transfer(TransferKind::Restore { days });
                self.work.transfers.push(restore);
            }
            Some(RestoreState::Restored { until }) => {
                if self.is_due_or_schedule(until) {
                    self.work.actions.push(KeyAction::EndRestore(version));
                }
            }
            None | Some(RestoreState::NotRequested) => {}
        }
        if class != object.storage_class {
            let action = KeyAction::SetClass { version, class };
            self.work.actions.push(action);
            // An expiration may have waited for the transition.
            self.evaluate_again(self.conditions.now);
        }
    }

    /// Returns the earliest deletion among the rules that match a version. A delete marker counts as an
    /// empty object without tags.
    fn deletion_time(
        &self,
        version: &VersionSummary,
        time_of: impl Fn(&Rule) -> Option<Timestamp>,
    ) -> Option<Timestamp> {
        let marker = ObjectSummary::default();
        let object = version.object.as_ref().unwrap_or(&marker);
        let rules = self.matching(object.len, &object.tags);
        let due = rules.filter_map(time_of).min()?;
        let earliest = self.held_until(version).unwrap_or_default();
        Some(due.max(earliest).max(self.conditions.deletes_from))
    }

    /// Returns the time before which a version neither expires nor moves, if a destination awaits it or the store is
    /// quiet.
    fn held_until(&self, version: &VersionSummary) -> Option<Timestamp> {
        let state = version.replication.as_deref();
        let mut destinations = self.conditions.destinations.iter();
        let is_awaited = destinations.any(|destination| destination.awaits(state));
        (is_awaited || self.conditions.is_quiet).then_some(self.conditions.review_at)
    }

    fn matching(&self, len: u64, tags: &Tags) -> impl Iterator<Item = &'a Rule> {
        let rules = self.rules.iter().copied();
        rules.filter(move |rule| rule.filter.matches(len, tags))
    }

    /// Returns whether `time` has come. Otherwise schedules an evaluation for that time.
    fn is_due_or_schedule(&mut self, time: Timestamp) -> bool {
        let has_come = time <= self.conditions.now;
        if !has_come {
            self.evaluate_again(time);
        }
        has_come
    }

    /// Makes the next evaluation due at `time` or earlier.
    pub fn evaluate_again(&mut self, time: Timestamp) {
        self.next = Some(self.next.map_or(time, |next| next.min(time)));
    }
}

/// Returns the first time from `earliest` on at which a lock allows removal; `None` under a legal hold.
fn unlocked_from(earliest: Timestamp, lock: ObjectLock) -> Option<Timestamp> {
    let end = lock.retention.map_or(earliest, |retention| retention.until);
    (lock.legal_hold != Some(LegalHold::On)).then_some(earliest.max(end))
}
