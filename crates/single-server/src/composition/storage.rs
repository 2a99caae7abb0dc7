//! The storage role of a single server: opens, serves and registers the disks.

use std::sync::Arc;

use anyhow::{Context, Result};
use cairn_admin_api::status::ServerStatus;
use cairn_cluster_client::{MetaClient, Peers, TopologyCache};
use cairn_config::Config;
use cairn_rpc::identity::{COMPUTE_CALLERS, CallerCheck, CallerIdentity, Role, STORAGE_CALLERS};
use cairn_rpc::in_process::{Listener, in_process};
use cairn_rpc::socket::Dialer;
use cairn_runtime::{Tasks, threads};
use cairn_startup::context::ProcessContext;
use cairn_startup::keys::master_key::Secrets;
use cairn_startup::monitoring::SINGLE_SERVER;
use cairn_startup::nodes::disks::RegisteredStorage;
use cairn_startup::nodes::sites::DiskSites;
use cairn_startup::settings::apply_storage_settings;
use cairn_startup::system::paths::canonical;
use cairn_storage::{Compute, Repair, Storage, StorageConfig};
use cairn_types::cluster::{Location, StorageNode};
use cairn_types::id::ClusterId;
use tokio::sync::watch;
use tonic::service::interceptor::InterceptedService;

use super::NODE;
use crate::directories::{DISK, Directories, Directory};
use crate::replicas::Replicas;
use crate::supervisor::pool::PoolKeeper;
use crate::supervisor::{Progress, Supervisor};

/// Opens the disks in the data directories, and labels the new ones.
pub(super) async fn open_storage(
    config: &Config,
    directories: &Directories,
    cluster: ClusterId,
    context: &ProcessContext,
    tasks: &Tasks,
) -> Result<Storage> {
    let mut storage_config =
        StorageConfig::new(directories.data().map(Directory::disk_path).collect());
    // Left out of the list, such a disk would count as replaced.
    let unresponsive = directories.data().filter(|one| !one.responds());
    storage_config.unresponsive = unresponsive.map(Directory::disk_path).collect();
    let present = directories.data().filter(|one| one.is_present());
    let labellable = present.filter(|one| !one.has_lost_label());
    storage_config.label_new = labellable.map(Directory::disk_path).collect();
    storage_config.subdirectory = DISK;
    storage_config.admission = Some(directories.admission());
    SINGLE_SERVER.name.clone_into(&mut storage_config.node_name);
    apply_storage_settings(config, &mut storage_config);
    storage_config.leave_free = directories.space_for_metadata();
    storage_config.memory.clone_from(&directories.memory);
    let clock = Arc::clone(&context.clock);
    let tasks = tasks.clone();
    let metrics = context.metrics.clone();
    // Opening the storage blocks on disk I/O, and spawns background tasks on this runtime.
    let opening = threads::spawn_blocking(move || {
        Storage::open(&storage_config, NODE, cluster, clock, &tasks, &metrics)
    });
    Ok(opening.await.context("open the disks")??)
}

/// Returns both ends of the channel to the disks. Calls wait until the disks are served.
pub(super) fn connect_storage(cluster: ClusterId, context: &ProcessContext) -> (Peers, Listener) {
    let (connector, listener) = in_process();
    let caller = CallerIdentity::new(cluster, NODE, Role::Gateway);
    let dialer = Dialer::new(&context.metrics);
    (
        Peers::new(caller, dialer, [(NODE, connector.channel())]),
        listener,
    )
}

/// Serves the disks to the other roles of this process.
pub(super) fn serve_storage(
    storage: &Storage,
    (compute, repair): (Compute, Repair),
    cluster: ClusterId,
    listener: Listener,
    context: &ProcessContext,
    tasks: &Tasks,
) {
    let check = |callers| CallerCheck::new(cluster, NODE, callers);
    let compute = storage.compute_service(compute);
    // The workers share the gateway's connections, and so its role.
    let repair = InterceptedService::new(storage.repair_service(repair), check(STORAGE_CALLERS));
    let reader = cairn_storage::service::StorageService::new(storage.clone());
    let cache_reader = reader.clone();
    let services = cairn_rpc::in_process::Services::new(&context.metrics)
        .with_direct_reads(
            move |request| reader.clone().send_shard(request),
            move |request| cache_reader.read_cached(request),
        )
        .add_service(repair)
        .add_service(InterceptedService::new(
            storage.disks_service(),
            check(STORAGE_CALLERS),
        ))
        .add_service(InterceptedService::new(
            storage.pieces_service(),
            check(STORAGE_CALLERS),
        ))
        .add_service(InterceptedService::new(
            storage.service(),
            check(STORAGE_CALLERS),
        ))
        .add_service(InterceptedService::new(compute, check(COMPUTE_CALLERS)));
    tasks.spawn_essential("storage service", services.serve(listener));
}

