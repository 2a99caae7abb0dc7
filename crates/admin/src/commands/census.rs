//! Server side of `cairn admin census`, `fsck` and `what-if`.
//!
//! A count may take hours, so the command makes it in steps and adds their results up. The server keeps no
//! state between steps: any console can take the next one, and an interrupted command leaves no work behind.

pub mod affected;
mod cursor;
pub mod giving_up;
pub mod outlook;
pub mod strays;
pub mod tiers;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::steps::{self, TimeLimit, Work};
use cairn_census::{BucketTotal, GroupScan, Page, Tally, bucket_totals};
use cairn_cluster_client::{Buckets, QueryError};
use cairn_types::id::{BlobId, DiskId};
use cairn_types::name::BucketName;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::root::BucketEntry;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{Admin, restore};

use affected::{AffectedBlob, Namer};
use cursor::Cursor;

/// Path of the endpoint that makes one step of a count. It changes nothing.
pub const STEP_PATH: &str = "/admin/v1/census-step";

/// Time after which a step begins no further page.
const STEP_INTERVAL: Duration = Duration::from_secs(4);

/// Time after which a placement group is scanned instead, as while its members build their digests.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(20);

/// Number of placement groups that are counted at the same time.
const CONCURRENCY: usize = 4;

/// Number of scanned blobs after which a step ends, which limits the length of its response.
const STEP_BLOBS: u64 = 100_000;

/// Number of listed blobs or shards after which a step ends.
const STEP_LIST_LEN: usize = 2000;

/// Subject of a count.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Scope {
    /// Name of the only bucket to count.
    pub bucket: Option<String>,
    /// Disks, nodes and zones that are assumed to be lost.
    pub lose: Vec<String>,
}

/// Body with which the command continues a count from where the last reply ended.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StepRequest {
    /// Versions to count.
    pub scope: Scope,
    /// Position at which the step starts; `None` for the first step.
    pub from: Option<String>,
    /// Maximum number of short blobs to list. Unless it is 0, every row is read.
    pub list_limit: usize,
}

/// Result of one step.
#[derive(Debug, Serialize, Deserialize)]
pub struct Step {
    /// Counts of this step.
    pub tally: Tally,
    /// Blobs of this step that lack shards.
    pub affected: Vec<AffectedBlob>,
    /// State of the count after this step.
    pub end: StepEnd,
}

/// Position at which the count continues, or its result.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StepEnd {
    /// The count goes on.
    Paused {
        /// Position at which the next step starts.
        next: String,
        /// Number of placement groups that are not finished.
        groups_left: u64,
    },
    /// The count is complete.
    Finished {
        /// Numbers of versions by bucket.
        totals: Vec<BucketTotal>,
        /// End of the count, in milliseconds since 1970.
        now_ms: u64,
    },
}

/// Counts blobs for a few seconds.
pub(crate) async fn step(admin: &Admin, request: StepRequest) -> Result<Step, ChangeError> {
    let manager = &admin.manager;
    let clock = manager.meta.clock();
    let started = clock.now();
    let time_limit = TimeLimit::start(&**clock, STEP_INTERVAL);
    let layout = manager.layout().await?;
    if layout.controls().is_quiet {
        restore::require_ended(admin).await?;
    }
    let buckets = Buckets::new(manager.meta.clone());
    let bucket = match &request.scope.bucket {
        Some(name) => Some(find_bucket(&buckets, name).await?),
        None => None,
    };
    let lost = outlook::resolve(manager, &layout, &request.scope.lose).await?;
    // A digest has nothing about single buckets or disks.
    let uses_digests = bucket.is_none() && lost.disks.is_empty() && request.list_limit == 0;
    let groups = layout.topology().placement_groups.iter();
    let mut count = Count {
        admin,
        bucket: bucket.as_deref(),
        lost_disks: &lost.disks,
        uses_digests,
        cursor: Cursor::parse(request.from.as_deref(), groups.map(|group| group.id))?,
        scans: Vec::new(),
        scanned_blobs: 0,
        tally: Tally::new(started, layout.topology().epoch),
        namer: Namer::new(buckets.clone(), request.list_limit),
    };
    steps::run(&mut count, time_limit).await?;
    let end = if let Some(paused) = count.pause() {
        paused
    } else {
        count.add_archived().await?;
        StepEnd::Finished {
            totals: read_totals(&buckets, bucket.as_deref()).await?,
            now_ms: clock.now().as_millis(),
        }
    };
    Ok(Step {
        tally: count.tally,
        affected: count.namer.listed,
        end,
    })
}

/// Part of a count that one step makes. A batch is a page of each placement group that is being scanned.
struct Count<'a> {
    admin: &'a Admin,
    /// `None` counts all buckets.
    bucket: Option<&'a BucketEntry>,
    lost_disks: &'a [DiskId],
    uses_digests: bool,
    cursor: Cursor,
    scans: Vec<GroupScan>,
    scanned_blobs: u64,
    tally: Tally,
    namer: Namer,
}

