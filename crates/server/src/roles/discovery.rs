//! Cluster discovery. A starting process has only the addresses of its known members, and queries them for
//! the cluster's identity and its current metadata nodes.

use std::convert::Infallible;
use std::error::Error;
use std::time::Duration;

use anyhow::{Result, bail};
use cairn_cluster_client::MetaClient;
use cairn_config::Member;
use cairn_meta::ClusterIdentity;
use cairn_meta::bootstrap::{self, Identity};
use cairn_rpc::channel::Channel;
use cairn_rpc::identity::Role;
use cairn_rpc::socket::Dialer;
use cairn_rpc::tls::NodeName;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_startup::clients::attempts::Attempts;
use cairn_types::id::{ClusterId, GroupId, NodeId};
use cairn_types::namespace::OlderPeer;
use futures::future::join_all;

use super::members::KnownMembers;

/// Reason to disregard a member that has missed a restore.
pub(super) const BEFORE_RESTORE: &str = "its metadata is from before the last restore";

/// Timeout for a metadata node to identify itself.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(1);

/// Time without a response from the root group, or from all groups, after which rediscovery starts. It is
/// longer than an election takes.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(2);

/// Number of consecutive rounds of rediscovery before each warning.
const ROUNDS_PER_WARNING: u64 = 30;

/// Interval at which rediscovery checks for missing responses.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Existing cluster, as reported by its metadata nodes.
#[derive(Debug, Clone)]
pub(super) struct DiscoveredCluster {
    pub(super) identity: ClusterIdentity,
    /// Metadata nodes that responded, and the members that they reported, with their addresses.
    pub(super) nodes: Vec<(NodeId, String)>,
}

/// Response of one configured member to a request for its identity.
pub(super) struct MemberResponse {
    pub(super) member: Member,
    pub(super) channel: Channel,
    /// `None` if the member did not respond.
    pub(super) identity: Option<Identity>,
    /// Reason why the member did not respond.
    pub(super) failure: Option<String>,
}

/// Task that finds the metadata nodes again when they stop responding. It tries the host names in
/// `cluster.members`, which may resolve to new addresses by now. This is needed if all metadata nodes have
/// moved, because they can register their new addresses only after they have found each other.
///
/// It also finds a leader of the root group that this process has not seen join. The topology would have its address,
/// but only that leader serves the topology.
pub(super) struct Rediscovery {
    pub(super) cluster: ClusterId,
    pub(super) members: KnownMembers,
    pub(super) dialer: Dialer,
    pub(super) client: MetaClient,
}

/// Queries all members until one of them belongs to an existing cluster.
pub(super) async fn find_cluster(
    members: &KnownMembers,
    dialer: &Dialer,
) -> Result<DiscoveredCluster> {
    let mut attempts = Attempts::default();
    loop {
        let responses = members.identify(dialer, None).await?;
        if let Some(cluster) = existing_cluster(&responses)? {
            return Ok(cluster);
        }
        if attempts.should_warn() {
            let answering = responses
                .iter()
                .filter(|response| response.identity.is_some())
                .count();
            tracing::warn!(
                answering,
                members = responses.len(),
                causes = failures(&responses),
                "waiting for the metadata nodes in cluster.members: start them, or correct that setting if they were replaced"
            );
        }
        attempts.wait().await;
    }
}

/// Returns the addresses of the responding members that belong to `cluster`.
pub(super) fn addresses(responses: &[MemberResponse], cluster: ClusterId) -> Vec<(NodeId, String)> {
    let in_cluster = responses.iter().filter_map(|response| {
        let identity = response.identity.as_ref()?;
        let is_member = identity.cluster?.id == cluster;
        is_member.then(|| (identity.node, response.member.address.clone()))
    });
    in_cluster.collect()
}

