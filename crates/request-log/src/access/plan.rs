//! Range of a feed that becomes one log object.
//!
//! The order is: save the range and the key in the consumer, write the object unless it exists, advance the cursor.
//! Whichever process continues after a crash therefore writes the same lines under the same key.

use bytes::Bytes;
use cairn_feed::Work;
use cairn_s3::xml::bucket_logging::KeyFormat;
use cairn_types::namespace::feed::{ConsumerKind, Entry, Payload, Position};
use serde::{Deserialize, Serialize};

use super::rules::DAY_MS;
use super::{AccessLogs, DeliveryError, LogRules, line};

/// Length that a change counts as toward the roll size, at least.
const CHANGE_LEN: u64 = 128;

/// Number of entries per query.
const PAGE_LEN: u32 = 1000;

/// State of a consumer while a log object is being written.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Plan {
    /// Cursor for which the plan holds.
    after: u64,
    /// Sequence number of the last entry.
    last: u64,
    target: String,
    pub(super) key: String,
    /// Time until which the consumer leaves the writing to the request that made the plan.
    pub(super) reserved_until_ms: u64,
}

/// Undelivered entries of a log.
pub(super) struct Backlog<'a> {
    pub(super) work: &'a Work,
    /// Newest configuration. It also names the target of earlier entries, so a new target unblocks them.
    pub(super) rules: LogRules,
}

/// Lines of a range that starts at the cursor.
pub(super) struct Excerpt {
    pub(super) text: String,
    pub(super) end: Position,
}

impl Plan {
    pub(super) fn encode(&self) -> Bytes {
        serde_json::to_vec(self)
            .expect("all keys are strings")
            .into()
    }
}

impl<'a> Backlog<'a> {
    pub(super) fn of(work: &'a Work) -> Result<Self, DeliveryError> {
        let newest = work
            .periods
            .last()
            .and_then(|period| period.rules.as_deref());
        let rules = LogRules::decode(newest.unwrap_or_default())?;
        Ok(Self { work, rules })
    }

    pub(super) const fn cursor(&self) -> Position {
        self.work.consumer.progress.cursor
    }

    /// Estimates the length of all lines.
    pub(super) fn len(&self) -> u64 {
        let head = self.work.consumer.head;
        let cursor = self.cursor();
        match self.work.consumer.id.kind {
            ConsumerKind::Journal => head.sequence.saturating_sub(cursor.sequence) * CHANGE_LEN,
            _ => head.bytes.wrapping_sub(cursor.bytes),
        }
    }

    /// Returns the saved plan, unless the cursor was moved or the target has changed.
    pub(super) fn saved_plan(&self) -> Option<Plan> {
        let plan: Plan = serde_json::from_slice(&self.work.consumer.progress.state).ok()?;
        let is_valid = plan.after == self.cursor().sequence
            && plan.target == self.rules.logging.target.as_str()
            && plan.key.starts_with(&self.rules.key_start());
        is_valid.then_some(plan)
    }

    pub(super) fn plan(&self, key: String, excerpt: &Excerpt, reserved_until_ms: u64) -> Plan {
        Plan {
            after: self.cursor().sequence,
            last: excerpt.end.sequence,
            target: self.rules.logging.target.to_string(),
            key,
            reserved_until_ms,
        }
    }

    /// Whether an entry belongs to a later partition than the first one.
    fn starts_partition(&self, entry: &Entry) -> bool {
        let opened = self.work.consumer.oldest_pending.unwrap_or(entry.time);
        self.rules.logging.key_format == Some(KeyFormat::EventTime)
            && entry.time.as_millis() / DAY_MS > opened.as_millis() / DAY_MS
    }
}

impl AccessLogs {
    pub(super) fn new_key(&self, backlog: &Backlog<'_>) -> String {
        let now = self.clock.now();
        backlog
            .rules
            .new_key(backlog.work.consumer.oldest_pending.unwrap_or(now), now)
    }

    /// Reads the range of `plan`, or else as many entries as belong in one log object. Returns `None` if entries
    /// were removed meanwhile, usually because another process has delivered them.
    pub(super) async fn read(
        &self,
        backlog: &Backlog<'_>,
        plan: Option<&Plan>,
    ) -> Result<Option<Excerpt>, DeliveryError> {
        let work = backlog.work;
        let last = plan.map_or(work.consumer.head.sequence, |plan| plan.last);
        let mut text = String::new();
        let mut end = backlog.cursor();
        let mut period = None;
        'pages: while end.sequence < last {
            let page =
                self.feeds
                    .entries(work.group, work.consumer.id.feed(), end.sequence, PAGE_LEN);
            let page = page.await?;
            if page.entries.is_empty() || page.tail.sequence > end.sequence {
                return Ok(None);
            }
            for entry in &page.entries {
                let count = end.sequence - backlog.cursor().sequence;
                let is_full = (text.len() as u64).max(count * CHANGE_LEN) >= self.config.roll_bytes;
                let is_closed =
                    plan.is_none() && count > 0 && (is_full || backlog.starts_partition(entry));
                if is_closed || end.sequence == last {
                    break 'pages;
                }
                end = entry.position;
                let Some(stored) = work.rules_at(end.sequence) else {
                    continue;
                };
                let rules = match period.take() {
                    Some((known, rules)) if known == stored => rules,
                    _ => LogRules::decode(stored)?,
                };
                add_entry(&mut text, &rules, entry);
                period = Some((stored, rules));
            }
        }
        Ok(Some(Excerpt { text, end }))
    }
}

fn add_entry(text: &mut String, rules: &LogRules, entry: &Entry) {
    match &entry.payload {
        Payload::Lines(lines) => text.push_str(&String::from_utf8_lossy(lines)),
        Payload::Change(change) => {
            if let Some(line) = line::of_change(rules, entry.time, change) {
                line::complete(text, rules, &line);
            }
        }
    }
}
