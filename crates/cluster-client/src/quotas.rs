//! Client for the quotas of owners: changes them, and moves allowance to the data group that a write needs it
//! in. [`cairn_types::namespace::quota`] has the rules that make each step safe.
//!
//! No client holds a lock. Of several clients that work from the same revision of a ledger, one stores the next
//! revision. The others get `PreconditionFailed`, and start over.

mod division;
mod room;

use std::collections::BTreeMap;

use cairn_types::account::CanonicalId;
use cairn_types::id::{BucketId, Epoch, GroupId};
use cairn_types::namespace::quota::{AllowanceChange, OwnerQuotas, QuotaLedger, Share, Usage};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{
    DataMutation, DataQuery, DataView, Refusal, RootMutation, RootQuery, RootView,
};
use cairn_types::settings::Quota;
use futures::future::BoxFuture;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};

use self::room::Retries;
use crate::buckets::{Buckets, groups};
use crate::meta::{MutateError, QueryError};

/// Maximum number of buckets in one query or command.
const PAGE_LEN: u16 = 1_000;

/// Maximum number of buckets whose counters are read at the same time.
const CONCURRENCY: usize = 16;

/// Client for the quotas of owners.
#[derive(Debug, Clone)]
pub struct Quotas {
    buckets: Buckets,
}

impl Quotas {
    /// Creates a client that sends its requests through `buckets`.
    pub fn new(buckets: Buckets) -> Self {
        Self { buckets }
    }

