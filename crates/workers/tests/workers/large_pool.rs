//! The coordinator of a pool with many disks changes many of them, or of their groups, in one commit.

use std::sync::Arc;
use std::time::Duration;

use cairn_census::Census;
use cairn_census::planning::ensure_pool;
use cairn_census::reports::{CENSUS_RECORD, GroupCensus};
use cairn_cluster_client::{TopologyCache, WorkRecords};
use cairn_runtime::{Metrics, Tasks};
use cairn_testkit::catalog_node::{CatalogNode, TimerClock};
use cairn_testkit::cluster::{ClusterSetup, shard_client};
use cairn_testkit::metadata_service::{MetadataNode, NodeReply, serve};
use cairn_testkit::topology::registration;
use cairn_testkit::wait::until;
use cairn_types::cluster::Profile;
use cairn_types::id::{DiskId, GroupId, NodeId};
use cairn_types::namespace::{MutationRequest, Query, Reply, View};
use cairn_workers::Coordinator;
use tonic::Status;

/// Metadata whose data groups do not reply, so that the recorded census stays the last one.
struct RootOnly(CatalogNode);

#[tonic::async_trait]
impl MetadataNode for RootOnly {
    async fn mutate(
        &self,
        group: GroupId,
        request: MutationRequest,
    ) -> Result<NodeReply<Reply>, Status> {
        self.0.mutate(group, request).await
    }

    async fn query(&self, group: GroupId, query: Query) -> Result<NodeReply<View>, Status> {
        if group != GroupId::ROOT {
            std::future::pending::<()>().await;
        }
        self.0.query(group, query).await
    }
}

#[tokio::test(start_paused = true)]
async fn large_groups_are_filled_and_silent_disks_are_gone_in_one_commit_each() {
    let tasks = Tasks::new();
    let metrics = Metrics::new();
    let clock = TimerClock::shared();
    let channel = serve(RootOnly(CatalogNode::new(clock.clone())), &tasks);
    let setup = ClusterSetup {
        request_timeout: Duration::from_mins(5),
        ..ClusterSetup::default()
    };
    let meta = setup.create(channel.clone(), clock.clone()).await;
    let nodes = [1, 2, 3].map(NodeId::new);
    let disks = (0..96).map(DiskId::new).collect::<Vec<_>>();
    for (node, disks) in nodes.into_iter().zip(disks.chunks(32)) {
        let mutation = registration(node, disks, 1 << 44);
        meta.mutate_root(mutation).await.unwrap();
    }
    let topology = TopologyCache::load(meta.clone()).await.unwrap();
    let profile = Profile::new(8, 4).unwrap();
    let pool = ensure_pool(&meta, &topology, profile, 1 << 20, &disks)
        .await
        .unwrap();
    let large = |group| GroupCensus {
        group,
        blobs: 1,
        member_bytes: 1 << 40,
        ..GroupCensus::default()
    };
    let census = Census {
        placement_groups: (1..=10).map(large).collect(),
        ..Census::default()
    };
    let records = WorkRecords::new(meta.clone());
    records
        .put(CENSUS_RECORD, census.to_record())
        .await
        .unwrap();
    let before = topology.current().topology().epoch;

    // The server has no storage service, so every query of a node fails.
    let channels = nodes.map(|node| (node, channel.clone()));
    let coordinator = Coordinator {
        is_responsible: Arc::new(|_| true),
        meta,
        topology: topology.clone(),
        shards: shard_client(&topology, channels, clock.clone(), &metrics),
        clock,
        away_grace: Duration::from_hours(1),
        collector: None,
        metrics,
    };
    tasks.spawn("coordinator", coordinator.run());

    until("groups are filled and disks are gone", async || {
        let layout = topology.current();
        layout.filled_count(pool) == 10 && layout.topology().maintenance.conditions.len() == 96
    })
    .await;
    assert_eq!(topology.current().topology().epoch.get(), before.get() + 2);
}
