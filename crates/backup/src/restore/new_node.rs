//! Restore of a point onto a new cluster, as far as its first metadata node is concerned. The leader of the root group
//! then runs the `job`.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use cairn_admin_api::units::Time;
use cairn_meta::RestoreTarget;
use cairn_runtime::atomic_file;
use futures::future::LocalBoxFuture;

use super::marker::{self, Marker};
use super::report::QUIET;
use super::source::RestoreSource;

/// File with the name of the point that a node was created from. It lies in the database's folder, so that it is moved
/// aside along with that.
const ORIGIN_FILE: &str = "db/restored-from";

/// Contents of the directory of a metadata node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeContents {
    /// Nothing, or a node that has joined no cluster.
    New,
    /// A part of a point's metadata, with which the node must not start.
    UnfinishedRestore,
    /// Metadata of a cluster, which may be damaged.
    Metadata,
}

impl NodeContents {
    /// Looks at a directory, which need not exist. Blocks.
    pub fn of(directory: &Path) -> Self {
        if Marker::is_in(directory) {
            return Self::UnfinishedRestore;
        }
        let has_database = directory.join("db/CURRENT").exists();
        match (
            cairn_meta::identify(directory),
            cairn_meta::node_of(directory),
        ) {
            (Ok(None), Ok(node)) if node.is_some() || !has_database => Self::New,
            _ => Self::Metadata,
        }
    }
}

impl RestoreSource {
    /// Makes a stopped metadata node the first one of a restored cluster. Does nothing if the node was created from the
    /// same point. Blocks, so it needs a runtime of its own.
    ///
    /// # Errors
    /// When there is no such point, the choice is not clear, or the directory has other metadata or cannot be written.
    /// Repeating the call is harmless.
    pub fn restore_node<'a>(&'a self, target: &'a RestoreTarget) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let (archive, point) = self.select().await?;
            let directory = &target.dir;
            let _lock = marker::lock(directory)?;
            let origin = format!("{}/{}", archive.folder(), point.number);
            let origin_file = directory.join(ORIGIN_FILE);
            let time = Time(point.time_ms);
            if NodeContents::of(directory) == NodeContents::Metadata {
                ensure!(
                    fs::read_to_string(&origin_file).is_ok_and(|found| found == origin),
                    "{} holds the metadata of a cluster, and nothing was changed. If that cluster is not needed, stop all \
                     its processes, move the contents of its metadata directories and its disks aside, and repeat the restore",
                    directory.display()
                );
                (self.show)(&format!(
                    "Restored the metadata of {time} earlier; nothing was changed now."
                ));
                return Ok(());
            }
            Marker::Begun.write(directory)?;
            self.install(&archive, &point, target).await?;
            atomic_file::write(&origin_file, 0o644, origin)?;
            Marker::remove(directory)?;
            (self.show)(&format!("Restored the metadata of {time}."));
            Ok(())
        })
    }

    /// Prints the steps that follow `restore_node`.
    pub fn show_steps_for_cluster(&self) {
        (self.show)(
            "Now start all processes of the cluster, the others with empty directories. They restore the objects,\n\
             and gateways respond with 503 until that has ended. `cairn admin restore --wait` follows it.",
        );
        (self.show)(QUIET);
    }
}
