//! Feature gate: activates newer apply rules once every process of the cluster supports them.
//!
//! A metadata node stops at a command with an apply version that it does not implement, and a gateway cannot
//! read all that newer versions store. The leader of the root group therefore activates a version only when
//! all metadata nodes, all registered storage nodes and all gateways that have called lately support it.
//!
//! Gateways are not registered, so their absence from the table of processes proves something only after a
//! while. That time begins when all nodes are reachable and upgraded, because a gateway is as silent during
//! an outage of the network as after its stop.

mod holdouts;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, JobResult, NoGroups, Outcome};
use cairn_types::cluster::Topology;
use cairn_types::id::{GroupId, NodeId};
use cairn_types::namespace::{
    APPLY_VERSION, Mutation, Query, RootMutation, RootQuery, RootView, View,
};
use futures::future::join_all;

use crate::group::Group;
use crate::node::Node;
use crate::service::processes::{SILENCE_TIMEOUT, Streak};

/// Time between two attempts to activate newer rules.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(500);

/// Time between two checks for the rules of a later release, once those of this release are active.
const ACTIVE_INTERVAL: Duration = Duration::from_secs(2);

/// Age in milliseconds up to which a cluster counts as new.
const NEW_CLUSTER_AGE_MS: u64 = 60_000;

/// Maximum number of reasons that are logged and reported.
const REASONS_MAX: usize = 20;

/// State of the feature gate on one node.
#[derive(Default)]
pub(crate) struct Gate {
    /// Storage nodes that the gate does not wait for, at the request of an operator.
    skipped: BTreeSet<NodeId>,
    /// Time for which all metadata and storage nodes have supported the next version.
    nodes_ready: Streak,
    waiting_for: Vec<String>,
}

impl Gate {
    /// Returns the reasons why the last attempt did not activate the next version, one line each.
    pub(crate) fn waiting_for(&self) -> Vec<String> {
        self.waiting_for.clone()
    }
}

/// Retries `activate` until the rules of this release are active. Reports a fatal failure if the cluster
/// activates rules that this release lacks. Runs until then.
pub(crate) async fn run(node: Arc<Node>) {
    let job = Job::new(
        "activate the metadata format",
        Interval::Beat(ACTIVE_INTERVAL),
        NoGroups,
        DiskNeed::None,
    )
    .first_after(interval(&node));
    job.repeat(&node, |node, run| {
        Box::pin(async move {
            let activated = activate(node).await;
            if node.activated_version() > APPLY_VERSION {
                return Ok(Outcome::Finished);
            }
            run.wait_next(interval(node));
            activated
        })
    })
    .await;
    node.failure().report(format!(
        "the cluster uses metadata format {}, but this release supports only formats up to {APPLY_VERSION}: run a newer \
         release",
        node.activated_version()
    ));
}

/// Returns the wait before the next attempt or check.
fn interval(node: &Node) -> Interval {
    if node.activated_version() > APPLY_VERSION {
        Interval::NONE
    } else if node.apply_version() < APPLY_VERSION {
        Interval::Pause(ATTEMPT_INTERVAL)
    } else {
        Interval::Beat(ACTIVE_INTERVAL)
    }
}

/// Activates as many versions as all processes support, and logs what holds back the next one. Does nothing
/// unless this node leads the root group. The call can be repeated.
pub(crate) async fn activate(node: &Node) -> JobResult {
    let mut result = Ok(Outcome::Done);
    let mut waiting_for = Vec::new();
    for version in node.apply_version() + 1..=APPLY_VERSION {
        let (Some(root), Some(term)) = (node.root(), node.term_as_root_leader()) else {
            break;
        };
        // Before genesis, there is no topology.
        let Some(topology) = topology(&root) else {
            break;
        };
        waiting_for = reasons_to_wait(node, &topology, version, term).await;
        if !waiting_for.is_empty() {
            break;
        }
        match propose(node, &root, version).await {
            Ok(()) if version == APPLY_VERSION || !is_new_cluster(node) => {
                tracing::info!(version, "activated metadata format");
            }
            Err(failure) if node.apply_version() < version => {
                result = Err(Failure::of(format!("format {version}"), failure));
                break;
            }
            // A new store passes through all formats, which is no news. A proposal is also refused if a concurrent
            // call is ahead, which is no reason to stop.
            Ok(()) | Err(_) => {}
        }
    }
    waiting_for.truncate(REASONS_MAX);
    let mut gate = node.gate();
    if waiting_for != gate.waiting_for && !waiting_for.is_empty() {
        tracing::info!(
            reason = waiting_for.join("; "),
            "new features of this release are not active yet"
        );
    }
    gate.waiting_for = waiting_for;
    result
}

