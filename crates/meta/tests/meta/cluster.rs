//! Clusters of three nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_meta::{ClusterIdentity, Frontiers, GroupStatus, MetaConfig};
use cairn_rpc::proto::meta::{ChangeMembersRequest, Member, TransferLeaderRequest};
use cairn_rpc::proto::raft::raft_client::RaftClient;
use cairn_rpc::proto::raft::{Vote, VoteRequest};
use cairn_rpc::status::outcome;
use cairn_runtime::{SharedClock, SystemClock};

use cairn_types::id::BucketId;
use cairn_types::namespace::{DataMutation, DataReply, Mutation, Reply};
use cairn_types::outcome::Outcome;
use tempfile::TempDir;
use tonic::Code;

use crate::harness::{
    CLUSTER, DATA, Distance, HourAhead, Net, RetryingClient, Running, Stopwatch, WeakLink, config,
    eventually, get, members, mutate, now, put, put_request,
};

pub(crate) struct Cluster {
    pub(crate) net: Net,
    dirs: Vec<TempDir>,
    pub(crate) nodes: Vec<Running>,
    snapshot_entries: u64,
    frontiers: Option<Frontiers>,
}

impl Cluster {
    async fn start(snapshot_entries: u64) -> Self {
        Self::start_with_clock(&SystemClock::shared(), snapshot_entries).await
    }

    /// Starts a cluster whose third node has the clock `third`.
    async fn start_with_clock(third: &SharedClock, snapshot_entries: u64) -> Self {
        Self::start_with(third, snapshot_entries, None).await
    }

    /// Starts a cluster whose nodes share `frontiers`, as in `cairn dev`.
    pub(crate) async fn start_with(
        third: &SharedClock,
        snapshot_entries: u64,
        frontiers: Option<Frontiers>,
    ) -> Self {
        Self::start_in(Net::default(), third, snapshot_entries, frontiers).await
    }

    async fn start_in(
        net: Net,
        third: &SharedClock,
        snapshot_entries: u64,
        frontiers: Option<Frontiers>,
    ) -> Self {
        let mut cluster = Self {
            net,
            dirs: (0..4).map(|_| tempfile::tempdir().unwrap()).collect(),
            nodes: Vec::new(),
            snapshot_entries,
            frontiers,
        };
        for id in 1..=3 {
            let clock = match id {
                3 => Arc::clone(third),
                _ => SystemClock::shared(),
            };
            let node = Running::start_with_clock(clock, cluster.config(id), &cluster.net).await;
            cluster.nodes.push(node.unwrap());
        }
        let made = cluster.nodes.iter().map(|node| {
            node.meta
                .genesis(CLUSTER, "eu".to_owned(), members(&[1, 2, 3]))
        });
        for result in futures::future::join_all(made).await {
            result.unwrap();
        }
        cluster.client().open_bucket().await;
        cluster
    }

    fn config(&self, id: u64) -> MetaConfig {
        let dir = self.dirs.get(usize::try_from(id).unwrap() - 1).unwrap();
        MetaConfig {
            snapshot_entries: self.snapshot_entries,
            frontiers: self.frontiers.clone(),
            // A small budget, so that entries are purged soon after a snapshot.
            log_bytes: if self.snapshot_entries < 100 {
                64 * 1024
            } else {
                256 * 1024 * 1024
            },
            ..config(dir.path(), id)
        }
    }

    fn client(&self) -> RetryingClient {
        RetryingClient::new(&self.net, &[1, 2, 3, 4])
    }

    fn node(&self, id: u64) -> &Running {
        self.nodes.iter().find(|node| node.id == id).unwrap()
    }

    pub(crate) fn take(&mut self, id: u64) -> Running {
        let at = self.nodes.iter().position(|node| node.id == id).unwrap();
        self.nodes.remove(at)
    }

    async fn restart(&mut self, id: u64) {
        let node = Running::restart(self.config(id), &self.net).await;
        self.nodes.push(node);
    }

