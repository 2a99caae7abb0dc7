//! Finds the state of all groups at one real instant, on a node that may lead only some of them.
//!
//! 1. The node applies everything that was acknowledged so far.
//! 2. It pins the tables of all groups, which share one database, and then reads its clock.
//! 3. It requests the read index of each group from its leader.
//!
//! The pinned tables have only changes that were committed before the reading of the clock. If no read index is
//! above the pinned position, they also have every change that was acknowledged or read before it. Otherwise the
//! steps are repeated.
//!
//! On a busy store, some group nearly always advances between steps 1 and 3. So the leaders delay new proposals
//! meanwhile (see `hold`). That only makes step 3 succeed: the result never depends on it.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::Tasks;
use cairn_types::id::GroupId;
use futures::future::{join_all, try_join_all};

use super::BackupError;
use super::cut::{catch_up, read_index};
use super::frozen::{Candidate, FrozenMetadata, closing};
use crate::group::Group;
use crate::growth;
use crate::node::Node;

/// Maximum number of holds.
const ATTEMPTS_MAX: usize = 8;

/// Maximum number of times that the steps are taken during one hold, while the proposals in flight are committed.
const ROUNDS_MAX: usize = 16;

/// Pause between two holds, in which clients are served without delay.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Result of the three steps.
enum Round {
    Frozen(FrozenMetadata),
    /// The group has changed during the steps.
    Changed(GroupId),
    /// The root group has added this group, which does not run on the node yet.
    Missing(GroupId),
}

/// Returns the state of all groups at an instant during the call. It is readable until `tasks` stops.
pub(crate) async fn freeze(node: &Node, tasks: &Tasks) -> Result<FrozenMetadata, BackupError> {
    // The attempts refer to the groups, which would keep a closing node from releasing its database.
    tokio::select! {
        biased;
        () = tasks.stopped() => Err(closing().into()),
        frozen = make_attempts(node, tasks) => frozen,
    }
}

async fn make_attempts(node: &Node, tasks: &Tasks) -> Result<FrozenMetadata, BackupError> {
    let mut attempts = 0;
    loop {
        let groups = node.groups();
        // Clients are not delayed while a group elects its leader, or while this node is far behind.
        catch_up_all(node, &groups).await?;
        let round = tokio::select! {
            biased;
            never = hold_leaders(node, &groups) => match never {},
            round = take_rounds(node, &groups, tasks) => round?,
        };
        attempts += 1;
        let (group, reason) = match round {
            Round::Frozen(frozen) => return Ok(frozen),
            Round::Changed(group) => (
                group,
                "the group never came to rest, because its leader is slow",
            ),
            Round::Missing(group) => (group, "the group was added, and does not run here yet"),
        };
        if attempts == ATTEMPTS_MAX {
            let reason = reason.to_owned();
            return Err(BackupError::Behind { group, reason });
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Makes the present leaders delay new proposals, until the future is dropped or their holds expire.
async fn hold_leaders(node: &Node, groups: &[Arc<Group>]) -> std::convert::Infallible {
    let mut seen = BTreeSet::from([node.id()]);
    let mut holds = Vec::new();
    for group in groups {
        if let Some(leader) = group.leader().filter(|leader| seen.insert(*leader)) {
            holds.push(node.peers().hold_proposals(group.id(), leader));
        }
    }
    futures::join!(node.hold().keep(), join_all(holds));
    std::future::pending().await
}

/// Repeats the steps while groups change, and returns the last result.
async fn take_rounds(
    node: &Node,
    groups: &[Arc<Group>],
    tasks: &Tasks,
) -> Result<Round, BackupError> {
    for _ in 1..ROUNDS_MAX {
        match take_round(node, groups, tasks).await? {
            Round::Changed(_) => {}
            round => return Ok(round),
        }
    }
    take_round(node, groups, tasks).await
}

async fn take_round(
    node: &Node,
    groups: &[Arc<Group>],
    tasks: &Tasks,
) -> Result<Round, BackupError> {
    let last = groups.last().ok_or_else(closing)?;
    let last_group = last.id().get();
    catch_up_all(node, groups).await?;
    let database = Arc::clone(last.tables().database());
    let candidate = match Candidate::pin(database, last_group, tasks.clone()).await {
        Err(error) if error.kind() == io::ErrorKind::Interrupted => {
            return Ok(Round::Changed(GroupId::ROOT));
        }
        pinned => pinned?,
    };
    // The clock is read after the pin and before the read indexes, so that both bound the state at this time.
    let time_ms = node.clock().now().as_millis();
    let indexes = try_join_all(groups.iter().map(|group| read_index(node, group))).await?;
    if growth::latest(node).is_some_and(|(_, added)| added.total > last_group) {
        return Ok(Round::Missing(GroupId::new(last_group + 1)));
    }
    if let Some(group) = candidate.first_behind(&indexes) {
        return Ok(Round::Changed(group));
    }
    let len_bytes = groups.iter().map(|group| group.tables().len_bytes()).sum();
    Ok(Round::Frozen(candidate.accept(time_ms, len_bytes)))
}

async fn catch_up_all(node: &Node, groups: &[Arc<Group>]) -> Result<(), BackupError> {
    let catching_up = groups.iter().map(|group| catch_up(node, group));
    try_join_all(catching_up).await.map(drop)
}
