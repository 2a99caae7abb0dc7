//! Finds the current and the earlier version of each key in the listing of versions.

use cairn_s3_client::{Condition, Marker, Version, Walker};

use super::bucket::Bucket;
use super::error::RewindError;
use super::messages::Rewind;

/// State of a key now, and at the time of the rewind. `None` stands for a delete marker or for no version.
pub(super) struct KeyStates {
    pub(super) key: String,
    pub(super) current: Option<Version>,
    pub(super) earlier: Option<Version>,
    /// Time of the newest version or delete marker.
    pub(super) changed_ms: u64,
}

/// Consecutive keys. Only the last page can be empty.
pub(super) struct Page {
    pub(super) states: Vec<KeyStates>,
    pub(super) is_last: bool,
}

impl KeyStates {
    pub(super) fn is_untouched(&self) -> bool {
        self.current == self.earlier
    }

    /// Returns the number of bytes that the key may need to have copied.
    pub(super) fn copy_len(&self) -> u64 {
        self.earlier
            .as_ref()
            .filter(|_| !self.is_untouched())
            .and_then(|version| version.len)
            .unwrap_or_default()
    }

    /// Returns the condition that makes a write fail if somebody has changed the content since the listing.
    pub(super) fn unchanged(&self) -> Condition<'_> {
        match &self.current {
            Some(current) => Condition::Matches(&current.etag),
            None => Condition::Absent,
        }
    }
}

/// Returns the keys that follow `after`.
///
/// Cost: one listing, and one more for each 1,000 versions that the first key has received since the time.
pub(super) async fn page(
    bucket: &Bucket<'_>,
    rewind: &Rewind,
    after: &str,
) -> Result<Page, RewindError> {
    let caller = bucket.caller;
    let listing = bucket.versions(&rewind.prefix);
    let mut walker = Walker::new(&caller.client, listing, Marker::after(after));
    let mut states: Vec<KeyStates> = Vec::new();
    // Key of which only later versions have been seen so far. The newest version of a key is listed first.
    let mut open: Option<KeyStates> = None;
    while states.is_empty()
        && let Some(listed) = caller.call(walker.next_page()).await?
    {
        for version in listed.versions {
            let key = version.key.clone();
            states.extend(open.take_if(|key_states| key_states.key != key));
            if states
                .last()
                .is_some_and(|key_states| key_states.key == key)
            {
                continue;
            }
            let changed_ms = modified_ms(&version)?;
            let unless_marker = Some(version).filter(|version| version.len.is_some());
            let key_states = open.get_or_insert_with(|| KeyStates {
                key,
                current: unless_marker.clone(),
                earlier: None,
                changed_ms,
            });
            if changed_ms / 1000 <= rewind.time_ms / 1000 {
                key_states.earlier = unless_marker;
                states.extend(open.take());
            }
        }
    }
    let is_last = walker.is_finished();
    states.extend(open.filter(|_| is_last));
    Ok(Page { states, is_last })
}

/// Returns the time at which a version was written, in milliseconds since 1970.
pub(super) fn modified_ms(version: &Version) -> Result<u64, RewindError> {
    let missing = || RewindError::refused("the gateway's response has no valid LastModified");
    Ok(version.modified.ok_or_else(missing)?.as_millis())
}