    fn data(&self) -> Vec<GroupStatus> {
        let status = |node: &Running| node.meta.status().unwrap().remove(usize::from(DATA));
        self.nodes.iter().map(status).collect()
    }

    /// Returns the leader of the data group.
    pub(crate) async fn leader(&self) -> u64 {
        let leader = || {
            self.nodes
                .iter()
                .find(|node| leads(node))
                .map(|node| node.id)
        };
        eventually("a leader", async || leader().is_some()).await;
        leader().unwrap()
    }

    /// Whether both groups are dormant on all nodes.
    fn is_dormant(&self) -> bool {
        self.nodes.iter().all(|node| dormant_groups(node) == 2)
    }

    async fn wait_until_dormant(&self) {
        eventually("all groups are dormant", async || self.is_dormant()).await;
    }

    /// Waits until all nodes have applied the same entries, and checks that their state hashes agree.
    async fn check_agreement(&self) {
        let alike = || {
            let groups = self.data();
            let indexes = groups.iter().map(|group| group.applied_index);
            let last = groups.iter().map(|group| group.last_log_index).max();
            indexes.clone().all(|index| Some(index) == last)
        };
        eventually("all nodes are up to date", async || alike()).await;
        let groups = self.data();
        let hashes: Vec<_> = groups.iter().map(|group| &group.state_hash).collect();
        assert!(
            hashes.windows(2).all(|pair| pair[0] == pair[1]),
            "{hashes:x?}"
        );
    }
}

fn dormant_groups(node: &Running) -> i64 {
    let id = node.id.to_string();
    let labels = [("node", id.as_str())];
    node.metrics
        .gauge("cairn_raft_dormant_groups", &labels)
        .get()
}

