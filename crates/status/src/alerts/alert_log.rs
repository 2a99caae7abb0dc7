//! Record of the alerts that were announced, and of the messages that each channel has received. Does no I/O.
//!
//! The alert log holds no queue of messages. Each entry has the number of the message that carries its last change, and
//! each channel the number of the last message that it has received. So a channel that has failed for a while gets one
//! message with all that it has missed.

use std::collections::BTreeMap;

use cairn_admin_api::status::{Edition, FindingKind};
use cairn_alerts::{Alert, Change, Severity};
use cairn_types::namespace::WorkRecord;
use serde::{Deserialize, Serialize};

use super::observation::{Class, Key};

/// Maximum length of an alert log as JSON in bytes.
const JSON_LEN_MAX: usize = WorkRecord::MAX_VALUE_LEN;

/// Length in bytes to which the texts of an alert log that is too long are cut.
const SHORT_TEXT_LEN_MAX: usize = 240;

/// State that passes from one sender to the next. It is stored and sent as JSON, so a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct AlertLog {
    pub(super) edition: Edition,
    /// Number of the last message that was released to the channels.
    pub(super) released: u64,
    /// Times of the last few releases in milliseconds since 1970, oldest first.
    pub(super) released_ms: Vec<u64>,
    /// Like `released_ms`, for the messages about problems.
    pub(super) problems_released_ms: Vec<u64>,
    /// Whether a change waits for the release of the next message.
    pub(super) is_due: bool,
    /// Open alerts, and ended ones that a channel has not received or that may return soon.
    pub(super) entries: Vec<Entry>,
    /// Progress of the channels, by their names.
    pub(super) channels: BTreeMap<String, Progress>,
}

/// Alert with its last change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) key: Key,
    pub(super) class: Class,
    /// Worst degree of late.
    #[serde(rename = "step")]
    pub(super) degree: Option<u8>,
    pub(super) alert: Alert,
    pub(super) change: Change,
    /// Number of the message that announces the alert; 0 if it began as a folded effect.
    pub(super) begun_in: u64,
    /// Number of the message with `change`, or 0.
    pub(super) changed_in: u64,
    /// Time of `change` in milliseconds since 1970.
    pub(super) changed_ms: u64,
    /// Number of times in a row that the finding has returned soon after its end.
    pub(super) relapses: u8,
    /// Whether this is an effect of another open alert, which messages only list among the open ones.
    pub(super) is_folded: bool,
}

/// Deliveries of one channel.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Progress {
    /// Number of the last message that was released before the channel was configured.
    pub(super) added_after: u64,
    /// Number of the last message that the channel has received.
    pub(super) received: u64,
    /// Time of the last delivery in milliseconds since 1970.
    pub(super) delivered_ms: Option<u64>,
    /// Cause of the failure of the last attempt.
    pub(super) error: Option<String>,
}

impl Progress {
    /// Records the result of a test message.
    pub(super) fn set_tested(&mut self, time_ms: u64, error: Option<String>) {
        if error.is_none() {
            self.delivered_ms = Some(time_ms);
        }
        self.error = error;
    }
}

impl Entry {
    pub(super) fn is_open(&self) -> bool {
        self.change != Change::Ended
    }

    pub(super) fn is_problem(&self) -> bool {
        self.alert.severity == Severity::Problem
    }

    /// Enters a change, which the message with this number carries.
    pub(super) const fn set_change(&mut self, change: Change, message: u64, now_ms: u64) {
        self.change = change;
        self.changed_in = message;
        self.changed_ms = now_ms;
    }
}

impl AlertLog {
    /// Reads an alert log; `None` if it is malformed.
    pub(super) fn from_json(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok()
    }

    /// Returns the alert log in at most `JSON_LEN_MAX` bytes. If need be, its texts are shortened, and the next check
    /// restores those of the present findings. The last resort is to leave out the least important entries, which the
    /// next sender then announces again.
    pub(super) fn to_json(&self) -> String {
        let encode = |alert_log: &Self| {
            serde_json::to_string(alert_log).expect("all maps have strings as keys")
        };
        let mut json = encode(self);
        if json.len() <= JSON_LEN_MAX {
            return json;
        }
        let mut short = self.clone();
        short.shorten_texts();
        short.entries.sort_by_key(|entry| {
            let is_outage = entry.class == Class::Outage;
            (
                !entry.is_open(),
                !entry.is_problem(),
                !is_outage,
                entry.class,
            )
        });
        loop {
            json = encode(&short);
            if json.len() <= JSON_LEN_MAX || short.entries.is_empty() {
                return json;
            }
            short.entries.truncate(short.entries.len() * 7 / 8);
        }
    }

