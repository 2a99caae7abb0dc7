//! Builds the tables of all groups from a snapshot and the segments after it, in a database of its own.

use std::io;
use std::path::Path;
use std::sync::Arc;

use cairn_catalog::{Writes, group_founding};
use cairn_runtime::metrics::Counter;
use openraft::LogIdOptionExt;

use super::BackupError;
use super::files::{Folder, damaged};
use crate::blocking::blocking;
use crate::consensus::{Entry, LogId};
use crate::database::{Database, OpenMode, Resources};
use crate::growth::founding_position;
use crate::service::messages::{Stored, read_hash};
use crate::service::{BackupEntries, BackupRows, BackupSegment, BackupSnapshot, BackupTables};
use crate::space::Space;
use crate::state::{Applied, ReadCounters, StageError, Staging, StateMachine, Tables};

/// Subdirectory of a node's directory for trial restores.
pub(crate) const TRIAL_DIRECTORY: &str = "trial-restore";

/// Function that is called with the length of each file that was read. An error ends the replay.
type AfterFile<'a> = &'a (dyn Fn(u64) -> Result<(), BackupError> + Sync);

/// Tables that were built from a backup.
pub(crate) struct Replay {
    /// Tables, indexed by group.
    pub(crate) groups: Vec<Arc<Tables>>,
    /// Time of the snapshot.
    pub(crate) snapshot_ms: u64,
    /// Time before which every acknowledged change is in the tables.
    pub(crate) complete_ms: u64,
    /// Reason why the newest segments could not be applied.
    pub(crate) loss: Option<BackupError>,
}

impl Replay {
    /// Creates a database in `dir`, and fills it from `snapshot` and all later segments.
    pub(crate) async fn run(
        folder: &Folder,
        snapshot: &str,
        dir: &Path,
        resources: Resources,
        after_file: AfterFile<'_>,
    ) -> Result<Self, BackupError> {
        let name = folder.snapshot(snapshot);
        let (description, len) = folder.read::<BackupSnapshot>(&name).await?;
        after_file(len)?;
        let last_group = description.groups.len().checked_sub(1);
        let last_group = last_group.and_then(|last| u16::try_from(last).ok());
        let last_group = last_group.ok_or_else(|| damaged(&name, "it has no groups"))?;
        let mut replay = Self {
            groups: blocking(|| open_tables(dir, last_group, resources))?,
            snapshot_ms: description.taken_ms,
            complete_ms: description.taken_ms,
            loss: None,
        };
        for (tables, expected) in replay.groups.iter().zip(&description.groups) {
            load_tables(folder, snapshot, tables, expected, after_file).await?;
        }
        for (cut, name) in folder.segments().await? {
            if cut < description.cut {
                continue;
            }
            let applied = match folder.read(&name).await {
                Ok((segment, len)) => {
                    after_file(len)?;
                    blocking(|| replay.apply(&name, segment))?
                }
                Err(error @ BackupError::Damaged { .. }) => Err(error),
                Err(error) => return Err(error),
            };
            // Two leaders may have shipped the same entries, so a later segment can still fit.
            replay.loss = applied
                .err()
                .map(|error| replay.loss.take().unwrap_or(error));
        }
        // The root group of a snapshot is newer than the other groups, and the segments after it may be lost.
        if let Some(root) = replay.groups.first().cloned()
            && let Some((_, added)) = group_founding(&root.latest()).map_err(io::Error::other)?
        {
            blocking(|| replay.add_groups(usize::from(added.total) + 1))?;
        }
        Ok(replay)
    }

    /// Appends newly founded groups until there are `count` groups.
    fn add_groups(&mut self, count: usize) -> io::Result<()> {
        while let Some(last) = self.groups.last().filter(|_| self.groups.len() < count) {
            let group = last.group() + 1;
            let database = Arc::clone(last.database());
            database.make_groups(group)?;
            let tables = Tables::recover(group, database, ReadCounters::default())?;
            let applied = Applied {
                log_id: Some(founding_position()),
                ..Applied::default()
            };
            tables.write(Writes::default(), applied)?;
            self.groups.push(Arc::new(tables));
        }
        Ok(())
    }

