//! `--from-disks`: restores the backup that a cluster or `cairn serve` keeps on its own storage disks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail, ensure};
use cairn_cli::arguments::RestoreArguments;
use cairn_config::{Config, Environment};
use cairn_disk_backup::FoundDisks;
use cairn_machine::directories::{check_one_history, ellipsis};
use cairn_machine::replicas;
use cairn_meta::{BackupError, BackupStore, Restore, RestoreTarget};
use cairn_process::backup::new_target;
use cairn_process::keys::master_key::existing_keys;
use cairn_process::system::shutdown;
use cairn_runtime::{Tasks, error_chain};
use cairn_storage::disk::posix::PosixDisk;
use cairn_storage::{OfflineDisk, identify, label};
use cairn_types::cluster::Topology;
use cairn_types::id::DiskId;

use super::copies::ReadableCopies;
use super::report::{NewerBlob, Restored};
use super::unchanged;
use crate::roles;

const NO_KEY: &str = "the backup is encrypted, but there is no master key: put master.key back, or name \
                      your copy with --master-key-file";

/// Directories of a `cairn serve` that does not run.
pub(super) struct StoppedServer {
    /// Paths at which the directories have, or once had, their disks.
    places: Vec<PathBuf>,
    /// Disks that exist, each with the lock that keeps a server from starting.
    disks: Vec<(PathBuf, PosixDisk)>,
    /// Reasons why the other directories have no usable disk.
    unusable: Vec<String>,
    /// Directory of the restored replica.
    meta: PathBuf,
}

impl StoppedServer {
    /// Locks the server's directories; `None` if the arguments are for a cluster.
    pub(super) fn named_by(
        arguments: &RestoreArguments,
        config: &Config,
        has_file: bool,
    ) -> Result<Option<Self>> {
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
        let typed = [typed, &config.serve.meta_directories].concat();
        let directories = ellipsis::expand_all(&typed)?;
        let places: Vec<_> = directories.iter().map(|path| path.join("disk")).collect();
        let mut disks = Vec::new();
        let mut unusable = Vec::new();
        let mut clusters = BTreeMap::new();
        for (directory, path) in directories.iter().zip(&places) {
            let meta = cairn_meta::identify(&path.with_file_name("meta"));
            clusters.extend(meta.ok().flatten().map(|(cluster, _)| (cluster, directory)));
            let label = identify(path).map_err(|error| error_chain(&error));
            let absent = || format!("{} has no file disk/label", directory.display());
            let cluster = match label.and_then(|label| label.ok_or_else(absent)) {
                Ok((cluster, ..)) => cluster,
                Err(reason) => {
                    unusable.push(reason);
                    continue;
                }
            };
            let owner = fs::metadata(path.join(label::FILE_NAME))?.uid();
            ensure!(
                owner == rustix::process::geteuid().as_raw(),
                "{} belongs to user {owner}: run this command as that user, so that the server can use the new files",
                path.display()
            );
            let locked = PosixDisk::open(path)
                .with_context(|| format!("stop the server first: {}", path.display()))?;
            disks.push((path.clone(), locked));
            clusters.insert(cluster, directory);
        }
        if let Some((one, other)) = clusters.values().zip(clusters.values().skip(1)).next() {
            let one = one.display();
            let other = other.display();
            bail!("{one} and {other} belong to different servers: name the directories of one");
        }
        check_one_history(&directories)?;
        let (first, _) = disks.first().with_context(|| {
            format!(
                "found no disk ({}): as the server's user, name the same directories as for `cairn serve`, or none for a cluster",
                unusable.join("; ")
            )
        })?;
        let meta = first.with_file_name("meta");
        Ok(Some(Self {
            places,
            disks,
            unusable,
            meta,
        }))
    }

    /// Builds the restored replica beside the present files.
    pub(super) async fn prepare(
        &self,
        config: &Config,
        environment: &Environment,
        arguments: &RestoreArguments,
    ) -> Result<(Restore, Restored)> {
        let keys = existing_keys(config, environment, &self.places)?.context(NO_KEY)?;
        let disks = self.disks.iter().map(|(path, _)| OfflineDisk::open(path));
        let found = FoundDisks::local(disks.collect::<Result<_, _>>()?, keys).await;
        let target = new_target(&self.meta, String::new(), String::new());
        let replicas = self.places.iter().map(|disk| disk.with_file_name("meta"));
        let copies = ReadableCopies::find(replicas, &target);
        let built = build(
            found,
            &target,
            arguments,
            "name all directories of the server",
        )
        .await;
        let (restore, mut restored) = built.with_context(|| unchanged(&self.meta))?;
        restored.warnings.extend_from_slice(&self.unusable);
        let advice = "start the server, or use `cairn salvage` if it does not start";
        restored
            .losses
            .extend(copies.loss(restore.report(), advice));
        Ok((restore, restored))
    }

