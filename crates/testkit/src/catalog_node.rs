//! Metadata node in the test's process that leads every group: the real state machine, without Raft and RocksDB.
//!
//! A node with faults is a [`MetadataNode`] of the test that wraps a [`CatalogNode`].

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_catalog::{APPLY_VERSION, adapt_to_version};
use cairn_runtime::{Clock, Mutex, SharedClock, millis, random, timer_now};
use cairn_types::id::GroupId;
use cairn_types::namespace::{Command, MutationRequest, Query, Reply, View};
use cairn_types::time::Timestamp;
use tokio::time::Instant;
use tonic::Status;

use crate::BTreeStore;
use crate::metadata_service::{MetadataNode, NodeReply};

/// Time that a mutation takes. On a paused clock, it lets other tasks run between a read and the commit.
const COMMIT_TIME: Duration = Duration::from_millis(1);

/// Time of a new [`TimerClock`]: 2023-11-14.
const START: Timestamp = Timestamp::from_millis(1_700_000_000_000);

/// Node with the rows of all groups in memory. Clones share them.
#[derive(Clone)]
pub struct CatalogNode {
    groups: Arc<Mutex<HashMap<GroupId, Group>>>,
    clock: SharedClock,
    apply_version: u32,
}

#[derive(Default)]
struct Group {
    store: BTreeStore,
    index: u64,
}

/// Clock that follows tokio's timers. With `start_paused`, it jumps to the next timer whenever all tasks wait.
#[derive(Debug)]
pub struct TimerClock {
    start: Instant,
}

impl CatalogNode {
    /// Creates a node without rows, whose commands get their times from `clock`.
    pub fn new(clock: SharedClock) -> Self {
        Self {
            groups: Arc::default(),
            clock,
            apply_version: APPLY_VERSION,
        }
    }

    /// Lets the node apply the rules of an older metadata format, and refuse the mutations that this format lacks.
    #[must_use]
    pub fn with_format(mut self, apply_version: u32) -> Self {
        self.apply_version = apply_version;
        self
    }

    /// Applies a mutation at once.
    ///
    /// # Panics
    /// If the catalog cannot read a row that it has written.
    pub fn apply(&self, group: GroupId, mut request: MutationRequest) -> NodeReply<Reply> {
        if let Err(refusal) = adapt_to_version(&mut request.mutation, self.apply_version) {
            return NodeReply {
                result: Err(refusal),
                index: 0,
            };
        }
        let command = Command {
            apply_version: self.apply_version,
            request,
            proposed: self.clock.now(),
            uptime: None,
            random: random::u128(),
        };
        let mut groups = self.groups.lock();
        let Group { store, index } = groups.entry(group).or_default();
        *index += 1;
        let applied = cairn_catalog::apply(store, group, &command);
        NodeReply {
            result: applied.expect("rows in memory are intact").result,
            index: *index,
        }
    }

    /// Answers a query at once.
    ///
    /// # Panics
    /// If the catalog cannot read a row that it has written.
    pub fn read(&self, group: GroupId, query: &Query) -> NodeReply<View> {
        let mut groups = self.groups.lock();
        let Group { store, index } = groups.entry(group).or_default();
        NodeReply {
            result: cairn_catalog::query(store, group, query).expect("rows in memory are intact"),
            index: *index,
        }
    }

    /// Returns a copy of the rows of a group.
    pub fn rows(&self, group: GroupId) -> BTreeStore {
        self.groups.lock().entry(group).or_default().store.clone()
    }

    /// Replaces the rows of a group, as a restore does. The log index stays.
    pub fn set_rows(&self, group: GroupId, rows: BTreeStore) {
        self.groups.lock().entry(group).or_default().store = rows;
    }
}

#[tonic::async_trait]
impl MetadataNode for CatalogNode {
    async fn mutate(
        &self,
        group: GroupId,
        request: MutationRequest,
    ) -> Result<NodeReply<Reply>, Status> {
        tokio::time::sleep(COMMIT_TIME).await;
        Ok(self.apply(group, request))
    }

    async fn query(&self, group: GroupId, query: Query) -> Result<NodeReply<View>, Status> {
        Ok(self.read(group, &query))
    }
}

impl TimerClock {
    /// Creates a clock for the runtime of the calling task.
    pub fn shared() -> SharedClock {
        Arc::new(Self { start: timer_now() })
    }
}

impl Clock for TimerClock {
    fn now(&self) -> Timestamp {
        START.plus_millis(millis(self.monotonic()))
    }

    fn monotonic(&self) -> Duration {
        timer_now() - self.start
    }
}
