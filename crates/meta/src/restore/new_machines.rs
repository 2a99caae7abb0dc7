//! Prepares restored metadata for machines that have none of the original's disks.

use std::io;

use bytes::Bytes;
use cairn_catalog::Overlay;
use cairn_types::cluster::ChosenVoters;
use cairn_types::namespace::{MaintenanceMutation, WorkRecord};

use super::{HISTORY_RECORD, Restore, maintain};
use crate::backup::replay::open_tables;
use crate::database::Resources;
use crate::keeper::work_records;
use crate::state::Tables;

/// Beginnings of the names of the work records that concern the original's machines or its running work.
const OBSOLETE_PREFIXES: [&str; 5] = [
    ChosenVoters::RECORD_PREFIX,
    "blob-lease/",
    "convert/",
    "fence/",
    "other-store",
];

impl Restore {
    /// Removes the original's storage nodes, disks, pools and placement groups from the draft, so that the restored
    /// store never contacts them. The blobs stay referenced. Stores `records`, and deletes the empty ones. Blocks.
    ///
    /// # Errors
    /// When the draft cannot be read or written.
    pub fn move_to_new_machines(&self, records: Vec<WorkRecord>) -> io::Result<()> {
        let last_group = self.report.last_indexes.len().saturating_sub(1);
        let last_group = u16::try_from(last_group).map_err(io::Error::other)?;
        let groups = open_tables(self.draft.draft_dir(), last_group, Resources::default())?;
        let root = groups.first().ok_or(io::ErrorKind::NotFound)?;
        let view = root.latest();
        let mut overlay = Overlay::new(&view);
        cairn_catalog::forget_storage(&mut overlay, last_group).map_err(io::Error::other)?;
        root.write(overlay.into_writes(), root.applied())?;
        for WorkRecord { name, value } in work_records(root, "").map_err(io::Error::other)? {
            let mut prefixes = OBSOLETE_PREFIXES.iter();
            if prefixes.any(|prefix| name.starts_with(prefix)) {
                put(root, name, Bytes::new())?;
            } else if name == HISTORY_RECORD {
                let history = String::from_utf8_lossy(&value);
                let (times, _cause) = history.rsplit_once(' ').unwrap_or_default();
                put(root, name, format!("{times} restored").into())?;
            }
        }
        for WorkRecord { name, value } in records {
            put(root, name, value)?;
        }
        Ok(root.database().sync()?)
    }
}

fn put(root: &Tables, name: String, value: Bytes) -> io::Result<()> {
    maintain(root, MaintenanceMutation::PutWorkRecord { name, value })
}
