//! Lists the buckets of a point, or one folder of a bucket.

use std::collections::BTreeMap;

use cairn_admin_api::ChangeError;
use cairn_admin_api::partial_restore::{ListRequest, ListedBucket, ListedFile, Listing};
use cairn_cluster_client::QueryError;
use cairn_lifecycle::Configuration;
use cairn_s3::xml::lifecycle::write_lifecycle;
use cairn_types::namespace::{DataView, Refusal};
use cairn_types::settings::{BucketSettings, Document, DocumentKind};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};

use super::new_bucket::document_name;
use super::saved::{SavedBucket, SavedPoint, inconsistent};
use super::store::{RunningStore, bucket_name};

/// Maximum number of entries on a page. The reply then fits a message, even if JSON escapes all bytes of all keys.
const ENTRIES_MAX: u32 = 500;

/// Number of buckets that are looked up in the running store at the same time.
const PARALLEL_BUCKETS: usize = 16;

pub(super) async fn page(
    store: &RunningStore,
    point: &SavedPoint,
    request: &ListRequest,
) -> Result<Listing, ChangeError> {
    let limit = request.limit.clamp(1, ENTRIES_MAX);
    let mut listing = Listing {
        point: point.number,
        time_ms: point.time_ms,
        ..Listing::default()
    };
    if request.bucket.is_empty() {
        let (buckets, has_more) = point.buckets(&request.after, limit).await?;
        let described = buckets.iter().map(|bucket| describe(store, bucket).boxed());
        let described: Vec<_> = described.collect();
        let described = stream::iter(described).buffered(PARALLEL_BUCKETS);
        listing.buckets = described.try_collect().await?;
        let last = listing.buckets.last().filter(|_| has_more);
        listing.next = last.map(|bucket| bucket.name.clone());
        return Ok(listing);
    }

    let bucket = point.bucket(&bucket_name(&request.bucket)?).await?;
    let bucket = bucket.ok_or_else(|| point.lacks(&request.bucket, ""))?;
    let resolved = bucket.resolve(&request.path, false).await?;
    let (path, is_file) = resolved.ok_or_else(|| point.lacks(&request.bucket, &request.path))?;
    let query = if is_file {
        bucket.objects_query(&path, "", "", 1)
    } else {
        bucket.objects_query(&path, "/", &request.after, limit)
    };
    let DataView::Objects {
        objects,
        common_prefixes,
        next,
    } = bucket.query(query).await?
    else {
        return Err(inconsistent());
    };
    listing.folders = common_prefixes;
    listing.next = next.filter(|_| !is_file);
    let files = objects.into_iter().map(|object| ListedFile {
        key: object.key.as_str().to_owned(),
        bytes: object.len,
        modified_ms: object.last_modified.as_millis(),
    });
    listing.files = files.collect();
    if path.is_empty() && request.after.is_empty() {
        listing.settings = documents(&bucket.settings().await?);
    }
    Ok(listing)
}

async fn describe(
    store: &RunningStore,
    bucket: &SavedBucket<'_>,
) -> Result<ListedBucket, ChangeError> {
    let name = &bucket.entry.name;
    let counters = bucket.counters().await?;
    let is_deleted = match store.engine.buckets().fetch(name).await {
        Err(QueryError::Refused(Refusal::NoSuchBucket)) => true,
        present => present.map(|_| false)?,
    };
    Ok(ListedBucket {
        name: name.to_string(),
        objects: counters.objects,
        bytes: counters.bytes,
        is_deleted,
    })
}

/// Returns the policy and the configuration documents by name, as S3 requests set them.
fn documents(settings: &BucketSettings) -> BTreeMap<String, String> {
    let text = |document: &Document| String::from_utf8_lossy(document.text()).into_owned();
    let policy = settings.policy.iter();
    let policy = policy.map(|policy| ("policy".to_owned(), text(&policy.text)));
    let others = settings.documents.iter().filter_map(|(&kind, document)| {
        let xml = match kind {
            DocumentKind::Lifecycle => {
                write_lifecycle(&Configuration::from_document(document).ok()?)
            }
            // The stored form is not that of a request.
            DocumentKind::Logging | DocumentKind::MfaDelete => return None,
            _ => text(document),
        };
        Some((document_name(kind)?.replace(' ', "_"), xml))
    });
    policy.chain(others).collect()
}
