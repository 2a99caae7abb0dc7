//! Decides which changes of the findings cause a message, and when that message is released. Does no I/O.
//!
//! Each limit counts problems without the warnings, so that no warning takes the place or the turn of a problem.

use std::time::Duration;

use cairn_alerts::{Change, Severity};
use cairn_runtime::millis;
use cairn_runtime::polling::scaled;

use super::alert_log::{AlertLog, Entry};
use super::observation::{Class, Key, Observation};
use super::watch::{Ripeness, Watch};

/// Time after the last message about a lasting problem at which it is repeated.
const REMINDER_INTERVAL: Duration = Duration::from_hours(24);

/// Time after the end of an alert within which its return counts as a relapse.
const RELAPSE_GRACE: Duration = Duration::from_hours(1);

/// Number of messages within `BURST_INTERVAL` after which further ones keep `CAPPED_INTERVAL`.
const BURST_LEN: usize = 6;
const BURST_INTERVAL: Duration = Duration::from_hours(1);
const CAPPED_INTERVAL: Duration = Duration::from_mins(10);

/// Maximum number of open alerts of one kind. Further findings of the kind wait for a place.
const OPEN_PER_KIND_MAX: usize = 16;

/// Number of open alerts beyond which only outages are added.
const OPEN_MAX: usize = 80;

/// Number of entries beyond which the oldest ended ones are dropped.
const ENTRIES_MAX: usize = 112;

/// Enters the last check of `watch` into the alert log, as the node `author`. Without a change that counts, the edition
/// stays the same.
pub(super) fn decide(alert_log: &mut AlertLog, watch: &Watch, author: &str, now_ms: u64) {
    for entry in alert_log.entries.iter_mut().filter(|entry| entry.is_open()) {
        if let Some(observation) = watch.present.get(&entry.key) {
            let since = entry.alert.since;
            entry.alert.clone_from(&observation.alert);
            entry.alert.since = since;
        }
    }
    alert_log.edit(author, now_ms, |alert_log| {
        // Nothing proves that these have ended, so no message claims it.
        alert_log
            .entries
            .retain(|entry| !watch.is_abandoned(&entry.key) && !entry.key.is_outdated());
        let mut decision = Decision {
            message: alert_log.released + 1,
            alert_log,
            watch,
            now_ms,
        };
        decision.end();
        decision.begin();
        decision.fold_late_effects();
        decision.follow_degrees();
        decision.remind();
        decision.release();
        decision.drop_excess();
    });
}

/// Returns whether a problem that is due for a message has reached no channel, because the channels fail, the cap
/// delays the message, or the problem has found no place. Call it after [`decide`].
pub(super) fn has_unheard_problem(alert_log: &AlertLog, watch: &Watch) -> bool {
    let channels = alert_log.channels.values();
    let received = channels.map(|progress| progress.received).max();
    let is_undelivered =
        |entry: &Entry| entry.is_problem() && entry.changed_in > received.unwrap_or(0);
    let is_folding = alert_log.has_incident();
    let lacks_place = |(key, observation): (&Key, &Observation)| {
        observation.alert.severity == Severity::Problem
            && !(is_folding && observation.class == Class::Effect)
            && watch.beginning(key, observation) == Ripeness::Ripe
            && !alert_log.is_open(key)
    };
    alert_log.open().any(is_undelivered) || watch.present.iter().any(lacks_place)
}

/// Changes of the alert log after one check.
struct Decision<'a> {
    alert_log: &'a mut AlertLog,
    watch: &'a Watch,
    /// Number of the message that will carry the changes.
    message: u64,
    now_ms: u64,
}

impl<'a> Decision<'a> {
    /// Ends the alerts that are gone. The end of a problem waits a while for its effects, so that one message can
    /// report that the store is whole again.
    fn end(&mut self) {
        let watch = self.watch;
        let is_repairing = self.is_repairing();
        let ripeness = |entry: &Entry| {
            let takes_part = entry.class.has_effects() || entry.class == Class::Effect;
            let waits = is_repairing && takes_part && !entry.is_folded;
            if waits && !watch.is_long_gone(&entry.key) {
                return Ripeness::Early;
            }
            watch.ending(entry)
        };
        let is_told = self
            .alert_log
            .open()
            .any(|entry| !entry.is_folded && ripeness(entry) == Ripeness::Ripe);
        let needed = if is_told {
            Ripeness::Near
        } else {
            Ripeness::Ripe
        };
        let entries = &mut self.alert_log.entries;
        entries.retain(|entry| !(entry.is_folded && ripeness(entry) >= needed));
        for entry in entries.iter_mut().filter(|entry| entry.is_open()) {
            if ripeness(entry) >= needed {
                entry.set_change(Change::Ended, self.message, self.now_ms);
            }
        }
        self.alert_log.is_due |= is_told;
        // Problems that outlast their cause get a message when they end.
        if is_told && !self.alert_log.open().any(|entry| entry.class.has_effects()) {
            for entry in self
                .alert_log
                .entries
                .iter_mut()
                .filter(|entry| entry.is_open())
            {
                entry.is_folded &= !entry.is_problem();
            }
        }
    }

