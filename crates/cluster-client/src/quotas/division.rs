//! Division of an owner's quota among the data groups.

use cairn_types::id::GroupId;
use cairn_types::namespace::quota::{QuotaLedger, Usage};

/// Returns a copy of `ledger` in which the reservation of `group` covers `usage` plus `growth`; `None` if the
/// unreserved part of the quota is too small.
///
/// A reservation that has to grow also gets one n-th of the unreserved rest, where n is the number of groups.
/// The number of changes until the quota is full is thus logarithmic in the number of writes.
pub(super) fn with_room(
    ledger: &QuotaLedger,
    group: GroupId,
    usage: Usage,
    growth: Usage,
) -> Option<QuotaLedger> {
    let mut ledger = ledger.clone();
    let own = ledger.reserved.remove(&group).unwrap_or_default();
    let available = Usage::limit_of(ledger.quota).minus(total(&ledger));
    let group_count = ledger.reserved.len() as u64 + 1;
    let reserve = |limit: Option<u64>, of: fn(Usage) -> u64| {
        if limit.is_none() || of(growth) == 0 {
            return Some(of(own));
        }
        let needed = of(usage.plus(growth));
        let rest = of(available).checked_sub(needed.max(of(own)))?;
        Some(if needed > of(own) {
            needed + rest / group_count
        } else {
            of(own)
        })
    };
    let reserved = Usage {
        bytes: reserve(ledger.quota.bytes, |usage| usage.bytes)?,
        objects: reserve(ledger.quota.objects, |usage| usage.objects)?,
    };
    ledger.reserved.insert(group, reserved);
    Some(ledger)
}

/// Returns the allowance that a ledger gives to a group. While the owner is above a limit, that is zero, because
/// the group must not use the room of deleted objects again.
pub(super) fn allowance(ledger: &QuotaLedger, group: GroupId) -> Usage {
    let own = ledger.reserved.get(&group).copied().unwrap_or_default();
    let total = total(ledger);
    let allow = |limit, own, total| match limit {
        None => u64::MAX,
        Some(limit) if total > limit => 0,
        Some(_) => own,
    };
    Usage {
        bytes: allow(ledger.quota.bytes, own.bytes, total.bytes),
        objects: allow(ledger.quota.objects, own.objects, total.objects),
    }
}

fn total(ledger: &QuotaLedger) -> Usage {
    ledger.reserved.values().copied().sum()
}
