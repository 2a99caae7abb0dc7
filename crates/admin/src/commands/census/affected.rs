//! Finds bucket, key and version of the blobs that lack shards, and of the copies that cold tiers have lost.

use std::collections::HashMap;
use std::sync::Arc;

use cairn_census::tiers::{ComparedTier, LostVersion};
use cairn_census::{BlobSurvey, Page, Presence};
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Buckets, Objects, QueryError};
use cairn_types::id::{BucketId, UploadId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{BlobHolder, HELD_PART_OFFSET, ListVersions};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::Content;
use cairn_types::version::NamedVersion;
use futures::TryStreamExt;
use serde::{Deserialize, Serialize};

use crate::manage::outlook::node_name;

/// Number of a key's newest versions that are searched for an upload.
const PAGE_LEN: u32 = 1000;

/// Blob that lacks shards, or lost copy in a cold tier, in the format of `cairn admin fsck --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AffectedBlob {
    /// Name of the bucket.
    pub bucket: String,
    /// Key of the object.
    pub key: String,
    /// Version id, or `null` as text for the null version. `None` for an open upload, and for a multipart
    /// version that is not among the newest 1,000 of its key.
    pub version: Option<String>,
    /// Id of the multipart upload, if the blob belongs to a part.
    pub upload: Option<String>,
    /// Number of the part.
    pub part: Option<u16>,
    /// Whether the part belongs to an upload that is not completed.
    pub is_open_upload: bool,
    /// Id of the blob, or `TIER/NAME` of a copy.
    pub blob: String,
    /// Number of shards that the worst stripe has lost.
    pub lost_shards: usize,
    /// Whether enough shards are left to read the blob.
    pub is_readable: bool,
    /// Whether an operator has given up the unreadable blob.
    pub is_given_up: bool,
    /// Shards that are not whole.
    pub shards: Vec<MissingShard>,
    /// Cold tier that has lost the copy; `None` for a blob on the disks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tier: Option<String>,
}

/// Shard that no disk has whole.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingShard {
    /// Index of the shard, from 0.
    pub shard: usize,
    /// Id of the disk that is to hold the shard.
    pub disk: String,
    /// Name of the disk's node.
    pub node: String,
    /// `absent`, `damaged`, `different` or `unreachable`.
    pub state: String,
}

/// List of the short blobs of one step.
pub(super) struct Namer {
    objects: Objects,
    limit: usize,
    /// All buckets; `None` until the first short blob.
    buckets: Option<HashMap<BucketId, Arc<BucketEntry>>>,
    /// Multipart versions of the keys that were looked up.
    versions: HashMap<(BucketId, ObjectKey), HashMap<UploadId, NamedVersion>>,
    pub(super) listed: Vec<AffectedBlob>,
}

impl Namer {
    pub(super) fn new(buckets: Buckets, limit: usize) -> Self {
        Self {
            objects: Objects::new(buckets),
            limit,
            buckets: None,
            versions: HashMap::new(),
            listed: Vec::new(),
        }
    }

    /// Lists the short blobs of a page, once for each of their versions, up to the limit.
    pub(super) async fn add(&mut self, layout: &Layout, page: &Page) -> Result<(), QueryError> {
        let counted = page.blobs.iter().map(|blob| (blob, false));
        let given_up = page.given_up.iter().map(|blob| (blob, true));
        let all: Vec<_> = counted.chain(given_up).collect();
        for (blob, is_given_up) in all {
            if self.listed.len() >= self.limit || blob.lost() == 0 {
                continue;
            }
            let entry = &blob.entry;
            let Some(bucket) = self.bucket(entry.bucket).await? else {
                continue;
            };
            let room = self.limit - self.listed.len();
            let holders: Vec<_> = entry.holders().take(room).collect();
            for (key, holder) in holders {
                let (version, part) = match holder {
                    BlobHolder::Version { version, is_null } => {
                        (Some(NamedVersion::of(version, is_null)), None)
                    }
                    BlobHolder::Part {
                        upload,
                        number,
                        is_completed,
                    } => {
                        let version = if is_completed {
                            self.version_of(&bucket, key, upload).await?
                        } else {
                            None
                        };
                        (version, Some((upload, number, is_completed)))
                    }
                };
                self.listed.push(AffectedBlob {
                    bucket: bucket.name.as_str().to_owned(),
                    key: key.as_str().to_owned(),
                    version: version.map(|version| version.to_string()),
                    upload: part.map(|(upload, ..)| upload.to_string()),
                    // Part 0 and the parts of a held source are hidden from clients.
                    part: part
                        .map(|(_, number, _)| number)
                        .filter(|number| (1..HELD_PART_OFFSET).contains(number)),
                    is_open_upload: part.is_some_and(|(.., is_completed)| !is_completed),
                    blob: entry.extent.blob.to_string(),
                    lost_shards: blob.lost(),
                    is_readable: blob.is_readable(),
                    is_given_up,
                    shards: missing_shards(layout, blob),
                    tier: None,
                });
            }
        }
        Ok(())
    }

