//! `cairn dev`: a complete cluster in one process.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use cairn_admin::users::UserSpec;
use cairn_admin::{Admin, Console, Readiness};
use cairn_gateway::listen::{self, ConnectionSlots};
use cairn_runtime::{SystemClock, Tasks};

use crate::arguments::DevArguments;
use crate::certificate;
use crate::clients::{self, ProcessContext};
use crate::composition::Roles;
use crate::config::{Config, Environment, RootCredentials};
use crate::directories::Directories;
use crate::master_key::Secrets;
use crate::monitoring;
use crate::open_files::{self, ReservedFiles};
use crate::provisioning::{self, Provisioning};
use crate::replicas::Replicas;
use crate::signals::Signals;

/// Data directory if none is configured.
const DEFAULT_DIRECTORY: &str = "cairn-data";

/// Timeout for requests in flight to finish after a stop signal.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout for ending the remaining tasks, whose results are no longer needed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs the server until SIGTERM or SIGINT.
pub(crate) fn run(arguments: &DevArguments) -> Result<()> {
    let environment = Environment::of_process()?;
    let config = configure(arguments, &environment)?;
    let secrets = Secrets::configured(environment.root_credentials()?, &config, &environment)?;
    let provisioning = arguments.provision.as_deref().map(provisioning::read);
    let Provisioning { users, warnings } = provisioning.transpose()?.unwrap_or_default();
    config.start_logging(&environment)?;
    for warning in warnings {
        tracing::warn!(%warning, "the provisioning file has a suspicious value");
    }
    cairn_erasure::cpu_check()?;
    let runtime = config.node.runtime().context("start the runtime")?;
    let served = runtime.block_on(serve(&config, secrets, &users));
    runtime.shutdown_timeout(EXIT_TIMEOUT);
    served
}

/// Loads the configuration: the file, overridden by the environment, overridden by the command line.
fn configure(arguments: &DevArguments, environment: &Environment) -> Result<Config> {
    let mut config = Config::load(arguments.config.as_deref(), environment)?;
    if !arguments.directories.is_empty() {
        config.dev.directories.clone_from(&arguments.directories);
    }
    if config.dev.directories.is_empty() {
        config
            .dev
            .directories
            .push(PathBuf::from(DEFAULT_DIRECTORY));
    }
    if let Some(address) = arguments.address {
        config.s3.address = address;
    }
    if let Some(address) = arguments.console_address {
        config.console.address = address;
    }
    if let Some(port) = arguments.port {
        config.s3.address.set_port(port);
    }
    if let Some(port) = arguments.console_port {
        config.console.address.set_port(port);
    }
    if let Some(profile) = &arguments.profile {
        config.dev.profile.clone_from(profile);
    }
    config.profile()?;
    Ok(config)
}

/// Runs the server, and stops all tasks afterwards, even if the start failed or was interrupted.
async fn serve(config: &Config, secrets: Secrets, users: &[UserSpec]) -> Result<()> {
    let tasks = Tasks::new();
    let served = Box::pin(serve_until_stopped(config, secrets, users, tasks.clone())).await;
    clients::stop(&tasks).await;
    served
}

async fn serve_until_stopped(
    config: &Config,
    secrets: Secrets,
    users: &[UserSpec],
    tasks: Tasks,
) -> Result<()> {
    let mut signals = Signals::handle(&tasks).context("install the signal handlers")?;
    // The ports are bound before any file is created, so a start that fails because of a used port leaves no
    // files behind. Clients that connect early wait until they are accepted.
    let s3_listener = clients::bind(config.s3.address, "--address, --port or s3.address").await?;
    let console_options = "--console-address, --console-port or console.address";
    let console_listener = clients::bind(config.console.address, console_options).await?;
    let s3_address = s3_listener.local_addr()?;
    let console_address = console_listener.local_addr()?;
    let (frontend, console_tasks) = (tasks.child(), tasks.child());
    let metrics = monitoring::DEV.metrics();
    let s3_listener = certificate::listener(&config.s3, s3_listener, &metrics, &frontend).await?;
    let directories = prepare_directories(config)?;
    let secrets = secrets.with_stored_key(&directories)?;
    let places = connection_limit(config, &directories)?;
    let context = ProcessContext {
        clock: SystemClock::shared(),
        metrics,
        tasks,
    };
    let ready = Arc::new(OnceLock::new());
    let probe = readiness_probe(Arc::clone(&ready), frontend.clone());
    let console = Console::new(context.metrics.clone(), probe);
    let serving = Arc::clone(&console).serve(console_listener, console_tasks.clone());
    console_tasks.spawn_essential("console listener", serving);

    let mut starting = Box::pin(start(config, &secrets, &directories, users, &context));
    let (roles, admin) = tokio::select! {
        started = &mut starting => started?,
        stop = signals.stop_requested() => {
            if let Ok(signal) = &stop {
                tracing::info!(signal, "stopping during startup");
            }
            // Closes all open replicas, so that the start fails soon instead of waiting for them.
            context.tasks.stop();
            if let Ok(Ok((roles, _))) = tokio::time::timeout(DRAIN_TIMEOUT, starting).await {
                roles.stop().await;
            }
            return stop.map(drop).map_err(Into::into);
        }
    };
    let engine = roles.engine.clone();
    let identities = roles.clients.identities.clone();
    let gateway = clients::gateway(
        config,
        &secrets,
        roles.cluster,
        identities,
        engine,
        &context,
    );
    let serving = listen::serve(s3_listener, gateway, places, frontend.clone());
    frontend.spawn_essential_until_done("s3 listener", serving);
    console.open(admin);
    // Cannot fail, because `ready` is set only here.
    let _ = ready.set(roles.replicas.clone());
    announce(&config.s3.url(s3_address), console_address, &secrets.root);

    let reason = tokio::select! {
        stop = signals.stop_requested() => stop.map_err(Into::into),
        failure = roles.replicas.failed() => Err(failure),
    };
    if let Ok(signal) = &reason {
        tracing::info!(signal, "stopping");
        let drain_delay = Duration::from_millis(config.s3.drain_delay_ms);
        if !frontend.stop_and_join(DRAIN_TIMEOUT + drain_delay).await {
            tracing::warn!("some requests did not finish in time");
        }
    }
    console_tasks.stop_and_join(Duration::from_secs(1)).await;
    roles.stop().await;
    reason.map(drop)
}

