//! Read access to the points at a place for a program that checks them, such as the simulation.

use std::sync::Arc;

use anyhow::{Context, Result};
use cairn_crypto::KeyRing;
use cairn_meta::BackupStore;
use cairn_types::id::{BlobId, GroupId};
use cairn_types::namespace::{Query, Refusal, View};
use futures::future::BoxFuture;

use super::read::PointReader;
use crate::archive::Archive;

/// Committed point, whose rows and blobs are read from the place on demand.
pub struct StoredPoint {
    /// Name of the point's file, which orders the points of a history.
    pub number: u64,
    /// Instant of the point's state by the clock of its writer, in milliseconds since 1970.
    pub time_ms: u64,
    /// Number of blobs that the point declares to be lacking.
    pub unreadable_blobs: u64,
    reader: PointReader,
}

impl StoredPoint {
    /// Returns the points of all histories at a place, those of each history in the order of writing.
    ///
    /// # Errors
    /// When the place fails, or a point is damaged, needs another key, or is from an earlier release.
    pub fn list<'a>(
        store: &'a Arc<dyn BackupStore>,
        keys: &'a KeyRing,
    ) -> BoxFuture<'a, Result<Vec<Self>>> {
        Box::pin(async move {
            let mut points = Vec::new();
            for archive in Archive::find(store, keys).await? {
                for number in archive.numbers().await? {
                    let point = archive.point(number).await?;
                    let reader = PointReader::open(&archive, &point);
                    points.push(Self {
                        number,
                        time_ms: point.time_ms,
                        unreadable_blobs: point.unreadable_blobs,
                        reader: reader.context("the point is from an earlier release")?,
                    });
                }
            }
            Ok(points)
        })
    }

    /// Runs a query on the point's rows of a group.
    ///
    /// # Errors
    /// When the place fails, or a file is damaged.
    pub fn query(
        &self,
        group: GroupId,
        query: Query,
    ) -> BoxFuture<'_, Result<Result<View, Refusal>>> {
        Box::pin(async move { Ok(self.reader.query(group, query).await?) })
    }

    /// Reads all stored bytes of a blob into memory; `None` if the point lacks the blob.
    ///
    /// # Errors
    /// When the place fails, or a file is damaged.
    pub fn blob(&self, blob: BlobId) -> BoxFuture<'_, Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            let Some(mut reader) = self.reader.blob(blob).await? else {
                return Ok(None);
            };
            Ok(Some(reader.read_all().await?.concat()))
        })
    }
}