    /// Applies those entries of a segment that the tables lack. The inner error means that the segment does not
    /// continue the tables, which are then unchanged.
    fn apply(
        &mut self,
        name: &str,
        segment: BackupSegment,
    ) -> Result<Result<(), BackupError>, BackupError> {
        let lens = self.groups.iter().map(|tables| applied_len(tables));
        let lens = lens.chain(std::iter::repeat(founding_position().index + 1));
        if lens
            .zip(&segment.groups)
            .any(|(len, group)| group.first_index > len)
        {
            return Ok(Err(damaged(name, "the changes before it are missing")));
        }
        self.add_groups(segment.groups.len())?;
        for (tables, group) in self.groups.iter().zip(segment.groups) {
            apply_entries(name, tables, group)?;
        }
        self.complete_ms = self.complete_ms.max(segment.complete_ms);
        Ok(Ok(()))
    }
}

/// Opens or creates the database in `dir`, and returns the tables of the groups 0 to `last_group`. Blocks.
pub(crate) fn open_tables(
    dir: &Path,
    last_group: u16,
    resources: Resources,
) -> io::Result<Vec<Arc<Tables>>> {
    let space = Arc::new(Space::open(dir, 1)?.within(resources));
    let database = Database::open(&dir.join("db"), Some(last_group), space, OpenMode::WholeLog);
    let database = database.map_err(io::Error::other)?;
    let open = |group| Tables::recover(group, Arc::clone(&database), ReadCounters::default());
    (0..=last_group)
        .map(|group| Ok(Arc::new(open(group)?)))
        .collect()
}

async fn load_tables(
    folder: &Folder,
    snapshot: &str,
    tables: &Arc<Tables>,
    expected: &BackupTables,
    after_file: AfterFile<'_>,
) -> Result<(), BackupError> {
    let name = folder.snapshot(snapshot);
    let classify = |error| match error {
        StageError::Malformed | StageError::Damaged(_) => damaged(&name, error),
        error => error.into(),
    };
    let mut staging = blocking(|| Staging::begin(Arc::clone(tables)))?;
    for part in 0..expected.part_count {
        let part = folder.rows(snapshot, tables.group(), part);
        let (rows, len) = folder.read::<BackupRows>(&part).await?;
        after_file(len)?;
        let mut batches = rows.batches.into_iter();
        blocking(|| batches.try_for_each(|batch| staging.add(batch))).map_err(classify)?;
    }
    let hash = |bytes| read_hash(bytes).map_err(|error| damaged(&name, error));
    let rows_hash = hash(&expected.rows_hash)?;
    let state_hash = hash(&expected.state_hash)?;
    let checked = blocking(|| staging.finish(expected.row_count, rows_hash, state_hash));
    checked.map_err(classify)?;
    let log_id = expected.last_log_id.map(LogId::from_proto).transpose();
    let applied = Applied {
        log_id: log_id.map_err(|error| damaged(&name, error))?,
        ..Applied::default()
    };
    blocking(|| staging.install(applied)).map_err(io::Error::from)?;
    Ok(())
}

fn apply_entries(
    name: &str,
    tables: &Arc<Tables>,
    group: BackupEntries,
) -> Result<(), BackupError> {
    let first_new = applied_len(tables);
    let mut entries = Vec::new();
    for (index, entry) in (group.first_index..).zip(group.entries) {
        let entry = Entry::from_proto(entry).map_err(|error| damaged(name, error))?;
        if entry.log_id.index != index {
            return Err(damaged(name, "its entries are not consecutive"));
        }
        if index >= first_new {
            entries.push((entry, None));
        }
    }
    if entries.is_empty() {
        return Ok(());
    }
    StateMachine::new(Arc::clone(tables), None, Counter::default())?.apply_batch(&entries)?;
    let hash = cairn_catalog::state_hash(&tables.latest()).map_err(io::Error::other)?;
    if read_hash(&group.state_hash).is_ok_and(|expected| expected != hash) {
        let reason = format!(
            "group {} differs from the original after it",
            tables.group()
        );
        return Err(damaged(name, reason));
    }
    Ok(())
}

fn applied_len(tables: &Tables) -> u64 {
    tables.applied().log_id.next_index()
}