    /// Returns the quotas of all owners; `None` if their epoch is still `known`, which is never true of 0.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub fn fetch_all(
        &self,
        known: Epoch,
    ) -> BoxFuture<'_, Result<Option<OwnerQuotas>, QueryError>> {
        Box::pin(async move {
            let query = RootQuery::OwnerQuotas { known };
            match self.buckets.meta().query_root(query).await?.value {
                RootView::OwnerQuotas(all) => Ok(all),
                _ => Err(QueryError::unexpected_view()),
            }
        })
    }

    /// Applies `edit` to the quota of an owner. Returns the quota, and whether it has changed. From then on,
    /// all buckets of the owner enforce it. A call that changes nothing still finishes an interrupted change.
    ///
    /// # Errors
    /// `AccountRefusal::NotFound` had no effect. After `Unknown`, the quota may be
    /// stored, but not enforced yet.
    pub async fn edit(
        &self,
        owner: &CanonicalId,
        edit: impl Fn(Quota) -> Quota,
    ) -> Result<(Quota, bool), MutateError> {
        let mut retries = Retries::new();
        let (quota, is_changed) = loop {
            retries.pause().await?;
            let (mut ledger, _) = self.ledger(owner).await?;
            let quota = edit(ledger.quota);
            if quota == ledger.quota {
                break (quota, false);
            }
            ledger.set_quota(quota);
            if unless_overtaken(self.store(&mut ledger).await)?.is_some() {
                break (quota, true);
            }
        };
        let counting = async {
            while unless_overtaken(self.counted_ledger(owner).await)?.is_none() {
                retries.pause().await?;
            }
            Ok((quota, is_changed))
        };
        let counted: Result<_, MutateError> = counting.await;
        counted.map_err(|error| error.after_effect(GroupId::ROOT))
    }

    /// Returns the sum over all buckets of an owner. Cost: one query per bucket.
    ///
    /// # Errors
    /// When a group does not reply.
    pub async fn usage(&self, owner: &CanonicalId) -> Result<Usage, QueryError> {
        let mut results = stream::iter(self.owned_buckets(owner).await?)
            .map(|entry| async move { self.buckets.counters(&entry).await })
            .buffer_unordered(CONCURRENCY);
        let mut sum = Usage::ZERO;
        while let Some(result) = results.next().await {
            match result {
                Ok(counters) => sum = sum.plus(counters.into()),
                Err(QueryError::Refused(Refusal::NoSuchBucket)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(sum)
    }

    /// Like `usage`, for an owner whose quota limits bytes or objects. Finishes an interrupted change of that
    /// quota. Cost: one query per data group.
    ///
    /// # Errors
    /// When a group does not reply, or another client finishes the change first.
    pub async fn charged_usage(&self, owner: &CanonicalId) -> Result<Usage, MutateError> {
        let shares = self.shares(&self.counted_ledger(owner).await?).await?;
        Ok(shares.iter().map(|share| share.usage).sum())
    }

    /// Returns the ledger of an owner. If its limits are new, first makes all buckets count toward them.
    ///
    /// Buckets that are reserved after the change of the limits count from their creation. Earlier ones may
    /// not be listed yet, so their creation is finished first.
    async fn counted_ledger(&self, owner: &CanonicalId) -> Result<QuotaLedger, MutateError> {
        let (mut ledger, creating) = self.ledger(owner).await?;
        if !ledger.needs_count {
            return Ok(ledger);
        }
        for bucket in creating {
            self.buckets.finish_transition(bucket).await?;
        }
        let mut by_group = BTreeMap::<_, Vec<_>>::new();
        for entry in self.owned_buckets(owner).await? {
            for group in groups(&entry) {
                by_group.entry(group).or_default().push(entry.bucket);
                ledger.reserved.entry(group).or_default();
            }
        }
        let pages = by_group.iter().flat_map(|(&group, buckets)| {
            let pages = buckets.chunks(PAGE_LEN.into());
            pages.map(move |page| (group, page.to_vec()))
        });
        for (group, page) in pages.collect::<Vec<_>>() {
            self.set_allowance(&ledger, group, Usage::ZERO, page)
                .await?;
        }
        self.reclaim(&mut ledger).await?;
        ledger.needs_count = false;
        self.store(&mut ledger).await?;
        Ok(ledger)
    }

    /// Withdraws all allowances, and sets each reservation of `ledger` to the usage of its group.
    async fn reclaim(&self, ledger: &mut QuotaLedger) -> Result<(), MutateError> {
        let groups = ledger.reserved.keys();
        try_join_all(
            groups.map(|&group| self.set_allowance(ledger, group, Usage::ZERO, Vec::new())),
        )
        .await?;
        let shares = self.shares(ledger).await?;
        for (reserved, share) in ledger.reserved.values_mut().zip(shares) {
            *reserved = share.usage;
        }
        Ok(())
    }

    async fn ledger(
        &self,
        owner: &CanonicalId,
    ) -> Result<(QuotaLedger, Vec<BucketId>), QueryError> {
        let query = RootQuery::Ledger(owner.clone());
        match self.buckets.meta().query_root(query).await?.value {
            RootView::Ledger { ledger, creating } => Ok((ledger, creating)),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Stores a changed ledger under its next revision.
    async fn store(&self, ledger: &mut QuotaLedger) -> Result<(), MutateError> {
        ledger.revision = ledger.next_revision();
        let put = RootMutation::PutLedger(ledger.clone());
        self.buckets.meta().mutate_root(put).await.map(drop)
    }

    async fn share(&self, owner: &CanonicalId, group: GroupId) -> Result<Share, QueryError> {
        let query = DataQuery::Share(owner.clone());
        match self.buckets.meta().query_data(group, query).await?.value {
            DataView::Share(share) => Ok(share),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Returns the shares of all groups in a ledger, in the order of the groups.
    async fn shares(&self, ledger: &QuotaLedger) -> Result<Vec<Share>, QueryError> {
        let groups = ledger.reserved.keys();
        try_join_all(groups.map(|&group| self.share(&ledger.owner, group))).await
    }

    async fn set_allowance(
        &self,
        ledger: &QuotaLedger,
        group: GroupId,
        allowance: Usage,
        buckets: Vec<BucketId>,
    ) -> Result<(), MutateError> {
        let change = DataMutation::SetAllowance(AllowanceChange {
            owner: ledger.owner.clone(),
            revision: ledger.revision,
            allowance,
            buckets,
        });
        let meta = self.buckets.meta();
        meta.mutate_data(group, change).await.map(drop)
    }

    async fn owned_buckets(&self, owner: &CanonicalId) -> Result<Vec<BucketEntry>, QueryError> {
        self.buckets.all(Some(owner.as_str())).try_collect().await
    }
}

/// Returns `None` if a step has failed because another client has stored a newer ledger.
fn unless_overtaken<T>(result: Result<T, MutateError>) -> Result<Option<T>, MutateError> {
    match result {
        Err(MutateError::Refused(Refusal::PreconditionFailed)) => Ok(None),
        result => result.map(Some),
    }
}
