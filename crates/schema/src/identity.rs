//! Conversion of identity records and their changes.

use cairn_types::id::Epoch;
use cairn_types::namespace::identity::{
    AccountChanges, IdentityTransaction, IdentityVersion, RecordChange, RecordChanges, RecordKey,
};

use crate::field::{DecodeError, Field, decode_all, encode_all};
use crate::proto;
use crate::proto::identity_transaction::{Condition, Write};

impl From<&RecordKey> for proto::RecordKey {
    fn from(key: &RecordKey) -> Self {
        Self {
            owner: key.owner.to_string(),
            name: key.name.to_string(),
        }
    }
}

impl TryFrom<proto::RecordKey> for RecordKey {
    type Error = DecodeError;

    fn try_from(message: proto::RecordKey) -> Result<Self, DecodeError> {
        Ok(Self {
            owner: Field::new("RecordKey", "owner").canonical_id(&message.owner)?,
            name: message.name.into(),
        })
    }
}

impl From<&IdentityTransaction> for proto::IdentityTransaction {
    fn from(transaction: &IdentityTransaction) -> Self {
        let conditions = transaction.conditions.iter();
        let conditions = conditions.map(|(key, revision)| Condition {
            key: Some(key.into()),
            revision: revision.get(),
        });
        let writes = transaction.writes.iter().map(|(key, value)| Write {
            key: Some(key.into()),
            value: value.clone(),
        });
        Self {
            conditions: conditions.collect(),
            accounts_epoch: transaction.accounts_epoch.map(Epoch::get),
            accounts: encode_all(&transaction.accounts),
            writes: writes.collect(),
        }
    }
}

impl TryFrom<proto::IdentityTransaction> for IdentityTransaction {
    type Error = DecodeError;

    fn try_from(message: proto::IdentityTransaction) -> Result<Self, DecodeError> {
        let at = |name| Field::new("IdentityTransaction", name);
        let conditions = message.conditions.into_iter().map(|condition| {
            let key = at("conditions.key").decode(condition.key)?;
            Ok((key, Epoch::new(condition.revision)))
        });
        let writes = message.writes.into_iter();
        let writes = writes.map(|write| Ok((at("writes.key").decode(write.key)?, write.value)));
        Ok(Self {
            conditions: conditions.collect::<Result<_, DecodeError>>()?,
            accounts_epoch: message.accounts_epoch.map(Epoch::new),
            accounts: decode_all(message.accounts)?,
            writes: writes.collect::<Result<_, DecodeError>>()?,
        })
    }
}

impl From<&IdentityVersion> for proto::IdentityVersion {
    fn from(version: &IdentityVersion) -> Self {
        Self {
            accounts: version.accounts.get(),
            records: version.records.get(),
        }
    }
}

impl From<proto::IdentityVersion> for IdentityVersion {
    fn from(message: proto::IdentityVersion) -> Self {
        Self {
            accounts: Epoch::new(message.accounts),
            records: Epoch::new(message.records),
        }
    }
}

impl From<&RecordChange> for proto::RecordChange {
    fn from(change: &RecordChange) -> Self {
        Self {
            key: Some((&change.key).into()),
            revision: change.revision.get(),
            value: change.value.clone(),
        }
    }
}

impl TryFrom<proto::RecordChange> for RecordChange {
    type Error = DecodeError;

    fn try_from(message: proto::RecordChange) -> Result<Self, DecodeError> {
        Ok(Self {
            key: Field::new("RecordChange", "key").decode(message.key)?,
            revision: Epoch::new(message.revision),
            value: message.value,
        })
    }
}

impl From<&AccountChanges> for proto::AccountChanges {
    fn from(changes: &AccountChanges) -> Self {
        Self {
            written: encode_all(&changes.written),
            deleted: changes.deleted.iter().map(ToString::to_string).collect(),
        }
    }
}

impl TryFrom<proto::AccountChanges> for AccountChanges {
    type Error = DecodeError;

    fn try_from(message: proto::AccountChanges) -> Result<Self, DecodeError> {
        let at = Field::new("AccountChanges", "deleted");
        let deleted = message.deleted.iter().map(|id| at.canonical_id(id));
        Ok(Self {
            written: decode_all(message.written)?,
            deleted: deleted.collect::<Result<_, _>>()?,
        })
    }
}

impl From<&RecordChanges> for proto::RecordChanges {
    fn from(page: &RecordChanges) -> Self {
        Self {
            version: Some((&page.version).into()),
            forgotten_through: page.forgotten_through.get(),
            changes: encode_all(&page.changes),
            truncated: page.truncated,
            accounts: page.accounts.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<proto::RecordChanges> for RecordChanges {
    type Error = DecodeError;

    fn try_from(message: proto::RecordChanges) -> Result<Self, DecodeError> {
        let version = Field::new("RecordChanges", "version").required(message.version)?;
        Ok(Self {
            version: version.into(),
            forgotten_through: Epoch::new(message.forgotten_through),
            changes: decode_all(message.changes)?,
            truncated: message.truncated,
            accounts: message.accounts.map(TryInto::try_into).transpose()?,
        })
    }
}
