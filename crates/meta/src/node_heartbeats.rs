//! The one timer of a node's heartbeats.
//!
//! Groups that are awake send their heartbeats at the same moment, so that those to the same peer share one
//! message. Idle groups are listed in a node heartbeat, which does not reach openraft (see `group::dormancy`).
//! Node heartbeats also carry the reports of `health`, so followers send them too. The timer runs on Raft's runtime,
//! and never waits for the disk.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use cairn_runtime::illness::Change;
use cairn_runtime::metrics::Gauge;
use openraft::Instant;
use tokio::runtime::Handle;

use crate::consensus::RaftInstant;
use crate::group::{Group, IdlePosition, NODE_HEARTBEAT_INTERVAL};
use crate::node::Node;
use crate::service::Illness;
use crate::service::peers::Peers;

/// Timeout for a member to accept the idle groups in a node heartbeat.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);

/// Idle groups that one node heartbeat lists.
type Offers = Vec<(Arc<Group>, IdlePosition)>;

/// Sender of the heartbeats of all groups that a node leads, and timer of its dormant followers.
pub(crate) struct NodeHeartbeats {
    pub(crate) node: Weak<Node>,
    pub(crate) peers: Peers,
    /// Time between two heartbeats of a group that is awake.
    pub(crate) interval: Duration,
    /// Dedicated runtime for Raft.
    pub(crate) runtime: Handle,
    pub(crate) dormant_groups: Gauge,
    pub(crate) is_ill: Gauge,
}

impl NodeHeartbeats {
    /// Runs until the node has no groups.
    pub(crate) async fn run(self) {
        let mut pause = self.interval;
        let mut offered_at = RaftInstant::now();
        loop {
            tokio::time::sleep(pause).await;
            let groups = self.node.upgrade().map(|node| node.groups());
            let groups = groups.unwrap_or_default();
            let Some(root) = groups.first() else {
                self.dormant_groups.set(0);
                return;
            };
            let peers = root.other_members();
            self.check_health(&peers);
            let successors = self.peers.health().successors();
            let is_offer_due = offered_at.elapsed() >= NODE_HEARTBEAT_INTERVAL;
            let mut offers: BTreeMap<u64, Offers> = BTreeMap::new();
            if is_offer_due {
                offered_at = RaftInstant::now();
                if self.prepare_reports(&groups) {
                    offers.extend(peers.into_iter().map(|peer| (peer, Offers::new())));
                }
            }
            pause = NODE_HEARTBEAT_INTERVAL.saturating_sub(offered_at.elapsed());
            let mut dormant = 0;
            for group in groups {
                group.check_abstention(successors.as_ref());
                let check = group.check_dormancy();
                pause = pause.min(check.dormant_for.unwrap_or(self.interval));
                if check.dormant_for.is_some() {
                    dormant += 1;
                } else {
                    group.send_heartbeat();
                }
                if is_offer_due && let Some((position, members)) = check.offer {
                    for member in members {
                        let offer = (Arc::clone(&group), position);
                        offers.entry(member).or_default().push(offer);
                    }
                }
            }
            self.dormant_groups.set(dormant);
            for (member, offers) in offers {
                self.runtime.spawn(send(self.peers.clone(), member, offers));
            }
        }
    }

    fn check_health(&self, peers: &BTreeSet<u64>) {
        let health = self.peers.health();
        let Some(change) = health.check(peers) else {
            return;
        };
        self.is_ill.set(i64::from(change == Change::FellIll));
        let dir = self.node.upgrade().map(|node| node.dir().to_owned());
        let dir = dir.unwrap_or_default();
        let cause = match health.illness() {
            Illness::Unspecified => {
                tracing::info!(dir = %dir.display(), "this copy of the metadata is well again");
                return;
            }
            Illness::DiskHangs => "its disk hangs",
            Illness::CannotBeCalled => "the other metadata nodes cannot call it",
            Illness::CannotCall => "it cannot call the other metadata nodes",
        };
        tracing::warn!(dir = %dir.display(), cause, "this copy of the metadata is ill: the others lead if they can");
    }

    /// Updates the node's report. Returns whether all peers are to get it now.
    fn prepare_reports(&self, groups: &[Arc<Group>]) -> bool {
        let health = self.peers.health();
        let leaderless = groups.iter().filter(|group| !group.has_live_leader());
        health.set_leaderless_groups(leaderless.map(|group| group.id().get().into()).collect());
        health.needs_reports()
    }
}

/// Sends one node heartbeat, and wakes the groups that the member does not accept in time.
async fn send(peers: Peers, member: u64, offers: Offers) {
    let positions: Vec<(u16, IdlePosition)> = offers
        .iter()
        .map(|(group, position)| (group.id().get(), *position))
        .collect();
    let sent_at = RaftInstant::now();
    let mut call = pin!(peers.send_node_heartbeat(member, &positions));
    let response = tokio::time::timeout(RESPONSE_TIMEOUT, &mut call).await;
    let is_late = response.is_err();
    let accepted = response.ok().flatten().unwrap_or_default();
    for (group, _) in offers {
        if accepted.contains(&u32::from(group.id().get())) {
            group.record_acceptance(member, sent_at.elapsed());
        } else {
            group.wake();
            group.send_heartbeat();
        }
    }
    // A late response still shows that the member can be called, and has its report.
    if is_late {
        call.await;
    }
}
