//! Restores the metadata of a point.

mod earlier;

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cairn_meta::{BackupError, BackupStore, Restore, RestoreTarget, SavedGroup, SavedRows};
use cairn_types::id::{ClusterId, GroupId};
use futures::future::BoxFuture;

use super::read::PointReader;
use crate::archive::Archive;
use crate::archive::point::{Point, point_name};
use crate::error::Error;
use earlier::MetadataFiles;

/// Point whose metadata can be restored.
pub(crate) struct OpenPoint {
    cluster: ClusterId,
    time_ms: u64,
    metadata: SavedMetadata,
    /// Space that a restore of rows leaves free.
    spare_bytes: u64,
}

enum SavedMetadata {
    Rows(Vec<SavedGroup>, Box<PointReader>),
    /// Form of earlier releases.
    Files(Arc<dyn BackupStore>),
}

/// Scan of all rows of a point.
struct RowScan<'a> {
    reader: &'a PointReader,
    /// Directory that the rows go to, and the space that must stay free there.
    directory: &'a Path,
    spare_bytes: u64,
    /// Group and key of the last row that was returned.
    last: Option<(GroupId, Bytes)>,
}

impl OpenPoint {
    /// Finds the metadata of a point.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn open(archive: &Archive, point: &Point) -> Result<Self, Error> {
        let metadata = match point
            .contents
            .as_ref()
            .zip(PointReader::open(archive, point))
        {
            Some((contents, reader)) => {
                let damaged = |_| Error::Damaged(archive.path(&point_name(point.number)));
                let mut groups = Vec::new();
                for group in &contents.groups {
                    groups.push(SavedGroup {
                        position: hex::decode(&group.position).map_err(damaged)?,
                        row_count: group.row_count,
                    });
                }
                SavedMetadata::Rows(groups, Box::new(reader))
            }
            None => SavedMetadata::Files(Arc::new(MetadataFiles::open(archive, point).await?)),
        };
        Ok(Self {
            cluster: archive.cluster,
            time_ms: point.time_ms,
            metadata,
            spare_bytes: 0,
        })
    }

    /// Makes `restore_metadata` fail before less than this is free, for a trial beside a running node.
    pub(crate) fn leaving_free(self, spare_bytes: u64) -> Self {
        Self {
            spare_bytes,
            ..self
        }
    }

    /// Builds a draft of the point's metadata.
    ///
    /// # Errors
    /// When a file of the metadata is damaged, or the target cannot be written.
    pub(crate) async fn restore_metadata(&self, target: &RestoreTarget) -> Result<Restore, Error> {
        Ok(match &self.metadata {
            SavedMetadata::Rows(groups, reader) => {
                let mut rows = RowScan {
                    reader,
                    directory: &target.dir,
                    spare_bytes: self.spare_bytes,
                    last: None,
                };
                Restore::from_rows(self.cluster, self.time_ms, groups, &mut rows, target).await?
            }
            SavedMetadata::Files(files) => {
                Restore::from_backup(files, Some(self.cluster), target).await?
            }
        })
    }
}

impl SavedRows for RowScan<'_> {
    fn next(&mut self, group: GroupId) -> BoxFuture<'_, io::Result<Vec<(Bytes, Bytes)>>> {
        Box::pin(async move {
            require_free(self.directory, self.spare_bytes)?;
            let last = self.last.take().filter(|(of, _)| *of == group);
            let after = last.map_or_default(|(_, key)| key);
            let rows = self.reader.rows(group, after).await;
            let rows = rows.map_err(io::Error::other)?;
            self.last = rows.last().map(|(key, _)| (group, key.clone()));
            Ok(rows)
        })
    }
}

/// Fails with `BackupError::NoRoom` if the file system of a directory has less than `spare_bytes` available.
fn require_free(directory: &Path, spare_bytes: u64) -> io::Result<()> {
    let space = rustix::fs::statvfs(directory)?;
    if space.f_bavail.saturating_mul(space.f_frsize) < spare_bytes {
        return Err(io::Error::other(BackupError::NoRoom));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trial_restore_stops_for_lack_of_room_before_the_spare_space_is_used() {
        let directory = tempfile::tempdir().unwrap();
        require_free(directory.path(), 1).unwrap();
        let error = require_free(directory.path(), u64::MAX).unwrap_err();
        let cause = error.get_ref().unwrap().downcast_ref();
        assert!(matches!(cause, Some(BackupError::NoRoom)));
    }
}
