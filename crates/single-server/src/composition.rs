//! Wires all roles together in one process, for `cairn serve` and `cairn dev`.

mod storage;

use std::sync::Arc;

use anyhow::{Context, Result, bail};
use cairn_admin::{Admin, PlaceChecker};
use cairn_backup::histories;
use cairn_backup::schedule::LocalMetadata;
use cairn_census::history::Cause;
use cairn_cluster_client::MetaClient;
use cairn_cluster_client::meta::DEFAULT_REQUEST_TIMEOUT;
use cairn_config::Config;
use cairn_engine::{Engine, WriteProbe};
use cairn_federation::Federation;
use cairn_master_key::secret_counts;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_runtime::Tasks;
use cairn_settings::ProcessKind;
use cairn_startup::backup::BackupParts;
use cairn_startup::clients::Clients;
use cairn_startup::clients::remotes::Remotes;
use cairn_startup::context::ProcessContext;
use cairn_startup::keys::master_key::{Secrets, remedy_for_key_file};
use cairn_startup::monitoring::SINGLE_SERVER;
use cairn_startup::services::Services;
use cairn_startup::settings;
use cairn_startup::store_settings;
use cairn_startup::system::shutdown;
use cairn_startup::workers::WorkerParts;
use cairn_status::inspect::SelfChecks;
use cairn_storage::{Compute, Repair};
use cairn_types::id::{ClusterId, NodeId};
use cairn_types::namespace::{Control, MaintenanceMutation};
use tokio::sync::watch;

use self::storage::{connect_storage, open_storage, register_disks, serve_storage};
use crate::directories::{Directories, NewHistory};
use crate::replicas::Replicas;
use crate::supervisor::Supervisor;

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
    /// Tasks that call the metadata or the disks.
    client_tasks: Tasks,
    /// Tasks that serve the metadata and the disks, and therefore stop last.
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
        let monitor = SINGLE_SERVER.monitor(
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
        cairn_startup::edited_file::watch(config, None, &checks, &self.client_tasks);
        let keeper = services.settings_keeper(config, remotes, ProcessKind::Server, &checks);
        let mut admin = services.admin(config, monitor.with_self_checks(checks), keeper);
        admin.place_checker = Some(self.place_checker(remotes));
        Ok((services, admin))
    }

    /// Returns the function that checks the present places of `remotes`.
    pub(crate) fn place_checker(&self, remotes: &Remotes) -> PlaceChecker {
        let remotes = remotes.clone();
        let clients = self.clients.clone();
        Arc::new(move || {
            let places = remotes.places();
            places.connect(&clients.meta, &clients.topology);
            Box::pin(async move { places.check().await })
        })
    }

    /// Begins a new history if one is due. Then loads the access keys and the store's settings, and starts the tasks that
    /// keep them and the master keys up to date and that back up and monitor the cluster.
    pub(crate) async fn start_watching(
        &mut self,
        services: &Services,
        admin: &Admin,
        secrets: &Secrets,
    ) -> Result<()> {
        let clients = &self.clients;
        let tasks = &self.client_tasks;
        if self.supervisor.directories.recovery_gives_up_changes() {
            // The data of the objects that were given up stays until the store is declared to be the real one.
            let collector_off = MaintenanceMutation::SetControl(Control::CollectorOff(true));
            clients.meta.maintain(collector_off).await?;
            clients.topology.refresh().await?;
            self.supervisor.directories.roster.must_stop_collector = false;
        }
        if let Some(due) = self.supervisor.directories.roster.due_history {
            let cause = match due {
                NewHistory::AcceptedOutdated => Cause::AcceptedOutdated,
                NewHistory::Copied => Cause::Copied,
                NewHistory::PutBack => Cause::PutBack,
            };
            histories::begin(&clients.meta, &clients.topology, cause).await?;
            self.supervisor.directories.roster.due_history = None;
        }
        let identities = &services.identities;
        identities.latest().await.context("read the access keys")?;
        identities.watch(tasks);
        store_settings::follow(&admin.settings, tasks).await;
        self.supervisor.replicas.settings().connect(&admin.settings);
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
        let directories = &mut self.supervisor.directories;
        directories.roster.has_own_keys |=
            !secrets.root.primary.is_well_known() && !directories.is_for_recovery;
        Box::pin(self.supervisor.run_round(secrets)).await?;
        SINGLE_SERVER.start_monitor(admin.monitor.clone(), clients, secrets, tasks);
        Ok(())
    }

    /// Starts the workers, and the backup of everything if it is configured.
    pub(crate) fn start_workers(
        &self,
        config: &Config,
        remotes: &Remotes,
        services: &Services,
        admin: &Admin,
    ) {
        let tasks = &self.client_tasks;
        let workers = WorkerParts {
            recoder: self.clients.recoder(self.engine.clone()),
            keys: services.master_keys.as_ref().map(|keys| keys.ring.clone()),
            settings: Arc::clone(&admin.settings),
            is_responsible: Arc::new(|_| true),
        };
        self.clients.start_workers(config, workers, remotes, tasks);
        let running = self.supervisor.running.subscribe();
        let replicas = &self.supervisor.replicas;
        let engine = self.engine.clone();
        let parts = BackupParts {
            services: services.clone(),
            settings: Arc::clone(&admin.settings),
            service: Arc::clone(replicas.full_backup()),
            metadata: Arc::clone(replicas.metadata_backup()),
            engine: Box::new(move |_| Ok(engine.clone())),
            local: Box::new(move || {
                let running = running.clone();
                LocalMetadata::Server(Box::new(move || running.borrow().local_nodes()))
            }),
        };
        parts.start(remotes, tasks);
    }

    /// Starts the alerts. Call it after the check for other copies, which may make the store quiet.
    pub(crate) fn start_alerts(&self, config: &Config, remotes: &Remotes, admin: &Admin) {
        let alerts = self.supervisor.replicas.alerts();
        alerts.start(config, remotes, &admin.monitor, &self.client_tasks);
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
