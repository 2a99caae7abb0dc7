//! Builds trees from rows in ascending order, and sends only the nodes that the archive lacks.

use std::collections::BTreeMap;

use bytes::Bytes;
use ring::digest::{SHA256, digest};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Row, encode_row};
use crate::archive::layout::{ItemPosition, Tree};
use crate::archive::stored_items::StoredItems;
use crate::archive::volume::Writer;
use crate::archive::{Archive, blocking};
use crate::error::Error;

/// Average length of a leaf of `Leaves::Short`. A changed row costs about that much, and a leaf about 80 bytes.
const SHORT_NODE_LEN: usize = 4 * 1024;

/// Average length of all other nodes.
const LONG_NODE_LEN: usize = 32 * 1024;

/// Length at which a node ends whatever its last row is.
const NODE_LEN_MAX: usize = 256 * 1024;

/// Kind of a tree's leaves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leaves {
    /// For rows that contain objects. Their volumes mostly stay in use, so they are apart from those of other nodes.
    Short,
    /// For small rows of which many change.
    Long,
}

/// Writer of trees, one after the other. Memory: two packs, and one node for each height.
pub(crate) struct TreeWriter<'a> {
    stored: &'a StoredItems,
    short_nodes: Writer<'a>,
    long_nodes: Writer<'a>,
    leaves: Leaves,
    /// Unfinished node of each height. The highest has no predecessor.
    open: Vec<Node>,
    /// Bytes that the trees need of each volume.
    needed: BTreeMap<String, usize>,
}

#[derive(Default)]
struct Node {
    first_key: Bytes,
    row_count: usize,
    rows: Vec<u8>,
}

/// Result of looking a node up.
enum Presence {
    Stored(ItemPosition),
    Lacking { name: String, content: Bytes },
}

impl<'a> TreeWriter<'a> {
    pub(crate) fn new(archive: &'a Archive, stored: &'a StoredItems) -> Self {
        Self {
            stored,
            short_nodes: Writer::new(archive),
            long_nodes: Writer::new(archive),
            leaves: Leaves::Long,
            open: Vec::new(),
            needed: BTreeMap::new(),
        }
    }

    pub(crate) fn begin_tree(&mut self, leaves: Leaves) {
        self.leaves = leaves;
        self.open = vec![Node::default()];
    }

    /// Adds rows that follow all earlier ones of the tree.
    pub(crate) async fn add(&mut self, rows: Vec<Row>) -> Result<(), Error> {
        self.add_at(0, rows).await
    }

    /// Returns the tree, which is stored after `finish`.
    pub(crate) async fn end_tree(&mut self) -> Result<Tree, Error> {
        let mut height = 0;
        loop {
            let last = self.open.get_mut(height).map(std::mem::take);
            let last = last.unwrap_or_default();
            if height + 1 >= self.open.len() {
                let (_, root) = self.store(height, vec![last]).await?.remove(0);
                return Ok(Tree { root, height });
            }
            if last.row_count > 0 {
                let positions = self.store(height, vec![last]).await?;
                self.add_at(height + 1, parent_rows(positions)).await?;
            }
            height += 1;
        }
    }

    /// Stores the unfinished volumes. Returns the bytes that the trees need of each volume.
    pub(crate) async fn finish(self) -> Result<BTreeMap<String, usize>, Error> {
        for writer in [self.short_nodes, self.long_nodes] {
            self.stored.add(writer.finish().await?).await?;
        }
        Ok(self.needed)
    }

    async fn add_at(&mut self, mut height: usize, mut rows: Vec<Row>) -> Result<(), Error> {
        loop {
            let ended = self.fill(height, &rows);
            if ended.is_empty() {
                return Ok(());
            }
            rows = parent_rows(self.store(height, ended).await?);
            height += 1;
        }
    }

    /// Appends rows to the open node of a height, and returns the nodes that they end.
    fn fill(&mut self, height: usize, rows: &[Row]) -> Vec<Node> {
        let average_len = if self.is_short(height) {
            SHORT_NODE_LEN
        } else {
            LONG_NODE_LEN
        };
        if self.open.len() == height {
            self.open.push(Node::default());
        }
        let node = self.open.get_mut(height).expect("heights grow one by one");
        let mut ended = Vec::new();
        for row @ (key, value) in rows {
            if node.row_count == 0 {
                node.first_key = key.clone();
            }
            encode_row(&mut node.rows, row);
            node.row_count += 1;
            // The chance that a row ends its node is proportional to the row's length.
            let draw = xxh3_64_with_seed(key, height as u64) % average_len as u64;
            let is_last =
                draw < (key.len() + value.len()) as u64 || node.rows.len() >= NODE_LEN_MAX;
            // With two children in each node, the tree narrows whatever its keys are.
            if is_last && (height == 0 || node.row_count >= 2) {
                ended.push(std::mem::take(node));
            }
        }
        ended
    }

    /// Sends the nodes that the archive lacks. Returns the first key and the position of each node.
    async fn store(
        &mut self,
        height: usize,
        nodes: Vec<Node>,
    ) -> Result<Vec<(Bytes, ItemPosition)>, Error> {
        let stored = self.stored.clone();
        let look_up_all = move || {
            let found = |node: Node| Ok((node.first_key, look_up(&stored, &node.rows)?));
            let all: Result<Vec<_>, Error> = nodes.into_iter().map(found).collect();
            all
        };
        let writer = if self.is_short(height) {
            &mut self.short_nodes
        } else {
            &mut self.long_nodes
        };
        let mut positions = Vec::new();
        for (first_key, presence) in blocking(look_up_all).await?? {
            let position = match presence {
                Presence::Stored(position) => position,
                Presence::Lacking { name, content } => {
                    writer.append(content).await?;
                    writer.end_item(name).await?
                }
            };
            *self.needed.entry(position.volume.clone()).or_default() += position.len;
            positions.push((first_key, position));
        }
        self.stored.add(writer.take_finished()).await?;
        Ok(positions)
    }

    fn is_short(&self, height: usize) -> bool {
        height == 0 && self.leaves == Leaves::Short
    }
}

/// Finds the node with these encoded rows, or returns its item. Blocks.
fn look_up(stored: &StoredItems, rows: &[u8]) -> Result<Presence, Error> {
    let hash = digest(&SHA256, rows);
    let name = format!("r{}", hex::encode(hash.as_ref().split_at(16).0));
    Ok(match stored.position(&name)? {
        Some(position) => Presence::Stored(position),
        None => Presence::Lacking {
            name,
            content: lz4_flex::block::compress_prepend_size(rows).into(),
        },
    })
}

fn parent_rows(children: Vec<(Bytes, ItemPosition)>) -> Vec<Row> {
    let row = |(first_key, position): (Bytes, ItemPosition)| (first_key, position.encode().into());
    children.into_iter().map(row).collect()
}
