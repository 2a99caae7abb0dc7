//! Directories of a single server whose metadata is restored from its own disks.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use cairn_crypto::{KeyId, KeyRing};
use cairn_meta::{BackupStore, Restore};
use cairn_runtime::error_chain;
use cairn_storage::disk::posix::PosixDisk;
use cairn_storage::{OfflineDisk, identify, label};
use cairn_types::id::ClusterId;
use futures::future::LocalBoxFuture;

use super::copies::ReadableCopies;
use super::disks;
use super::metadata::MetadataDraft;
use super::preview::DraftPreview;
use super::target::{new_target, unchanged};
use crate::places::disks::FoundDisks;

/// Directories of a `cairn serve` that does not run.
pub struct StoppedServer {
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
    /// Locks the disks in `directories`. `check` may reject the directories once they are known to be of one server.
    ///
    /// # Errors
    /// When the server runs, or the directories have no disk, belong to another user, or are of several servers.
    pub fn lock(directories: &[PathBuf], check: fn(&[PathBuf]) -> Result<()>) -> Result<Self> {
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
        check(directories)?;
        let (first, _) = disks.first().with_context(|| {
            format!(
                "found no disk ({}): as the server's user, name the same directories as for `cairn serve`, or none for a cluster",
                unusable.join("; ")
            )
        })?;
        let meta = first.with_file_name("meta");
        Ok(Self {
            places,
            disks,
            unusable,
            meta,
        })
    }

    /// Returns the paths at which the directories have, or once had, their disks.
    pub fn disk_paths(&self) -> &[PathBuf] {
        &self.places
    }

    /// Builds the restored replica beside the present files. `cluster` is needed if the disks have backups of several.
    ///
    /// # Errors
    /// When the disks have no usable backup, or the draft cannot be written.
    pub fn prepare(
        &self,
        keys: KeyRing,
        cluster: Option<ClusterId>,
    ) -> LocalBoxFuture<'_, Result<MetadataDraft>> {
        Box::pin(async move {
            let target = new_target(&self.meta, String::new(), String::new());
            let copies = ReadableCopies::find(self.replicas(), &target);
            let built = self.draft(keys, cluster).await;
            let mut draft = built.with_context(|| unchanged(&self.meta))?;
            draft.restored.is_of_one_server = true;
            draft.restored.warnings.extend_from_slice(&self.unusable);
            let advice = "start the server, or use `cairn salvage` if it does not start";
            let loss = copies.loss(draft.restore.report(), advice);
            draft.restored.losses.extend(loss);
            Ok(draft)
        })
    }

    /// Like `prepare`, but does not compare the result with the present replicas.
    ///
    /// # Errors
    /// As `prepare`.
    pub fn draft(
        &self,
        keys: KeyRing,
        cluster: Option<ClusterId>,
    ) -> LocalBoxFuture<'_, Result<MetadataDraft>> {
        Box::pin(async move {
            let target = new_target(&self.meta, String::new(), String::new());
            let advice = "name all directories of the server";
            disks::build(self.scan(keys).await?, &target, cluster, advice).await
        })
    }

    /// Describes the result of `draft`, and leaves nothing of it behind.
    ///
    /// # Errors
    /// As `prepare`.
    pub fn preview(
        &self,
        keys: KeyRing,
        cluster: Option<ClusterId>,
    ) -> LocalBoxFuture<'_, Result<DraftPreview>> {
        Box::pin(async move {
            let had_folder = self.meta.exists();
            let preview = self
                .draft(keys, cluster)
                .await
                .map(MetadataDraft::into_preview);
            if !had_folder {
                // Fails if the draft has ended before it created the folder.
                let _ = fs::remove_dir(&self.meta);
            }
            preview
        })
    }

    /// Returns a master key that the backup on the disks needs, if `keys` open none of its snapshots.
    pub fn lacking_key(&self, keys: KeyRing) -> LocalBoxFuture<'_, Option<KeyId>> {
        Box::pin(async move {
            let found = self.scan(keys).await.ok()?;
            let lacking = *found.unknown_keys().first()?;
            let store: Arc<dyn BackupStore> = Arc::new(found);
            let readable = Restore::histories(&store, None).await.unwrap_or_default();
            readable.is_empty().then_some(lacking)
        })
    }

    /// Returns the directories of the other replicas, which must make room for new ones after the installation.
    pub fn superseded_replicas(&self) -> impl Iterator<Item = PathBuf> {
        self.replicas()
            .filter(|meta| *meta != self.meta && meta.join("db").exists())
    }

    async fn scan(&self, keys: KeyRing) -> Result<FoundDisks> {
        let opened = self.disks.iter().map(|(path, _)| OfflineDisk::open(path));
        Ok(FoundDisks::local(opened.collect::<Result<_, _>>()?, keys).await)
    }

    fn replicas(&self) -> impl Iterator<Item = PathBuf> {
        self.places.iter().map(|disk| disk.with_file_name("meta"))
    }
}
