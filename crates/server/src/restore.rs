//! `cairn admin restore-metadata`, which works on the directory of a stopped metadata node.

use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use cairn_admin::units::Time;
use cairn_cli::arguments::{RestoreArguments, TargetArguments};
use cairn_cli::operator::{block_on, print};
use cairn_config::{Config, Environment, Member, Role};
use cairn_meta::{Restore, RestoreReport, RestoreTarget};
use cairn_runtime::SystemClock;
use cairn_types::name::BucketName;
use cairn_types::time::Timestamp;
use serde::Serialize;

use crate::roles::check_nobody_runs;
use crate::{backup, identity};

const NEXT_STEPS: &str = "\
Next:
  1. Empty the directories of the other metadata nodes, keeping their contents in a safe place.
  2. Start this node, then all other processes. Restart any gateway or storage node that kept running.
  3. Run `cairn admin fsck`. The collector is off, so that shards of lost objects stay on the disks.
  4. Run `cairn admin collector on` to free their space.";

/// Result in the format of `--json`.
#[derive(Debug, Serialize)]
struct Restored {
    is_dry_run: bool,
    cluster: String,
    /// `backup` or `replica`.
    source: &'static str,
    snapshot_ms: Option<u64>,
    until_ms: u64,
    /// Index of the last restored entry, by group.
    last_indexes: Vec<u64>,
    losses: Vec<String>,
    warnings: Vec<String>,
    dropped_buckets: Vec<String>,
    adopted_buckets: Vec<String>,
    /// Directory with the files that the node had before.
    former_files: Option<PathBuf>,
}

pub(super) fn run(
    target: &TargetArguments,
    json: bool,
    arguments: &RestoreArguments,
) -> Result<()> {
    ensure!(
        target.cluster.is_none() && target.console_address.is_none(),
        "restore-metadata works on the files of one metadata node: name its configuration with --config"
    );
    let mut config = Config::load(target.config.as_deref(), &Environment::of_process()?)?;
    config.check_role(Role::Meta)?;
    if let Some(url) = arguments.from_backup.as_ref().filter(|url| !url.is_empty()) {
        config.backup.url.clone_from(url);
    }
    let restore = block_on(Box::pin(prepare(&config, arguments)))??;
    let mut restored = Restored::new(restore.report(), arguments.dry_run);
    if !arguments.dry_run {
        if !restored.losses.is_empty() && !arguments.accept_loss {
            bail!(
                "nothing was changed: {}. Without the damaged part, the metadata returns to {}. Try another \
                 source, or add --accept-loss",
                restored.losses.join("; "),
                Time(restored.until_ms)
            );
        }
        let directory = config.meta.directory.display();
        let installed = restore.install();
        restored.former_files =
            installed.with_context(|| format!("move the restored files into {directory}"))?;
    }
    print(json, &restored, || restored.text())
}

/// Builds the restored node beside the present files, provided that no metadata node runs.
async fn prepare(config: &Config, arguments: &RestoreArguments) -> Result<Restore> {
    let mut members = config.members()?;
    check_nobody_runs(config, members.clone()).await?;
    let clock = SystemClock::shared();
    let dir = &config.meta.directory;
    let target = RestoreTarget {
        dir: dir.clone(),
        name: config.node.name.clone(),
        address: config.node.advertised(),
        root_user: |cluster| identity::root_id(cluster).as_str().to_owned(),
        now: clock.now(),
    };
    let unchanged = || {
        format!(
            "cannot restore the metadata in {}, which is unchanged",
            dir.display()
        )
    };
    let restore = if arguments.from_replica {
        Restore::from_replica(&target).with_context(unchanged)?
    } else {
        let backup = backup::config(&config.backup)?;
        let backup =
            backup.context("backup.url is not set: give the location after --from-backup")?;
        std::fs::create_dir_all(dir).with_context(unchanged)?;
        let restored = Restore::from_backup(&backup.store, arguments.cluster_id, &target).await;
        restored.with_context(unchanged)?
    };
    // The cluster may have nodes that the configuration lacks, and one may have started meanwhile.
    for node in &restore.report().former_nodes {
        if members.iter().all(|member| member.address != node.address) {
            let (name, address) = (node.name.clone(), node.address.clone());
            members.push(Member { name, address });
        }
    }
    check_nobody_runs(config, members).await?;
    Ok(restore)
}

impl Restored {
    fn new(report: &RestoreReport, is_dry_run: bool) -> Self {
        let names = |buckets: &[BucketName]| {
            buckets
                .iter()
                .map(|name| name.as_str().to_owned())
                .collect()
        };
        Self {
            is_dry_run,
            cluster: report.cluster.to_string(),
            source: if report.snapshot.is_some() {
                "backup"
            } else {
                "replica"
            },
            snapshot_ms: report.snapshot.map(Timestamp::as_millis),
            until_ms: report.until.as_millis(),
            last_indexes: report.last_indexes.clone(),
            losses: report.losses.clone(),
            warnings: report.warnings.clone(),
            dropped_buckets: names(&report.dropped_buckets),
            adopted_buckets: names(&report.adopted_buckets),
            former_files: None,
        }
    }

    fn text(&self) -> String {
        let verb = if self.is_dry_run {
            "Would restore"
        } else {
            "Restored"
        };
        let mut lines = vec![format!(
            "{verb} cluster {} from the {}: {} log entries, with the changes up to {}.",
            self.cluster,
            self.source,
            self.last_indexes.iter().sum::<u64>(),
            Time(self.until_ms)
        )];
        for (label, items) in [
            ("Loss", &self.losses),
            ("Warning", &self.warnings),
            (
                "Left out a bucket whose contents are missing",
                &self.dropped_buckets,
            ),
            (
                "Gave the root user a bucket whose owner is missing",
                &self.adopted_buckets,
            ),
        ] {
            lines.extend(items.iter().map(|item| format!("{label}: {item}")));
        }
        if let Some(path) = &self.former_files {
            lines.push(format!("The former files are in {}.", path.display()));
        }
        let last = if self.is_dry_run {
            "Nothing was changed."
        } else {
            NEXT_STEPS
        };
        lines.push(last.to_owned());
        lines.join("\n")
    }
}
