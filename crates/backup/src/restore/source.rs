//! First step of a restore of everything: selects a point, and installs its metadata on one node.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_admin_api::units::{Seconds, Size, Time, objects_or_parts};
use cairn_census::restore::{ReplacedStore, RestorePlan};
use cairn_crypto::KeyRing;
use cairn_meta::{BackupStore, RestoreTarget};

use crate::archive::Archive;
use crate::archive::point::Point;
use crate::points::{Histories, OpenPoint, lacking_given_up, lacking_imports};

/// Backup that an operator has named for a restore.
pub struct RestoreSource {
    /// Files of the place.
    pub store: Arc<dyn BackupStore>,
    /// Path or URL of the place, in the form of `backup.destination`.
    pub place: String,
    /// Absolute path of the file with the CA of the place's server; empty for those of the system.
    pub ca_file: String,
    /// Master keys of the original.
    pub keys: KeyRing,
    /// Number or time of the point; `None` for the newest one.
    pub point: Option<String>,
    /// Value of `backup.retention` if a file or a variable pins it. Otherwise the store keeps that of the original.
    pub pinned_retention: Option<Duration>,
    /// Store in whose place the point is restored.
    pub replaced: ReplacedStore,
    /// Receiver of the lines for the operator.
    pub show: fn(&str),
}

impl RestoreSource {
    /// Finds the point. Changes nothing.
    pub(super) async fn select(&self) -> Result<(Archive, Point)> {
        let histories = Histories::read(&self.store, &self.keys).await?;
        histories.select(self.point.as_deref()).await
    }

    /// Installs the metadata of a point with the plan for its blobs. Discards the files of the node in the target's
    /// directory, which must not belong to a cluster. Blocks.
    pub(super) async fn install(
        &self,
        archive: &Archive,
        point: &Point,
        target: &RestoreTarget,
    ) -> Result<()> {
        let size = Size(point.len_bytes);
        (self.show)(&format!("Restoring {size} from {}.", Time(point.time_ms)));
        for lack in lacking_imports(point)
            .into_iter()
            .chain(lacking_given_up(point))
        {
            (self.show)(&format!("This backup {lack}."));
        }
        if point.unreadable_blobs > 0 {
            (self.show)(&format!(
                "This backup lacks {}, which the store could not read. An earlier one from --list may be complete.",
                objects_or_parts(point.unreadable_blobs)
            ));
        }
        let newest = self.newest_after(archive, point).await?;
        let replaced = Some(self.replaced.clone());
        let replaced = replaced.filter(|store| store.cluster == archive.cluster.to_string());
        let replaced = replaced.unwrap_or_default();
        let (retention_ms, mut kept_periods) = longer_retention(point, newest.as_ref());
        let retention_ms = retention_ms.max(replaced.retention_ms);
        for (count, present) in kept_periods.iter_mut().zip(replaced.kept_periods) {
            *count = present.max(*count);
        }
        if (retention_ms, kept_periods) != longer_retention(point, None) {
            (self.show)(
                "The store has had a longer retention since this backup, which the restored store takes over.",
            );
        }
        if let Some(warning) = self
            .pinned_retention
            .and_then(|pinned| shorter_retention(retention_ms?, pinned))
        {
            (self.show)(&warning);
        }
        let open = OpenPoint::open(archive, point).await?;
        let draft = open.restore_metadata(target).await?;
        let plan = RestorePlan {
            source: self.place.clone(),
            ca_file: self.ca_file.clone(),
            history_ms: archive.history_ms,
            point: point.number,
            time_ms: point.time_ms,
            began_ms: target.now.as_millis(),
            retention_ms,
            kept_periods,
            other_places: replaced.places.into_others(&archive.location()),
            total_bytes: blob_volumes(point).iter().map(|(_, len)| len).sum(),
            ..RestorePlan::leaving(&draft.report().topology)
        };
        let moved = draft.move_to_new_machines(plan.first_records());
        moved.context("prepare the metadata for the new disks")?;
        let installed = draft.install();
        if let Some(former) = installed.context("move the restored files into place")? {
            std::fs::remove_dir_all(former)?;
        }
        Ok(())
    }

    /// Returns the newest readable point of the same store, in any history, if that is later than `point`.
    async fn newest_after(&self, archive: &Archive, point: &Point) -> Result<Option<Point>> {
        let mut histories = Archive::find(&self.store, &self.keys).await?;
        histories.retain(|history| history.cluster == archive.cluster);
        let mut later = Vec::new();
        for history in &histories {
            let numbers = history.numbers().await?.into_iter();
            let numbers = numbers.filter(|number| *number > point.number);
            later.extend(numbers.map(|number| (number, history)));
        }
        later.sort_by_key(|(number, _)| *number);
        while let Some((number, history)) = later.pop() {
            if let Ok(newest) = history.point(number).await {
                return Ok(Some(newest));
            }
        }
        Ok(None)
    }
}

/// Returns the longer `backup.retention` of two points, and the higher of each number of their `backup.keep`.
pub(super) fn longer_retention(point: &Point, other: Option<&Point>) -> (Option<u64>, [u16; 3]) {
    let other = other.unwrap_or(point);
    let [first, second] = [point.kept_periods, other.kept_periods];
    let periods = [
        first.daily.max(second.daily),
        first.weekly.max(second.weekly),
        first.monthly.max(second.monthly),
    ];
    (point.retention_ms.max(other.retention_ms), periods)
}

/// Returns a warning if the restored store would keep its backups for less time than the original did.
pub(super) fn shorter_retention(former_ms: u64, retention: Duration) -> Option<String> {
    let former = Duration::from_millis(former_ms);
    (retention.as_secs() < former.as_secs()).then(|| {
        format!(
            "Warning: backup.retention is {} here, but was {} in the original. Correct it before you promote the \
             restored store, or its backups and their locks end sooner.",
            Seconds(retention.as_secs()),
            Seconds(former.as_secs())
        )
    })
}

/// Returns the ids and the bytes of the volumes that may have blobs of a point, always in the same order.
pub(super) fn blob_volumes(point: &Point) -> Vec<(String, u64)> {
    // Points of the earliest releases have no sizes.
    let average = point.len_bytes / point.volumes.len().max(1) as u64;
    let contents = point.contents.as_ref();
    let with_blobs = point
        .volumes()
        .filter(|(id, _)| contents.is_none_or(|all| !all.metadata_volumes.contains(*id)));
    with_blobs
        .map(|(id, len)| (id.to_owned(), if len == 0 { average } else { len }))
        .collect()
}
