//! Life of a single server: the order in which it starts, opens its ports, becomes ready and stops.

use std::io::{self, IsTerminal};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairn_process::services::root_user;
use cairn_process::system::sockets;
use cairn_process::system::shutdown::{self, DRAIN_TIMEOUT};
use cairn_process::context::ProcessContext;
use cairn_process::keys::cluster_keys::{check_key_owners, create_missing_key};
use cairn_process::gateway::{GatewayParts, trusted_proxies};
use cairn_process::system::open_files::{self, ReservedFiles};
use cairn_process::services::Services;
use cairn_process::system::signals::Signals;
use cairn_process::gateway::web_pages::WebPages;
use cairn_process::{certificate, monitoring};
use cairn_process::gateway::websites;
use anyhow::{Context, Result, anyhow, ensure};
use cairn_admin::Admin;
use cairn_admin::listener::{AdminListener, Probe};
use cairn_admin::status::Readiness;
use cairn_cli::local_server::local_address;
use cairn_config::Config;
use cairn_federation::Federation;
use cairn_gateway::faults::Faults;
use cairn_gateway::listen::{self, ConnectionSlots, Listener};
use cairn_gateway::{DevOptions, Gateway};
use cairn_request_log::AuditLog;
use cairn_runtime::{SystemClock, Tasks};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use super::init_directory::ScriptTarget;
use super::ports::ReservedPort;
use super::setup::Setup;
use super::{Plan, banner, empty_store, hand_over, reaper};
use crate::composition::Roles;
use crate::directories::{Directories, replica_count};
use crate::replicas::Replicas;
use cairn_server::restore;
use crate::test_controls;

/// Timeout for the console's connections to end.
const CONSOLE_STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// Parts of the server that face its clients. They exist before the metadata and the disks are opened.
struct Frontend {
    s3_address: SocketAddr,
    console_address: SocketAddr,
    console: Arc<AdminListener>,
    pages: Option<Arc<WebPages>>,
    probe: Probe,
    /// Metadata replicas that the probe checks. They are set when the start is complete.
    replicas: Arc<OnceLock<watch::Receiver<Replicas>>>,
    faults: Faults,
    audit: AuditLog,
    s3_tasks: Tasks,
    console_tasks: Tasks,
}

/// Runs the server, and stops all tasks afterwards, even if startup failed or was interrupted.
pub(super) async fn run(plan: Plan) -> Result<()> {
    let context = ProcessContext {
        clock: SystemClock::shared(),
        metrics: monitoring::DEV.metrics(),
        tasks: Tasks::new(),
    };
    let (audit, audit_tasks) =
        monitoring::DEV.start_audit(&plan.config, &plan.remotes, &context)?;
    let served = Box::pin(serve_until_stopped(plan, audit, &context)).await;
    shutdown::stop(&audit_tasks).await;
    shutdown::stop(&context.tasks).await;
    served
}

async fn serve_until_stopped(
    mut plan: Plan,
    audit: AuditLog,
    context: &ProcessContext,
) -> Result<()> {
    let mut signals = Signals::handle(&context.tasks).context("install the signal handlers")?;
    let hangups = handle_hangups(&plan.setup).context("install the handler of SIGHUP")?;
    let federation = plan
        .config
        .federation(Arc::clone(&context.clock), context.tasks.clone())?;
    // The ports are bound before any file is created, so that no files are left behind if a port is in use.
    let main_port = ReservedPort::main(&plan.config)?;
    let extra_ports = ReservedPort::extra(&plan.config)?;
    let frontend = Frontend::open_console(&plan.config, main_port.address, audit, context).await?;
    let tls = certificate::load(&plan.config.s3, context, &plan.checks, &frontend.s3_tasks).await?;
    if let (Some(pages), Some(tls)) = (&frontend.pages, &tls) {
        pages.use_certificate(tls);
    }
    let sites = websites::bind(&plan.config, &plan.checks, &frontend.s3_tasks).await?;
    let mut directories = prepare_directories(&plan.config, plan.kept_history.as_deref())?;
    directories.memory = plan.memory.clone();
    directories.accepts_outdated = plan.accepts_outdated;
    protect_real_store(&mut plan, &directories)?;
    if let Some(target) = &plan.hand_over {
        hand_over::prepare(&mut directories, target)?;
    }
    plan.secrets = plan.secrets.with_stored_key(&directories)?;
    let slots = connection_limit(&plan.config, &directories, extra_ports.len() + sites.len())?;
    let Some((mut roles, services, admin)) =
        start_unless_stopped(&mut plan, directories, &federation, context, &mut signals).await?
    else {
        return Ok(());
    };
    if plan.hand_over.is_some() {
        return Box::pin(hand_over::finish(&plan, roles, &mut signals)).await;
    }

    let gateway = frontend.create_gateway(&plan, &roles, (&services, &admin), federation, context);
    let replicas = roles.machine.running.subscribe();
    let opening = async {
        websites::serve(sites, &gateway, &slots, &frontend.s3_tasks);
        for port in [main_port].into_iter().chain(extra_ports) {
            let proxies = trusted_proxies(&plan.config.s3);
            let kind = port.kind;
            let listener = Listener::new(port.listen()?, tls.clone());
            let listener = listener.with_proxies(proxies).with_kind(kind);
            let tasks = frontend.s3_tasks.clone();
            let serving = listen::serve(listener, Arc::clone(&gateway), slots.clone(), tasks);
            frontend
                .s3_tasks
                .spawn_essential_until_done("s3 listener", serving);
        }
        frontend.become_ready(&plan, &admin, replicas).await?;
        reload_on_hangups(hangups, &plan.setup, &admin).await
    };
    let reason = tokio::select! {
        stop = signals.stop_requested() => stop.map_err(Into::into),
        failure = Box::pin(roles.machine.supervise(&plan.secrets)) => Err(failure),
        Err(error) = opening => Err(error),
    };
    if let Ok(signal) = &reason {
        tracing::info!(signal, "stopping");
        shutdown::drain(&frontend.s3_tasks, &plan.config).await;
    }
    frontend
        .console_tasks
        .stop_and_join(CONSOLE_STOP_TIMEOUT)
        .await;
    roles.stop().await;
    reason.map(drop)
}

