//! Reads the rows of a long command before it enters the log.
//!
//! A group applies its commands one after the other, so a command that waits for the disk once for each of its keys
//! holds the writes of all the group's buckets. The leader therefore runs such a command beforehand, beside the log,
//! and discards the result. The rows are then cached when its turn comes. Nothing but speed depends on this.
//!
//! The long commands of workers need no rehearsal, because they change rows that a query has just returned.

use std::sync::Arc;

use cairn_catalog::{Overlay, adapt_to_version};
use cairn_types::namespace::{Command, DataMutation, Mutation, MutationRequest};

use crate::group::Group;
use crate::node::Node;

/// Number of keys whose reads may hold the group. A hard disk serves them in a tenth of a second.
const SHORT_COMMAND_KEYS: usize = 8;

/// Whether a mutation reads many rows that may not be cached.
pub(super) fn is_needed(mutation: &Mutation) -> bool {
    matches!(
        mutation,
        Mutation::Data(DataMutation::DeleteObjects { targets, .. })
            if targets.len() > SHORT_COMMAND_KEYS
    )
}

/// Runs a request on the current rows, without any effect, unless that would mean waiting for a thread. Cancel safe.
pub(super) async fn run(node: &Node, group: &Group, mut request: MutationRequest) {
    let apply_version = node.apply_version();
    let can_start = group.is_leader() && node.read_threads().can_list();
    if !can_start || adapt_to_version(&mut request.mutation, apply_version).is_err() {
        return;
    }
    let command = Command {
        apply_version,
        request,
        proposed: node.clock().now(),
        uptime: node.uptime(),
        random: cairn_runtime::random::u128(),
    };
    let id = group.id();
    let tables = Arc::clone(group.tables());
    let rehearse = move || {
        // The real command meets the same error, and reports it.
        let _ = cairn_catalog::apply(&mut Overlay::new(&tables.freeze()), id, &command);
    };
    // Not as a look-up, because reads of single objects wait for those threads.
    node.read_threads().list(rehearse).await;
}
