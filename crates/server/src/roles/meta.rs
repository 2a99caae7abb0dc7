//! `cairn meta`: a metadata node.

mod leaving;
mod opening;

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use cairn_admin::status::Readiness;
use cairn_client::{MetaClient, MutateError, TopologyCache};
use cairn_config::Config;
use cairn_meta::{ClusterIdentity, Dial, GenesisError, Meta, MetaConfig, bootstrap};
use cairn_process::backup::Backup;
use cairn_process::clients::Clients;
use cairn_process::clients::attempts::Attempts;
use cairn_process::nodes::settings::meta_resources;
use cairn_process::system::open_files::{self, ReservedFiles};
use cairn_process::system::signals::Signals;
use cairn_process::system::{shutdown, sockets};
use cairn_rpc::identity::{CallerCheck, CallerIdentity, ClusterCell, RAFT_CALLERS, Role};
use cairn_rpc::socket::{Dialer, Incoming};
use cairn_rpc::status::is_misdirected;
use cairn_runtime::{RwLock, Tasks, random};
use cairn_types::cluster::MetaNode;
use cairn_types::id::{ClusterId, NodeId};
use cairn_types::namespace::{Refusal, RootMutation, RootQuery, RootView};
use cairn_workers::{CallRecoder, IsResponsible, Planner};
use tonic::Code;
use tonic::service::interceptor::InterceptedService;

use super::discovery::{self, DiscoveredCluster, MemberResponse};
use super::members::MemberFiles;
use super::stopping::{Neighborhood, Neighbors, TurnsService, Work};
use super::{Process, registration, reporting, unless_stopped};

/// Interval at which genesis is proposed to the leader of the root group.
const PROPOSE_INTERVAL: Duration = Duration::from_secs(1);

/// Addresses of the metadata nodes, as registered in the root group or discovered through `cluster.members`.
/// Clones share them.
type Addresses = Arc<RwLock<HashMap<NodeId, String>>>;

/// Metadata node that is joining or creating its cluster.
struct JoiningNode<'a> {
    process: &'a Process,
    dialer: &'a Dialer,
    meta: &'a Meta,
    addresses: &'a Addresses,
}

/// Runs the metadata node until a stop signal or a fatal failure.
pub(super) async fn serve(process: Process, signals: &mut Signals) -> Result<()> {
    let context = &process.context;
    open_files::raise_for(ReservedFiles {
        replicas: 1,
        ..ReservedFiles::default()
    })?;
    let services = context.tasks.child();
    let clients = context.tasks.child();
    let dialer = process.transport.dialer();
    let (address, incoming) = process.transport.listen(&process.config).await?;
    let addresses = Addresses::default();
    let master_keys = process.secrets.ring();
    let elsewhere = process.remotes.places.backup();
    let backup = Backup::new(&process.config.backup, elsewhere, master_keys.is_some());
    let meta_config = MetaConfig {
        backup: backup.config.clone(),
        ..meta_config(&process.config, dial(&addresses, &dialer))
    };
    let opening = Box::pin(opening::open(&process, meta_config, &dialer, &services));
    let Some(meta) = unless_stopped(signals, opening).await?.map(Arc::new) else {
        return Ok(());
    };
    let turns = serve_grpc(&meta, incoming, &process, &services);
    tracing::info!(%address, node = %meta.node(), "the metadata node is listening");
    let joining = join(&process, &dialer, &meta, &addresses, turns, &clients);
    let serving = async {
        if let Some(joined) = unless_stopped(signals, joining).await? {
            backup.connect(&joined, master_keys, &clients);
            meta.keep_backup();
            let signal = signals.stop_requested().await?;
            tracing::info!(signal, "stopping");
        }
        anyhow::Ok(())
    };
    let ended = tokio::select! {
        served = serving => served,
        failure = meta.failed() => Err(opening::describe_failure(&process, &failure)),
    };
    process.readiness.set(|| Readiness::NotReady("stopping"));
    shutdown::stop(&clients).await;
    match ended {
        // During the shutdown, other nodes take over as leaders and pending requests still get their
        // responses.
        Ok(()) => meta.shutdown().await,
        Err(_) => meta.close().await,
    }
    shutdown::stop(&services).await;
    ended
}

