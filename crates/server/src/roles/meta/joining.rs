//! Makes a metadata node a member of its cluster, and creates the cluster at the first start.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cairn_cluster_client::MetaClient;
use cairn_config::Config;
use cairn_meta::{ClusterIdentity, GenesisError, Meta, bootstrap};
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::socket::Dialer;
use cairn_rpc::status::is_misdirected;
use cairn_runtime::random;
use cairn_startup::clients::attempts::Attempts;
use cairn_startup::workers;
use cairn_types::cluster::MetaNode;
use cairn_types::id::ClusterId;
use cairn_types::namespace::{RootMutation, RootQuery, RootView};
use tonic::Code;

use super::addresses::Addresses;
use super::own_row;
use crate::roles::Process;
use crate::roles::discovery::{self, DiscoveredCluster, MemberResponse};

/// Interval at which genesis is proposed to the leader of the root group.
const PROPOSE_INTERVAL: Duration = Duration::from_secs(1);

/// Metadata node that is joining or creating its cluster.
pub(super) struct JoiningNode<'a> {
    process: &'a Process,
    dialer: &'a Dialer,
    meta: &'a Meta,
    addresses: &'a Addresses,
}

impl<'a> JoiningNode<'a> {
    pub(super) fn new(
        process: &'a Process,
        dialer: &'a Dialer,
        meta: &'a Meta,
        addresses: &'a Addresses,
    ) -> Self {
        Self {
            process,
            dialer,
            meta,
            addresses,
        }
    }

    /// Joins or creates a cluster:
    ///
    /// - If the node's label contains a cluster, the node joins this one.
    /// - Otherwise it joins the cluster of the other configured members.
    /// - If all members are available and none has a cluster, the first member creates one.
    pub(super) async fn join_cluster(&self) -> Result<DiscoveredCluster> {
        let mut attempts = Attempts::default();
        loop {
            let me = Some(self.process.config.node.name.as_str());
            let mut responses = self.process.members.identify(self.dialer, me).await?;
            if let Some(joined) = self.meta.cluster_identity() {
                self.compare_restores(joined.id, &mut responses).await?;
                // If nodes have moved, their registered addresses are outdated until the root group has a
                // leader.
                let found = discovery::addresses(&responses, joined.id);
                self.addresses.write().extend(found);
            }
            if let Some(cluster) = self.try_join(&responses).await? {
                return Ok(cluster);
            }
            if attempts.should_warn() {
                let missing: Vec<&str> = missing(&responses).collect();
                tracing::warn!(
                    ?missing,
                    causes = discovery::failures(&responses),
                    "waiting for the other metadata nodes of cluster.members"
                );
            }
            attempts.wait().await;
        }
    }

    /// Fails if the cluster was restored after this node's metadata was written, and disregards the members for
    /// which that is the case.
    async fn compare_restores(
        &self,
        cluster: ClusterId,
        responses: &mut [MemberResponse],
    ) -> Result<()> {
        // Checked first, because the tables of a node that has just joined may arrive at any moment.
        let is_initialized = self.meta.is_initialized().await;
        let Some(own_ms) = self.meta.restored_ms().filter(|_| is_initialized) else {
            return Ok(());
        };
        if discovery::last_restore_ms(responses, cluster) > own_ms {
            bail!(
                "{} holds metadata from before the cluster was restored: move its contents to a safe place, \
                 and start this node with the empty directory",
                self.process.config.meta.directory.display()
            );
        }
        discovery::disregard_before_restore(responses, cluster, own_ms);
        Ok(())
    }

