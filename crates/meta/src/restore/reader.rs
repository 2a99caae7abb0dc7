//! Queries of a restored node that is never started.

use std::io;
use std::sync::Arc;

use cairn_types::id::GroupId;
use cairn_types::namespace::{Query, View};

use super::Restore;
use crate::backup::replay::open_tables;
use crate::blocking::blocking;
use crate::database::Resources;
use crate::state::Tables;

/// Tables of a draft. Dropping this value removes the draft.
pub struct DraftReader {
    groups: Vec<Arc<Tables>>,
    /// Dropped after `groups`.
    _restore: Restore,
}

impl Restore {
    /// Opens the draft for queries, as the node's first start would. Blocks.
    ///
    /// # Errors
    /// When the database cannot be opened.
    pub fn into_reader(self) -> io::Result<DraftReader> {
        let data_groups = self.report.last_indexes.len().saturating_sub(1);
        let last_group = u16::try_from(data_groups).map_err(io::Error::other)?;
        let dir = self.draft.draft_dir();
        let groups = blocking(|| open_tables(dir, last_group, Resources::default()))?;
        Ok(DraftReader {
            groups,
            _restore: self,
        })
    }
}

impl DraftReader {
    /// Runs a query on the rows of a group. Blocks.
    ///
    /// # Errors
    /// When there is no such group, the rows cannot be read, or the query is refused.
    pub fn query(&self, group: GroupId, query: &Query) -> io::Result<View> {
        let tables = self.groups.get(usize::from(group.get()));
        let tables =
            tables.ok_or_else(|| io::Error::other(format!("there is no group {group}")))?;
        let result = cairn_catalog::query(&tables.latest(), group, query);
        result.map_err(io::Error::other)?.map_err(io::Error::other)
    }
}
