//! Effects of a new target of a storage class that need the operator's consent.

use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Buckets, MetaClient, Objects, QueryError};
use cairn_types::cluster::Profile;
use cairn_types::namespace::data::ListVersions;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::storage_class::StorageClass;
use futures::TryStreamExt;
use tokio::time::timeout;

/// Time for the search for versions of a class. No index leads from a class to its versions.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of versions in a page of the listing.
const PAGE_LEN: u32 = 1_000;

/// Describes the loss if `profile` has less parity than both `STANDARD` and the class have now.
pub(super) fn of_pool(layout: &Layout, class: StorageClass, profile: Profile) -> Option<String> {
    let profile_of = |class| Some(layout.pool(layout.pool_of(class))?.profile);
    let standard = profile_of(StorageClass::Standard)?;
    let present = profile_of(class)?;
    (profile.m() < standard.m().min(present.m())).then(|| {
        format!(
            "With {profile}, objects of {} survive fewer failed disks than those of STANDARD with {standard}. \
             Lifecycle rules and `convert` move existing objects there too.",
            class.name()
        )
    })
}

/// Describes the loss if the class has versions that no tier would take so far. An unfinished search counts as a loss.
pub(super) async fn of_tier(
    meta: &MetaClient,
    layout: &Layout,
    class: StorageClass,
) -> Option<String> {
    if layout.tier_of(class).is_some() {
        return None;
    }
    let name = class.name();
    let found = match timeout(SEARCH_TIMEOUT, bucket_with(meta, class)).await {
        Ok(Ok(bucket)) => format!("The bucket {} has objects of {name}", bucket?.name),
        Ok(Err(_)) | Err(_) => format!("The store may have objects of {name}"),
    };
    Some(format!(
        "{found}. All of that class move to the tier, where no backup copies them, and clients must restore each one \
         before they can read it."
    ))
}

/// Returns the first bucket that has a version of `class`.
async fn bucket_with(
    meta: &MetaClient,
    class: StorageClass,
) -> Result<Option<Arc<BucketEntry>>, QueryError> {
    let buckets = Buckets::new(meta.clone());
    let objects = Objects::new(buckets.clone());
    let mut all = buckets.all(None);
    while let Some(bucket) = all.try_next().await?.map(Arc::new) {
        let mut next = Some((String::new(), None));
        while let Some(position) = next {
            let query = ListVersions::of_bucket(bucket.bucket, position, PAGE_LEN);
            let page = objects.list_versions(&bucket, &query).await?.value;
            let mut contents = page
                .versions
                .iter()
                .filter_map(|version| version.object.as_ref());
            if contents.any(|content| content.storage_class == class) {
                return Ok(Some(bucket));
            }
            next = page.next;
        }
    }
    Ok(None)
}
