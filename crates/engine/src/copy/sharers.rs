//! Room for further copies by reference of a source whose blobs have the maximum number of sharers.
//!
//! The source gets new blobs and leaves the old ones to its earlier copies. Later copies then share with the
//! source again, so the bytes are written once for every `MAX_SHARERS - 1` copies.

use cairn_cluster_client::Blobs;
use cairn_types::id::BlobId;
use cairn_types::namespace::data::{MAX_SHARERS, extents};
use cairn_types::object::{Content, PartSpan};
use futures::future::BoxFuture;

use super::CopyFrom;
use crate::engine::Engine;
use crate::error::ReadError;
use crate::get::parts::PartRows;
use crate::put::recode::RecodeError;

/// Maximum number of parts per query.
const PAGE_LEN: u32 = 100;

impl Engine {
    /// Re-encodes for the source alone each of its blobs that no further copy can share. With `part`, only the
    /// blobs of that part are considered. Nothing changes for clients.
    ///
    /// # Errors
    /// See `RecodeError`. The blobs that were replaced before the error stay so.
    pub fn make_room_for_sharers<'a>(
        &'a self,
        from: &'a CopyFrom,
        part: Option<u16>,
    ) -> BoxFuture<'a, Result<(), RecodeError>> {
        Box::pin(async move {
            let source = &from.version;
            let ids = self.blobs_of(from, part).await.map_err(RecodeError::Read)?;
            let blobs = Blobs::new(self.shared.meta.clone());
            let group = from.bucket.group_of(source.key.as_str());
            let entries = blobs.entries(group, &ids).await;
            for entry in entries.map_err(|error| RecodeError::Read(error.into()))? {
                let count = entry.holders().count();
                if count >= MAX_SHARERS {
                    let class = source.headers.storage_class;
                    self.recode(&entry.extent, class, Some(source.version))
                        .await?;
                }
            }
            Ok(())
        })
    }

    /// Returns the blobs of the source, or of one of its parts.
    async fn blobs_of(&self, from: &CopyFrom, part: Option<u16>) -> Result<Vec<BlobId>, ReadError> {
        let source = &from.version;
        let Content::Parts { upload, parts, .. } = &source.content else {
            return Ok(blob_ids(&source.content).collect());
        };
        let is_wanted = |span: &&PartSpan| part.is_none_or(|number| span.number == number);
        let numbers: Vec<u16> = parts
            .iter()
            .filter(is_wanted)
            .map(|span| span.number)
            .collect();
        let rows = PartRows::ByEntry(self.uploads(), &from.bucket);
        let limit = if part.is_some() { 1 } else { PAGE_LEN };
        let mut ids = Vec::new();
        for first in numbers.into_iter().step_by(PAGE_LEN as usize) {
            for row in rows.page(&source.key, *upload, first, limit).await? {
                ids.extend(blob_ids(&row.content));
            }
        }
        Ok(ids)
    }
}

fn blob_ids(content: &Content) -> impl Iterator<Item = BlobId> {
    extents(content).iter().map(|extent| extent.blob)
}
