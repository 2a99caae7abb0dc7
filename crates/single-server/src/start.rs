//! `cairn serve` and `cairn dev`: the order in which a single server starts, becomes ready and stops.
//!
//! 1. `plan` reads and checks the settings, the keys and the files for provisioning.
//! 2. `ports` reserves the ports, and `frontend` opens the console, which reports `starting`.
//! 3. `crate::directories` finds out what the directories contain. `crate::restore` may fill empty ones first.
//! 4. `crate::composition` starts metadata, storage and engine. The users and buckets of `setup` are created.
//! 5. `frontend` creates the gateway. The ports open, the scripts of `init_directory` run, and `banner` is printed.
//! 6. `crate::supervisor` follows the directories until a signal arrives. Then the parts stop in reverse order.

mod banner;
mod empty_store;
mod for_recovery;
mod frontend;
mod hand_over;
mod init_directory;
mod plan;
mod ports;
mod reaper;
mod setup;
mod small_machine;

use std::io::{self, IsTerminal};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use cairn_admin::Admin;
use cairn_backup::restore::check_complete;
use cairn_cli::arguments::{DevArguments, ServerArguments};
use cairn_cli::configure;
use cairn_config::{Aliases, Config, Environment};
use cairn_federation::Federation;
use cairn_gateway::listen::{self, ConnectionSlots, Listener};
use cairn_request_log::AuditLog;
use cairn_runtime::{SystemClock, Tasks};
use cairn_startup::context::ProcessContext;
use cairn_startup::gateway::trusted_proxies;
use cairn_startup::gateway::websites;
use cairn_startup::keys::cluster_keys::{check_key_owners, create_missing_key};
use cairn_startup::services::Services;
use cairn_startup::settings;
use cairn_startup::system::open_files::{self, ReservedFiles};
use cairn_startup::system::shutdown::{self, DRAIN_TIMEOUT};
use cairn_startup::system::signals::Signals;
use cairn_startup::{certificate, monitoring, workers};
use tokio::signal::unix::{Signal, SignalKind, signal};

use self::frontend::Frontend;
use self::plan::Plan;
use self::ports::ReservedPort;
use self::setup::Setup;
use crate::composition::Roles;
use crate::directories::{Directories, replica_count};
use crate::restore;

/// Runs `cairn serve` until SIGTERM or SIGINT.
///
/// # Errors
/// When a setting or a directory is unusable, or the running server has a failure that it cannot overcome.
pub fn serve(arguments: &ServerArguments) -> Result<()> {
    let environment = Environment::of_process()?;
    let mut config = configure::load_for_serve(arguments, &environment)?;
    config.require_real_days(&environment)?;
    if arguments.for_recovery {
        for_recovery::prepare(&mut config);
    }
    run(config, arguments, &environment, &Aliases::default())
}

/// Runs `cairn dev` until SIGTERM or SIGINT.
///
/// # Errors
/// As [`serve`].
pub fn dev(arguments: &DevArguments) -> Result<()> {
    let environment = Environment::of_process()?;
    let aliases = Aliases::of_process(arguments.foreign.as_ref())?;
    let config = configure::load(arguments, &environment, &aliases)?;
    run(config, &arguments.server, &environment, &aliases)
}

/// Reads the inputs, and runs the server on a new runtime.
fn run(
    config: Config,
    arguments: &ServerArguments,
    environment: &Environment,
    aliases: &Aliases,
) -> Result<()> {
    // Dropping the second value removes the directory of `--in-memory`, so it must outlive the runtime.
    let (plan, _memory_directory) = Plan::read(config, arguments, environment, aliases)?;
    let runtime = plan.config.node.runtime().context("start the runtime")?;
    let served = runtime.block_on(run_and_stop(plan));
    runtime.shutdown_timeout(shutdown::EXIT_TIMEOUT);
    served
}

/// Runs the server, and stops all tasks afterwards, even if startup failed or was interrupted.
async fn run_and_stop(plan: Plan) -> Result<()> {
    let clock = SystemClock::shared();
    let metrics = monitoring::SINGLE_SERVER.metrics();
    let context = ProcessContext {
        tasks: Tasks::for_process(clock.clone(), metrics.clone()),
        clock,
        metrics,
    };
    let (audit, audit_tasks) =
        monitoring::SINGLE_SERVER.start_audit(&plan.config, &plan.remotes, &context)?;
    // The supervisor is a job that runs outside of any task.
    let lifetime = Box::pin(serve_until_stopped(plan, audit, &context));
    let served = context.tasks.with_jobs(lifetime).await;
    shutdown::stop(&audit_tasks).await;
    shutdown::stop(&context.tasks).await;
    served
}

