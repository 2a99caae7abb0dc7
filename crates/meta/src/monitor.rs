//! Logs when other metadata nodes fail or return, and when groups lose or regain their leaders.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_types::cluster::MetaNode;
use cairn_types::id::{GroupId, NodeId};
use futures::future::join_all;

use crate::keeper;
use crate::node::Node;

/// Time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Number of consecutive failed checks that count as an outage. An ordinary election finishes before this
/// many checks fail.
const OUTAGE_CHECKS: u32 = 3;

/// Number of consecutive failed checks for one monitored condition, such as a peer's reachability.
#[derive(Default)]
struct FailedChecks(u32);

/// Start or end of an outage.
#[derive(Debug, PartialEq, Eq)]
enum Outage {
    Began,
    Ended,
}

impl FailedChecks {
    /// Records the result of a check. Returns `Some` only for the check at which an outage starts or ends.
    fn record(&mut self, has_passed: bool) -> Option<Outage> {
        if has_passed {
            return (std::mem::take(&mut self.0) >= OUTAGE_CHECKS).then_some(Outage::Ended);
        }
        self.0 = self.0.saturating_add(1);
        (self.0 == OUTAGE_CHECKS).then_some(Outage::Began)
    }
}

/// Checks the registered metadata nodes and the groups until the node closes.
pub(crate) async fn run(node: Arc<Node>) {
    let peers = BTreeMap::new();
    let leaders = FailedChecks::default();
    let job = Job::new(
        "check metadata peers",
        Interval::Beat(CHECK_INTERVAL),
        NoGroups,
        DiskNeed::None,
    );
    job.repeat((node, peers, leaders), |(node, peers, leaders), _| {
        Box::pin(async move {
            let Some(root) = node.root() else {
                return Ok(Outcome::StandBy);
            };
            let mut registered = keeper::registered(&root)?;
            drop(root);
            // A node that was removed from the cluster is expected to lose contact, so it logs no outages.
            let Some(own) = registered.iter().position(|peer| peer.id == node.id()) else {
                return Ok(Outcome::StandBy);
            };
            registered.swap_remove(own);
            check_peers(node, &registered, peers).await;
            check_leaders(node, leaders);
            Ok(Outcome::Done)
        })
    })
    .await;
}

async fn check_peers(node: &Node, peers: &[MetaNode], failed: &mut BTreeMap<NodeId, FailedChecks>) {
    failed.retain(|id, _| peers.iter().any(|peer| peer.id == *id));
    let checks = peers.iter().map(|peer| is_reachable(node, peer.id));
    for (peer, has_responded) in peers.iter().zip(join_all(checks).await) {
        let name = &peer.name;
        let address = &peer.address;
        match failed.entry(peer.id).or_default().record(has_responded) {
            Some(Outage::Began) => {
                tracing::warn!(node = %name, %address, "metadata node is unreachable");
            }
            Some(Outage::Ended) => {
                tracing::info!(node = %name, %address, "metadata node is reachable again");
            }
            None => {}
        }
    }
}

/// Whether a peer responds. It is called only if no recent response to a heartbeat shows that.
async fn is_reachable(node: &Node, peer: NodeId) -> bool {
    let has_responded = node.health().is_reachable(peer.get())
        || (node.groups().iter()).any(|group| group.responded_recently(peer));
    has_responded || node.peers().identify(GroupId::ROOT, peer).await.is_some()
}

fn check_leaders(node: &Node, failed: &mut FailedChecks) {
    let mut leaderless = node.groups();
    leaderless.retain(|group| !group.has_live_leader());
    match failed.record(leaderless.is_empty()) {
        Some(Outage::Began) => tracing::warn!(
            groups = leaderless.len(),
            "metadata groups have no leader: check that a majority of the metadata nodes is running and reachable"
        ),
        Some(Outage::Ended) => tracing::info!("all metadata groups have a leader again"),
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_failures_are_ignored_and_an_outage_is_reported_once() {
        let mut failed = FailedChecks::default();
        let checks = "--+-----++".chars().enumerate();
        let reports = checks.filter_map(|(at, check)| Some((at, failed.record(check == '+')?)));
        assert_eq!(
            reports.collect::<Vec<_>>(),
            [(5, Outage::Began), (8, Outage::Ended)]
        );
    }
}
