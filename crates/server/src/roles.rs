//! `cairn gateway`, `cairn meta` and `cairn storage`: each role in a process of its own.
//!
//! The processes may be started in any order. A role that waits for others keeps waiting. Meanwhile,
//! `/-/ready` returns the reason, and clients get 503 responses. A role stops by itself only for errors that
//! waiting cannot fix. Then it prints the error on one line.

mod discovery;
mod gateway;
mod members;
mod meta;
mod registration;
mod reporting;
mod restore;
mod stopping;
mod storage;
mod transport;

use std::future::Future;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_admin::listener::{AdminListener, Probe};
use cairn_admin::{Admin, storage_keys};
use cairn_admin_api::status::{NotReadyReason, Readiness};
use cairn_cluster_client::meta::DEFAULT_REQUEST_TIMEOUT;
use cairn_cluster_client::reports::WriteHealth;
use cairn_cluster_client::{MetaClient, Peers, TopologyCache};
use cairn_config::{Config, Environment, Role, RootKeys};
use cairn_federation::Federation;
use cairn_request_log::AuditLog;
use cairn_rpc::identity::CallerIdentity;
use cairn_rpc::socket::Dialer;
use cairn_runtime::{Metrics, Mutex, SharedClock, SystemClock, Tasks};
use cairn_settings::{Keeper, ProcessKind};
use cairn_startup::clients::Clients;
use cairn_startup::clients::remotes::Remotes;
use cairn_startup::context::ProcessContext;
use cairn_startup::gateway::web_pages::WebPages;
use cairn_startup::keys::master_key::Secrets;
use cairn_startup::monitoring::MonitoredProcess;
use cairn_startup::nodes::registration::load_topology;
use cairn_startup::services::Services;
use cairn_startup::settings;
use cairn_startup::system::shutdown::{self, EXIT_TIMEOUT};
use cairn_startup::system::signals::{Signals, StopSignals};
use cairn_startup::system::sockets;
use cairn_status::inspect::SelfChecks;
use cairn_status::monitor::Monitor;
use cairn_storage::config::{MOUNT_FILES, Mount};
use cairn_types::id::{ClusterId, NodeId};
use cairn_types::namespace::PREVIOUS_RELEASE_VERSION;
use futures::future::LocalBoxFuture;
use tokio::sync::watch;

use discovery::{DiscoveredCluster, Rediscovery};
use members::{KnownMembers, MemberFiles, MemberKeeper};
pub(crate) use restore::{check_members_are_new, check_nobody_runs, offered_disks};
use stopping::Stop;
use transport::Transport;

/// Time within which a new cluster, or one that needs no newer metadata format, ends the wait for the format.
const FORMAT_GRACE: Duration = Duration::from_secs(2);

/// Role that is ready to start. A simulation starts many in one process, each with its own clock and disks.
pub struct RoleSetup {
    role: Role,
    config: Config,
    secrets: Secrets,
    /// Metrics that the role will update.
    pub metrics: Metrics,
    /// Clock of the role; that of the system by default.
    pub clock: SharedClock,
    /// Source of the disks of a storage node; their files by default.
    pub mount: Mount,
}

/// Resources that every role has when it starts.
struct Process {
    config: Config,
    secrets: Secrets,
    remotes: Remotes,
    context: ProcessContext,
    console: Arc<AdminListener>,
    audit: AuditLog,
    readiness: SharedProbe,
    transport: Transport,
    stop: Stop,
    members: KnownMembers,
    checks: SelfChecks,
    /// State of the write probe, which only a gateway runs.
    write_health: watch::Sender<WriteHealth>,
    /// Number that distinguishes this run of the node from earlier ones. It is the start time of the process
    /// in milliseconds, but registration raises it if an earlier run had an equal or higher number.
    incarnation: u64,
}

/// Replaceable readiness probe of the process. Clones share it.
#[derive(Clone)]
struct SharedProbe(Arc<Mutex<Probe>>);

