//! Client for multipart uploads. Each request goes to the data group that stores the upload's key.

use std::sync::Arc;

use cairn_types::checksum::Checksum;
use cairn_types::id::{GroupId, UploadId};
use cairn_types::import::ForeignId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{
    Committed, CompletedPart, ListUploads, ListedPart, ListedUpload, PartContent, SharedPart,
    SharingMutation, Slice, SourceHold, UploadInfo, UploadKey, WriteCondition,
};
use cairn_types::namespace::feed::ChangeOrigin;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{
    DataMutation, DataQuery, DataReply, DataView, Refusal, SettingsGuard,
};
use cairn_types::object::{NewPart, NewUpload, PartSpan};
use cairn_types::time::Timestamp;

use crate::buckets::Buckets;
use crate::meta::{Indexed, MutateError, QueryError};
use crate::objects::check_blob_group;
use crate::paging::{Page, list_ranges};

/// Client for the multipart uploads in all buckets. Clones share everything. As with `Objects`, callers may
/// pass an outdated bucket entry.
#[derive(Debug, Clone)]
pub struct Uploads {
    buckets: Buckets,
}

/// Id and start time of a new upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CreatedUpload {
    /// Id that the group assigned.
    pub upload: UploadId,
    /// Time of creation, by the group's clock.
    pub initiated: Timestamp,
}

/// Parameters for completing a multipart upload.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Completion {
    /// Parts to combine: 1 to 10,000, in ascending order of part number.
    pub parts: Vec<CompletedPart>,
    /// Condition on the key's current version.
    pub condition: WriteCondition,
    /// Full-object checksum, if the client sent one.
    pub checksum: Option<Checksum>,
    /// Length of the whole object, if the client sent it.
    pub declared_len: Option<u64>,
    /// Slices of a version that comes from a backup; otherwise empty.
    pub slices: Vec<PartSpan>,
    /// Id that a response has announced for the version: see `NewObject::announced_id`.
    pub announced_id: Option<ForeignId>,
}

/// Page of the parts of an open upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartPage {
    /// Attributes of the upload.
    pub info: UploadInfo,
    /// Parts, sorted by part number.
    pub parts: Vec<ListedPart>,
    /// Whether more parts follow.
    pub truncated: bool,
}

/// Page of a listing of open uploads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UploadPage {
    /// Uploads, sorted by key, and oldest first within a key.
    pub uploads: Vec<ListedUpload>,
    /// Common prefixes, ascending.
    pub common_prefixes: Vec<String>,
    /// Values to pass as `after_key` and `after_upload` to get the next page; `None` on the last page.
    pub next: Option<(String, Option<UploadId>)>,
}

impl Uploads {
    /// Creates a client that finds buckets through `buckets`.
    pub fn new(buckets: Buckets) -> Self {
        Self { buckets }
    }

    /// Returns this client with a settings guard: see `Buckets::guarded`.
    #[must_use]
    pub fn guarded(&self, guard: SettingsGuard) -> Self {
        Self::new(self.buckets.guarded(guard))
    }

    /// Returns this client without a settings guard. A read that is already authorized uses it to look up the
    /// parts of its version.
    #[must_use]
    pub fn unguarded(&self) -> Self {
        Self::new(self.buckets.unguarded())
    }

    /// Returns this client with an origin for its mutations: see `Buckets::with_origin`.
    #[must_use]
    pub fn with_origin(&self, origin: Arc<ChangeOrigin>) -> Self {
        Self::new(self.buckets.with_origin(origin))
    }

