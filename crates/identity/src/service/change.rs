//! Commit of transactions, with retries after conflicts.

use std::time::Duration;

use cairn_cluster_client::{Accounts, MutateError};
use cairn_runtime::random;
use cairn_types::account::CanonicalId;
use cairn_types::namespace::identity::{IdentityTransaction, TRANSACTION_ITEMS_MAX};
use cairn_types::namespace::{AccountRefusal, Refusal};

use super::IdentityService;
use crate::key_pair::SealingKeys;
use crate::{IdentityError, Transaction};

/// Time after which a change that keeps conflicting, or waiting for others, is given up.
const CONFLICT_TIMEOUT: Duration = Duration::from_secs(20);

/// Longest random pause after a conflict. It does not grow, so that a busy process cannot starve the others.
const PAUSE_MAX_MS: u64 = 10;

impl IdentityService {
    /// Runs `prepare` on the latest directory, and commits its transaction unless it fails. After a conflict,
    /// `prepare` runs again. On success, the change holds for the next request on every gateway.
    ///
    /// # Errors
    /// The error of `prepare`, `Contended`, `Key` or `Metadata`.
    pub async fn change<T, E: From<IdentityError>>(
        &self,
        prepare: impl FnMut(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        let result = self.change_without_barrier(prepare).await?;
        // Also if nothing was written: this may be the retry of a change whose outcome was unknown.
        self.barrier().await;
        Ok(result)
    }

    /// Like `change`, but gateways may use the previous state for two more seconds, or until `barrier` returns.
    ///
    /// # Errors
    /// See `change`.
    pub async fn change_without_barrier<T, E: From<IdentityError>>(
        &self,
        mut prepare: impl FnMut(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        let clock = self.shared.meta.clock();
        let queue = &self.shared.change_queue;
        let deadline = clock.monotonic() + CONFLICT_TIMEOUT;
        let mut sealing_keys = SealingKeys::default();
        let mut place = None;
        // In the dialect of Ceph, a policy may name a user in advance.
        let mut is_name_clean = self.config().is_ceph;
        loop {
            let directory = self.latest().await?;
            let mut transaction =
                Transaction::new(&directory, self.config(), &sealing_keys, self.now());
            let result = prepare(&mut transaction);
            if let Some(kind) = transaction.missing_key {
                drop(result);
                sealing_keys
                    .fetch(self.cluster_keys(), kind)
                    .await
                    .map_err(IdentityError::from)?;
                continue;
            }
            let result = result?;
            let is_serial = transaction.is_serial;
            let taken = transaction.taken_name.take();
            let freed = transaction.freed_name.take();
            let Some(prepared) = transaction.finish() else {
                return Ok(result);
            };
            if let Some(name) = taken.filter(|_| !is_name_clean) {
                place = None;
                self.remove_grants(&name).await?;
                is_name_clean = true;
            }
            if is_serial && place.is_none() {
                place = queue.try_lock().ok();
            }
            // Boxed, because this future is part of that of each action.
            if (!is_serial || place.is_some()) && Box::pin(self.commit(prepared)).await? {
                drop(place);
                if let Some(name) = freed
                    && let Err(error) = self.remove_grants(&name).await
                {
                    tracing::warn!(%error, "failed to remove the grants to a deleted principal");
                }
                return Ok(result);
            }
            let remaining = deadline
                .checked_sub(clock.monotonic())
                .ok_or(IdentityError::Contended)?;
            if place.is_some() {
                tokio::time::sleep(Duration::from_millis(random::u64() % PAUSE_MAX_MS)).await;
            } else {
                let locked = tokio::time::timeout(remaining, queue.lock()).await;
                place = Some(locked.map_err(|_| IdentityError::Contended)?);
            }
        }
    }

    /// Waits until all committed changes hold on every gateway, which takes at most about two seconds.
    pub async fn barrier(&self) {
        self.accounts().barrier().await;
    }

    /// Deletes all records of an owner, in several transactions and without a barrier.
    ///
    /// # Errors
    /// See `change`. Repeating the call is harmless.
    pub async fn delete_records(&self, owner: &CanonicalId) -> Result<(), IdentityError> {
        let delete_batch = |transaction: &mut Transaction<'_>| {
            let mut keys = transaction.directory().record_keys(owner);
            for key in keys.by_ref().take(TRANSACTION_ITEMS_MAX) {
                transaction.remove(key.clone());
            }
            Ok::<_, IdentityError>(keys.next().is_some())
        };
        while self.change_without_barrier(delete_batch).await? {}
        Ok(())
    }

    /// Commits a transaction. Returns `false` after a conflict, which has no effect.
    async fn commit(&self, transaction: IdentityTransaction) -> Result<bool, IdentityError> {
        match self.accounts().commit(transaction).await {
            Ok(_) => Ok(true),
            // `HasRecords` means that the account to delete has got a record since the snapshot.
            Err(MutateError::Refused(
                Refusal::PreconditionFailed | Refusal::Account(AccountRefusal::HasRecords),
            )) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    fn accounts(&self) -> Accounts {
        Accounts::new(self.shared.meta.clone())
    }
}
