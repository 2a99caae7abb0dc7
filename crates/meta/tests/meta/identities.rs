//! Copies of the identities, their leases and the barrier, with the real client.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::{Accounts, Identities, IdentityFollower, IdentitySnapshot, MetaClient};
use cairn_meta::Frontiers;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::proto::meta::{
    IdentityBarrierRequest, IdentityLease, WatchIdentitiesRequest, meta_client,
};
use cairn_runtime::{SystemClock, Tasks};
use cairn_types::account::{Account, CanonicalId};
use cairn_types::id::NodeId;
use cairn_types::namespace::identity::{
    DELETIONS_KEPT, IdentityTransaction, IdentityVersion, LEASE_TIMEOUT, RecordChange, RecordKey,
};
use cairn_types::namespace::{AccountMutation, IDENTITY_VERSION};
use tonic::Code;

use crate::cluster::Cluster;
use crate::harness::{CLUSTER, Running, Stopwatch, eventually, now};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

/// Snapshot of a cluster in which each account has one record.
#[derive(Clone, Default)]
struct Snapshot {
    accounts: BTreeSet<CanonicalId>,
    records: BTreeMap<CanonicalId, Bytes>,
    version: IdentityVersion,
}

impl IdentitySnapshot for Snapshot {
    fn apply_records(&mut self, changes: Vec<RecordChange>) {
        for change in changes {
            match change.value {
                Some(value) => self.records.insert(change.key.owner, value),
                None => self.records.remove(&change.key.owner),
            };
        }
    }

    fn set_accounts(&mut self, accounts: Arc<Identities>, changed: &[CanonicalId]) {
        for id in changed {
            match accounts.account(id) {
                Some(_) => self.accounts.insert(id.clone()),
                None => self.accounts.remove(id),
            };
        }
    }

    fn set_version(&mut self, version: IdentityVersion) {
        assert!(self.records.keys().eq(&self.accounts), "half a transaction");
        self.version = version;
    }
}

async fn start(frontiers: Option<Frontiers>) -> (Cluster, Accounts) {
    let cluster = Cluster::start_with(&SystemClock::shared(), 10_000, frontiers).await;
    let meta = client(&cluster);
    let is_active = async || meta.apply_version().await.unwrap() >= IDENTITY_VERSION;
    eventually("the format is active", is_active).await;
    (cluster, Accounts::new(meta))
}

pub(crate) fn caller(role: Role) -> CallerIdentity {
    CallerIdentity::new(CLUSTER, NodeId::new(1_000), role)
}

pub(crate) fn client(cluster: &Cluster) -> MetaClient {
    let nodes = (1..=3).map(|id| (NodeId::new(id), cluster.net.channel(id)));
    MetaClient::new(
        caller(Role::Gateway),
        nodes.collect(),
        SystemClock::shared(),
        TIMEOUT,
    )
}

fn follower(cluster: &Cluster) -> IdentityFollower<Snapshot> {
    IdentityFollower::new(client(cluster), Snapshot::default())
}

/// Creates or deletes numbered accounts together with their records.
async fn set(accounts: &Accounts, numbers: Range<u32>, exist: bool) -> IdentityVersion {
    let mut transaction = IdentityTransaction::default();
    for id in numbers.map(|number| CanonicalId::parse(&number.to_string()).unwrap()) {
        let key = RecordKey {
            owner: id.clone(),
            name: "record".into(),
        };
        transaction.writes.push((key, exist.then(Bytes::new)));
        transaction.accounts.push(if exist {
            let account = Account {
                id,
                tenant: String::new(),
                display_name: String::new(),
                email: None,
                created: now(),
                is_suspended: false,
                is_account_root: false,
            };
            AccountMutation::Put {
                account,
                is_new: true,
            }
        } else {
            AccountMutation::Delete { id }
        });
    }
    accounts.commit(transaction).await.unwrap()
}

fn root_leader(cluster: &Cluster) -> &Running {
    let leads = |node: &&Running| node.meta.status().unwrap()[0].state == "leader";
    cluster.nodes.iter().find(leads).unwrap()
}

/// Whether a barrier is reached within the second that the leader waits, and so without the expiry of a lease.
async fn is_reached(leader: &Running) -> bool {
    let reply = leader
        .client()
        .identity_barrier(IdentityBarrierRequest {})
        .await;
    reply.is_ok_and(|reply| reply.get_ref().is_reached)
}

