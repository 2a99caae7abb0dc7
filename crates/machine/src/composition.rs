//! Wires all roles together in one process, for `cairn serve` and `cairn dev`.

use std::sync::Arc;

use anyhow::{Context, Result, bail};
use cairn_admin::master_key::secret_counts;
use cairn_admin::status::ServerStatus;
use cairn_admin::{Admin, SelfChecks};
use cairn_client::meta::DEFAULT_REQUEST_TIMEOUT;
use cairn_client::{MetaClient, Peers, TopologyCache};
use cairn_config::Config;
use cairn_engine::{Engine, WriteProbe};
use cairn_federation::Federation;
use cairn_process::clients::Clients;
use cairn_process::clients::remotes::Remotes;
use cairn_process::context::ProcessContext;
use cairn_process::history::{self, Cause};
use cairn_process::keys::master_key::{Secrets, remedy_for_key_file};
use cairn_process::monitoring::DEV;
use cairn_process::nodes::disks::RegisteredStorage;
use cairn_process::nodes::registration::wait_for_class_support;
use cairn_process::nodes::settings::apply_storage_settings;
use cairn_process::services::Services;
use cairn_process::settings;
use cairn_process::system::paths::canonical;
use cairn_process::system::shutdown;
use cairn_rpc::identity::{COMPUTE_CALLERS, CallerCheck, CallerIdentity, Role, STORAGE_CALLERS};
use cairn_rpc::in_process::{Listener, in_process};
use cairn_rpc::socket::Dialer;
use cairn_runtime::{Tasks, threads};
use cairn_storage::{Compute, Repair, Storage, StorageConfig};
use cairn_types::cluster::{Location, StorageNode};
use cairn_types::id::{ClusterId, NodeId};
use tokio::sync::watch;
use tonic::service::interceptor::InterceptedService;

use crate::backup::Schedule;
use crate::directories::{DISK, Directories, Directory, NewHistory};
use crate::replicas::Replicas;
use crate::supervisor::pool::PoolKeeper;
use crate::supervisor::{Progress, Supervisor};

/// Id of the process's storage node, the only one of the cluster.
const NODE: NodeId = NodeId::new(1);

/// All roles except the gateway, running and connected.
pub(crate) struct Roles {
    pub(crate) cluster: ClusterId,
    pub(crate) supervisor: Supervisor,
    pub(crate) engine: Engine,
    pub(crate) clients: Clients,
    /// Background work of the gateway, which needs all other roles until it has stopped.
    pub(crate) consumer_tasks: Tasks,
    client_tasks: Tasks,
    server_tasks: Tasks,
}

impl Roles {
    /// Starts metadata, storage and engine over `directories`, in this order. Creates the cluster if
    /// the directories are new.
    pub(crate) async fn start(
        config: &Config,
        mut directories: Directories,
        secrets: &Secrets,
        context: &ProcessContext,
    ) -> Result<Self> {
        let client_tasks = context.tasks.child();
        let server_tasks = context.tasks.child();
        let replicas = Replicas::start(config, &mut directories, context, &server_tasks).await?;
        let cluster = replicas.cluster();
        let clock = Arc::clone(&context.clock);
        let caller = CallerIdentity::new(cluster, NODE, Role::Gateway);
        let meta = MetaClient::new(caller, replicas.channels(), clock, DEFAULT_REQUEST_TIMEOUT);

        let storage = open_storage(config, &directories, cluster, context, &server_tasks).await?;
        let (peers, listener) = connect_storage(cluster, context);
        let registering = Box::pin(register_disks(
            config,
            directories,
            secrets,
            &replicas,
            &meta,
            &storage,
        ));
        let (supervisor, pool) = tokio::select! {
            registered = registering => registered?,
            failure = replicas.failed() => return Err(failure),
            // The replicas close on a stop, so a call to them would run into its timeout.
            () = context.tasks.stopped() => bail!("the start was interrupted"),
        };

        client_tasks.spawn_essential("follow the disks", pool.run());
        let topology = supervisor.topology.clone();
        storage.watch(&topology);
        let clients = Clients::new(meta, topology, peers, context, &client_tasks);
        let engine = clients.engine(config, &client_tasks)?;
        let pool = engine.reduction_pool().clone();
        let memory_bytes = settings::reduce_limits(config).memory_bytes;
        let compute = Compute::new(pool, memory_bytes, None, &context.metrics);
        let topology = clients.topology.clone();
        let share = move || topology.current().controls().repair_share_percent;
        let work = (compute, Repair::new(None, share, &context.metrics));
        serve_storage(&storage, work, cluster, listener, context, &server_tasks);
        Ok(Self {
            cluster,
            supervisor,
            engine,
            clients,
            consumer_tasks: context.tasks.child(),
            client_tasks,
            server_tasks,
        })
    }

