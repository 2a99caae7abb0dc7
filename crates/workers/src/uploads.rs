//! Abort of multipart uploads that their clients have forgotten. `reclaim` then removes their parts.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::{
    Blobs, Buckets, MetaClient, MutateError, QueryError, Schedule, TopologyCache, Uploads,
    WorkRecords,
};
use cairn_lifecycle::{Configuration, UnreadableDocument};
use cairn_runtime::Metrics;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, JobResult, NoGroups, Outcome};
use cairn_types::id::{BucketId, GroupId};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{ListUploads, ListedUpload, UploadKey};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::DocumentKind;
use cairn_types::time::Timestamp;
use futures::TryStreamExt;
use futures::future::BoxFuture;

use crate::IsResponsible;
use crate::collect::time_before;

/// Work record of a store that has had a default for `abort_after` since its creation. Clients of any other store may
/// rely on uploads that stay open.
const DEFAULT_RECORD: &str = "aborts-uploads-by-default";

/// Work record of a store whose operator has chosen to keep uploads for longer than the default. It overrules
/// [`DEFAULT_RECORD`], so that a start without the setting aborts none of them.
const LONGER_RECORD: &str = "keeps-uploads-longer";

/// Maximum number of uploads or parts per query.
const PAGE: u32 = 1000;

/// Shortest and longest interval of searches. Between them, it is a quarter of the allowed idle time.
const SEARCH_INTERVALS: (Duration, Duration) =
    (Duration::from_millis(100), Duration::from_hours(1));

/// Worker that aborts uploads which have received no part for a long time.
pub struct UploadExpiry {
    /// Selects the data groups whose uploads this process aborts.
    pub is_responsible: IsResponsible,
    /// Client of the metadata.
    pub meta: MetaClient,
    /// Source of the operator's controls.
    pub topology: TopologyCache,
    /// Registry for the count of aborted uploads.
    pub metrics: Metrics,
    /// Time after the last part, or after the creation of an upload without parts, at which it is aborted.
    pub abort_after: Duration,
    /// Whether no operator has chosen `abort_after`. It then applies only between [`Self::enable_default`] and
    /// [`Self::end_default`], and only to uploads that no lifecycle rule aborts.
    pub is_default: bool,
}