/// Prepares the directories, and checks the region if they contain no cluster yet.
fn prepare_directories(config: &Config) -> Result<Directories> {
    let directories = Directories::prepare(&config.dev.directories)?;
    if directories.cluster.is_none() && !directories.has_disks {
        config.check_new_region()?;
    }
    Ok(directories)
}

/// Returns the limit of client connections. It may be lower than configured, because disks and replicas need
/// some of the files that the process may open.
fn connection_limit(config: &Config, directories: &Directories) -> Result<ConnectionSlots> {
    let reserved = ReservedFiles {
        disks: directories.disks.len(),
        replicas: directories.replica_count,
        ..ReservedFiles::default()
    };
    let limit = open_files::raise();
    let count = open_files::connections(limit, reserved, config.s3.max_connections)?;
    Ok(ConnectionSlots::new(count))
}

/// Starts all roles except the gateway, and provisions the users.
async fn start(
    config: &Config,
    secrets: &Secrets,
    directories: &Directories,
    users: &[UserSpec],
    context: &ProcessContext,
) -> Result<(Roles, Admin)> {
    let roles = Roles::start(config, directories, context).await?;
    let opening = async {
        let admin = roles.open_admin(config, secrets, context).await?;
        provisioning::apply(&admin.users, users).await?;
        anyhow::Ok(admin)
    };
    let opened = tokio::select! {
        opened = opening => opened,
        // The replicas close on a stop, so a call to them would run into its timeout.
        () = context.tasks.stopped() => Err(anyhow!("the start was interrupted")),
    };
    match opened {
        Ok(admin) => Ok((roles, admin)),
        Err(error) => {
            roles.stop().await;
            Err(error)
        }
    }
}

/// Creates the readiness probe. The process is not ready before `ready` is set, while the frontend stops, or
/// without a metadata leader.
fn readiness_probe(ready: Arc<OnceLock<Replicas>>, frontend: Tasks) -> cairn_admin::console::Probe {
    Arc::new(move || {
        if frontend.is_stopping() {
            return Readiness::NotReady("stopping");
        }
        match ready.get() {
            None => Readiness::NotReady("starting"),
            Some(replicas) if replicas.is_ready() => Readiness::Ready,
            Some(_) => Readiness::NotReady("no-metadata-leader"),
        }
    })
}

/// Prints the addresses to stdout, and warns about the default keys.
fn announce(s3: &str, console: SocketAddr, credentials: &RootCredentials) {
    if credentials.are_default {
        tracing::warn!(
            "using the default keys cairnadmin/cairnadmin: everyone who can reach this server has full access; \
             set CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY"
        );
    }
    tracing::info!(address = %console, "the console serves health checks (/-/ready), metrics (/metrics) and `cairn admin`; it has no web interface");
    // Programs parse these three lines. The server runs even if stdout is closed.
    let _ = writeln!(io::stdout(), "API: {s3}\nConsole: http://{console}\nReady.");
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn start_and_stop(config: &Config, directories: &Directories) {
        let context = ProcessContext {
            clock: SystemClock::shared(),
            metrics: monitoring::DEV.metrics(),
            tasks: Tasks::new(),
        };
        let roles = Box::pin(Roles::start(config, directories, &context)).await;
        roles.unwrap().stop().await;
        clients::stop(&context.tasks).await;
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
            let empty = Directories::prepare(&config.dev.directories).unwrap();
            start_and_stop(&unchecked, &empty).await;

            start_and_stop(&config, &prepare_directories(&config).unwrap()).await;
        }
    }
}
