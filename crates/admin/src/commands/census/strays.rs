//! Second direction of `cairn admin fsck`: finds the shards on disks that no version or part needs.

use std::collections::{BTreeMap, HashMap};

use cairn_admin_api::ChangeError;
use cairn_admin_api::steps::{self, TimeLimit, Work};
use cairn_cluster_client::shards::ShardSummary;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Blobs, QueryError, ShardClient, ShardError};
use cairn_types::id::{BlobId, DiskId, GroupId};
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{STEP_INTERVAL, STEP_LIST_LEN, parse_blob};
use crate::commands::Admin;
use crate::manage::ClusterManager;

/// Path of the endpoint that makes one step of the search. It changes nothing.
pub const STEP_PATH: &str = "/admin/v1/fsck-step";

/// Number of shards that are listed before the metadata is queried.
const BATCH_LEN: usize = 10_000;

/// Shards that no version or part needs, in the format of `cairn admin fsck --json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strays {
    /// Live shards whose blob no version or part refers to.
    pub unreferenced_shards: u64,
    /// Size of the unreferenced shards on their disks in bytes.
    pub unreferenced_bytes: u64,
    /// Shards of referenced blobs on disks that are neither their member nor a source: copies that a move has
    /// left behind.
    pub old_copies: u64,
    /// Size of the old copies on their disks in bytes.
    pub old_copy_bytes: u64,
    /// Ids of the disks that did not return their list.
    pub unreachable_disks: Vec<String>,
    /// Unreferenced shards, up to the limit.
    pub unreferenced: Vec<UnreferencedShard>,
}

/// Live shard whose blob no version or part refers to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreferencedShard {
    /// Id of the disk.
    pub disk: String,
    /// Name of the disk's node.
    pub node: String,
    /// Id of the blob.
    pub blob: String,
    /// Index of the shard, from 0.
    pub shard: u8,
    /// Size on the disk in bytes.
    pub bytes: u64,
    /// Time since the write of the blob began, in milliseconds.
    pub age_ms: u64,
    /// Time at which the collector removes the shard.
    pub collected: Collection,
}

/// Time at which the collector removes an unreferenced shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Collection {
    /// The blob is older than the collection horizon.
    NextPass,
    /// When the blob is older than `workers.collect_age_ms`, unless its write is committed before. The shards
    /// of a deleted object go sooner.
    WhenOld,
    /// Not before an operator turns the collector on.
    CollectorOff,
    /// The blob names a data group that the cluster does not have.
    Never,
}

/// Place at which a search continues.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Position {
    disk: String,
    /// Last blob that was checked on the disk.
    after: Option<String>,
}

/// Body with which the command continues a search from where the last reply ended.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StepRequest {
    /// `None` for the first step.
    pub from: Option<Position>,
    /// Maximum number of shards to list.
    pub list_limit: usize,
}

/// Result of one step.
#[derive(Debug, Serialize, Deserialize)]
pub struct Step {
    /// Findings of this step.
    pub strays: Strays,
    /// `None` after the last step.
    pub next: Option<Position>,
    /// Number of disks that are not finished.
    pub disks_left: u64,
}

/// Checks disks in the order of their ids for a few seconds.
pub(crate) async fn step(admin: &Admin, request: StepRequest) -> Result<Step, ChangeError> {
    let manager = &admin.manager;
    let time_limit = TimeLimit::start(&**manager.meta.clock(), STEP_INTERVAL);
    let mut search = Search::resume(manager, &request).await?;
    steps::run(&mut search, time_limit).await?;
    Ok(Step {
        next: search.position(),
        disks_left: search.disks.len() as u64,
        strays: search.strays,
    })
}

/// Part of a search that one step makes.
struct Search<'a> {
    manager: &'a ClusterManager,
    blobs: Blobs,
    list_limit: usize,
    /// Disks that are not finished. The last one is being checked.
    disks: Vec<DiskId>,
    /// Last blob that was checked on the last of `disks`.
    after: Option<BlobId>,
    strays: Strays,
}

impl<'a> Search<'a> {
    async fn resume(
        manager: &'a ClusterManager,
        request: &StepRequest,
    ) -> Result<Self, ChangeError> {
        let (first, after) = match &request.from {
            None => (DiskId::new(0), None),
            Some(Position { disk, after }) => (
                DiskId::parse(disk).map_err(ChangeError::refused)?,
                after.as_deref().map(parse_blob).transpose()?,
            ),
        };
        let layout = manager.layout().await?;
        let disks = layout.topology().disks.iter().map(|disk| disk.id);
        let disks: Vec<DiskId> = disks.filter(|disk| *disk >= first).rev().collect();
        Ok(Self {
            manager,
            blobs: Blobs::new(manager.meta.clone()),
            list_limit: request.list_limit,
            // The disk of the position may have been removed since the last step.
            after: after.filter(|_| disks.last() == Some(&first)),
            disks,
            strays: Strays::default(),
        })
    }

