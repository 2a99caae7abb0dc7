//! Rows of identity records, and of the recent changes of accounts.

use cairn_schema::field::Field;
use cairn_schema::{DecodeError, proto};
use cairn_types::account::CanonicalId;
use cairn_types::id::Epoch;
use cairn_types::namespace::identity::RecordChange;

use super::Record;

/// Counters of all identity records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct IdentityTotalsRow {
    /// Revision of the latest write.
    pub(crate) revision: u64,
    /// Revision up to which deletions may be missing from the changes.
    pub(crate) forgotten_through: u64,
    /// Sum of `RecordChange::stored_len` over all records.
    pub(crate) total_len: u64,
    /// Number of records that were ever deleted.
    pub(crate) deletion_count: u64,
}

impl Record for IdentityTotalsRow {
    const KIND: &'static str = "IdentityTotalsRecord";
    type Message = proto::IdentityTotalsRecord;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            revision: self.revision,
            forgotten_through: self.forgotten_through,
            total_len: self.total_len,
            deletion_count: self.deletion_count,
        }
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        Ok(Self {
            revision: message.revision,
            forgotten_through: message.forgotten_through,
            total_len: message.total_len,
            deletion_count: message.deletion_count,
        })
    }
}

/// Reference to a row of the table of changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RevisionRow(pub(crate) Epoch);

impl Record for RevisionRow {
    const KIND: &'static str = "RevisionRecord";
    type Message = proto::RevisionRecord;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            revision: self.0.get(),
        }
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        Ok(Self(Epoch::new(message.revision)))
    }
}

impl Record for RecordChange {
    const KIND: &'static str = "RecordChange";
    type Message = proto::RecordChange;

    fn to_message(&self) -> Self::Message {
        self.into()
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        message.try_into()
    }
}

/// Account whose change gave the accounts an epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AccountChangeRow {
    pub(crate) epoch: Epoch,
    pub(crate) account: CanonicalId,
}

impl Record for AccountChangeRow {
    const KIND: &'static str = "AccountChangeRecord";
    type Message = proto::AccountChangeRecord;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            epoch: self.epoch.get(),
            account: self.account.to_string(),
        }
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        Ok(Self {
            epoch: Epoch::new(message.epoch),
            account: Field::new(Self::KIND, "account").canonical_id(&message.account)?,
        })
    }
}
