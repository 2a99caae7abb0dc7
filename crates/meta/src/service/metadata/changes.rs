//! Long poll for any change of a group, with which idle processes avoid linearizable reads.

use std::pin::pin;
use std::time::Duration;

use cairn_rpc::status::not_leader;
use cairn_runtime::polling;
use openraft::async_runtime::WatchReceiver;
use tonic::Status;

use crate::group::Group;
use crate::node::Node;

/// Longest time for which a call waits.
const WATCH_TIMEOUT: Duration = Duration::from_mins(1);

/// Interval at which a waiting call checks that the leader still has its majority.
const MAJORITY_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the applied index as soon as it differs from `known`, or at the timeout. Fails when this node does not
/// lead the group with a majority, which includes its shutdown. Cancel safe.
pub(super) async fn wait_for_change(
    node: &Node,
    group: &Group,
    known: Option<u64>,
) -> Result<u64, Status> {
    let mut metrics = group.raft().metrics();
    let mut timeout = pin!(tokio::time::sleep(WATCH_TIMEOUT));
    // A node that is dropped does not stop its groups, and this call must not keep one alive.
    let is_running = || node.group(group.id().get()).is_some();
    while group.is_leader() && group.has_live_leader() && is_running() {
        let applied = group.tables().applied_index();
        if known != Some(applied) {
            return Ok(applied);
        }
        tokio::select! {
            changed = metrics.changed() => {
                if changed.is_err() {
                    break;
                }
            }
            () = polling::beat(MAJORITY_INTERVAL) => {}
            () = &mut timeout => return Ok(group.tables().applied_index()),
        }
    }
    Err(not_leader(None))
}
