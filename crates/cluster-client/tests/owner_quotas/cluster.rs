//! Metadata groups in memory, behind a network that delays messages at random. A mutation that was sent is
//! applied even if its sender is gone.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_cluster_client::Buckets;
use cairn_runtime::{ManualClock, Tasks};
use cairn_testkit::catalog_node::CatalogNode;
use cairn_testkit::cluster::ClusterSetup;
use cairn_testkit::metadata_service::{MetadataNode, NodeReply, serve};
use cairn_testkit::topology::{NODE, meta_node};
use cairn_types::id::{BucketId, GroupId};
use cairn_types::namespace::quota::Usage;
use cairn_types::namespace::{
    DataMutation, DataQuery, DataView, Mutation, MutationRequest, Query, Reply, View,
};
use cairn_types::settings::Quota;
use cairn_types::time::Timestamp;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tonic::Status;

pub(crate) const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
pub(crate) const LATE_READ_DELAY: Duration = Duration::from_millis(1_400);
pub(crate) const DATA_GROUPS: u16 = 3;

#[derive(Clone)]
pub(crate) struct Cluster {
    tasks: Tasks,
    groups: Arc<Mutex<Groups>>,
}

pub(crate) struct Groups {
    pub(crate) node: CatalogNode,
    /// Usage above which no command may raise the total.
    pub(crate) limit: Usage,
    /// Total after each command.
    pub(crate) totals: Vec<Usage>,
    /// Totals that a command has raised above `limit`.
    pub(crate) violations: Vec<Usage>,
    pub(crate) calls: usize,
    /// Group whose next query is delayed by `LATE_READ_DELAY`.
    pub(crate) late_read: Option<GroupId>,
    buckets: BTreeSet<(GroupId, BucketId)>,
    random: u64,
}

impl Cluster {
    pub(crate) async fn start(seed: u64) -> (Self, Buckets) {
        let clock = ManualClock::new(NOW);
        let groups = Groups {
            node: CatalogNode::new(clock.clone()),
            limit: Usage::limit_of(Quota::default()),
            totals: Vec::new(),
            violations: Vec::new(),
            calls: 0,
            late_read: None,
            buckets: BTreeSet::new(),
            random: seed,
        };
        let cluster = Self {
            tasks: Tasks::new(),
            groups: Arc::new(Mutex::new(groups)),
        };
        let setup = ClusterSetup {
            data_group_count: DATA_GROUPS,
            members: vec![meta_node(NODE)],
            request_timeout: Duration::from_secs(10),
            ..ClusterSetup::default()
        };
        let channel = serve(cluster.clone(), &cluster.tasks);
        let meta = setup.create(channel, clock).await;
        (cluster, Buckets::new(meta))
    }

    pub(crate) fn groups(&self) -> MutexGuard<'_, Groups> {
        self.groups.lock().unwrap()
    }

    /// Returns the next number of the seeded sequence, with the constants of Knuth's MMIX.
    pub(crate) fn below(&self, bound: u64) -> u64 {
        let random = &mut self.groups().random;
        *random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (*random >> 33) % bound
    }

    async fn delay(&self) {
        let longest_ms = if self.below(16) == 0 { 150 } else { 3 };
        sleep(Duration::from_millis(self.below(longest_ms))).await;
    }
}

impl Groups {
    /// Returns the sum of the counters of all buckets, without a look at any share.
    pub(crate) fn total(&self) -> Usage {
        let usages = self.buckets.iter().map(|&(group, bucket)| {
            let query = Query::Data(DataQuery::Counters { bucket });
            match self.node.read(group, &query).result {
                Ok(View::Data(DataView::Counters(counters))) => counters.into(),
                _ => Usage::ZERO,
            }
        });
        usages.sum()
    }

    fn apply(&mut self, group: GroupId, request: MutationRequest) -> NodeReply<Reply> {
        if let Mutation::Data(DataMutation::OpenBucket { bucket, .. }) = request.mutation {
            self.buckets.insert((group, bucket));
        }
        let reply = self.node.apply(group, request);
        let before = self.totals.last().copied().unwrap_or_default();
        let after = self.total();
        if after.bytes > before.bytes.max(self.limit.bytes)
            || after.objects > before.objects.max(self.limit.objects)
        {
            self.violations.push(after);
        }
        self.totals.push(after);
        reply
    }
}

#[tonic::async_trait]
impl MetadataNode for Cluster {
    async fn mutate(
        &self,
        group: GroupId,
        request: MutationRequest,
    ) -> Result<NodeReply<Reply>, Status> {
        self.groups().calls += 1;
        let cluster = self.clone();
        let (sender, reply) = oneshot::channel();
        self.tasks.spawn("apply", async move {
            cluster.delay().await;
            let applied = cluster.groups().apply(group, request);
            sender.send(applied).ok();
        });
        Ok(reply.await.unwrap())
    }

    async fn query(&self, group: GroupId, query: Query) -> Result<NodeReply<View>, Status> {
        self.groups().calls += 1;
        let late = self.groups().late_read.take_if(|late| *late == group);
        if late.is_some() {
            sleep(LATE_READ_DELAY).await;
        }
        self.delay().await;
        Ok(self.groups().node.read(group, &query))
    }
}
