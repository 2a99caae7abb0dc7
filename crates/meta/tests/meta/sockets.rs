//! Clusters over TCP: creation, and members that are added, moved and replaced.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use cairn_meta::bootstrap::{Identity, identify, invite};
use cairn_meta::{ClusterIdentity, GroupStatus, Meta, MetaConfig};
use cairn_rpc::channel::Channel;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::proto::meta::meta_client::MetaClient;
use cairn_rpc::proto::meta::{ChangeMembersRequest, Member, StatusRequest, TransferLeaderRequest};
use cairn_rpc::server;
use cairn_rpc::socket::{connect, listen};
use cairn_rpc::status::{is_misdirected, leader};
use cairn_runtime::{Metrics, SystemClock, Tasks};
use cairn_types::cluster::MetaNode;
use cairn_types::id::{ClusterId, NodeId, RequestId};
use cairn_types::namespace::{Mutation, MutationRequest, RootMutation};
use tempfile::TempDir;
use tonic::{Code, Status};

use crate::harness::{CLUSTER, Client, eventually, mutate, now};

/// Number of data groups in the test clusters. Invited nodes are configured with a higher number, which they
/// must ignore.
const DATA_GROUPS: u16 = 2;

const IDENTITY: ClusterIdentity = ClusterIdentity {
    id: CLUSTER,
    data_groups: DATA_GROUPS,
};

struct Process {
    meta: Meta,
    address: String,
    tasks: Tasks,
}

impl Process {
    async fn start(dir: &Path, name: &str) -> Self {
        let config = MetaConfig {
            name: name.to_owned(),
            data_groups: if name == "m1" { DATA_GROUPS } else { 8 },
            ..MetaConfig::new(dir)
        };
        let tasks = Tasks::new();
        let metrics = Metrics::new();
        let meta = Meta::open(config, SystemClock::shared(), &tasks, &metrics);
        let meta = meta.await.unwrap();
        let (address, incoming) = listen("127.0.0.1:0", &metrics).await.unwrap();
        let (metadata, raft) = meta.services();
        let router = server::builder(&metrics)
            .add_service(metadata)
            .add_service(raft);
        tasks.spawn("server", async move {
            router.serve_with_incoming(incoming).await.unwrap();
        });
        let address = address.to_string();
        Self {
            meta,
            address,
            tasks,
        }
    }

    fn channel(&self) -> Channel {
        connect(&self.address).unwrap()
    }

    async fn identify(&self) -> Identity {
        identify(self.channel()).await.unwrap()
    }

    fn client(&self) -> Client {
        let operator = CallerIdentity::new(CLUSTER, NodeId::new(1_000), Role::Meta);
        let to = operator.to(self.meta.node());
        MetaClient::with_interceptor(self.channel(), to)
    }

    fn row(&self, name: &str) -> MetaNode {
        MetaNode {
            id: self.meta.node(),
            name: name.to_owned(),
            address: self.address.clone(),
            admin_address: String::new(),
            incarnation: 1,
            is_voter: true,
        }
    }

    async fn stop(self) {
        self.meta.shutdown().await;
        self.tasks.stop_and_join(Duration::from_secs(5)).await;
    }
}

struct Cluster {
    dirs: Vec<TempDir>,
    processes: Vec<Process>,
}

impl Cluster {
    /// Starts three separate nodes, of which the first creates the cluster.
    async fn create() -> Self {
        let dirs: Vec<TempDir> = (0..4).map(|_| tempfile::tempdir().unwrap()).collect();
        let mut processes = Vec::new();
        for (dir, name) in dirs.iter().zip(["m1", "m2", "m3"]) {
            processes.push(Process::start(dir.path(), name).await);
        }
        for process in &processes[1..] {
            let found = process.identify().await;
            let invited = invite(process.channel(), IDENTITY, found.node);
            invited.await.unwrap();
        }
        let members = processes.iter().zip(["m1", "m2", "m3"]);
        let members = members.map(|(process, name)| process.row(name));
        let first = &processes[0].meta;
        first
            .genesis_with_registration(CLUSTER, "eu".to_owned(), members.collect())
            .await
            .unwrap();
        let cluster = Self { dirs, processes };
        cluster.wait_until_ready().await;
        cluster
    }

    async fn wait_until_ready(&self) {
        let are_ready = || self.processes.iter().all(|process| process.meta.is_ready());
        eventually("all nodes are ready", async || are_ready()).await;
    }

