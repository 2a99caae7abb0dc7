//! Transactions on identity records.

use bytes::Bytes;
use cairn_types::account::Account;
use cairn_types::id::Epoch;
use cairn_types::namespace::identity::{IdentityTransaction, RecordKey};
use cairn_types::namespace::{AccountMutation, RootMutation};
use cairn_types::time::Timestamp;

use super::account;

pub(super) fn fixtures() -> [(&'static str, RootMutation); 2] {
    let key = |name: &str| RecordKey {
        owner: account(),
        name: name.into(),
    };
    let account = Account {
        id: account(),
        tenant: String::new(),
        display_name: "research".to_owned(),
        email: None,
        created: Timestamp::from_millis(0),
        is_suspended: false,
        is_account_root: true,
    };
    let transaction = IdentityTransaction {
        conditions: vec![(key("old"), Epoch::new(5)), (key("new"), Epoch::new(0))],
        accounts_epoch: Some(Epoch::new(3)),
        accounts: vec![AccountMutation::Put {
            account,
            is_new: true,
        }],
        writes: vec![
            (key("old"), None),
            (key("new"), Some("value".into())),
            (key("empty"), Some(Bytes::new())),
        ],
    };
    let empty = IdentityTransaction::default();
    [
        ("identity", RootMutation::Identity(transaction)),
        ("identity_empty", RootMutation::Identity(empty)),
    ]
}
