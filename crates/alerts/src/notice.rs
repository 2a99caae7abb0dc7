//! Contents of a message.

use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Severity;

/// One problem or warning of a store. The serde form is part of the webhook format `json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alert {
    /// Kind of the finding, such as `disk-missing`.
    pub kind: String,
    /// Id of the affected part among the alerts of this kind, which stays the same while the alert lasts.
    pub key: String,
    /// Whether this is a problem or a warning.
    pub severity: Severity,
    /// Name of the kind for people, such as `Disk missing`.
    pub title: String,
    /// Affected part for people, such as `/mnt/disk2`; empty for the whole store.
    pub about: String,
    /// Description of what is wrong.
    pub message: String,
    /// Effect on the data and the clients, in whole sentences.
    pub consequence: String,
    /// Action that ends the alert, in whole sentences.
    pub cure: String,
    /// Complete command for the cure.
    pub command: Option<String>,
    /// Section of the manual about the kind; empty in a stored alert that is shortened or from an earlier release.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub manual: String,
    /// Time at which the finding was first noticed.
    #[serde(rename = "since_ms", with = "millis")]
    pub since: Timestamp,
}

/// Reason why an alert is in a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Change {
    /// The alert is new.
    Begun,
    /// The alert has got worse since its last message.
    Worse,
    /// The alert still lasts.
    Reminder,
    /// The alert is over.
    Ended,
}

/// One message to the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notice {
    /// Name of the store.
    pub store: String,
    /// Time of the message.
    pub time: Timestamp,
    /// Alerts that the message is about, the most important one first.
    pub changes: Vec<(Change, Alert)>,
    /// All alerts that last after the changes.
    pub active: Vec<Alert>,
    /// Whether the operator has requested the message to test the channels.
    pub is_test: bool,
}

impl Alert {
    /// Returns the title with the affected part.
    pub(crate) fn headline(&self) -> String {
        if self.about.is_empty() {
            self.title.clone()
        } else {
            format!("{}: {}", self.title, self.about)
        }
    }

    pub(crate) fn has_same_advice(&self, other: &Self) -> bool {
        self.consequence == other.consequence
            && self.cure == other.cure
            && self.command == other.command
            && self.manual == other.manual
    }

    /// Whether both describe the same finding, possibly at different times.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.kind == other.kind && self.key == other.key
    }
}

impl Notice {
    /// Creates the message that tests a channel.
    pub fn test(store: &str, time: Timestamp) -> Self {
        Self {
            store: store.to_owned(),
            time,
            changes: Vec::new(),
            active: Vec::new(),
            is_test: true,
        }
    }

    /// Returns the highest severity among the changes that are not ends.
    pub(crate) fn severity(&self) -> Option<Severity> {
        let lasting = self.changes.iter().filter(|one| one.0 != Change::Ended);
        lasting.map(|(_, alert)| alert.severity).max()
    }
}

/// Serde form of a timestamp: milliseconds since 1970.
mod millis {
    use cairn_types::time::Timestamp;
    use serde::{Deserialize, Deserializer, Serializer};

    #[expect(
        clippy::trivially_copy_pass_by_ref,
        reason = "serde passes a reference"
    )]
    pub(super) fn serialize<S: Serializer>(time: &Timestamp, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u64(time.as_millis())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Timestamp, D::Error> {
        u64::deserialize(from).map(Timestamp::from_millis)
    }
}

#[cfg(test)]
impl Notice {
    /// Returns a message about one disk that has been missing for 90 minutes.
    pub(crate) fn example(change: Change, path: &str) -> Self {
        let alert = Alert {
            kind: "disk-missing".to_owned(),
            key: "7".to_owned(),
            severity: Severity::Problem,
            title: "Disk missing".to_owned(),
            about: path.to_owned(),
            message: format!("{path} is missing"),
            consequence: "One more failure loses data.".to_owned(),
            cure: "Mount it, or replace it.".to_owned(),
            command: Some(format!("cairn admin disk replace {path}")),
            manual: "reference/findings.md#disk-missing".to_owned(),
            since: Timestamp::from_millis(1_800_000_000_000),
        };
        let lasting = (change != Change::Ended).then(|| alert.clone());
        Self {
            store: "nas".to_owned(),
            time: alert.since.plus_millis(90 * 60_000),
            changes: vec![(change, alert)],
            active: lasting.into_iter().collect(),
            is_test: false,
        }
    }
}