    /// Sends the change for each group to every node in turn, until the group's leader accepts it.
    async fn change(&self, voters: &BTreeMap<u64, String>, learners: &BTreeMap<u64, String>) {
        for group in 0..=u32::from(DATA_GROUPS) {
            let request = ChangeMembersRequest {
                group,
                voters: proto(voters),
                learners: proto(learners),
            };
            let changed = async || {
                for process in &self.processes {
                    let answer = process.client().change_members(request.clone()).await;
                    if answer.is_ok() {
                        return true;
                    }
                }
                false
            };
            eventually("the members are changed", changed).await;
        }
    }

    /// Stops the third node, and registers an empty one under its name. The new node runs its keeper.
    async fn replace_third_node(&mut self) {
        self.processes.remove(2).stop().await;
        let new = Process::start(self.dirs[3].path(), "m3").await;
        new.meta.keep_members();
        let id = new.meta.node();
        invite(new.channel(), IDENTITY, id).await.unwrap();
        let mut node = new.row("m3");
        node.is_voter = false;
        self.processes.push(new);
        let request = MutationRequest {
            request: RequestId::new(cairn_runtime::random::u128()),
            id_created_at: now(),
            guard: None,
            origin: None,
            mutation: Mutation::Root(RootMutation::RegisterMeta { node }),
        };
        let registered = async || {
            for process in &self.processes {
                if let Ok((_, result)) = mutate(&mut process.client(), 0, &request).await {
                    return result.is_ok();
                }
            }
            false
        };
        eventually("the new node is registered", registered).await;
    }

    fn places(&self) -> BTreeMap<u64, String> {
        let processes = self.processes.iter();
        processes
            .map(|process| (process.meta.node().get(), process.address.clone()))
            .collect()
    }

    fn statuses(&self) -> Vec<GroupStatus> {
        let processes = self.processes.iter();
        processes
            .flat_map(|process| process.meta.status().unwrap())
            .collect()
    }

    async fn wait_for_members(&self, voters: &[u64], learners: &[u64]) {
        let mut voters = voters.to_vec();
        voters.sort_unstable();
        let has_members = || {
            let mut groups = self.statuses().into_iter();
            groups.all(|group| group.voters == voters && group.learners == learners)
        };
        eventually("all nodes have the members", async || has_members()).await;
    }

    fn leader(&self, group: u16) -> Option<&Process> {
        let leads = |process: &&Process| {
            process.meta.status().unwrap()[usize::from(group)].state == "leader"
        };
        self.processes.iter().find(leads)
    }

    async fn stop(self) {
        for process in self.processes {
            process.stop().await;
        }
    }
}