/// Stops waiting for a storage node that does not report. Returns `false` if the node is not registered.
pub(crate) fn skip_storage_node(node: &Node, storage: NodeId) -> bool {
    let topology = node.root().and_then(|root| topology(&root));
    let mut registered = topology.iter().flat_map(|topology| &topology.nodes);
    let Some(skipped) = registered.find(|known| known.id == storage) else {
        return false;
    };
    tracing::info!(
        node = skipped.name,
        "new metadata formats no longer wait for this storage node"
    );
    node.gate().skipped.insert(storage);
    true
}

/// Whether the cluster has just been created, while this node was running. No process can then have called
/// before this node listened.
pub(crate) fn is_new_cluster(node: &Node) -> bool {
    if !node.started_without_cluster() {
        return false;
    }
    match node.root().and_then(|root| read(&root, RootQuery::Cluster)) {
        Some(RootView::Cluster(Some(info))) => {
            node.clock().now().millis_since(info.created) < NEW_CLUSTER_AGE_MS
        }
        _ => false,
    }
}

/// Returns the reasons not to activate `version` now.
async fn reasons_to_wait(node: &Node, topology: &Topology, version: u32, term: u64) -> Vec<String> {
    let mut reasons = holdouts::metadata_nodes(topology, &members(node).await, version);
    // Metadata nodes are registered unless one process runs all roles.
    if topology.meta_nodes.is_empty() {
        return reasons;
    }
    let (processes, is_complete) = {
        let table = node.processes();
        (table.list(), table.is_complete())
    };
    let is_new_cluster = is_new_cluster(node);
    let mut gate = node.gate();
    let storage = &topology.nodes;
    let skipped = &gate.skipped;
    reasons.extend(holdouts::storage_nodes(
        storage, &processes, skipped, version,
    ));
    if reasons.is_empty() {
        gate.nodes_ready.extend(node.clock().monotonic(), term);
    } else {
        gate.nodes_ready.end();
    }
    reasons.extend(holdouts::gateways(&processes, version));
    let has_waited = is_complete && gate.nodes_ready.len() >= SILENCE_TIMEOUT;
    if reasons.is_empty() && !has_waited && !is_new_cluster {
        let seconds = SILENCE_TIMEOUT.as_secs();
        reasons.push(format!(
            "the cluster watches for older gateways for {seconds} s"
        ));
    }
    reasons
}

/// Returns the other voters and learners of all groups, each with the newest apply version that it supports,
/// or `None` if it does not respond. The replicas of a single server have no address, and are left out: even one whose
/// disk is away will run in this process.
async fn members(node: &Node) -> Vec<(NodeId, Option<u32>)> {
    // Maps each member to one group that it belongs to. The member's address is looked up in that group.
    let mut members: BTreeMap<NodeId, GroupId> = BTreeMap::new();
    for group in node.groups() {
        for (member, place) in group.membership().nodes() {
            if !place.addr.is_empty() {
                members.entry(NodeId::new(*member)).or_insert(group.id());
            }
        }
    }
    members.remove(&node.id());
    let versions = members.into_iter().map(|(member, group)| async move {
        let identity = node.peers().identify(group, member).await;
        (member, identity.map(|identity| identity.apply_version))
    });
    join_all(versions).await
}

/// Proposes the activation of a version, and waits until it is applied.
async fn propose(node: &Node, root: &Group, version: u32) -> Result<(), Failure> {
    let mutation = Mutation::Root(RootMutation::ActivateApplyVersion { version });
    node.propose_own(root, mutation).await??;
    Ok(())
}

fn topology(root: &Group) -> Option<Topology> {
    match read(root, RootQuery::TOPOLOGY_WITHOUT_GROUPS)? {
        RootView::Topology(topology) => topology,
        _ => None,
    }
}

/// Queries this node's tables of the root group; `None` if they cannot be read. Clients run the same queries,
/// and their failure is reported.
fn read(root: &Group, query: RootQuery) -> Option<RootView> {
    let query = Query::Root(query);
    match cairn_catalog::query(&root.tables().freeze(), GroupId::ROOT, &query) {
        Ok(Ok(View::Root(view))) => Some(view),
        _ => None,
    }
}
