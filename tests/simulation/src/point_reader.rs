//! Reads everything that a point of the backup has, and compares the bytes of its versions with those that were sent.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use cairn_backup::places::Location;
use cairn_backup::points::StoredPoint;
use cairn_cluster_client::MetaClient;
use cairn_crypto::body::{BodyKey, Decryptor, PackageId, PackageRun};
use cairn_crypto::{KeyRing, MasterKey};
use cairn_keys::{Keys, KeysConfig, MasterKeys};
use cairn_runtime::Metrics;
use cairn_types::id::{BlobId, BucketId, Epoch, GroupId};
use cairn_types::name::BucketName;
use cairn_types::namespace::data::{ListVersions, ListedVersion, UploadKey};
use cairn_types::namespace::{DataQuery, DataView, Query, RootQuery, RootView, View};
use cairn_types::object::Content;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;

use crate::backups::PlaceCopy;
use crate::cluster::MASTER_KEY;
use crate::history::{Bucket, Version, content};

/// More than any bucket has versions, or any upload has parts.
const PAGE_LEN: u32 = 1000;

/// Result of reading a point.
pub(crate) struct PointContents {
    pub(crate) number: u64,
    pub(crate) time_ms: u64,
    /// Keys and versions in the order of a listing. A bucket that did not exist yet has none.
    pub(crate) versions: BTreeMap<Bucket, Vec<(String, Version)>>,
    /// Blobs that the rows refer to, and that the point does not have.
    pub(crate) missing_blobs: Vec<BlobId>,
    /// Number of such blobs according to the point.
    pub(crate) declared_missing: u64,
}

struct PointReader<'a> {
    point: &'a StoredPoint,
    keys: &'a Keys,
    /// Stored bytes of all blobs that the rows refer to; `None` if the point lacks them.
    blobs: BTreeMap<BlobId, Option<Vec<u8>>>,
}

struct FixedKeys(KeyRing);

/// Reads the points of all copies, in their order. The data keys of objects are opened with the cluster's own keys,
/// which `meta` provides.
pub(crate) async fn read_all(
    meta: &MetaClient,
    copies: &[PlaceCopy],
) -> Result<Vec<PointContents>> {
    let ring = KeyRing::new(vec![MasterKey::parse(MASTER_KEY)?]);
    let master: Arc<dyn MasterKeys> = Arc::new(FixedKeys(ring.clone()));
    let config = KeysConfig::default();
    let keys = Keys::new(meta.clone(), Some(master), config, &Metrics::new());
    let mut all = Vec::new();
    for copy in copies {
        let store = Location::Directory(copy.dir.clone()).open();
        let points = StoredPoint::list(&store, &ring).await?;
        for number in &copy.points {
            let point = points.iter().find(|point| point.number == *number);
            let point = point.with_context(|| format!("{number} is not listed"))?;
            let reader = PointReader {
                point,
                keys: &keys,
                blobs: BTreeMap::new(),
            };
            all.push(reader.read().await.context(*number)?);
        }
    }
    Ok(all)
}

