//! `cairn storage`: a storage node with its disks.

mod directories;
mod own_disks;
mod shared_disks;
mod volumes;

use std::sync::Arc;
use std::time::Duration;

use self::directories::{DirectoryContents, RegisteredDisks};
use anyhow::{Context, Result, bail};
use cairn_admin_api::status::{NotReadyReason, Readiness};
use cairn_cluster_client::{Peers, ShardClient, TopologyCache};
use cairn_config::Member;
use cairn_rpc::identity::{
    COMPUTE_CALLERS, CallerCheck, CallerIdentity, REPAIR_CALLERS, Role, STORAGE_CALLERS,
};
use cairn_rpc::socket::{Dialer, Incoming};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{LowPriorityPool, Tasks, random, threads};
use cairn_startup::nodes::disks::RegisteredStorage;
use cairn_startup::nodes::registration::load_topology;
use cairn_startup::nodes::sites::DiskSites;
use cairn_startup::settings;
use cairn_startup::settings::apply_storage_settings;
use cairn_startup::system::open_files::{self, ReservedFiles};
use cairn_startup::system::signals::Signals;
use cairn_startup::system::{shutdown, sockets};
use cairn_storage::config::Mount;
use cairn_storage::{Compute, Repair, Storage};
use cairn_types::cluster::{Location, StorageNode, Topology};
use cairn_types::id::{ClusterId, NodeId};
use tonic::service::interceptor::InterceptedService;

use super::discovery::DiscoveredCluster;
use super::members::MemberFiles;
use super::stopping::{Neighborhood, Neighbors, TurnsService, Work};
use super::{Process, discovery, registration, reporting, unless_stopped};

/// Timeout for reading the disks' labels, which determine the identity of the node. The start does not wait
/// for slower disks.
const LABEL_TIMEOUT: Duration = Duration::from_secs(10);

/// Time that gateways get to notice a node after its start, before another node may stop. They refresh the
/// node's address every two seconds, and its state twice per second.
const NOTICE_GRACE: Duration = Duration::from_secs(3);

/// Time without a cluster after which the disks are offered to a restore.
const OFFER_DELAY: Duration = Duration::from_secs(2);

/// Interval at which the start of the disks is checked.
const OPENING_INTERVAL: Duration = Duration::from_millis(100);

/// Time for which a node is not ready while it opens disks. After that, a slow disk no longer holds back the others.
const OPENING_GRACE: Duration = Duration::from_secs(3);

/// Runs the storage node until a stop signal.
pub(super) async fn serve(mut process: Process, mount: Mount, signals: &mut Signals) -> Result<()> {
    let context = &process.context;
    open_files::raise_for(ReservedFiles {
        disks: process.config.storage.directories.len(),
        ..ReservedFiles::default()
    })?;
    let services = context.tasks.child();
    let clients = context.tasks.child();
    let (address, incoming) = process.transport.listen(&process.config).await?;
    tracing::info!(%address, "the storage node is listening");
    let turns = TurnsService::new(&process.stop);
    let Some(own) = unless_stopped(signals, own_disks::find(&process)).await? else {
        return Ok(());
    };
    process.config.storage.directories.extend(own.added);
    let starting = start(&process, own.labelled, mount, incoming, &turns, &services);
    let Some((running, neighbors)) = Box::pin(unless_stopped(signals, starting)).await? else {
        return Ok(());
    };
    let storage = Arc::clone(&running.storage);
    process.readiness.set({
        let storage = Arc::clone(&storage);
        let clock = Arc::clone(&context.clock);
        let grace_end = clock.monotonic() + OPENING_GRACE;
        move || {
            if storage.disks().is_empty() {
                Readiness::NotReady(NotReadyReason::NoDiskInService)
            } else if clock.monotonic() < grace_end && storage.is_opening() {
                Readiness::NotReady(NotReadyReason::Starting)
            } else {
                Readiness::Ready
            }
        }
    });
    let work = Work::Storage(storage.intake().clone());
    clients.spawn_essential("prepare stop", process.stop.run(work, Some(neighbors)));
    clients.spawn_essential("enter service", enter_service(Arc::clone(&storage), turns));
    let finding = shared_disks::keep_reporting(Arc::clone(&storage));
    clients.spawn_essential("find shared disks", finding);
    clients.spawn_essential("keep registered", keep_registered(running));
    let stop = signals.stop_requested().await;
    if let Ok(signal) = &stop {
        tracing::info!(signal, "stopping");
    }
    process
        .readiness
        .set(|| Readiness::NotReady(NotReadyReason::Stopping));
    shutdown::stop(&clients).await;
    shutdown::stop(&services).await;
    storage.close().await;
    stop.map(drop).map_err(Into::into)
}

