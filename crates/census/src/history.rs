//! Records of a store's history, and of the places that it may share with copies of itself.
//!
//! ```text
//! history                 <began> <parent> <cause>; a restore writes it in `cairn_meta`
//! history/promotion       time of the last promotion
//! history/write           latest beginning or promotion after which the quiet store has taken a client's write
//! history/place/<name>    PlaceRecord, in JSON
//! history/waiting/<name>  exists while the deletion of inherited copies from a tier waits for an operator
//! restore                 time of the last restore, which names the history in earlier releases
//! ```

use std::collections::{BTreeMap, BTreeSet};

use cairn_cluster_client::{MutateError, QueryError, WorkRecords};
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

const HISTORY_RECORD: &str = "history";
const PROMOTION_RECORD: &str = "history/promotion";
const WRITE_RECORD: &str = "history/write";
const PLACE_PREFIX: &str = "history/place/";
const WAITING_PREFIX: &str = "history/waiting/";
const RESTORE_RECORD: &str = "restore";

/// Bits of a copy's id that identify the beginning or promotion after which it was written. The others are random.
const WRITER_MASK: u128 = 0xffff_ffff;

/// Present history of a store. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    /// Time at which the history began, which is also its name; 0 for the first one.
    pub began_ms: u64,
    /// Name of the history from which this one has branched off.
    pub parent_ms: u64,
    /// `None` for the first history.
    pub cause: Option<Cause>,
    /// Time of the last promotion, possibly of an earlier history; 0 if there was none.
    pub promoted_ms: u64,
    /// Whether the history began with a restore by a release without quiet stores, and so has needed no promotion.
    pub is_from_earlier_release: bool,
    /// Whether a client has changed an object since the store last became quiet.
    pub has_quiet_writes: bool,
    /// Shared places, by their settings: `backup`, `tiers.NAME` or `serve.state_directory`.
    pub places: BTreeMap<String, PlaceRecord>,
    /// Tiers, named like their places, in which freed copies have stayed because they are inherited.
    pub waiting: BTreeSet<String>,
}

/// Event that has begun a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// `cairn restore`.
    Restored,
    /// `cairn admin restore-metadata`.
    RestoredMetadata,
    /// `cairn salvage` that has lost changes, or has given up other copies.
    Salvaged,
    /// A start with `--accept-outdated`.
    AcceptedOutdated,
    /// A start in directories that are copies.
    Copied,
    /// A start in the store's usual place, whose directories were rolled back or replaced by earlier copies.
    PutBack,
    /// The mark of another copy of the same history in a shared place.
    Forked,
}

/// Last known state of a place that copies of the store can reach too.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PlaceRecord {
    /// Path or URL. With another one, the place is a new one.
    pub location: String,
    /// URL that the settings have for a tier instead, although the tier's copies are not there.
    pub empty_location: Option<String>,
    /// URL that an operator has agreed to as the next one of a tier.
    pub agreed_location: Option<String>,
    /// Beginning or promotion after which an operator has confirmed that no other copy of the store uses the tier.
    pub exclusive_ms: u64,
    /// Name of the file in which the store has last seen or written its mark.
    pub mark: Option<String>,
    /// Promotion for which the store has taken the place over.
    pub promoted_ms: u64,
    /// History for which the store has left a note to its clone in the place.
    pub noted_ms: u64,
    /// Time of the newest mark of its original that the store has seen while it was quiet; 0 if there was none.
    pub original_ms: u64,
    /// Description of the copy whose later promotion the store has found in the place.
    pub successor: Option<String>,
    /// Reason why the store does not use the place freely.
    pub obstacle: Option<PlaceObstacle>,
}

/// Reason why a store does not use a shared place freely.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PlaceObstacle {
    /// The store's mark is gone.
    Missing,
    /// Another copy of the same history has written the mark.
    Forked,
    /// Another copy was promoted after this one.
    TakenOver,
    /// Another copy has found this store's mark, and has left a note.
    Noted,
}

