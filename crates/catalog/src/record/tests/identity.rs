//! Golden rows of the identity records.

use bytes::Bytes;
use cairn_types::account::CanonicalId;
use cairn_types::id::Epoch;
use cairn_types::namespace::identity::{RecordChange, RecordKey};

use super::Golden;
use crate::key::identity;
use crate::record::identity::{AccountChangeRow, IdentityTotalsRow, RevisionRow};

pub(super) fn rows(golden: &mut Golden) {
    let totals = IdentityTotalsRow {
        revision: 9,
        forgotten_through: 2,
        total_len: 300,
        deletion_count: 4,
    };
    golden.row("identity-totals", &identity::totals(), &totals);
    let key = RecordKey {
        owner: CanonicalId::parse("123456789012").unwrap(),
        name: "user/1".into(),
    };
    let revision = Epoch::new(7);
    let row = RevisionRow(revision);
    golden.row("identity-record", &identity::record(&key), &row);
    golden.row("record-deletion", &identity::deletion(10_003), &row);
    for (name, value) in [
        ("record-value", Some("value")),
        ("record-empty", Some("")),
        ("record-deleted", None),
    ] {
        let change = RecordChange {
            key: key.clone(),
            revision,
            value: value.map(Bytes::from),
        };
        golden.row(name, &identity::change(revision), &change);
    }
    let row = AccountChangeRow {
        epoch: Epoch::new(259),
        account: key.owner,
    };
    golden.row("account-change", &identity::account_change(row.epoch), &row);
}