    /// Makes room for new replicas, which the next start creates.
    pub(super) fn set_other_replicas_aside(&self) -> Result<()> {
        for meta in self.places.iter().map(|disk| disk.with_file_name("meta")) {
            if meta != self.meta && meta.join("db").exists() {
                replicas::move_aside(&meta).with_context(|| {
                    format!(
                        "restored the metadata, but cannot move {} aside",
                        meta.display()
                    )
                })?;
            }
        }
        Ok(())
    }
}

/// Builds a metadata node from the disks that the storage nodes offer.
pub(super) async fn prepare_node(
    config: &Config,
    environment: &Environment,
    target: &RestoreTarget,
    arguments: &RestoreArguments,
) -> Result<(Restore, Restored)> {
    let keys = existing_keys(config, environment, &[])?.context(NO_KEY)?;
    let copies = ReadableCopies::find([target.dir.clone()], target);
    let tasks = Tasks::new();
    let found = roles::offered_disks(config, keys, &tasks).await?;
    let advice = "start all storage nodes, restart those that kept running, and use a metadata node that their \
                  cluster.members lists";
    let built = build(found, target, arguments, advice).await;
    shutdown::stop(&tasks).await;
    let (restore, mut restored) = built?;
    let advice = "start the cluster, or use --from-replica if its majority is lost";
    restored
        .losses
        .extend(copies.loss(restore.report(), advice));
    Ok((restore, restored))
}

/// `advice` describes how to make more disks available.
async fn build(
    found: FoundDisks,
    target: &RestoreTarget,
    arguments: &RestoreArguments,
    advice: &str,
) -> Result<(Restore, Restored)> {
    let count = found.ids().len();
    let found = Arc::new(found);
    if count == 0 {
        let reason = found.obstacle().await;
        bail!(reason.unwrap_or_else(|| format!("found no disk: {advice}")));
    }
    let unknown_key = found.unknown_keys().first().map(|key| {
        format!("files of the backup need master key {key}, which is not configured: add it to the file of master keys")
    });
    fs::create_dir_all(&target.dir)?;
    let store: Arc<dyn BackupStore> = Arc::<FoundDisks>::clone(&found);
    let restore = match Restore::from_backup(&store, arguments.cluster_id, target).await {
        Ok(restore) => restore,
        Err(error @ (BackupError::NotFound(_) | BackupError::Damaged { .. })) => {
            match (unknown_key, found.obstacle().await) {
                (Some(reason), _) => bail!(reason),
                (None, Some(obstacle)) => bail!("{obstacle}: {advice}"),
                (None, None) => bail!("{error} (disks found: {count}): {advice}"),
            }
        }
        Err(error) => return Err(anyhow!(error)),
    };
    let report = restore.report();
    let mut restored = Restored::new(report, arguments.dry_run);
    restored.source = "disks";
    restored.losses.extend(unknown_key);
    match found.missing(&report.topology) {
        (missing, true) => {
            let missing = describe_missing(&report.topology, &missing);
            restored
                .losses
                .push(format!("{missing}, which may hide newer changes: {advice}"));
        }
        (missing, false) if missing.is_empty() => {}
        (missing, false) => restored
            .warnings
            .push(describe_missing(&report.topology, &missing)),
    }
    let (blobs, are_all) = found.blobs_since(report.until).await;
    let newer = blobs.iter().map(|blob| NewerBlob {
        blob: blob.to_string(),
        written_ms: blob.time_ms(),
    });
    restored
        .newer_blobs
        .insert(newer.collect())
        .sort_by_key(|newer| newer.written_ms);
    if !are_all {
        restored
            .warnings
            .push("the list of newer objects is incomplete".to_owned());
    }
    Ok((restore, restored))
}

fn describe_missing(topology: &Topology, missing: &[DiskId]) -> String {
    let disks = topology
        .disks
        .iter()
        .filter(|disk| missing.contains(&disk.id));
    let owners: BTreeSet<_> = disks.map(|disk| disk.node).collect();
    let nodes = topology
        .nodes
        .iter()
        .filter(|node| owners.contains(&node.id));
    let mut names: Vec<_> = nodes.map(|node| node.name.as_str()).collect();
    names.sort_unstable();
    format!(
        "did not find {} of {} disks (on {})",
        missing.len(),
        topology.disks.len(),
        names.join(", ")
    )
}