/// Reason why the search of a bucket stopped early.
#[derive(Debug, thiserror::Error)]
enum ExpiryError {
    #[error("list uploads: {0}")]
    Query(#[from] QueryError),
    #[error("read the lifecycle rules: {0}")]
    Rules(#[from] UnreadableDocument),
    #[error("abort an upload: {0}")]
    Abort(#[from] MutateError),
}

/// For each data group, the time by its clock before which the last activity of an upload must lie.
type Deadlines = HashMap<GroupId, Timestamp>;

impl UploadExpiry {
    /// Lets the default time apply to a store, and to all restores of it. Only for a store without uploads.
    ///
    /// # Errors
    /// See `WorkRecords::put`.
    pub fn enable_default(meta: &MetaClient) -> BoxFuture<'static, Result<(), MutateError>> {
        let records = WorkRecords::new(meta.clone());
        Box::pin(async move { records.put(DEFAULT_RECORD, Bytes::from_static(b"1")).await })
    }

    /// Ends the default time of a store for good, before or after [`Self::enable_default`].
    ///
    /// # Errors
    /// See `WorkRecords::put`.
    pub fn end_default(meta: &MetaClient) -> BoxFuture<'static, Result<(), MutateError>> {
        let records = WorkRecords::new(meta.clone());
        Box::pin(async move { records.put(LONGER_RECORD, Bytes::from_static(b"1")).await })
    }

    /// Searches for forgotten uploads periodically, forever.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let interval = (self.abort_after / 4).clamp(SEARCH_INTERVALS.0, SEARCH_INTERVALS.1);
            let job = Job::new(
                "abort forgotten uploads",
                Interval::Pause(interval),
                NoGroups,
                DiskNeed::KeptAwake,
            )
            .at_once();
            job.repeat(self, |expiry, _| Box::pin(expiry.search()))
                .await;
        })
    }

    async fn search(&self) -> JobResult {
        let layout = self.topology.refresh().await?;
        // Restored metadata may show an upload as open that was completed later.
        if layout.controls().is_collector_off || layout.controls().is_quiet {
            return Ok(Outcome::Done);
        }
        if self.is_default && !self.applies_default().await? {
            return Ok(Outcome::Done);
        }
        let mut result = Ok(Outcome::Done);
        for &group in &layout.topology().data_groups {
            if (self.is_responsible)(group) {
                result = result.and(self.search_group(group).await);
            }
        }
        result
    }

    /// Whether the default time applies. Enables it in a store without buckets, which has no upload to lose, because
    /// the creation of a store can be interrupted before its record is written.
    async fn applies_default(&self) -> Result<bool, Failure> {
        let records = WorkRecords::new(self.meta.clone());
        if records.get(DEFAULT_RECORD).await?.is_some() {
            return Ok(records.get(LONGER_RECORD).await?.is_none());
        }
        let buckets = Buckets::new(self.meta.clone());
        let is_empty = buckets.all(None).try_next().await?.is_none();
        if is_empty {
            Self::enable_default(&self.meta).await?;
        }
        Ok(false)
    }

    /// Visits the buckets of a group that have open uploads. A failure in one does not hold up the others.
    async fn search_group(&self, group: GroupId) -> JobResult {
        let mut result = Ok(Outcome::Done);
        let buckets = Buckets::new(self.meta.clone());
        let schedule = Schedule::new(self.meta.clone());
        let uploads = Uploads::new(buckets.clone());
        let mut after = BucketId::new(0);
        let mut deadlines = Deadlines::new();
        while let Some(id) = schedule.bucket_with_uploads(group, after).await? {
            after = id;
            let bucket = match buckets.directory_entry_by_id(id).await {
                Err(QueryError::Refused(Refusal::NoSuchBucket)) => continue,
                entry => Arc::new(entry?),
            };
            match self
                .search_bucket(&uploads, group, &bucket, &mut deadlines)
                .await
            {
                // The owner may delete the bucket at any time.
                Ok(())
                | Err(
                    ExpiryError::Query(QueryError::Refused(Refusal::NoSuchBucket))
                    | ExpiryError::Abort(MutateError::Refused(Refusal::NoSuchBucket)),
                ) => {}
                Err(error) => result = Err(Failure::of(format!("bucket {}", bucket.name), error)),
            }
        }
        result
    }

    /// Returns the rules of a bucket that take precedence over `abort_after`.
    async fn preceding_rules(
        &self,
        group: GroupId,
        bucket: BucketId,
    ) -> Result<Configuration, ExpiryError> {
        if !self.is_default {
            return Ok(Configuration::default());
        }
        let settings = Schedule::new(self.meta.clone())
            .settings(group, bucket)
            .await?;
        let document = settings.documents.get(&DocumentKind::Lifecycle);
        let rules = document.map(Configuration::from_document).transpose()?;
        Ok(rules.unwrap_or_default())
    }

    async fn search_bucket(
        &self,
        uploads: &Uploads,
        group: GroupId,
        bucket: &Arc<BucketEntry>,
        deadlines: &mut Deadlines,
    ) -> Result<(), ExpiryError> {
        let rules = self.preceding_rules(group, bucket.bucket).await?;
        let mut next = Some((String::new(), None));
        while let Some((after_key, after_upload)) = next {
            let query = ListUploads {
                bucket: bucket.bucket,
                prefix: String::new(),
                delimiter: String::new(),
                after_key,
                after_upload,
                limit: PAGE,
                hides_imports: false,
            };
            let page = uploads.list(bucket, &query).await?.value;
            for upload in page.uploads {
                let group = bucket.group_of(upload.key.as_str());
                let deadline = match deadlines.entry(group) {
                    Entry::Occupied(known) => *known.get(),
                    Entry::Vacant(unknown) => {
                        let blobs = Blobs::new(self.meta.clone());
                        *unknown.insert(time_before(&blobs, group, self.abort_after).await?)
                    }
                };
                let has_rule = rules.abort(upload.key.as_str(), upload.initiated).is_some();
                if upload.initiated < deadline && !has_rule {
                    self.abort_if_idle(uploads, bucket, upload, deadline)
                        .await?;
                }
            }
            next = page.next;
        }
        Ok(())
    }

    /// Aborts an upload unless one of its parts was committed at or after `deadline`.
    async fn abort_if_idle(
        &self,
        uploads: &Uploads,
        bucket: &BucketEntry,
        listed: ListedUpload,
        deadline: Timestamp,
    ) -> Result<(), ExpiryError> {
        let upload = UploadKey {
            bucket: bucket.bucket,
            key: listed.key,
            upload: listed.upload,
        };
        let mut next = Some(0);
        while let Some(after) = next {
            let page = match uploads.parts(bucket, &upload, after, PAGE).await {
                Err(QueryError::Refused(Refusal::NoSuchUpload)) => return Ok(()),
                page => page?.value,
            };
            if page.parts.iter().any(|part| part.last_modified >= deadline) {
                return Ok(());
            }
            let last = page.parts.last().map(|part| part.number);
            next = last.filter(|_| page.truncated);
        }
        match uploads.abort(bucket, &upload).await {
            Err(MutateError::Refused(Refusal::NoSuchUpload)) => return Ok(()),
            aborted => aborted?,
        };
        let bucket = bucket.name.as_str();
        let key = upload.key.as_str();
        tracing::info!(bucket, key, "aborted a forgotten upload");
        let aborted = self
            .metrics
            .counter("cairn_worker_aborted_uploads_total", &[]);
        aborted.inc();
        Ok(())
    }
}
