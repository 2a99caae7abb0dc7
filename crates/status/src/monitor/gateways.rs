//! Gateways that run, or have run a short time ago.
//!
//! A gateway that freezes or stops leaves the list of the metadata nodes within seconds. Its requests are then
//! missing from all reports, so it has to be named for a while.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_admin_api::status::{NodeState, NodeStatus};
use cairn_runtime::Mutex;
use futures::future::BoxFuture;

use super::Monitor;
use crate::inspect::processes::list;

/// Time for which a gateway that is no longer listed counts as up. It covers an election, which empties the list.
const UNLISTED_GRACE: Duration = Duration::from_secs(20);

/// Time after which a gateway that is no longer listed is forgotten.
const FORGET_TIMEOUT: Duration = Duration::from_mins(15);

/// Gateways by name and console address, each with the time of its last listing on the monotonic clock.
#[derive(Default)]
pub(super) struct KnownGateways(Mutex<BTreeMap<(String, String), (NodeStatus, Duration)>>);

impl KnownGateways {
    /// Records the gateways that are listed at the time `now`. Each replaces earlier ones with its name or address.
    ///
    /// A metadata node that has just started lists a gateway before its report arrives, without its name and console.
    /// No later listing could replace such an entry, so it lasts only until the next one.
    pub(super) fn update(&self, listed: &[NodeStatus], now: Duration) {
        let mut known = self.0.lock();
        known.retain(|(name, console), (_, listed_at)| {
            let replaces = |other: &NodeStatus| other.name == *name || other.admin == *console;
            let is_expired = console.is_empty() || now >= *listed_at + FORGET_TIMEOUT;
            !is_expired && !listed.iter().any(replaces)
        });
        for gateway in listed {
            let earlier = known.values_mut().find(|(other, _)| other.id == gateway.id);
            if gateway.admin.is_empty()
                && let Some((_, listed_at)) = earlier
            {
                *listed_at = now;
                continue;
            }
            let key = (gateway.name.clone(), gateway.admin.clone());
            known.insert(key, (gateway.clone(), now));
        }
    }

    fn at(&self, now: Duration) -> Vec<NodeStatus> {
        let known = self.0.lock();
        let gateways = known.values().map(|(gateway, listed_at)| NodeStatus {
            state: if now < *listed_at + UNLISTED_GRACE {
                NodeState::Up
            } else {
                NodeState::Down
            },
            ..gateway.clone()
        });
        gateways.collect()
    }
}

impl Monitor {
    /// Returns the gateways of a cluster, this process included; none on one server. Takes 1.5 seconds at most.
    pub fn gateways(&self) -> BoxFuture<'_, Vec<NodeStatus>> {
        Box::pin(async move {
            if self.is_one_server() {
                return Vec::new();
            }
            let processes = self.inspector.reports.list().await;
            let now = self.clock.monotonic();
            let listed = list::gateways(processes.as_ref());
            self.known_gateways.update(&listed, now);
            self.known_gateways.at(now)
        })
    }

    /// Returns the name of this process in a cluster, and an empty one on one server.
    pub fn own_name(&self) -> String {
        if self.is_one_server() {
            String::new()
        } else {
            self.inspector.keys.process.clone()
        }
    }

    fn is_one_server(&self) -> bool {
        let layout = self.inspector.topology.current();
        layout.topology().meta_nodes.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::example;

    use super::*;

    fn gateway(name: &str, console: &str) -> NodeStatus {
        NodeStatus {
            name: name.to_owned(),
            admin: console.to_owned(),
            ..example().nodes[0].clone()
        }
    }

    #[test]
    fn gateway_without_a_report_keeps_its_known_name_and_leaves_no_entry_behind() {
        let known = KnownGateways::default();
        let names_after = |listed: NodeStatus| -> Vec<String> {
            known.update(&[listed], Duration::ZERO);
            let gateways = known.at(Duration::ZERO).into_iter();
            gateways.map(|gateway| gateway.name).collect()
        };
        assert_eq!(names_after(gateway("node-7", "")), ["node-7"]);
        assert_eq!(names_after(gateway("a", "a:1")), ["a"]);
        assert_eq!(names_after(gateway("node-7", "")), ["a"]);
    }

    #[test]
    fn unlisted_gateway_is_down_until_it_returns_or_is_forgotten() {
        let known = KnownGateways::default();
        let after = |listed: &[NodeStatus], now: Duration| -> Vec<String> {
            known.update(listed, now);
            let gateways = known.at(now).into_iter();
            gateways
                .map(|one| format!("{} {}", one.admin, one.state))
                .collect()
        };
        after(&[gateway("a", "a:1"), gateway("b", "b:1")], Duration::ZERO);
        assert_eq!(after(&[], UNLISTED_GRACE / 2), ["a:1 up", "b:1 up"]);
        let moved = [gateway("a", "a:2")];
        assert_eq!(after(&moved, UNLISTED_GRACE), ["a:2 up", "b:1 down"]);
        assert_eq!(after(&moved, FORGET_TIMEOUT), ["a:2 up"]);
    }
}