impl Frontend {
    /// Starts the console, which reports `starting` until the server is ready.
    async fn open_console(
        config: &Config,
        s3_address: SocketAddr,
        audit: AuditLog,
        context: &ProcessContext,
    ) -> Result<Self> {
        let options = "--console-address, --console-port or console.address";
        let listener = sockets::bind(config.console.address, options).await?;
        let console_address = listener.local_addr()?;
        let s3_tasks = context.tasks.child();
        let console_tasks = context.tasks.child();
        let replicas = Arc::new(OnceLock::new());
        let probe = readiness_probe(Arc::clone(&replicas), s3_tasks.clone());
        let console = AdminListener::for_dev(
            context.metrics.clone(),
            Arc::clone(&probe),
            s3_address.port(),
        );
        console.protect_metrics(config.console.metrics_access()?);
        if config.is_for_real_data && config.has_unintended_public_metrics() {
            tracing::warn!(
                address = %console_address,
                "whoever reaches the console can read /metrics, with the names of all buckets: set console.public_metrics \
                 to false, or set console.metrics_token_file; to keep the metrics public, set console.public_metrics to true"
            );
        }
        let pages = WebPages::mount(config, &console);
        let serving = Arc::clone(&console).serve(listener, audit.clone(), console_tasks.clone());
        console_tasks.spawn_essential("console listener", serving);
        Ok(Self {
            s3_address,
            console_address,
            console,
            pages,
            probe,
            replicas,
            faults: Faults::default(),
            audit,
            s3_tasks,
            console_tasks,
        })
    }

    /// Creates the gateway, and enables the admin API and the test controls on the console.
    fn create_gateway(
        &self,
        plan: &Plan,
        roles: &Roles,
        (services, admin): (&Services, &Admin),
        federation: Federation,
        context: &ProcessContext,
    ) -> Arc<Gateway> {
        let Plan {
            config,
            secrets,
            setup,
            ..
        } = plan;
        let controls = test_controls::controls(test_controls::Controls {
            is_enabled: config.dev.has_test_controls(&secrets.root),
            root_keys: secrets.root.all().map(root_user::key_pair).collect(),
            admin: admin.clone(),
            provisioner: setup.provisioner.clone(),
            faults: self.faults.clone(),
            initial_faults: setup.faults.clone(),
            tasks: self.console_tasks.clone(),
        });

        roles.machine.status.send_modify(|status| {
            status.endpoint = banner::endpoint(config, self.s3_address);
            status.region.clone_from(&config.s3.region);
        });
        self.console.open_controls(Arc::clone(&controls));
        let probe = Arc::clone(&self.probe);
        let options = DevOptions {
            is_ready: Arc::new(move || probe() == Readiness::Ready),
            is_drop_in: config.is_drop_in,
            is_in_memory: config.dev.in_memory,
            accepts_any_location: config.is_drop_in && !config.is_set("s3.region"),
            creates_missing_buckets: config.dev.auto_create_buckets,
            cors_origins: config.cors_origins(&secrets.root),
            faults: self.faults.clone(),
            controls,
        };
        let extra_ports = config.dev.extra_ports.iter();
        let extra_addresses = extra_ports.map(|port| (self.s3_address.ip(), *port).into());
        let addresses = extra_addresses.chain([self.s3_address]).collect();
        let parts = GatewayParts {
            config,
            context,
            services,
            listener: &self.console,
            engine: &roles.engine,
            admin,
            remotes: &plan.remotes,
            audit: &self.audit,
            pages: self.pages.as_deref(),
        };
        parts.start(addresses, federation, Some(options), &roles.consumer_tasks)
    }

