//! Processing of one page of due keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cairn_cluster_client::QueryError;
use cairn_cluster_client::topology::Layout;
use cairn_types::id::BucketId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{KeyDecision, KeyHistory};

use super::BATCH_LEN;
use super::backlog::{Backlog, DueRange, Position};
use super::group::{GroupWorker, Moment, StepError};
use super::queues::{BucketKey, WorkKind};

/// Work that remains after the first page of a range.
#[derive(Default)]
pub(super) struct PageOutcome {
    /// Unread part of the range.
    pub(super) rest: Backlog,
    /// Keys for which the reading queue has to run a job.
    pub(super) jobs: Vec<BucketKey>,
}

/// Page with at least one due key.
struct DuePage {
    /// Part of the schedule that the page covers.
    range: DueRange,
    keys: BTreeMap<BucketId, Vec<(ObjectKey, KeyHistory)>>,
    layout: Arc<Layout>,
}

/// Decides about the keys in the first page of a range, or passes them to their queues. `reader` is the queue
/// that calls, if any. A failure in one bucket does not affect the others.
pub(super) async fn process_page(
    worker: &GroupWorker<'_>,
    range: DueRange,
    reader: Option<WorkKind>,
) -> PageOutcome {
    let mut outcome = PageOutcome::default();
    let moment = worker.moment();
    let page = match Box::pin(read_page(worker, &range)).await {
        Ok(Some(page)) => page,
        Ok(None) => return outcome,
        Err(error) => {
            worker.recover(error.into()).await;
            outcome.rest.push(range);
            return outcome;
        }
    };
    outcome.rest.push_rest(range, page.range.last.clone());
    let mut left = Vec::new();
    let mut failure = None;
    for (bucket, keys) in page.keys {
        match Box::pin(decide_bucket(worker, &page.layout, moment, bucket, keys)).await {
            Ok(keys) => left.extend(keys),
            Err(error) if error.is_bucket_gone() => {}
            Err(error) => failure = Some(error),
        }
    }
    let mut other_kinds = BTreeSet::new();
    let mut has_claimed = false;
    for (kind, key) in left {
        if worker.queues.is_claimed(&key) {
            has_claimed = true;
        } else if Some(kind) == reader {
            outcome.jobs.push(key);
        } else if other_kinds.insert(kind) {
            worker.queues.add(kind, page.range.clone());
        }
    }
    if has_claimed || !outcome.jobs.is_empty() {
        worker.queues.add_started(page.range.clone());
    }
    if let Some(error) = failure {
        worker.forget_rules();
        worker.failed.lock().push(page.range);
        worker.recover(error).await;
    }
    outcome
}

async fn read_page(
    worker: &GroupWorker<'_>,
    range: &DueRange,
) -> Result<Option<DuePage>, QueryError> {
    let after = Some(range.after.to_entry());
    let until = range.last.due;
    let request = worker.schedule.due(worker.group, after, until, BATCH_LEN);
    let mut entries = worker.pacer.admit(request).await?;
    entries.retain(|(entry, _)| Position::of(entry) <= range.last);
    let Some((last, _)) = entries.last() else {
        return Ok(None);
    };
    let mut page = DuePage {
        range: DueRange {
            after: range.after.clone(),
            last: Position::of(last),
        },
        keys: BTreeMap::new(),
        layout: worker.process.topology.refresh().await?,
    };
    for (entry, history) in entries {
        let keys = page.keys.entry(entry.bucket).or_default();
        keys.push((entry.key, history));
    }
    Ok(Some(page))
}

/// Sends the decisions that need neither a transfer nor further pages. Returns the other keys with their queues.
async fn decide_bucket(
    worker: &GroupWorker<'_>,
    layout: &Layout,
    moment: Moment,
    bucket: BucketId,
    keys: Vec<(ObjectKey, KeyHistory)>,
) -> Result<Vec<(WorkKind, BucketKey)>, StepError> {
    let rules = worker.rules(bucket).await?;
    let destinations = worker.destinations(&rules).await?;
    let mut left = Vec::new();
    let mut decisions = Vec::new();
    let mut action_count = 0;
    for (key, mut history) in keys {
        let stamp = history.stamp;
        let mut evaluation = worker.evaluate(&rules, &destinations, layout, &key, moment);
        let mut work = evaluation.page(&history);
        if !destinations.is_empty() && !work.actions.is_empty() {
            // The page is older than the cursors, so it may lack the failure of a copy.
            let request = worker.schedule.history(worker.group, bucket, &key, None);
            history = Box::pin(request).await?;
            evaluation = worker.evaluate(&rules, &destinations, layout, &key, moment);
            work = evaluation.page(&history);
        }
        let is_long = history.has_more_versions || work.actions.len() > BATCH_LEN as usize;
        let next = match work.transfers.iter().map(WorkKind::of).min() {
            None if !is_long => evaluation.next_due(),
            // The actions do not wait for the transfer, which the next evaluation finds again.
            Some(_) if !work.actions.is_empty() => {
                work.actions.truncate(BATCH_LEN as usize);
                Some(worker.now())
            }
            kind => {
                left.push((kind.unwrap_or(WorkKind::LongHistory), (bucket, key)));
                continue;
            }
        };
        action_count += work.actions.len();
        if action_count > BATCH_LEN as usize {
            worker
                .decide(&rules, std::mem::take(&mut decisions))
                .await?;
            action_count = work.actions.len();
        }
        decisions.push(KeyDecision {
            key,
            stamp,
            actions: work.actions,
            next,
        });
    }
    if !decisions.is_empty() {
        worker.decide(&rules, decisions).await?;
    }
    Ok(left)
}
