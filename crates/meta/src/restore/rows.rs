//! Restore from the rows of a `FrozenMetadata`, which a backup has stored in a format of its own.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_types::id::{ClusterId, GroupId};
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;

use super::{Restore, RestoreTarget, adapt};
use crate::backup::replay::open_tables;
use crate::backup::{BackupError, GroupPosition};
use crate::blocking::blocking;
use crate::database::Resources;
use crate::salvage::Salvage;
use crate::state::{Applied, StageError, Staging, Tables};

/// Description of one group of a `FrozenMetadata`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedGroup {
    /// The group's entry of `FrozenMetadata::positions`.
    pub position: Vec<u8>,
    /// Number of the group's rows.
    pub row_count: u64,
}

/// Source of the rows of a `FrozenMetadata`. The groups are read in order, each to its end.
pub trait SavedRows: Send {
    /// Returns the next keys and values of a group, in ascending order; none at the group's end.
    ///
    /// # Errors
    /// When the rows cannot be read.
    fn next(&mut self, group: GroupId) -> BoxFuture<'_, io::Result<Vec<(Bytes, Bytes)>>>;
}

impl Restore {
    /// Builds a draft from the rows of a `FrozenMetadata` with the time `time_ms`. `groups` is indexed by group.
    /// Keeps one result of `rows` in memory at a time. Blocks, so it needs a runtime of its own.
    ///
    /// # Errors
    /// `Damaged` if the rows do not match `groups`. `Local` with the error of `rows`, when the node runs, or when a
    /// file cannot be accessed.
    pub fn from_rows<'a>(
        cluster: ClusterId,
        time_ms: u64,
        groups: &'a [SavedGroup],
        rows: &'a mut dyn SavedRows,
        target: &'a RestoreTarget,
    ) -> BoxFuture<'a, Result<Self, BackupError>> {
        Box::pin(async move {
            let count = u16::try_from(groups.len()).ok();
            let last_group = count.and_then(|count| count.checked_sub(1));
            let last_group =
                last_group.ok_or_else(|| damaged(GroupId::ROOT, "the list of groups is wrong"))?;
            let draft = Salvage::empty(&target.dir)?;
            let dir = draft.draft_dir();
            let all_tables = blocking(|| open_tables(dir, last_group, Resources::default()))?;
            for (tables, saved) in all_tables.iter().zip(groups) {
                load(tables, saved, rows).await?;
            }
            let mut report = blocking(|| adapt(&all_tables, dir, cluster, target))?;
            report.until = Timestamp::from_millis(time_ms);
            report.snapshot = Some(report.until);
            Ok(Self { draft, report })
        })
    }
}

/// Fills the empty tables of a group.
async fn load(
    tables: &Arc<Tables>,
    saved: &SavedGroup,
    rows: &mut dyn SavedRows,
) -> Result<(), BackupError> {
    let group = GroupId::new(tables.group());
    let position = GroupPosition::decode(&saved.position);
    let position = position.ok_or_else(|| damaged(group, "its position is malformed"))?;
    let classify = |error| match error {
        StageError::Malformed | StageError::Damaged(_) => damaged(group, error),
        error => error.into(),
    };
    let mut staging = blocking(|| Staging::begin(Arc::clone(tables)))?;
    loop {
        let batch = rows.next(group).await?;
        if batch.is_empty() {
            break;
        }
        blocking(|| staging.add_rows(batch)).map_err(classify)?;
    }
    blocking(|| staging.finish_rows(saved.row_count, position.state_hash)).map_err(classify)?;
    let applied = Applied {
        log_id: Some(position.last_applied),
        ..Applied::default()
    };
    blocking(|| staging.install(applied)).map_err(io::Error::from)?;
    Ok(())
}

fn damaged(group: GroupId, reason: impl std::fmt::Display) -> BackupError {
    BackupError::Damaged {
        name: format!("the metadata of group {group}"),
        reason: reason.to_string(),
    }
}