    /// Runs the init scripts. Then lets the health checks succeed, and prints the banner.
    async fn become_ready(
        &self,
        plan: &Plan,
        admin: &Admin,
        replicas: watch::Receiver<Replicas>,
    ) -> Result<()> {
        let config = &plan.config;
        let console = self.console_address;
        let target = ScriptTarget {
            config,
            endpoint: config.s3.url(local_address(self.s3_address)),
            console: local_address(console),
            root: &plan.secrets.root.primary,
        };
        let Setup {
            scripts,
            localstack_scripts,
            faults,
            ..
        } = &plan.setup;
        // Fault rules are meant for the tests, so they must not make an init script fail.
        let suspends_faults = scripts.len() + localstack_scripts.len() > 0 && !faults.is_empty();
        if suspends_faults {
            self.faults.replace(Vec::new());
        }
        for script in scripts {
            target.run(script).await?;
        }
        for script in localstack_scripts {
            target.attempt(script).await;
        }
        if suspends_faults {
            self.faults.replace(faults.clone());
        }
        reaper::start(&self.console_tasks).context("install the handler of SIGCHLD")?;
        tracing::info!(address = %console, web_pages = config.console.pages, "the console serves health checks (/-/ready), metrics (/metrics) and `cairn admin`");
        // Cannot fail, because the replicas are set only here.
        let _ = self.replicas.set(replicas);
        if config.is_for_real_data {
            banner::print_summary(plan, console, &admin.monitor.check().await);
        } else {
            banner::print(config, self.s3_address, console, plan.expects_rustfs);
        }
        Ok(())
    }
}

/// Installs the handler of SIGHUP. Returns `None`, and installs nothing, if the server runs in a terminal and
/// has no file to reload. In that case, closing the terminal should end the server.
fn handle_hangups(setup: &Setup) -> io::Result<Option<Signal>> {
    let has_terminal = io::stdin().is_terminal() || io::stderr().is_terminal();
    let is_needed = setup.has_provisioning_files || !has_terminal;
    is_needed.then(|| signal(SignalKind::hangup())).transpose()
}

/// Applies the provisioning again after each SIGHUP. Returns only if SIGHUP is not handled.
async fn reload_on_hangups(
    mut hangups: Option<Signal>,
    setup: &Setup,
    admin: &Admin,
) -> Result<()> {
    while let Some(hangups) = &mut hangups
        && hangups.recv().await.is_some()
    {
        setup.provisioner.reload(admin).await;
    }
    Ok(())
}

/// Prepares the directories, and checks the region if they contain no cluster yet.
fn prepare_directories(config: &Config, kept_history: Option<&Path>) -> Result<Directories> {
    let directories = Directories::discover_keeping(config, kept_history)?;
    restore::everything::check_complete(&directories)?;
    let directories = directories.prepare()?;
    if directories.are_new() {
        config.check_new_region()?;
    }
    Ok(directories)
}

/// Keeps a forgotten variable from opening a store that has had real keys.
fn protect_real_store(plan: &mut Plan, directories: &Directories) -> Result<()> {
    if directories.roster.has_own_keys {
        ensure!(
            !plan.secrets.root.primary.is_well_known(),
            "this store has had root keys of its own, so it refuses the well-known ones: set CAIRN_ROOT_ACCESS_KEY and \
             CAIRN_ROOT_SECRET_KEY, or start it with `cairn serve`"
        );
        plan.config.dev.require_explicit_test_controls();
    }
    Ok(())
}

/// Returns the limit on client connections. It may be lower than the configured one, because file descriptors
/// are reserved for disks and replicas first.
fn connection_limit(
    config: &Config,
    directories: &Directories,
    extra_listeners: usize,
) -> Result<ConnectionSlots> {
    let reserved = ReservedFiles {
        disks: directories.data().count(),
        replicas: replica_count(directories.for_metadata().count()),
        ..ReservedFiles::default()
    };
    let limit = open_files::raise();
    let count = open_files::connections(limit, reserved, config.s3.max_connections)?;
    // Each listener takes a slot before it waits for a connection, so extra listeners need slots of their
    // own.
    Ok(ConnectionSlots::new(count + extra_listeners))
}