    /// Takes the next possible step to join or create a cluster. Returns the cluster once this node is a
    /// member, or `None` if it has to wait for other nodes.
    async fn try_join(&self, responses: &[MemberResponse]) -> Result<Option<DiscoveredCluster>> {
        let existing = discovery::existing_cluster(responses)?;
        let joined = self.meta.cluster_identity();
        if let (Some(existing), Some(joined)) = (&existing, joined)
            && existing.identity.id != joined.id
        {
            bail!(
                "{} holds the metadata of cluster {}, but the other members belong to cluster {}: \
                 correct cluster.members or meta.directory. After a restore, empty the directories of all metadata \
                 nodes except the restored one",
                self.process.config.meta.directory.display(),
                joined.id,
                existing.identity.id
            );
        }
        match (joined, existing) {
            (None, Some(existing)) => {
                self.meta.join(existing.identity).await?;
                tracing::info!(cluster = %existing.identity.id, "joining the cluster");
                Ok(Some(existing))
            }
            (Some(identity), existing) if self.meta.is_initialized().await => {
                let cluster = self.with_self(DiscoveredCluster {
                    identity,
                    nodes: existing.map_or_else(Vec::new, |existing| existing.nodes),
                });
                if is_first(&self.process.config) {
                    // The groups have logs, but that does not prove that genesis is committed: this node may
                    // have been stopped before the commit.
                    self.join_or_finish(cluster, responses).await
                } else {
                    Ok(Some(cluster))
                }
            }
            // If genesis is committed, this node is registered and will receive the logs.
            (Some(_), Some(existing)) => self.join_or_finish(existing, responses).await,
            (_, None) if is_first(&self.process.config) && missing(responses).next().is_none() => {
                Box::pin(self.create(responses)).await
            }
            (_, None) => Ok(None),
        }
    }

    /// Returns the cluster if its genesis is committed. Otherwise continues the interrupted creation, if this
    /// is the first member.
    async fn join_or_finish(
        &self,
        cluster: DiscoveredCluster,
        responses: &[MemberResponse],
    ) -> Result<Option<DiscoveredCluster>> {
        match self.is_created(&cluster).await {
            Some(true) => Ok(Some(cluster)),
            Some(false)
                if is_first(&self.process.config) && missing(responses).next().is_none() =>
            {
                Box::pin(self.create(responses)).await
            }
            Some(false) | None => Ok(None),
        }
    }

    /// Creates the cluster, or continues an interrupted creation. Returns `None` if a member became
    /// unavailable. The next attempt then continues the creation.
    async fn create(&self, responses: &[MemberResponse]) -> Result<Option<DiscoveredCluster>> {
        ensure!(
            self.process.config.backup.restore_point.is_empty(),
            "backup.restore_point is set, so no empty cluster is created: stop all metadata nodes, empty their \
             directories, and start them again"
        );
        let mut interrupted = responses
            .iter()
            .filter_map(|response| response.identity.as_ref()?.cluster);
        let interrupted = self.meta.cluster_identity().or_else(|| interrupted.next());
        if interrupted.is_none() {
            self.process.config.check_new_region()?;
        }
        let identity = interrupted.unwrap_or_else(|| ClusterIdentity {
            id: ClusterId::new(random::u128()),
            data_groups: self.process.config.meta.data_groups,
        });
        let Some(members) = self.invite(responses, identity).await? else {
            return Ok(None);
        };
        self.meta.join(identity).await?;
        let nodes = members
            .iter()
            .map(|member| (member.id, member.address.clone()));
        let cluster = DiscoveredCluster {
            identity,
            nodes: nodes.collect(),
        };
        let region = self.process.config.s3.region.clone();
        let genesis = RootMutation::Genesis {
            cluster: identity.id,
            data_group_count: identity.data_groups,
            region: region.clone(),
            members: members.clone(),
        };
        let client = self.client(&cluster)?;
        let created = tokio::select! {
            created = self.meta.genesis_with_registration(identity.id, region, members) => created,
            never = propose(&client, genesis) => match never {},
        };
        match created {
            Ok(()) => {
                tracing::info!(cluster = %identity.id, "created the cluster");
                workers::record_new_store(client, &self.process.context.tasks);
                Ok(Some(cluster))
            }
            Err(error @ GenesisError::Timeout(_)) => {
                tracing::warn!(%error, "the cluster is not created yet; retrying");
                Ok(None)
            }
            Err(error) => Err(error).context("create the cluster"),
        }
    }

