//! Reuses the results of queries that periodic work repeats while their groups do not change.

use std::collections::HashMap;
use std::sync::Arc;

use cairn_runtime::Mutex;
use cairn_types::id::GroupId;
use cairn_types::namespace::{Query, View};

use super::{Changes, Indexed, MetaClient};

/// Queries and their results, by group.
type Results = HashMap<GroupId, Vec<(Query, Indexed<View>)>>;

/// Rounds of queries. A query of the previous round is not sent again if its group is unchanged.
///
/// Like [`Changes`], this is never for a decision that needs the current state.
pub struct RepeatedQueries {
    meta: MetaClient,
    changes: Changes,
    previous: Arc<Round>,
}

/// Results that the client of one round can reuse.
#[derive(Default)]
pub(super) struct Round {
    /// Results of the previous round that are still valid.
    reusable: Results,
    /// Results of this round, including the reused ones.
    used: Mutex<Results>,
}

impl RepeatedQueries {
    /// Creates rounds whose queries go through `meta`.
    pub fn new(meta: &MetaClient) -> Self {
        Self {
            meta: meta.clone(),
            changes: Changes::new(meta),
            previous: Arc::default(),
        }
    }

    /// Begins a round, and returns the client for its queries.
    pub fn next_round(&mut self) -> MetaClient {
        let mut reusable = std::mem::take(&mut *self.previous.used.lock());
        reusable.retain(|group, _| !self.changes.take(*group));
        self.previous = Arc::new(Round {
            reusable,
            used: Mutex::default(),
        });
        MetaClient {
            round: Some(Arc::clone(&self.previous)),
            ..self.meta.clone()
        }
    }
}

impl Round {
    /// Returns the result of the same query in the previous round, if it is still valid.
    pub(super) fn find(&self, group: GroupId, query: &Query) -> Option<Indexed<View>> {
        let mut results = self.reusable.get(&group)?.iter();
        let (_, result) = results.find(|(known, _)| known == query)?;
        Some(result.clone())
    }

    /// Keeps a result for the next round.
    pub(super) fn keep(&self, group: GroupId, query: &Query, result: &Indexed<View>) {
        let mut used = self.used.lock();
        let results = used.entry(group).or_default();
        results.push((query.clone(), result.clone()));
    }
}
