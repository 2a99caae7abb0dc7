//! Trees: sorted rows, stored so that a later tree shares all unchanged parts, and that one row can be read alone.
//!
//! A *node* is an item with consecutive rows, each as key length (u32), value length (u32), key and value, big endian.
//! It is stored as an LZ4 block after its length (u32, little endian). Its name is `r` and the first 16 bytes of the
//! SHA-256 of the rows, in hexadecimal digits; users control the rows, so the hash must resist collisions.
//!
//! A node of height 0 is a *leaf*. Any other node has one row for each child: its first key, and its `ItemPosition`.
//! Whether a node ends after a row depends only on that row, so a change moves no other node's bounds.

mod build;
mod nodes;
#[cfg(test)]
mod tests;

use bytes::{Buf, BufMut, Bytes};

use super::layout::{ItemPosition, Tree};
use crate::error::Error;
pub(crate) use build::{Leaves, TreeWriter};
pub(crate) use nodes::{NodeCache, Nodes};

/// Key and value.
pub(crate) type Row = (Bytes, Bytes);

/// Position among the rows of a tree. Its methods block.
pub(crate) struct TreeCursor<'a> {
    tree: &'a Tree,
    nodes: &'a Nodes,
    /// Nodes from the root to a leaf, each with the index of its current row; empty if there is no current row.
    path: Vec<(Vec<Row>, usize)>,
}

impl Tree {
    /// Creates a cursor without a current row.
    pub(crate) fn cursor<'a>(&'a self, nodes: &'a Nodes) -> TreeCursor<'a> {
        TreeCursor {
            tree: self,
            nodes,
            path: Vec::new(),
        }
    }

    /// Returns the value at `key`. Blocks.
    pub(crate) fn get(&self, nodes: &Nodes, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let mut cursor = self.cursor(nodes);
        cursor.descend(key)?;
        let found = cursor.current().filter(|(found, _)| found == key);
        Ok(found.map(|(_, value)| value.clone()))
    }
}

impl TreeCursor<'_> {
    /// Moves to the first row whose key is at least `key`.
    pub(crate) fn seek(&mut self, key: &[u8]) -> Result<(), Error> {
        self.path.clear();
        self.descend(key)?;
        self.leave_ended_nodes()
    }

    /// Moves to the next row, if there is a current one.
    pub(crate) fn advance(&mut self) -> Result<(), Error> {
        self.step();
        self.leave_ended_nodes()
    }

    pub(crate) fn current(&self) -> Option<&Row> {
        let (rows, index) = self.path.last()?;
        rows.get(*index)
    }

    /// Extends the path to the leaf in which `key` would be. The index in the leaf may be its end.
    fn descend(&mut self, key: &[u8]) -> Result<(), Error> {
        while self.path.len() <= self.tree.height {
            let position = if self.path.is_empty() {
                Some(self.tree.root.clone())
            } else {
                self.current()
                    .and_then(|(_, child)| ItemPosition::decode(child))
            };
            let position = position.ok_or_else(|| self.tree.root.damaged())?;
            let rows = decode(&self.nodes.get(&position)?).ok_or_else(|| position.damaged())?;
            let index = if self.path.len() == self.tree.height {
                rows.partition_point(|(own, _)| &own[..] < key)
            } else {
                let later = rows.partition_point(|(first, _)| &first[..] <= key);
                later.saturating_sub(1)
            };
            self.path.push((rows, index));
        }
        Ok(())
    }

    /// Moves from the end of a leaf to the start of the next one.
    fn leave_ended_nodes(&mut self) -> Result<(), Error> {
        while self.current().is_none() {
            self.path.pop();
            if self.path.is_empty() {
                return Ok(());
            }
            self.step();
        }
        self.descend(&[])
    }

    fn step(&mut self) {
        if let Some((_, index)) = self.path.last_mut() {
            *index += 1;
        }
    }
}

/// Appends a row to the rows of a node.
fn encode_row(node: &mut Vec<u8>, (key, value): &Row) {
    for field in [key, value] {
        node.put_u32(u32::try_from(field.len()).expect("rows are far below 4 GiB"));
    }
    node.extend_from_slice(key);
    node.extend_from_slice(value);
}

/// Returns the rows of a stored node; `None` if it is malformed.
fn decode(stored: &[u8]) -> Option<Vec<Row>> {
    let mut rest = Bytes::from(lz4_flex::block::decompress_size_prepended(stored).ok()?);
    let mut rows = Vec::new();
    while !rest.is_empty() {
        let key_len = rest.try_get_u32().ok()? as usize;
        let value_len = rest.try_get_u32().ok()? as usize;
        if key_len.checked_add(value_len)? > rest.len() {
            return None;
        }
        rows.push((rest.split_to(key_len), rest.split_to(value_len)));
    }
    Some(rows)
}
