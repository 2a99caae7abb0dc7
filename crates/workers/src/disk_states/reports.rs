//! Last reports of the storage nodes, and the health of disks that follows from them. Does no I/O.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::shards::{DiskSummary, slow_among};
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{Disk, DiskCondition, DiskHealth};
use cairn_types::id::{DiskId, NodeId};

/// Time without a reply after which the disks of a node are gone.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(5);

/// Time that a node gets to open a disk. After that, the disk is gone, and its grace runs. Large disks take
/// minutes, but the disks of a node that hangs must be rebuilt too.
pub(super) const OPENING_TIMEOUT: Duration = Duration::from_hours(1);

/// Result of the last query of each node.
#[derive(Debug, Default)]
pub(crate) struct NodeReports {
    nodes: HashMap<NodeId, NodeReport>,
    /// Disks that are being opened, with the time of the first such report on the monotonic clock.
    opening_since: HashMap<DiskId, Duration>,
}

#[derive(Debug)]
pub(crate) enum NodeReport {
    Reply {
        /// Topology from before the query. The reply is no evidence against disks that were registered later.
        layout: Arc<Layout>,
        disks: Vec<DiskSummary>,
        /// Whether a directory of the node has no readable label, like the mount point of a missing disk.
        has_unlabelled: bool,
    },
    Silence {
        /// Start of the first query without a reply, on the monotonic clock.
        since: Duration,
    },
}

/// Health that a disk should have in the topology, with the reason.
pub(super) type Verdict = (DiskHealth, String);

impl NodeReports {
    pub(crate) fn record(&mut self, node: NodeId, report: NodeReport) {
        let is_still_silent = matches!(
            (self.nodes.get(&node), &report),
            (Some(NodeReport::Silence { .. }), NodeReport::Silence { .. })
        );
        if !is_still_silent {
            self.nodes.insert(node, report);
        }
    }

    /// Forgets the nodes that `layout` does not have. Returns whether all its nodes have a report.
    pub(super) fn fit_to(&mut self, layout: &Layout) -> bool {
        self.nodes.retain(|node, _| layout.node(*node).is_some());
        self.nodes.len() == layout.topology().nodes.len()
    }

    pub(super) fn is_silent(&self, node: NodeId) -> bool {
        matches!(self.nodes.get(&node), Some(NodeReport::Silence { .. }))
    }

    /// Returns the disks of all nodes that have replied. Disks that are slow compared with those of the
    /// whole cluster have the health `Slow`.
    pub(super) fn summaries(&self, layout: &Layout) -> BTreeMap<DiskId, DiskSummary> {
        let mut summaries = BTreeMap::new();
        for report in self.nodes.values() {
            if let NodeReport::Reply { disks, .. } = report {
                summaries.extend(disks.iter().map(|disk| (disk.disk, disk.clone())));
            }
        }
        let was_slow = |disk| layout.condition(disk).health == DiskHealth::Slow;
        for (disk, reason) in slow_among(summaries.values(), was_slow) {
            if let Some(summary) = summaries.get_mut(&disk)
                && summary.health == DiskHealth::In
            {
                summary.health = DiskHealth::Slow;
                summary.health_reason = reason;
            }
        }
        summaries
    }

    /// Returns the health of a disk that no reply lists; `None` if the reports are no reason to change it.
    pub(super) fn judge_unlisted(
        &self,
        layout: &Layout,
        disk: &Disk,
        now: Duration,
    ) -> Option<Verdict> {
        let recorded = layout.condition(disk.id);
        let replaced = Some((DiskHealth::Failed, DiskCondition::REPLACED.to_owned()));
        let reason = match self.nodes.get(&disk.node)? {
            NodeReport::Reply { layout, .. } if layout.disk(disk.id).is_none() => return None,
            NodeReport::Reply { has_unlabelled, .. } => {
                if !has_unlabelled || recorded.is_replaced() {
                    return replaced;
                }
                "its node does not find it; is it mounted?"
            }
            NodeReport::Silence { since } => {
                if layout
                    .node(disk.node)?
                    .is_replaced(&layout.topology().nodes)
                {
                    return replaced;
                }
                if now.saturating_sub(*since) < SILENCE_TIMEOUT {
                    return None;
                }
                "its node does not reply"
            }
        };
        // A failed disk gets no grace when it is taken out, or when its node is stopped for that.
        (recorded.health != DiskHealth::Failed).then(|| (DiskHealth::Gone, reason.to_owned()))
    }

    /// Records which of the listed disks are being opened. A disk that is being closed or hangs is treated alike,
    /// so that a short hang changes nothing in the topology. These states normally end within minutes.
    pub(super) fn record_opening(&mut self, listed: &BTreeMap<DiskId, DiskSummary>, now: Duration) {
        let earlier = std::mem::take(&mut self.opening_since);
        for (disk, summary) in listed {
            if summary.health == DiskHealth::In && summary.out_of_service.is_some() {
                let since = earlier.get(disk).copied().unwrap_or(now);
                self.opening_since.insert(*disk, since);
            }
        }
    }

