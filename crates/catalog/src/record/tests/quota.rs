//! Golden rows of the quotas of owners.

use std::num::NonZeroU32;

use cairn_types::account::CanonicalId;
use cairn_types::id::{Epoch, GroupId};
use cairn_types::namespace::quota::{QuotaLedger, Share, Usage};
use cairn_types::settings::Quota;

use super::Golden;
use crate::key;
use crate::record::quota::QuotasRow;

pub(super) fn rows(golden: &mut Golden) {
    let revision = Epoch::new(3);
    let usage = |bytes, objects| Usage { bytes, objects };
    golden.row("owner-quotas", &key::quota::quotas(), &QuotasRow(revision));
    let ledger = QuotaLedger {
        owner: CanonicalId::parse("owner").unwrap(),
        revision,
        quota: Quota {
            bytes: Some(900),
            objects: Some(8),
            requests_per_second: NonZeroU32::new(70),
            bytes_per_second: None,
        },
        needs_count: true,
        reserved: [(GroupId::new(4), usage(600, 5))].into(),
    };
    golden.row("ledger", &key::quota::ledger("owner"), &ledger);
    let share = Share {
        revision,
        allowance: usage(600, 5),
        usage: usage(400, 2),
        freed: usage(100, 1),
    };
    golden.row("share", &key::quota::share("owner"), &share);
}
