//! `cairn admin restore-metadata`, which works on the directories of a stopped metadata node or server.

mod copies;
mod disks;
mod histories;
mod report;

use std::path::Path;

use anyhow::{Context, Result, ensure};
use cairn_admin::units::Time;
use cairn_cli::arguments::{RestoreArguments, TargetArguments};
use cairn_cli::operator::{block_on, print};
use cairn_config::{Config, Environment, Member, Role};
use cairn_meta::Restore;
use cairn_process::backup::{self, new_target};

use crate::roles::check_nobody_runs;
use disks::StoppedServer;
use report::Restored;

/// Last lines of every restore.
const QUIET: &str = "\
The restored store is quiet: it expires nothing, and holds back replication, events, imports, cold
tiers and backup.url. If it replaces the original, check its lifecycle rules, and then run
`cairn admin promote`.";

const NEXT_STEPS: &str = "\
Next:
  1. Empty the directories of the other metadata nodes, keeping their contents in a safe place.
  2. Start this node, then all other processes. Restart any that kept running since before the loss.
  3. Run `cairn admin fsck`. The collector is off, so that shards of lost objects stay on the disks.
  4. Run `cairn admin collector on` to free their space. This also promotes the store.";

const NEXT_STEPS_OF_ONE_SERVER: &str = "\
Next:
  1. Start the server.
  2. Run `cairn admin fsck`. The collector is off, so that shards of lost objects stay on the disks.
  3. Run `cairn admin collector on` to free their space. This also promotes the store.";

pub(super) fn run(
    target: &TargetArguments,
    json: bool,
    arguments: &RestoreArguments,
) -> Result<()> {
    cairn_process::system::umask::restrict_umask();
    ensure!(
        target.cluster.is_none() && target.console_address.is_none(),
        "restore-metadata works on files: name the configuration of one metadata node with --config, or the \
         directories of `cairn serve` after --from-disks"
    );
    let environment = Environment::of_process()?;
    let mut config = Config::load(target.config.as_deref(), &environment)?;
    if let Some(url) = arguments.from_backup.as_ref().filter(|url| !url.is_empty()) {
        config.backup.url.clone_from(url);
    }
    if let Some(file) = &arguments.master_key_file {
        config.cluster.master_key_file.clone_from(file);
    }
    let server = StoppedServer::named_by(arguments, &config, target.config.is_some())?;
    let (restore, mut restored) = match &server {
        Some(server) => block_on(Box::pin(server.prepare(&config, &environment, arguments)))??,
        None => block_on(Box::pin(prepare_node(&config, &environment, arguments)))??,
    };
    if !arguments.dry_run {
        ensure!(
            restored.losses.is_empty() || arguments.accept_loss,
            "nothing was changed: {}. Without that part, the metadata returns to {}. Try another source, or add \
             --accept-loss",
            restored.losses.join("; "),
            Time(restored.until_ms)
        );
        restored.former_files = restore
            .install()
            .context("move the restored files into place")?;
        if let Some(server) = &server {
            server.set_other_replicas_aside()?;
        }
    }
    let next_steps = if server.is_some() {
        NEXT_STEPS_OF_ONE_SERVER
    } else {
        NEXT_STEPS
    };
    print(json, &restored, || {
        restored.text(&format!("{next_steps}\n{QUIET}"))
    })
}

/// Builds the restored node beside the present files, provided that no metadata node runs.
async fn prepare_node(
    config: &Config,
    environment: &Environment,
    arguments: &RestoreArguments,
) -> Result<(Restore, Restored)> {
    config.check_role(Role::Meta)?;
    let mut members = config.members()?;
    check_nobody_runs(config, members.clone()).await?;
    let dir = &config.meta.directory;
    let target = new_target(dir, config.node.name.clone(), config.node.advertised());
    let building = async {
        let restore = if arguments.from_disks.is_some() {
            return disks::prepare_node(config, environment, &target, arguments).await;
        } else if arguments.from_replica {
            Restore::from_replica(&target)?
        } else {
            let store = backup::configured_store(&config.backup)?.context(
                "backup.url is not set: use --from-disks, or give the location after --from-backup",
            )?;
            std::fs::create_dir_all(dir)?;
            let saved = Restore::histories(&store, arguments.cluster_id).await?;
            let history = histories::choose(&saved, arguments.history)?;
            Restore::from_history(&store, arguments.cluster_id, Some(history), &target).await?
        };
        let restored = Restored::new(restore.report(), arguments.dry_run);
        Ok((restore, restored))
    };
    let (restore, restored) = building.await.with_context(|| unchanged(dir))?;
    // The cluster may have nodes that the configuration lacks, and one may have started meanwhile.
    for node in &restore.report().former_nodes {
        if members.iter().all(|member| member.address != node.address) {
            let name = node.name.clone();
            let address = node.address.clone();
            members.push(Member { name, address });
        }
    }
    check_nobody_runs(config, members).await?;
    Ok((restore, restored))
}

fn unchanged(dir: &Path) -> String {
    format!(
        "cannot restore the metadata in {}, which is unchanged",
        dir.display()
    )
}