impl History {
    /// Reads the history. The metadata format must have work records.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn load(records: &WorkRecords) -> Result<Self, QueryError> {
        let (own, restore) =
            futures::try_join!(records.list(HISTORY_RECORD), records.get(RESTORE_RECORD))?;
        let mut history = Self::default();
        let mut written_after_ms = None;
        for record in own {
            let text = String::from_utf8_lossy(&record.value);
            if record.name == HISTORY_RECORD {
                let mut words = text.split(' ');
                history.began_ms = number(words.next());
                history.parent_ms = number(words.next());
                history.cause = words.next().and_then(Cause::named);
            } else if record.name == PROMOTION_RECORD {
                history.promoted_ms = number(Some(&text));
            } else if record.name == WRITE_RECORD {
                written_after_ms = Some(number(Some(&text)));
            } else if let Some(name) = record.name.strip_prefix(PLACE_PREFIX) {
                let place = serde_json::from_str(&text).unwrap_or_default();
                history.places.insert(name.to_owned(), place);
            } else if let Some(name) = record.name.strip_prefix(WAITING_PREFIX) {
                history.waiting.insert(name.to_owned());
            }
        }
        let restored_ms = number(
            restore
                .as_deref()
                .and_then(|time| str::from_utf8(time).ok()),
        );
        if restored_ms > history.began_ms {
            history.parent_ms = history.began_ms;
            history.began_ms = restored_ms;
            history.cause = Some(Cause::Restored);
            history.is_from_earlier_release = true;
        }
        history.has_quiet_writes = written_after_ms == Some(history.latest_event_ms());
        Ok(history)
    }

    /// Returns the history that follows this one. Its name is higher, whatever the clock shows.
    #[must_use]
    pub fn successor(self, cause: Cause, now: Timestamp) -> Self {
        Self {
            began_ms: self.next_time(now),
            parent_ms: self.began_ms,
            cause: Some(cause),
            is_from_earlier_release: false,
            has_quiet_writes: false,
            ..self
        }
    }

    /// Stores the name, the parent and the cause.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn store(&self, records: &WorkRecords) -> Result<(), MutateError> {
        let cause = self.cause.map_or_default(Cause::name);
        let value = format!("{} {} {cause}", self.began_ms, self.parent_ms);
        records.put(HISTORY_RECORD, value.into()).await
    }

    /// Stores a promotion, after which the store takes over each shared place at its next use.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn promote(&self, records: &WorkRecords, now: Timestamp) -> Result<(), MutateError> {
        let value = self.next_time(now).to_string();
        records.put(PROMOTION_RECORD, value.into()).await
    }

    /// Stores that a client has changed an object of the quiet store. A promotion or a new history ends that.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn record_quiet_write(&self, records: &WorkRecords) -> Result<(), MutateError> {
        let value = self.latest_event_ms().to_string();
        records.put(WRITE_RECORD, value.into()).await
    }

    /// Stores whether inherited copies wait for their deletion in the place with this name.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn store_waiting(
        records: &WorkRecords,
        place: &str,
        is_waiting: bool,
    ) -> Result<(), MutateError> {
        let value = if is_waiting { "waiting" } else { "" };
        let name = format!("{WAITING_PREFIX}{place}");
        records.put(&name, value.into()).await
    }

    /// Makes the id of a new copy in a tier from a random number.
    pub fn copy_id(&self, random: u128) -> u128 {
        match self.latest_event_ms() {
            0 => random,
            event_ms => (random & !WRITER_MASK) | (u128::from(event_ms) & WRITER_MASK),
        }
    }

    /// Whether a copy in a tier is from before the last beginning or promotion, so that other stores may refer to it.
    pub fn has_inherited(&self, copy_id: u128) -> bool {
        self.copy_id(copy_id) != copy_id
    }

    /// Whether an operator has confirmed, since the last beginning or promotion, that only this store uses a place.
    pub fn has_to_itself(&self, place: &str) -> bool {
        let place = self.places.get(place);
        place.is_some_and(|place| place.exclusive_ms == self.latest_event_ms())
    }

    /// Whether an operator has promoted the store since this history began.
    pub fn is_promoted(&self) -> bool {
        self.promoted_ms > self.began_ms
    }

    /// Whether the store has been quiet ever since this history began.
    pub fn awaits_promotion(&self) -> bool {
        self.began_ms > 0 && !self.is_from_earlier_release && !self.is_promoted()
    }

    /// Whether an operator has restored or copied the store, and has not promoted it. Any other store that is quiet
    /// has become so by itself, while it was in use.
    pub fn may_be_trial(&self) -> bool {
        self.awaits_promotion() && !matches!(self.cause, Some(Cause::PutBack | Cause::Forked))
    }

    /// Returns the time of the beginning or of the last promotion, whichever is later.
    pub fn latest_event_ms(&self) -> u64 {
        self.began_ms.max(self.promoted_ms)
    }

    fn next_time(&self, now: Timestamp) -> u64 {
        now.as_millis().max(self.latest_event_ms() + 1)
    }
}

