//! Conversion of accounts and access keys.

use bytes::Bytes;
use cairn_types::account::{
    AccessKeyId, Account, AccountEntry, CanonicalId, EmailAddress, IdentityPage, IssuedKey,
    SealedSecret,
};
use cairn_types::id::Epoch;
use cairn_types::namespace::{AccountMutation, AccountRefusal, ResealedKey};
use cairn_types::time::Timestamp;

use crate::field::{DecodeError, Field, decode_all, encode_all};
use crate::proto;
use crate::proto::account_mutation::{self, Delete, DeleteKey, Kind, Put, PutKey, ResealKeys};

/// Decodes a canonical id.
///
/// # Errors
/// `text` is not a canonical id.
pub fn canonical_id(at: Field, text: &str) -> Result<CanonicalId, DecodeError> {
    CanonicalId::parse(text).map_err(|_| at.invalid("must be a canonical id"))
}

/// Decodes an access key id.
///
/// # Errors
/// `text` is not an access key id.
pub fn access_key_id(at: Field, text: &str) -> Result<AccessKeyId, DecodeError> {
    AccessKeyId::parse(text).map_err(|_| at.invalid("must be an access key id"))
}

fn sealed_secret(at: Field, bytes: Bytes) -> Result<SealedSecret, DecodeError> {
    SealedSecret::new(bytes).map_err(|_| at.invalid("must have 1 to 512 bytes"))
}

impl From<&Account> for proto::Account {
    fn from(account: &Account) -> Self {
        let email = account.email.as_ref().map(EmailAddress::as_str);
        Self {
            id: account.id.as_str().to_owned(),
            tenant: account.tenant.clone(),
            display_name: account.display_name.clone(),
            email: email.unwrap_or_default().to_owned(),
            created_ms: account.created.as_millis(),
            is_suspended: account.is_suspended,
            is_account_root: account.is_account_root,
        }
    }
}

impl TryFrom<proto::Account> for Account {
    type Error = DecodeError;

    fn try_from(message: proto::Account) -> Result<Self, DecodeError> {
        let at = |name| Field::new("Account", name);
        let email = Some(message.email).filter(|email| !email.is_empty());
        let email = email.map(|email| {
            EmailAddress::parse(&email)
                .map_err(|_| at("email").invalid("must be an e-mail address"))
        });
        Ok(Self {
            id: canonical_id(at("id"), &message.id)?,
            tenant: message.tenant,
            display_name: message.display_name,
            email: email.transpose()?,
            created: Timestamp::from_millis(message.created_ms),
            is_suspended: message.is_suspended,
            is_account_root: message.is_account_root,
        })
    }
}

impl From<&IssuedKey> for proto::IssuedKey {
    fn from(key: &IssuedKey) -> Self {
        Self {
            id: key.id.as_str().to_owned(),
            secret: Bytes::clone(key.secret.as_bytes()),
            created_ms: key.created.as_millis(),
            is_active: key.is_active,
        }
    }
}

impl TryFrom<proto::IssuedKey> for IssuedKey {
    type Error = DecodeError;

    fn try_from(message: proto::IssuedKey) -> Result<Self, DecodeError> {
        let at = |name| Field::new("IssuedKey", name);
        Ok(Self {
            id: access_key_id(at("id"), &message.id)?,
            secret: sealed_secret(at("secret"), message.secret)?,
            created: Timestamp::from_millis(message.created_ms),
            is_active: message.is_active,
        })
    }
}

impl From<&AccountEntry> for proto::AccountEntry {
    fn from(entry: &AccountEntry) -> Self {
        Self {
            account: Some((&entry.account).into()),
            keys: encode_all(&entry.keys),
        }
    }
}

impl TryFrom<proto::AccountEntry> for AccountEntry {
    type Error = DecodeError;

    fn try_from(message: proto::AccountEntry) -> Result<Self, DecodeError> {
        Ok(Self {
            account: Field::new("AccountEntry", "account").decode(message.account)?,
            keys: decode_all(message.keys)?,
        })
    }
}

impl From<&IdentityPage> for proto::IdentityPage {
    fn from(page: &IdentityPage) -> Self {
        Self {
            epoch: page.epoch.get(),
            entries: encode_all(&page.entries),
            truncated: page.truncated,
        }
    }
}

impl TryFrom<proto::IdentityPage> for IdentityPage {
    type Error = DecodeError;

    fn try_from(message: proto::IdentityPage) -> Result<Self, DecodeError> {
        Ok(Self {
            epoch: Epoch::new(message.epoch),
            entries: decode_all(message.entries)?,
            truncated: message.truncated,
        })
    }
}