/// Starts the server, runs it until a signal or a failure, and stops it.
async fn serve_until_stopped(
    mut plan: Plan,
    audit: AuditLog,
    context: &ProcessContext,
) -> Result<()> {
    let mut signals = Signals::handle(&context.tasks).context("install the signal handlers")?;
    let hangups = handle_hangups(&plan.setup).context("install the handler of SIGHUP")?;
    let federation = settings::federation(
        &plan.config,
        Arc::clone(&context.clock),
        context.tasks.clone(),
    )?;
    // The ports are bound before any file is created, so that no files are left behind if a port is in use.
    let main_port = ReservedPort::main(&plan)?;
    let extra_ports = ReservedPort::extra(&plan.config)?;
    let frontend = Frontend::open_console(&plan.config, main_port.address, audit, context).await?;
    let tls = certificate::load(&plan.config.s3, context, &plan.checks, &frontend.s3_tasks).await?;
    if let (Some(pages), Some(tls)) = (&frontend.pages, &tls) {
        pages.use_certificate(tls);
    }
    let sites = websites::bind(&plan.config, &plan.checks, &frontend.s3_tasks).await?;
    if !restore_unless_stopped(&plan, context, &mut signals).await? {
        return Ok(());
    }
    let mut directories = planned_directories(&plan)?;
    protect_real_store(&mut plan, &directories)?;
    if let Some(target) = &plan.hand_over {
        hand_over::prepare(&mut directories, target)?;
    }
    plan.secrets = plan
        .secrets
        .with_stored_key(&directories.for_master_key())?;
    let slots = connection_limit(&plan.config, &directories)?;
    let Some((mut roles, services, admin)) =
        start_unless_stopped(&mut plan, directories, &federation, context, &mut signals).await?
    else {
        return Ok(());
    };
    if plan.hand_over.is_some() {
        return Box::pin(hand_over::finish(&plan, roles, &mut signals)).await;
    }

    let gateway = frontend.create_gateway(&plan, &roles, (&services, &admin), federation, context);
    let replicas = roles.supervisor.running.subscribe();
    let opening = async {
        websites::serve(sites, &gateway, &slots, &frontend.s3_tasks);
        for port in [main_port].into_iter().chain(extra_ports) {
            let kind = port.kind;
            let listener = Listener::new(port.listen()?, tls.clone()).with_kind(kind);
            let listener = listener.with_proxies(trusted_proxies(&plan.config.s3));
            let tasks = frontend.s3_tasks.clone();
            let serving = listen::serve(listener, Arc::clone(&gateway), slots.clone(), tasks);
            frontend
                .s3_tasks
                .spawn_essential_until_done("s3 listener", serving);
        }
        frontend.become_ready(&plan, &admin, replicas).await?;
        reload_on_hangups(hangups, &plan.setup, &admin).await
    };
    let disk_sleep = plan.config.disk_sleep();
    let reason = tokio::select! {
        stop = signals.stop_requested() => stop.map_err(Into::into),
        failure = Box::pin(roles.supervisor.supervise(&plan.secrets, &admin.monitor, disk_sleep)) => Err(failure),
        Err(error) = opening => Err(error),
    };
    roles.supervisor.end_sleep().await;
    if let Ok(signal) = &reason {
        tracing::info!(signal, "stopping");
        shutdown::drain(&frontend.s3_tasks, &plan.config).await;
    }
    frontend.close_console().await;
    roles.stop().await;
    reason.map(drop)
}

/// Installs the handler of SIGHUP. Returns `None`, and installs nothing, if the server runs in a terminal and
/// has no file to reload. In that case, closing the terminal should end the server.
fn handle_hangups(setup: &Setup) -> io::Result<Option<Signal>> {
    let has_terminal = io::stdin().is_terminal() || io::stderr().is_terminal();
    let is_needed = setup.provisioner.has_files() || !has_terminal;
    is_needed.then(|| signal(SignalKind::hangup())).transpose()
}

/// Applies the provisioning again after each SIGHUP, and keeps its fault in the status. Returns only if SIGHUP is not handled.
async fn reload_on_hangups(
    mut hangups: Option<Signal>,
    setup: &Setup,
    admin: &Admin,
) -> Result<()> {
    let provisioner = &setup.provisioner;
    let checks = admin.monitor.self_checks();
    while let Some(hangups) = &mut hangups {
        checks.set_provisioning_fault(provisioner.fault());
        tokio::select! {
            hangup = hangups.recv() => match hangup {
                Some(()) => provisioner.reload(&admin.access).await,
                None => break,
            },
            () = provisioner.wait_until_matched(&admin.access) => {}
        }
    }
    Ok(())
}