/// Runs a role until SIGTERM or SIGINT.
pub(crate) fn run(role: Role, file: Option<&Path>) -> Result<()> {
    let environment = Environment::of_process()?;
    let config = Config::load(file, &environment)?;
    config.require_real_days(&environment)?;
    let setup = RoleSetup::new(role, config, &environment)?;
    settings::start_logging(&setup.config, &environment)?;
    cairn_startup::system::polling::configure(&environment)?;
    let runtime = setup.config.node.runtime().context("start the runtime")?;
    let served = runtime.block_on(async {
        let signals = Signals::of_process().context("install the signal handlers")?;
        setup.serve(signals).await
    });
    runtime.shutdown_timeout(EXIT_TIMEOUT);
    served
}

impl RoleSetup {
    /// Checks the configuration, and reads the keys. Blocks.
    ///
    /// # Errors
    /// The role lacks a setting or a key.
    pub fn new(role: Role, config: Config, environment: &Environment) -> Result<Self> {
        config.check_role(role)?;
        let root = RootKeys::of_cluster(&config, environment)?;
        // Otherwise every storage machine would have working root keys again.
        ensure!(
            role == Role::Storage || root.primary.access_key != storage_keys::ACCESS_KEY,
            "CAIRN_ROOT_ACCESS_KEY is that of the storage keys: give gateways and metadata nodes the root keys"
        );
        Ok(Self {
            role,
            secrets: Secrets::configured(root, &config, environment)?,
            metrics: MonitoredProcess::new(role, &config).metrics(),
            config,
            clock: SystemClock::shared(),
            mount: MOUNT_FILES,
        })
    }

    /// Runs the role on the current runtime until one of `signals` arrives.
    ///
    /// # Errors
    /// The role has a failure that waiting cannot fix.
    pub fn serve(self, signals: StopSignals) -> LocalBoxFuture<'static, Result<()>> {
        Box::pin(serve(self, signals))
    }
}

async fn serve(setup: RoleSetup, signals: StopSignals) -> Result<()> {
    let role = setup.role;
    let config = setup.config;
    let secrets = setup.secrets;
    secrets.root.log_warnings();
    let remotes = Remotes::of_role(role, &config)?;
    cairn_startup::system::processor::log_build_and_kernels();
    let context = ProcessContext {
        tasks: Tasks::for_process(Arc::clone(&setup.clock), setup.metrics.clone()),
        clock: setup.clock,
        metrics: setup.metrics,
    };
    let mut signals = Signals::new(signals, &context.tasks);
    let checks = SelfChecks::default();
    cairn_startup::edited_file::watch(&config, Some(role), &checks, &context.tasks);
    let transport =
        Transport::load(&config, role, &context.metrics, &checks, &context.tasks).await?;
    let console_listener = sockets::bind(config.console.address, "console.address").await?;
    let readiness = SharedProbe::starting();
    let stop = Stop::new(Arc::clone(&context.clock));
    let console = AdminListener::new(context.metrics.clone(), readiness.probe(stop.clone()));
    console.protect_metrics(settings::metrics_access(&config)?);
    if let Some(tls) = transport.tls() {
        console.use_cluster_tls(tls);
    }
    let clock = Arc::clone(&context.clock);
    let authenticate = stopping::stop_check(role, &secrets.root.primary, &config.s3.region, clock);
    console.open_stop(authenticate, Arc::new(stop.clone()));
    let (audit, audit_tasks) =
        MonitoredProcess::new(role, &config).start_audit(&config, &remotes, &context)?;
    let pages = match role {
        Role::Gateway => WebPages::mount(&config, &console),
        Role::Meta | Role::Storage => None,
    };
    let console_tasks = context.tasks.child();
    let serving =
        Arc::clone(&console).serve(console_listener, audit.clone(), console_tasks.clone());
    console_tasks.spawn_essential("console listener", serving);
    let process = Process {
        incarnation: context.clock.now().as_millis(),
        members: KnownMembers::new(config.members()?),
        checks,
        config,
        secrets,
        remotes,
        context,
        console,
        audit,
        readiness,
        transport,
        stop,
        write_health: watch::Sender::default(),
    };
    let served = match role {
        Role::Gateway => Box::pin(gateway::serve(process, pages.as_deref(), &mut signals)).await,
        Role::Meta => Box::pin(meta::serve(process, &mut signals)).await,
        Role::Storage => Box::pin(storage::serve(process, setup.mount, &mut signals)).await,
    };
    console_tasks.stop_and_join(EXIT_TIMEOUT).await;
    shutdown::stop(&audit_tasks).await;
    served
}

