//! Lookup of the metadata rows of a version's parts.

use std::sync::Arc;

use cairn_cluster_client::{MetaClient, QueryError, Uploads};
use cairn_types::id::{BucketId, GroupId, UploadId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{DataQuery, DataView, HELD_PART_OFFSET, PartContent, UploadKey};
use cairn_types::namespace::root::BucketEntry;

use super::plan::invalid_record;
use crate::error::ReadError;

/// Bucket in which parts are looked up.
#[derive(Clone, Copy)]
pub(crate) enum PartRows<'a> {
    /// Bucket of a client's request, by a directory entry that may be outdated.
    ByEntry(&'a Uploads, &'a Arc<BucketEntry>),
    /// Bucket that a worker has found in a data group.
    ById(&'a MetaClient, GroupId, BucketId),
    /// Like `ByEntry`, for the source that an open upload holds. The rows have the source's numbers.
    Held(&'a Uploads, &'a Arc<BucketEntry>),
}

impl PartRows<'_> {
    /// Reads up to `limit` rows of a completed upload in ascending order, starting with part `from`. There are
    /// none if the version was removed.
    pub(crate) async fn page(
        self,
        key: &ObjectKey,
        upload: UploadId,
        from: u16,
        limit: u32,
    ) -> Result<Vec<PartContent>, ReadError> {
        match self {
            Self::ByEntry(uploads, bucket) => {
                // The request was authorized when the version's record was read. A later change of the
                // bucket's settings must not abort it, so no settings guard is used.
                let uploads = uploads.unguarded();
                Ok(uploads
                    .part_contents(bucket, key, upload, from, limit)
                    .await?)
            }
            Self::Held(uploads, bucket) => {
                let uploads = uploads.unguarded();
                let from = HELD_PART_OFFSET + from;
                let mut rows = uploads
                    .part_contents(bucket, key, upload, from, limit)
                    .await?;
                for row in &mut rows {
                    row.number -= HELD_PART_OFFSET;
                }
                Ok(rows)
            }
            Self::ById(meta, group, bucket) => {
                let upload = UploadKey {
                    bucket,
                    key: key.clone(),
                    upload,
                };
                let query = DataQuery::PartContents {
                    upload,
                    from,
                    limit,
                };
                match meta.query_data(group, query).await.map(|view| view.value) {
                    Ok(DataView::PartContents(parts)) => Ok(parts),
                    Ok(_) => Err(invalid_record("the reply has no parts")),
                    Err(QueryError::Refused(Refusal::NoSuchUpload | Refusal::NoSuchBucket)) => {
                        Ok(Vec::new())
                    }
                    Err(error) => Err(error.into()),
                }
            }
        }
    }
}