fn proto(members: &BTreeMap<u64, String>) -> Vec<Member> {
    let members = members.iter();
    members
        .map(|(node, address)| Member {
            node: *node,
            address: address.clone(),
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_identify_themselves_and_join_one_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let process = Process::start(dir.path(), "m2").await;
    let fresh = process.identify().await;
    assert_eq!((fresh.name.as_str(), fresh.cluster), ("m2", None));
    assert!(!fresh.is_initialized);
    let other = NodeId::new(fresh.node.get() + 1);
    let refused = invite(process.channel(), IDENTITY, other).await;
    assert!(is_misdirected(&refused.unwrap_err()), "for another node");
    let mut client = process.client();
    let early = client.status(StatusRequest {}).await;
    assert_eq!(early.unwrap_err().code(), Code::Unavailable);
    for _ in 0..2 {
        let invited = invite(process.channel(), IDENTITY, fresh.node);
        invited.await.unwrap();
    }
    for (id, data_groups) in [(CLUSTER, 3), (ClusterId::new(9), DATA_GROUPS)] {
        let other = ClusterIdentity { id, data_groups };
        let refused = invite(process.channel(), other, fresh.node).await;
        let code = refused.unwrap_err().code();
        assert_eq!(code, Code::FailedPrecondition);
    }
    process.stop().await;
    let process = Process::start(dir.path(), "m2").await;
    let joined = process.identify().await;
    assert_eq!(joined.node, fresh.node);
    assert_eq!(joined.cluster, Some(IDENTITY));
    assert!(!joined.is_initialized, "the cluster is not created yet");
    process.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moved_member_rejoins_after_an_address_change() {
    let mut cluster = Cluster::create().await;
    for process in &cluster.processes {
        let identity = process.identify().await;
        assert!(identity.is_initialized);
        let members = identity.members.into_iter();
        let members = members.map(|(node, address)| (node.get(), address));
        assert_eq!(members.collect::<BTreeMap<_, _>>(), cluster.places());
    }
    cluster.processes.remove(2).stop().await;
    let moved = Process::start(cluster.dirs[2].path(), "m3").await;
    assert!(
        !moved.meta.is_ready(),
        "the other nodes have its old address"
    );
    cluster.processes.push(moved);
    let places = cluster.places();
    cluster.change(&places, &BTreeMap::new()).await;
    cluster.wait_until_ready().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_transferred_to_the_named_node() {
    let cluster = Cluster::create().await;
    for successor in &cluster.processes {
        let transfer = |to: NodeId| TransferLeaderRequest {
            group: 1,
            to: to.get(),
        };
        let handed = async || {
            let Some(leader) = cluster.leader(1) else {
                return false;
            };
            let request = transfer(successor.meta.node());
            leader.client().transfer_leader(request).await.is_ok()
        };
        eventually("the leadership is transferred", handed).await;
        let leads = || {
            cluster
                .leader(1)
                .is_some_and(|leader| leader.address == successor.address)
        };
        eventually("the successor leads", async || leads()).await;
        let nobody = successor
            .client()
            .transfer_leader(transfer(NodeId::new(5)))
            .await;
        assert_eq!(nobody.unwrap_err().code(), Code::Aborted);
        let mut others = cluster.processes.iter();
        let other = others
            .rfind(|other| other.address != successor.address)
            .unwrap();
        let names_successor = async || {
            let request = transfer(successor.meta.node());
            let refused: Status = other.client().transfer_leader(request).await.unwrap_err();
            leader(&refused) == Some(successor.meta.node())
        };
        eventually("another node names the new leader", names_successor).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn learners_are_added_at_once_and_voters_once_up_to_date() {
    let mut cluster = Cluster::create().await;
    let voters: Vec<u64> = cluster.places().into_keys().collect();
    let places = cluster.places();
    let absent = BTreeMap::from([(77, "127.0.0.1:1".to_owned())]);
    cluster.change(&places, &absent).await;
    cluster.wait_for_members(&voters, &[77]).await;
    // The absent node never becomes a voter, and the voters stay the same.
    let mut with_absent = places.clone();
    with_absent.extend(absent);
    let request = ChangeMembersRequest {
        group: 1,
        voters: proto(&with_absent),
        learners: Vec::new(),
    };
    let leader = cluster.leader(1).unwrap();
    let behind = leader.client().change_members(request).await.unwrap_err();
    assert_eq!(behind.code(), Code::Aborted, "{behind:?}");
    cluster.wait_for_members(&voters, &[77]).await;
    // The third node loses its data and returns as a new node.
    let lost = cluster.processes.remove(2);
    let lost_id = lost.meta.node();
    lost.stop().await;
    let new = Process::start(cluster.dirs[3].path(), "m3").await;
    let id = new.meta.node();
    assert_ne!(id, lost_id);
    invite(new.channel(), IDENTITY, id).await.unwrap();
    cluster.processes.push(new);
    let places = cluster.places();
    cluster.change(&places, &BTreeMap::new()).await;
    let voters: Vec<u64> = cluster.places().into_keys().collect();
    cluster.wait_for_members(&voters, &[]).await;
    cluster.wait_until_ready().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_node_that_leads_the_root_group_adds_itself_to_the_other_groups() {
    let mut cluster = Cluster::create().await;
    cluster.replace_third_node().await;
    let new = &cluster.processes[2].meta;
    let change = ChangeMembersRequest {
        group: 0,
        voters: proto(&cluster.places()),
        learners: Vec::new(),
    };
    let transfer = TransferLeaderRequest {
        group: 0,
        to: new.node().get(),
    };
    eventually("the new node leads the root group", async || {
        let Some(mut leader) = cluster.leader(0).map(Process::client) else {
            return false;
        };
        leader.change_members(change.clone()).await.is_ok()
            && leader.transfer_leader(transfer).await.is_ok()
    })
    .await;

    let voters: Vec<u64> = cluster.places().into_keys().collect();
    cluster.wait_for_members(&voters, &[]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_follow_their_registration_and_leaders_are_spread() {
    let mut cluster = Cluster::create().await;
    for process in &cluster.processes {
        process.meta.keep_members();
    }
    let leads = |process: &Process| {
        let groups = process.meta.status().unwrap();
        groups
            .iter()
            .filter(|group| group.state == "leader")
            .count()
    };
    let is_spread = || cluster.processes.iter().all(|process| leads(process) == 1);
    eventually("each leads one of three groups", async || is_spread()).await;
    cluster.replace_third_node().await;
    let voters: Vec<u64> = cluster.places().into_keys().collect();
    cluster.wait_for_members(&voters, &[]).await;
    cluster.wait_until_ready().await;
    cluster.stop().await;
}
