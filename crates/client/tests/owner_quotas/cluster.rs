//! Metadata groups in memory, behind a network that delays messages at random. A mutation that was sent is
//! applied even if its sender is gone.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_catalog::{APPLY_VERSION, apply, query};
use cairn_client::{Buckets, MetaClient};
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::in_process::{Services, in_process};
use cairn_rpc::proto::meta::meta_server::MetaServer;
use cairn_runtime::{ManualClock, Metrics, Tasks};
use cairn_testkit::BTreeStore;
use cairn_testkit::metadata_service::{MetadataNode, MetadataService, NodeReply};
use cairn_types::cluster::MetaNode;
use cairn_types::id::{BucketId, ClusterId, GroupId, NodeId};
use cairn_types::namespace::quota::Usage;
use cairn_types::namespace::{
    Command, DataMutation, DataQuery, DataView, Mutation, MutationRequest, Query, Reply,
    RootMutation, View,
};
use cairn_types::settings::Quota;
use cairn_types::time::Timestamp;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tonic::Status;

pub(crate) const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
pub(crate) const LATE_READ_DELAY: Duration = Duration::from_millis(1_400);
const DATA_GROUPS: u16 = 3;

#[derive(Clone)]
pub(crate) struct Cluster {
    tasks: Tasks,
    groups: Arc<Mutex<Groups>>,
}

pub(crate) struct Groups {
    /// Rows by group id.
    pub(crate) stores: Vec<BTreeStore>,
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
        let groups = Groups {
            stores: (0..=DATA_GROUPS).map(|_| BTreeStore::new()).collect(),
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
        let (connection, incoming) = in_process();
        let service = MetaServer::new(MetadataService(cluster.clone()));
        let server = Services::new(&Metrics::new()).add_service(service);
        cluster.tasks.spawn("serve", server.serve(incoming));
        let caller = CallerIdentity::new(ClusterId::new(1), NodeId::new(100), Role::Gateway);
        let nodes = vec![(NodeId::new(1), connection.channel())];
        let meta = MetaClient::new(
            caller,
            nodes,
            ManualClock::new(NOW),
            Duration::from_secs(10),
        );
        let genesis = RootMutation::Genesis {
            cluster: ClusterId::new(1),
            data_group_count: DATA_GROUPS,
            region: "region".to_owned(),
            members: vec![meta_node(1)],
        };
        meta.mutate_root(genesis).await.unwrap();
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
            match self
                .query(group, &Query::Data(DataQuery::Counters { bucket }))
                .result
            {
                Ok(View::Data(DataView::Counters(counters))) => counters.into(),
                _ => Usage::ZERO,
            }
        });
        usages.sum()
    }

    fn query(&self, group: GroupId, question: &Query) -> NodeReply<View> {
        let result = query(&self.stores[usize::from(group.get())], group, question).unwrap();
        NodeReply { result, index: 1 }
    }

    fn apply(&mut self, group: GroupId, request: MutationRequest) -> NodeReply<Reply> {
        if let Mutation::Data(DataMutation::OpenBucket { bucket, .. }) = request.mutation {
            self.buckets.insert((group, bucket));
        }
        let command = Command {
            apply_version: APPLY_VERSION,
            random: request.request.get(),
            request,
            proposed: NOW,
            uptime: None,
        };
        let store = &mut self.stores[usize::from(group.get())];
        let result = apply(store, group, &command).unwrap().result;
        let before = self.totals.last().copied().unwrap_or_default();
        let after = self.total();
        if after.bytes > before.bytes.max(self.limit.bytes)
            || after.objects > before.objects.max(self.limit.objects)
        {
            self.violations.push(after);
        }
        self.totals.push(after);
        NodeReply { result, index: 1 }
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
        Ok(self.groups().query(group, &query))
    }
}

pub(crate) fn meta_node(id: u64) -> MetaNode {
    MetaNode {
        id: NodeId::new(id),
        name: "meta".to_owned(),
        address: "127.0.0.1:1".to_owned(),
        admin_address: String::new(),
        incarnation: 0,
        is_voter: true,
    }
}