    fn position(&self) -> Option<Position> {
        self.disks.last().map(|disk| Position {
            disk: disk.to_string(),
            after: self.after.map(|blob| blob.to_string()),
        })
    }
}

impl Work for Search<'_> {
    type Error = ChangeError;

    async fn advance(&mut self) -> Result<(), ChangeError> {
        let Some(&disk) = self.disks.last() else {
            return Ok(());
        };
        let listed = list_batch(&self.manager.shards, disk, self.after).await;
        let (shards, last) = listed.unwrap_or_else(|_| {
            self.strays.unreachable_disks.push(disk.to_string());
            (Vec::new(), None)
        });
        // The layout is newer than the list, so it has every move that has brought shards to the disk.
        let layout = self.manager.layout().await?;
        let unreferenced = find_unreferenced(&self.blobs, &layout, &shards).await?;
        let batch = Batch {
            disk,
            shards,
            unreferenced,
        };
        let now = self.manager.meta.clock().now();
        self.strays.add(&layout, &batch, now, self.list_limit);
        self.after = last;
        if last.is_none() {
            self.disks.pop();
        }
        Ok(())
    }

    fn is_finished(&self) -> bool {
        self.disks.is_empty()
    }

    fn is_full(&self) -> bool {
        self.strays.unreferenced.len() >= STEP_LIST_LEN
    }
}

/// Live shards of one disk, and those of their blobs that have no reference.
struct Batch {
    disk: DiskId,
    shards: Vec<ShardSummary>,
    unreferenced: HashMap<BlobId, Collection>,
}

impl Strays {
    fn add(&mut self, layout: &Layout, batch: &Batch, now: Timestamp, list_limit: usize) {
        let disk = batch.disk;
        let node = layout.node_of(disk).map_or("", |node| node.name.as_str());
        for shard in &batch.shards {
            let Some(&collected) = batch.unreferenced.get(&shard.blob) else {
                if !is_holder(layout, disk, shard) {
                    self.old_copies += 1;
                    self.old_copy_bytes += shard.stored_bytes;
                }
                continue;
            };
            self.unreferenced_shards += 1;
            self.unreferenced_bytes += shard.stored_bytes;
            if self.unreferenced.len() < list_limit {
                self.unreferenced.push(UnreferencedShard {
                    disk: disk.to_string(),
                    node: node.to_owned(),
                    blob: shard.blob.to_string(),
                    shard: shard.shard,
                    bytes: shard.stored_bytes,
                    age_ms: now.as_millis().saturating_sub(shard.blob.time_ms()),
                    collected,
                });
            }
        }
    }
}

fn is_holder(layout: &Layout, disk: DiskId, shard: &ShardSummary) -> bool {
    let id = shard.blob.placement_group();
    let group = layout.placement_group(id);
    let member = group.and_then(|group| group.members.get(usize::from(shard.shard)));
    member == Some(&disk) || layout.sources(id, shard.shard).contains(&disk)
}

/// Returns live shards after the blob `after`, and the last blob that they cover; `None` at the disk's end.
async fn list_batch(
    client: &ShardClient,
    disk: DiskId,
    after: Option<BlobId>,
) -> Result<(Vec<ShardSummary>, Option<BlobId>), ShardError> {
    let mut pages = client.list_blobs(disk, after, None).await?;
    let mut shards = Vec::new();
    let mut last = None;
    while let Some(page) = pages.next().await? {
        shards.extend(page);
        if shards.len() >= BATCH_LEN {
            // The next message may have another shard of the last blob, so the batch ends before it.
            let cut = shards.last().map(|shard| shard.blob);
            shards.retain(|shard| Some(shard.blob) != cut);
            last = shards.last().map(|shard| shard.blob);
            break;
        }
    }
    shards.retain(|shard| !shard.is_removed);
    Ok((shards, last))
}

async fn find_unreferenced(
    blobs: &Blobs,
    layout: &Layout,
    shards: &[ShardSummary],
) -> Result<HashMap<BlobId, Collection>, QueryError> {
    let mut by_group: BTreeMap<GroupId, Vec<BlobId>> = BTreeMap::new();
    for shard in shards {
        by_group
            .entry(shard.blob.group())
            .or_default()
            .push(shard.blob);
    }
    let mut found = HashMap::new();
    for (group, ids) in by_group {
        if !layout.topology().data_groups.contains(&group) {
            found.extend(ids.into_iter().map(|blob| (blob, Collection::Never)));
            continue;
        }
        let unreferenced = blobs.unreferenced(group, &ids).await?;
        if unreferenced.is_empty() {
            continue;
        }
        let horizon = blobs.status(group).await?.horizon;
        for blob in unreferenced {
            let collection = if layout.controls().is_collector_off {
                Collection::CollectorOff
            } else if blob.time_ms() < horizon.as_millis() {
                Collection::NextPass
            } else {
                Collection::WhenOld
            };
            found.insert(blob, collection);
        }
    }
    Ok(found)
}