    fn shorten_texts(&mut self) {
        let cut = |text: &mut String| {
            if text.len() > SHORT_TEXT_LEN_MAX {
                text.truncate(text.floor_char_boundary(SHORT_TEXT_LEN_MAX));
                text.push_str("...");
            }
        };
        for Entry { alert, .. } in &mut self.entries {
            cut(&mut alert.about);
            cut(&mut alert.message);
            cut(&mut alert.consequence);
            cut(&mut alert.cure);
            alert.manual.clear();
            alert
                .command
                .take_if(|line| line.len() > SHORT_TEXT_LEN_MAX);
        }
        let channels = self.channels.values_mut();
        channels
            .filter_map(|channel| channel.error.as_mut())
            .for_each(cut);
    }

    /// Takes the place of this alert log if `other` is newer.
    pub(super) fn adopt(&mut self, other: Self) {
        if other.edition > self.edition {
            *self = other;
        }
    }

    /// Applies `edit`, and counts a new edition by `author` if that has changed anything.
    ///
    /// A new sender may have missed the last editions of a lost one. The time keeps those from replacing its own.
    pub(super) fn edit(&mut self, author: &str, now_ms: u64, edit: impl FnOnce(&mut Self)) {
        let before = self.clone();
        edit(self);
        if *self != before {
            self.edition.revision = now_ms.max(self.edition.revision + 1);
            author.clone_into(&mut self.edition.author);
        }
    }

    pub(super) fn open(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.is_open())
    }

    pub(super) fn is_open(&self, key: &Key) -> bool {
        self.open().any(|entry| entry.key == *key)
    }

    /// Returns whether an open alert explains effects, or is one.
    pub(super) fn has_incident(&self) -> bool {
        self.open().any(|entry| {
            entry.class.has_effects() || (entry.class == Class::Effect && entry.is_problem())
        })
    }

    /// Returns the open alerts: problems before warnings, and causes before effects.
    pub(super) fn active(&self) -> Vec<Alert> {
        let mut open: Vec<&Entry> = self.open().collect();
        open.sort_by_key(|entry| (!entry.is_problem(), entry.class));
        open.into_iter().map(|entry| entry.alert.clone()).collect()
    }

    /// Keeps the progress of these channels only. A new channel receives the alerts that are open.
    pub(super) fn set_channels(&mut self, names: &[&str]) {
        self.channels
            .retain(|name, _| names.contains(&name.as_str()));
        for name in names {
            let new = Progress {
                added_after: self.released,
                ..Progress::default()
            };
            self.channels.entry((*name).to_owned()).or_insert(new);
        }
    }

    /// Returns the released changes that a channel has not received, the most important first. A channel gets no alert
    /// about its own failure.
    pub(super) fn changes_for(&self, channel: &str) -> Vec<(Change, Alert)> {
        let Some(progress) = self.channels.get(channel) else {
            return Vec::new();
        };
        let own_failure = Key::new(FindingKind::AlertsFailing, channel);
        let is_news = |entry: &&Entry| {
            (progress.received + 1..=self.released).contains(&entry.changed_in)
                && (entry.is_open() || entry.changed_in > progress.added_after)
                && entry.key != own_failure
        };
        let mut news: Vec<&Entry> = self.entries.iter().filter(is_news).collect();
        news.sort_by_key(|entry| (!entry.is_problem(), !entry.is_open(), entry.class));
        let changes = news.into_iter().map(|entry| {
            let is_unknown = entry.is_open() && entry.begun_in > progress.received;
            let change = if is_unknown {
                Change::Begun
            } else {
                entry.change
            };
            (change, entry.alert.clone())
        });
        changes.collect()
    }

    /// Records that a channel has received all released messages. `error` describes recipients that were left out.
    pub(super) fn set_received(&mut self, channel: &str, now_ms: u64, error: Option<String>) {
        if let Some(progress) = self.channels.get_mut(channel) {
            progress.received = self.released;
            progress.delivered_ms = Some(now_ms);
            progress.error = error;
        }
    }

    /// Records the result of an attempt that has delivered no message. An earlier error stays, because its text may
    /// differ at each attempt, and each change is a write.
    pub(super) fn set_error(&mut self, channel: &str, error: Option<String>) {
        if let Some(progress) = self.channels.get_mut(channel)
            && progress.error.is_some() != error.is_some()
        {
            progress.error = error;
        }
    }
}