impl From<&ResealedKey> for account_mutation::ResealedKey {
    fn from(key: &ResealedKey) -> Self {
        Self {
            id: key.id.as_str().to_owned(),
            before: Bytes::clone(key.before.as_bytes()),
            after: Bytes::clone(key.after.as_bytes()),
        }
    }
}

impl TryFrom<account_mutation::ResealedKey> for ResealedKey {
    type Error = DecodeError;

    fn try_from(message: account_mutation::ResealedKey) -> Result<Self, DecodeError> {
        let at = |name| Field::new("ResealedKey", name);
        Ok(Self {
            id: access_key_id(at("id"), &message.id)?,
            before: sealed_secret(at("before"), message.before)?,
            after: sealed_secret(at("after"), message.after)?,
        })
    }
}

impl From<&AccountMutation> for proto::AccountMutation {
    fn from(change: &AccountMutation) -> Self {
        let kind = match change {
            AccountMutation::Put { account, is_new } => Kind::Put(Put {
                account: Some(account.into()),
                is_new: *is_new,
            }),
            AccountMutation::Delete { id } => Kind::Delete(Delete {
                id: id.as_str().to_owned(),
            }),
            AccountMutation::PutKey { account, key } => Kind::PutKey(PutKey {
                account: account.as_str().to_owned(),
                key: Some(key.into()),
            }),
            AccountMutation::DeleteKey { id } => Kind::DeleteKey(DeleteKey {
                id: id.as_str().to_owned(),
            }),
            AccountMutation::ResealKeys { keys } => Kind::ResealKeys(ResealKeys {
                keys: encode_all(keys),
            }),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::AccountMutation> for AccountMutation {
    type Error = DecodeError;

    fn try_from(message: proto::AccountMutation) -> Result<Self, DecodeError> {
        let at = |name| Field::new("AccountMutation", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::Put(put) => Self::Put {
                account: at("put.account").decode(put.account)?,
                is_new: put.is_new,
            },
            Kind::Delete(delete) => Self::Delete {
                id: canonical_id(at("delete.id"), &delete.id)?,
            },
            Kind::PutKey(put) => Self::PutKey {
                account: canonical_id(at("put_key.account"), &put.account)?,
                key: at("put_key.key").decode(put.key)?,
            },
            Kind::DeleteKey(delete) => Self::DeleteKey {
                id: access_key_id(at("delete_key.id"), &delete.id)?,
            },
            Kind::ResealKeys(reseal) => Self::ResealKeys {
                keys: decode_all(reseal.keys)?,
            },
        })
    }
}

pub(crate) fn account_refusal_message(refusal: AccountRefusal) -> proto::AccountRefusal {
    match refusal {
        AccountRefusal::Exists => proto::AccountRefusal::Exists,
        AccountRefusal::NotFound => proto::AccountRefusal::NotFound,
        AccountRefusal::EmailTaken => proto::AccountRefusal::EmailTaken,
        AccountRefusal::AccessKeyTaken => proto::AccountRefusal::AccessKeyTaken,
        AccountRefusal::OwnsBuckets => proto::AccountRefusal::OwnsBuckets,
        AccountRefusal::Limit => proto::AccountRefusal::Limit,
        AccountRefusal::HasRecords => proto::AccountRefusal::HasRecords,
        AccountRefusal::RecordsFull => proto::AccountRefusal::RecordsFull,
    }
}

pub(crate) fn account_refusal(at: Field, number: i32) -> Result<AccountRefusal, DecodeError> {
    match at.value(number)? {
        proto::AccountRefusal::Unspecified => Err(at.unknown_value(number)),
        proto::AccountRefusal::Exists => Ok(AccountRefusal::Exists),
        proto::AccountRefusal::NotFound => Ok(AccountRefusal::NotFound),
        proto::AccountRefusal::EmailTaken => Ok(AccountRefusal::EmailTaken),
        proto::AccountRefusal::AccessKeyTaken => Ok(AccountRefusal::AccessKeyTaken),
        proto::AccountRefusal::OwnsBuckets => Ok(AccountRefusal::OwnsBuckets),
        proto::AccountRefusal::Limit => Ok(AccountRefusal::Limit),
        proto::AccountRefusal::HasRecords => Ok(AccountRefusal::HasRecords),
        proto::AccountRefusal::RecordsFull => Ok(AccountRefusal::RecordsFull),
    }
}
