//! Quotas of owners, and request rates.

use std::num::NonZeroU32;

use cairn_types::id::{Epoch, GroupId};
use cairn_types::name::BucketName;
use cairn_types::namespace::quota::{AllowanceChange, QuotaLedger, Usage};
use cairn_types::namespace::{DataMutation, Mutation, RootMutation};
use cairn_types::settings::{InitialSettings, Quota, SettingChange};

use super::{BUCKET, account};

pub(super) fn fixtures() -> [(&'static str, Mutation); 4] {
    let bucket = BUCKET;
    let epoch = Epoch::new(3);
    let quota = Quota {
        bytes: Some(900),
        objects: Some(8),
        requests_per_second: NonZeroU32::new(70),
        bytes_per_second: None,
    };
    let allowance = Usage {
        bytes: 600,
        objects: 5,
    };
    let ledger = QuotaLedger {
        owner: account(),
        revision: epoch,
        quota,
        needs_count: true,
        reserved: [(GroupId::new(4), allowance)].into(),
    };
    let allow = DataMutation::SetAllowance(AllowanceChange {
        owner: account(),
        revision: epoch,
        allowance,
        buckets: vec![bucket],
    });
    let rate = DataMutation::ChangeSettings {
        bucket,
        epoch,
        change: SettingChange::Quota(quota),
    };
    let open = DataMutation::OpenBucket {
        bucket,
        name: BucketName::parse("counted").expect("a valid name"),
        epoch,
        initial: InitialSettings {
            quota_owner: Some(account()),
            ..InitialSettings::default()
        },
    };
    [
        (
            "put_ledger",
            Mutation::Root(RootMutation::PutLedger(ledger)),
        ),
        ("set_allowance", Mutation::Data(allow)),
        ("set_request_rate", Mutation::Data(rate)),
        ("open_counted_bucket", Mutation::Data(open)),
    ]
}
