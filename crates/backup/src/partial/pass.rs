//! Steps after the first: the creation of the bucket, or a pass over the keys that follow the position.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::partial_restore::{Action, Change, Position, Restore, Stage, Step};
use cairn_admin_api::steps::{self, TimeLimit, Work};
use futures::{FutureExt, StreamExt, stream};

use super::copy::Copier;
use super::destination::Destination;
use super::key::KeyRestorer;
use super::new_bucket::NewBucket;
use super::readers;
use super::saved::{Entry, SavedPoint};
use super::store::{RunningStore, bucket_name};

/// Time after which a step begins no further batch.
const STEP_INTERVAL: Duration = Duration::from_secs(2);

/// Total length of the changed keys after which a step begins no further batch. Its reply then fits a message, even
/// if JSON escapes all their bytes.
const STEP_KEYS_LEN_MAX: usize = 32 * 1024;

/// Maximum number of objects and versions in a batch.
const BATCH_LEN: u32 = 256;

/// Bytes after which a batch takes no further object, so that its changes are reported.
const BATCH_BYTES_MAX: u64 = 4 << 30;

/// Number of keys that are restored at the same time.
const PARALLEL_KEYS: usize = 32;

struct Pass<'a> {
    restorer: &'a KeyRestorer<'a>,
    step: Step,
}

/// Runs the step that begins at `position`, however long its objects take. Counts the copied bytes in `pending_bytes`.
///
/// `is_resumed` means that this process has not just run the step before, so the readers may have changed meanwhile.
pub(super) async fn step(
    store: RunningStore,
    point: Arc<SavedPoint>,
    restore: Restore,
    position: Position,
    is_resumed: bool,
    pending_bytes: Arc<AtomicU64>,
) -> Result<Step, ChangeError> {
    let saved = point.bucket(&bucket_name(&restore.bucket)?).await?;
    let saved = saved.ok_or_else(|| point.lacks(&restore.bucket, ""))?;
    let plan = &position.plan;
    let mut step = Step {
        position: position.clone(),
        changes: Vec::new(),
        pending_bytes: 0,
        is_done: position.cursor.stage == Stage::Done,
    };
    if position.cursor.stage == Stage::Bucket {
        step.position.cursor.stage = Stage::Objects;
        if plan.creates_bucket && !restore.is_dry_run {
            // A step of its own, because it can be repeated only while the bucket is empty.
            let new = NewBucket::plan(&store, &saved, plan).await?;
            return new.create(&store).await.map(|()| step);
        }
    } else if is_resumed {
        let name = bucket_name(&plan.to_bucket)?;
        let present = store.bucket(&name).await?;
        if let Some(present) = present {
            Box::pin(readers::check(&store, &saved, &present, &restore, plan)).await?;
        }
    }
    let destination = Destination::open(&store, &saved, &restore, plan).await?;
    let restorer = KeyRestorer {
        copier: Copier::new(&saved, &destination, &pending_bytes),
        restore: &restore,
        plan,
        file_check: readers::FileCheck::default(),
    };
    let mut pass = Pass {
        restorer: &restorer,
        step,
    };
    let result = steps::run(&mut pass, TimeLimit::start(&**store.clock(), STEP_INTERVAL)).await;
    match result {
        // The changes so far are reported first. If the cause lasts, the next step fails.
        Err(error) if pass.step.changes.is_empty() => Err(error),
        _ => Ok(pass.step),
    }
}

impl Pass<'_> {
    /// Counts a finished entry. Without actions, it needed no change.
    fn record(&mut self, entry: &Entry, actions: Vec<Action>) {
        let Position { totals, cursor, .. } = &mut self.step.position;
        let bytes = entry.len.unwrap_or(0);
        let add = |sum: &mut u64, amount: u64| *sum = sum.saturating_add(amount);
        add(&mut totals.compared_bytes, bytes);
        add(&mut totals.unchanged, actions.is_empty().into());
        for action in actions {
            let count = match action {
                Action::Create => &mut totals.created,
                Action::Replace => &mut totals.replaced,
                Action::AddVersion { .. } => &mut totals.versions,
                Action::Repair => &mut totals.repaired,
                Action::Keep => &mut totals.kept,
                Action::Skip { .. } => &mut totals.skipped,
            };
            add(count, 1);
            let change = Change {
                key: self.restorer.new_key(entry),
                bytes,
                modified_ms: entry.modified.as_millis(),
                action,
            };
            if !change.is_left_out() {
                add(&mut totals.restored_bytes, bytes);
            }
            self.step.changes.push(change);
        }
        entry.key.as_str().clone_into(&mut cursor.after_key);
        cursor.after_version = entry.version.map(|id| id.with_foreign(None).to_string());
    }
}

impl Work for Pass<'_> {
    type Error = ChangeError;

    async fn advance(&mut self) -> Result<(), ChangeError> {
        let restorer = self.restorer;
        let plan = restorer.plan;
        let cursor = &self.step.position.cursor;
        let saved = restorer.copier.saved;
        let listing = saved.entries(&plan.from_path, cursor, BATCH_LEN, plan.has_all_versions);
        let (mut entries, mut has_more) = listing.await?;
        if plan.is_file {
            let is_selected = |entry: &Entry| entry.key.as_str() == plan.from_path;
            has_more &= entries.iter().all(is_selected);
            entries.retain(is_selected);
        }
        let len = batch_len(&entries);
        has_more |= len < entries.len();
        entries.truncate(len);

        let keys: Vec<_> = entries
            .chunk_by(|left, right| left.key == right.key)
            .collect();
        let work: Vec<_> = keys
            .iter()
            .map(|key| restorer.restore(key).boxed())
            .collect();
        let mut results = stream::iter(work).buffered(PARALLEL_KEYS);
        let mut unfinished = entries.iter();
        while let Some(actions) = results.next().await {
            for (actions, entry) in actions?.into_iter().zip(&mut unfinished) {
                self.record(entry, actions);
            }
        }
        if !has_more {
            self.step.position.cursor.stage = Stage::Done;
            self.step.is_done = true;
        }
        Ok(())
    }

    fn is_finished(&self) -> bool {
        self.step.is_done
    }

    fn is_full(&self) -> bool {
        let lens = self.step.changes.iter().map(|change| change.key.len());
        lens.sum::<usize>() >= STEP_KEYS_LEN_MAX
    }
}

/// Returns the number of entries in the next batch, at least 1 if there is any.
fn batch_len(entries: &[Entry]) -> usize {
    let mut before: u64 = 0;
    let fitting = entries.iter().take_while(|entry| {
        let fits = before < BATCH_BYTES_MAX;
        before = before.saturating_add(entry.len.unwrap_or(0));
        fits
    });
    fitting.count()
}
