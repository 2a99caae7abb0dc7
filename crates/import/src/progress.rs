//! Progress of an import, which its consumer saves as JSON after each step.

use cairn_types::import::Proof;
use cairn_types::namespace::feed::Consumer;
use serde::{Deserialize, Serialize};

use crate::counts::Listed;
use crate::removal::Removals;
use crate::walk::Cursor;
use crate::{Comparison, HeldRemoval, Proofs, SourceCount};

/// Maximum length in bytes of the problems that a pass lists. Three passes fit into the state of a consumer.
const PROBLEMS_LEN_MAX: usize = 14 * 1024;

/// The same for the kept versions that a pass lists.
const KEPT_LEN_MAX: usize = 2 * 1024;

/// State of the passes over one bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    /// Running pass; `None` between two passes.
    pub current: Option<Pass>,
    /// Last complete pass of any kind.
    pub last: Option<Pass>,
    /// Result of the last requested comparison that did not end the import.
    pub compared: Option<Pass>,
    /// Contents of the source at the last count or pass; `None` until the first count is complete.
    pub total: Option<Tally>,
    /// Versions that all passes have copied.
    pub copied: Tally,
    /// Verification of the versions of the last comparison, and of the copies of later complete passes.
    pub proofs: Proofs,
    /// Versions and bytes that were handled per second in the last steps.
    pub rate: Tally,
    /// End of the last pass that has removed copies, in milliseconds since 1970.
    pub(crate) removed_ms: u64,
    /// Number of the comparison that has last waited for the source's own count, and the start of that wait.
    pub(crate) count_wait: Option<(u64, u64)>,
    pub(crate) cursor: Cursor,
    pub(crate) removals: Removals,
    /// Result so far of the count, which runs beside the first pass, and its last key.
    pub(crate) count: (Tally, String),
}

/// Number and length of versions, including delete markers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Number of versions.
    pub versions: u64,
    /// Total length in bytes.
    pub bytes: u64,
}

/// One walk over all keys of both sides.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pass {
    /// Number of the pass, from 1.
    pub number: u64,
    /// Request that the pass serves; `None` if it compares only the listings.
    pub comparison: Option<Comparison>,
    /// Number of earlier passes for the same request.
    pub repetition: u8,
    /// Start, in milliseconds since 1970.
    pub started_ms: u64,
    /// End, in milliseconds since 1970.
    pub ended_ms: Option<u64>,
    /// Versions that the source has listed.
    pub listed: Tally,
    /// Versions that were the same on both sides already.
    pub equal: Tally,
    /// Versions that were missing or different, and were copied.
    pub copied: Tally,
    /// Versions of keys that clients have changed since the switch. They were equal before the first change.
    pub adopted: Tally,
    /// Verification of the copied versions; in a comparison also of the equal and adopted ones.
    pub proofs: Proofs,
    /// Number of versions whose tags or lock were brought up to date.
    pub updated: u64,
    /// Number of copies that were removed, because the source no longer has them.
    pub removed: u64,
    /// Number of unlocked copies that the source no longer has, and that were not removed.
    pub missing: u64,
    /// Number of copies that the source has overwritten, and that were not replaced.
    pub outdated: u64,
    /// Number of copies that the source no longer has, and that stay because they are locked.
    pub kept: u64,
    /// Number of copies that keep a stronger lock than the source has now.
    pub kept_locks: u64,
    /// First versions of the last two kinds.
    pub kept_versions: Vec<Problem>,
    /// Time of the newest listed version, in milliseconds since 1970.
    pub newest_ms: u64,
    /// Number of copies that a comparison was not allowed to read through this cluster's S3 API.
    pub denied: u64,
    /// Count that the source has reported at the start of a comparison.
    pub source_count: Option<SourceCount>,
    /// Subjects that a comparison could not check, with the reasons.
    pub unchecked: Vec<String>,
    /// Number of problems. The log names all of the first pass and of comparisons.
    pub problem_count: u64,
    /// First problems.
    pub problems: Vec<Problem>,
}

/// Key or version that cannot be made equal to the source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// Key at the source; empty if the problem concerns the whole bucket.
    pub key: String,
    /// Version id at the source; `None` if the problem concerns the whole key.
    pub version: Option<String>,
    /// Explanation for the operator.
    pub reason: String,
}

impl Progress {
    /// Returns the progress that a consumer has saved; the default for a new one.
    #[must_use]
    pub fn of(consumer: &Consumer) -> Self {
        serde_json::from_slice(&consumer.progress.state).unwrap_or_default()
    }

    /// Returns the removal that waits for an operator, if there is one.
    #[must_use]
    pub const fn held(&self) -> Option<HeldRemoval> {
        self.removals.held()
    }

    /// Whether copies stay although the source lacks them.
    pub(crate) fn keeps_copies(&self) -> bool {
        self.held().is_some()
            || self.removals.is_refused()
            || self.last.as_ref().is_some_and(|pass| pass.kept > 0)
    }