/// Calls `start`. Returns `None` if the process receives a stop signal first.
async fn start_unless_stopped(
    plan: &mut Plan,
    directories: Directories,
    federation: &Federation,
    context: &ProcessContext,
    signals: &mut Signals,
) -> Result<Option<(Roles, Services, Admin)>> {
    let mut starting = Box::pin(start(plan, directories, federation, context));
    let stop = tokio::select! {
        started = &mut starting => return started.map(Some),
        stop = signals.stop_requested() => stop,
    };
    if let Ok(signal) = &stop {
        tracing::info!(signal, "stopping during startup");
    }
    // Stopping the tasks closes all open replicas, so that startup fails quickly instead of waiting for them.
    context.tasks.stop();
    if let Ok(Ok((roles, ..))) = tokio::time::timeout(DRAIN_TIMEOUT, starting).await {
        roles.stop().await;
    }
    stop?;
    Ok(None)
}

/// Starts all roles except the gateway, and provisions the users and buckets. Sets `s3.region` in the plan to
/// the region that the store really has.
async fn start(
    plan: &mut Plan,
    directories: Directories,
    federation: &Federation,
    context: &ProcessContext,
) -> Result<(Roles, Services, Admin)> {
    let is_new = directories.are_new() && directories.memory.is_none();
    let mut roles = Roles::start(&plan.config, directories, &plan.secrets, context).await?;
    if is_new {
        tracing::info!(directories = ?plan.config.dev.directories, "created a new, empty store");
    }
    plan.config.s3.region = roles.machine.replicas.region(&plan.config);
    let opening = async {
        let checks = plan.checks.clone();
        let (services, admin) = roles
            .open_admin(
                &plan.config,
                &plan.secrets,
                &plan.remotes,
                federation,
                checks,
            )
            .await?;
        if let Some(name) = &plan.kms_key {
            create_missing_key(&services.keys, name).await;
        }
        plan.setup.provisioner.apply(&admin).await?;
        // The gateway must accept the keys of provisioned users from its first request on.
        roles
            .start_watching(&services, &admin, &plan.secrets)
            .await?;
        if plan.config.is_for_real_data {
            // A store that another copy has replaced is quiet before it expires or sends anything.
            plan.remotes.places.check().await;
            if let Err(error) = Box::pin(empty_store::warn(plan, &roles, is_new)).await {
                tracing::debug!(%error, "failed to check whether the store is a mistaken one");
            }
        }
        check_key_owners(&services, &plan.config, &roles.consumer_tasks);
        roles.start_workers(&plan.config, &plan.secrets, &plan.remotes);
        anyhow::Ok((services, admin))
    };
    let opened = tokio::select! {
        opened = opening => opened,
        // The replicas close when the server stops, so a call to them would run into its timeout.
        () = context.tasks.stopped() => Err(anyhow!("the start was interrupted")),
    };
    match opened {
        Ok((services, admin)) => Ok((roles, services, admin)),
        Err(error) => {
            roles.stop().await;
            Err(error)
        }
    }
}

/// Creates the readiness probe. The process is ready when `replicas` has been set, the S3 API is not shutting
/// down, and the metadata groups have leaders.
fn readiness_probe(replicas: Arc<OnceLock<watch::Receiver<Replicas>>>, s3_tasks: Tasks) -> Probe {
    Arc::new(move || {
        if s3_tasks.is_stopping() {
            return Readiness::NotReady("stopping");
        }
        match replicas.get() {
            None => Readiness::NotReady("starting"),
            Some(replicas) if replicas.borrow().is_ready() => Readiness::Ready,
            Some(_) => Readiness::NotReady("no-metadata-leader"),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_config::{Aliases, Environment, RootKeys};

    async fn start_and_stop(config: &Config, directories: Directories) {
        let context = ProcessContext {
            clock: SystemClock::shared(),
            metrics: monitoring::DEV.metrics(),
            tasks: Tasks::new(),
        };
        let environment = Environment::default();
        let root = RootKeys::of_dev(config, &environment, &Aliases::default()).unwrap();
        let secrets = cairn_process::keys::master_key::Secrets::configured(root, config, &environment).unwrap();
        let roles = Box::pin(Roles::start(config, directories, &secrets, &context)).await;
        roles.unwrap().stop().await;
        shutdown::stop(&context.tasks).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn store_that_recorded_its_region_as_typed_starts_with_the_same_variable() {
        for typed in ["\"eu-west-1\"", " US-East-1 ", "my region", "\"\""] {
            let root = tempfile::tempdir().unwrap();
            let environment = Environment::from_pairs(&[("CAIRN_S3_REGION", typed)]);
            let mut config = Config::load(None, &environment).unwrap();
            config.dev.directories.push(root.path().to_owned());
            let mut unchecked = config.clone();
            unchecked.s3.region = typed.to_owned();
            let empty = Directories::discover(&config).unwrap().prepare().unwrap();
            start_and_stop(&unchecked, empty).await;

            start_and_stop(&config, prepare_directories(&config, None).unwrap()).await;
        }
    }
}