impl PointReader<'_> {
    async fn read(mut self) -> Result<PointContents> {
        self.read_blobs().await?;
        let mut versions = BTreeMap::new();
        for bucket in Bucket::ALL {
            let listed = self.read_bucket(bucket).await;
            versions.insert(bucket, listed.context(bucket.name())?);
        }
        let missing = self.blobs.iter().filter(|(_, bytes)| bytes.is_none());
        Ok(PointContents {
            number: self.point.number,
            time_ms: self.point.time_ms,
            versions,
            missing_blobs: missing.map(|(blob, _)| *blob).collect(),
            declared_missing: self.point.unreadable_blobs,
        })
    }

    /// Reads the blobs of all buckets, also those of unfinished uploads.
    async fn read_blobs(&mut self) -> Result<()> {
        let known = Epoch::new(0);
        let query = Query::Root(RootQuery::Topology { known });
        let view = self.point.query(GroupId::ROOT, query).await??;
        let View::Root(RootView::Topology(Some(topology))) = view else {
            bail!("it has no topology");
        };
        for &group in &topology.data_groups {
            let placements = topology.placement_groups.iter();
            let mut starts: Vec<_> = placements.map(|one| BlobId::first_in(one.id)).collect();
            while let Some(from) = starts.pop() {
                let limit = PAGE_LEN;
                let page = self.view(group, DataQuery::Blobs { from, limit }).await?;
                let DataView::Blobs { entries, next } = page else {
                    bail!("unexpected {page:?}");
                };
                starts.extend(next);
                for extent in entries.into_iter().map(|entry| entry.extent) {
                    let blob = extent.blob;
                    let bytes = self.point.blob(blob).await?;
                    let len = bytes.as_ref().map(|bytes| bytes.len() as u64);
                    ensure!(
                        len.is_none_or(|len| len == extent.stored_len),
                        "blob {blob} has the wrong length"
                    );
                    self.blobs.insert(blob, bytes);
                }
            }
        }
        Ok(())
    }

    async fn read_bucket(&self, bucket: Bucket) -> Result<Vec<(String, Version)>> {
        let name = BucketName::parse(bucket.name())?;
        let query = Query::Root(RootQuery::Bucket { name });
        // Both queries are refused in a point from before the bucket's creation.
        let Ok(View::Root(RootView::Bucket(entry))) =
            self.point.query(GroupId::ROOT, query).await?
        else {
            return Ok(Vec::new());
        };
        let group = entry.ranges.first().context("it has no range")?.group;
        let query = Query::Data(DataQuery::ListVersions(ListVersions {
            bucket: entry.bucket,
            prefix: String::new(),
            delimiter: String::new(),
            after_key: String::new(),
            after_version: None,
            limit: PAGE_LEN,
        }));
        let Ok(View::Data(DataView::Versions { versions, .. })) =
            self.point.query(group, query).await?
        else {
            return Ok(Vec::new());
        };
        let mut all = Vec::new();
        for listed in versions {
            let key = listed.key.as_str().to_owned();
            let object = listed.object.as_ref();
            let version = Version {
                id: NamedVersion::of(listed.version, listed.is_null).to_string(),
                len: usize::try_from(object.map_or(0, |object| object.len))?,
                etag: object.map(|object| object.etag.to_string()),
            };
            if object.is_some()
                && let Some(bytes) = self.read_version(group, entry.bucket, &listed).await?
            {
                ensure!(
                    content(version.len) == bytes,
                    "{key} has wrong bytes in {version:?}"
                );
            }
            all.push((key, version));
        }
        Ok(all)
    }

    /// Returns the clear text of a version; `None` if the point lacks one of its blobs.
    async fn read_version(
        &self,
        group: GroupId,
        bucket: BucketId,
        listed: &ListedVersion,
    ) -> Result<Option<Vec<u8>>> {
        let query = DataQuery::Object {
            bucket,
            key: listed.key.clone(),
            version: Some(NamedVersion::of(listed.version, listed.is_null)),
        };
        let DataView::Object(object) = self.view(group, query).await? else {
            bail!("{listed:?} is no object");
        };
        let bodies = if let Content::Parts { upload, .. } = object.content {
            let key = listed.key.clone();
            let query = DataQuery::PartContents {
                upload: UploadKey {
                    bucket,
                    key,
                    upload,
                },
                from: 0,
                limit: PAGE_LEN,
            };
            let DataView::PartContents(parts) = self.view(group, query).await? else {
                bail!("{listed:?} has no parts");
            };
            let parts = parts.into_iter();
            parts
                .map(|part| (part.number, part.len, part.content))
                .collect()
        } else {
            vec![(0, object.len, object.content.clone())]
        };
        let key = match &object.headers.encryption {
            Some(encryption) => Some(BodyKey::new(&self.keys.open(encryption, None).await?)),
            None => None,
        };
        let mut plain = Vec::new();
        for (part, len, body) in bodies {
            let Some(stored) = self.stored_bytes(&body)? else {
                return Ok(None);
            };
            let Some(key) = &key else {
                plain.extend(stored);
                continue;
            };
            let run = PackageRun {
                first: PackageId::first_of(part),
                stored_len: stored.len() as u64,
                wanted: 0..len,
            };
            let decrypted = Decryptor::new(key, [run]).finish([Bytes::from(stored)]);
            plain.extend(decrypted.with_context(|| format!("{listed:?}"))?.concat());
        }
        Ok(Some(plain))
    }

    /// Returns the stored bytes of a body; `None` if the point lacks one of its blobs.
    fn stored_bytes(&self, body: &Content) -> Result<Option<Vec<u8>>> {
        let extents = match body {
            Content::Inline(bytes) => return Ok(Some(bytes.to_vec())),
            Content::Extents(extents) => extents,
            Content::Parts { .. } | Content::Archived => bail!("unexpected {body:?}"),
        };
        let mut stored = Vec::new();
        for blob in extents.iter().map(|extent| extent.blob) {
            let listed = self.blobs.get(&blob);
            match listed.with_context(|| format!("its rows do not list blob {blob}"))? {
                Some(bytes) => stored.extend_from_slice(bytes),
                None => return Ok(None),
            }
        }
        Ok(Some(stored))
    }

    async fn view(&self, group: GroupId, query: DataQuery) -> Result<DataView> {
        match self.point.query(group, Query::Data(query)).await?? {
            View::Data(view) => Ok(view),
            view @ View::Root(_) => bail!("unexpected {view:?}"),
        }
    }
}

impl MasterKeys for FixedKeys {
    fn ring(&self) -> &KeyRing {
        &self.0
    }

    fn sealing_key(&self) -> BoxFuture<'_, Option<MasterKey>> {
        Box::pin(std::future::ready(None))
    }

    fn is_shared(&self) -> BoxFuture<'_, Option<bool>> {
        Box::pin(std::future::ready(None))
    }
}
