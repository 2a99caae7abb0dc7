//! Stores the ledgers of owners in the root group, and enforces their allowances in the data groups. See
//! [`cairn_types::namespace::quota`] for the protocol.

use std::cmp::Ordering;

use cairn_types::account::CanonicalId;
use cairn_types::id::Epoch;
use cairn_types::namespace::quota::{AllowanceChange, QuotaLedger, Usage};
use cairn_types::namespace::{AccountRefusal, DataReply, Refusal, RootReply};
use cairn_types::settings::Quota;

use super::context::CommandContext;
use super::{limits, topology};
use crate::error::Error;
use crate::query::quota;
use crate::record::quota::QuotasRow;
use crate::store::StoreError;
use crate::{key, record};

/// Replaces the ledger with the previous revision.
pub(super) fn put_ledger(
    context: &mut CommandContext<'_>,
    ledger: &QuotaLedger,
) -> Result<RootReply, Error> {
    let cluster = topology::cluster(context)?;
    let groups = 1..=cluster.info.data_group_count;
    if !ledger.reserved.keys().all(|id| groups.contains(&id.get())) {
        return Err(limits::malformed("a reservation is for no data group").into());
    }
    let stored = quota::ledger(context.rows(), &ledger.owner)?;
    if ledger.revision != stored.next_revision() {
        return Err(Refusal::PreconditionFailed.into());
    }
    if ledger.quota != stored.quota {
        let is_root = cluster.is_root_user(&ledger.owner);
        if !is_root && context.get(&key::root::account(&ledger.owner))?.is_none() {
            return Err(Refusal::Account(AccountRefusal::NotFound).into());
        }
        raise_epoch(context)?;
    }
    context.put(key::quota::ledger(ledger.owner.as_str()), ledger);
    Ok(RootReply::Done)
}

/// Removes the quota of an account that is deleted, so that no later account with its id inherits it.
pub(super) fn clear(
    context: &mut CommandContext<'_>,
    owner: &CanonicalId,
) -> Result<(), StoreError> {
    let mut ledger = quota::ledger(context.rows(), owner)?;
    if ledger.quota == Quota::default() {
        return Ok(());
    }
    ledger.set_quota(Quota::default());
    ledger.revision = ledger.next_revision();
    context.put(key::quota::ledger(owner.as_str()), &ledger);
    raise_epoch(context)
}

/// Changes the allowance of a share, and assigns buckets to the share. `charge` then adds their usage.
pub(super) fn set_allowance(
    context: &mut CommandContext<'_>,
    change: &AllowanceChange,
) -> Result<DataReply, Error> {
    limits::check_item_count(change.buckets.len().max(1))?;
    let mut share = quota::share(context.rows(), &change.owner)?;
    share.allowance = match change.revision.cmp(&share.revision) {
        Ordering::Less => return Err(Refusal::PreconditionFailed.into()),
        Ordering::Equal => share.allowance.combine(change.allowance, u64::min),
        Ordering::Greater => change.allowance,
    };
    share.revision = change.revision;
    context.put(key::quota::share(change.owner.as_str()), &share);
    for &bucket in &change.buckets {
        if let Some(mut range) = context.get(&key::data::range(bucket, ""))?
            && range.quota_owner.is_none()
        {
            range.quota_owner = Some(change.owner.clone());
            context.put_range(bucket, &range);
        }
    }
    Ok(DataReply::Done)
}

/// Adds the net effect of a mutation on the counters of buckets to the shares of their owners. Refuses the
/// mutation if it has raised an amount above its allowance. Reads nothing for a bucket without a share.
pub(super) fn charge(context: &mut CommandContext<'_>) -> Result<(), Error> {
    for (bucket, (owner, after)) in context.take_charges() {
        let stored = record::get(context.stored(), &key::data::range(bucket, ""))?;
        // `None` for a bucket that has just joined the share. Its contents exist already, whatever the limit.
        let before =
            stored.and_then(|range| range.quota_owner.map(|_| Usage::from(range.counters)));
        let growth = after.minus(before.unwrap_or_default());
        let freed = before.unwrap_or_default().minus(after);
        let mut share = quota::share(context.rows(), &owner)?;
        if before.is_some() && !share.usage.can_grow(growth, share.allowance) {
            return Err(Refusal::OwnerQuotaExceeded { growth }.into());
        }
        share.usage = share.usage.plus(growth).minus(freed);
        share.freed = share.freed.combine(freed, u64::wrapping_add);
        context.put(key::quota::share(owner.as_str()), &share);
    }
    Ok(())
}

fn raise_epoch(context: &mut CommandContext<'_>) -> Result<(), StoreError> {
    let QuotasRow(epoch) = context.get(&key::quota::quotas())?.unwrap_or_default();
    let raised = QuotasRow(Epoch::new(epoch.get().saturating_add(1)));
    context.put(key::quota::quotas(), &raised);
    Ok(())
}
