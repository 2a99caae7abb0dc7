//! State that a consumer saves with its cursor, as JSON.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_types::namespace::feed::Consumer;
use serde::{Deserialize, Serialize};

use crate::Omission;

/// Maximum length of the saved form in bytes, which the metadata enforces.
const LEN_MAX: usize = 64 * 1024;

/// Progress of one destination beyond its cursor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SavedState {
    /// Hash of the rules of the last step.
    pub(crate) rules_hash: u64,
    /// Sequence number at which the consumer last had no backlog. Unlike the cursor, it stays comparable with the
    /// numbers in versions when a restore renumbers the feed.
    pub(crate) caught_up_at: Option<u64>,
    pub(crate) walk: Option<Walk>,
    /// Number of refusals since the last resync began.
    pub(crate) failed: u64,
    pub(crate) last_failure: Option<String>,
    /// Key and tags of the last object that was copied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_copy: Option<(String, Vec<(String, String)>)>,
    /// Numbers of omissions since the last resync began.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) skipped: BTreeMap<Omission, u64>,
    /// Unfinished multipart uploads at the destination, by the id of their source version.
    pub(crate) uploads: BTreeMap<String, OpenUpload>,
    /// Time in milliseconds since which a version has had only doubtful errors, by its id.
    pub(crate) doubts: BTreeMap<String, u64>,
}

/// Pass over all versions of the bucket. It always covers the rules that include existing objects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Walk {
    /// Last finished key.
    pub(crate) after: String,
    /// Number of finished keys.
    pub(crate) checked: u64,
    /// Sequence number after which entries of the feed were missed. Versions that changed later are covered.
    pub(crate) missed_after: Option<u64>,
    /// Whether all versions are covered, and are looked up at the destination whatever their state is.
    pub(crate) is_resync: bool,
    /// Whether versions that are replicas themselves are covered.
    pub(crate) includes_replicas: bool,
    /// Whether a resync downloads the copies that the destination cannot check itself.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) downloads_copies: bool,
}

/// Multipart upload that a later step continues or aborts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OpenUpload {
    pub(crate) key: String,
    pub(crate) is_null: bool,
    /// Id of the upload at the destination.
    pub(crate) id: String,
}

impl SavedState {
    /// Returns the state of a consumer; the default for a new one.
    pub(crate) fn of(consumer: &Consumer) -> Self {
        serde_json::from_slice(&consumer.progress.state).unwrap_or_default()
    }

    /// Returns the saved form. Uploads that do not fit are forgotten, and start again.
    pub(crate) fn encode(mut self) -> Bytes {
        loop {
            let encoded = serde_json::to_vec(&self).expect("all keys of maps are text");
            if encoded.len() <= LEN_MAX || self.uploads.pop_last().is_none() {
                return encoded.into();
            }
        }
    }

    pub(crate) fn count(&mut self, omissions: impl IntoIterator<Item = Omission>) {
        for omission in omissions {
            *self.skipped.entry(omission).or_default() += 1;
        }
    }

    /// Starts a walk at the first key. It also covers what a running walk covers.
    pub(crate) fn restart_walk(&mut self) -> &mut Walk {
        let walk = self.walk.get_or_insert_default();
        walk.after = String::new();
        walk.checked = 0;
        walk
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_form_stays_readable_and_within_its_limit() {
        let text = r#"{"rules_hash":1,"caught_up_at":6,"walk":{"after":"k","checked":2,"missed_after":3,"is_resync":true,"includes_replicas":true},"failed":4,"last_failure":"no","uploads":{"v":{"key":"k","is_null":true,"id":"u"}},"doubts":{"v":5}}"#;
        let mut state: SavedState = serde_json::from_str(text).unwrap();
        assert_eq!(state.clone().encode(), text);

        let upload = OpenUpload {
            key: "\u{1}".repeat(1024),
            ..state.uploads["v"].clone()
        };
        state
            .uploads
            .extend((0..20).map(|number| (number.to_string(), upload.clone())));
        assert!((LEN_MAX / 2..=LEN_MAX).contains(&state.encode().len()));
    }
}
