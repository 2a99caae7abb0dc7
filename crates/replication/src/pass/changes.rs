//! Entries of the feed: different keys in parallel, each key in order.

use std::collections::HashMap;

use cairn_types::name::ObjectKey;
use cairn_types::namespace::feed::{Change, ChangeKind, Entry, Position};
use futures::{FutureExt, StreamExt};

use super::Pass;
use crate::error::CopyError;
use crate::rules::creates_version;
use crate::{Omission, parallel_keys};

/// Changes of one key, each with its index in the batch.
type KeyChanges<'a> = Vec<(usize, &'a Change)>;

impl Pass {
    /// Handles entries, and returns the position up to which all are finished, with their omissions.
    pub(super) async fn follow(&self, entries: &[Entry]) -> (Option<Position>, Vec<Omission>) {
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
        let (stops, found): (Vec<_>, Vec<_>) = futures::stream::iter(keys)
            .buffer_unordered(parallel_keys())
            .unzip()
            .await;
        let finished = stops.into_iter().flatten().min().unwrap_or(entries.len());
        let link = &self.link;
        let entries = entries.split_at(finished).0;
        let unread = entries
            .iter()
            .filter_map(|entry| link.rules.omission(entry, &link.name));
        let found = found
            .into_iter()
            .flatten()
            .filter_map(|(index, omission)| (index < finished).then_some(omission));
        (
            entries.last().map(|entry| entry.position),
            unread.chain(found).collect(),
        )
    }

    /// Returns the index of the first change that is not finished, and the omissions with their indexes.
    async fn follow_key(&self, changes: KeyChanges<'_>) -> (Option<usize>, Vec<(usize, Omission)>) {
        let mut is_first = true;
        let mut omissions = Vec::new();
        for (index, change) in changes {
            match self.apply(change, is_first).boxed().await {
                Ok(Some(omission)) if creates_version(change.kind) => {
                    omissions.push((index, omission));
                }
                Ok(_) => {}
                Err(error) => {
                    self.postpone(&change.key, &error);
                    return (Some(index), omissions);
                }
            }
            is_first = false;
        }
        (None, omissions)
    }

    async fn apply(
        &self,
        change: &Change,
        is_first_of_key: bool,
    ) -> Result<Option<Omission>, CopyError> {
        self.check_may_start()?;
        let link = &self.link;
        let key = &change.key;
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
        if let Some(id) = link.remote_id(change.version, copy)
            && let Some(rule) = link.rules.of_key(key.as_str()).pop()
        {
            self.delete(rule, key, change.version, &id).await?;
        }
        Ok(None)
    }
}
