//! Quotas of owners, which span the buckets of an account or a standalone user.
//!
//! These buckets lie in several data groups, and no command can read two groups. So the root group has a
//! [`QuotaLedger`] that reserves a part of the quota for each group, and each group has a [`Share`], with which it
//! refuses writes beyond its *allowance*. Three rules keep the sum within the quota:
//!
//! 1. An allowance is never larger than the group's reservation in the ledger of the same revision.
//! 2. Within one revision, an allowance only shrinks. An older revision has no effect.
//! 3. A reservation is lowered only to a usage that was read after the allowance was set to zero, at the
//!    revision that the new ledger replaces.
//!
//! Every step can therefore be repeated, delayed or abandoned.

use std::collections::BTreeMap;

use super::data::Counters;
use crate::account::CanonicalId;
use crate::id::{BucketId, Epoch, GroupId};
use crate::settings::Quota;

/// Amounts that a quota limits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// Total length of all versions and of the parts in open uploads.
    pub bytes: u64,
    /// Number of current objects.
    pub objects: u64,
}

/// Quota of an owner, and its division among the data groups. It outlives the quota and the owner, so that a
/// revision is never used twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuotaLedger {
    /// Stored account, or the cluster's root user.
    pub owner: CanonicalId,
    /// Counter that grows by 1 with each change; 0 if the owner never had a quota.
    pub revision: Epoch,
    /// Limits on all buckets of the owner together.
    pub quota: Quota,
    /// Whether the buckets have not been counted since the limits changed. If so, `reserved` may be too low.
    pub needs_count: bool,
    /// Upper bound of the usage in each group that ever had an allowance.
    pub reserved: BTreeMap<GroupId, Usage>,
}

/// Usage and allowance of an owner in one data group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Share {
    /// Revision of the ledger from which `allowance` comes.
    pub revision: Epoch,
    /// Usage up to which the group accepts writes.
    pub allowance: Usage,
    /// Sum over the buckets that count toward the owner's quota.
    pub usage: Usage,
    /// Sum of all decreases of `usage`, which wraps around. Two readings give a lower bound of the usage for
    /// the whole time between them.
    pub freed: Usage,
}

/// Change of a [`Share`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowanceChange {
    /// Owner of the share.
    pub owner: CanonicalId,
    /// Revision of the ledger that the sender has read.
    pub revision: Epoch,
    /// New allowance. If the share has this revision already, it keeps any lower amount.
    pub allowance: Usage,
    /// At most 1,000 buckets that count toward the share from now on. Missing buckets are skipped.
    pub buckets: Vec<BucketId>,
}

/// Quotas of all owners that have one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnerQuotas {
    /// Counter that starts at 1 and grows with each change of a quota.
    pub epoch: Epoch,
    /// Quotas with at least one limit.
    pub quotas: BTreeMap<CanonicalId, Quota>,
}

impl Usage {
    /// No bytes and no objects.
    pub const ZERO: Self = Self {
        bytes: 0,
        objects: 0,
    };

    /// Returns the largest usage that a quota allows.
    pub fn limit_of(quota: Quota) -> Self {
        Self {
            bytes: quota.bytes.unwrap_or(u64::MAX),
            objects: quota.objects.unwrap_or(u64::MAX),
        }
    }

    /// Applies `operation` to the bytes of both values, and to their objects.
    #[must_use]
    pub fn combine(self, other: Self, operation: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            bytes: operation(self.bytes, other.bytes),
            objects: operation(self.objects, other.objects),
        }
    }

    /// Adds `other`, and saturates.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }

    /// Subtracts `other`, and stops at zero.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_sub)
    }

    /// Whether each amount that `growth` raises stays within `limit`.
    pub fn can_grow(self, growth: Self, limit: Self) -> bool {
        growth.minus(limit.minus(self)) == Self::ZERO
    }
}

impl From<Counters> for Usage {
    fn from(counters: Counters) -> Self {
        Self {
            bytes: counters.stored_bytes(),
            objects: counters.objects,
        }
    }
}

impl std::iter::Sum for Usage {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        amounts.fold(Self::ZERO, Self::plus)
    }
}

impl QuotaLedger {
    /// Creates the ledger of an owner that never had a quota.
    pub fn new(owner: CanonicalId) -> Self {
        Self {
            owner,
            revision: Epoch::new(0),
            quota: Quota::default(),
            needs_count: false,
            reserved: BTreeMap::new(),
        }
    }

    /// Returns the revision of the ledger that replaces this ledger.
    pub fn next_revision(&self) -> Epoch {
        Epoch::new(self.revision.get().saturating_add(1))
    }

    /// Replaces the quota, and notes whether the buckets must be counted for it.
    pub fn set_quota(&mut self, quota: Quota) {
        let is_changed = (quota.bytes, quota.objects) != (self.quota.bytes, self.quota.objects);
        self.needs_count = quota.limits_usage() && (self.needs_count || is_changed);
        self.quota = quota;
    }
}

impl Default for Share {
    /// Returns the share of a group that has never had an allowance.
    fn default() -> Self {
        Self {
            revision: Epoch::new(0),
            allowance: Usage::ZERO,
            usage: Usage::ZERO,
            freed: Usage::ZERO,
        }
    }
}