/// Finds the cluster, and opens, serves and registers the disks. `labelled` has the ids on their labels.
async fn start(
    process: &Process,
    labelled: Option<(ClusterId, NodeId)>,
    mount: Mount,
    incoming: Incoming,
    turns: &TurnsService,
    services: &Tasks,
) -> Result<(RegisteredStorage, Neighbors)> {
    let dialer = process.transport.dialer();
    let files = MemberFiles::on_disks(process.config.storage.directories.clone());
    let own_cluster = labelled.map(|(cluster, _)| cluster);
    let discovered = find_own_cluster(process, &files, own_cluster, &dialer).await?;
    let cluster = discovered.identity.id;
    let node = labelled.map_or_else(|| NodeId::new(random::u64()), |(_, node)| node);
    let caller = CallerIdentity::new(cluster, node, Role::Storage);
    let client = process.meta_client(caller.clone(), &dialer, &discovered)?;
    process.start_rediscovery(&client, cluster, &dialer, services, |_| {});
    reporting::start(process, super::Role::Storage, &client, services).await?;
    let mut row = own_row(process, node);
    let topology = load_topology(&client).await;
    let has_shards = may_have_shards(process);
    super::restore::refuse_disks_of_original(&client, &topology, &files, node, has_shards).await?;
    let layout = topology.current();
    let known = layout.topology().nodes.iter();
    let known = known.filter(|known| known.id == node);
    let incarnations = known.map(|known| known.incarnation);
    row.incarnation = registration::next_incarnation(incarnations, row.incarnation);
    registration::check_storage(&topology, cluster, &dialer, &row).await?;
    let replaces_lost = replaces_lost(process, layout.topology(), node).await;
    if labelled.is_none() && !replaces_lost && has_disks(layout.topology(), &row.name) {
        bail!(
            "the cluster has disks of node {}, but none of them is in storage.directories: mount them, or set \
             storage.replace_lost if they are lost",
            row.name
        );
    }
    let storage = open(process, mount, &topology, node, replaces_lost, services).await?;
    storage.watch(&topology);
    let peers = Peers::new(caller.clone(), dialer.clone(), []);
    serve_grpc(
        (&storage, peer_work(process, peers, &topology)),
        turns,
        (cluster, node, &topology),
        incoming,
        process,
        services,
    );
    let config = &process.config;
    let classes = config.disk_classes(&config.storage.directories)?;
    let mut running = RegisteredStorage {
        storage: Arc::new(storage),
        client,
        topology: topology.clone(),
        row,
        classes,
        accepted_disks: Vec::new(),
        registered_disks: Vec::new(),
        sites: DiskSites::default(),
    };
    running.register_at_start().await?;
    topology.watch(services);
    process.remember_members(files.only_while_listed(node), &topology, services);
    let neighborhood = Neighborhood::PlacementGroups;
    let neighbors = Neighbors::new(node, neighborhood, topology, dialer, caller, turns.clone());
    Ok((running, neighbors))
}

/// Whether any disk of the node has shards, or cannot show that it has none.
async fn may_have_shards(process: &Process) -> Result<bool> {
    let directories = &process.config.storage.directories;
    let contents = DirectoryContents::read(directories, LABEL_TIMEOUT).await;
    blocking(move || contents.may_have_shards()).await
}

/// Finds the cluster, which must be `labelled` if the disks have labels.
async fn find_own_cluster(
    process: &Process,
    files: &MemberFiles,
    labelled: Option<ClusterId>,
    dialer: &Dialer,
) -> Result<DiscoveredCluster> {
    let Some(labelled) = labelled else {
        return find_cluster(process, dialer).await;
    };
    process.members.recall(files, Some(labelled)).await;
    let discovered = find_cluster(process, dialer).await?;
    let cluster = discovered.identity.id;
    if labelled != cluster {
        bail!(
            "the disks belong to cluster {labelled}, but the nodes in cluster.members belong to cluster \
             {cluster}: correct storage.directories or cluster.members. If the metadata was lost, keep the disks, and \
             run `cairn-cluster recover`"
        );
    }
    Ok(discovered)
}

