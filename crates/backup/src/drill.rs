//! Restores a point as a trial, beside the running store.
//!
//! The metadata is restored into a temporary directory, as `cairn restore` does it, and `catalog` queries it there. No
//! node is started on it, so it can reach neither the disks nor any place. `reading` takes each version's bytes from the
//! backup, decrypts them with the keys in the point, and discards them, so a drill needs no room for the objects.

mod catalog;
mod reading;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result, ensure};
use cairn_admin_api::ChangeError;
use cairn_admin_api::backup::{DrillFailure, DrillPlan, DrillReport, DrillRequest, DrillStep};
use cairn_keys::Keys;
use cairn_runtime::{error_chain, random};
use cairn_s3_client::Bucket;
use cairn_types::namespace::data::ListedVersion;
use cairn_types::namespace::root::BucketEntry;
use futures::{FutureExt, StreamExt, stream};

use self::catalog::RestoredCatalog;
use self::reading::{Outcome, VersionReader};
use crate::archive::Archive;
use crate::archive::point::Point;
use crate::jobs::{JobState, Jobs};
use crate::lookout::Lookout;
use crate::partial::PointIndex;
use crate::points::{OpenPoint, lacking_imports};
use crate::restore::new_target;
use crate::site::parts::ScheduleParts;
use crate::site::{Site, scratch};
use crate::verification::is_damage;

/// Number of versions that are read at the same time.
const PARALLEL_VERSIONS: usize = 16;

/// Number of unreadable versions that a report names. It then fits a message, however long their keys are.
const FAILURES_MAX: usize = 20;

/// State that the calls of all drills share. One drill runs at a time, because each takes a copy of the metadata.
pub(crate) struct Drills {
    /// Master keys and Vault of this process.
    keys: Keys,
    /// Cold tiers by name.
    tiers: Arc<BTreeMap<String, Bucket>>,
    jobs: Jobs<DrillRequest, DrillResult>,
}

#[derive(Clone)]
struct DrillResult {
    report: DrillReport,
    /// Volumes in which the drill has met damage.
    damaged_volumes: BTreeSet<String>,
}

/// One drill in progress.
struct Drill {
    site: Arc<Site>,
    keys: Keys,
    tiers: Arc<BTreeMap<String, Bucket>>,
    archive: Archive,
    point: Point,
    read_bytes: Arc<AtomicU64>,
}

/// Selection of a share of a sequence, at even distances from a random start.
struct Sample {
    percent: u32,
    credit: u32,
}

impl Drills {
    /// Creates the state, without any request. Drills will run as members of `parts.tasks`.
    pub(crate) fn new(parts: &ScheduleParts) -> Self {
        let clock = Arc::clone(parts.origin.meta.clock());
        Self {
            keys: parts.identities.keys().clone(),
            tiers: Arc::new(parts.tiers.clone()),
            jobs: Jobs::new("drill", 1, parts.tasks.clone(), clock),
        }
    }

    /// Plans, starts or follows a drill, and returns within seconds. Passes damage on to `lookout`. Cancel safe.
    pub(crate) async fn step(
        &self,
        site: &Arc<Site>,
        lookout: &Lookout,
        request: DrillRequest,
    ) -> Result<DrillStep, ChangeError> {
        if !(1..=100).contains(&request.percent) {
            return Err(ChangeError::refused("the share must be 1 to 100 percent"));
        }
        let Some(run) = request.run else {
            let (_, point) = find(site, &request).await?;
            return Ok(DrillStep::Planned(DrillPlan {
                run: random::u32(),
                point: point.number,
                time_ms: point.time_ms,
                len_bytes: point.len_bytes,
            }));
        };
        let work = |read_bytes| {
            let keys = self.keys.clone();
            let tiers = Arc::clone(&self.tiers);
            perform(Arc::clone(site), keys, tiers, request.clone(), read_bytes).boxed()
        };
        Ok(match self.jobs.follow(run, &request, work).await? {
            JobState::Running { done_bytes } => DrillStep::Running {
                read_bytes: done_bytes,
            },
            JobState::Done(result) => {
                if !result.damaged_volumes.is_empty() {
                    lookout.suspect(result.damaged_volumes).await;
                }
                DrillStep::Done(result.report)
            }
        })
    }
}

async fn find(site: &Site, request: &DrillRequest) -> Result<(Archive, Point), ChangeError> {
    let index = PointIndex::read(site).await?;
    index.find(request.point.as_deref()).await
}

/// Runs a whole drill, and removes its files. A failure is final, because each repetition would download all again.
async fn perform(
    site: Arc<Site>,
    keys: Keys,
    tiers: Arc<BTreeMap<String, Bucket>>,
    request: DrillRequest,
    read_bytes: Arc<AtomicU64>,
) -> Result<DrillResult, ChangeError> {
    let (archive, point) = find(&site, &request).await?;
    let drill = Drill {
        site,
        keys,
        tiers,
        archive,
        point,
        read_bytes,
    };
    scratch::remove_drills(&drill.site).await;
    let result = Box::pin(drill.run(request.percent)).await;
    scratch::remove_drills(&drill.site).await;
    result.map_err(|error| ChangeError::Refused(format!("the drill could not finish: {error:#}")))
}