/// Requests the identities of all members concurrently.
pub(super) async fn identify_members(
    members: impl Iterator<Item = Member>,
    dialer: &Dialer,
) -> Result<Vec<MemberResponse>> {
    let mut requests = Vec::new();
    for member in members {
        let channel = dialer.connect_named(Role::Meta, &member.name, &member.address)?;
        requests.push(async move {
            let identity = identify(channel.clone()).await;
            MemberResponse {
                member,
                channel,
                failure: identity.as_ref().err().cloned(),
                identity: identity.ok(),
            }
        });
    }
    let mut responses = join_all(requests).await;
    let clusters = responses
        .iter()
        .filter_map(|one| one.identity.as_ref()?.cluster);
    for cluster in clusters.collect::<Vec<_>>() {
        let restored_ms = last_restore_ms(&responses, cluster.id);
        disregard_before_restore(&mut responses, cluster.id, restored_ms);
    }
    let names = responses.iter().filter_map(|response| {
        let role = Role::Meta;
        let name = response.member.name.clone();
        Some((response.identity.as_ref()?.node, NodeName { role, name }))
    });
    dialer.learn_names(&names.collect::<Vec<_>>());
    Ok(responses)
}

/// Returns the time of the last restore that a member of `cluster` reports; 0 if none does.
pub(super) fn last_restore_ms(responses: &[MemberResponse], cluster: ClusterId) -> u64 {
    let identities = responses.iter().filter_map(|one| one.identity.as_ref());
    let members = identities.filter(|one| one.cluster.is_some_and(|own| own.id == cluster));
    members.map(|member| member.restored_ms).max().unwrap_or(0)
}

/// Treats the members of `cluster` whose metadata is from before a restore as if they had not responded.
pub(super) fn disregard_before_restore(
    responses: &mut [MemberResponse],
    cluster: ClusterId,
    restored_ms: u64,
) {
    let is_outdated = |identity: &Identity| {
        let is_member = identity.cluster.is_some_and(|own| own.id == cluster);
        is_member && identity.is_initialized && identity.restored_ms < restored_ms
    };
    for response in responses {
        if response.identity.as_ref().is_some_and(is_outdated) {
            response.disregard(BEFORE_RESTORE);
        }
    }
}

/// Describes why members did not respond, on one line.
pub(super) fn failures(responses: &[MemberResponse]) -> String {
    let failures = responses.iter().filter_map(|response| {
        let Member { name, address } = &response.member;
        Some(format!(
            "{name} at {address}: {}",
            response.failure.as_ref()?
        ))
    });
    failures.collect::<Vec<_>>().join("; ")
}

/// Requests the identity of a metadata node. The error is the reason why the node did not respond.
pub(super) async fn identify(channel: Channel) -> Result<Identity, String> {
    let identified = tokio::time::timeout(IDENTIFY_TIMEOUT, bootstrap::identify(channel)).await;
    let identified = identified.map_err(|_| "no response in time".to_owned())?;
    identified.map_err(|status| {
        // The outer errors only repeat that the transport has failed.
        let causes = std::iter::successors(status.source(), |&cause| cause.source());
        let innermost = causes.last();
        innermost.map_or_else(|| status.message().to_owned(), ToString::to_string)
    })
}

/// Returns the cluster of the responding members, if it has been created. Fails if one runs a release that is too old.
pub(super) fn existing_cluster(responses: &[MemberResponse]) -> Result<Option<DiscoveredCluster>> {
    let mut discovered: Option<DiscoveredCluster> = None;
    for response in responses {
        let Some(identity) = &response.identity else {
            continue;
        };
        let (true, Some(cluster)) = (identity.is_initialized, identity.cluster) else {
            continue;
        };
        OlderPeer::check(
            Role::Meta.name(),
            &response.member.name,
            identity.apply_version,
        )?;
        let discovered = discovered.get_or_insert_with(|| DiscoveredCluster {
            identity: cluster,
            nodes: Vec::new(),
        });
        if discovered.identity.id != cluster.id {
            bail!(
                "cluster.members lists nodes of two clusters: {} belongs to {}, others to {}. After a restore, empty the \
                 directories of all metadata nodes except the restored one",
                response.member.address,
                cluster.id,
                discovered.identity.id
            );
        }
        discovered.add([(identity.node, response.member.address.clone())]);
    }
    // `add` keeps the first address of each node. So the addresses that other nodes report are added last,
    // after those at which the nodes themselves responded.
    if let Some(discovered) = &mut discovered {
        let identities = responses.iter().filter_map(|one| one.identity.as_ref());
        let initialized = identities.filter(|identity| identity.is_initialized);
        discovered.add(initialized.flat_map(|identity| identity.members.clone()));
    }
    Ok(discovered)
}

