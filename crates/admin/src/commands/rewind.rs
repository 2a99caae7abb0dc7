//! Restores a folder of a versioned bucket to an earlier time, by adding copies and delete markers.
//!
//! The server stores nothing between steps: the client sends the `Position` of each step with the next. A step may be
//! repeated, because it leaves alone every key that is already as it was. Objects are read and written only through
//! S3 requests of the caller, so policies, quotas, events and replication apply.

mod bucket;
mod caller;
mod error;
mod key_states;
mod messages;
mod restore;
mod version;

use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::steps::{self, TimeLimit, Work};
use cairn_admin_api::units::Time;
use cairn_types::name::BucketName;
use futures::future::{BoxFuture, join_all};

use self::bucket::Bucket;
pub use self::caller::{Caller, RequestTimeout};
pub use self::error::RewindError;
use self::key_states::KeyStates;
use self::messages::Upload;
pub use self::messages::{Action, Change, Position, Rewind, Step, StepRequest, Totals};
use self::version::Description;
use crate::commands::Admin;

/// Path that runs one step of a rewind as the root user.
pub const STEP_PATH: &str = "/admin/v1/rewind";

/// Time after which a step begins no further batch.
const STEP_INTERVAL: Duration = Duration::from_secs(2);

/// Number of changes after which a step begins no further batch, which limits the size of its response.
const STEP_CHANGES_MAX: usize = 5000;

/// Maximum number of keys that are changed at the same time.
const BATCH_KEYS_MAX: usize = 32;

/// Maximum number of bytes that are copied at the same time. A larger object is a batch of its own.
const BATCH_LEN_MAX: u64 = 64 << 20;

/// Result for one key.
enum Outcome {
    Unchanged,
    Changed(Action),
    /// A copy in parts, which the next step continues.
    Unfinished(Upload),
}

/// Runs the next step of a rewind with the rights of `caller`.
///
/// Unless it is a dry run, the first step changes nothing. It only fixes `Position::started_ms`, which a lost response
/// therefore cannot move behind any change.
///
/// # Errors
/// The time is in the future, versioning is not enabled, the listing is denied, or the cluster is unavailable. A
/// refusal that concerns one key is an `Action::Skip` instead.
pub fn step<'a>(
    admin: &'a Admin,
    caller: &'a Caller,
    request: StepRequest,
) -> BoxFuture<'a, Result<Step, RewindError>> {
    Box::pin(async move {
        let StepRequest { rewind, position } = request;
        let clock = admin.access.buckets.client().meta().clock();
        let name = BucketName::parse(&rewind.bucket).map_err(RewindError::refused)?;
        let bucket = Bucket::open(&admin.access.buckets, caller, name, &rewind.prefix).await?;
        let is_first = position.is_none();
        let now_ms = clock.now().as_millis();
        let position = position.unwrap_or_else(|| Position::at_start(now_ms));
        if rewind.time_ms / 1000 > position.started_ms / 1000 {
            let time = Time(rewind.time_ms);
            let now = Time(now_ms);
            return Err(RewindError::refused(format!(
                "{time} is in the future: the server's time is {now}"
            )));
        }
        if is_first {
            check_plausible(&bucket, &rewind).await?;
        }
        let mut step = Step {
            position,
            changes: Vec::new(),
            is_done: false,
        };
        if is_first && !rewind.is_dry_run {
            // Listings have whole seconds, so the new versions must not share one with earlier versions.
            tokio::time::sleep(Duration::from_millis(1001 - now_ms % 1000)).await;
        } else {
            let mut pass = Pass::new(&bucket, &rewind, &mut step);
            steps::run(&mut pass, TimeLimit::start(&**clock, STEP_INTERVAL)).await?;
        }
        Ok(step)
    })
}

pub(crate) async fn step_as_root(admin: &Admin, request: StepRequest) -> Result<Step, ChangeError> {
    let outbound = admin.outbound()?;
    let root = Caller::new(outbound.s3.clone(), &outbound.root_id, None);
    step(admin, &root, request).await.map_err(|error| {
        if error.status.is_server_error() {
            ChangeError::Incomplete(error.message)
        } else {
            ChangeError::Refused(error.message)
        }
    })
}

/// Refuses a mistyped folder, and a time that would only empty the bucket.
async fn check_plausible(bucket: &Bucket<'_>, rewind: &Rewind) -> Result<(), RewindError> {
    let first = key_states::page(bucket, rewind, "").await?.states;
    if first.is_empty() {
        return Err(RewindError::refused(format!(
            "there is no folder {}/{} with any versions",
            rewind.bucket, rewind.prefix
        )));
    }
    let created_ms = bucket.check_versioning().await?.bucket.created.as_millis();
    // Imported versions and replicas can be older than their bucket.
    if rewind.time_ms / 1000 < created_ms / 1000
        && first.iter().all(|key_states| key_states.earlier.is_none())
    {
        return Err(RewindError::refused(format!(
            "the bucket did not exist until {}",
            Time(created_ms)
        )));
    }
    Ok(())
}

