//! Requests of operators and their results, as the admin API sends them in JSON.

use cairn_types::namespace::data::Counters;
use serde::{Deserialize, Serialize};

use crate::counts::Listed;
use crate::secret::SourceEndpoint;
use crate::{
    HeldRemoval, Job, Pass, Phase, Problem, Progress, Proofs, Skips, SourceCount, Survey, Tally,
    Throttle,
};

/// Request to check the rights and settings of buckets.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlanRequest {
    /// Server that has the buckets.
    pub source: SourceEndpoint,
    /// Names of the buckets; empty for all of the source.
    pub buckets: Vec<String>,
}

/// Result of a dry run.
#[derive(Debug, Serialize, Deserialize)]
pub struct Plan {
    /// Findings, sorted by bucket.
    pub buckets: Vec<PlannedBucket>,
}

/// Findings of a dry run about one bucket. The caller adds the results of its [`SurveyRequest`]s.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct PlannedBucket {
    /// Name at the source.
    pub bucket: String,
    /// Versions at the source.
    pub total: Tally,
    /// Reasons why the import cannot start.
    pub obstacles: Vec<String>,
    /// Settings and properties that would be changed or left out.
    pub notes: Vec<String>,
    /// Versions that cannot be carried over.
    pub problems: Vec<Problem>,
    /// Time of the newest version, in milliseconds since 1970.
    pub newest_ms: u64,
    /// Count that the source has reported before the listing.
    pub source_count: Option<SourceCount>,
    /// Subjects that the dry run could not check, with the reasons.
    pub unchecked: Vec<String>,
}

impl PlannedBucket {
    /// Adds the findings about a page, and returns the key after which the next one starts. After the last page,
    /// checks the source's count as a comparison does.
    pub fn add(&mut self, page: Survey) -> Option<String> {
        self.total += page.total;
        self.newest_ms = self.newest_ms.max(page.newest_ms);
        self.problems.extend(page.problems);
        for note in page.notes {
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
        if let (None, Some(count)) = (&page.next, self.source_count) {
            let listed = Listed {
                versions: self.total.versions,
                changed_ms: self.newest_ms,
            };
            count.check(listed, false, &mut self.problems, &mut self.unchecked);
        }
        page.next
    }
}

/// Request to count and check one page of a bucket's versions.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SurveyRequest {
    /// Server that has the bucket.
    pub source: SourceEndpoint,
    /// Name at the source.
    pub bucket: String,
    /// Field `next` of the previous page; empty for the first one.
    pub after: String,
    /// Whether the headers of each version are read.
    pub is_thorough: bool,
}

/// Request to start imports, or to replace the keys and limits of running ones.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StartRequest {
    /// Server that has the buckets.
    pub source: SourceEndpoint,
    /// Names of the buckets; empty for all of the source.
    pub buckets: Vec<String>,
    /// Limits for the passes.
    #[serde(default)]
    pub throttle: Throttle,
    /// Whether a running import may get another URL.
    #[serde(default)]
    pub changes_url: bool,
    /// Whether the source's `skips` replace those of a running import, instead of being added.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resets_skips: bool,
    /// Whether a running import loses the limits that `throttle` lacks, instead of keeping them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resets_limits: bool,
}

/// Request for the state of imports.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StatusRequest {
    /// Names of the buckets; empty for all that have or had an import.
    pub buckets: Vec<String>,
}

/// Request to change imports.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangeRequest {
    /// Names of the buckets; empty for all with an import, except for the actions that cannot be undone or
    /// answer a held removal.
    pub buckets: Vec<String>,
    /// Change for each bucket.
    pub action: Action,
}

