//! `cairn restore`: turns a backup of everything into a single server with any number of disks.
//!
//! The restored metadata refers to the disks of the original. The roles are started without a gateway and without
//! workers, each blob is written anew, and the old disks are then taken out of the topology.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cairn_admin::units::{Size, Time, counted};
use cairn_client::{Blobs, MetaClient, TopologyCache};
use cairn_crypto::KeyRing;
use cairn_engine::Engine;
use cairn_meta::BackupStore;
use cairn_types::cluster::Topology;
use futures::future::LocalBoxFuture;

use super::{NewDirectories, QUIET, new_target, old_disks};
use crate::archive::Archive;
use crate::histories::record_full_restore;
use crate::points::{Histories, LastPoint, OpenPoint, Point, lacking_imports};

/// Restore of a point whose metadata is installed.
///
/// After `begin`, the caller starts the roles on the directories, calls `write_objects` and `record`, stops the roles,
/// and calls `finish`. Until then, the directories carry a mark that keeps a server from starting.
pub struct FullRestore {
    archive: Archive,
    point: Point,
    open: OpenPoint,
    /// Topology of the original.
    old: Topology,
    directories: NewDirectories,
    show: fn(&str),
}

impl FullRestore {
    /// Installs the metadata of the point that `name` names by its number or time, or else of the newest one. `show`
    /// receives the lines for the operator.
    ///
    /// # Errors
    /// When there is no such point, the choice is not clear, or the directories are not empty or cannot be written.
    pub fn begin<'a>(
        store: &'a Arc<dyn BackupStore>,
        keys: &'a KeyRing,
        name: Option<&'a str>,
        directories: NewDirectories,
        show: fn(&str),
    ) -> LocalBoxFuture<'a, Result<Self>> {
        Box::pin(async move {
            let histories = Histories::read(store, keys).await?;
            let (archive, point) = histories.select(name).await?;
            let open = OpenPoint::open(&archive, &point).await?;
            let meta = directories.claim()?;
            show(&format!(
                "Restoring {} from {}.",
                Size(point.len_bytes),
                Time(point.time_ms)
            ));
            if let Some(lack) = lacking_imports(&point) {
                show(&format!("This backup {lack}."));
            }
            let target = new_target(&meta, String::new(), String::new());
            let draft = open.restore_metadata(&target).await?;
            let old = draft.report().topology.clone();
            draft
                .install()
                .context("move the restored files into place")?;
            Ok(Self {
                archive,
                point,
                open,
                old,
                directories,
                show,
            })
        })
    }

    /// Writes the blobs to the new disks, and retires the old ones. Returns the number of blobs that the backup lacks.
    ///
    /// # Errors
    /// When the place or the new server fails.
    pub fn write_objects<'a>(
        &'a self,
        meta: &'a MetaClient,
        topology: &'a TopologyCache,
        engine: &'a Engine,
    ) -> LocalBoxFuture<'a, Result<u64>> {
        Box::pin(async move {
            let show = self.show;
            record_full_restore(meta).await?;
            old_disks::avoid(meta, topology, &self.old, show).await?;
            let blobs = Blobs::new(meta.clone());
            let report = |percent| show(&format!("{percent} %"));
            self.open.restore_blobs(engine, &blobs, report).await?;
            old_disks::remove(meta, topology, &self.old).await
        })
    }

    /// Records in the metadata from which point the new history has begun.
    ///
    /// # Errors
    /// When the metadata does not reply.
    pub fn record<'a>(&'a self, meta: &'a MetaClient) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(LastPoint::record(meta, &self.archive, &self.point))
    }

    /// Lets a server start on the directories, and prints the next steps. `missing` is the result of `write_objects`.
    ///
    /// # Errors
    /// When a directory cannot be changed, or blobs are missing. In the second case, a server can start nevertheless.
    pub fn finish(self, missing: u64) -> Result<()> {
        self.directories.release()?;
        ensure!(
            missing == 0,
            "the backup lacks {}; all else is restored. Start the server: `cairn admin fsck` names the objects",
            counted(missing, "blob")
        );
        let show = self.show;
        show(
            "Restored. Start `cairn serve` with these directories and the same --master-key-file.",
        );
        show(
            "Its configuration file is not part of the backup: set backup.destination and HTTPS again.",
        );
        show(QUIET);
        Ok(())
    }
}