/// Pass over the keys that follow the position of a step.
struct Pass<'a> {
    bucket: &'a Bucket<'a>,
    rewind: &'a Rewind,
    step: &'a mut Step,
    /// Keys that are listed, but not yet processed.
    listed: Vec<KeyStates>,
    is_listing_complete: bool,
}

impl<'a> Pass<'a> {
    const fn new(bucket: &'a Bucket<'a>, rewind: &'a Rewind, step: &'a mut Step) -> Self {
        Self {
            bucket,
            rewind,
            step,
            listed: Vec::new(),
            is_listing_complete: false,
        }
    }

    async fn finish(&mut self) {
        self.step.is_done = true;
        if let Some(upload) = self.step.position.upload.take() {
            restore::abort(self.bucket, &upload).await;
        }
    }
}

impl Work for Pass<'_> {
    type Error = RewindError;

    async fn advance(&mut self) -> Result<(), RewindError> {
        if self.listed.is_empty() && !self.is_listing_complete {
            let page =
                key_states::page(self.bucket, self.rewind, &self.step.position.after).await?;
            self.listed = page.states;
            self.is_listing_complete = page.is_last;
        }
        // Only the last page can be empty.
        if self.listed.is_empty() {
            self.finish().await;
            return Ok(());
        }
        let len = batch_len(&self.listed);
        let batch: Vec<KeyStates> = self.listed.drain(..len).collect();
        run_batch(self.bucket, self.rewind, &batch, self.step).await
    }

    fn is_finished(&self) -> bool {
        self.step.is_done
    }

    fn is_full(&self) -> bool {
        self.step.changes.len() >= STEP_CHANGES_MAX || self.step.position.upload.is_some()
    }
}

/// Returns the number of keys in the next batch, at least 1.
fn batch_len(states: &[KeyStates]) -> usize {
    let mut len = 0;
    let fitting = states.iter().take(BATCH_KEYS_MAX).take_while(|key_states| {
        len += key_states.copy_len();
        len <= BATCH_LEN_MAX
    });
    fitting.count().max(1)
}

async fn run_batch(
    bucket: &Bucket<'_>,
    rewind: &Rewind,
    batch: &[KeyStates],
    step: &mut Step,
) -> Result<(), RewindError> {
    if !rewind.is_dry_run && !batch.iter().all(KeyStates::is_untouched) {
        bucket.check_versioning().await?;
    }
    let outcomes = batch
        .iter()
        .map(|key_states| rewind_key(bucket, rewind, key_states, &step.position));
    let outcomes = join_all(outcomes).await;
    let mut unused_upload = step.position.upload.take();
    for (key_states, outcome) in batch.iter().zip(outcomes) {
        let key = key_states.key.clone();
        if matches!(
            outcome,
            Ok(Outcome::Unfinished(_) | Outcome::Changed(Action::Restore { .. }))
        ) {
            unused_upload.take_if(|upload| restore::continues(upload, key_states));
        }
        match outcome {
            Ok(Outcome::Unchanged) => step.record(key, None),
            Ok(Outcome::Changed(action)) => step.record(key, Some(action)),
            Ok(Outcome::Unfinished(upload)) => step.position.upload = Some(upload),
            Err(mut error) if error.status.is_server_error() => {
                error.message = format!("{key:?}: {}", error.message);
                return Err(error);
            }
            Err(error) => step.record(
                key,
                Some(Action::Skip {
                    reason: error.message,
                }),
            ),
        }
    }
    if let Some(upload) = unused_upload {
        restore::abort(bucket, &upload).await;
    }
    Ok(())
}

async fn rewind_key(
    bucket: &Bucket<'_>,
    rewind: &Rewind,
    key_states: &KeyStates,
    position: &Position,
) -> Result<Outcome, RewindError> {
    if key_states.is_untouched() {
        return Ok(Outcome::Unchanged);
    }
    let is_overtaken = key_states.changed_ms / 1000 > position.started_ms / 1000;
    let Some(earlier) = &key_states.earlier else {
        if rewind.keeps_new {
            return Ok(Outcome::Unchanged);
        }
        if !rewind.is_dry_run {
            if is_overtaken {
                return Err(RewindError::overtaken());
            }
            let deletion = bucket.object(&key_states.key).delete();
            bucket
                .send(deletion.only_if(key_states.unchanged()))
                .await?;
        }
        return Ok(Outcome::Changed(Action::Delete));
    };
    let source = Description::read(bucket, earlier).await?;
    if source.is_current(bucket, key_states).await? {
        return Ok(Outcome::Unchanged);
    }
    if rewind.is_dry_run {
        source.check_readable(bucket).await?;
    } else if is_overtaken {
        return Err(RewindError::overtaken());
    } else {
        let unfinished = position.upload.as_ref();
        if let Some(upload) =
            restore::copy(bucket, key_states, &source, unfinished, BATCH_LEN_MAX).await?
        {
            return Ok(Outcome::Unfinished(upload));
        }
    }
    Ok(Outcome::Changed(Action::Restore {
        version: earlier.id.clone(),
        modified_ms: key_states::modified_ms(earlier)?,
        bytes: earlier.len.unwrap_or_default(),
    }))
}