    /// Invites all members. Each member writes the cluster to its label before any member has a log. So no
    /// member can be mistaken for a new node later. Returns the members, or `None` if one of them is
    /// unavailable.
    async fn invite(
        &self,
        responses: &[MemberResponse],
        cluster: ClusterIdentity,
    ) -> Result<Option<Vec<MetaNode>>> {
        let mut members = vec![own_row(self.process, self.meta.node())];
        for response in responses {
            let Some(identity) = &response.identity else {
                continue;
            };
            let channel = response.channel.clone();
            let node = identity.node;
            let address = &response.member.address;
            match bootstrap::invite(channel, cluster, node).await {
                Ok(()) => {}
                // The member belongs to another cluster, which is fatal. An invitation that reached the wrong
                // node gets the same code, but is retried: the next attempt identifies the members again.
                Err(refused)
                    if refused.code() == Code::FailedPrecondition && !is_misdirected(&refused) =>
                {
                    bail!(
                        "{address} refuses to join the cluster: {}",
                        refused.message()
                    );
                }
                Err(error) => {
                    tracing::warn!(address, %error, "failed to invite a metadata node");
                    return Ok(None);
                }
            }
            members.push(MetaNode {
                id: node,
                name: response.member.name.clone(),
                address: address.clone(),
                admin_address: String::new(),
                incarnation: 0,
                is_voter: true,
            });
        }
        Ok(Some(members))
    }

    /// Creates a client of the cluster's metadata nodes.
    fn client(&self, cluster: &DiscoveredCluster) -> Result<MetaClient> {
        let caller = CallerIdentity::new(cluster.identity.id, self.meta.node(), Role::Meta);
        self.process.meta_client(caller, self.dialer, cluster)
    }

    /// Whether the genesis of a cluster is committed; `None` if the root group does not respond.
    async fn is_created(&self, cluster: &DiscoveredCluster) -> Option<bool> {
        let client = self.client(cluster).ok()?;
        match client.query_root(RootQuery::Cluster).await.ok()?.value {
            RootView::Cluster(info) => Some(info.is_some()),
            _ => None,
        }
    }

    /// Adds this node to the nodes of `cluster`, together with the members that its Raft log lists.
    fn with_self(&self, mut cluster: DiscoveredCluster) -> DiscoveredCluster {
        // The others report the former address of a node that has moved. If this node leads the root group, its
        // own requests would never arrive there, and it could not register the new address.
        cluster.set_address(self.meta.node(), self.process.config.node.advertised());
        cluster.add(self.meta.members());
        cluster
    }
}

/// Repeatedly proposes genesis to the leader of the root group, which may be another node. Runs until the
/// future is dropped.
async fn propose(client: &MetaClient, genesis: RootMutation) -> Infallible {
    loop {
        // If this node is the leader, it commits genesis itself within this interval.
        tokio::time::sleep(PROPOSE_INTERVAL).await;
        if let Err(error) = client.mutate_root(genesis.clone()).await {
            tracing::debug!(%error, "failed to propose genesis; retrying");
        }
    }
}

/// Whether a node is the first configured member, the only one that creates the cluster.
pub(super) fn is_first(config: &Config) -> bool {
    let members = config.members().unwrap_or_default();
    let first = members.first();
    first.is_some_and(|first| first.name == config.node.name)
}