impl Process {
    /// Creates a client of the discovered metadata nodes.
    fn meta_client(
        &self,
        caller: CallerIdentity,
        dialer: &Dialer,
        discovered: &DiscoveredCluster,
    ) -> Result<MetaClient> {
        let clock = Arc::clone(&self.context.clock);
        let client = MetaClient::dial(
            caller,
            dialer.clone(),
            &discovered.nodes,
            clock,
            DEFAULT_REQUEST_TIMEOUT,
        );
        client.context("connect to the metadata nodes")
    }

    /// Starts a task that finds the metadata nodes again after they have moved. When they have not responded
    /// to `client` for a while, the task tries the configured and remembered addresses. It passes those at which a
    /// node responds to `client` and to `on_found`.
    fn start_rediscovery(
        &self,
        client: &MetaClient,
        cluster: ClusterId,
        dialer: &Dialer,
        tasks: &Tasks,
        on_found: impl Fn(&[(NodeId, String)]) + Send + 'static,
    ) {
        let rediscovery = self.rediscovery(client, cluster, dialer);
        tasks.spawn_essential("seek metadata nodes", async move {
            match rediscovery.run(on_found).await {}
        });
    }

    /// Creates the search for the metadata nodes. Every client that waits indefinitely for them needs one.
    fn rediscovery(&self, client: &MetaClient, cluster: ClusterId, dialer: &Dialer) -> Rediscovery {
        Rediscovery {
            cluster,
            members: self.members.clone(),
            dialer: dialer.clone(),
            client: client.clone(),
        }
    }

    /// Starts a task that keeps the present metadata nodes in `files`, for the next start.
    fn remember_members(&self, files: MemberFiles, topology: &TopologyCache, tasks: &Tasks) {
        let keeper = MemberKeeper {
            members: self.members.clone(),
            files,
            topology: topology.clone(),
            dialer: self.transport.dialer(),
            checks: self.checks.clone(),
        };
        tasks.spawn_essential("remember metadata nodes", Box::pin(keeper.run()));
    }

    /// Creates clients for all other roles. Waits indefinitely for the topology.
    async fn clients(
        &self,
        meta: MetaClient,
        caller: CallerIdentity,
        dialer: &Dialer,
        tasks: &Tasks,
    ) -> Clients {
        let topology = load_topology(&meta).await;
        let peers = Peers::new(caller, dialer.clone(), []);
        Clients::new(meta, topology, peers, &self.context, tasks)
    }

    /// Creates the shared services, without any request.
    fn services(
        &self,
        cluster: ClusterId,
        clients: &Clients,
        federation: Option<&Federation>,
    ) -> Services {
        let config = &self.config;
        let secrets = &self.secrets;
        let remotes = &self.remotes;
        Services::new(clients, config, secrets, remotes, cluster, federation)
    }

    /// Creates the keeper of the store's settings for this process.
    fn settings_keeper(&self, services: &Services, kind: ProcessKind) -> Arc<Keeper> {
        services.settings_keeper(&self.config, &self.remotes, kind, &self.checks)
    }

