//! Deletes points, and then the volumes that the others do not need. An interruption only leaves unneeded files.

use futures::TryStreamExt;

use super::locked;
use super::survey::Survey;
use crate::archive::layout::volume_of;
use crate::archive::point::point_name;
use crate::error::Error;

/// Folders of files that belong to a volume, whose id begins their names.
const VOLUME_FOLDERS: [&str; 3] = ["volumes/", "packs/", "damaged/"];

/// Volumes that are deleted among those that no remaining point needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sweep {
    All,
    /// The finished volumes of a failed backup stay, so that the next attempt does not send them again.
    SparingUnfinishedBackup,
}

impl Survey {
    /// Deletes these points and unneeded volumes, and updates the survey. No backup may be running. A point stays
    /// if the place refuses its deletion because of a lock.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn remove(&mut self, numbers: &[u64], sweep: Sweep) -> Result<(), Error> {
        let archive = self.archive.clone();
        let versions = archive.versions().await?;
        for &number in numbers {
            let file = self
                .points
                .get(&number)
                .and_then(|point| point.file.as_ref());
            let is_gone = match (versions, file) {
                (Some(versions), Some(file)) => {
                    Box::pin(locked::delete_point(versions, number, file)).await?
                }
                _ => archive.delete(&point_name(number)).await.map(|()| true)?,
            };
            if is_gone {
                self.points.remove(&number);
            }
        }
        if self.are_needs_known_without(&[]) {
            for folder in VOLUME_FOLDERS {
                let is_unneeded = |volume: &str| self.is_unneeded(volume, sweep);
                let freed_bytes = match versions {
                    Some(versions) => {
                        Box::pin(locked::delete_volumes(versions, folder, &is_unneeded)).await?
                    }
                    None => self.delete_volumes(folder, sweep).await?,
                };
                self.used_bytes = self.used_bytes.saturating_sub(freed_bytes);
            }
        }
        match versions {
            Some(versions) => Box::pin(locked::delete_replaced(versions)).await,
            None => Ok(()),
        }
    }

    fn is_unneeded(&self, volume: &str, sweep: Sweep) -> bool {
        let Some(known) = self.volumes.get(volume) else {
            return sweep == Sweep::All;
        };
        let is_reusable = known.is_finished && known.holders.is_empty();
        let is_needed = known.holders.iter().any(|number| self.contains(*number));
        !is_needed && (sweep == Sweep::All || !is_reusable)
    }

    /// Deletes the unneeded files of a folder in a place without Object Lock, and returns their bytes.
    async fn delete_volumes(&self, folder: &str, sweep: Sweep) -> Result<u64, Error> {
        let path = self.archive.path(folder);
        let mut files = self.archive.lengths(&path);
        let mut freed_bytes = 0;
        while let Some((name, len)) = files.try_next().await? {
            if self.is_unneeded(volume_of(&name), sweep) {
                self.archive.delete(&format!("{folder}{name}")).await?;
                freed_bytes += len;
            }
        }
        Ok(freed_bytes)
    }
}