/// Joins or creates the cluster, registers the node, and starts its background tasks.
async fn join(
    process: &Process,
    dialer: &Dialer,
    meta: &Arc<Meta>,
    addresses: &Addresses,
    (turns, served_cluster): (TurnsService, ClusterCell),
    tasks: &Tasks,
) -> Result<Clients> {
    process.readiness.set(|| Readiness::NotReady("no-cluster"));
    let files = MemberFiles::in_database(&process.config.meta.directory);
    if let Some(joined) = meta.cluster_identity() {
        process.members.recall(&files, Some(joined.id)).await;
    }
    let joining = JoiningNode::new(process, dialer, meta, addresses);
    let discovered = joining.join_cluster().await?;
    let cluster = *served_cluster.get_or_init(|| discovered.identity.id);
    process
        .readiness
        .set(|| Readiness::NotReady("not-registered-yet"));
    let caller = CallerIdentity::new(cluster, meta.node(), Role::Meta);
    let client = process.meta_client(caller.clone(), dialer, &discovered)?;
    let rediscovered = addresses.clone();
    process.start_rediscovery(&client, cluster, dialer, tasks, move |nodes| {
        rediscovered.write().extend(nodes.iter().cloned());
    });
    reporting::start(process, super::Role::Meta, &client, tasks).await?;
    let members = process.config.members()?;
    let registering = async {
        registration::register_meta(&client, dialer, own_row(process, meta.node())).await?;
        let clients = process
            .clients(client.clone(), caller.clone(), dialer, tasks)
            .await;
        let name = &process.config.node.name;
        if members.iter().any(|member| member.name == *name) {
            become_voter(&clients, meta.node()).await?;
        }
        anyhow::Ok(clients)
    };
    let registered = registering.await;
    if registered.is_err() {
        leaving::leave_groups(meta, &client).await?;
    }
    let clients = registered?;
    follow_topology(addresses, &clients.topology, tasks);
    process.remember_members(files, &clients.topology, tasks);
    meta.keep_members();
    let responsible = Arc::downgrade(meta);
    let is_responsible: IsResponsible = Arc::new(move |group| {
        let meta = responsible.upgrade();
        meta.is_some_and(|meta| meta.leads(group))
    });
    start_workers(process, &clients, meta, is_responsible, tasks)?;
    let services = process.services(cluster, &clients, None);
    let admin = process.start_admin(super::Role::Meta, &services, tasks);
    process.console.open(admin);
    turns.set_in_service();
    let voters = Neighborhood::Voters(clients.meta.clone());
    let neighbors = Neighbors::new(
        meta.node(),
        voters,
        clients.topology.clone(),
        dialer.clone(),
        caller,
        turns,
    );
    let preparing = process
        .stop
        .run(Work::Meta(Arc::clone(meta)), Some(neighbors));
    tasks.spawn_essential("prepare stop", preparing);
    process.readiness.set(readiness(meta));
    Ok(clients)
}

/// Creates the readiness probe of a node that has joined its cluster.
fn readiness(meta: &Arc<Meta>) -> impl Fn() -> Readiness + use<> {
    let meta = Arc::downgrade(meta);
    move || match meta.upgrade() {
        Some(meta) if meta.is_ready() => Readiness::Ready,
        Some(_) => Readiness::NotReady("no-metadata-leader"),
        None => Readiness::NotReady("stopping"),
    }
}