/// Change of an import. Each can be repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Action {
    /// Suspends the passes.
    Pause,
    /// Continues the passes.
    Resume,
    /// Copies the bucket's settings once more, and then accepts writes.
    Switch {
        /// Whether known problems are accepted.
        is_forced: bool,
    },
    /// Requests a comparison, without waiting for it.
    Compare {
        /// Whether the bytes of both sides are read again.
        reads_bytes: bool,
    },
    /// Requests the comparison that ends the import, without waiting for it.
    Finish {
        /// Whether the bytes of both sides are read again.
        reads_bytes: bool,
        /// Whether the import ends despite problems.
        accepts_problems: bool,
    },
    /// Lets the passes remove the copies that the last pass has missed at the source, except locked ones.
    ConfirmRemoval,
    /// Keeps all copies from now on, whatever the source lacks.
    RefuseRemoval,
    /// Deletes the bucket here, with its copies. Refused after the switch, and while copies are kept.
    Cancel,
    /// Detaches from a lost source without a comparison, and keeps the copies. Refused while the source works.
    Abandon,
}

/// Result of a request about several buckets.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Imports {
    /// State after the request, sorted by bucket.
    pub buckets: Vec<ImportStatus>,
    /// Buckets for which the request has failed.
    pub refused: Vec<RefusedBucket>,
    /// Checks that could not be made.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Bucket for which a request has failed.
#[derive(Debug, Serialize, Deserialize)]
pub struct RefusedBucket {
    /// Name as it was given.
    pub bucket: String,
    /// Explanation for the operator.
    pub reason: String,
}

/// State of the import of one bucket.
#[derive(Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct ImportStatus {
    /// Name on both sides.
    pub bucket: String,
    /// URL of the source.
    pub source: String,
    /// Stage of the move.
    pub phase: Phase,
    /// Whether passes are suspended.
    pub is_paused: bool,
    /// Whether a requested comparison, or the detaching after it, is not over yet.
    pub is_comparing: bool,
    /// Whether the copy has caught up and follows the source without problems, but is not switched yet.
    pub is_ready_to_switch: bool,
    /// Whether the comparison that ends the import waits for the source's own count.
    pub is_awaiting_count: bool,
    /// Whether the known problems are from before the latest `--skip`, so that a new pass may not have them.
    pub is_retrying: bool,
    /// Removal that waits for an operator.
    pub held: Option<HeldRemoval>,
    /// Whether an operator has refused the removal of copies.
    pub is_removal_refused: bool,
    /// Whether the bucket accepts some requests that only MinIO accepts.
    pub behaves_like_minio: bool,
    /// Limits for the passes.
    pub throttle: Throttle,
    /// Start, in milliseconds since 1970.
    pub started_ms: u64,
    /// Time of the switch, in milliseconds since 1970.
    pub switched_ms: Option<u64>,
    /// Settings of the bucket that were changed or left out.
    pub notes: Vec<String>,
    /// Settings and checks that the operator has allowed the import to pass over.
    pub skipped: Skips,
    /// Verification of the versions that the last comparison has found, and of those that passes have copied since.
    pub proofs: Proofs,
    /// Reason why the passes do not advance. They are retried.
    pub error: Option<String>,
    /// Running pass.
    pub current: Option<Pass>,
    /// Versions that the running pass has handled. The bytes include the parts of unfinished copies.
    pub arrived: Tally,
    /// Last complete pass.
    pub last: Option<Pass>,
    /// Last complete comparison.
    pub report: Option<Pass>,
    /// Contents of the source; `None` until they are counted.
    pub total: Option<Tally>,
    /// Versions that all passes have copied; 0 after the end.
    pub copied: Tally,
    /// Versions and bytes per second; 0 while no pass advances.
    pub rate: Tally,
    /// Estimated rest of the running pass.
    pub seconds_left: Option<u64>,
}

