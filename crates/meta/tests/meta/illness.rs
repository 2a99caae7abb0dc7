//! Clusters of three nodes, one of which runs but cannot do its work.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_meta::{Frontiers, MetaConfig};
use cairn_rpc::proto::meta::{Illness, StatusRequest, TransferLeaderRequest};
use cairn_rpc::status::outcome;
use cairn_types::id::GroupId;
use cairn_types::outcome::Outcome;
use futures::future::join_all;
use tempfile::TempDir;

use crate::harness::{
    CLUSTER, DATA, Distance, Net, RetryingClient, Running, config, eventually, get, members, put,
};

const GROUPS: [GroupId; 2] = [GroupId::ROOT, GroupId::new(DATA)];

struct Cluster {
    /// Node whose log writer does not return; 0 for none.
    hung: Arc<AtomicU64>,
    distance: Distance,
    client: RetryingClient,
    nodes: Vec<Running>,
    _dir: TempDir,
}

impl Cluster {
    /// Starts a cluster in which node 1 leads all groups, and a bucket has the object `old`.
    async fn start(frontiers: Option<Frontiers>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let hung = Arc::new(AtomicU64::new(0));
        let distance = Distance::default();
        let mut net = Net::default();
        net.distance = Some(distance.clone());
        let mut nodes = Vec::new();
        for id in 1..=3 {
            let hung = Arc::clone(&hung);
            // The log writer measures the free space before each write.
            let measure = move || {
                while hung.load(Ordering::SeqCst) == id {
                    std::thread::sleep(Duration::from_millis(10));
                }
                (1 << 40, 1 << 40)
            };
            let config = MetaConfig {
                memory: Some(Arc::new(measure)),
                frontiers: frontiers.clone(),
                ..config(&dir.path().join(id.to_string()), id)
            };
            nodes.push(Running::start(config, &net).await.unwrap());
        }
        let metas = nodes.iter().map(|node| &node.meta);
        let created = metas.map(|meta| meta.genesis(CLUSTER, "eu".to_owned(), members(&[1, 2, 3])));
        for result in join_all(created).await {
            result.unwrap();
        }
        let mut cluster = Self {
            hung,
            distance,
            client: RetryingClient::new(&net, &[1, 2, 3]),
            nodes,
            _dir: dir,
        };
        cluster.client.open_bucket().await;
        cluster.client.put("old", "1").await;
        for group in GROUPS {
            let transfer = async || cluster.transfer_to_first(group).await.contains(&Ok(()));
            eventually("node 1 leads", transfer).await;
        }
        cluster
    }

    /// Requests a transfer to node 1 from each node, and returns the results.
    async fn transfer_to_first(&self, group: GroupId) -> Vec<Result<(), String>> {
        let group = group.get().into();
        let transfers = self.nodes.iter().map(async |node| {
            let request = TransferLeaderRequest { group, to: 1 };
            let result = node.client().transfer_leader(request).await;
            result
                .map(drop)
                .map_err(|status| status.message().to_owned())
        });
        join_all(transfers).await
    }

    async fn wait_until_dormant(&self) {
        let is_dormant = |node: &Running| {
            let labels = [("node", &*node.id.to_string())];
            node.metrics
                .gauge("cairn_raft_dormant_groups", &labels)
                .get()
                == 2
        };
        eventually("all groups are dormant", async || {
            self.nodes.iter().all(is_dormant)
        })
        .await;
    }

    /// Returns the illness of node 1 in the status of a node.
    async fn illness_seen_by(&self, id: usize) -> Option<Illness> {
        let status = self.nodes[id - 1].client().status(StatusRequest {}).await;
        let ill_nodes = status.unwrap().into_inner().ill_nodes;
        let first = ill_nodes.into_iter().find(|ill| ill.node == 1);
        first.map(|ill| ill.illness())
    }

    /// Checks that the others have taken over from node 1, and keep it from leading.
    async fn check_takeover(&mut self, illness: Illness) {
        let is_led = |group| self.nodes[1..].iter().any(|node| node.meta.leads(group));
        eventually("the others lead", async || GROUPS.into_iter().all(is_led)).await;
        if illness == Illness::DiskHangs {
            let status = self.nodes[0].client().status(StatusRequest {}).await;
            assert!(status.is_err(), "a status without its backup is none");
        }
        for id in 2..=3 {
            let is_named = async || self.illness_seen_by(id).await == Some(illness);
            eventually("the status has the illness", is_named).await;
        }
        self.client.put("old", "2").await;

        let mut former = self.nodes[0].client();
        assert!(get(&mut former, "old").await.is_err(), "no stale read");
        let refusal = put(&mut former, "old", "3").await.unwrap_err();
        assert_eq!(outcome(&refusal), Outcome::Refused);
        assert!(!self.nodes[0].meta.leads(GroupId::ROOT));
        let results = self.transfer_to_first(GroupId::new(DATA)).await;
        let is_refused = |result: Result<(), String>| result.unwrap_err().contains("is ill");
        assert!(results.into_iter().any(is_refused));
        assert_eq!(self.client.get("old").await.unwrap(), "2");
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.hung.store(0, Ordering::SeqCst);
    }
}

async fn hang_disk_of_dormant_leader(frontiers: Option<Frontiers>) {
    let mut cluster = Cluster::start(frontiers).await;
    cluster.wait_until_dormant().await;
    cluster.hung.store(1, Ordering::SeqCst);
    // The followers are a majority for this write. The root group stays dormant.
    cluster.client.put("new", "1").await;
    cluster.check_takeover(Illness::DiskHangs).await;

    cluster.hung.store(0, Ordering::SeqCst);
    let state_hash = |node: &Running| node.meta.status().unwrap().remove(1).state_hash;
    let has_caught_up = async || state_hash(&cluster.nodes[0]) == state_hash(&cluster.nodes[1]);
    eventually("node 1 has caught up", has_caught_up).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_whose_disk_hangs_is_replaced_in_all_groups() {
    hang_disk_of_dormant_leader(None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_whose_disk_hangs_is_replaced_within_one_process() {
    hang_disk_of_dormant_leader(Some(Frontiers::default())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dormant_leader_that_cannot_be_called_is_replaced() {
    let mut cluster = Cluster::start(None).await;
    cluster.wait_until_dormant().await;
    cluster.distance.deaf.send_replace(Some(1));
    cluster.check_takeover(Illness::CannotBeCalled).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_that_cannot_call_does_not_get_the_lead_back() {
    let mut cluster = Cluster::start(None).await;
    cluster.distance.muted.send_replace(Some(1));
    cluster.check_takeover(Illness::CannotCall).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ill_leader_serves_reads_if_the_others_cannot_take_over() {
    let mut cluster = Cluster::start(None).await;
    cluster.hung.store(1, Ordering::SeqCst);
    cluster.client.put("new", "1").await;
    cluster.nodes.remove(2).kill();
    eventually("node 1 is ill", async || cluster.nodes[0].meta.is_ill()).await;
    let reads = async || get(&mut cluster.nodes[0].client(), "old").await.is_ok();
    eventually("node 1 serves reads", reads).await;
}
