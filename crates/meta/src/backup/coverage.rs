//! Counters that show which shards a restore would need. The workers keep those shards.

use std::io;

use cairn_catalog::{ReplacedBytes, replaced_bytes, topology_epoch};

use crate::node::Node;

/// Progress of the changes that relocate objects, in the tables of one node.
#[derive(Clone, Default)]
pub(super) struct Coverage {
    pub(super) topology_epoch: u64,
    /// Indexed by group.
    replaced: Vec<ReplacedBytes>,
}

impl Coverage {
    /// Reads one row of each group.
    pub(super) fn read(node: &Node) -> io::Result<Self> {
        let mut coverage = Self::default();
        if let Some(root) = node.root() {
            coverage.topology_epoch =
                topology_epoch(&root.tables().latest()).map_err(io::Error::other)?;
        }
        for group in node.groups() {
            let replaced = replaced_bytes(&group.tables().latest());
            coverage.replaced.push(replaced.map_err(io::Error::other)?);
        }
        Ok(coverage)
    }

    /// Returns the count of replaced bytes of each group.
    pub(super) fn replaced_bytes(&self) -> Vec<u64> {
        self.replaced.iter().map(|count| count.total).collect()
    }

    /// Returns the size of the shards that must stay for a backup with the counts `saved`, which may be empty.
    pub(super) fn held_bytes(&self, saved: &[u64]) -> u64 {
        let saved = saved.iter().copied().chain(std::iter::repeat(0));
        let groups = self.replaced.iter().zip(saved);
        groups
            .map(|(count, saved)| count.total.saturating_sub(saved.max(count.released)))
            .sum()
    }
}