    /// Returns whether problems of the class `Effect` remain, although their cause is gone.
    fn is_repairing(&self) -> bool {
        let watch = self.watch;
        let is_present = watch.present.values().any(|observation| {
            observation.class == Class::Effect && observation.alert.severity == Severity::Problem
        });
        let is_open = self.alert_log.open().any(|entry| {
            entry.class == Class::Effect
                && entry.is_problem()
                && watch.ending(entry) == Ripeness::Early
        });
        (is_present || is_open) && !watch.has_cause()
    }

    /// Announces the findings that have lasted, together with those that belong to them.
    fn begin(&mut self) {
        let watch = self.watch;
        let waiting = self.waiting();
        let is_folding = self.alert_log.has_incident();
        let ripe = waiting.iter().filter(|(key, observation)| {
            watch.beginning(key, observation) == Ripeness::Ripe
                && !(is_folding && observation.class == Class::Effect)
        });
        let ripe: Vec<_> = ripe.collect();
        if ripe.is_empty() {
            return;
        }
        let has_ripe = |is_wanted: fn(Class) -> bool| {
            ripe.iter()
                .any(|(_, observation)| is_wanted(observation.class))
        };
        let is_outage = has_ripe(|class| class == Class::Outage);
        let is_incident = has_ripe(|class| class.has_effects() || class == Class::Effect);
        let mut joining = waiting.clone();
        joining.retain(|(key, observation)| {
            let is_simultaneous = ripe
                .iter()
                .any(|(other, _)| watch.appeared_together(key, other));
            let belongs = match observation.class {
                Class::Node => is_outage,
                Class::Effect => return is_incident,
                Class::Outage | Class::Disk => is_incident && is_simultaneous,
                Class::Problem | Class::Warning => is_simultaneous,
                Class::Passing => false,
            };
            belongs || watch.beginning(key, observation) >= Ripeness::Near
        });
        joining.sort_by_key(|(_, observation)| observation.class);
        for (key, observation) in joining {
            if self.has_room(key, observation) {
                let has_cause = self.alert_log.open().any(|entry| entry.class.has_effects());
                self.add(
                    key,
                    observation,
                    has_cause && observation.class == Class::Effect,
                );
                self.alert_log.is_due = true;
            }
        }
    }

    /// Adds the effects that appear after the message about their cause, without another message.
    fn fold_late_effects(&mut self) {
        if !self.alert_log.has_incident() {
            return;
        }
        for (key, observation) in self.waiting() {
            if observation.class == Class::Effect
                && self.watch.is_confirmed(key)
                && self.has_room(key, observation)
            {
                self.add(key, observation, true);
            }
        }
    }

    /// Reports a fuller disk, and less redundancy unless the message has a new loss that explains it.
    fn follow_degrees(&mut self) {
        let message = self.message;
        let is_new_loss =
            |entry: &Entry| entry.class.measures_redundancy() && entry.begun_in == message;
        let has_new_loss = self.alert_log.open().any(is_new_loss);
        let mut is_loss_told = has_new_loss;
        let mut is_due = false;
        for entry in self
            .alert_log
            .entries
            .iter_mut()
            .filter(|entry| entry.is_open())
        {
            let is_loss = entry.class.measures_redundancy();
            if is_loss && has_new_loss {
                let present = self.watch.present.get(&entry.key);
                entry.degree = entry
                    .degree
                    .max(present.and_then(|observation| observation.degree));
            } else if let Some(degree) = self.watch.new_degree(entry) {
                let is_worse = entry
                    .degree
                    .replace(degree)
                    .is_some_and(|earlier| degree > earlier);
                if is_worse && !(is_loss && is_loss_told) {
                    entry.set_change(Change::Worse, message, self.now_ms);
                    is_loss_told |= is_loss;
                    is_due = true;
                }
            }
        }
        self.alert_log.is_due |= is_due;
    }

    /// Repeats all present problems if no message has named one of them for a day.
    fn remind(&mut self) {
        let watch = self.watch;
        let lasts = |entry: &Entry| {
            let is_own_problem = entry.is_problem() && !entry.is_folded;
            is_own_problem && entry.is_open() && watch.present.contains_key(&entry.key)
        };
        let is_old =
            |entry: &Entry| self.now_ms.abs_diff(entry.changed_ms) >= millis(REMINDER_INTERVAL);
        if !self
            .alert_log
            .entries
            .iter()
            .any(|entry| lasts(entry) && is_old(entry))
        {
            return;
        }
        for entry in &mut self.alert_log.entries {
            if lasts(entry) && entry.changed_in != self.message {
                entry.set_change(Change::Reminder, self.message, self.now_ms);
                self.alert_log.is_due = true;
            }
        }
    }