    /// Creates an upload.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn create(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        upload: &NewUpload,
    ) -> Result<Indexed<CreatedUpload>, MutateError> {
        let create = |bucket: Arc<BucketEntry>| async move {
            let group = bucket.group_of(key.as_str());
            let mutation = DataMutation::CreateUpload {
                bucket: bucket.bucket,
                key: key.clone(),
                upload: upload.clone(),
            };
            let meta = self.buckets.guarded_meta();
            let reply = meta.mutate_data(group, mutation).await?;
            reply.try_map(|reply| match reply {
                DataReply::UploadCreated { upload, initiated } => {
                    Ok(CreatedUpload { upload, initiated })
                }
                _ => Err(MutateError::unexpected_reply(group)),
            })
        };
        self.buckets.with_current(bucket, create).await
    }

    /// Commits a part, replacing an earlier one of the same number, and returns the time of the commit. The
    /// part's blobs must have been written for the group of the key.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn put_part(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
        number: u16,
        part: &NewPart,
    ) -> Result<Indexed<Timestamp>, MutateError> {
        let group = bucket.group_of(upload.key.as_str());
        check_blob_group(group, &part.content)?;
        let mutation = DataMutation::PutPart {
            upload: upload.clone(),
            number,
            part: part.clone(),
        };
        self.commit_part(bucket, upload, mutation).await
    }

    /// Like `put_part` for a copy by reference: see [`SharingMutation::CopyPart`].
    ///
    /// # Errors
    /// See `MutateError`. After `NotShareable`, the bytes can still be copied.
    pub async fn copy_part(
        &self,
        bucket: &BucketEntry,
        part: &SharedPart,
    ) -> Result<Indexed<Timestamp>, MutateError> {
        Self::check_sharing(bucket, &part.upload, &part.from)?;
        let mutation = DataMutation::Sharing(SharingMutation::CopyPart(Box::new(part.clone())));
        self.commit_part(bucket, &part.upload, mutation).await
    }

    /// Prepares an upload for slices: see [`SharingMutation::HoldSource`].
    ///
    /// # Errors
    /// See `copy_part`.
    pub async fn hold_source(
        &self,
        bucket: &BucketEntry,
        hold: &SourceHold,
    ) -> Result<(), MutateError> {
        Self::check_sharing(bucket, &hold.upload, &hold.from)?;
        let mutation = DataMutation::Sharing(SharingMutation::HoldSource(Box::new(hold.clone())));
        self.mutate_upload(bucket, &hold.upload, mutation).await?;
        Ok(())
    }

    /// Like `put_part` for a range of the held source: see [`SharingMutation::PutSlice`].
    ///
    /// # Errors
    /// See `copy_part`.
    pub async fn put_slice(
        &self,
        bucket: &BucketEntry,
        slice: &Slice,
    ) -> Result<Indexed<Timestamp>, MutateError> {
        let mutation = DataMutation::Sharing(SharingMutation::PutSlice(Box::new(slice.clone())));
        self.commit_part(bucket, &slice.upload, mutation).await
    }

    /// Combines the parts of an upload into one version of its key.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn complete(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
        completion: Completion,
    ) -> Result<Indexed<Committed>, MutateError> {
        let mutation = DataMutation::CompleteUpload {
            upload: upload.clone(),
            parts: completion.parts,
            condition: completion.condition,
            checksum: completion.checksum,
            declared_len: completion.declared_len,
            slices: completion.slices,
            announced_id: completion.announced_id,
        };
        let reply = self.mutate_upload(bucket, upload, mutation).await?;
        reply.try_map(|reply| match reply {
            DataReply::Committed(committed) => Ok(committed),
            _ => Err(MutateError::unexpected_reply(
                bucket.group_of(upload.key.as_str()),
            )),
        })
    }

    /// Aborts an upload and frees its parts.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn abort(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
    ) -> Result<Indexed<()>, MutateError> {
        let mutation = DataMutation::AbortUpload {
            upload: upload.clone(),
        };
        let reply = self.mutate_upload(bucket, upload, mutation).await?;
        reply.try_map(|_| Ok(()))
    }

    /// Returns the attributes that an upload was created with.
    ///
    /// # Errors
    /// `NoSuchUpload`, `NoSuchBucket`, or no node replies.
    pub async fn info(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
    ) -> Result<Indexed<UploadInfo>, QueryError> {
        let query = DataQuery::Upload {
            upload: upload.clone(),
        };
        let view = self.query_upload(bucket, upload, query).await?;
        view.try_map(|view| match view {
            DataView::Upload(info) => Ok(info),
            _ => Err(QueryError::unexpected_view()),
        })
    }

    /// Returns a page of an open upload's parts: at most `limit` with numbers above `after`.
    ///
    /// # Errors
    /// `NoSuchUpload`, `NoSuchBucket`, or no node replies.
    pub async fn parts(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
        after: u16,
        limit: u32,
    ) -> Result<Indexed<PartPage>, QueryError> {
        let query = DataQuery::Parts {
            upload: upload.clone(),
            after,
            limit,
        };
        let view = self.query_upload(bucket, upload, query).await?;
        view.try_map(|view| match view {
            DataView::Parts {
                info,
                parts,
                truncated,
            } => Ok(PartPage {
                info,
                parts,
                truncated,
            }),
            _ => Err(QueryError::unexpected_view()),
        })
    }

    /// Returns the extents and inline bytes of a completed object's parts, starting at part `from`. Returns
    /// an empty list if the version was removed, because its part rows are removed with it.
    ///
    /// If `bucket` is outdated, the parts are looked up in the bucket that now has the same name.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn part_contents(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        upload: UploadId,
        from: u16,
        limit: u32,
    ) -> Result<Vec<PartContent>, QueryError> {
        let read = |bucket: Arc<BucketEntry>| async move {
            let query = DataQuery::PartContents {
                upload: UploadKey {
                    bucket: bucket.bucket,
                    key: key.clone(),
                    upload,
                },
                from,
                limit,
            };
            let group = bucket.group_of(key.as_str());
            let meta = self.buckets.guarded_meta();
            match meta.query_data(group, query).await?.value {
                DataView::PartContents(parts) => Ok(parts),
                _ => Err(QueryError::unexpected_view()),
            }
        };
        match self.buckets.with_current(bucket, read).await {
            Err(QueryError::Refused(Refusal::NoSuchUpload | Refusal::NoSuchBucket)) => {
                Ok(Vec::new())
            }
            result => result,
        }
    }

    /// Returns a page of open uploads. `query.bucket` is ignored.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn list(
        &self,
        bucket: &Arc<BucketEntry>,
        query: &ListUploads,
    ) -> Result<Indexed<UploadPage>, QueryError> {
        let list = |bucket: Arc<BucketEntry>| async move {
            let list_range = |group, (after_key, after_upload), limit| {
                let range_query = ListUploads {
                    bucket: bucket.bucket,
                    after_key,
                    after_upload,
                    limit,
                    ..query.clone()
                };
                self.list_range(group, range_query)
            };
            let after = (query.after_key.clone(), query.after_upload);
            let position_of =
                |upload: &ListedUpload| (upload.key.as_str().to_owned(), Some(upload.upload));
            let page = list_ranges(&bucket, after, query.limit, position_of, list_range).await?;
            page.try_map(|page| {
                Ok(UploadPage {
                    uploads: page.rows,
                    common_prefixes: page.common_prefixes,
                    next: page.next,
                })
            })
        };
        self.buckets.with_current(bucket, list).await
    }

    async fn list_range(
        &self,
        group: GroupId,
        query: ListUploads,
    ) -> Result<Indexed<Page<ListedUpload, UploadId>>, QueryError> {
        let meta = self.buckets.guarded_meta();
        let view = meta.query_data(group, DataQuery::Uploads(query)).await?;
        view.try_map(|view| match view {
            DataView::Uploads {
                uploads,
                common_prefixes,
                next,
            } => Ok(Page {
                rows: uploads,
                common_prefixes,
                next,
            }),
            _ => Err(QueryError::unexpected_view()),
        })
    }

    /// Checks that one command can make an upload a sharer of the blobs of the key `from`.
    fn check_sharing(
        bucket: &BucketEntry,
        upload: &UploadKey,
        from: &ObjectKey,
    ) -> Result<(), MutateError> {
        if bucket.group_of(upload.key.as_str()) != bucket.group_of(from.as_str()) {
            return Err(Refusal::NotShareable.into());
        }
        Ok(())
    }

    async fn commit_part(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
        mutation: DataMutation,
    ) -> Result<Indexed<Timestamp>, MutateError> {
        let group = bucket.group_of(upload.key.as_str());
        let reply = self.mutate_upload(bucket, upload, mutation).await?;
        reply.try_map(|reply| match reply {
            DataReply::PartCommitted { last_modified } => Ok(last_modified),
            _ => Err(MutateError::unexpected_reply(group)),
        })
    }

    /// Applies a mutation of an existing upload. The data group may return `NoSuchBucket` for two reasons:
    ///
    /// - The bucket was deleted. The upload was removed with it, even if a new bucket has the name now.
    /// - A deletion of the bucket was reverted, but left a fence. Then this removes the fence and repeats the
    ///   mutation.
    async fn mutate_upload(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
        mutation: DataMutation,
    ) -> Result<Indexed<DataReply>, MutateError> {
        let group = bucket.group_of(upload.key.as_str());
        let apply = || {
            self.buckets
                .mutate_within_quota(bucket, group, || mutation.clone())
        };
        let result = apply().await;
        let is_bucket_missing = result
            .as_ref()
            .is_err_and(|error| error.refusal() == Some(&Refusal::NoSuchBucket));
        if !is_bucket_missing {
            return result;
        }
        // The directory shows whether the bucket is deleted, replaced by another one of the same name, or
        // only fenced.
        let current = self.buckets.fetch(&bucket.name).await?.value;
        if current.bucket != upload.bucket {
            return Err(Refusal::NoSuchUpload.into());
        }
        self.buckets.make_writable(&current).await?;
        apply().await
    }

    async fn query_upload(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
        query: DataQuery,
    ) -> Result<Indexed<DataView>, QueryError> {
        let group = bucket.group_of(upload.key.as_str());
        let result = self.buckets.guarded_meta().query_data(group, query).await;
        if result
            .as_ref()
            .is_err_and(|error| error.refusal() == Some(&Refusal::NoSuchBucket))
        {
            self.buckets.fetch(&bucket.name).await?;
            return Err(Refusal::NoSuchUpload.into());
        }
        result
    }
}