/// Waits for the metadata nodes. If that takes a while, offers the disks to a restore at their addresses.
async fn find_cluster(process: &Process, dialer: &Dialer) -> Result<DiscoveredCluster> {
    let members = process.members.all();
    let offering = async {
        tokio::time::sleep(OFFER_DELAY).await;
        let contents =
            DirectoryContents::read(&process.config.storage.directories, LABEL_TIMEOUT).await;
        let mut offers = Vec::new();
        for disk in blocking(move || contents.offline_disks()).await? {
            for Member { name, address } in &members {
                let channel = dialer.connect_named(Role::Meta, name, address)?;
                offers.push(cairn_backup::places::disks::offer(
                    channel,
                    Arc::clone(&disk),
                ));
            }
        }
        futures::future::join_all(offers).await;
        anyhow::Ok(())
    };
    tokio::select! {
        found = discovery::find_cluster(&process.members, dialer) => found,
        Err(error) = offering => Err(error),
    }
}

/// Lets other nodes take their turns to stop, once the disks are open and the gateways use them.
async fn enter_service(storage: Arc<Storage>, turns: TurnsService) {
    while storage.is_opening() {
        tokio::time::sleep(OPENING_INTERVAL).await;
    }
    tokio::time::sleep(NOTICE_GRACE).await;
    let judged = Arc::downgrade(&storage);
    turns.set_in_service(move || {
        judged
            .upgrade()
            .is_some_and(|storage| storage.has_hung_disk())
    });
}

/// Opens the disks. Each comes into service in the background, as soon as its index is open.
async fn open(
    process: &Process,
    mount: Mount,
    topology: &TopologyCache,
    node: NodeId,
    replaces_lost: bool,
    tasks: &Tasks,
) -> Result<Storage> {
    let cluster = topology.current().topology().cluster;
    let section = &process.config.storage;
    let layout = topology.current();
    let mut contents = DirectoryContents::read(&section.directories, LABEL_TIMEOUT).await;
    let name = &process.config.node.name;
    contents
        .add_recorded(&section.directories, &layout, name, LABEL_TIMEOUT)
        .await;
    let registered = RegisteredDisks::of(&layout, node);
    let mut config = contents.select(&section.directories, &registered, replaces_lost);
    apply_storage_settings(&process.config, &mut config);
    config.node_name.clone_from(&process.config.node.name);
    config.mount = mount;
    config.opens_in_background = true;
    config.label_timeout = LABEL_TIMEOUT;
    let clock = Arc::clone(&process.context.clock);
    let tasks = tasks.clone();
    let metrics = process.context.metrics.clone();
    let opening =
        blocking(move || Storage::open(&config, node, cluster, clock, &tasks, &metrics)).await;
    Ok(opening??)
}

/// Whether empty directories take the place of missing disks.
async fn replaces_lost(process: &Process, topology: &Topology, node: NodeId) -> bool {
    let section = &process.config.storage;
    let name = &process.config.node.name;
    if section.replace_lost || !section.replace_lost_if_new {
        return section.replace_lost;
    }
    let runs = topology.nodes.iter();
    let runs = runs.filter(|known| known.id == node || known.name == *name);
    match runs.map(|known| known.incarnation).max() {
        Some(started_ms) => {
            volumes::are_labelled_or_new(&section.directories, started_ms, LABEL_TIMEOUT).await
        }
        None => false,
    }
}

/// Whether disks of a node with this name are registered.
fn has_disks(topology: &Topology, name: &str) -> bool {
    let mut nodes = topology.nodes.iter().filter(|node| node.name == name);
    nodes.any(|node| topology.disks.iter().any(|disk| disk.node == node.id))
}

/// Registers disks that respond late or are added, and closes removed ones. Runs forever.
async fn keep_registered(running: RegisteredStorage) {
    let interval = Interval::Beat(registration::TOPOLOGY_CHECK_INTERVAL);
    let job = Job::new("register disks", interval, NoGroups, DiskNeed::None)
        .with_warning("failed to register disks");
    job.repeat(running, |running, _| {
        Box::pin(async move {
            running.register_changes().await?;
            Ok(Outcome::Done)
        })
    })
    .await;
}