/// Starts all background work that follows the leaderships of this node.
fn start_workers(
    process: &Process,
    clients: &Clients,
    meta: &Arc<Meta>,
    is_responsible: IsResponsible,
    tasks: &Tasks,
) -> Result<()> {
    let config = &process.config;
    let planner = Planner {
        is_responsible: Arc::clone(&is_responsible),
        meta: clients.meta.clone(),
        topology: clients.topology.clone(),
        shards: clients.shards.clone(),
        profile: config.pool_profile()?,
        cell_len: config.pool.cell_len_bytes,
    };
    tasks.spawn_essential("planner", planner.run());
    let recoder = clients.recoder(clients.conversion_engine(config, tasks)?);
    let serving = recoder.clone();
    meta.serve_recoding(
        Box::new(move |extent, class, only, epoch| {
            serving.clone().serve(extent, class, only, epoch)
        }),
        tasks,
    );
    let caller = Arc::downgrade(meta);
    let call: CallRecoder =
        Arc::new(
            move |peer, extent, class, only, epoch| match caller.upgrade() {
                Some(meta) => meta.recode_on(peer, extent, class, only, epoch),
                None => Box::pin(async { Err("the node is closed".to_owned()) }),
            },
        );
    let recoder = recoder.with_peers(meta.node(), call);
    clients.start_workers(config, recoder, &process.remotes, is_responsible, tasks);
    Ok(())
}

/// Records that a registered node is to be a voter. It gets its vote in each group once it has caught up. Waits
/// indefinitely for the root group.
async fn become_voter(clients: &Clients, node: NodeId) -> Result<()> {
    let layout = clients.topology.current();
    let mut rows = layout.topology().meta_nodes.iter();
    if rows.any(|row| row.id == node && row.is_voter) {
        return Ok(());
    }
    tracing::info!("becoming a voter, because cluster.members lists this node");
    let mut attempts = Attempts::default();
    loop {
        let change = RootMutation::SetMetaVoter {
            node,
            is_voter: true,
        };
        match clients.meta.mutate_root(change).await {
            Ok(_) => return Ok(()),
            Err(MutateError::Refused(refusal @ Refusal::TopologyConflict { .. })) => {
                bail!("the cluster rejects this node as a voter: {refusal}")
            }
            Err(error) => tracing::warn!(%error, "failed to become a voter; retrying"),
        }
        attempts.wait().await;
    }
}

impl<'a> JoiningNode<'a> {
    fn new(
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
    async fn join_cluster(&self) -> Result<DiscoveredCluster> {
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
                 correct cluster.members or meta.directory",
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
                if self.is_first() {
                    // The groups have logs, but that does not prove that genesis is committed: this node may
                    // have been stopped before the commit.
                    self.join_or_finish(cluster, responses).await
                } else {
                    Ok(Some(cluster))
                }
            }
            // If genesis is committed, this node is registered and will receive the logs.
            (Some(_), Some(existing)) => self.join_or_finish(existing, responses).await,
            (_, None) if self.is_first() && missing(responses).next().is_none() => {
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
            Some(false) if self.is_first() && missing(responses).next().is_none() => {
                Box::pin(self.create(responses)).await
            }
            Some(false) | None => Ok(None),
        }
    }