    /// Checks and stores the master key, and creates the shared services and the admin API.
    pub(crate) async fn open_admin(
        &self,
        config: &Config,
        secrets: &Secrets,
        remotes: &Remotes,
        federation: &Federation,
        checks: SelfChecks,
    ) -> Result<(Services, Admin)> {
        let clients = &self.clients;
        let federation = Some(federation);
        let services = Services::new(clients, config, secrets, remotes, self.cluster, federation);
        let directory = services
            .identities
            .latest()
            .await
            .context("read the access keys")?;
        // An application's environment may hold a user's keys under the name of an alias.
        let root = &secrets.root.primary;
        if let Some(alias) = root.alias()
            && directory.key(&root.access_key).is_some()
        {
            bail!(
                "{alias} and its access key would make a stored user the root user: unset both, or set CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY"
            );
        }
        clients.wait_for_format().await;
        let cluster_keys = clients.cluster_keys.refresh().await;
        let cluster_keys = cluster_keys.context("read the cluster keys")?;
        let replaces_lost = config.cluster.replace_lost_master_key;
        // The order matters. The key is checked before it is stored, so that a missing key file is never
        // replaced by a wrong key. It is stored before the admin API exists, so that it is durable before it
        // encrypts anything.
        secrets.choose_master_key(&secret_counts(directory.accounts(), &cluster_keys))?;
        secrets.check_master_key(directory.accounts(), &cluster_keys, replaces_lost)?;
        secrets.store_master_key()?;
        let write_health = watch::Sender::default();
        let monitor = DEV.monitor(
            &services,
            config,
            secrets,
            write_health.subscribe(),
            Some(self.supervisor.status.clone()),
        );
        let probe = WriteProbe::new(&self.engine, write_health);
        self.client_tasks
            .spawn_essential("write probe", probe.run());
        if replaces_lost {
            clients.renew_lost_keys(&services.keys, secrets).await;
        }
        let mut admin = services.admin(config, monitor.with_self_checks(checks));
        let places = remotes.places.clone();
        places.connect(clients);
        admin.place_checker = Some(Arc::new(move || {
            let places = places.clone();
            Box::pin(async move { places.check().await })
        }));
        Ok((services, admin))
    }

    /// Begins a new history if one is due. Then loads the access keys, and starts the tasks that keep them and the master
    /// keys up to date and that back up and monitor the cluster.
    pub(crate) async fn start_watching(
        &mut self,
        services: &Services,
        admin: &Admin,
        secrets: &Secrets,
    ) -> Result<()> {
        let clients = &self.clients;
        let tasks = &self.client_tasks;
        if let Some(due) = self.supervisor.directories.roster.due_history {
            let cause = match due {
                NewHistory::AcceptedOutdated => Cause::AcceptedOutdated,
                NewHistory::Copied => Cause::Copied,
            };
            history::begin(clients, cause).await?;
            self.supervisor.directories.roster.due_history = None;
        }
        let identities = &services.identities;
        identities.latest().await.context("read the access keys")?;
        identities.watch(tasks);
        if let Some(loaded) = &secrets.master_key {
            let meta = clients.meta.clone();
            let checks = admin.monitor.self_checks();
            loaded.watch(Some(meta), checks, remedy_for_key_file(""), tasks);
        }
        services.keep_vault_token(&admin.monitor, tasks);
        if let Some(keys) = services.master_keys.clone() {
            tasks.spawn_essential("reseal secrets", keys.keep_resealing());
        }
        self.supervisor
            .replicas
            .keep_backup(clients, secrets.ring(), tasks);
        self.supervisor.directories.roster.has_own_keys |= !secrets.root.primary.is_well_known();
        Box::pin(self.supervisor.run_round(secrets)).await?;
        DEV.start_monitor(admin.monitor.clone(), clients, secrets, tasks);
        Ok(())
    }

    /// Starts the workers, and the backup of everything if it is configured.
    pub(crate) fn start_workers(&self, config: &Config, secrets: &Secrets, remotes: &Remotes) {
        let all = Arc::new(|_| true);
        let tasks = &self.client_tasks;
        let activity = self.clients.start_workers(
            config,
            self.clients.recoder(self.engine.clone()),
            remotes,
            all,
            tasks,
        );
        let place = remotes.places.backup();
        if let Some(schedule) = Schedule::new(&config.backup, place, self, secrets, activity) {
            tasks.spawn_essential("back up everything", schedule.run());
        }
    }

    /// Stops all roles in reverse order of their start, so that clients stop before the services they call.
    pub(crate) async fn stop(mut self) {
        shutdown::stop(&self.consumer_tasks).await;
        self.supervisor.replicas.flush_backup().await;
        shutdown::stop(&self.client_tasks).await;
        self.supervisor.replicas.wait_for_followers().await;
        shutdown::stop(&self.server_tasks).await;
        self.supervisor.storage.close().await;
        self.supervisor.replicas.close().await;
        self.supervisor.directories.record_stop().await;
    }
}

async fn open_storage(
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
    DEV.name.clone_into(&mut storage_config.node_name);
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

/// Serves the disks to the other roles of this process.
fn serve_storage(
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
    let services = cairn_rpc::in_process::Services::new(&context.metrics)
        .with_direct_reads(move |request| reader.clone().send_shard(request))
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

/// Returns both ends of the channel to the disks. Calls wait until the disks are served.
fn connect_storage(cluster: ClusterId, context: &ProcessContext) -> (Peers, Listener) {
    let (connector, listener) = in_process();
    let caller = CallerIdentity::new(cluster, NODE, Role::Gateway);
    let dialer = Dialer::new(&context.metrics);
    (
        Peers::new(caller, dialer, [(NODE, connector.channel())]),
        listener,
    )
}

/// Registers the disks, and selects the pool for new objects.
async fn register_disks(
    config: &Config,
    directories: Directories,
    secrets: &Secrets,
    replicas: &Replicas,
    client: &MetaClient,
    storage: &Storage,
) -> Result<(Supervisor, PoolKeeper)> {
    let classes = config.disk_classes(config.data_directories())?;
    wait_for_class_support(client, &classes).await;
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
        DEV.name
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

    use cairn_config::DiskClasses;
    use cairn_runtime::{Metrics, SystemClock};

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