    /// Waits until the metadata format is new enough for requests and background work. If that takes longer than a
    /// moment, the admin API serves the status meanwhile, and `readiness` becomes the probe.
    async fn wait_for_format(
        &self,
        role: Role,
        services: &Services,
        readiness: impl Fn() -> Readiness + Send + Sync + 'static,
    ) {
        let meta = &services.clients.meta;
        // An election delays the wait too, so only a reply shows that the format is too old.
        loop {
            if tokio::time::timeout(FORMAT_GRACE, meta.wait_for_format())
                .await
                .is_ok()
            {
                return;
            }
            if matches!(meta.has_format(PREVIOUS_RELEASE_VERSION).await, Ok(false)) {
                break;
            }
        }
        tracing::info!("waiting for a newer metadata format: see `cairn admin status`");
        // This keeper is never refreshed, so that no settings are adopted or applied yet.
        let keeper = self.settings_keeper(services, ProcessKind::Meta(Arc::new(|| false)));
        let admin = services.admin(&self.config, self.monitor(role, services), keeper);
        self.console.open_for_upgrade(admin);
        self.readiness.set(readiness);
        meta.wait_for_format().await;
        self.readiness
            .set(|| Readiness::NotReady(NotReadyReason::Starting));
    }

    /// Starts the monitor, and creates the admin API.
    fn start_admin(
        &self,
        role: Role,
        services: &Services,
        settings: Arc<Keeper>,
        tasks: &Tasks,
    ) -> Admin {
        let config = &self.config;
        let monitor = self.monitor(role, services);
        MonitoredProcess::new(role, config).start_monitor(
            monitor.clone(),
            &services.clients,
            &self.secrets,
            tasks,
        );
        services.keep_vault_token(&monitor, tasks);
        services.admin(config, monitor, settings)
    }

    fn monitor(&self, role: Role, services: &Services) -> Monitor {
        let config = &self.config;
        let write_health = self.write_health.subscribe();
        let mut monitor = MonitoredProcess::new(role, config).monitor(
            services,
            config,
            &self.secrets,
            write_health,
            None,
        );
        monitor.inspector.tls = self.transport.tls();
        monitor.with_self_checks(self.checks.clone())
    }

    /// Returns the address of the console for the registration of this node.
    fn admin_address(&self) -> String {
        reachable_console(self.config.console.address, &self.config.node.advertised())
    }
}

/// Returns the address at which other machines reach a console. If the console listens on all interfaces, its
/// host is that of `advertised`, the node's address as `host:port`.
fn reachable_console(console: SocketAddr, advertised: &str) -> String {
    match advertised.rsplit_once(':') {
        Some((host, _)) if console.ip().is_unspecified() => format!("{host}:{}", console.port()),
        _ => console.to_string(),
    }
}

/// Runs `work` to completion. Returns `None` if the process receives a stop signal first.
async fn unless_stopped<T>(
    signals: &mut Signals,
    work: impl Future<Output = Result<T>>,
) -> Result<Option<T>> {
    // Boxed, because startup futures are large.
    let work = Box::pin(work);
    tokio::select! {
        done = work => done.map(Some),
        stop = signals.stop_requested() => {
            tracing::info!(signal = stop?, "stopping during startup");
            Ok(None)
        }
    }
}

impl SharedProbe {
    fn starting() -> Self {
        Self(Arc::new(Mutex::new(Arc::new(|| {
            Readiness::NotReady(NotReadyReason::Starting)
        }))))
    }

    fn set(&self, probe: impl Fn() -> Readiness + Send + Sync + 'static) {
        *self.0.lock() = Arc::new(probe);
    }

    /// Returns the probe for the console. It reports `stopping` while `stop` keeps work away.
    fn probe(&self, stop: Stop) -> Probe {
        let shared = self.clone();
        Arc::new(move || {
            if stop.is_stopping() {
                return Readiness::NotReady(NotReadyReason::Stopping);
            }
            let probe = Arc::clone(&shared.0.lock());
            probe()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn console_on_all_interfaces_is_registered_with_the_advertised_host() {
        for (console, advertised, expected) in [
            ("0.0.0.0:9001", "meta-0.example:9101", "meta-0.example:9001"),
            ("[::]:9001", "[2001:db8::1]:9101", "[2001:db8::1]:9001"),
            ("192.0.2.7:9001", "meta-0.example:9101", "192.0.2.7:9001"),
        ] {
            assert_eq!(
                reachable_console(console.parse().unwrap(), advertised),
                expected
            );
        }
    }
}