impl Count<'_> {
    /// Takes further placement groups from the cursor, in place of those that are finished.
    async fn begin_groups(&mut self) -> Result<(), QueryError> {
        let mut starts = self.cursor.take(CONCURRENCY - self.scans.len());
        if self.uses_digests {
            starts = count_by_digests(self.admin, starts, &mut self.tally).await?;
        }
        let surveyor = &self.admin.monitor.inspector.surveyor;
        let topology = &self.admin.manager.topology;
        for start in starts {
            let scan = surveyor.scan_from(topology.current(), start);
            self.scans.push(scan.following(topology.clone()));
        }
        Ok(())
    }

    /// Adds the versions that the last comparison of the cold tiers has found lost.
    async fn add_archived(&mut self) -> Result<(), ChangeError> {
        let state = tiers::load(self.admin).await?;
        let only = self.bucket.map(|bucket| bucket.bucket.get());
        let is_counted = |bucket: u64| only.is_none_or(|only| only == bucket);
        for tier in state.tiers() {
            for (&bucket, &losses) in &tier.buckets {
                if is_counted(bucket) {
                    self.tally.add_archived(bucket, losses);
                }
            }
            for lost in &tier.lost {
                if is_counted(lost.bucket) {
                    self.namer.add_archived(tier, lost).await?;
                }
            }
        }
        Ok(())
    }

    /// Returns the position for the next step; `None` if the count is finished.
    fn pause(&self) -> Option<StepEnd> {
        let positions = self.scans.iter().filter_map(GroupScan::position);
        self.cursor.pause(positions.collect())
    }
}

impl Work for Count<'_> {
    type Error = ChangeError;

    async fn advance(&mut self) -> Result<(), ChangeError> {
        self.begin_groups().await?;
        for mut page in next_pages(&mut self.scans).await? {
            if let Some(bucket) = self.bucket {
                page.blobs.retain(|blob| blob.entry.bucket == bucket.bucket);
                page.given_up
                    .retain(|blob| blob.entry.bucket == bucket.bucket);
            }
            for blob in &mut page.blobs {
                blob.assume_lost(self.lost_disks);
            }
            self.scanned_blobs += page.blobs.len() as u64;
            self.tally.add(&page);
            let layout = self.admin.manager.topology.current();
            self.namer.add(&layout, &page).await?;
        }
        Ok(())
    }

    fn is_finished(&self) -> bool {
        self.scans.is_empty() && self.cursor.is_empty()
    }

    fn is_full(&self) -> bool {
        self.scanned_blobs >= STEP_BLOBS || self.namer.listed.len() >= STEP_LIST_LEN
    }
}

/// Counts the placement groups that are not begun and that their digests prove whole, which spares the lookup of
/// each blob's version. Returns the other `starts`.
async fn count_by_digests(
    admin: &Admin,
    mut starts: Vec<BlobId>,
    tally: &mut Tally,
) -> Result<Vec<BlobId>, QueryError> {
    let layout = admin.manager.topology.current();
    let strays = BTreeSet::new();
    let surveyor = &admin.monitor.inspector.surveyor;
    let now = admin.manager.meta.clock().now();
    let mut comparisons = Vec::new();
    for &start in &starts {
        if let Some(group) = layout.placement_group(start.placement_group())
            && start == BlobId::first_in(group.id)
        {
            let comparing = surveyor.compare(&layout, group, &strays, false, now);
            comparisons.push(async move {
                let result = timeout(COMPARISON_TIMEOUT, comparing).await.ok();
                result.transpose().map(|result| (group, result))
            });
        }
    }
    for (group, result) in try_join_all(comparisons).await? {
        if let Some(result) = result
            && result.rows.is_none()
            && result.degraded.is_empty()
        {
            result.add_to(tally, group);
            starts.retain(|start| start.placement_group() != group.id);
        }
    }
    Ok(starts)
}

/// Reads a page of each scan, and removes the scans that have ended.
async fn next_pages(scans: &mut Vec<GroupScan>) -> Result<Vec<Page>, QueryError> {
    let reads: Vec<_> = scans.iter_mut().map(GroupScan::next_page).collect();
    let pages = try_join_all(reads).await?;
    scans.retain(|scan| scan.position().is_some());
    Ok(pages.into_iter().flatten().collect())
}

async fn read_totals(
    buckets: &Buckets,
    only: Option<&BucketEntry>,
) -> Result<Vec<BucketTotal>, QueryError> {
    let Some(bucket) = only else {
        return bucket_totals(buckets).await;
    };
    let total = BucketTotal::read(buckets, bucket).await?;
    Ok(total.into_iter().collect())
}

async fn find_bucket(buckets: &Buckets, name: &str) -> Result<Arc<BucketEntry>, ChangeError> {
    let unknown = || {
        ChangeError::NoSuch(format!(
            "unknown bucket {name}: see `cairn admin bucket list`"
        ))
    };
    let name = BucketName::parse(name).map_err(|_| unknown())?;
    match buckets.lookup(&name).await {
        Err(QueryError::Refused(Refusal::NoSuchBucket)) => Err(unknown()),
        entry => Ok(entry?),
    }
}

fn parse_blob(text: &str) -> Result<BlobId, ChangeError> {
    BlobId::parse(text).map_err(ChangeError::refused)
}
