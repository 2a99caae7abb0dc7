//! Groups that a periodic job can declare as watched.

use std::future::ready;

use cairn_runtime::jobs::WatchedGroups;
use cairn_types::id::GroupId;

use super::{Changes, MetaClient, RepeatedQueries};
use crate::TopologyCache;

/// Root group. A job that watches it has no run and no wake-up while the group is unchanged.
#[derive(Debug)]
pub struct RootGroup(Changes);

/// Root group and all data groups. A job that watches them has no run while all are unchanged.
pub struct AllGroups {
    changes: Changes,
    topology: TopologyCache,
}

impl RootGroup {
    /// Creates a view in which the group has changed.
    pub fn new(meta: &MetaClient) -> Self {
        Self(Changes::new(meta))
    }
}

impl WatchedGroups for RootGroup {
    async fn needs_run(&mut self) -> bool {
        self.0.wait(GroupId::ROOT).await;
        true
    }

    fn mark_changed(&mut self) {
        self.0.reset();
    }
}

impl AllGroups {
    /// Creates a view in which every group has changed.
    pub fn new(meta: &MetaClient, topology: TopologyCache) -> Self {
        Self {
            changes: Changes::new(meta),
            topology,
        }
    }
}

impl WatchedGroups for AllGroups {
    fn needs_run(&mut self) -> impl Future<Output = bool> + Send {
        let layout = self.topology.current();
        let data_groups = layout.topology().data_groups.iter().copied();
        ready(self.changes.take_any(data_groups.chain([GroupId::ROOT])))
    }

    fn mark_changed(&mut self) {
        self.changes.reset();
    }
}

/// The job runs at each interval, and calls [`Changes::take`] for each group that it works for.
impl WatchedGroups for Changes {
    fn needs_run(&mut self) -> impl Future<Output = bool> + Send {
        ready(true)
    }

    fn mark_changed(&mut self) {
        self.reset();
    }
}

/// The job runs at each interval, and sends its queries through [`RepeatedQueries::next_round`].
impl WatchedGroups for RepeatedQueries {
    fn needs_run(&mut self) -> impl Future<Output = bool> + Send {
        ready(true)
    }

    /// Has no effect, because a failed query is never reused.
    fn mark_changed(&mut self) {}
}
