//! Strategies for identity records and their changes.

use bytes::Bytes;
use cairn_types::namespace::identity::{
    AccountChanges, IdentityTransaction, IdentityVersion, RecordChange, RecordChanges, RecordKey,
};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::{Strategy, any};

use super::{account_entry, account_mutation, canonical_id, epoch, text};

pub(super) fn identity_transaction() -> impl Strategy<Value = IdentityTransaction> {
    let conditions = vec((record_key(), epoch()), 0..3);
    let accounts = vec(account_mutation(), 0..2);
    let writes = vec((record_key(), record_value()), 0..3);
    (conditions, option::of(epoch()), accounts, writes).prop_map(
        |(conditions, accounts_epoch, accounts, writes)| IdentityTransaction {
            conditions,
            accounts_epoch,
            accounts,
            writes,
        },
    )
}

pub(super) fn identity_version() -> impl Strategy<Value = IdentityVersion> {
    (epoch(), epoch()).prop_map(|(accounts, records)| IdentityVersion { accounts, records })
}

pub(super) fn record_changes() -> impl Strategy<Value = RecordChanges> {
    let change =
        (record_key(), epoch(), record_value()).prop_map(|(key, revision, value)| RecordChange {
            key,
            revision,
            value,
        });
    let accounts = (vec(account_entry(), 0..2), vec(canonical_id(), 0..2))
        .prop_map(|(written, deleted)| AccountChanges { written, deleted });
    (
        identity_version(),
        epoch(),
        vec(change, 0..3),
        any::<bool>(),
        option::of(accounts),
    )
        .prop_map(
            |(version, forgotten_through, changes, truncated, accounts)| RecordChanges {
                version,
                forgotten_through,
                changes,
                truncated,
                accounts,
            },
        )
}

fn record_key() -> impl Strategy<Value = RecordKey> {
    (canonical_id(), text().prop_map_into()).prop_map(|(owner, name)| RecordKey { owner, name })
}

fn record_value() -> impl Strategy<Value = Option<Bytes>> {
    option::of(vec(any::<u8>(), 0..4).prop_map_into())
}
