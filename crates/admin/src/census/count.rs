//! Client side of a count: requests its steps and adds them up.

use cairn_census::{Census, Tally};
use cairn_types::time::Timestamp;

use super::affected::AffectedBlob;
use super::{STEP_PATH, Scope, Step, StepEnd, StepRequest};
use crate::command::{AdminClient, CommandError};

/// Count in progress.
#[derive(Debug)]
pub struct Count {
    scope: Scope,
    list_limit: usize,
    next: Option<String>,
    tally: Option<Tally>,
    affected: Vec<AffectedBlob>,
}

/// State of a count after a step.
#[derive(Debug, Clone)]
pub enum CountState {
    /// More steps follow.
    Running {
        /// Blobs that were counted so far.
        blobs: u64,
        /// Placement groups that are not finished.
        groups_left: u64,
    },
    /// The count is complete: its result, and the short blobs up to the limit.
    Finished(Box<Census>, Vec<AffectedBlob>),
}

impl Count {
    /// Prepares a count that also lists up to `list_limit` short blobs.
    pub fn new(scope: Scope, list_limit: usize) -> Self {
        Self {
            scope,
            list_limit,
            next: None,
            tally: None,
            affected: Vec::new(),
        }
    }

    /// Makes the next step. After the last step, the next call begins a new count. `now` is the time of the
    /// signature.
    ///
    /// # Errors
    /// See `AdminClient::post`. A failed step changes nothing, so it can be repeated.
    pub async fn step(
        &mut self,
        client: &AdminClient,
        now: Timestamp,
    ) -> Result<CountState, CommandError> {
        let request = StepRequest {
            scope: self.scope.clone(),
            from: self.next.clone(),
            list_limit: self.list_limit.saturating_sub(self.affected.len()),
        };
        let step: Step = client.post(STEP_PATH, &request, now).await?;
        self.affected.extend(step.affected);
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
                (self.next, self.tally) = (Some(next), Some(tally));
                CountState::Running { blobs, groups_left }
            }
            StepEnd::Finished { totals, now_ms } => {
                self.next = None;
                let census = tally.into_census(&totals, Timestamp::from_millis(now_ms));
                CountState::Finished(Box::new(census), std::mem::take(&mut self.affected))
            }
        })
    }
}