    /// Returns whether a disk is being opened, and has time left for that.
    pub(super) fn is_opening(&self, disk: DiskId, now: Duration) -> bool {
        let since = self.opening_since.get(&disk);
        since.is_some_and(|since| now.saturating_sub(*since) < OPENING_TIMEOUT)
    }

    /// Returns the health of a disk that its node lists; `None` if the report is no reason to change it.
    pub(super) fn judge_listed(
        &self,
        layout: &Layout,
        summary: &DiskSummary,
        now: Duration,
    ) -> Option<Verdict> {
        let disk = summary.disk;
        if !self.opening_since.contains_key(&disk) {
            return Some((summary.health, summary.health_reason.clone()));
        }
        let is_overdue =
            !self.is_opening(disk, now) && layout.condition(disk).health != DiskHealth::Failed;
        let reason = if summary.is_hung {
            "it has hung again and again for an hour"
        } else {
            "its node has not opened it within an hour"
        };
        is_overdue.then(|| (DiskHealth::Gone, reason.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use cairn_cluster_client::shards::ScrubProgress;
    use cairn_testkit::topology::{empty_topology, storage_node};
    use cairn_types::cluster::{Maintenance, StorageNode, Topology};

    use super::*;

    const DISK: Disk = Disk {
        id: DiskId::new(1),
        node: NodeId::new(1),
        capacity_bytes: 1,
        class: String::new(),
        site: None,
    };

    /// Builds a layout with `node_count` nodes of the same name. The first has `DISK`, unless `health` is
    /// `None`.
    fn layout(node_count: u64, health: Option<DiskHealth>) -> Arc<Layout> {
        let node = |id| StorageNode {
            name: "storage-1".to_owned(),
            incarnation: id,
            ..storage_node(NodeId::new(id))
        };
        let condition = |health| DiskCondition {
            health,
            ..DiskCondition::initial(DISK.id)
        };
        Arc::new(Layout::new(Topology {
            nodes: (1..=node_count).map(node).collect(),
            disks: health.map(|_| DISK).into_iter().collect(),
            maintenance: Maintenance {
                conditions: health.map(condition).into_iter().collect(),
                ..Maintenance::default()
            },
            ..empty_topology()
        }))
    }

    #[test]
    fn disk_that_is_never_opened_is_gone_after_the_timeout() {
        let summary = DiskSummary {
            disk: DISK.id,
            path: String::new(),
            out_of_service: Some("the disk is being opened".to_owned()),
            capacity_bytes: 1,
            available_bytes: 0,
            live_bytes: 0,
            removed_bytes: 0,
            damaged_cells: 0,
            health: DiskHealth::In,
            health_reason: String::new(),
            latency: None,
            delay: Duration::ZERO,
            peak_delay: Duration::ZERO,
            is_hung: false,
            scrub: ScrubProgress::default(),
        };
        let listed = BTreeMap::from([(DISK.id, summary.clone())]);
        let layout = layout(1, Some(DiskHealth::In));
        let mut reports = NodeReports::default();
        for (minute, expected) in [(5, None), (64, None), (65, Some(DiskHealth::Gone))] {
            let now = Duration::from_mins(minute);
            reports.record_opening(&listed, now);
            let verdict = reports.judge_listed(&layout, &summary, now);
            assert_eq!(verdict.map(|(health, _)| health), expected);
            assert_eq!(reports.is_opening(DISK.id, now), expected.is_none());
        }
    }

    #[test]
    fn unlisted_disk_is_failed_only_if_it_was_replaced() {
        use DiskHealth::{Failed, Gone, In};
        let now = Duration::from_secs(100);
        let silence = |seconds: u64| NodeReport::Silence {
            since: Duration::from_secs(100 - seconds),
        };
        let reply = |known, has_unlabelled| NodeReport::Reply {
            layout: layout(1, known),
            disks: Vec::new(),
            has_unlabelled,
        };
        for (name, nodes, recorded, report, expected) in [
            ("restart", 1, In, silence(4), None),
            ("outage", 1, In, silence(5), Some(Gone)),
            ("stopped for an exchange", 1, Failed, silence(60), None),
            ("new node", 2, Gone, silence(0), Some(Failed)),
            ("not mounted", 1, In, reply(Some(In), true), Some(Gone)),
            ("new disk", 1, Gone, reply(Some(In), false), Some(Failed)),
            ("added after the query", 1, In, reply(None, false), None),
        ] {
            let mut reports = NodeReports::default();
            reports.record(DISK.node, report);
            let verdict = reports.judge_unlisted(&layout(nodes, Some(recorded)), &DISK, now);
            assert_eq!(verdict.map(|(health, _)| health), expected, "{name}");
        }
    }
}