impl Cause {
    /// Returns the name in records and in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Restored => "restored",
            Self::RestoredMetadata => "restored-metadata",
            Self::Salvaged => "salvaged",
            Self::AcceptedOutdated => "accepted-outdated",
            Self::Copied => "copied",
            Self::PutBack => "put-back",
            Self::Forked => "forked",
        }
    }

    /// Returns the cause with this [`Self::name`].
    pub fn named(name: &str) -> Option<Self> {
        let all = [
            Self::Restored,
            Self::RestoredMetadata,
            Self::Salvaged,
            Self::AcceptedOutdated,
            Self::Copied,
            Self::PutBack,
            Self::Forked,
        ];
        all.into_iter().find(|cause| cause.name() == name)
    }
}

impl PlaceRecord {
    /// Stores the record of the place with this name.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn store(&self, records: &WorkRecords, name: &str) -> Result<(), MutateError> {
        let value = serde_json::to_vec(self).unwrap_or_default();
        let name = format!("{PLACE_PREFIX}{name}");
        records.put(&name, value.into()).await
    }
}

impl PlaceObstacle {
    /// Returns the cause and the remedy for an operator. `name` is that of the place.
    pub fn message(self, name: &str, place: &PlaceRecord) -> String {
        let location = &place.location;
        match self {
            Self::Missing if place.empty_location.as_ref() == Some(location) => format!(
                "the archived objects of {name} are not all found in {location}, so nothing is written to the tier or \
                 deleted from it: if the tier has moved since the restored time, set its present address; if they are \
                 lost for good, run `cairn admin accept-place {name}`"
            ),
            Self::Missing if let Some(empty) = &place.empty_location => format!(
                "the archived objects of {name} were stored in {location}, but are not all found in {empty}, which the \
                 settings now name, so nothing is written to the tier or deleted from it: put the former address \
                 back, or copy the objects; if they are lost for good, run `cairn admin accept-place {name}`"
            ),
            Self::Missing => format!(
                "{location} lacks the mark that this store left there, so nothing is written to it or deleted from it: \
                 mount or restore it; if it is meant to be new, run `cairn admin accept-place {name}`"
            ),
            Self::Forked => format!(
                "another copy of this store has used {location} since this one did, so one of them is a clone, or this \
                 one was put back to an earlier state: run `cairn recover --real` on the real one, and stop the other"
            ),
            Self::TakenOver => format!(
                "{} was promoted, as {location} shows, so this one may lack later uploads: stop this one, or, if it is \
                 the real one, run `cairn recover --real` here",
                place
                    .successor
                    .as_deref()
                    .unwrap_or("another copy of this store")
            ),
            Self::Noted => format!(
                "another copy of this store was started with {location}, so nothing is deleted there: run \
                 `cairn recover --real` on the real one, and stop the other"
            ),
        }
    }
}

/// Returns the name of a cold tier's place.
pub fn place_of_tier(tier: &str) -> String {
    format!("tiers.{tier}")
}

fn number(text: Option<&str>) -> u64 {
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn successor_has_a_higher_name_and_is_not_promoted_even_if_the_clock_is_behind() {
        let former = History {
            began_ms: 500,
            promoted_ms: 700,
            ..History::default()
        };
        for (now_ms, began_ms) in [(100, 701), (700, 701), (900, 900)] {
            let now = Timestamp::from_millis(now_ms);
            let next = former.clone().successor(Cause::Copied, now);
            assert_eq!((next.began_ms, next.parent_ms), (began_ms, 500));
            assert!(former.is_promoted() && !next.is_promoted());
        }
    }

    #[test]
    fn only_an_unpromoted_restore_or_copy_may_be_a_trial() {
        let now = Timestamp::from_millis(500);
        let first = History::default();
        let begun_by = |cause| first.clone().successor(cause, now);
        let promoted = History {
            promoted_ms: 700,
            ..begun_by(Cause::Restored)
        };
        let never_quiet = History {
            is_from_earlier_release: true,
            ..begun_by(Cause::Restored)
        };
        for (history, may_be_trial) in [
            (first.clone(), false),
            (begun_by(Cause::Restored), true),
            (begun_by(Cause::Copied), true),
            (begun_by(Cause::Forked), false),
            (begun_by(Cause::PutBack), false),
            (promoted.clone(), false),
            (promoted.successor(Cause::Copied, now), true),
            (never_quiet.clone(), false),
            (never_quiet.successor(Cause::Copied, now), true),
        ] {
            assert_eq!(history.may_be_trial(), may_be_trial, "{history:?}");
        }
    }
}