    /// Releases the message unless the cap delays it.
    fn release(&mut self) {
        let is_news = |entry: &Entry| entry.is_problem() && entry.changed_in == self.message;
        let has_problem = self.alert_log.entries.iter().any(is_news);
        let earlier_ms = if has_problem {
            &self.alert_log.problems_released_ms
        } else {
            &self.alert_log.released_ms
        };
        if !self.alert_log.is_due || is_capped(earlier_ms, self.now_ms) {
            return;
        }
        self.alert_log.is_due = false;
        self.alert_log.released = self.message;
        count_release(&mut self.alert_log.released_ms, self.now_ms);
        if has_problem {
            count_release(&mut self.alert_log.problems_released_ms, self.now_ms);
        }
        self.drop_settled();
    }

    /// Drops the ended alerts that all channels have received, and whose return would be no relapse.
    fn drop_settled(&mut self) {
        let channels = self.alert_log.channels.values();
        let received = channels.map(|progress| progress.received).min();
        let received = received.unwrap_or(self.message);
        let now_ms = self.now_ms;
        self.alert_log.entries.retain(|entry| {
            entry.is_open()
                || entry.changed_in > received
                || is_within(entry.changed_ms, now_ms, RELAPSE_GRACE)
        });
    }

    /// Drops the oldest ended alerts beyond `ENTRIES_MAX`.
    fn drop_excess(&mut self) {
        let entries = &mut self.alert_log.entries;
        for severity in [Severity::Warning, Severity::Problem] {
            let counts = |entry: &&Entry| entry.alert.severity >= severity;
            let is_spare = |entry: &Entry| !entry.is_open() && entry.alert.severity == severity;
            while entries.iter().filter(counts).count() > ENTRIES_MAX
                && let Some(oldest) = entries.iter().position(is_spare)
            {
                entries.remove(oldest);
            }
        }
    }

    /// Returns the present findings that have no alert, and for which there is room.
    fn waiting(&self) -> Vec<(&'a Key, &'a Observation)> {
        let covered: Vec<Key> = self
            .alert_log
            .open()
            .filter_map(|entry| entry.key.milder())
            .collect();
        let present = self.watch.present.iter();
        let waiting = present.filter(|(key, observation)| {
            !self.alert_log.is_open(key)
                && !covered.contains(key)
                && self.has_room(key, observation)
        });
        waiting.collect()
    }

    fn has_room(&self, key: &Key, observation: &Observation) -> bool {
        let open = || self.alert_log.open();
        let of_kind = open().filter(|entry| entry.key.kind == key.kind);
        let rivals = open().filter(|entry| entry.alert.severity >= observation.alert.severity);
        of_kind.count() < OPEN_PER_KIND_MAX
            && (observation.class == Class::Outage || rivals.count() < OPEN_MAX)
    }

    /// Opens an alert, in place of the warning that has preceded it and of its own earlier entry.
    fn add(&mut self, key: &Key, observation: &Observation, is_folded: bool) {
        let message = if is_folded { 0 } else { self.message };
        let mut entry = Entry {
            key: key.clone(),
            class: observation.class,
            degree: observation.degree,
            alert: observation.alert.clone(),
            change: Change::Begun,
            begun_in: message,
            changed_in: message,
            changed_ms: self.now_ms,
            relapses: 0,
            is_folded,
        };
        if let Some(earlier) = self.take(key)
            && !is_folded
            && is_within(earlier.changed_ms, self.now_ms, RELAPSE_GRACE)
        {
            entry.relapses = earlier.relapses.saturating_add(1);
        }
        let milder = key.milder().filter(|milder| self.alert_log.is_open(milder));
        if let Some(warning) = milder.and_then(|milder| self.take(&milder)) {
            entry.change = Change::Worse;
            entry.begun_in = warning.begun_in;
        }
        self.alert_log.entries.push(entry);
    }

    fn take(&mut self, key: &Key) -> Option<Entry> {
        let entries = &mut self.alert_log.entries;
        let index = entries.iter().position(|entry| entry.key == *key)?;
        Some(entries.remove(index))
    }
}

/// Returns whether the next message has to wait after the releases at `earlier_ms`.
fn is_capped(earlier_ms: &[u64], now_ms: u64) -> bool {
    let is_in_burst = |time_ms: &u64| is_within(*time_ms, now_ms, BURST_INTERVAL);
    let is_recent = |time_ms: &u64| is_within(*time_ms, now_ms, CAPPED_INTERVAL);
    earlier_ms.len() >= BURST_LEN
        && earlier_ms.iter().all(is_in_burst)
        && earlier_ms.last().is_some_and(is_recent)
}

fn count_release(times_ms: &mut Vec<u64>, now_ms: u64) {
    times_ms.push(now_ms);
    if times_ms.len() > BURST_LEN {
        times_ms.remove(0);
    }
}

fn is_within(time_ms: u64, now_ms: u64, span: Duration) -> bool {
    now_ms.abs_diff(time_ms) < millis(scaled(span))
}
