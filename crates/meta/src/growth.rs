//! Adds data groups to a running cluster, and finds the groups that can take a new bucket.
//!
//! 1. The root group records the new total and the first voters (`AddDataGroups`).
//! 2. Each node derives the same first state of the groups from that record, makes it durable, raises the count
//!    in its label, and only then starts them. No node is the founder, so none can be missed or found a group
//!    twice. A node that comes after step 4 starts empty groups, and gets snapshots.
//! 3. The leader of each new group commits a command, which sets the group's clock.
//! 4. The leader of the root group enters the groups in the topology (`OpenDataGroups`), once all nodes are their
//!    members and the backup has them.

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use cairn_catalog::{GroupFounding, group_clock, group_founding, next_clock};
use cairn_runtime::error_chain;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, JobResult, NoGroups, Outcome, Run};
use cairn_types::id::{GroupId, NodeId};
use cairn_types::namespace::{DataMutation, MaintenanceMutation, Mutation, RootMutation};
use futures::future::BoxFuture;
use openraft::BasicNode;
use rocksdb::WriteBatch;

use crate::consensus::{LogId, Membership, StoredMembership, Vote};
use crate::database::{Database, GroupRow, row_key};
use crate::group::Group;
use crate::node::Node;
use crate::service::messages::Stored;

/// Shortest time between two checks of the root group.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Longest time between two checks of an unchanged root group, after which a failed read is repeated.
const UNCHANGED_INTERVAL: Duration = Duration::from_secs(10);

/// Timeout for the commands of one check.
const COMMANDS_TIMEOUT: Duration = Duration::from_secs(5);

/// Largest difference in milliseconds between the clocks of a new group and of the first one.
const CLOCK_DIFFERENCE_MAX_MS: u64 = 60_000;

/// Returns the position at which an added group is founded. No log has an entry for it.
pub(crate) fn founding_position() -> LogId {
    LogId::new(Vote::new(0, 0).leader_id, 0)
}

/// Takes this node's steps of each addition, until the node closes or fails.
pub(crate) async fn run(node: Arc<Node>) {
    let interval = Interval::Pause(CHECK_INTERVAL);
    let job = Job::new("add data groups", interval, NoGroups, DiskNeed::None);
    let change: BoxFuture<'static, ()> = Box::pin(pending());
    job.repeat_or_wake(
        (node, change),
        |(_, change)| Box::pin(change),
        |(node, change), run| Box::pin(take_steps(node, change, run)),
    )
    .await;
}

/// Takes the steps that are due. If no addition is open, sets `change` to a wait for a change of the root group.
async fn take_steps(
    node: &Arc<Node>,
    change: &mut BoxFuture<'static, ()>,
    run: &mut Run,
) -> JobResult {
    *change = Box::pin(pending());
    let Some(mut applied) = node.root().map(|root| root.raft().watch_apply_progress()) else {
        return Ok(Outcome::StandBy);
    };
    // Read before the tables, so that no change is missed.
    let checked = applied.get();
    if let Some((in_use, founding)) = latest(node) {
        let total = founding.total;
        if let Err(error) = node.add_groups(in_use, founding).await {
            let reason = format!("start added data groups: {}", error_chain(&error));
            node.failure().report(reason);
            return Ok(Outcome::Finished);
        }
        if in_use < total {
            // The next check repeats what has not succeeded.
            let opened =
                tokio::time::timeout(COMMANDS_TIMEOUT, open(node, in_use + 1..=total)).await;
            return opened.map_err(|_| "a command was not committed in time")?;
        }
    }
    *change = Box::pin(async move {
        let _ = applied.wait_until(|now| *now != checked).await;
        tokio::time::sleep(CHECK_INTERVAL).await;
    });
    run.wait_next(Interval::Pause(UNCHANGED_INTERVAL));
    Ok(Outcome::StandBy)
}

