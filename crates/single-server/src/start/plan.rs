//! Reads and checks the inputs of a server: its settings, its keys and its files for provisioning.

use std::path::{Path, PathBuf};

use anyhow::Result;
use cairn_cli::arguments::ServerArguments;
use cairn_config::{Aliases, Config, Environment, RootKeys};
use cairn_startup::clients::remotes::Remotes;
use cairn_startup::keys::master_key::Secrets;
use cairn_startup::settings;
use cairn_startup::system::paths::canonical;
use cairn_startup::system::{polling, processor};
use cairn_status::inspect::SelfChecks;
use cairn_storage::memory::{Memory, MemoryDirectory};
use rustix::fs::Access;

use super::setup::Setup;
use super::small_machine;
use crate::directories::ellipsis;

/// Checked inputs of a server. They are all read before the server opens a port or a data directory.
pub(super) struct Plan {
    pub(super) config: Config,
    pub(super) secrets: Secrets,
    pub(super) remotes: Remotes,
    pub(super) setup: Setup,
    pub(super) checks: SelfChecks,
    /// Memory that holds the object data, if the server runs with `--in-memory`.
    pub(super) memory: Option<Memory>,
    /// Whether the caller expects `RustFS`, with its banner and a port that opens at once.
    pub(super) expects_rustfs: bool,
    /// Name of a cluster key that is created if it is missing.
    pub(super) kms_key: Option<String>,
    pub(super) accepts_outdated: bool,
    pub(super) is_for_recovery: bool,
    /// Directory of `--accept-outdated=DIR`.
    pub(super) kept_history: Option<PathBuf>,
    /// Directory of `--hand-over`.
    pub(super) hand_over: Option<PathBuf>,
}

impl Plan {
    /// Completes and checks `config`, reads the keys, and starts the log. Blocks.
    ///
    /// With `--in-memory`, also returns the directory of the server's files, which is removed when it is dropped.
    pub(super) fn read(
        mut config: Config,
        arguments: &ServerArguments,
        environment: &Environment,
        aliases: &Aliases,
    ) -> Result<(Self, Option<MemoryDirectory>)> {
        let unused = config.check_one_server()?;
        anyhow::ensure!(
            config.backup.destination.is_empty() || !config.dev.in_memory,
            "a store in memory has no backup: remove backup.destination or dev.in_memory"
        );
        let hand_over = arguments.hand_over.as_deref().map(canonical);
        expand_directories(&mut config, hand_over.as_deref())?;
        if let Some(name) = &arguments.node_name {
            config.node.name.clone_from(name);
        }
        check_disk_classes(&config)?;
        let root = if config.mode().generates_root_keys() {
            RootKeys::of_serve(&config, environment)?
        } else {
            RootKeys::of_dev(&config, environment, aliases)?
        };
        let secrets = Secrets::configured(root, &config, environment)?;
        let setup = Setup::read(&config)?;
        settings::start_logging(&config, environment)?;
        polling::configure(environment)?;
        for mistake in unused {
            tracing::warn!(%mistake, "ignored a setting");
        }
        if config.mode().reads_aliases() {
            aliases.log_ignored(config.mode());
        } else {
            Aliases::log_unread();
        }
        settings::add_webhooks(&mut config, aliases);
        let kms_key = aliases.add_kms_key(&mut config);
        secrets.root.log_warnings();
        let remotes = Remotes::all(&config)?;
        processor::log_build_and_kernels();
        let memory_directory = config
            .dev
            .in_memory
            .then(MemoryDirectory::create)
            .transpose()?;
        let memory = memory_directory
            .as_ref()
            .map(|directory| use_memory(&mut config, directory.path()));
        if memory.is_none() {
            small_machine::adapt(&mut config);
        }
        select_spool_directory(&mut config);
        let plan = Self {
            config,
            secrets,
            remotes,
            setup,
            checks: SelfChecks::default(),
            memory,
            expects_rustfs: aliases.expects_rustfs,
            kms_key,
            accepts_outdated: arguments.accept_outdated.is_some(),
            is_for_recovery: arguments.for_recovery,
            kept_history: arguments.accept_outdated.iter().flatten().last().cloned(),
            hand_over,
        };
        Ok((plan, memory_directory))
    }
}

/// Expands the ranges in the directories, and makes `hand_over` the last directory for metadata. Blocks.
fn expand_directories(config: &mut Config, hand_over: Option<&Path>) -> Result<()> {
    let directories = if config.mode().reads_directories_as_minio() {
        ellipsis::expand_all_as_minio(config.data_directories())?
    } else {
        ellipsis::expand_all(config.data_directories())?
    };
    config.set_data_directories(directories);
    config.serve.meta_directories = ellipsis::expand_all(&config.serve.meta_directories)?;
    let meta_directories = &mut config.serve.meta_directories;
    meta_directories.retain(|path| hand_over.is_none_or(|only| canonical(path) != only));
    meta_directories.extend(hand_over.map(Path::to_owned));
    Ok(())
}

/// Checks that the classes of disks leave a directory for the write pool.
fn check_disk_classes(config: &Config) -> Result<()> {
    let directories = config.data_directories();
    let classes = config.disk_classes(directories)?;
    anyhow::ensure!(
        directories.iter().any(|path| classes.of(path).is_empty()),
        "storage.disk_class and storage.disk_classes must leave a directory in the default class, for STANDARD objects"
    );
    Ok(())
}

/// Changes the configuration so that the server writes nothing to a disk, and returns the memory for object
/// data. `directory` is on a file system in memory, and takes the few files that the server still needs.
fn use_memory(config: &mut Config, directory: &Path) -> Memory {
    // Resident memory counts against the room for objects, so the allocator must not keep freed pages for later.
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    let memory = Memory::new(Some(config.dev.memory_limit_bytes).filter(|limit| *limit > 0));
    config.set_data_directories(vec![directory.to_owned()]);
    config.serve.meta_directories.clear();
    config.storage.disk_class.clear();
    config.storage.disk_classes.clear();
    if !config.is_set("engine.spool_directory") {
        directory.clone_into(&mut config.engine.spool_directory);
    }
    if config.engine.budget_bytes == 0 {
        // The budget of one core fits into the headroom that objects leave free, and no read waits for a disk.
        config.engine.budget_bytes = settings::default_budget_bytes(memory.limit_bytes(), 1);
    }
    tracing::info!("all data is kept in memory, and is lost when the server stops");
    memory
}

/// Moves the spool to the first data directory if its default directory is not writable, as in a container
/// with a read-only root file system.
fn select_spool_directory(config: &mut Config) {
    let is_writable = rustix::fs::access(&config.engine.spool_directory, Access::WRITE_OK).is_ok();
    if !is_writable
        && !config.is_set("engine.spool_directory")
        && let Some(first) = config.data_directories().first().cloned()
    {
        config.engine.spool_directory = first;
    }
}
