//! Snapshot of the cluster from which the commands forecast moves as the coordinator would plan them.

use std::sync::Arc;

use cairn_admin_api::ChangeError;
use cairn_census::placement::{DiskUsage, PlannedMove, Usage};
use cairn_census::reports::{CENSUS_RECORD, REPAIR_RECORD};
use cairn_census::{Census, RepairReport};
use cairn_cluster_client::WorkRecords;
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{DiskId, PlacementGroupId};
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{ClusterManager, NODE_TIMEOUT};

/// Topology with the use of space and the coordinator's last report.
pub(crate) struct Outlook {
    pub(crate) layout: Arc<Layout>,
    /// Disks that have just reported to be in service, and the groups' sizes from the last periodic census.
    pub(crate) usage: Usage,
    /// Last periodic census; empty before the first one.
    pub(crate) census: Census,
    pub(crate) report: RepairReport,
    /// Bytes per second at which the scrub reads each disk, where that was measured.
    pub(crate) read_rates: Vec<(DiskId, u64)>,
}

/// Planned move of a member of a placement group, in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// Id of the placement group.
    pub placement_group: u32,
    /// Index of the member.
    pub shard: u8,
    /// Id of the present disk.
    pub from_disk: String,
    /// Name of the present disk's node.
    pub from_node: String,
    /// Id of the new disk.
    pub to_disk: String,
    /// Name of the new disk's node.
    pub to_node: String,
    /// Estimated size of the member.
    pub bytes: u64,
}

impl ClusterManager {
    /// Queries all storage nodes and the coordinator's records. Fails if the metadata format has none.
    pub(crate) async fn outlook(&self) -> Result<Outlook, ChangeError> {
        let layout = self.layout().await?;
        let nodes = layout.topology().nodes.iter();
        let records = WorkRecords::new(self.meta.clone());
        let (described, census, report) = futures::join!(
            join_all(nodes.map(|node| timeout(NODE_TIMEOUT, self.shards.describe(node)))),
            records.get(CENSUS_RECORD),
            records.get(REPAIR_RECORD),
        );
        let summaries = described.into_iter().flatten().flatten().flatten();
        let in_service = summaries.filter(|summary| summary.out_of_service.is_none());
        let in_service: Vec<_> = in_service.collect();
        let read_rates = in_service.iter().filter_map(|summary| {
            let rate = summary.scrub.read_bytes_per_second;
            (rate > 0).then_some((summary.disk, rate))
        });
        let read_rates = read_rates.collect();
        let census = census?.and_then(|record| Census::from_record(&record));
        let census = census.unwrap_or_default();
        let sizes = census.member_bytes().into_iter();
        let usage = Usage {
            disks: in_service
                .into_iter()
                .map(|summary| (summary.disk, DiskUsage::from(&summary)))
                .collect(),
            groups: sizes
                .map(|(id, bytes)| (PlacementGroupId::new(id), bytes))
                .collect(),
        };
        let report = report?.and_then(|record| RepairReport::from_record(&record));
        let report = report.unwrap_or_default().as_of(&layout);
        Ok(Outlook {
            layout,
            usage,
            census,
            report,
            read_rates,
        })
    }
}

impl Outlook {
    /// Whether a disk may receive shards.
    pub(crate) fn is_usable(&self, disk: DiskId) -> bool {
        self.layout.condition(disk).health == DiskHealth::In
    }

    /// Returns the part of `bytes`, the size of some open moves, that is not copied yet.
    pub(crate) fn uncopied(&self, bytes: u64) -> u64 {
        match self.report.pending_bytes {
            // The report may be older than the moves.
            0 => bytes,
            pending => bytes.min(pending),
        }
    }

    pub(crate) fn describe(&self, moves: &[PlannedMove]) -> Vec<Move> {
        let describe = |planned: &PlannedMove| Move {
            placement_group: planned.group.get(),
            shard: planned.shard,
            from_disk: planned.from.to_string(),
            from_node: node_name(&self.layout, planned.from),
            to_disk: planned.to.to_string(),
            to_node: node_name(&self.layout, planned.to),
            bytes: planned.bytes,
        };
        moves.iter().map(describe).collect()
    }
}

/// Returns the placement groups that have one of the disks as a member or as the source of a move.
pub(crate) fn groups_on(layout: &Layout, disks: &[DiskId]) -> Vec<PlacementGroupId> {
    let groups = layout.topology().placement_groups.iter();
    let ids = groups.map(|group| group.id);
    ids.filter(|id| layout.holders(*id).iter().any(|disk| disks.contains(disk)))
        .collect()
}

/// Returns the name of a disk's node.
pub(crate) fn node_name(layout: &Layout, disk: DiskId) -> String {
    let node = layout.node_of(disk);
    node.map_or_default(|node| node.name.clone())
}