/// Stores the first state of the groups after `after`, which must never have run on this node. Blocks.
pub(crate) fn found(database: &Database, after: u16, founding: &GroupFounding) -> io::Result<()> {
    let mut nodes = BTreeMap::new();
    for voter in &founding.voters {
        nodes.insert(voter.id.get(), BasicNode::new(&voter.address));
    }
    let members = Membership::new(vec![nodes.keys().copied().collect()], nodes);
    let position = founding_position();
    let members = StoredMembership::new(Some(position), members.map_err(io::Error::other)?);
    database.make_groups(founding.total)?;
    let mut batch = WriteBatch::default();
    for group in after + 1..=founding.total {
        for (row, value) in [
            (GroupRow::Membership, members.to_stored()),
            (GroupRow::Applied, position.to_stored()),
            (GroupRow::Purged, position.to_stored()),
            (GroupRow::Vote, Vote::new(1, 0).to_stored()),
        ] {
            batch.put_cf(&database.default_family(), row_key(group, row), value);
        }
    }
    database.write(batch)?;
    Ok(database.sync()?)
}

/// Returns the number of data groups in use and the latest addition, according to this node's tables. A failed
/// read is left to the requests of clients, which need the same row.
pub(crate) fn latest(node: &Node) -> Option<(u16, GroupFounding)> {
    let root = node.root()?;
    group_founding(&root.tables().freeze()).ok()?
}

/// Whether a group that is being added has no leader yet, and so depends on its first voters.
pub(crate) fn awaits_election(node: &Node) -> bool {
    latest(node).is_some_and(|(in_use, founding)| {
        let mut added = (in_use + 1..=founding.total).map(|id| node.group(id));
        added.any(|group| group.is_none_or(|group| group.leader().is_none()))
    })
}

/// Returns the data groups that accept writes, with their sizes, for the leader of the root group. Sends no message.
pub(crate) fn candidates(node: &Node) -> Vec<(GroupId, u64)> {
    let groups = node.groups();
    let Some((root, data)) = groups.split_first() else {
        return Vec::new();
    };
    let working = data.iter().filter(|group| is_working(node, root, group));
    working
        .map(|group| (group.id(), group.tables().len_bytes()))
        .collect()
}

/// Whether a group has a leader and a running majority. A leader without a majority still sends heartbeats.
fn is_working(node: &Node, root: &Group, group: &Group) -> bool {
    let is_up = |id: &&u64| **id == node.id().get() || root.responded_recently(NodeId::new(**id));
    let mut sets = group.voter_sets().into_iter();
    group.has_live_leader()
        && sets.all(|voters| voters.iter().filter(is_up).count() * 2 > voters.len())
}

/// Takes steps 3 and 4 as far as this node leads.
async fn open(node: &Node, added: RangeInclusive<u16>) -> JobResult {
    let groups = node.groups();
    let total = *added.end();
    let [root, first, ..] = groups.as_slice() else {
        return Ok(Outcome::StandBy);
    };
    // A new group takes the system time for true, so it waits while the others hold a step of that clock.
    if !follows_system_clock(node, first) {
        return Ok(Outcome::StandBy);
    }
    let mut result = Ok(Outcome::Done);
    let mut are_ready = root.is_leader() && node.backup().is_none_or(|backup| backup.covers(total));
    for id in added {
        let Some(group) = node.group(id) else {
            return result;
        };
        let has_clock =
            group_clock(&group.tables().freeze()).is_ok_and(|clock| clock.as_millis() > 0);
        if !has_clock && group.is_leader() {
            let proposed = propose(node, &group, Mutation::Data(DataMutation::RunCleanup)).await;
            result = proposed.and(result);
        }
        let members = group.membership();
        let all = root.membership();
        are_ready &= has_clock
            && is_working(node, root, &group)
            && all.nodes().all(|(id, _)| members.get_node(id).is_some());
    }
    let opening = RootMutation::Maintenance(MaintenanceMutation::OpenDataGroups { total });
    if are_ready {
        propose(node, root, Mutation::Root(opening)).await?;
        tracing::info!(total, "added data groups");
    }
    result
}

fn follows_system_clock(node: &Node, group: &Group) -> bool {
    let now = node.clock().now();
    let next = node
        .uptime()
        .and_then(|uptime| next_clock(&group.tables().freeze(), group.id(), now, uptime).ok());
    next.is_some_and(|next| {
        next.time.as_millis().abs_diff(now.as_millis()) <= CLOCK_DIFFERENCE_MAX_MS
    })
}

async fn propose(node: &Node, group: &Group, mutation: Mutation) -> Result<(), Failure> {
    let failed = |cause: Failure| Failure::of(format!("group {}", group.id()), cause);
    match node.propose_own(group, mutation).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(refusal)) => Err(failed(refusal.into())),
        Err(error) => Err(failed(error.into())),
    }
}