impl MemberResponse {
    /// Treats the member as if it had not responded.
    pub(super) fn disregard(&mut self, reason: &str) {
        self.identity = None;
        self.failure = Some(reason.to_owned());
    }
}

impl Rediscovery {
    /// Runs forever. Passes new addresses to the client and to `on_found`.
    pub(super) async fn run(self, on_found: impl Fn(&[(NodeId, String)]) + Send) -> Infallible {
        // Nodes from before a restore must not be taken for the cluster while the restored ones are silent.
        let first = self.members.identify(&self.dialer, None).await;
        let restored_ms = first.map_or(0, |first| last_restore_ms(&first, self.cluster));
        let rounds: u64 = 0;
        let job = Job::new(
            "seek metadata nodes",
            Interval::Beat(CHECK_INTERVAL),
            NoGroups,
            DiskNeed::None,
        )
        .with_warning("failed to connect to the cluster members");
        let state = (self, on_found, restored_ms, rounds);
        job.repeat(state, |(seeker, on_found, restored_ms, rounds), _| {
            Box::pin(async move {
                if seeker.unknown_leader().is_none()
                    && seeker.client.unanswered_for() < SILENCE_TIMEOUT
                {
                    *rounds = 0;
                    return Ok(Outcome::StandBy);
                }
                *rounds += 1;
                let mut responses = seeker.members.identify(&seeker.dialer, None).await?;
                *restored_ms = last_restore_ms(&responses, seeker.cluster).max(*restored_ms);
                disregard_before_restore(&mut responses, seeker.cluster, *restored_ms);
                let nodes = addresses(&responses, seeker.cluster);
                if nodes.is_empty() && rounds.is_multiple_of(ROUNDS_PER_WARNING) {
                    tracing::warn!(
                        causes = failures(&responses),
                        "no metadata node responds: if all were replaced, correct cluster.members and restart"
                    );
                }
                seeker.client.update_addresses(&nodes);
                on_found(&nodes);
                seeker.add_unknown_leader(&responses);

                Ok(Outcome::Done)
            })
        })
        .await;
        unreachable!("the job never finishes")
    }

    /// Returns the node that followers name as the leader of the root group, if the client has no address for it.
    fn unknown_leader(&self) -> Option<NodeId> {
        let leader = self.client.leader(GroupId::ROOT);
        leader.filter(|leader| !self.client.nodes().contains(leader))
    }

    fn add_unknown_leader(&self, responses: &[MemberResponse]) {
        let Some(node) = self.unknown_leader() else {
            return;
        };
        let reported = (responses.iter().filter_map(|one| one.identity.as_ref()))
            .filter(|one| one.cluster.is_some_and(|own| own.id == self.cluster))
            .flat_map(|one| &one.members)
            .find(|(id, _)| *id == node);
        self.client.update_addresses(reported.cloned().as_slice());
    }
}

impl DiscoveredCluster {
    /// Adds a metadata node, or replaces its address.
    pub(super) fn set_address(&mut self, node: NodeId, address: String) {
        self.nodes.retain(|(known, _)| *known != node);
        self.nodes.push((node, address));
    }

    /// Adds metadata nodes that are not in the list yet.
    pub(super) fn add(&mut self, nodes: impl IntoIterator<Item = (NodeId, String)>) {
        for (node, address) in nodes {
            if !self.nodes.iter().any(|(known, _)| *known == node) {
                self.nodes.push((node, address));
            }
        }
    }
}
