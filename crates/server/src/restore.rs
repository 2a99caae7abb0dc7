//! `cairn restore`, `cairn admin restore-metadata` and `cairn salvage`: their arguments, and the settings and roles that
//! they need.
//!
//! They work on the directories of a stopped metadata node or server. `cairn_backup::restore` does the work.

use std::io::{self, Write};
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use cairn_backup::restore::{
    MetadataDraft, Outcome, ReadableCopies, Restored, StoppedServer, TooFewDisks, new_target,
    salvage, unchanged,
};
use cairn_cli::arguments::{
    FullRestoreArguments, RestoreArguments, SalvageArguments, TargetArguments,
};
use cairn_cli::operator::{block_on, print};
use cairn_config::{Config, Environment, Member, Role};
use cairn_meta::RestoreTarget;
use cairn_runtime::Tasks;
use cairn_single_server::directories::{check_one_history, ellipsis, with_added};
use cairn_single_server::replicas::move_aside;
use cairn_startup::keys::master_key::existing_keys;
use cairn_startup::restore;
use cairn_startup::settings::backup;
use cairn_startup::system::shutdown;

use crate::roles::{check_members_are_new, check_nobody_runs, offered_disks};

const NO_KEY: &str = "the backup is encrypted, but there is no master key: put master.key back, or name \
                      your copy with --master-key-file";

/// Runs `cairn restore`: for a cluster if the configuration has members and no directories are named.
pub(super) fn everything(arguments: &FullRestoreArguments) -> Result<()> {
    let environment = Environment::of_process()?;
    let mut config = Config::load(arguments.config.as_deref(), &environment)?;
    if let Some(from) = &arguments.from {
        config.backup.destination = if from.contains("://") {
            from.clone()
        } else {
            std::path::absolute(from)?.display().to_string()
        };
    }
    if let Some(file) = &arguments.master_key_file {
        config.cluster.master_key_file.clone_from(file);
    }
    if let Some(file) = &arguments.ca_file {
        config.backup.ca_file.clone_from(file);
    }
    if arguments.list || !arguments.directories.is_empty() || config.cluster.members.is_empty() {
        return cairn_single_server::restore::run(arguments, config, &environment);
    }
    config.check_role(Role::Meta)?;
    let keys = existing_keys(&config, &environment, &[])?;
    let point = arguments.point.as_deref();
    let source = restore::source(&config, keys.as_ref(), point, restore::print)?;
    cairn_startup::system::open_files::raise();
    let node = &config.node;
    let target = new_target(&config.meta.directory, node.name.clone(), node.advertised());
    let runtime = node.runtime().context("start the runtime")?;
    let restored = runtime.block_on(Box::pin(async {
        check_members_are_new(&config).await?;
        source.restore_node(&target).await
    }));
    runtime.shutdown_timeout(shutdown::EXIT_TIMEOUT);
    restored.map(|()| source.show_steps_for_cluster())
}

/// Runs `cairn salvage`.
pub(super) fn salvage(arguments: &SalvageArguments) -> Result<()> {
    let consent = salvage::Consent {
        accepts_loss: arguments.accept_loss,
        is_only_copy: arguments.only_copy,
    };
    let text = salvage::run(&arguments.directory, consent)?;
    // The work is done, even if stdout is closed.
    let _ = write!(io::stdout(), "{text}");
    Ok(())
}

/// Runs `cairn admin restore-metadata`.
pub(super) fn run(
    target: &TargetArguments,
    json: bool,
    arguments: &RestoreArguments,
) -> Result<()> {
    cairn_startup::system::umask::restrict_umask();
    ensure!(
        target.cluster.is_none() && target.console_address.is_none(),
        "restore-metadata works on files: name the configuration of one metadata node with --config, or the \
         directories of `cairn serve` after --from-disks"
    );
    let environment = Environment::of_process()?;
    let mut config = Config::load(target.config.as_deref(), &environment)?;
    if let Some(place) = &arguments.from_backup {
        config.backup.destination.clone_from(place);
    }
    if let Some(file) = &arguments.master_key_file {
        config.cluster.master_key_file.clone_from(file);
    }
    let directories = server_directories(arguments, &config, target.config.is_some())?;
    let restored = if let Some(directories) = directories {
        restore_server(&directories, &config, &environment, arguments)?
    } else {
        let draft = block_on(Box::pin(prepare_node(&config, &environment, arguments)))?;
        if json && draft.as_ref().is_err_and(anyhow::Error::is::<TooFewDisks>) {
            print(json, &serde_json::json!({"lacks_disks": true}), String::new)?;
        }
        draft?.finish(outcome(arguments))?
    };
    print(json, &restored, || restored.text())
}

