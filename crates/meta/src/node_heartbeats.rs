//! The one timer of a node's heartbeats.
//!
//! Groups that are awake send their heartbeats at the same moment, so that those to the same peer share one
//! message. Idle groups are listed in a node heartbeat, which does not reach openraft (see `group::dormancy`).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use cairn_runtime::metrics::Gauge;
use openraft::Instant;
use tokio::runtime::Handle;

use crate::consensus::RaftInstant;
use crate::group::{Group, IdlePosition, NODE_HEARTBEAT_INTERVAL};
use crate::node::Node;
use crate::service::peers::Peers;

/// Timeout for the response to a node heartbeat.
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
            if groups.is_empty() {
                self.dormant_groups.set(0);
                return;
            }
            let is_offer_due = offered_at.elapsed() >= NODE_HEARTBEAT_INTERVAL;
            if is_offer_due {
                offered_at = RaftInstant::now();
            }
            pause = NODE_HEARTBEAT_INTERVAL.saturating_sub(offered_at.elapsed());
            let mut offers: BTreeMap<u64, Offers> = BTreeMap::new();
            let mut dormant = 0;
            for group in groups {
                let check = group.check_dormancy();
                pause = pause.min(check.dormant_for.unwrap_or(self.interval));
                if check.dormant_for.is_some() {
                    dormant += 1;
                } else {
                    group.send_heartbeat().await;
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
}

/// Sends one node heartbeat, and wakes the groups that the member does not accept in time.
async fn send(peers: Peers, member: u64, offers: Offers) {
    let positions: Vec<(u16, IdlePosition)> = offers
        .iter()
        .map(|(group, position)| (group.id().get(), *position))
        .collect();
    let sent_at = RaftInstant::now();
    let accepted = peers
        .send_node_heartbeat(member, &positions, RESPONSE_TIMEOUT)
        .await;
    let accepted = accepted.unwrap_or_default();
    for (group, _) in offers {
        if accepted.contains(&u32::from(group.id().get())) {
            group.record_acceptance(member, sent_at.elapsed());
        } else {
            group.wake();
            group.send_heartbeat().await;
        }
    }
}
