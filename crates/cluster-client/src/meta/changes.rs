//! Hints that a metadata group has not changed, with which periodic work skips its queries.
//!
//! For each group that it follows, a process keeps one call of `WatchLog` open at the leader. The leader replies
//! when it applies an entry or loses its majority. The group is *unchanged* only while that call is open. In every
//! other case it counts as changed, so that its readers poll: under load, during elections,
//! and before [`MetaClient::watch_changes`].

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use cairn_rpc::proto::meta::WatchLogRequest;
use cairn_runtime::{Mutex, Tasks, polling};
use cairn_types::id::{GroupId, NodeId};
use tokio::sync::watch;

use super::MetaClient;

/// Pause after a change, which limits the calls for a busy group.
const CHANGE_INTERVAL: Duration = Duration::from_secs(2);

/// Timeout of a call. The leader replies within a minute.
const WATCH_TIMEOUT: Duration = Duration::from_secs(70);

/// Timeout of a call without a known index, to which the leader replies at once.
const INDEX_TIMEOUT: Duration = Duration::from_secs(2);

/// One reader's view of the changes of the groups.
///
/// A change is reported one network delay after it was applied. So this is only for work that is repeated, and
/// never for a decision that needs the current state.
#[derive(Debug)]
pub struct Changes {
    meta: MetaClient,
    is_unchanged: HashMap<GroupId, watch::Receiver<bool>>,
}

/// Open calls of a process, which all its readers share.
#[derive(Default)]
pub(super) struct LogWatches {
    tasks: OnceLock<Tasks>,
    /// Whether each group is unchanged. The group's task owns the sender, so readers notice the end of the task.
    groups: Mutex<HashMap<GroupId, Weak<watch::Sender<bool>>>>,
}

impl Changes {
    /// Creates a view in which every group has changed.
    pub fn new(meta: &MetaClient) -> Self {
        Self {
            meta: meta.clone(),
            is_unchanged: HashMap::new(),
        }
    }

    /// Returns whether the group may have changed since the previous call. Call this before the query that it
    /// guards. Does not wait.
    pub fn take(&mut self, group: GroupId) -> bool {
        let Some(receiver) = self.is_unchanged.get_mut(&group) else {
            if let Some(receiver) = self.meta.subscribe(group) {
                self.is_unchanged.insert(group, receiver);
            }
            return true;
        };
        let has_ended = receiver.has_changed().is_err();
        let is_unchanged = receiver.borrow_and_update();
        has_ended || is_unchanged.has_changed() || !*is_unchanged
    }

    /// Like `take`, for several groups.
    pub fn take_any(&mut self, groups: impl IntoIterator<Item = GroupId>) -> bool {
        let mut has_changed = false;
        for group in groups {
            has_changed |= self.take(group);
        }
        has_changed
    }

    /// Waits until the group may have changed since the previous call of this method or of `take`. Cancel safe.
    pub async fn wait(&mut self, group: GroupId) {
        if !self.take(group)
            && let Some(receiver) = self.is_unchanged.get_mut(&group)
        {
            // The end of the task counts as a change.
            let _ = receiver.changed().await;
        }
    }

    /// Lets every group count as changed once more, so that a failed query is repeated.
    pub fn reset(&mut self) {
        self.is_unchanged.clear();
    }
}

impl LogWatches {
    /// Lets a group count as changed, because its leader may have failed or been replaced.
    pub(super) fn interrupt(&self, group: GroupId) {
        let sender = self.groups.lock().get(&group).and_then(Weak::upgrade);
        if let Some(sender) = sender {
            mark_changed(&sender);
        }
    }
}

impl MetaClient {
    /// Lets [`Changes`] watch the groups, with tasks in `tasks`. Only the first call has an effect.
    pub fn watch_changes(&self, tasks: &Tasks) {
        self.shared.watches.tasks.get_or_init(|| tasks.clone());
    }

    /// Lets the groups that a node leads count as changed. The open calls do not notice a node that hangs.
    pub(crate) fn record_silence(&self, node: NodeId) {
        let leaders = self.shared.leaders.lock().clone();
        for (group, leader) in leaders {
            if leader == node {
                self.shared.watches.interrupt(group);
            }
        }
    }

    /// Returns the state of a group, and starts its task if necessary; `None` before `watch_changes`.
    fn subscribe(&self, group: GroupId) -> Option<watch::Receiver<bool>> {
        let watches = &self.shared.watches;
        let tasks = watches.tasks.get()?;
        let mut groups = watches.groups.lock();
        if let Some(sender) = groups.get(&group).and_then(Weak::upgrade) {
            return Some(sender.subscribe());
        }
        let (sender, receiver) = watch::channel(false);
        let sender = Arc::new(sender);
        groups.insert(group, Arc::downgrade(&sender));
        drop(groups);
        let following = self.clone().follow_log(group, sender);
        tasks.spawn("watch a metadata group", Box::pin(following));
        Some(receiver)
    }

    /// Keeps `is_unchanged` up to date, forever.
    async fn follow_log(self, group: GroupId, is_unchanged: Arc<watch::Sender<bool>>) {
        let mut interruptions = is_unchanged.subscribe();
        let mut known = None;
        loop {
            if known.is_some() {
                is_unchanged.send_replace(true);
                interruptions.mark_unchanged();
            }
            while *is_unchanged.borrow() {
                let applied = tokio::select! {
                    applied = self.watch_log(group, known) => applied,
                    _ = interruptions.changed() => None,
                };
                if std::mem::replace(&mut known, applied) != applied {
                    break;
                }
            }
            mark_changed(&is_unchanged);
            if known.is_none() {
                known = self.watch_log(group, None).await;
            }
            polling::pause(CHANGE_INTERVAL).await;
        }
    }

    /// Returns the leader's applied index once it differs from `known`, or after a minute. Returns `None` after a
    /// failure, and leaves the search for the leader to the queries of the readers. Cancel safe.
    async fn watch_log(&self, group: GroupId, known: Option<u64>) -> Option<u64> {
        let leader = self.shared.leader(group)?;
        let nodes = self.shared.nodes.load_full();
        let mut stub = nodes.iter().find(|node| node.id == leader)?.stub.clone();
        let request = WatchLogRequest {
            group: group.get().into(),
            known,
        };
        let limit = known.map_or(INDEX_TIMEOUT, |_| WATCH_TIMEOUT);
        let reply = tokio::time::timeout(limit, Box::pin(stub.watch_log(request))).await;
        Some(reply.ok()?.ok()?.into_inner().applied_index)
    }
}

fn mark_changed(is_unchanged: &watch::Sender<bool>) {
    is_unchanged.send_if_modified(std::mem::take);
}
