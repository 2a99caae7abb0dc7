//! Search for multipart uploads that their clients have left, and that no lifecycle rule aborts. The status warns of
//! them. Nothing is changed.

use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{Buckets, MetaClient, QueryError, Schedule, TopologyCache, Uploads};
use cairn_lifecycle::Configuration;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{millis, polling};
use cairn_types::id::{BucketId, GroupId};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{ListUploads, UploadKey};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::DocumentKind;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;

use crate::inspect::processes::self_checks::{AbandonedUploads, SelfChecks};

/// Time without a new part after which an upload counts as abandoned. It is a day longer than the default of
/// `cluster.abort_uploads_after`, so that an upload which is about to be aborted causes no warning.
const IDLE_GRACE: Duration = Duration::from_hours(8 * 24);

/// Pause before the first search, so that it does not slow down the start.
const START_GRACE: Duration = Duration::from_secs(5);

/// Pause after a search that has found nothing.
const SEARCH_INTERVAL: Duration = Duration::from_hours(1);

/// Pause after a search that has found uploads, so that the warning ends soon after a cleanup.
const RECHECK_INTERVAL: Duration = Duration::from_mins(5);

/// Pause after a failed search. It is short, so that the job's failure ends soon after an outage.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// Pause before each page, which limits the load on the metadata.
const PAGE_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum number of uploads or parts per query.
const PAGE_LEN: u32 = 1000;

/// Maximum number of uploads per bucket whose parts are read. With more, the reported size is too low.
const MEASURED_UPLOADS_MAX: usize = 1000;

/// Searches for abandoned multipart uploads periodically, and passes the results to `checks`. Runs forever.
pub fn search_abandoned_uploads(
    meta: MetaClient,
    topology: TopologyCache,
    checks: SelfChecks,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let job = Job::new(
            "search for abandoned uploads",
            pause(SEARCH_INTERVAL),
            NoGroups,
            DiskNeed::Awake,
        )
        .with_retry_delay(polling::scaled(RETRY_INTERVAL))
        .first_after(pause(START_GRACE));
        job.repeat((meta, topology, checks), |(meta, topology, checks), run| {
            Box::pin(async move {
                let groups = topology.current().topology().data_groups.clone();
                let uploads = search(meta, &groups).await?;
                if !uploads.is_empty() {
                    run.wait_next(pause(RECHECK_INTERVAL));
                }
                checks.set_abandoned_uploads(uploads);
                Ok(Outcome::Done)
            })
        })
        .await;
    })
}

fn pause(duration: Duration) -> Interval {
    Interval::Pause(polling::scaled(duration))
}

/// Visits the buckets that have open uploads. Without open uploads, this takes one query per group.
async fn search(meta: &MetaClient, groups: &[GroupId]) -> Result<AbandonedUploads, QueryError> {
    let schedule = Schedule::new(meta.clone());
    let mut found = AbandonedUploads::new();
    for &group in groups {
        let mut after = BucketId::new(0);
        while let Some(id) = schedule.bucket_with_uploads(group, after).await? {
            after = id;
            match measure_bucket(meta, group, id).await {
                Ok((_, 0)) | Err(QueryError::Refused(Refusal::NoSuchBucket)) => {}
                Ok((name, bytes)) => drop(found.insert(name, bytes)),
                Err(error) => return Err(error),
            }
        }
    }
    Ok(found)
}

/// Returns the name of a bucket, and the bytes of its abandoned uploads.
async fn measure_bucket(
    meta: &MetaClient,
    group: GroupId,
    id: BucketId,
) -> Result<(String, u64), QueryError> {
    let buckets = Buckets::new(meta.clone());
    let bucket = Arc::new(buckets.directory_entry_by_id(id).await?);
    let settings = Schedule::new(meta.clone()).settings(group, id).await?;
    let document = settings.documents.get(&DocumentKind::Lifecycle);
    let rules = document.and_then(|document| Configuration::from_document(document).ok());
    let now_ms = meta.clock().now().as_millis();
    let deadline = Timestamp::from_millis(now_ms.saturating_sub(millis(IDLE_GRACE)));
    let uploads = Uploads::new(buckets);
    let old = old_uploads(&uploads, &bucket, rules.as_ref(), deadline).await?;
    let mut bytes = 0;
    for upload in &old {
        bytes += idle_bytes(&uploads, &bucket, upload, deadline).await?;
    }
    Ok((bucket.name.to_string(), bytes))
}

/// Returns uploads that were created before `deadline`, and that none of `rules` aborts.
async fn old_uploads(
    uploads: &Uploads,
    bucket: &Arc<BucketEntry>,
    rules: Option<&Configuration>,
    deadline: Timestamp,
) -> Result<Vec<UploadKey>, QueryError> {
    let mut old = Vec::new();
    let mut next = Some((String::new(), None));
    while let Some((after_key, after_upload)) = next {
        tokio::time::sleep(polling::scaled(PAGE_INTERVAL)).await;
        let query = ListUploads {
            bucket: bucket.bucket,
            prefix: String::new(),
            delimiter: String::new(),
            after_key,
            after_upload,
            limit: PAGE_LEN,
            hides_imports: true,
        };
        let page = uploads.list(bucket, &query).await?.value;
        for listed in page.uploads {
            let abort = rules.and_then(|rules| rules.abort(listed.key.as_str(), listed.initiated));
            if listed.initiated < deadline && abort.is_none() {
                old.push(UploadKey {
                    bucket: bucket.bucket,
                    key: listed.key,
                    upload: listed.upload,
                });
            }
        }
        next = page.next.filter(|_| old.len() < MEASURED_UPLOADS_MAX);
    }
    old.truncate(MEASURED_UPLOADS_MAX);
    Ok(old)
}

/// Returns the bytes of an upload; 0 if it has ended, or has received a part since `deadline`.
async fn idle_bytes(
    uploads: &Uploads,
    bucket: &BucketEntry,
    upload: &UploadKey,
    deadline: Timestamp,
) -> Result<u64, QueryError> {
    let mut bytes = 0;
    let mut next = Some(0);
    while let Some(after) = next {
        tokio::time::sleep(polling::scaled(PAGE_INTERVAL)).await;
        let page = match uploads.parts(bucket, upload, after, PAGE_LEN).await {
            Err(QueryError::Refused(Refusal::NoSuchUpload)) => return Ok(0),
            page => page?.value,
        };
        if page.parts.iter().any(|part| part.last_modified >= deadline) {
            return Ok(0);
        }
        bytes += page.parts.iter().map(|part| part.len).sum::<u64>();
        let last = page.parts.last().map(|part| part.number);
        next = last.filter(|_| page.truncated);
    }
    Ok(bytes)
}
