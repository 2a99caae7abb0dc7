//! Retry of a write that its data group has refused for lack of allowance.

use std::time::Duration;

use cairn_runtime::{Backoff, millis, random};
use cairn_types::account::CanonicalId;
use cairn_types::id::GroupId;
use cairn_types::namespace::quota::{QuotaLedger, Usage};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{DataMutation, DataReply, Refusal};

use super::{Quotas, division, unless_overtaken};
use crate::buckets::Buckets;
use crate::meta::{Indexed, MutateError, QueryError};

/// Maximum number of attempts while other clients keep changing a ledger. Their pauses take about ten seconds.
const ATTEMPTS: u32 = 48;

/// Upper limits of the random pauses between attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(8), Duration::from_millis(500));

/// Random, growing pauses, without which writers could take the last room from each other forever.
pub(super) struct Retries {
    backoff: Backoff,
    attempts: u32,
}

/// Result of a search for room.
#[derive(PartialEq, Eq)]
enum Room {
    /// The group had enough allowance for a moment. Other writers may have taken it since.
    Granted,
    /// The quota had no room at some time during the search.
    Exhausted,
    /// Other writers have used the room before it was reclaimed.
    Contended,
}

impl Retries {
    pub(super) const fn new() -> Self {
        Self {
            backoff: BACKOFF,
            attempts: 0,
        }
    }

    /// Waits before each attempt except the first. Fails if no attempt is left.
    pub(super) async fn pause(&mut self) -> Result<(), MutateError> {
        if self.attempts == ATTEMPTS {
            return Err(unavailable(&"other clients keep changing its division"));
        }
        if self.attempts > 0 {
            let limit_ms = millis(self.backoff.next_delay());
            tokio::time::sleep(Duration::from_millis(random::u64() % limit_ms)).await;
        }
        self.attempts += 1;
        Ok(())
    }
}

impl Buckets {
    /// Applies a mutation that may add to the contents of a bucket, under the settings guard. Fails with
    /// `OwnerQuotaExceeded` only if the owner's whole quota has no room, not just the allowance of `group`.
    pub(crate) async fn mutate_within_quota(
        &self,
        bucket: &BucketEntry,
        group: GroupId,
        mutation: impl Fn() -> DataMutation,
    ) -> Result<Indexed<DataReply>, MutateError> {
        let meta = self.guarded_meta();
        let mut retries = Retries::new();
        let mut too_large = None;
        loop {
            // The mutation is repeated even if there was no room, because it may need less by now: another
            // request may have created the object that it overwrites.
            let growth = match meta.mutate_data(group, mutation()).await {
                Err(MutateError::Refused(Refusal::OwnerQuotaExceeded { growth }))
                    if too_large != Some(growth) =>
                {
                    growth
                }
                result => return result,
            };
            // Boxed, so that the search does not enlarge the future of every write.
            let search = Box::pin(async {
                let owner =
                    CanonicalId::parse(&bucket.owner).map_err(|error| unavailable(&error))?;
                retries.pause().await?;
                let room = Quotas::new(self.clone())
                    .find_room(&owner, group, growth)
                    .await;
                unless_overtaken(room).map_err(|error| unavailable(&error))
            });
            too_large = (search.await? == Some(Room::Exhausted)).then_some(growth);
        }
    }
}

impl Quotas {
    /// Raises the allowance of a group from the unreserved part of the quota, or else from the unused
    /// allowances of all groups.
    async fn find_room(
        &self,
        owner: &CanonicalId,
        group: GroupId,
        growth: Usage,
    ) -> Result<Room, MutateError> {
        let mut ledger = self.counted_ledger(owner).await?;
        let share = self.share(owner, group).await?;
        if share.usage.can_grow(growth, share.allowance) {
            return Ok(Room::Granted);
        }
        if let Some(mut divided) = division::with_room(&ledger, group, share.usage, growth) {
            // Only a newer revision can raise an allowance.
            if divided != ledger || share.revision >= ledger.revision {
                self.store(&mut divided).await?;
            }
            return self.grant(&divided, group).await;
        }
        if self.is_exhausted(&ledger, growth).await? {
            return Ok(Room::Exhausted);
        }
        self.reclaim(&mut ledger).await?;
        let usage = ledger.reserved.get(&group).copied().unwrap_or_default();
        let Some(mut divided) = division::with_room(&ledger, group, usage, growth) else {
            return Ok(Room::Contended);
        };
        self.store(&mut divided).await?;
        self.grant(&divided, group).await
    }

    async fn grant(&self, stored: &QuotaLedger, group: GroupId) -> Result<Room, MutateError> {
        let allowance = division::allowance(stored, group);
        self.set_allowance(stored, group, allowance, Vec::new())
            .await?;
        Ok(Room::Granted)
    }

    /// Whether the usage of all groups has, at one moment, left no room for `growth`.
    ///
    /// The groups are read at different times, so their sum may include both a deleted object and the object
    /// that took its room. A second reading shows how much was freed meanwhile.
    async fn is_exhausted(&self, ledger: &QuotaLedger, growth: Usage) -> Result<bool, QueryError> {
        let first = self.shares(ledger).await?;
        let second = self.shares(ledger).await?;
        let lower_bounds = first.iter().zip(&second).map(|(first, second)| {
            let freed = second.freed.combine(first.freed, u64::wrapping_sub);
            first.usage.minus(freed)
        });
        let usage: Usage = lower_bounds.sum();
        Ok(!usage.can_grow(growth, Usage::limit_of(ledger.quota)))
    }
}

/// Creates an error that reports no effect. Whatever became of a step of the division, the write was refused.
fn unavailable(cause: &impl std::fmt::Display) -> MutateError {
    MutateError::Unavailable {
        group: GroupId::ROOT,
        reason: format!("update the quota of the owner: {cause}"),
    }
}
