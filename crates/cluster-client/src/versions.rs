//! Requests about versions: the versioning state of a bucket, and listings of versions.

use std::sync::Arc;

use cairn_types::id::GroupId;
use cairn_types::namespace::data::{ListVersions, ListedVersion};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{DataQuery, DataView};
use cairn_types::version::{NamedVersion, Versioning};

use crate::buckets::Buckets;
use crate::meta::{Indexed, QueryError};
use crate::objects::Objects;
use crate::paging::{Page, list_ranges};

/// Page of a version listing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct VersionPage {
    /// Versions, sorted by key, and newest first within a key.
    pub versions: Vec<ListedVersion>,
    /// Common prefixes, ascending.
    pub common_prefixes: Vec<String>,
    /// Values to pass as `after_key` and `after_version` to get the next page; `None` on the last page.
    pub next: Option<(String, Option<NamedVersion>)>,
}

impl Buckets {
    /// Returns the versioning state of a bucket; `None` if it was never set.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn versioning(
        &self,
        bucket: &Arc<BucketEntry>,
    ) -> Result<Indexed<Option<Versioning>>, QueryError> {
        let read = |bucket: Arc<BucketEntry>| async move {
            // Any of the bucket's groups can be queried, because all of them have applied a versioning change
            // by the time it is acknowledged.
            let group = bucket.group_of("");
            let query = DataQuery::Versioning {
                bucket: bucket.bucket,
            };
            let view = self.guarded_meta().query_data(group, query).await?;
            view.try_map(|view| match view {
                DataView::Versioning(versioning) => Ok(versioning),
                _ => Err(QueryError::unexpected_view()),
            })
        };
        self.with_current(bucket, read).await
    }
}

impl Objects {
    /// Returns a page of versions and common prefixes: by key in the order of UTF-8 bytes, and newest first
    /// within a key. `query.bucket` is ignored.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn list_versions(
        &self,
        bucket: &Arc<BucketEntry>,
        query: &ListVersions,
    ) -> Result<Indexed<VersionPage>, QueryError> {
        let list = |bucket: Arc<BucketEntry>| async move {
            let list_range = |group, (after_key, after_version), limit| {
                let range_query = ListVersions {
                    bucket: bucket.bucket,
                    after_key,
                    after_version,
                    limit,
                    ..query.clone()
                };
                self.list_range_versions(group, range_query)
            };
            let after = (query.after_key.clone(), query.after_version);
            let position_of = |version: &ListedVersion| (version.key.as_str().to_owned(), None);
            let page = list_ranges(&bucket, after, query.limit, position_of, list_range).await?;
            page.try_map(|page| {
                Ok(VersionPage {
                    versions: page.rows,
                    common_prefixes: page.common_prefixes,
                    next: page.next,
                })
            })
        };
        self.buckets().with_current(bucket, list).await
    }

    async fn list_range_versions(
        &self,
        group: GroupId,
        query: ListVersions,
    ) -> Result<Indexed<Page<ListedVersion, NamedVersion>>, QueryError> {
        let meta = self.buckets().guarded_meta();
        let view = meta
            .query_data(group, DataQuery::ListVersions(query))
            .await?;
        view.try_map(|view| match view {
            DataView::Versions {
                versions,
                common_prefixes,
                next,
            } => Ok(Page {
                rows: versions,
                common_prefixes,
                next,
            }),
            _ => Err(QueryError::unexpected_view()),
        })
    }
}