/// Restores `backup.restore_point` if that is due. Returns `false` if the process receives a stop signal first.
async fn restore_unless_stopped(
    plan: &Plan,
    context: &ProcessContext,
    signals: &mut Signals,
) -> Result<bool> {
    let restoring = restore::instead_of_new_store(&plan.config, &plan.secrets, &context.tasks);
    tokio::select! {
        biased;
        restored = Box::pin(restoring) => restored.map(|()| true),
        stop = signals.stop_requested() => {
            tracing::info!(signal = stop?, "stopping during the restore, which the next start continues");
            Ok(false)
        }
    }
}

/// Prepares the directories, with the choices of the command line.
fn planned_directories(plan: &Plan) -> Result<Directories> {
    let mut found = Directories::discover_keeping(&plan.config, plan.kept_history.as_deref())?;
    if plan.is_for_recovery && plan.accepts_outdated {
        found.record_giving_up();
    }
    let mut directories = prepare_directories(&plan.config, found)?;
    directories.memory.clone_from(&plan.memory);
    directories.accepts_outdated = plan.accepts_outdated;
    directories.is_for_recovery = plan.is_for_recovery;
    Ok(directories)
}

/// Prepares the directories, and checks the region if they contain no cluster yet.
fn prepare_directories(config: &Config, directories: Directories) -> Result<Directories> {
    check_complete(directories.responsive().map(|one| one.path.as_path()))?;
    let directories = directories.prepare()?;
    if directories.are_new() {
        ensure!(
            config.backup.restore_point.is_empty(),
            "the directories are empty, but backup.restore_point was not restored: start the server again"
        );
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
fn connection_limit(config: &Config, directories: &Directories) -> Result<ConnectionSlots> {
    let reserved = ReservedFiles {
        disks: directories.data().count(),
        replicas: replica_count(directories.for_metadata().count()),
        ..ReservedFiles::default()
    };
    let limit = open_files::raise();
    let count = open_files::connections(limit, reserved, config.s3.max_connections)?;
    Ok(ConnectionSlots::new(count))
}

/// Starts the roles and provisions the store. Returns `None` if the process receives a stop signal first.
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
    let is_created = directories.are_new();
    let is_new = is_created && directories.memory.is_none();
    let mut roles = Roles::start(&plan.config, directories, &plan.secrets, context).await?;
    if is_created {
        workers::record_new_store(roles.clients.meta.clone(), &roles.consumer_tasks);
    }
    if is_new {
        tracing::info!(directories = ?plan.config.data_directories(), "created a new, empty store");
    }
    plan.config.s3.region = roles.supervisor.replicas.region(&plan.config);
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
        plan.setup.provisioner.apply(&admin.access).await?;
        // The gateway must accept the keys of provisioned users from its first request on.
        roles
            .start_watching(&services, &admin, &plan.secrets)
            .await?;
        if plan.config.mode().checks_for_other_stores() {
            // A store that another copy has replaced is quiet before it expires or sends anything.
            roles.place_checker(&plan.remotes)().await;
            if let Err(error) = Box::pin(empty_store::warn(plan, &roles, is_new)).await {
                tracing::debug!(%error, "failed to check whether the store is a mistaken one");
            }
        }
        check_key_owners(&services, &plan.config, &roles.consumer_tasks);
        roles.start_workers(&plan.config, &plan.remotes, &services, &admin);
        roles.start_alerts(&plan.config, &plan.remotes, &admin);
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

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_config::RootKeys;

    async fn start_and_stop(config: &Config, directories: Directories) {
        let context = ProcessContext {
            clock: SystemClock::shared(),
            metrics: monitoring::SINGLE_SERVER.metrics(),
            tasks: Tasks::new(),
        };
        let environment = Environment::default();
        let root = RootKeys::of_dev(config, &environment, &Aliases::default()).unwrap();
        let secrets =
            cairn_startup::keys::master_key::Secrets::configured(root, config, &environment)
                .unwrap();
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
            config.set_data_directories(vec![root.path().to_owned()]);
            let mut unchecked = config.clone();
            unchecked.s3.region = typed.to_owned();
            let empty = Directories::discover(&config).unwrap().prepare().unwrap();
            start_and_stop(&unchecked, empty).await;

            let found = Directories::discover(&config).unwrap();
            start_and_stop(&config, prepare_directories(&config, found).unwrap()).await;
        }
    }
}