impl ImportStatus {
    pub(super) fn new(
        bucket: String,
        job: Job,
        mut progress: Progress,
        error: Option<String>,
    ) -> Self {
        progress.removals.follow(job.decision);
        let served = progress.compared.as_ref().and_then(|pass| pass.comparison);
        let is_comparing = match job.phase {
            Phase::Copying | Phase::Switched => {
                job.comparison.map(|one| one.number) > served.map(|one| one.number)
            }
            Phase::Detaching => true,
            Phase::Finished | Phase::Cancelled => false,
        };
        let advances = progress.current.is_some() && !job.is_paused && error.is_none();
        let proofs = verified(&job, &progress);
        let mut passes = (progress.current.iter().chain(&progress.last)).chain(&progress.compared);
        let is_ready_to_switch = job.phase == Phase::Copying
            && !job.is_paused
            && error.is_none()
            && progress.last.is_some()
            && progress.held().is_none()
            && passes.all(|pass| pass.problem_count == 0);
        let waiting = progress.count_wait.map(|(number, _)| number);
        let is_awaiting_count = job.phase == Phase::Switched
            && is_comparing
            && progress.current.is_none()
            && waiting == job.comparison.map(|request| request.number);
        let mut recent = progress.current.iter().chain(&progress.last);
        let is_retrying = matches!(job.phase, Phase::Copying | Phase::Switched)
            && recent.any(|pass| job.is_retrying(pass));
        Self {
            bucket,
            is_awaiting_count,
            is_retrying,
            is_ready_to_switch,
            arrived: (progress.current.as_ref()).map_or_else(Tally::default, |pass| pass.listed),
            skipped: job.source.skips,
            proofs,
            source: job.source.url,
            phase: job.phase,
            is_paused: job.is_paused,
            is_comparing,
            held: progress.held(),
            is_removal_refused: progress.removals.is_refused(),
            behaves_like_minio: job.traits.is_minio,
            throttle: job.throttle,
            started_ms: job.started_ms,
            switched_ms: job.switched_ms,
            notes: job.notes,
            error,
            seconds_left: progress.seconds_left().filter(|_| advances),
            rate: if advances {
                progress.rate
            } else {
                Tally::default()
            },
            total: job
                .report
                .as_ref()
                .map(|pass| pass.listed)
                .or(progress.total),
            copied: progress.copied,
            current: progress.current,
            last: job.report.clone().or(progress.last),
            report: job.report.or(progress.compared),
        }
    }

    /// Adds what the bucket's counters show of the running step, which saves its progress only after its last key.
    pub(super) fn add_running_step(&mut self, counters: &Counters, now_ms: u64) {
        let Some(pass) = &self.current else {
            return;
        };
        // Otherwise the counters include earlier passes, or the writes of clients.
        let is_first = self.last.is_none() && self.phase == Phase::Copying;
        if is_first {
            self.arrived.versions = self.arrived.versions.max(counters.versions);
            self.arrived.bytes = self.arrived.bytes.max(counters.version_bytes);
        }
        let total = self.total.map_or(u64::MAX, |total| total.bytes);
        let with_parts = self.arrived.bytes.saturating_add(counters.part_bytes);
        self.arrived.bytes = if is_first {
            with_parts
        } else {
            with_parts.min(total).max(self.arrived.bytes)
        };
        if is_first && self.rate.bytes == 0 && !self.is_paused && self.error.is_none() {
            let elapsed_ms = now_ms.saturating_sub(pass.started_ms).max(1);
            self.rate.bytes = self.arrived.bytes.saturating_mul(1000) / elapsed_ms;
            let left = |total: Tally| total.bytes.saturating_sub(self.arrived.bytes);
            let by_bytes = self
                .total
                .and_then(|total| left(total).checked_div(self.rate.bytes));
            self.seconds_left = self.seconds_left.max(by_bytes);
        }
    }

    /// Returns the running or the last pass, whichever has more problems; `None` if neither has any.
    #[must_use]
    pub fn pass_with_problems(&self) -> Option<&Pass> {
        let passes = self.current.iter().chain(&self.last);
        passes
            .filter(|pass| pass.problem_count > 0)
            .max_by_key(|pass| pass.problem_count)
    }
}

/// Returns the verification of the versions that the last comparison has found, and of those copied since.
fn verified(job: &Job, progress: &Progress) -> Proofs {
    let mut proofs = job
        .report
        .as_ref()
        .map_or(progress.proofs, |pass| pass.proofs);
    if let Some(pass) = progress
        .current
        .as_ref()
        .filter(|pass| pass.comparison.is_none())
    {
        proofs += pass.proofs;
    }
    proofs
}
