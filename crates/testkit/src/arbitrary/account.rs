//! Strategies for accounts and their access keys.

use bytes::Bytes;
use cairn_types::account::{
    AccessKeyId, Account, AccountEntry, CanonicalId, EmailAddress, IdentityPage, IssuedKey,
    SealedSecret,
};
use cairn_types::namespace::{AccountMutation, AccountRefusal, ResealedKey};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::{Just, Strategy, any, prop_oneof};

use super::{epoch, timestamp};

/// Generates canonical user ids, mostly from a set of three.
pub fn canonical_id() -> impl Strategy<Value = CanonicalId> {
    prop_oneof![3 => "[a-c]", 1 => "[a-z0-9$._-]{1,128}"]
        .prop_map(|id| CanonicalId::parse(&id).expect("the patterns match valid ids"))
}

/// Generates access key ids, mostly from a set of three.
pub fn access_key_id() -> impl Strategy<Value = AccessKeyId> {
    prop_oneof![3 => "key-[a-c]", 1 => "[A-Za-z0-9._-]{3,128}"]
        .prop_map(|id| AccessKeyId::parse(&id).expect("the patterns match valid access keys"))
}

/// Generates accounts within the length limits.
pub fn account() -> impl Strategy<Value = Account> {
    let email = option::of("[ab]@[A-Za-z.]{1,10}").prop_map(|email| {
        email.map(|email| EmailAddress::parse(&email).expect("the pattern matches valid addresses"))
    });
    (
        canonical_id(),
        "[a-z]{0,8}",
        "[ -~é]{0,20}",
        email,
        timestamp(),
        any::<bool>(),
        any::<bool>(),
    )
        .prop_map(
            |(id, tenant, display_name, email, created, is_suspended, is_account_root)| Account {
                id,
                tenant,
                display_name,
                email,
                created,
                is_suspended,
                is_account_root,
            },
        )
}

fn sealed_secret() -> impl Strategy<Value = SealedSecret> {
    vec(any::<u8>(), 1..=512)
        .prop_map(|bytes| SealedSecret::new(Bytes::from(bytes)).expect("1 to 512 bytes"))
}

/// Generates access keys with a sealed secret of 1 to 512 bytes.
pub fn issued_key() -> impl Strategy<Value = IssuedKey> {
    (access_key_id(), sealed_secret(), timestamp(), any::<bool>()).prop_map(
        |(id, secret, created, is_active)| IssuedKey {
            id,
            secret,
            created,
            is_active,
        },
    )
}

/// Generates accounts with up to two access keys.
pub fn account_entry() -> impl Strategy<Value = AccountEntry> {
    (account(), vec(issued_key(), 0..3)).prop_map(|(account, keys)| AccountEntry { account, keys })
}

/// Generates pages of up to two accounts.
pub fn identity_page() -> impl Strategy<Value = IdentityPage> {
    (epoch(), vec(account_entry(), 0..3), any::<bool>()).prop_map(|(epoch, entries, truncated)| {
        IdentityPage {
            epoch,
            entries,
            truncated,
        }
    })
}

/// Generates mutations of accounts and access keys.
pub fn account_mutation() -> impl Strategy<Value = AccountMutation> {
    let resealed = (access_key_id(), sealed_secret(), sealed_secret())
        .prop_map(|(id, before, after)| ResealedKey { id, before, after });
    prop_oneof![
        (account(), any::<bool>())
            .prop_map(|(account, is_new)| AccountMutation::Put { account, is_new }),
        canonical_id().prop_map(|id| AccountMutation::Delete { id }),
        (canonical_id(), issued_key())
            .prop_map(|(account, key)| AccountMutation::PutKey { account, key }),
        access_key_id().prop_map(|id| AccountMutation::DeleteKey { id }),
        vec(resealed, 0..3).prop_map(|keys| AccountMutation::ResealKeys { keys }),
    ]
}

/// Generates refusals of every variant.
pub fn account_refusal() -> impl Strategy<Value = AccountRefusal> {
    prop_oneof![
        Just(AccountRefusal::Exists),
        Just(AccountRefusal::NotFound),
        Just(AccountRefusal::EmailTaken),
        Just(AccountRefusal::AccessKeyTaken),
        Just(AccountRefusal::OwnsBuckets),
        Just(AccountRefusal::Limit),
        Just(AccountRefusal::HasRecords),
        Just(AccountRefusal::RecordsFull),
    ]
}
