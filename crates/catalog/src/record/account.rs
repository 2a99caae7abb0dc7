//! Rows of accounts and their access keys.

use cairn_schema::DecodeError;
use cairn_schema::canonical_id;
use cairn_schema::field::Field;
use cairn_schema::proto;
use cairn_types::account::{AccountEntry, CanonicalId};
use cairn_types::id::Epoch;

use super::Record;

/// Number of accounts, and the epoch that they all share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct IdentitiesRow {
    /// Incremented by each change of an account or an access key.
    pub(crate) epoch: Epoch,
    pub(crate) account_count: u32,
}

impl Default for IdentitiesRow {
    /// Returns the values before the first account is created.
    fn default() -> Self {
        Self {
            epoch: Epoch::new(1),
            account_count: 0,
        }
    }
}

impl Record for IdentitiesRow {
    const KIND: &'static str = "IdentitiesRecord";
    type Message = proto::IdentitiesRecord;

    fn to_message(&self) -> proto::IdentitiesRecord {
        proto::IdentitiesRecord {
            epoch: self.epoch.get(),
            account_count: self.account_count,
        }
    }

    fn from_message(message: proto::IdentitiesRecord) -> Result<Self, DecodeError> {
        Ok(Self {
            epoch: Epoch::new(message.epoch),
            account_count: message.account_count,
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AccountRow(pub(crate) AccountEntry);

impl Record for AccountRow {
    const KIND: &'static str = "AccountRecord";
    type Message = proto::AccountRecord;

    fn to_message(&self) -> proto::AccountRecord {
        proto::AccountRecord {
            entry: Some((&self.0).into()),
        }
    }

    fn from_message(message: proto::AccountRecord) -> Result<Self, DecodeError> {
        Field::new(Self::KIND, "entry")
            .decode(message.entry)
            .map(Self)
    }
}

/// Account that an e-mail address or an access key belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AccountIdRow {
    pub(crate) account: CanonicalId,
}

impl Record for AccountIdRow {
    const KIND: &'static str = "AccountNameRecord";
    type Message = proto::AccountNameRecord;

    fn to_message(&self) -> proto::AccountNameRecord {
        proto::AccountNameRecord {
            account: self.account.as_str().to_owned(),
        }
    }

    fn from_message(message: proto::AccountNameRecord) -> Result<Self, DecodeError> {
        let account = canonical_id(Field::new(Self::KIND, "account"), &message.account)?;
        Ok(Self { account })
    }
}
