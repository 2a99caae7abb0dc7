//! Advice in the form in which a finding carries it.

use cairn_types::word::Extensible;
use serde::{Deserialize, Serialize};

use crate::json;

/// Explanation of a finding, in the format of `cairn admin status --json`. Backticks enclose commands and settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advice {
    /// Name of the trouble in a few words, such as `Disk missing`.
    pub title: String,
    /// Name of the disk, node or place that is concerned; empty for the whole store.
    pub about: String,
    /// Importance among the findings of the same status.
    #[serde(with = "json")]
    pub rank: Extensible<Rank>,
    /// Sentence on what is wrong, without the cure.
    pub cause: String,
    /// Sentences on the effect for clients and data.
    pub consequence: String,
    /// Sentence on the action to take. If there is a `command`, it carries out the last step.
    pub cure: String,
    /// Complete command line; `None` if no command ends the finding, or only one that is a last resort.
    pub command: Option<String>,
}

cairn_types::words! {
    /// Importance of a finding, the greatest first.
    pub enum Rank {
        /// Requests fail.
        Outage = "outage",
        /// A part has failed.
        Cause = "cause",
        /// The finding follows from another one of the same status, and ends with the same cure.
        Effect = "effect",
        /// The store is healthy.
        Warning = "warning",
    }
}

impl Ord for Rank {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (*self as u8).cmp(&(*other as u8))
    }
}

impl PartialOrd for Rank {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Advice {
    /// Returns the title with the name of what is concerned, such as `Disk missing: /mnt/disk2`.
    pub fn headline(&self) -> String {
        match self.about.as_str() {
            "" => self.title.clone(),
            about => format!("{}: {about}", self.title),
        }
    }

    /// Returns the rank. One of a later release counts as a cause.
    pub fn known_rank(&self) -> Rank {
        self.rank.known().unwrap_or(Rank::Cause)
    }
}
