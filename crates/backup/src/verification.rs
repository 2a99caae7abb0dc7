//! Reads the points back: a share of all of them each day, or all of the newest one on request.

use std::time::Duration;

use anyhow::Result;
use cairn_admin_api::status::BackupActivity;
use cairn_meta::{BackupError, RestoreTarget};

use crate::archive::Archive;
use crate::archive::point::Point;
use crate::error::Error;
use crate::lookout::{Depth, Lookout};
use crate::points::OpenPoint;
use crate::site::Site;
use crate::site::progress::Progress;

/// Time after which the results so far are stored, so that a restart or the next leader repeats little.
const RECORD_INTERVAL: Duration = Duration::from_secs(30);

/// Reader of the points at one place.
pub(crate) struct Verification<'a> {
    pub(crate) site: &'a Site,
    /// Receiver of the damage that is found.
    pub(crate) lookout: &'a Lookout,
}

/// Outcome of reading a share of the points.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Share {
    NotDue,
    Read,
    /// The place has failed.
    Failed,
}

impl Verification<'_> {
    /// Reads the volumes that are due, until `gives_way`.
    pub(crate) async fn read_share(&self, gives_way: impl Fn() -> bool) -> Share {
        let Some(newest) = self.lookout.newest().await else {
            return Share::NotDue;
        };
        let mut due = self.lookout.take_due(&newest.checks).await;
        due.sort_by_key(|(id, _)| !newest.point.volumes.contains(id));
        let due: Vec<_> = due.iter().map(|(id, len)| (id.as_str(), *len)).collect();
        if due.is_empty() {
            self.site.update(|backup| backup.verify_error = None);
            return Share::NotDue;
        }
        let read = self
            .read_back(&newest.archive, &newest.point, &due, gives_way)
            .await;
        let error = match read {
            // The look below reports damage.
            Ok(()) | Err(Error::Damaged(_)) => None,
            Err(error) => Some(cairn_runtime::error_chain(&error)),
        };
        let share = if error.is_none() {
            Share::Read
        } else {
            Share::Failed
        };
        if let Some(error) = &error {
            tracing::warn!(error, "failed to read the backup back; retrying");
            self.site.count_failure();
        }
        self.lookout.look(Depth::All).await;
        self.site.update(|backup| {
            backup.verify_error = error;
            Progress::clear(backup);
        });
        share
    }

    /// Reads every file of a point that was not read after `requested_ms`, as by a former leader, and restores its
    /// metadata into `trial`.
    pub(crate) async fn verify(
        &self,
        archive: &Archive,
        point: &Point,
        trial: &RestoreTarget,
        requested_ms: u64,
    ) -> Result<()> {
        let read_ms = archive.checks().await?.read_ms;
        let since = requested_ms + 1..=self.site.now_ms();
        let mut volumes: Vec<_> = point.volumes().collect();
        volumes.retain(|(id, _)| read_ms.get(*id).is_none_or(|time| !since.contains(time)));
        self.read_back(archive, point, &volumes, || false).await?;
        let open = OpenPoint::open(archive, point).await?;
        // The trial must never make the node refuse writes.
        let open = open.leaving_free(2 * self.site.reserve_bytes().await?);
        let restored = open.restore_metadata(trial).await.map(drop);
        if restored.as_ref().is_err_and(is_damage) {
            let mut checks = archive.checks().await?;
            checks.doubted_point = Some(point.number);
            archive.set_checks(&checks).await?;
        }
        self.lookout.look(Depth::All).await;
        self.site.update(|backup| backup.verify_error = None);
        Ok(restored?)
    }

    /// Reads volumes of any points until `gives_way`, and records the results in the place. Goes on after damage, so
    /// that one backup replaces all of it, and then fails with the first damaged file.
    async fn read_back(
        &self,
        archive: &Archive,
        newest: &Point,
        volumes: &[(&str, u64)],
        gives_way: impl Fn() -> bool,
    ) -> Result<(), Error> {
        let mut checks = archive.checks().await?;
        let kept = self.lookout.intact_volumes().await;
        let is_needed = |id: &String| kept.contains(id) || newest.volumes.contains(id);
        checks.read_ms.retain(|id, _| is_needed(id));
        let mut recorded_at = self.site.clock.monotonic();
        let mut outcome = Ok(());
        let progress = Progress::begin(self.site, BackupActivity::Verify);
        let total_bytes = volumes.iter().map(|(_, len)| len).sum();
        let mut done_bytes = 0;
        progress.show(done_bytes, total_bytes);
        for &(volume, len) in volumes {
            match archive.read_back(volume).await {
                Ok(()) => {
                    checks.read_ms.insert(volume.to_owned(), self.site.now_ms());
                }
                Err(error @ Error::Damaged(_)) => {
                    // The files of an unmounted place are missing, but not damaged.
                    self.site.store.confirm().await?;
                    if newest.volumes.contains(volume) {
                        self.lookout.report_damage(newest, &error).await;
                    }
                    checks.read_ms.remove(volume);
                    self.lookout.mark_damaged(archive, volume).await?;
                    outcome = outcome.and(Err(error));
                }
                Err(error) => {
                    outcome = outcome.and(Err(error));
                    break;
                }
            }
            done_bytes += len;
            progress.show(done_bytes, total_bytes);
            if gives_way() {
                break;
            }
            if self.site.clock.monotonic() > recorded_at + RECORD_INTERVAL {
                archive.set_checks(&checks).await?;
                recorded_at = self.site.clock.monotonic();
            }
        }
        let recorded = archive.set_checks(&checks).await;
        outcome.and(recorded)
    }
}

/// Whether a trial restore has failed because of the point, and not of the place or the local disk.
pub(crate) fn is_damage(error: &Error) -> bool {
    match error {
        Error::Metadata(BackupError::Local(source) | BackupError::Store { source, .. }) => {
            let cause = source.get_ref().and_then(|cause| cause.downcast_ref());
            cause.is_some_and(is_damage)
        }
        Error::Metadata(BackupError::NoRoom) | Error::Io(_) => false,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn full_disk_and_failing_place_do_not_put_a_point_in_doubt() {
        let of_rows = |cause| Error::Metadata(BackupError::Local(cause));
        let damaged = Error::Damaged("packs/1".to_owned());
        assert!(is_damage(&of_rows(io::Error::other(damaged))));
        let timed_out = Error::Io(io::ErrorKind::TimedOut.into());
        assert!(!is_damage(&of_rows(io::Error::other(timed_out))));
        assert!(!is_damage(&of_rows(io::Error::other(BackupError::NoRoom))));
    }
}
