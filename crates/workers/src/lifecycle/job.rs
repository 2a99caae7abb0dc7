//! Work on one key that needs transfers or has a long history.

use std::collections::BTreeSet;

use cairn_cluster_client::Schedule;
use cairn_lifecycle::{Transfer, TransferKind, Work};
use cairn_runtime::{millis, random};
use cairn_types::id::VersionId;
use cairn_types::namespace::data::{KeyAction, KeyDecision, KeyHistory};
use cairn_types::time::Timestamp;

use super::BATCH_LEN;
use super::group::{BucketRules, GroupWorker, StepError};
use super::queues::{BucketKey, Claim, WorkKind};
use crate::transfers::{Prepared, TransferError, VersionRef};

/// Maximum number of evaluations in which a job tries to commit a finished transfer.
const COMMIT_ATTEMPTS: u32 = 3;

/// Job for one key.
struct Job<'a> {
    worker: &'a GroupWorker<'a>,
    key: BucketKey,
    /// Stamp of the key at the start of the current evaluation.
    stamp: u64,
    /// Transfer that is not committed yet. If the key or the rules change during a long transfer, a new
    /// evaluation that calls for the same transfer does not repeat it.
    finished: Option<(Transfer, MovedBytes)>,
    /// Kinds of work of which a transfer has failed. The job skips their other transfers.
    failed_kinds: BTreeSet<WorkKind>,
    has_transferred: bool,
}

/// Result of a transfer.
enum MovedBytes {
    Transition(Prepared),
    Restore { attempt: u64, days: u32 },
}

/// Reason why an evaluation stopped early.
enum Interruption {
    /// The key has changed in a way that invalidates the evaluation.
    KeyChanged,
    Failed(StepError),
}

impl<E: Into<StepError>> From<E> for Interruption {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

/// Does the due work of a key, unless another job does. Retries until the group has accepted a decision,
/// because nothing else would return to the key's position in the schedule. Cancel safe.
pub(super) async fn run(worker: &GroupWorker<'_>, key: BucketKey) {
    let mut job = Job {
        worker,
        key,
        stamp: 0,
        finished: None,
        failed_kinds: BTreeSet::new(),
        has_transferred: false,
    };
    while let Some(claim) = worker.queues.claim(job.key.clone()) {
        match Box::pin(job.work_and_reschedule(claim)).await {
            Err(error) if !error.is_bucket_gone() => worker.recover_key(&job.key, error).await,
            _ => break,
        }
    }
    worker.failing_keys.lock().remove(&job.key);
}

impl Job<'_> {
    async fn work_and_reschedule(&mut self, claim: Claim<'_>) -> Result<(), StepError> {
        let worker = self.worker;
        let rules = worker.rules(self.key.0).await?;
        let mut attempts = 1;
        let next = loop {
            match self.work(&rules).await {
                Ok(next) => break next.into_iter().chain(self.follow_up()).min(),
                Err(Interruption::Failed(error)) => return Err(error),
                Err(Interruption::KeyChanged)
                    if self.finished.is_some() && attempts < COMMIT_ATTEMPTS =>
                {
                    attempts += 1;
                }
                Err(Interruption::KeyChanged) => break Some(worker.now()),
            }
        };
        // Readers of the schedule skip claimed keys, so the claim must end before the key's last move.
        drop(claim);
        worker.decide(&rules, self.decision(&[], next)).await?;
        Ok(())
    }

    /// Evaluates the whole history and does the due work. Returns the time of the next evaluation.
    async fn work(&mut self, rules: &BucketRules) -> Result<Option<Timestamp>, Interruption> {
        let destinations = self.worker.destinations(rules).await?;
        let moment = self.worker.moment();
        let mut page = self.history(rules, None).await?;
        self.stamp = page.stamp;
        let layout = self.worker.process.topology.refresh().await?;
        let mut evaluation =
            self.worker
                .evaluate(rules, &destinations, &layout, &self.key.1, moment);
        loop {
            let Work {
                actions,
                mut transfers,
            } = evaluation.page(&page);
            for actions in actions.chunks(BATCH_LEN as usize) {
                self.apply(rules, actions).await?;
            }
            transfers.sort_by_key(WorkKind::of);
            for transfer in transfers {
                Box::pin(self.transfer(rules, transfer)).await?;
            }
            let Some(last) = page.versions.last().filter(|_| page.has_more_versions) else {
                return Ok(evaluation.next_due());
            };
            page = self.history(rules, Some(last.version)).await?;
        }
    }