    /// Whether a later count of the source could reveal hidden keys in `pass` more reliably than this one.
    pub(crate) fn needs_later_count(&self, count: SourceCount, pass: &Pass) -> bool {
        let listed = pass.listing(self.removed_ms);
        // A scan of MinIO can take over old numbers for a folder, and so still count deleted versions.
        let may_count_deleted = self.removed_ms > 0 && count.versions > listed.versions;
        may_count_deleted || (listed.versions > 0 && !count.is_current(listed))
    }

    /// Whether a last comparison has not waited for a later count, because only itself has shown the need.
    pub(crate) fn is_premature(&self, pass: &Pass) -> bool {
        let (Some(request), Some(count)) = (pass.comparison, pass.source_count) else {
            return false;
        };
        let has_waited = self
            .count_wait
            .is_some_and(|(number, _)| number == request.number);
        request.detaches
            && pass.repetition == 0
            && !has_waited
            && self.needs_later_count(count, pass)
    }

    /// Estimates the rest of the running pass, in seconds.
    #[must_use]
    pub fn seconds_left(&self) -> Option<u64> {
        let total = self.total?;
        let done = self.current.as_ref()?.listed;
        let by_versions = total
            .versions
            .saturating_sub(done.versions)
            .checked_div(self.rate.versions);
        let by_bytes = total
            .bytes
            .saturating_sub(done.bytes)
            .checked_div(self.rate.bytes);
        by_versions.max(by_bytes)
    }
}

impl Tally {
    /// Returns the tally of one version, or of a delete marker without `len`.
    #[must_use]
    pub fn one(len: Option<u64>) -> Self {
        Self {
            versions: 1,
            bytes: len.unwrap_or(0),
        }
    }
}

impl std::ops::AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.versions += other.versions;
        self.bytes = self.bytes.saturating_add(other.bytes);
    }
}

impl Pass {
    /// Returns the number of changes that the pass has made here.
    #[must_use]
    pub const fn changes(&self) -> u64 {
        self.copied.versions + self.updated + self.removed
    }

    /// Returns what the source's count is held against. `removed_ms` is the time at which a pass has last removed
    /// copies.
    pub(crate) fn listing(&self, removed_ms: u64) -> Listed {
        Listed {
            versions: self.listed.versions + self.missing + self.kept,
            changed_ms: self.newest_ms.max(removed_ms),
        }
    }

    /// Ends a comparison: checks the source's count, and names what was left out.
    pub(crate) fn conclude(&mut self, removed_ms: u64) {
        if let Some(count) = self.source_count {
            let mut problems = Vec::new();
            // A comparison with changes is repeated.
            let is_final =
                self.comparison.is_some_and(|request| request.detaches) && self.changes() == 0;
            count.check(
                self.listing(removed_ms),
                is_final,
                &mut problems,
                &mut self.unchecked,
            );
            self.problem_count += problems.len() as u64;
            problems.append(&mut self.problems);
            extend_within(&mut self.problems, problems, PROBLEMS_LEN_MAX);
        }
        let gaps = [
            (
                self.adopted.versions,
                "versions of keys that clients have changed here, which were compared only before that change",
            ),
            (
                self.denied,
                "the responses for copies that the root user may not read, which were compared as they are stored",
            ),
        ];
        for (count, subject) in gaps.into_iter().filter(|(count, _)| *count > 0) {
            self.unchecked.push(format!("{subject} ({count})"));
        }
    }

    /// Counts a copied version, or without `len` and `proof` a delete marker.
    pub(crate) fn count_copy(&mut self, len: Option<u64>, proof: Option<Proof>) {
        self.copied += Tally::one(len);
        if proof.is_some() {
            self.proofs.count(proof);
        }
    }

    /// Adds the results of a part of the pass.
    pub(crate) fn absorb(&mut self, part: Self) {
        self.listed += part.listed;
        self.equal += part.equal;
        self.copied += part.copied;
        self.adopted += part.adopted;
        self.newest_ms = self.newest_ms.max(part.newest_ms);
        self.denied += part.denied;
        self.proofs += part.proofs;
        self.updated += part.updated;
        self.removed += part.removed;
        self.missing += part.missing;
        self.outdated += part.outdated;
        self.kept += part.kept;
        self.kept_locks += part.kept_locks;
        self.problem_count += part.problems.len() as u64;
        extend_within(&mut self.problems, part.problems, PROBLEMS_LEN_MAX);
        extend_within(&mut self.kept_versions, part.kept_versions, KEPT_LEN_MAX);
    }
}

/// Adds those of `more` with which the list has at most `len_max` bytes as JSON.
fn extend_within(list: &mut Vec<Problem>, more: Vec<Problem>, len_max: usize) {
    for problem in more {
        list.push(problem);
        if serde_json::to_vec(list).is_ok_and(|text| text.len() > len_max) {
            list.pop();
        }
    }
}
