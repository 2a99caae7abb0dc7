//! `cairn restore`: starts the roles of a new server, without a gateway and workers, while `cairn-backup` fills it.

use std::io::{self, Write};
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_backup::points;
use cairn_backup::restore::{FullRestore, NewDirectories};
use cairn_cli::arguments::FullRestoreArguments;
use cairn_config::{Aliases, Config, Environment, RootKeys};
use cairn_process::context::ProcessContext;
use cairn_process::keys::master_key::Secrets;
use cairn_process::monitoring::SINGLE_SERVER;
use cairn_process::settings::backup;
use cairn_process::system::shutdown;
use cairn_runtime::{SystemClock, Tasks};
use cairn_types::mode::Mode;

use crate::composition::Roles;
use crate::directories::Directories;
use crate::directories::ellipsis::expand_all;

/// Interval at which the new copies of the metadata are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Time after which the server is left to finish the copies of the metadata.
const COPIES_TIMEOUT: Duration = Duration::from_mins(10);

/// Lists the points of a backup, or restores one into empty directories.
///
/// # Errors
/// When the arguments or settings are invalid, or the restore fails or is incomplete.
pub fn run(arguments: &FullRestoreArguments) -> Result<()> {
    let environment = Environment::of_process()?;
    let mut config = Config::load(arguments.config.as_deref(), &environment)?;
    if let Some(from) = &arguments.from {
        config.backup.set_place(if from.contains("://") {
            from.clone()
        } else {
            std::path::absolute(from)?.display().to_string()
        });
    }
    if let Some(file) = &arguments.master_key_file {
        config.cluster.master_key_file.clone_from(file);
    }
    if !arguments.directories.is_empty() {
        config.set_data_directories(arguments.directories.clone());
    }
    config.set_data_directories(expand_all(config.data_directories())?);
    config.serve.meta_directories = expand_all(&config.serve.meta_directories)?;
    config.set_mode(Mode::Restore)?;
    config.backup.on_disks = false;
    // Nothing listens, so the root keys do not matter.
    let root = RootKeys::of_dev(&config, &Environment::default(), &Aliases::default())?;
    let secrets = Secrets::configured(root, &config, &environment)?;
    cairn_process::system::open_files::raise();
    let runtime = config.node.runtime().context("start the runtime")?;
    let restored = runtime.block_on(Box::pin(restore(arguments, &config, &secrets)));
    runtime.shutdown_timeout(shutdown::EXIT_TIMEOUT);
    restored
}

async fn restore(
    arguments: &FullRestoreArguments,
    config: &Config,
    secrets: &Secrets,
) -> Result<()> {
    let keys = secrets.ring().context(
        "the backup is encrypted: name your copy of the master key with --master-key-file",
    )?;
    let location = backup::location(&config.backup)?;
    let store = location
        .context("name the place of the backup with --from")?
        .open();
    if arguments.list {
        print(&points::list(&store, keys).await?);
        return Ok(());
    }
    let directories = NewDirectories {
        metadata: config.serve.meta_directories.clone(),
        data: config.data_directories().to_vec(),
    };
    let point = arguments.point.as_deref();
    let restore = FullRestore::begin(&store, keys, point, directories, print).await?;

    let context = ProcessContext {
        clock: SystemClock::shared(),
        metrics: SINGLE_SERVER.metrics(),
        tasks: Tasks::new(),
    };
    let mut prepared = Directories::discover(config)?.prepare()?;
    // The original may run on this machine.
    prepared.forgo_witness();
    prepared.roster.has_own_keys = true;
    let mut roles = Box::pin(Roles::start(config, prepared, secrets, &context)).await?;
    let missing = Box::pin(fill(&mut roles, &restore, secrets)).await;
    let recorded = restore.record(&roles.clients.meta).await;
    roles.stop().await;
    shutdown::stop(&context.tasks).await;
    let missing = missing?;
    recorded?;
    restore.finish(missing)
}

/// Writes the blobs and the copies of the metadata. Returns the number of blobs that the backup lacks.
async fn fill(roles: &mut Roles, restore: &FullRestore, secrets: &Secrets) -> Result<u64> {
    let clients = &roles.clients;
    clients.wait_for_format().await;
    let missing = restore
        .write_objects(&clients.meta, &clients.topology, &roles.engine)
        .await?;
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

fn print(line: &str) {
    // The restore goes on even if the output is closed.
    let _ = writeln!(io::stdout(), "{}", cairn_admin::printable::text(line));
}