/// Returns the names of the members that did not respond.
pub(super) fn missing(responses: &[MemberResponse]) -> impl Iterator<Item = &str> {
    responses
        .iter()
        .filter(|response| response.identity.is_none())
        .map(|response| response.member.name.as_str())
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::path::Path;
    use std::sync::Arc;

    use cairn_admin::listener::AdminListener;
    use cairn_config::{Aliases, Environment, RootKeys};
    use cairn_rpc::socket::{Incoming, listen};
    use cairn_runtime::{Metrics, SystemClock, Tasks};
    use cairn_startup::context::ProcessContext;
    use cairn_startup::keys::master_key::Secrets;
    use futures::future::{join_all, try_join_all};

    use super::*;
    use crate::roles::meta::addresses::dial;
    use crate::roles::meta::{meta_config, serve_grpc};
    use crate::roles::{KnownMembers, SharedProbe, Stop, Transport};

    /// Running metadata node that has not joined a cluster.
    struct Node {
        process: Process,
        dialer: Dialer,
        meta: Arc<Meta>,
        addresses: Addresses,
        tasks: Tasks,
    }

    impl Node {
        async fn open(config: Config, incoming: Incoming) -> Self {
            let context = ProcessContext {
                clock: SystemClock::shared(),
                metrics: Metrics::new(),
                tasks: Tasks::new(),
            };
            let role = cairn_config::Role::Meta;
            let checks = cairn_status::inspect::SelfChecks::default();
            let transport =
                Transport::load(&config, role, &context.metrics, &checks, &context.tasks)
                    .await
                    .unwrap();
            let dialer = transport.dialer();
            let addresses = Addresses::default();
            let meta_config = meta_config(&config, dial(&addresses, &dialer));
            let clock = Arc::clone(&context.clock);
            let tasks = context.tasks.child();
            let meta = Meta::open(meta_config, clock, &tasks, &context.metrics).await;
            let meta = Arc::new(meta.unwrap());
            let readiness = SharedProbe::starting();
            let stop = Stop::new(Arc::clone(&context.clock));
            let root = RootKeys::of_dev(&config, &Environment::default(), &Aliases::default());
            let process = Process {
                secrets: Secrets::configured(root.unwrap(), &config, &Environment::default())
                    .unwrap(),
                members: KnownMembers::new(config.members().unwrap()),
                checks,
                config,
                remotes: cairn_startup::clients::remotes::Remotes::default(),
                audit: cairn_request_log::AuditLog::default(),
                console: AdminListener::new(context.metrics.clone(), readiness.probe(stop.clone())),
                context,
                readiness,
                transport,
                stop,
                write_health: tokio::sync::watch::Sender::default(),
                incarnation: 1,
            };
            serve_grpc(&meta, incoming, &process, &tasks);
            Self {
                process,
                dialer,
                meta,
                addresses,
                tasks,
            }
        }

        fn joining(&self) -> JoiningNode<'_> {
            JoiningNode::new(&self.process, &self.dialer, &self.meta, &self.addresses)
        }
    }

    fn config(directory: &Path, name: &str, at: SocketAddr, members: &[String]) -> Config {
        let mut config = Config::default();
        config.meta.directory = directory.join(name);
        config.meta.data_groups = 1;
        config.node.name = name.to_owned();
        config.node.address = at.to_string();
        config.cluster.members = members.to_vec();
        config
    }

    async fn three(directory: &Path) -> Vec<Node> {
        let listening = ["m1", "m2", "m3"].map(|name| async move {
            let (at, incoming) = listen("127.0.0.1:0", &Metrics::new()).await.unwrap();
            (name, at, incoming)
        });
        let listening = join_all(listening).await;
        let members: Vec<String> = listening
            .iter()
            .map(|(name, at, _)| format!("{name}={at}"))
            .collect();
        let opening = listening.into_iter().map(|(name, at, incoming)| {
            Node::open(config(directory, name, at, &members), incoming)
        });
        join_all(opening).await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn interrupted_creation_of_a_cluster_is_finished() {
        let directory = tempfile::tempdir().unwrap();
        let nodes = three(directory.path()).await;
        let rows = nodes
            .iter()
            .map(|node| own_row(&node.process, node.meta.node()));
        let first = nodes.first().unwrap();
        let region = first.process.config.s3.region.clone();
        let creating =
            first
                .meta
                .genesis_with_registration(ClusterId::new(7), region, rows.collect());
        let has_logs = async {
            while !first.meta.is_initialized().await {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        // The others have not joined, so they do not vote, and genesis cannot be committed.
        tokio::select! {
            created = creating => panic!("{created:?}"),
            () = has_logs => {}
        }

        let joining: Vec<_> = nodes.iter().map(Node::joining).collect();
        let all = try_join_all(joining.iter().map(JoiningNode::join_cluster));
        let joined = tokio::time::timeout(Duration::from_mins(1), all).await;
        let clusters = joined.expect("the cluster is created in time").unwrap();
        for (node, cluster) in joining.iter().zip(&clusters) {
            assert_eq!(cluster.identity.id, ClusterId::new(7));
            assert_eq!(node.is_created(cluster).await, Some(true));
        }
        for node in &nodes {
            node.meta.close().await;
            assert!(node.tasks.stop_and_join(Duration::from_secs(10)).await);
        }
    }
}
