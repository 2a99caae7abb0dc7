//! Strategies for the quotas of owners.

use cairn_types::id::GroupId;
use cairn_types::namespace::RootView;
use cairn_types::namespace::quota::{AllowanceChange, OwnerQuotas, QuotaLedger, Share, Usage};
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::{Strategy, any, prop_oneof};

use super::settings::quota;
use super::{bucket_id, canonical_id, epoch};

pub(super) fn usage() -> impl Strategy<Value = Usage> {
    any::<(u64, u64)>().prop_map(|(bytes, objects)| Usage { bytes, objects })
}

pub(super) fn ledger() -> impl Strategy<Value = QuotaLedger> {
    let reserved = btree_map((0..4_u16).prop_map(GroupId::new), usage(), 0..3);
    (canonical_id(), epoch(), quota(), any::<bool>(), reserved).prop_map(
        |(owner, revision, quota, needs_count, reserved)| QuotaLedger {
            owner,
            revision,
            quota,
            needs_count,
            reserved,
        },
    )
}

pub(super) fn share() -> impl Strategy<Value = Share> {
    (epoch(), usage(), usage(), usage()).prop_map(|(revision, allowance, usage, freed)| Share {
        revision,
        allowance,
        usage,
        freed,
    })
}

pub(super) fn allowance_change() -> impl Strategy<Value = AllowanceChange> {
    (canonical_id(), epoch(), usage(), vec(bucket_id(), 0..3)).prop_map(
        |(owner, revision, allowance, buckets)| AllowanceChange {
            owner,
            revision,
            allowance,
            buckets,
        },
    )
}

pub(super) fn quota_view() -> impl Strategy<Value = RootView> {
    let all = (epoch(), btree_map(canonical_id(), quota(), 0..3))
        .prop_map(|(epoch, quotas)| OwnerQuotas { epoch, quotas });
    prop_oneof![
        (ledger(), vec(bucket_id(), 0..3))
            .prop_map(|(ledger, creating)| RootView::Ledger { ledger, creating }),
        option::of(all).prop_map(RootView::OwnerQuotas),
    ]
}
