//! Recording of the last uses of access keys and roles, in the background. A gateway that stops loses the
//! uses that it has not stored yet.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_runtime::jobs::{DiskNeed, Interval, Job, JobResult, NoGroups, Outcome};
use cairn_runtime::{Mutex, millis};
use tokio::sync::Notify;

use super::{IdentityService, Signer};
use crate::record::LastUses;
use crate::{IdentityError, LastUse, Role, Transaction, User};

/// Minimum time between two stored uses of one key or role.
const USE_INTERVAL: Duration = Duration::from_mins(15);

/// Interval at which the requests of one signer are compared with the stored use.
const SAMPLE_INTERVAL: Duration = Duration::from_mins(1);

/// Time for which uses are collected before they are stored.
const BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Longest wait for a use, which ends the wait at once.
const IDLE_INTERVAL: Duration = Duration::from_hours(1);

/// Pause after a failure to store uses.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of users and roles per transaction.
const BATCH: usize = 100;

/// Maximum number of users and roles with uses that are not stored yet.
const PENDING_MAX: usize = 20_000;

/// Uses that are not stored yet, by the id of the user or role.
#[derive(Default)]
pub(super) struct PendingUses {
    by_holder: Mutex<BTreeMap<String, LastUses>>,
    added: Notify,
}

impl PendingUses {
    fn add(&self, holder_id: &str, uses: impl IntoIterator<Item = (String, LastUse)>) {
        let mut pending = self.by_holder.lock();
        if pending.len() < PENDING_MAX {
            pending
                .entry(holder_id.to_owned())
                .or_default()
                .by_id
                .extend(uses);
        }
        self.added.notify_one();
    }

    fn take_batch(&self) -> Option<Vec<(String, LastUses)>> {
        let mut pending = self.by_holder.lock();
        let batch: Vec<_> = std::iter::from_fn(|| pending.pop_first())
            .take(BATCH)
            .collect();
        (!batch.is_empty()).then_some(batch)
    }
}

impl IdentityService {
    /// Notes a request with a verified signature as a use of its stored access key, or of its session's role.
    /// Does not wait.
    pub fn record_use(&self, signer: &Signer, service: &str) {
        let Some((holder_id, id)) = used_ids(signer) else {
            return;
        };
        let time_ms = self.now().as_millis();
        if time_ms < signer.next_use_ms.load(Ordering::Relaxed) {
            return;
        }
        signer
            .next_use_ms
            .store(time_ms + millis(SAMPLE_INTERVAL), Ordering::Relaxed);
        if is_due(self.last_known().last_use(holder_id, id), time_ms) {
            let service = service.to_owned();
            self.shared
                .pending_uses
                .add(holder_id, [(id.to_owned(), LastUse { time_ms, service })]);
        }
    }

    pub(super) async fn store_uses_forever(self) {
        let job = Job::new(
            "store last uses",
            Interval::Pause(IDLE_INTERVAL),
            NoGroups,
            DiskNeed::None,
        );
        job.repeat_or_wake(
            (self, BATCH_INTERVAL),
            |(service, pause)| {
                Box::pin(async move {
                    service.shared.pending_uses.added.notified().await;
                    tokio::time::sleep(*pause).await;
                })
            },
            |(service, pause), _| {
                Box::pin(async move {
                    let result = service.store_uses().await;
                    // Each further use would end a backoff of the runner.
                    *pause = if result.is_ok() {
                        BATCH_INTERVAL
                    } else {
                        RETRY_INTERVAL
                    };
                    result
                })
            },
        )
        .await;
    }

    async fn store_uses(&self) -> JobResult {
        let pending = &self.shared.pending_uses;
        if pending.by_holder.lock().is_empty() {
            return Ok(Outcome::StandBy);
        }
        while let Some(batch) = pending.take_batch() {
            let stored = self.change_without_barrier(|transaction| {
                batch
                    .iter()
                    .try_for_each(|(holder_id, uses)| merge(transaction, holder_id, uses))
            });
            if let Err(error) = stored.await {
                for (holder_id, uses) in batch {
                    pending.add(&holder_id, uses.by_id);
                }

                return Err(error.into());
            }
        }
        Ok(Outcome::Done)
    }
}

/// Returns the id of the user and its access key id, or twice the id of the role.
fn used_ids(signer: &Signer) -> Option<(&str, &str)> {
    let provenance = signer.basis.provenance();
    if signer.session().is_some() {
        return provenance.roles.last().map(|id| (id.as_str(), id.as_str()));
    }
    Some((signer.user_id()?, &provenance.key.as_ref()?.access_key))
}

fn is_due(stored: Option<&LastUse>, time_ms: u64) -> bool {
    stored.is_none_or(|stored| time_ms.saturating_sub(stored.time_ms) >= millis(USE_INTERVAL))
}

/// Adds new uses to those of a user or role, unless it was deleted or another gateway was first.
fn merge(
    transaction: &mut Transaction<'_>,
    holder_id: &str,
    new: &LastUses,
) -> Result<(), IdentityError> {
    let directory = transaction.directory();
    let stored = directory
        .last_uses
        .get(holder_id)
        .cloned()
        .unwrap_or_default();
    let mut uses = stored.clone();
    for (id, used) in &new.by_id {
        if is_due(stored.by_id.get(id), used.time_ms) {
            uses.by_id.insert(id.clone(), used.clone());
        }
    }
    if uses == stored {
        return Ok(());
    }
    if let Some(user) = directory.get::<User>(holder_id) {
        uses.by_id.retain(|id, _| user.key(id).is_some());
        transaction.put_last_uses(user, &uses)?;
    } else if let Some(role) = directory.get::<Role>(holder_id) {
        transaction.put_last_uses(role, &uses)?;
    }
    Ok(())
}