    /// Creates the cluster, or continues an interrupted creation. Returns `None` if a member became
    /// unavailable. The next attempt then continues the creation.
    async fn create(&self, responses: &[MemberResponse]) -> Result<Option<DiscoveredCluster>> {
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

    /// Whether this node is the first configured member, the only one that creates the cluster.
    fn is_first(&self) -> bool {
        let members = self.process.config.members().unwrap_or_default();
        let first = members.first();
        first.is_some_and(|first| first.name == self.process.config.node.name)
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

/// Returns the names of the members that did not respond.
fn missing(responses: &[MemberResponse]) -> impl Iterator<Item = &str> {
    responses
        .iter()
        .filter(|response| response.identity.is_none())
        .map(|response| response.member.name.as_str())
}

fn own_row(process: &Process, node: NodeId) -> MetaNode {
    let config = &process.config;
    MetaNode {
        id: node,
        name: config.node.name.clone(),
        address: config.node.advertised(),
        admin_address: process.admin_address(),
        incarnation: process.incarnation,
        is_voter: true,
    }
}

fn meta_config(config: &Config, dial: Dial) -> MetaConfig {
    let mut meta_config = MetaConfig::new(&config.meta.directory);
    meta_config.name.clone_from(&config.node.name);
    meta_config.data_groups = config.meta.data_groups;
    meta_config.snapshot_entries = config.meta.snapshot_entries;
    meta_config.resources = meta_resources(config, cairn_runtime::process::memory_bytes() / 4, 1);
    meta_config.log_bytes = config.meta.log_bytes;
    meta_config.set_election_timeout(Duration::from_millis(config.meta.election_timeout_ms));
    meta_config.scrub_period = config.meta.scrub_period.get();
    meta_config.dial = dial;
    meta_config
}

/// Connects to a node at its registered or discovered address, or else at its address in the group's
/// membership.
fn dial(addresses: &Addresses, dialer: &Dialer) -> Dial {
    let addresses = addresses.clone();
    let dialer = dialer.clone();
    Arc::new(move |node, listed| {
        let address = addresses.read().get(&node).cloned();
        dialer.connect_node(Role::Meta, node, address.as_deref().unwrap_or(listed))
    })
}

/// Starts updating the addresses from the topology.
fn follow_topology(addresses: &Addresses, topology: &TopologyCache, tasks: &Tasks) {
    let addresses = addresses.clone();
    let topology = topology.clone();
    tasks.spawn_essential("follow addresses", async move {
        let mut last_epoch = None;
        loop {
            let layout = topology.current();
            let epoch = layout.topology().epoch;
            // An unchanged topology must not overwrite addresses that were rediscovered since.
            if last_epoch.replace(epoch) != Some(epoch) {
                let nodes = layout.topology().meta_nodes.iter();
                *addresses.write() = nodes.map(|node| (node.id, node.address.clone())).collect();
            }
            tokio::time::sleep(registration::TOPOLOGY_CHECK_INTERVAL).await;
        }
    });
}

/// Serves all services of the node on one listener. The metadata service and the Raft service still get their
/// own connections from peers and clients. Returns the service for turns to stop, which rejects all calls until
/// the returned cell contains the cluster.
fn serve_grpc(
    meta: &Arc<Meta>,
    incoming: Incoming,
    process: &Process,
    tasks: &Tasks,
) -> (TurnsService, ClusterCell) {
    let turns = TurnsService::new(&process.stop);
    let cluster = ClusterCell::default();
    let neighbor_check =
        CallerCheck::for_joining_node(Arc::clone(&cluster), meta.node(), RAFT_CALLERS);
    let (metadata, replication) = meta.services();
    let router = cairn_rpc::server::builder(&process.context.metrics)
        .add_service(InterceptedService::new(metadata, turns.gateway_watch()))
        .add_service(replication)
        .add_service(meta.reports_service())
        .add_service(InterceptedService::new(turns.server(), neighbor_check));
    sockets::spawn_service(
        "meta service",
        tasks,
        cairn_rpc::server::serve(router, incoming),
    );
    (turns, cluster)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::path::Path;

    use cairn_admin::listener::AdminListener;
    use cairn_rpc::socket::listen;
    use cairn_runtime::{Metrics, SystemClock};
    use futures::future::{join_all, try_join_all};

    use super::super::{KnownMembers, SharedProbe, Stop, Transport};
    use super::*;
    use cairn_config::{Aliases, Environment, RootKeys};
    use cairn_process::context::ProcessContext;
    use cairn_process::keys::master_key::Secrets;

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
            let checks = cairn_admin::SelfChecks::default();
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
                remotes: cairn_process::clients::remotes::Remotes::default(),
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
