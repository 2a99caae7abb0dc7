//! Walk over all versions: for existing objects, a resync, and entries that the feed has lost.

use cairn_s3::replication::Rule;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::ListedVersion;
use futures::{FutureExt, StreamExt};

use super::Pass;
use crate::error::CopyError;
use crate::parallel_keys;
use crate::state::Walk;

/// Number of versions that a step lists.
const PAGE_LEN: u32 = 1000;

impl Walk {
    /// Whether the walk covers a version with this rule and this last change.
    pub(super) fn covers(&self, rule: &Rule, change: u64) -> bool {
        self.is_resync
            || rule.existing_objects == Some(true)
            || self.missed_after.is_some_and(|after| change > after)
    }
}

impl Pass {
    /// Handles the next keys, and returns the rest of the walk.
    pub(super) async fn walk_page(&self, walk: &Walk) -> Result<Option<Walk>, CopyError> {
        let page = self
            .link
            .source
            .list("", (&walk.after, None), PAGE_LEN)
            .await?;
        let cut_key = page.next.map(|(key, _)| key);
        let mut keys = Vec::new();
        let mut visits = Vec::new();
        for versions in page.versions.chunk_by(|left, right| left.key == right.key) {
            let Some(ListedVersion { key, .. }) = versions.first() else {
                continue;
            };
            if cut_key.as_deref() == Some(key.as_str())
                || versions
                    .iter()
                    .any(|version| self.may_need_copy(walk, version))
            {
                visits.push(self.visit(walk, key));
            }
            keys.push(key.as_str());
        }
        let stops: Vec<_> = futures::stream::iter(visits)
            .buffer_unordered(parallel_keys())
            .collect()
            .await;
        let after = match stops.into_iter().flatten().min() {
            Some(stop) => {
                keys.retain(|key| *key < stop.as_str());
                Some(keys.last().copied().unwrap_or(&walk.after).to_owned())
            }
            None => cut_key,
        };
        let checked = walk.checked + keys.len() as u64;
        Ok(after.map(|after| Walk {
            after,
            checked,
            ..walk.clone()
        }))
    }

    /// Returns the key if it is not finished.
    async fn visit(&self, walk: &Walk, key: &ObjectKey) -> Option<ObjectKey> {
        let result = match self.check_may_start() {
            Ok(()) => self.walk_key(walk, key).boxed().await,
            over => over,
        };
        self.postpone(key, &result.err()?);
        Some(key.clone())
    }

    /// Handles all versions of a key, oldest first.
    pub(super) async fn walk_key(&self, walk: &Walk, key: &ObjectKey) -> Result<(), CopyError> {
        let source = &self.link.source;
        // Pages come newest first, so only the ids are kept.
        let mut wanted = Vec::new();
        let mut after = None;
        loop {
            let (mut versions, next) = source.list_key(key, after).await?;
            versions.retain(|version| self.may_need_copy(walk, version));
            wanted.extend(
                versions
                    .iter()
                    .map(|version| (version.version, version.is_null)),
            );
            after = next;
            if after.is_none() {
                break;
            }
        }
        while let Some((version, is_null)) = wanted.pop() {
            if let Some(omission) = self.replicate(key, version, is_null, Some(walk)).await? {
                self.results().omissions.push((key.clone(), omission));
            }
        }
        Ok(())
    }

    /// Decides without the tags, which a listing lacks.
    fn may_need_copy(&self, walk: &Walk, version: &ListedVersion) -> bool {
        let state = version.replication.as_deref();
        let change = state.map_or(0, |state| state.change);
        let is_settled = state.is_some_and(|state| state.current_copy(&self.link.name).is_some());
        let mut rules = self.link.rules.of_key(version.key.as_str()).into_iter();
        (walk.is_resync || !is_settled) && rules.any(|rule| walk.covers(rule, change))
    }
}
