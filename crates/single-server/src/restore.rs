//! Restore of a single server, by `cairn restore` or by `backup.restore_point`: starts the roles of the new server,
//! without a gateway and workers, while `cairn-backup` fills it.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_backup::points;
use cairn_backup::restore::{NewDirectories, RestoreSource, ServerRestore};
use cairn_cli::arguments::FullRestoreArguments;
use cairn_config::{Aliases, Config, Environment, RootKeys};
use cairn_runtime::{SystemClock, Tasks};
use cairn_startup::context::ProcessContext;
use cairn_startup::keys::master_key::Secrets;
use cairn_startup::monitoring::SINGLE_SERVER;
use cairn_startup::restore;
use cairn_startup::system::shutdown;
use cairn_types::mode::Mode;

use crate::composition::Roles;
use crate::directories::Directories;
use crate::directories::ellipsis::expand_all;

/// Interval at which the new copies of the metadata are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Time after which the server is left to finish the copies of the metadata.
const COPIES_TIMEOUT: Duration = Duration::from_mins(10);

/// Lists the points of a backup, or restores one into the directories of a server. `config` has the place and the file
/// of the master key from the arguments already.
///
/// # Errors
/// When the arguments or settings are invalid, or the restore fails or is incomplete.
pub fn run(
    arguments: &FullRestoreArguments,
    mut config: Config,
    environment: &Environment,
) -> Result<()> {
    if !arguments.directories.is_empty() {
        config.set_data_directories(arguments.directories.clone());
    }
    config.set_data_directories(expand_all(config.data_directories())?);
    config.serve.meta_directories = expand_all(&config.serve.meta_directories)?;
    let config = for_restore(config)?;
    // Nothing listens, so the root keys do not matter.
    let root = RootKeys::of_dev(&config, &Environment::default(), &Aliases::default())?;
    let secrets = Secrets::configured(root, &config, environment)?;
    let point = arguments.point.as_deref();
    let source = restore::source(&config, secrets.ring(), point, restore::print)?;
    cairn_startup::system::open_files::raise();
    let runtime = config.node.runtime().context("start the runtime")?;
    let restored = runtime.block_on(Box::pin(async {
        if arguments.list {
            return list(&source).await;
        }
        let missing = into_directories(&config, &[], &secrets, &source, Tasks::new()).await?;
        source.show_steps_for_server(missing)
    }));
    runtime.shutdown_timeout(shutdown::EXIT_TIMEOUT);
    restored
}

/// Prints the points. If they are of several histories, a note names the latest one, unless that is not clear.
/// `cairn-cluster recover` reads that note.
async fn list(source: &RestoreSource) -> Result<()> {
    let listing = points::list(&source.store, &source.keys).await?;
    restore::print_list(&listing);
    if listing.has_several_histories
        && source.point.is_none()
        && let Ok(point) = source.preview().await
    {
        cairn_cli::operator::report_line(&format!("The latest backup is {}.", point.number));
    }
    Ok(())
}

/// Restores `backup.restore_point` if the server would otherwise create a new store, or continues that restore. Its
/// tasks are children of `tasks`. May be dropped at any time.
pub(crate) async fn instead_of_new_store(
    config: &Config,
    secrets: &Secrets,
    tasks: &Tasks,
) -> Result<()> {
    let point = &config.backup.restore_point;
    // The start itself reports directories that cannot be used.
    let are_new = || {
        let found = Directories::discover(config).and_then(Directories::prepare);
        found.is_ok_and(|found| found.are_new())
    };
    let is_due = !point.is_empty() && (new_directories(config).are_unfinished() || are_new());
    if !is_due {
        return Ok(());
    }
    let restoring = async {
        let source = restore::source(config, secrets.ring(), Some(point), restore::log)?;
        cairn_startup::system::open_files::raise();
        let config = for_restore(config.clone())?;
        into_directories(&config, &[], secrets, &source, tasks.child()).await
    };
    let missing_blobs = Box::pin(restoring)
        .await
        .context("cannot restore backup.restore_point, and created no empty store")?;
    if missing_blobs > 0 {
        tracing::warn!(
            missing_blobs,
            "the backup lacks data; all else is restored, and `cairn admin fsck` names the objects"
        );
    }
    Ok(())
}

pub(crate) fn for_restore(mut config: Config) -> Result<Config> {
    config.set_mode(Mode::Restore)?;
    config.backup.on_disks = false;
    Ok(config)
}

pub(crate) fn new_directories(config: &Config) -> NewDirectories {
    NewDirectories {
        metadata: config.serve.meta_directories.clone(),
        data: config.data_directories().to_vec(),
    }
}

/// Restores a point, or continues its restore. Returns the number of blobs that the backup lacks.
///
/// `added` has those directories of `config` that the server is to find by itself, because its settings lack them.
pub(crate) async fn into_directories(
    config: &Config,
    added: &[PathBuf],
    secrets: &Secrets,
    source: &RestoreSource,
    tasks: Tasks,
) -> Result<u64> {
    let restore = ServerRestore::begin(source, new_directories(config)).await?;
    let missing = if let Some(missing) = restore.earlier_result() {
        missing
    } else {
        let context = ProcessContext {
            clock: SystemClock::shared(),
            metrics: SINGLE_SERVER.metrics(),
            tasks,
        };
        let mut prepared = Directories::discover(config)?.prepare()?;
        // The original may run on this machine.
        prepared.forgo_witness();
        prepared.roster.has_own_keys = true;
        for directory in &mut prepared.roster.directories {
            directory.is_added |= added.contains(&directory.path);
        }
        let mut roles = Box::pin(Roles::start(config, prepared, secrets, &context)).await?;
        let filled = Box::pin(fill(&mut roles, config, secrets, source.show)).await;
        roles.stop().await;
        shutdown::stop(&context.tasks).await;
        filled.context("the restore is interrupted, and continues if you repeat it")?
    };
    restore.finish(missing)?;
    Ok(missing)
}

/// Writes the blobs and the copies of the metadata. Returns the number of blobs that the backup lacks.
async fn fill(
    roles: &mut Roles,
    config: &Config,
    secrets: &Secrets,
    show: fn(&str),
) -> Result<u64> {
    let clients = &roles.clients;
    let mut job = clients.restore_job(config, secrets.ring(), &roles.consumer_tasks)?;
    match Box::pin(clients.restored_tiers(config, secrets)).await {
        Ok(tiers) => job.tiers = tiers,
        Err(error) => show(&format!("Cannot use the cold tiers here: {error:#}.")),
    }
    let missing = job.run_on_server(show).await?;
    let deadline = clients.context.clock.monotonic() + COPIES_TIMEOUT;
    loop {
        Box::pin(roles.supervisor.run_round(secrets)).await?;
        let status = roles.supervisor.status.borrow().clone();
        let is_settled =
            roles.supervisor.directories.roster.holders.len() >= status.metadata_copies_wanted;
        if is_settled || clients.context.clock.monotonic() > deadline {
            return Ok(missing);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
