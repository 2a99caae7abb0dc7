//! Server side of `cairn admin census`, `fsck` and `what-if`.
//!
//! A count may take hours, so the command makes it in steps and adds their results up. The server keeps no
//! state between steps: any console can take the next one, and an interrupted command leaves no work behind.

pub mod affected;
pub mod outlook;
pub mod strays;

use std::sync::Arc;
use std::time::Duration;

use cairn_census::{BucketTotal, Tally, bucket_totals};
use cairn_client::topology::Layout;
use cairn_client::{Buckets, QueryError};
use cairn_types::id::{BlobId, GroupId};
use cairn_types::name::BucketName;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::root::BucketEntry;
use serde::{Deserialize, Serialize};

use super::Admin;
use crate::model::error::ChangeError;

use affected::{AffectedBlob, Namer};

/// Path of the endpoint that makes one step of a count. It changes nothing.
pub const STEP_PATH: &str = "/admin/v1/census-step";

/// Time after which a step begins no further page.
const STEP_INTERVAL: Duration = Duration::from_secs(4);

/// Number of blobs after which a step ends, which limits the length of its response.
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
    /// Blob id at which the step starts; `None` for the first step.
    pub from: Option<String>,
    /// Maximum number of short blobs to list.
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
        /// Blob id at which the next step starts.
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

/// Counts blobs in the order of their ids for a few seconds.
pub(crate) async fn step(admin: &Admin, request: StepRequest) -> Result<Step, ChangeError> {
    let manager = &admin.manager;
    manager.require_maintenance().await?;
    let clock = manager.meta.clock();
    let (started, deadline) = (clock.now(), clock.monotonic() + STEP_INTERVAL);
    let layout = manager.layout().await?;
    let buckets = Buckets::new(manager.meta.clone());
    let bucket = match &request.scope.bucket {
        Some(name) => Some(find_bucket(&buckets, name).await?),
        None => None,
    };
    let lost = outlook::resolve(manager, &layout, &request.scope.lose).await?;
    let from = request.from.as_deref().map(parse_blob).transpose()?;

    let mut tally = Tally::new(started, layout.topology().epoch);
    let mut namer = Namer::new(buckets.clone(), request.list_limit);
    let mut starts = group_starts(&layout, from).into_iter();
    while let Some(start) = starts.next() {
        let scan = &admin.monitor.inspector.surveyor;
        let scan = scan.scan_from(manager.topology.current(), start);
        let mut scan = scan.following(manager.topology.clone());
        while let Some(position) = scan.position() {
            let is_full = tally.blobs() >= STEP_BLOBS || namer.listed.len() >= STEP_LIST_LEN;
            // Each step makes progress, however long its preparation took.
            if (is_full || clock.monotonic() >= deadline) && Some(position) != from {
                let end = StepEnd::Paused {
                    next: position.to_string(),
                    groups_left: starts.len() as u64 + 1,
                };
                let affected = namer.listed;
                return Ok(Step {
                    tally,
                    affected,
                    end,
                });
            }
            let mut page = scan.next_page().await?.unwrap_or_default();
            if let Some(bucket) = &bucket {
                page.blobs.retain(|blob| blob.entry.bucket == bucket.bucket);
            }
            for blob in &mut page.blobs {
                blob.assume_lost(&lost.disks);
            }
            tally.add(&page);
            namer.add(&manager.topology.current(), &page).await?;
        }
    }
    let totals = match &bucket {
        Some(bucket) => BucketTotal::read(&buckets, bucket)
            .await?
            .into_iter()
            .collect(),
        None => bucket_totals(&buckets).await?,
    };
    let now_ms = clock.now().as_millis();
    Ok(Step {
        tally,
        affected: namer.listed,
        end: StepEnd::Finished { totals, now_ms },
    })
}

/// Returns the first blob id to count in each placement group, beginning with `from`.
fn group_starts(layout: &Layout, from: Option<BlobId>) -> Vec<BlobId> {
    let from = from.unwrap_or(BlobId::from_bits(0));
    let groups = layout.topology().placement_groups.iter();
    groups
        .filter(|group| group.id >= from.placement_group())
        .map(|group| from.max(BlobId::new(group.id, GroupId::ROOT, 0, 0)))
        .collect()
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