/// Registers the disks, and selects the pool for new objects.
pub(super) async fn register_disks(
    config: &Config,
    directories: Directories,
    secrets: &Secrets,
    replicas: &Replicas,
    client: &MetaClient,
    storage: &Storage,
) -> Result<(Supervisor, PoolKeeper)> {
    let classes = config.disk_classes(config.data_directories())?;
    client.wait_for_format().await;
    let topology = TopologyCache::load(client.clone())
        .await
        .context("load the topology")?;
    let status = ServerStatus {
        mode: config.mode(),
        has_fixed_profile: config.profile()?.is_some(),
        ..ServerStatus::default()
    };
    // With TLS, a node cannot change its own name, because its certificate has to match the registered one.
    let name = if directories.hand_over.is_some() {
        &config.node.name
    } else {
        SINGLE_SERVER.name
    };
    let mut supervisor = Supervisor {
        directories,
        replicas: replicas.clone(),
        storage: storage.clone(),
        meta: client.clone(),
        topology: topology.clone(),
        status: watch::Sender::new(status),
        running: watch::Sender::new(replicas.clone()),
        progress: Progress::default(),
    };
    supervisor.record_contents();
    supervisor.publish(secrets).await;
    let mut disks = RegisteredStorage {
        storage: Arc::new(storage.clone()),
        client: client.clone(),
        topology,
        row: StorageNode {
            id: NODE,
            name: name.to_owned(),
            address: String::new(),
            admin_address: String::new(),
            incarnation: 0,
            location: Location::default(),
        },
        classes: classes.respelled(|typed| canonical(typed).join(DISK)),
        accepted_disks: Vec::new(),
        registered_disks: Vec::new(),
        sites: DiskSites::default(),
    };
    disks.register().await.context("register the disks")?;
    let pool = PoolKeeper {
        disks,
        status: supervisor.status.subscribe(),
        profile: config.profile()?,
        cell_len: config.pool.cell_len_bytes,
    };
    pool.select_pool().await?;
    Ok((supervisor, pool))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cairn_cluster_client::meta::DEFAULT_REQUEST_TIMEOUT;
    use cairn_config::DiskClasses;
    use cairn_runtime::{Metrics, SystemClock};
    use cairn_types::id::NodeId;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn rejected_registration_is_repeated_only_by_a_start_at_the_same_address() {
        let root = tempfile::tempdir().unwrap();
        let context = ProcessContext {
            clock: SystemClock::shared(),
            metrics: Metrics::new(),
            tasks: Tasks::new(),
        };
        let clock = &context.clock;
        let tasks = &context.tasks;
        let mut directories = Directories::at(&[root.path().join("metadata")]).unwrap();
        let config = Config::default();
        let starting = Replicas::start(&config, &mut directories, &context, tasks);
        let replicas = starting.await.unwrap();
        let cluster = replicas.cluster();
        let node = NodeId::new(7);
        let caller = CallerIdentity::new(cluster, node, Role::Storage);
        let channels = replicas.channels();
        let client = MetaClient::new(caller, channels, Arc::clone(clock), DEFAULT_REQUEST_TIMEOUT);
        let opening = {
            let config = StorageConfig::new(vec![root.path().join("disk")]);
            let clock = Arc::clone(clock);
            let metrics = context.metrics.clone();
            let tasks = tasks.clone();
            threads::spawn_blocking(move || {
                Storage::open(&config, node, cluster, clock, &tasks, &metrics)
            })
        };
        let mut running = RegisteredStorage {
            storage: Arc::new(opening.await.unwrap().unwrap()),
            topology: TopologyCache::load(client.clone()).await.unwrap(),
            client,
            accepted_disks: Vec::new(),
            row: StorageNode {
                id: node,
                name: "storage-7".to_owned(),
                address: String::new(),
                admin_address: String::new(),
                incarnation: 2,
                location: Location::default(),
            },
            classes: DiskClasses::default(),
            registered_disks: Vec::new(),
            sites: DiskSites::default(),
        };
        running.register().await.unwrap();

        // Simulates a process of the same node that was started earlier, and that detects a new disk.
        running.row.incarnation = 1;
        running.registered_disks = Vec::new();
        let refused = running.register_changes().await.unwrap_err();
        assert!(refused.to_string().contains("rejects"), "{refused}");
        running.register_changes().await.unwrap();

        running.row.address = "127.0.0.1:1".to_owned();
        running.register_at_start().await.unwrap_err();
        // The registered run had the same address, so it has ended.
        running.row.address.clear();
        running.register_at_start().await.unwrap();
        assert_eq!(running.row.incarnation, 3);

        assert!(tasks.stop_and_join(Duration::from_secs(10)).await);
        running.storage.close().await;
        replicas.close().await;
    }
}