fn leads(node: &Running) -> bool {
    node.meta.status().unwrap()[usize::from(DATA)].state == "leader"
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_objects_survive_the_death_of_the_leader() {
    let mut cluster = Cluster::start(10_000).await;
    let mut client = cluster.client();
    for n in 0..50 {
        client.put(&format!("before-{n}"), "x").await;
    }
    let leader = cluster.leader().await;
    cluster.take(leader).kill();
    let begun = Stopwatch::start();
    client.put("first-after", "x").await;
    eprintln!("first put after the leader's death: {:?}", begun.elapsed());
    for n in 0..50 {
        client.put(&format!("after-{n}"), "x").await;
    }
    for n in 0..50 {
        assert!(client.get(&format!("before-{n}")).await.is_some());
        assert!(client.get(&format!("after-{n}")).await.is_some());
    }
    cluster.restart(leader).await;
    cluster.check_agreement().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dormant_group_serves_reads_and_wakes_for_a_write() {
    let cluster = Cluster::start(10_000).await;
    let mut client = cluster.client();
    client.put("key", "before").await;
    let is_dormant_despite_reads = async || {
        let content = cluster.client().get("key").await;
        assert_eq!(content.as_deref(), Some("before"));
        cluster.is_dormant()
    };
    eventually("reads leave the groups dormant", is_dormant_despite_reads).await;

    // Without reads, the leader's lease expires, and so do the last responses to its heartbeats.
    let stopwatch = Stopwatch::start();
    let is_ready = async || {
        let is_late = stopwatch.elapsed() > Duration::from_millis(1_500);
        is_late && cluster.is_dormant() && cluster.nodes.iter().all(|node| node.meta.is_ready())
    };
    eventually("dormant nodes are ready", is_ready).await;
    let terms = || -> Vec<u64> { cluster.data().iter().map(|group| group.term).collect() };
    let before = terms();
    let mut leader = cluster.node(cluster.leader().await).client();
    if let Err(status) = put(&mut leader, "key", "after").await {
        assert_ne!(terms(), before, "only an election excuses {status}");
        client.put("key", "after").await;
    }
    assert_eq!(client.get("key").await.as_deref(), Some("after"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dormant_followers_replace_a_dead_leader_and_a_lone_leader_is_not_ready() {
    let mut cluster = Cluster::start(10_000).await;
    let mut client = cluster.client();
    client.put("before", "x").await;
    cluster.wait_until_dormant().await;

    let leader = cluster.leader().await;
    cluster.take(leader).kill();
    client.put("after", "x").await;
    assert!(client.get("before").await.is_some());
    cluster.restart(leader).await;
    cluster.check_agreement().await;
    cluster.wait_until_dormant().await;

    let leader = cluster.leader().await;
    let leader = cluster.take(leader);
    cluster.nodes.clear();
    let has_noticed = async || !leader.meta.is_ready() && dormant_groups(&leader) == 0;
    eventually("the leader notices the loss", has_noticed).await;
    assert!(get(&mut leader.client(), "after").await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_behind_the_purged_log_catches_up_by_a_snapshot() {
    let mut cluster = Cluster::start(40).await;
    let mut client = cluster.client();
    client.put("key", "before").await;
    cluster.check_agreement().await;
    let leader = cluster.leader().await;
    let follower = (1..=3).find(|id| *id != leader).unwrap();
    let had = cluster.node(follower).meta.status().unwrap()[usize::from(DATA)].last_log_index;
    cluster.take(follower).kill();
    for n in 0..400 {
        client
            .put(&format!("key-{n}"), &"content ".repeat(500))
            .await;
    }
    let is_purged = |groups: Vec<GroupStatus>| groups.iter().all(|group| group.purged_index > had);
    eventually("the log is purged", async || is_purged(cluster.data())).await;
    cluster.restart(follower).await;
    cluster.check_agreement().await;
    // Data received by snapshot survives a restart, too.
    cluster.take(follower).kill();
    cluster.restart(follower).await;
    cluster.check_agreement().await;
    let other = (1..=3).find(|id| ![leader, follower].contains(id)).unwrap();
    cluster.take(other).kill();
    client.put("key", "after").await;
    assert_eq!(client.get("key").await.as_deref(), Some("after"));
    let last = client.get("key-399").await;
    assert_eq!(last, Some("content ".repeat(500)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_is_kept_for_a_stalled_snapshot_which_resumes_after_each_broken_connection() {
    let mut cluster = Cluster::start(40).await;
    let mut client = cluster.client();
    let content = "content ".repeat(2_000);
    let leader = cluster.leader().await;
    let behind = leader % 3 + 1;
    let other = (leader + 1) % 3 + 1;
    let status = |cluster: &Cluster, id| {
        cluster
            .node(id)
            .meta
            .status()
            .unwrap()
            .remove(usize::from(DATA))
    };
    cluster.take(behind).kill();
    for n in 0..600 {
        client.put(&format!("before-{n}"), &content).await;
    }
    eventually("the log is purged", async || {
        status(&cluster, leader).purged_index > 500
    })
    .await;
    let link = WeakLink::to(behind);
    *cluster.net.weak_link.lock().unwrap() = Some(link.clone());
    cluster.restart(behind).await;
    link.stalled.notified().await;

    let in_snapshot = status(&cluster, leader).applied_index;
    for n in 0..300 {
        client.put(&format!("meanwhile-{n}"), &content).await;
        // After two rounds of purges on the other node, the leader has had one too.
        if n % 150 == 149 {
            let is_purged = async || status(&cluster, other).purged_index > in_snapshot + n - 100;
            eventually("the log of a follower is purged", is_purged).await;
        }
    }
    assert!(status(&cluster, leader).purged_index <= in_snapshot);

    // No connection can carry the whole snapshot.
    link.breaks.add_permits(100);
    cluster.check_agreement().await;
    eventually("the log shrinks again", async || {
        status(&cluster, leader).purged_index > in_snapshot
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_leader_hands_over_first() {
    let mut cluster = Cluster::start(10_000).await;
    let leader = cluster.leader().await;
    let begun = Stopwatch::start();
    cluster.take(leader).stop().await;
    let took = begun.elapsed();
    let mut client = cluster.client();
    let begun = Stopwatch::start();
    client.put("key", "x").await;
    eprintln!(
        "handed over and stopped in {took:?}; first put {:?} later",
        begun.elapsed()
    );
    assert!(cluster.nodes.iter().any(leads));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_a_majority_serves_no_reads_and_no_writes() {
    let mut cluster = Cluster::start(10_000).await;
    cluster.client().put("key", "x").await;
    let leader = cluster.leader().await;
    for other in (1..=3).filter(|id| *id != leader) {
        cluster.take(other).kill();
    }
    let mut client = cluster.node(leader).client();
    let read = get(&mut client, "key").await.unwrap_err();
    assert_eq!(read.code(), Code::Unavailable);
    let request = put_request("key", "y");
    let write = mutate(&mut client, DATA, &request);
    match tokio::time::timeout(Duration::from_secs(2), write).await {
        // The leader may still believe that it leads and propose the mutation, but must not report success.
        Err(_) => {}
        Ok(Err(status)) => assert_eq!(status.code(), Code::Unavailable),
        Ok(Ok(done)) => panic!("{done:?} without a majority"),
    }
    // The node may still report itself as the leader, but must not report that it is ready.
    let is_ready = || cluster.node(leader).meta.is_ready();
    eventually("the node is not ready", async || !is_ready()).await;
    for other in (1..=3).filter(|id| *id != leader) {
        cluster.restart(other).await;
    }
    eventually("the node is ready", async || {
        cluster.node(leader).meta.is_ready()
    })
    .await;
    cluster.client().put("key", "z").await;
    assert_eq!(cluster.client().get("key").await.as_deref(), Some("z"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quickly_restarted_leader_serves_no_stale_reads() {
    let mut cluster = Cluster::start(10_000).await;
    let mut client = cluster.client();
    for round in 0..8_u64 {
        let name = format!("key-{}", round % 2);
        for n in 0..5 {
            client.put(&name, &format!("{round}-{n}")).await;
        }
        let leader = cluster.leader().await;
        cluster.take(leader).kill();
        // The downtime grows with each round, starting below the election timeout and ending above it.
        tokio::time::sleep(Duration::from_millis(37 * round)).await;
        cluster.restart(leader).await;
        let read = client.get(&name).await;
        assert_eq!(read, Some(format!("{round}-4")), "round {round}");
    }
    cluster.check_agreement().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_member_is_replaced_by_a_new_node() {
    let mut cluster = Cluster::start(40).await;
    let mut client = cluster.client();
    for n in 0..200 {
        client.put(&format!("key-{n}"), "x").await;
    }
    let leader = cluster.leader().await;
    let lost = (1..=3).find(|id| *id != leader).unwrap();
    cluster.take(lost).kill();
    let new = Running::start(cluster.config(4), &cluster.net)
        .await
        .unwrap();
    let identity = ClusterIdentity {
        id: CLUSTER,
        data_groups: 1,
    };
    new.meta.join(identity).await.unwrap();
    cluster.nodes.push(new);
    let wanted: Vec<u64> = (1..=4).filter(|id| *id != lost).collect();
    for node in &cluster.nodes {
        node.meta.keep_voters(members(&wanted));
    }
    let has_changed = || {
        let mut groups = cluster
            .nodes
            .iter()
            .flat_map(|node| node.meta.status().unwrap());
        groups.all(|group| group.voters == wanted)
    };
    eventually("the members have changed", async || has_changed()).await;
    cluster.check_agreement().await;
    // The new node is a full voter, so the cluster now survives the failure of one of the old nodes.
    let old = wanted.iter().find(|id| ![4, leader].contains(*id)).unwrap();
    cluster.take(*old).kill();
    client.put("after", "x").await;
    assert!(client.get("key-199").await.is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unavailable_node_never_becomes_a_voter() {
    let cluster = Cluster::start(10_000).await;
    let leader = cluster.leader().await;
    let voter = |node| Member {
        node,
        address: format!("node-{node}"),
    };
    let request = ChangeMembersRequest {
        group: u32::from(DATA),
        voters: (1..=4).map(voter).collect(),
        learners: Vec::new(),
    };
    let mut client = cluster.node(leader).client();
    let error = client.change_members(request).await.unwrap_err();
    assert!(
        error.message().contains("node 4 is not up to date"),
        "{error}"
    );
    assert!(cluster.data().iter().all(|group| group.voters == [1, 2, 3]));
    cluster.client().put("key", "x").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_not_transferred_to_an_outdated_node() {
    let mut cluster = Cluster::start(10_000).await;
    let leader = cluster.leader().await;
    let successor = (1..=3).find(|id| *id != leader).unwrap();
    cluster.take(successor).kill();
    cluster.client().put("key", "x").await;
    let term = |cluster: &Cluster| cluster.data().iter().map(|group| group.term).max();
    let before = term(&cluster);
    let request = TransferLeaderRequest {
        group: u32::from(DATA),
        to: successor,
    };
    let mut client = cluster.node(leader).client();
    let refused = client.transfer_leader(request).await.unwrap_err();
    assert_eq!(refused.code(), Code::Aborted, "{refused:?}");
    // The leader still leads: no election took place.
    let request = put_request("key", "y");
    mutate(&mut client, DATA, &request)
        .await
        .unwrap()
        .1
        .unwrap();
    assert_eq!(term(&cluster), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_an_hour_ahead_does_not_lead_with_one_peer_down() {
    let ahead: SharedClock = Arc::new(HourAhead(SystemClock::shared()));
    let mut cluster = Cluster::start_with_clock(&ahead, 10_000).await;
    cluster.client().put("key", "x").await;
    cluster.take(1).kill();
    // The two remaining clocks disagree. Once the observation of the third clock has expired, neither node
    // may accept commands.
    let waited = Stopwatch::start();
    let mut clients = [2, 3].map(|id| cluster.node(id).client());
    while waited.elapsed() < Duration::from_secs(7) {
        for client in &mut clients {
            let request = put_request("key", "y");
            let proposed = mutate(client, DATA, &request);
            let proposed = tokio::time::timeout(Duration::from_secs(1), proposed).await;
            let is_done = matches!(proposed, Ok(Ok(_)));
            assert!(
                !is_done || waited.elapsed() < Duration::from_secs(6),
                "{proposed:?}"
            );
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    cluster.restart(1).await;
    let request = put_request("key", "z");
    let (_, result) = cluster.client().mutate(&request).await;
    let Ok(Reply::Data(DataReply::Committed(committed))) = result else {
        panic!("{result:?}");
    };
    assert!(committed.last_modified.millis_since(now()) < 60_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_wrong_clock_does_not_lead() {
    let ahead: SharedClock = Arc::new(HourAhead(SystemClock::shared()));
    let mut cluster = Cluster::start_with_clock(&ahead, 10_000).await;
    for _ in 0..2 {
        let is_right = || cluster.nodes.iter().any(|node| node.id != 3 && leads(node));
        eventually("a node with a correct clock leads", async || is_right()).await;
        let leader = cluster.leader().await;
        let request = put_request("key", "x");
        let (_, result) = RetryingClient::new(&cluster.net, &[1, 2])
            .mutate(&request)
            .await;
        let Ok(Reply::Data(DataReply::Committed(committed))) = result else {
            panic!("{result:?}");
        };
        assert!(
            committed.last_modified.millis_since(now()) < 60_000,
            "{committed:?}"
        );
        if cluster.nodes.len() == 3 {
            cluster.take(leader).kill();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_messages_without_an_identity_are_refused() {
    let cluster = Cluster::start(10_000).await;
    let mut client = RaftClient::new(cluster.net.channel(1));
    let request = VoteRequest {
        group: 0,
        vote: Some(Vote {
            term: 1_000,
            node: 9,
            committed: false,
        }),
        last_log_id: None,
        leadership_transfer: false,
    };
    let refused = client.vote(request).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unauthenticated);
    assert_eq!(outcome(&refused), Outcome::Refused);
    let terms = cluster.data().into_iter().map(|group| group.term);
    assert!(terms.max().unwrap() < 1_000);
}

/// Overwrites a key of its own, or in every third round one in a missing bucket, and checks each result.
async fn write_and_read(mut client: RetryingClient, number: u32, rounds: std::ops::Range<u32>) {
    let name = format!("key-{number}");
    for round in rounds {
        let content = round.to_string();
        let is_refused = (number + round).is_multiple_of(3);
        let mut request = put_request(&name, &content);
        if is_refused
            && let Mutation::Data(DataMutation::PutObject { bucket, .. }) = &mut request.mutation
        {
            *bucket = BucketId::new(2);
        }
        assert_eq!(client.mutate(&request).await.1.is_err(), is_refused);
        let last_written = round.checked_sub(u32::from(is_refused));
        assert_eq!(
            client.get(&name).await,
            last_written.map(|round| round.to_string())
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batched_writers_in_one_process_get_their_own_results_and_read_them() {
    let frontiers = Some(Frontiers::default());
    let mut cluster = Cluster::start_with(&SystemClock::shared(), 10_000, frontiers).await;
    let client = cluster.client();
    let load = |rounds: std::ops::Range<u32>| {
        futures::future::join_all(
            (0..48).map(|number| write_and_read(client.clone(), number, rounds.clone())),
        )
    };
    load(0..8).await;
    let leader = cluster.leader().await;
    let replace_leader = async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        cluster.take(leader).kill();
        cluster.restart(leader).await;
    };
    tokio::join!(load(8..24), replace_leader);
    cluster.check_agreement().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn distant_leader_pipelines_and_its_batches_in_flight_are_replaced_without_a_loss() {
    let distance = Distance::default();
    let mut net = Net::default();
    net.distance = Some(distance.clone());
    let cluster = Cluster::start_in(net, &SystemClock::shared(), 10_000, None).await;
    let client = cluster.client();
    let is_done = AtomicBool::new(false);
    let writers = (0..24).map(async |number| {
        for round in (0..).take_while(|_| !is_done.load(Ordering::SeqCst)) {
            write_and_read(client.clone(), number, round..round + 1).await;
        }
    });
    let replace_leader = async {
        let pipelined = |node: &Running| node.count("cairn_raft_pipelined_appends_total");
        let has_pipelined = || cluster.nodes.iter().map(pipelined).sum::<u64>() >= 20;
        eventually("appends overlap", async || has_pipelined()).await;
        let old = cluster.leader().await;
        distance.muted.send_replace(Some(old));
        eventually("another leader", async || cluster.leader().await != old).await;
        // The appends of the old leader arrive now.
        distance.muted.send_replace(None);
        is_done.store(true, Ordering::SeqCst);
    };
    tokio::join!(futures::future::join_all(writers), replace_leader);
    cluster.check_agreement().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_log_in_one_process_is_complete_after_the_wait_for_followers() {
    let frontiers = Some(Frontiers::default());
    let mut cluster = Cluster::start_with(&SystemClock::shared(), 10_000, frontiers).await;
    let mut client = cluster.client();
    for n in 0..20 {
        client.put(&format!("key-{n}"), "x").await;
    }
    let acknowledged = cluster.data().iter().map(|group| group.applied_index).max();
    let all = members(&[1, 2, 3]).into_keys().collect();
    for node in &cluster.nodes {
        node.meta
            .wait_for_followers(&all, Duration::from_mins(1))
            .await;
    }
    futures::future::join_all(cluster.nodes.iter().map(|node| node.meta.close())).await;
    for id in 1..=3 {
        cluster.take(id).kill();
    }
    // A node that runs alone cannot get entries from another.
    for id in 1..=3 {
        cluster.restart(id).await;
        let last = || cluster.data().first().map(|group| group.last_log_index);
        eventually("a complete log", async || last() >= acknowledged).await;
        cluster.take(id).kill();
    }
}
