//! Client side of a count and of a search for strays: requests the steps, and adds them up.

use cairn_admin::census::affected::AffectedBlob;
use cairn_admin::census::strays::{self, Position, Strays};
use cairn_admin::census::{STEP_PATH, Scope, Step, StepEnd, StepRequest};
use cairn_admin_api::peer::{AdminClient, CommandError};
use cairn_census::{Census, Tally};
use cairn_types::time::Timestamp;

/// Count in progress.
#[derive(Debug)]
pub(crate) struct Count {
    scope: Scope,
    list_limit: Option<usize>,
    next: Option<String>,
    tally: Option<Tally>,
    affected: Vec<AffectedBlob>,
}

/// State of a count after a step.
#[derive(Debug, Clone)]
pub(crate) enum CountState {
    /// More steps follow.
    Running {
        /// Blobs that were counted so far.
        blobs: u64,
        /// Placement groups that are not finished.
        groups_left: u64,
    },
    /// The count is complete: its result, and the short blobs up to the limit.
    Finished(Box<Census>, AffectedList),
}

/// Short blobs, with a row for each of their versions.
#[derive(Debug, Clone)]
pub(crate) struct AffectedList {
    /// Rows up to the limit.
    pub(crate) rows: Vec<AffectedBlob>,
    /// Number of rows without a limit.
    pub(crate) total: u64,
}

impl Count {
    /// Prepares a count. With a `list_limit`, it reads every row, and lists up to that many short blobs.
    pub(crate) fn new(scope: Scope, list_limit: Option<usize>) -> Self {
        Self {
            scope,
            list_limit,
            next: None,
            tally: None,
            affected: Vec::new(),
        }
    }

    /// Makes the next step. After the last step, the next call begins a new count.
    ///
    /// # Errors
    /// See `AdminClient::post`. A failed step changes nothing, so it can be repeated.
    pub(crate) async fn step(&mut self, client: &AdminClient) -> Result<CountState, CommandError> {
        let room = self.list_limit.map(|limit| limit - self.affected.len());
        let request = StepRequest {
            scope: self.scope.clone(),
            from: self.next.clone(),
            // A limit of 0 would let the server skip rows.
            list_limit: room.map_or(0, |room| room.max(1)),
        };
        let step: Step = client.post(STEP_PATH, &request).await?;
        self.affected.extend(step.affected);
        self.affected.truncate(self.list_limit.unwrap_or(0));
        let tally = match self.tally.take() {
            Some(mut tally) => {
                tally.merge(step.tally);
                tally
            }
            None => step.tally,
        };
        Ok(match step.end {
            StepEnd::Paused { next, groups_left } => {
                let blobs = tally.blobs();
                self.next = Some(next);
                self.tally = Some(tally);
                CountState::Running { blobs, groups_left }
            }
            StepEnd::Finished { totals, now_ms } => {
                self.next = None;
                let affected = AffectedList {
                    rows: std::mem::take(&mut self.affected),
                    total: tally.short_references(),
                };
                let census = tally.into_census(&totals, Timestamp::from_millis(now_ms));
                CountState::Finished(Box::new(census), affected)
            }
        })
    }
}

/// Search for strays in progress.
#[derive(Debug)]
pub(crate) struct StraySearch {
    list_limit: usize,
    next: Option<Position>,
    /// Result so far.
    pub(crate) strays: Strays,
}

impl StraySearch {
    /// Prepares a search that lists up to `list_limit` shards.
    pub(crate) fn new(list_limit: usize) -> Self {
        Self {
            list_limit,
            next: None,
            strays: Strays::default(),
        }
    }

    /// Makes the next step, and returns the number of disks that are not finished.
    ///
    /// # Errors
    /// See `AdminClient::post`. A failed step changes nothing, so it can be repeated.
    pub(crate) async fn step(&mut self, client: &AdminClient) -> Result<u64, CommandError> {
        let sum = &mut self.strays;
        let request = strays::StepRequest {
            from: self.next.clone(),
            list_limit: self.list_limit.saturating_sub(sum.unreferenced.len()),
        };
        let step: strays::Step = client.post(strays::STEP_PATH, &request).await?;
        sum.unreferenced_shards += step.strays.unreferenced_shards;
        sum.unreferenced_bytes += step.strays.unreferenced_bytes;
        sum.old_copies += step.strays.old_copies;
        sum.old_copy_bytes += step.strays.old_copy_bytes;
        sum.unreachable_disks.extend(step.strays.unreachable_disks);
        sum.unreferenced.extend(step.strays.unreferenced);
        self.next = step.next;
        Ok(step.disks_left)
    }
}
