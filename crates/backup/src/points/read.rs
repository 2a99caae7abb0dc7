//! Reads single rows and blobs of a point from its place, without a restore.

use bytes::Bytes;
use cairn_catalog::{BoxedCursor, Cursor, Store, StoreError};
use cairn_types::id::{BlobId, GroupId};
use cairn_types::namespace::{Query, Refusal, View};
use futures::future::BoxFuture;

use crate::archive::Archive;
use crate::archive::layout::{ItemPosition, Tree};
use crate::archive::point::Point;
use crate::archive::tree::{NodeCache, Nodes, Row, TreeCursor};
use crate::archive::volume::Reader;
use crate::error::Error;

/// Length of the rows that `rows` returns at a time, in bytes.
const BATCH_LEN: usize = 1024 * 1024;

/// Reader of one point. Clones share a cache, and take turns.
#[derive(Clone)]
pub(crate) struct PointReader {
    archive: Archive,
    cache: NodeCache,
    rows: Tree,
    blobs: Tree,
}

/// Rows of one group, as the catalog reads them.
struct GroupRows<'a> {
    nodes: &'a Nodes,
    tree: &'a Tree,
    prefix: [u8; 2],
}

struct GroupCursor<'a> {
    cursor: TreeCursor<'a>,
    prefix: [u8; 2],
}

impl PointReader {
    /// Refers to a point; `None` if an earlier release has written it. Does no I/O.
    pub(crate) fn open(archive: &Archive, point: &Point) -> Option<Self> {
        let contents = point.contents.as_ref()?;
        Some(Self {
            archive: archive.clone(),
            cache: NodeCache::new(archive),
            rows: contents.rows.clone(),
            blobs: contents.blobs.clone(),
        })
    }

    /// Answers a query as the group would have at the point's time.
    ///
    /// # Errors
    /// When the place fails, or a file is damaged.
    pub(crate) fn query(
        &self,
        group: GroupId,
        query: Query,
    ) -> BoxFuture<'_, Result<Result<View, Refusal>, Error>> {
        Box::pin(self.read_group(group, move |rows| cairn_catalog::query(rows, group, &query)))
    }

    /// Opens the stored bytes of a blob; `None` if the point lacks the blob.
    ///
    /// # Errors
    /// When the place fails, or a file is damaged.
    pub(crate) fn blob(&self, blob: BlobId) -> BoxFuture<'_, Result<Option<Reader>, Error>> {
        Box::pin(async move {
            let tree = self.blobs.clone();
            let look_up = move |nodes: &Nodes| tree.get(nodes, &blob.get().to_be_bytes());
            let Some(value) = self.cache.read(look_up).await? else {
                return Ok(None);
            };
            let position = ItemPosition::decode(&value);
            let position = position.ok_or_else(|| self.blobs.root.damaged())?;
            Ok(Some(Reader::of_item(&self.archive, position)))
        })
    }

    /// Returns those of the ids of remote copies that versions of a group refer to.
    pub(crate) async fn referenced_copies(
        &self,
        group: GroupId,
        copies: Vec<u128>,
    ) -> Result<Vec<u128>, Error> {
        self.read_group(group, move |rows| {
            let mut referenced = Vec::new();
            for id in copies {
                if cairn_catalog::refers_to_copy(rows, id)? {
                    referenced.push(id);
                }
            }
            Ok(referenced)
        })
        .await
    }

    /// Returns the next rows of a group after a key, which may be empty; none at the group's end.
    pub(super) async fn rows(&self, group: GroupId, after: Bytes) -> Result<Vec<Row>, Error> {
        self.read_group(group, move |rows| {
            let mut cursor = rows.group_cursor();
            cursor.seek(&[&after[..], &[0]].concat())?;
            let mut batch = Vec::new();
            let mut len = 0;
            while let Some((key, value)) = cursor.row().filter(|_| len < BATCH_LEN) {
                len += key.len() + value.len();
                batch.push((key, value));
                cursor.next()?;
            }
            Ok(batch)
        })
        .await
    }

    async fn read_group<T: Send + 'static>(
        &self,
        group: GroupId,
        read: impl FnOnce(&GroupRows<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, Error> {
        let tree = self.rows.clone();
        let work = move |nodes: &Nodes| {
            let rows = GroupRows {
                nodes,
                tree: &tree,
                prefix: group.get().to_be_bytes(),
            };
            read(&rows).map_err(from_store_error)
        };
        self.cache.read(work).await
    }
}

impl Store for GroupRows<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let value = self.tree.get(self.nodes, &[&self.prefix, key].concat());
        value.map_err(to_store_error)
    }

    fn cursor(&self) -> BoxedCursor<'_> {
        Box::new(self.group_cursor())
    }
}

impl GroupRows<'_> {
    fn group_cursor(&self) -> GroupCursor<'_> {
        GroupCursor {
            cursor: self.tree.cursor(self.nodes),
            prefix: self.prefix,
        }
    }
}

impl GroupCursor<'_> {
    fn row(&self) -> Option<Row> {
        let (key, value) = self.cursor.current()?;
        let key = key.slice_ref(key.strip_prefix(&self.prefix)?);
        Some((key, value.clone()))
    }
}

impl Cursor for GroupCursor<'_> {
    fn seek(&mut self, key: &[u8]) -> Result<(), StoreError> {
        let sought = self.cursor.seek(&[&self.prefix, key].concat());
        sought.map_err(to_store_error)
    }

    fn next(&mut self) -> Result<(), StoreError> {
        self.cursor.advance().map_err(to_store_error)
    }

    fn current(&self) -> Option<(&[u8], &[u8])> {
        let (key, value) = self.cursor.current()?;
        Some((key.strip_prefix(&self.prefix)?, value))
    }
}

fn to_store_error(error: Error) -> StoreError {
    StoreError::Backend(Box::new(error))
}

/// Reverses `to_store_error`, so that callers can distinguish damage from a failure of the place.
fn from_store_error(error: StoreError) -> Error {
    match error {
        StoreError::Backend(cause) => match cause.downcast() {
            Ok(own) => *own,
            Err(other) => Error::Rows(StoreError::Backend(other)),
        },
        error => Error::Rows(error),
    }
}
