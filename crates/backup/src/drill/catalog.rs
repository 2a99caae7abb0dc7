//! Buckets, versions and keys in the metadata that a drill has restored.

use std::sync::Arc;

use anyhow::{Context, Result, bail};
use cairn_meta::DraftReader;
use cairn_runtime::threads;
use cairn_types::encryption::ClusterKey;
use cairn_types::id::GroupId;
use cairn_types::namespace::data::{ListVersions, ListedVersion, PartContent, UploadKey};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{DataQuery, DataView, Query, RootQuery, RootView, View};
use cairn_types::object::{Content, ObjectVersion};
use cairn_types::version::NamedVersion;

use crate::partial::whole_body;

/// Maximum number of rows that one query returns.
const PAGE_LEN: u32 = 1000;

const INCONSISTENT: &str = "the restored metadata is inconsistent";

/// Key and version after which a listing continues.
type ListPosition = (String, Option<NamedVersion>);

/// Restored metadata. Dropping this value removes its files.
pub(super) struct RestoredCatalog(Arc<DraftReader>);

impl RestoredCatalog {
    pub(super) fn new(tables: DraftReader) -> Self {
        Self(Arc::new(tables))
    }

    pub(super) async fn buckets(&self) -> Result<Vec<BucketEntry>> {
        let mut all: Vec<BucketEntry> = Vec::new();
        loop {
            let query = Query::Root(RootQuery::Buckets {
                after: all.last().map_or_default(|last| last.name.to_string()),
                prefix: String::new(),
                owner: None,
                limit: PAGE_LEN,
            });
            let view = self.query(GroupId::ROOT, query).await?;
            let View::Root(RootView::Buckets { entries, truncated }) = view else {
                bail!(INCONSISTENT);
            };
            let is_last = !truncated || entries.is_empty();
            all.extend(entries);
            if is_last {
                return Ok(all);
            }
        }
    }

    pub(super) async fn cluster_keys(&self) -> Result<Vec<ClusterKey>> {
        let mut all: Vec<ClusterKey> = Vec::new();
        loop {
            let after = all.last().map(|last| format!("{}\0", last.name));
            let query = Query::Root(RootQuery::ClusterKeys {
                from: after.unwrap_or_default(),
                limit: PAGE_LEN,
            });
            match self.query(GroupId::ROOT, query).await? {
                View::Root(RootView::ClusterKeys(page)) if page.is_empty() => return Ok(all),
                View::Root(RootView::ClusterKeys(page)) => all.extend(page),
                _ => bail!(INCONSISTENT),
            }
        }
    }

    /// Returns a page of a bucket's versions and delete markers, and the position of the next page, if there is one.
    pub(super) async fn versions(
        &self,
        bucket: &BucketEntry,
        position: ListPosition,
    ) -> Result<(Vec<ListedVersion>, Option<ListPosition>)> {
        let query =
            DataQuery::ListVersions(ListVersions::of_bucket(bucket.bucket, position, PAGE_LEN));
        match self.query_bucket(bucket, query).await? {
            DataView::Versions { versions, next, .. } => Ok((versions, next)),
            _ => bail!(INCONSISTENT),
        }
    }

    /// Returns the whole record of a version that is not a delete marker.
    pub(super) async fn version(
        &self,
        bucket: &BucketEntry,
        listed: &ListedVersion,
    ) -> Result<Box<ObjectVersion>> {
        let query = DataQuery::Object {
            bucket: bucket.bucket,
            key: listed.key.clone(),
            version: Some(NamedVersion::Id(listed.version)),
        };
        match self.query_bucket(bucket, query).await? {
            DataView::Object(version) => Ok(version),
            _ => bail!(INCONSISTENT),
        }
    }

    /// Returns the parts of a version, or else its only body under the number 0.
    pub(super) async fn bodies(
        &self,
        bucket: &BucketEntry,
        version: &ObjectVersion,
    ) -> Result<Vec<PartContent>> {
        let Content::Parts { upload, parts, .. } = &version.content else {
            return Ok(vec![whole_body(version)]);
        };
        let mut bodies = Vec::with_capacity(parts.len());
        while let Some(next) = parts.get(bodies.len()) {
            let query = DataQuery::PartContents {
                upload: UploadKey {
                    bucket: bucket.bucket,
                    key: version.key.clone(),
                    upload: *upload,
                },
                from: next.number,
                limit: PAGE_LEN,
            };
            match self.query_bucket(bucket, query).await? {
                DataView::PartContents(page) if !page.is_empty() => bodies.extend(page),
                _ => bail!(INCONSISTENT),
            }
        }
        Ok(bodies)
    }

    /// Queries the group of the bucket's only key range.
    async fn query_bucket(&self, bucket: &BucketEntry, query: DataQuery) -> Result<DataView> {
        match self.query(bucket.group_of(""), Query::Data(query)).await? {
            View::Data(view) => Ok(view),
            View::Root(_) => bail!(INCONSISTENT),
        }
    }

    async fn query(&self, group: GroupId, query: Query) -> Result<View> {
        let tables = Arc::clone(&self.0);
        let view = threads::spawn_blocking(move || tables.query(group, &query)).await?;
        view.context("query the restored metadata")
    }
}