    /// Returns the time at which the job's transfers call for another evaluation.
    fn follow_up(&self) -> Option<Timestamp> {
        let worker = self.worker;
        if self.failed_kinds.is_empty() {
            worker.queues.forget_failures(&self.key);
            return self.has_transferred.then(|| worker.now());
        }
        let backoff = worker.queues.record_failure(&self.key);
        let backoff = backoff.min(worker.process.review_interval());
        Some(worker.now().plus_millis(millis(backoff)))
    }

    /// Runs a transfer and commits it. A failure to move the bytes is only recorded.
    async fn transfer(
        &mut self,
        rules: &BucketRules,
        transfer: Transfer,
    ) -> Result<(), Interruption> {
        let moved = match self.finished.take_if(|(known, _)| *known == transfer) {
            Some((_, moved)) => Some(moved),
            None if self.failed_kinds.contains(&WorkKind::of(&transfer)) => None,
            None => self.move_bytes(rules, transfer).await?,
        };
        let Some(moved) = moved else {
            return Ok(());
        };
        let action = match &moved {
            MovedBytes::Transition(prepared) => prepared.action.clone(),
            &MovedBytes::Restore { attempt, days } => KeyAction::FinishRestore {
                version: transfer.version,
                attempt,
                until: (self.worker.process.day).after(self.worker.expected_date(), days),
            },
        };
        self.finished = Some((transfer, moved));
        self.apply(rules, &[action]).await?;
        self.finished = None;
        self.has_transferred = true;
        Ok(())
    }

    async fn move_bytes(
        &mut self,
        rules: &BucketRules,
        transfer: Transfer,
    ) -> Result<Option<MovedBytes>, Interruption> {
        let worker = self.worker;
        let kind = WorkKind::of(&transfer);
        let version = transfer.version;
        let slots = worker
            .limits
            .slots
            .get(&kind)
            .expect("every kind has slots");
        let _permit = slots.acquire(kind.node_count(worker)).await;
        let target = VersionRef {
            group: worker.group,
            bucket: self.key.0,
            key: self.key.1.clone(),
            version,
            is_null: transfer.is_null,
        };
        let transfers = &worker.process.transfers;
        let moved = match transfer.kind {
            TransferKind::Transition => {
                let prepared = Box::pin(transfers.transition(&target, transfer.class)).await;
                prepared.map(MovedBytes::Transition)
            }
            TransferKind::Restore { days } => {
                let attempt = random::u64().max(1);
                let begin = KeyAction::BeginRestore { version, attempt };
                self.apply(rules, &[begin]).await?;
                let day = worker.process.day.duration();
                let restored = Box::pin(transfers.restore(&target, attempt, day)).await;
                restored.map(|()| MovedBytes::Restore { attempt, days })
            }
        };
        match &moved {
            Ok(_) => slots.record_success(),
            Err(TransferError::Superseded) => return Err(Interruption::KeyChanged),
            // `Transfers` has logged the error.
            Err(_) => {
                slots.record_failure();
                worker.count_failure("transfer");
                self.failed_kinds.insert(kind);
            }
        }
        Ok(moved.ok())
    }

    /// Reads a page of the history. The guard keeps outdated rules from starting a transfer.
    async fn history(
        &self,
        rules: &BucketRules,
        after: Option<VersionId>,
    ) -> Result<KeyHistory, StepError> {
        let worker = self.worker;
        let (bucket, key) = &self.key;
        let schedule = Schedule::new(worker.process.meta.guarded(Some(rules.guard)));
        let request = schedule.history(worker.group, *bucket, key, after);
        Ok(worker.pacer.admit(Box::pin(request)).await?)
    }

    /// Applies actions. The key stays due, so that another leader can continue the job.
    async fn apply(&self, rules: &BucketRules, actions: &[KeyAction]) -> Result<(), Interruption> {
        let decision = self.decision(actions, Some(self.worker.now()));
        let is_applied = self.worker.decide(rules, decision).await?;
        is_applied.then_some(()).ok_or(Interruption::KeyChanged)
    }

    fn decision(&self, actions: &[KeyAction], next: Option<Timestamp>) -> Vec<KeyDecision> {
        vec![KeyDecision {
            key: self.key.1.clone(),
            stamp: self.stamp,
            actions: actions.to_vec(),
            next,
        }]
    }
}
