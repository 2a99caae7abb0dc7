//! Entries of the feed: different keys in parallel, each key in order.

use std::collections::HashMap;

use cairn_types::name::ObjectKey;
use cairn_types::namespace::feed::{Change, ChangeKind, Entry, Position};
use futures::{FutureExt, StreamExt};

use super::Pass;
use crate::PARALLEL_KEYS;
use crate::error::CopyError;

/// Changes of one key, each with its index in the batch.
type KeyChanges<'a> = Vec<(usize, &'a Change)>;

impl Pass {
    /// Handles entries, and returns the position up to which all are finished.
    pub(super) async fn follow(&self, entries: &[Entry]) -> Option<Position> {
        let mut by_key: HashMap<&ObjectKey, KeyChanges<'_>> = HashMap::new();
        for (index, entry) in entries.iter().enumerate() {
            if let Some((change, _)) = self.link.rules.relevant(entry, &self.link.name) {
                by_key.entry(&change.key).or_default().push((index, change));
            }
        }
        let mut keys: Vec<_> = by_key.into_values().collect();
        keys.sort_by_key(|changes| changes.first().map(|(index, _)| *index));
        let keys: Vec<_> = keys
            .into_iter()
            .map(|changes| self.follow_key(changes))
            .collect();
        let stops: Vec<_> = futures::stream::iter(keys)
            .buffer_unordered(PARALLEL_KEYS)
            .collect()
            .await;
        let finished = stops.into_iter().flatten().min().unwrap_or(entries.len());
        Some(entries.get(finished.checked_sub(1)?)?.position)
    }

    /// Returns the index of the first change that is not finished.
    async fn follow_key(&self, changes: KeyChanges<'_>) -> Option<usize> {
        let mut is_first = true;
        for (index, change) in changes {
            if let Err(error) = self.apply(change, is_first).boxed().await {
                self.postpone(&change.key, &error);
                return Some(index);
            }
            is_first = false;
        }
        None
    }

    async fn apply(&self, change: &Change, is_first_of_key: bool) -> Result<(), CopyError> {
        self.check_may_start()?;
        let (link, key) = (&self.link, &change.key);
        // A foreign destination cannot insert the older versions later.
        if let Some(walk) = &self.walk
            && is_first_of_key
            && !link.capabilities.is_native
            && key.as_str() > walk.after.as_str()
        {
            self.walk_key(walk, key).await?;
        }
        if change.kind != ChangeKind::Delete {
            return self
                .replicate(key, change.version, change.is_null, None)
                .await;
        }
        let copy = change
            .copies
            .iter()
            .find(|copy| copy.destination == link.name);
        match link.remote_id(change.version, copy) {
            Some(id) => self.delete(key, change.version, &id).await,
            None => Ok(()),
        }
    }
}
