//! Lets exactly half of a group's voters act for it, if all replicas run in one process.
//!
//! Half of the voters share a member with every majority, so together they have every committed entry. One absent
//! voter is assumed to agree to everything. Elections and commits then need all the present
//! voters, and can remove the absent ones in the usual way.
//!
//! The two halves share no member. The caller must therefore be certain that the other half has not acted alone,
//! and must keep it from doing so later.

use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_runtime::RwLock;
use cairn_types::id::{GroupId, NodeId};

/// Absent voters whose responses are assumed. Clones share the set.
#[derive(Debug, Clone, Default)]
pub struct AssumedVoters(Arc<RwLock<BTreeSet<(u16, u64)>>>);

impl AssumedVoters {
    /// Responds for a voter from now on. Its replica must not run until `clear` is called.
    pub fn add(&self, group: GroupId, node: NodeId) {
        self.0.write().insert((group.get(), node.get()));
    }

    /// Stops assuming responses. Call this once the absent nodes have left the groups: a leader assumes that they have
    /// its log.
    pub fn clear(&self) {
        self.0.write().clear();
    }

    /// Whether no group has an assumed voter.
    pub fn is_empty(&self) -> bool {
        self.0.read().is_empty()
    }

    /// Whether the responses of a voter of a group are assumed.
    pub fn contains(&self, group: u16, node: u64) -> bool {
        self.0.read().contains(&(group, node))
    }
}
