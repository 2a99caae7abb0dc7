//! Lets neighbors stop one at a time, without a coordinator that could itself be stopping.
//!
//! A node that finds no obstacle publishes a claim, and then queries its neighbors again. It takes its turn
//! only if there is still no obstacle. Of two nodes that claim at the same time, at least one sees the other's
//! claim and withdraws, because each publishes before it queries. A node does not claim while a neighbor with
//! an earlier request waits, so the earliest request always succeeds. Clock skew changes only the order.
//! Source: Burns and Lynch 1993, "Bounds on Shared Memory for Mutual Exclusion", the one-bit algorithm.

use std::time::Duration;

use cairn_types::id::NodeId;

use super::neighbors::{Condition, Neighbor, Neighbors};
use super::{Reporter, Step};

/// Interval between two checks whether it is this node's turn.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Time without a call from any gateway after which the whole cluster counts as shutting down. A running
/// gateway calls every two to five seconds, and at least every seven while a node does not respond.
const GATEWAY_GRACE: Duration = Duration::from_secs(10);

/// Waits until this node may stop, or until the timeout of the request. Records the risk if the node goes on
/// although the cluster needs it. Returns at once if the request is cancelled.
pub(super) async fn wait(reporter: &Reporter<'_>, neighbors: &mut Neighbors) {
    neighbors.refresh().await;
    while let Some(preparation) = reporter.preparation() {
        let timeout = preparation.timeout;
        let ticket = (preparation.requested_at.as_millis(), neighbors.me());
        let lagging = neighbors.find_lagging().await;
        let mut survey = neighbors.survey(&lagging).await;
        if survey.gateway_idle >= GATEWAY_GRACE {
            reporter.describe("no gateway is running, so the nodes take no turns");
            return;
        }
        if find_obstacle(&survey.neighbors, ticket, timeout).is_none() {
            reporter.set_step(Step::Claiming);
            survey = neighbors.survey(&lagging).await;
        }
        let Some(obstacle) = find_obstacle(&survey.neighbors, ticket, timeout) else {
            let surveyed = survey.neighbors.iter();
            let absences = surveyed.filter_map(|one| Some((one.id, long_absence(one)?)));
            let (absent, reasons): (Vec<NodeId>, Vec<String>) = absences.unzip();
            if !neighbors.can_spare(&absent).await {
                reporter.add_risk(reasons.join(", "));
            } else if neighbors.is_needed_for_lost_disks().await {
                reporter.add_risk(
                    "disks of other nodes are lost and not rebuilt yet, so objects are unreadable without this node"
                        .to_owned(),
                );
            }
            return;
        };
        reporter.set_step(Step::Waiting);
        let waited = reporter
            .stop
            .clock
            .monotonic()
            .saturating_sub(preparation.began);
        if waited >= timeout {
            let seconds = waited.as_secs();
            reporter.add_risk(format!("timed out after {seconds} s, while {obstacle}"));
            return;
        }
        reporter.describe(&format!("waiting for the turn of this node: {obstacle}"));
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Returns the reason why the node with `ticket` must wait. A neighbor that has been absent for `timeout` is no
/// reason: it is not restarting, and would delay every stop.
fn find_obstacle(
    neighbors: &[Neighbor],
    ticket: (u64, NodeId),
    timeout: Duration,
) -> Option<String> {
    let absent = neighbors
        .iter()
        .find_map(|neighbor| match neighbor.condition {
            Condition::Absent { reason, duration } if duration < timeout => {
                Some((neighbor, reason))
            }
            _ => None,
        });
    let ahead = neighbors.iter().find(|neighbor| match neighbor.condition {
        Condition::Claiming => true,
        Condition::Waiting { requested_at_ms } => (requested_at_ms, neighbor.id) < ticket,
        Condition::Serving | Condition::Absent { .. } => false,
    });
    let (neighbor, reason) = absent.or(ahead.map(|neighbor| (neighbor, "is next")))?;
    Some(format!("{} {reason}", neighbor.name))
}

fn long_absence(neighbor: &Neighbor) -> Option<String> {
    let Condition::Absent { reason, duration } = neighbor.condition else {
        return None;
    };
    let name = &neighbor.name;
    let seconds = duration.as_secs();
    Some(format!(
        "{name} {reason} and has been unavailable for {seconds} s"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_waits_for_recent_absences_claims_and_earlier_requests() {
        let absent = |seconds| Condition::Absent {
            reason: "is down",
            duration: Duration::from_secs(seconds),
        };
        let waiting = |requested_at_ms| Condition::Waiting { requested_at_ms };
        let cases = [
            (1, Condition::Serving, None),
            (1, absent(59), Some("other is down")),
            (1, absent(60), None),
            (9, Condition::Claiming, Some("other is next")),
            (9, waiting(99), Some("other is next")),
            (1, waiting(101), None),
            (1, waiting(100), Some("other is next")),
            (9, waiting(100), None),
        ];
        for (id, condition, expected) in cases {
            let neighbors = [Neighbor {
                id: NodeId::new(id),
                name: "other".to_owned(),
                condition,
            }];
            let found = find_obstacle(&neighbors, (100, NodeId::new(5)), Duration::from_mins(1));
            assert_eq!(found.as_deref(), expected, "{neighbors:?}");
        }
    }
}