fn outdated_lease() -> IdentityLease {
    IdentityLease {
        id: 7,
        published: Some((&IdentityVersion::default()).into()),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn barrier_wakes_running_followers_and_waits_for_no_others() {
    let (cluster, accounts) = start(Some(Frontiers::default())).await;
    let tasks = Tasks::on(tokio::runtime::Handle::current());
    let running = [follower(&cluster), follower(&cluster)];
    let passive = follower(&cluster);
    for follower in &running {
        follower.watch(&tasks);
        follower.current().await.unwrap();
    }
    let begun = Stopwatch::start();
    for number in 0..20 {
        let version = set(&accounts, number..number + 1, true).await;
        assert!(is_reached(root_leader(&cluster)).await);
        for follower in running.iter().chain([&passive]) {
            assert_eq!(follower.current().await.unwrap().version, version);
        }
    }
    assert!(begun.elapsed() < Duration::from_secs(10), "only polling");

    assert!(tasks.stop_and_join(TIMEOUT).await);
    assert!(running[0].fresh().is_none());
    set(&accounts, 0..1, false).await;
    assert!(is_reached(root_leader(&cluster)).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn barrier_outlasts_the_lease_of_a_silent_holder_also_under_a_new_leader() {
    let (mut cluster, accounts) = start(None).await;
    accounts.barrier().await;
    for changes_leader in [false, true] {
        let leader = root_leader(&cluster);
        let leased = Stopwatch::start();
        leader
            .client()
            .lease_identities(outdated_lease())
            .await
            .unwrap();
        if changes_leader {
            let id = leader.id;
            cluster.take(id).stop().await;
        }
        accounts.barrier().await;
        assert!(leased.elapsed() >= LEASE_TIMEOUT, "{changes_leader}");
    }
    let is_quick = async || is_reached(root_leader(&cluster)).await;
    eventually("the leader reports barriers", is_quick).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_a_majority_grants_no_lease_and_reports_no_barrier() {
    let (mut cluster, accounts) = start(None).await;
    accounts.barrier().await;
    let leader = cluster.take(root_leader(&cluster).id);
    cluster.nodes.clear();
    assert!(!is_reached(&leader).await);
    assert!(
        leader
            .client()
            .lease_identities(outdated_lease())
            .await
            .is_err()
    );
    let begun = Stopwatch::start();
    accounts.barrier().await;
    assert!((LEASE_TIMEOUT..TIMEOUT).contains(&begun.elapsed()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn storage_node_cannot_take_or_acknowledge_a_lease() {
    let (cluster, _) = start(None).await;
    let mut client =
        meta_client::MetaClient::with_interceptor(cluster.net.channel(1), caller(Role::Storage));
    for status in [
        client.lease_identities(outdated_lease()).await.err(),
        client
            .watch_identities(WatchIdentitiesRequest::default())
            .await
            .err(),
        client
            .identity_barrier(IdentityBarrierRequest {})
            .await
            .err(),
    ] {
        assert_eq!(status.unwrap().code(), Code::FailedPrecondition);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_reads_only_the_changes_of_10_000_accounts_unless_it_has_missed_some() {
    let (cluster, accounts) = start(Some(Frontiers::default())).await;
    let batches = || (0..10).map(|batch| batch * 1_000..(batch + 1) * 1_000);
    for batch in batches() {
        set(&accounts, batch, true).await;
    }
    let follower = follower(&cluster);
    let changing = async {
        for number in 0..20 {
            set(&accounts, number..number + 1, false).await;
        }
    };
    tokio::join!(follower.latest(), changing).0.unwrap();

    let labels = [("service", "meta"), ("method", "Query")];
    let queries = root_leader(&cluster)
        .metrics
        .counter("cairn_rpc_requests_total", &labels);
    set(&accounts, 0..20, true).await;
    let before = queries.get();
    assert_eq!(
        follower.latest().await.unwrap().accounts.len() as u64,
        DELETIONS_KEPT
    );
    assert!(queries.get() - before < 5, "all accounts take 20 queries");

    for batch in batches() {
        set(&accounts, batch, false).await;
    }
    set(&accounts, 50..60, true).await;
    let version = set(&accounts, 50..57, false).await;
    let snapshot = follower.latest().await.unwrap();
    assert_eq!((snapshot.version, snapshot.records.len()), (version, 3));
}