fn own_row(process: &Process, node: NodeId) -> StorageNode {
    let config = &process.config;
    StorageNode {
        id: node,
        name: config.node.name.clone(),
        address: config.node.advertised(),
        admin_address: process.admin_address(),
        incarnation: process.incarnation,
        location: Location {
            zone: config.node.zone.clone(),
            host: config.node.host.clone(),
        },
    }
}

/// Creates the resources for reductions and rebuilds. Connections to other storage nodes are opened on first
/// use.
fn peer_work(process: &Process, peers: Peers, topology: &TopologyCache) -> (Compute, Repair) {
    let context = &process.context;
    let limits = settings::reduce_limits(&process.config);
    let peers = ShardClient::new(peers, topology.clone(), Arc::clone(&context.clock));
    let pool = LowPriorityPool::new("reduce", limits.threads);
    let topology = topology.clone();
    let share = move || topology.current().controls().repair_share_percent;
    let repair = Repair::new(Some(peers.clone()), share, &context.metrics);
    let compute = Compute::new(pool, limits.memory_bytes, Some(peers), &context.metrics);
    (compute, repair)
}

fn serve_grpc(
    (storage, (compute, repair)): (&Storage, (Compute, Repair)),
    turns: &TurnsService,
    (cluster, node, topology): (ClusterId, NodeId, &TopologyCache),
    incoming: Incoming,
    process: &Process,
    tasks: &Tasks,
) {
    let refusals = super::restore::recheck_refusals(topology.clone(), tasks);
    let check_of = |callers| {
        let check = CallerCheck::new(cluster, node, callers);
        super::restore::refusing_superseded(check, topology.clone(), refusals.clone())
    };
    let check = check_of(STORAGE_CALLERS);
    let shards = InterceptedService::new(storage.service(), turns.gateway_watch());
    let neighbor_check = CallerCheck::new(cluster, node, &[Role::Storage]);
    let compute_check = CallerCheck::new(cluster, node, COMPUTE_CALLERS);
    let compute = InterceptedService::new(storage.compute_service(compute), turns.gateway_watch());
    let peer_reads = InterceptedService::new(storage.peer_service(), neighbor_check.clone());
    let repair_check = check_of(REPAIR_CALLERS);
    let repair = InterceptedService::new(storage.repair_service(repair), repair_check);
    let router = cairn_rpc::server::builder(&process.context.metrics)
        .add_service(repair)
        .add_service(InterceptedService::new(
            storage.pieces_service(),
            check_of(REPAIR_CALLERS),
        ))
        .add_service(InterceptedService::new(
            storage.disks_service(),
            check.clone(),
        ))
        .add_service(InterceptedService::new(shards, check))
        .add_service(InterceptedService::new(compute, compute_check))
        .add_service(peer_reads)
        .add_service(InterceptedService::new(turns.server(), neighbor_check));
    sockets::spawn_service(
        "storage service",
        tasks,
        cairn_rpc::server::serve(router, incoming),
    );
}

/// Runs blocking disk I/O on a separate thread.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    threads::spawn_blocking(work)
        .await
        .context("wait for the disks")
}

#[cfg(test)]
mod tests {
    use cairn_types::cluster::Disk;
    use cairn_types::id::{DiskId, Epoch, PoolId};

    use super::*;

    fn row(id: u64, name: &str, incarnation: u64) -> StorageNode {
        StorageNode {
            id: NodeId::new(id),
            name: name.to_owned(),
            address: String::new(),
            admin_address: String::new(),
            incarnation,
            location: Location::default(),
        }
    }

    #[test]
    fn disks_are_found_by_the_name_of_their_node() {
        let topology = Topology {
            cluster: ClusterId::new(1),
            epoch: Epoch::new(1),
            data_groups: Vec::new(),
            nodes: vec![row(1, "with", 1), row(2, "without", 1)],
            disks: vec![Disk {
                id: DiskId::new(1),
                node: NodeId::new(1),
                capacity_bytes: 1,
                class: String::new(),
                site: None,
            }],
            pools: Vec::new(),
            placement_groups: Vec::new(),
            meta_nodes: Vec::new(),
            write_pool: PoolId::new(0),
            storage_classes: std::collections::BTreeMap::new(),
            maintenance: cairn_types::cluster::Maintenance::default(),
        };
        assert!(has_disks(&topology, "with"));
        assert!(!has_disks(&topology, "without"));
        assert!(!has_disks(&topology, "new"));
    }
}