fn outcome(arguments: &RestoreArguments) -> Outcome {
    if arguments.dry_run {
        Outcome::Report
    } else if arguments.accept_loss {
        Outcome::InstallDespiteLoss
    } else {
        Outcome::Install
    }
}

/// Returns all directories of the single server that the arguments name; `None` if they are for a cluster.
fn server_directories(
    arguments: &RestoreArguments,
    config: &Config,
    has_file: bool,
) -> Result<Option<Vec<PathBuf>>> {
    let typed = match &arguments.from_disks {
        Some(typed) if !typed.is_empty() => typed.as_slice(),
        Some(_) if config.cluster.members.is_empty() => {
            ensure!(
                has_file && !config.data_directories().is_empty(),
                "name all directories of `cairn serve` after --from-disks, or a metadata node's configuration with --config"
            );
            config.data_directories()
        }
        _ => return Ok(None),
    };
    let mut config = config.clone();
    config.set_data_directories(ellipsis::expand_all(typed)?);
    config.serve.meta_directories = ellipsis::expand_all(&config.serve.meta_directories)?;
    Ok(Some(with_added(&config)))
}

/// Restores one replica of a single server, and makes room for the others, which the next start creates.
fn restore_server(
    directories: &[PathBuf],
    config: &Config,
    environment: &Environment,
    arguments: &RestoreArguments,
) -> Result<Restored> {
    let server = StoppedServer::lock(directories, check_one_history)?;
    let keys = existing_keys(config, environment, server.disk_paths())?.context(NO_KEY)?;
    let draft = block_on(server.prepare(keys, arguments.cluster_id))??;
    let restored = draft.finish(outcome(arguments))?;
    if !arguments.dry_run {
        for meta in server.superseded_replicas() {
            move_aside(&meta).with_context(|| {
                format!(
                    "restored the metadata, but cannot move {} aside",
                    meta.display()
                )
            })?;
        }
    }
    Ok(restored)
}

/// Builds the restored node beside the present files, provided that no metadata node runs.
async fn prepare_node(
    config: &Config,
    environment: &Environment,
    arguments: &RestoreArguments,
) -> Result<MetadataDraft> {
    config.check_role(Role::Meta)?;
    let mut members = config.members()?;
    check_nobody_runs(config, members.clone()).await?;
    let dir = &config.meta.directory;
    let target = new_target(dir, config.node.name.clone(), config.node.advertised());
    let built = build_node(config, environment, arguments, &target).await;
    let draft = built.with_context(|| unchanged(dir))?;
    // The cluster may have nodes that the configuration lacks, and one may have started meanwhile.
    for node in draft.former_nodes() {
        if members.iter().all(|member| member.address != node.address) {
            let name = node.name.clone();
            let address = node.address.clone();
            members.push(Member { name, address });
        }
    }
    check_nobody_runs(config, members).await?;
    Ok(draft)
}

/// Builds a node from the source that the arguments name.
async fn build_node(
    config: &Config,
    environment: &Environment,
    arguments: &RestoreArguments,
    target: &RestoreTarget,
) -> Result<MetadataDraft> {
    let cluster = arguments.cluster_id;
    if arguments.from_disks.is_some() {
        let keys = existing_keys(config, environment, &[])?.context(NO_KEY)?;
        let copies = ReadableCopies::of_node(target);
        let tasks = Tasks::new();
        let found = offered_disks(config, keys, &tasks).await?;
        let built = MetadataDraft::from_offered_disks(found, &copies, cluster, target).await;
        shutdown::stop(&tasks).await;
        built
    } else if arguments.from_replica {
        MetadataDraft::from_replica(target)
    } else {
        let location = backup::location(&config.backup)?.context("--from-backup needs a place")?;
        MetadataDraft::from_place(&location.open(), cluster, arguments.history, target).await
    }
}