    /// Lists a version whose copy a tier has lost, unless the limit is reached.
    pub(super) async fn add_archived(
        &mut self,
        tier: &ComparedTier,
        lost: &LostVersion,
    ) -> Result<(), QueryError> {
        if self.listed.len() < self.limit
            && let Some(bucket) = self.bucket(BucketId::new(lost.bucket)).await?
        {
            self.listed.push(AffectedBlob {
                bucket: bucket.name.as_str().to_owned(),
                key: lost.key.clone(),
                version: Some(lost.version.clone()),
                upload: None,
                part: None,
                is_open_upload: false,
                blob: tier.id_of(lost),
                lost_shards: 0,
                is_readable: lost.is_readable,
                is_given_up: lost.is_given_up,
                shards: Vec::new(),
                tier: Some(tier.counts.tier.clone()),
            });
        }
        Ok(())
    }

    /// Returns the bucket with this id; `None` if it was deleted.
    async fn bucket(&mut self, id: BucketId) -> Result<Option<Arc<BucketEntry>>, QueryError> {
        if self.buckets.is_none() {
            let all = self.objects.buckets().all(None);
            let by_id = all.map_ok(|entry| (entry.bucket, Arc::new(entry)));
            self.buckets = Some(by_id.try_collect().await?);
        }
        Ok(self.buckets.as_ref().and_then(|all| all.get(&id).cloned()))
    }

    /// Returns the version that a completed upload has become. Parts do not refer to their version, so this
    /// reads the versions of the key.
    async fn version_of(
        &mut self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        upload: UploadId,
    ) -> Result<Option<NamedVersion>, QueryError> {
        let id = (bucket.bucket, key.clone());
        if !self.versions.contains_key(&id) {
            let versions = match self.multipart_versions(bucket, key).await {
                // The bucket was deleted meanwhile.
                Err(QueryError::Refused(_)) => HashMap::new(),
                versions => versions?,
            };
            self.versions.insert(id.clone(), versions);
        }
        let versions = self.versions.get(&id);
        Ok(versions.and_then(|versions| versions.get(&upload).copied()))
    }

    async fn multipart_versions(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
    ) -> Result<HashMap<UploadId, NamedVersion>, QueryError> {
        let query = ListVersions {
            bucket: bucket.bucket,
            prefix: key.as_str().to_owned(),
            delimiter: String::new(),
            after_key: String::new(),
            after_version: None,
            limit: PAGE_LEN,
        };
        let page = self.objects.list_versions(bucket, &query).await?.value;
        let mut by_upload = HashMap::new();
        for listed in page.versions {
            if listed.key != *key || listed.object.is_none() {
                continue;
            }
            let version = NamedVersion::of(listed.version, listed.is_null);
            match self.objects.head(bucket, key, Some(version)).await {
                Ok(head) => {
                    if let Content::Parts { upload, .. } = head.value.content {
                        by_upload.insert(upload, version);
                    }
                }
                // The version was deleted meanwhile.
                Err(QueryError::Refused(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(by_upload)
    }
}

fn missing_shards(layout: &Layout, blob: &BlobSurvey) -> Vec<MissingShard> {
    let shards = blob.entry.extent.shards().zip(&blob.shards);
    let missing = shards.filter(|(_, shard)| !shard.is_whole());
    let missing = missing.filter_map(|(index, shard)| {
        let (disk, presence) = &shard.member;
        let state = match presence {
            Presence::Intact => return None,
            Presence::Damaged(_) => "damaged",
            Presence::Absent => "absent",
            Presence::Different => "different",
            Presence::Unreachable => "unreachable",
        };
        Some(MissingShard {
            shard: index.into(),
            disk: disk.to_string(),
            node: node_name(layout, *disk),
            state: state.to_owned(),
        })
    });
    missing.collect()
}
