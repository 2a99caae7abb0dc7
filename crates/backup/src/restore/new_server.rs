//! Restore of a point onto a single server with any number of disks. The roles are started without a gateway and
//! without workers, and the `job` runs in them.

use std::fs::File;

use anyhow::{Result, bail, ensure};
use cairn_admin_api::units::{Time, objects_or_parts};
use futures::future::LocalBoxFuture;

use super::directories::NewDirectories;
use super::marker::Marker;
use super::report::QUIET;
use super::source::RestoreSource;
use super::target::new_target;

/// Restore of a point whose metadata is installed in the directories of a server.
///
/// After `begin`, the caller starts the roles on the directories, runs the `RestoreJob`, stops the roles, and calls
/// `finish`. Until then, the directories carry a marker that keeps a server from starting.
pub struct ServerRestore {
    directories: NewDirectories,
    stage: Marker,
    _locks: Vec<File>,
}

impl ServerRestore {
    /// Installs the metadata, unless an interrupted restore has done that. Such a restore continues with its own point,
    /// even if there is a newer one by now. Blocks, so it needs a runtime of its own.
    ///
    /// # Errors
    /// When there is no such point, the choice is not clear, or the directories are not empty or cannot be written.
    pub fn begin(
        source: &RestoreSource,
        directories: NewDirectories,
    ) -> LocalBoxFuture<'_, Result<Self>> {
        Box::pin(async move {
            // A mistake in the arguments must leave no new directory behind.
            if !directories.are_unfinished() {
                source.select().await?;
            }
            directories.inspect()?;
            let locks = directories.lock()?;
            let stage = match directories.inspect()? {
                Some(Marker::Clearing) => bail!(
                    "`cairn recover` has begun to replace the store in these directories: repeat that command"
                ),
                None | Some(Marker::Begun) => install(source, &directories).await?,
                Some(stage @ Marker::Installed { point }) => {
                    check_same_point(source, point).await?;
                    (source.show)(&format!("Continuing the restore from {}.", Time(point)));
                    stage
                }
                Some(stage @ Marker::Written { .. }) => stage,
            };
            directories.mark(stage)?;
            Ok(Self {
                directories,
                stage,
                _locks: locks,
            })
        })
    }

    /// Returns the result of the job if an earlier run has come as far as `finish`: the number of missing blobs.
    pub fn earlier_result(&self) -> Option<u64> {
        match self.stage {
            Marker::Written { missing_blobs } => Some(missing_blobs),
            Marker::Clearing | Marker::Begun | Marker::Installed { .. } => None,
        }
    }

    /// Lets a server start on the directories. Blocks.
    ///
    /// # Errors
    /// When a directory cannot be changed.
    pub fn finish(self, missing_blobs: u64) -> Result<()> {
        self.directories.mark(Marker::Written { missing_blobs })?;
        self.directories.release()
    }
}

impl RestoreSource {
    /// Prints the steps that follow the restore of a server.
    ///
    /// # Errors
    /// When blobs are missing. The server can start nevertheless.
    pub fn show_steps_for_server(&self, missing_blobs: u64) -> Result<()> {
        ensure!(
            missing_blobs == 0,
            "the backup lacks {}; all else is restored. Start the server: `cairn admin fsck` names the objects",
            objects_or_parts(missing_blobs)
        );
        let show = self.show;
        show(
            "Restored. Start `cairn serve` with these directories and the same --master-key-file.",
        );
        show(
            "The backup lacks the configuration file: set HTTPS again, and see `cairn admin config show`.",
        );
        show(QUIET);
        Ok(())
    }
}

async fn install(source: &RestoreSource, directories: &NewDirectories) -> Result<Marker> {
    let (archive, point) = source.select().await?;
    directories.mark(Marker::Begun)?;
    let target = new_target(&directories.clear_metadata()?, String::new(), String::new());
    source.install(&archive, &point, &target).await?;
    let point = point.number;
    Ok(Marker::Installed { point })
}

async fn check_same_point(source: &RestoreSource, begun: u64) -> Result<()> {
    if source.point.is_some() {
        let (_, wanted) = source.select().await?;
        ensure!(
            wanted.number == begun,
            "the directories have an unfinished restore of point {begun}: continue with that point, or empty them, \
             but keep any file `master.key` and folder `replaced`"
        );
    }
    Ok(())
}