impl Drill {
    async fn run(&self, percent: u8) -> Result<DrillResult> {
        let point = &self.point;
        let mut report = DrillReport {
            point: point.number,
            time_ms: point.time_ms,
            master_keys: Vec::from_iter(point.master_keys()),
            defects: Vec::from_iter(lacking_imports(point)),
            ..DrillReport::default()
        };
        let directory = scratch::create_for_drill(&self.site).await?;
        let damaged_volumes = if let Some(catalog) = self.restore(&directory, &mut report).await? {
            let directory = scratch::create_for_drill(&self.site).await?;
            Box::pin(self.read_all(&catalog, &directory, percent, &mut report)).await?
        } else {
            let contents = point.contents.as_ref();
            let volumes = contents.map_or(&point.volumes, |all| &all.metadata_volumes);
            volumes.clone()
        };
        if !report.has_passed() {
            let numbers = self.archive.numbers().await?;
            ensure!(
                numbers.contains(&point.number),
                "the point has expired meanwhile, or its place is gone"
            );
        }
        report.read_bytes = self.read_bytes.load(Ordering::Relaxed);
        Ok(DrillResult {
            report,
            damaged_volumes,
        })
    }

    /// Restores the metadata into `directory`, and enters its defects. Returns `None` if it is too damaged for that.
    async fn restore(
        &self,
        directory: &Path,
        report: &mut DrillReport,
    ) -> Result<Option<RestoredCatalog>> {
        let open = OpenPoint::open(&self.archive, &self.point).await?;
        // A drill must never make the node refuse writes.
        let open = open.leaving_free(2 * self.site.reserve_bytes().await?);
        let target = new_target(directory, String::new(), String::new());
        let draft = match Box::pin(open.restore_metadata(&target)).await {
            Err(error) if is_damage(&error) => {
                report.defects.push(error_chain(&error));
                return Ok(None);
            }
            restored => restored?,
        };
        report.defects.extend(draft.report().losses.clone());
        report.has_metadata = true;
        let tables = draft.into_reader().context("open the restored metadata")?;
        Ok(Some(RestoredCatalog::new(tables)))
    }

    /// Reads a share of the versions of all buckets, with an index in `directory`. Returns the damaged volumes.
    async fn read_all(
        &self,
        catalog: &RestoredCatalog,
        directory: &Path,
        percent: u8,
        report: &mut DrillReport,
    ) -> Result<BTreeSet<String>> {
        let reader = VersionReader::open(self, catalog, directory).await?;
        let mut sample = Sample::new(percent, random::u32());
        for bucket in catalog.buckets().await? {
            report.buckets += 1;
            let mut next = Some((String::new(), None));
            while let Some(after) = next {
                let (mut versions, following) = catalog.versions(&bucket, after).await?;
                next = following;
                versions.retain(|listed| listed.object.is_some());
                report.versions += versions.len() as u64;
                versions.retain(|_| sample.takes_next());
                let reads: Vec<_> = versions
                    .iter()
                    .map(|listed| reader.read(&bucket, listed))
                    .collect();
                let mut outcomes = stream::iter(reads).buffered(PARALLEL_VERSIONS);
                for listed in &versions {
                    if let Some(outcome) = outcomes.next().await {
                        record(report, &bucket, listed, outcome?);
                    }
                }
            }
        }
        report.defects.extend(reader.tier_defects());
        Ok(reader.into_damaged_volumes())
    }
}

fn record(
    report: &mut DrillReport,
    bucket: &BucketEntry,
    listed: &ListedVersion,
    outcome: Outcome,
) {
    match outcome {
        Outcome::Read => report.read += 1,
        Outcome::Undecrypted => {
            report.read += 1;
            report.undecrypted += 1;
        }
        Outcome::Archived => report.archived += 1,
        Outcome::GivenUp => report.given_up += 1,
        Outcome::Unreadable(reason) => {
            report.unreadable += 1;
            if report.failures.len() < FAILURES_MAX {
                report.failures.push(DrillFailure {
                    bucket: bucket.name.to_string(),
                    key: listed.key.as_str().to_owned(),
                    version: (!listed.is_latest).then(|| listed.version.to_string()),
                    reason,
                });
            }
        }
    }
}

impl Sample {
    fn new(percent: u8, seed: u32) -> Self {
        Self {
            percent: percent.into(),
            credit: seed % 100,
        }
    }

    fn takes_next(&mut self) -> bool {
        let sum = self.credit + self.percent;
        self.credit = sum % 100;
        sum >= 100
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_has_its_share_and_depends_on_the_seed() {
        let taken = |percent, seed| -> Vec<u32> {
            let mut sample = Sample::new(percent, seed);
            (0..200).filter(|_| sample.takes_next()).collect()
        };
        assert_eq!(taken(100, 7).len(), 200);
        assert_eq!(taken(15, 7).len(), 30);
        assert_eq!(taken(1, 99), [0, 100]);
        assert_eq!(taken(1, 0), [99, 199]);
    }
}
