//! Changes of accounts and access keys. The root group stores them.

use crate::account::{AccessKeyId, Account, CanonicalId, IssuedKey, SealedSecret};

/// Change of an account or an access key. A mutation without effect does not change [`IdentityPage::epoch`].
///
/// [`IdentityPage::epoch`]: crate::account::IdentityPage::epoch
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccountMutation {
    /// Creates or updates an account; access keys are kept. An invalid field is refused with `Malformed`,
    /// and a change of `is_account_root` with `Exists`.
    Put {
        /// New data of the account. `created` is ignored.
        account: Account,
        /// Whether to refuse the mutation with `Exists` if the account exists.
        is_new: bool,
    },
    /// Deletes an account and its keys. Refused with `OwnsBuckets` if the account owns a bucket, and with
    /// `HasRecords` if it has identity records. No effect if the account does not exist.
    Delete {
        /// Account to delete.
        id: CanonicalId,
    },
    /// Adds or updates an access key. Refused with `AccessKeyTaken` if the key belongs to another account.
    PutKey {
        /// Account that the key belongs to.
        account: CanonicalId,
        /// New data of the key. `created` is ignored.
        key: IssuedKey,
    },
    /// Deletes an access key. No effect if the key does not exist.
    DeleteKey {
        /// Access key to delete.
        id: AccessKeyId,
    },
    /// Replaces the sealed form of secrets, and changes nothing else. An access key that no longer exists, or
    /// whose stored secret differs from `before`, is skipped. Needs apply version 4.
    ResealKeys {
        /// Up to [`ResealedKey::MAX_PER_MUTATION`] replacements; more are refused with `Malformed`.
        keys: Vec<ResealedKey>,
    },
}

/// Secret of an access key, sealed under two master keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResealedKey {
    /// Access key that the secret belongs to.
    pub id: AccessKeyId,
    /// Sealed form that the sender has read. Each sealing has a random nonce, so a key that was changed, or
    /// removed and created again, never has this form.
    pub before: SealedSecret,
    /// Sealed form to store.
    pub after: SealedSecret,
}

impl ResealedKey {
    /// Maximum number of keys in one mutation. That many keys of the maximum size take 1.2 MB.
    pub const MAX_PER_MUTATION: usize = 1_000;
}

/// Reason why a change of an account or an access key is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AccountRefusal {
    /// The account exists already, or the id belongs to the root user.
    #[error("account exists already")]
    Exists,
    /// The account does not exist.
    #[error("account does not exist")]
    NotFound,
    /// The e-mail address belongs to another account.
    #[error("e-mail address belongs to another account")]
    EmailTaken,
    /// The access key belongs to another account.
    #[error("access key belongs to another account")]
    AccessKeyTaken,
    /// The account owns a bucket.
    #[error("account owns buckets: delete them first")]
    OwnsBuckets,
    /// The cluster has 10,000 accounts, or the account has 8 access keys.
    #[error("limit reached: at most 10000 accounts, and 8 access keys per account")]
    Limit,
    /// The account has identity records.
    #[error("account has IAM users, groups, roles or policies: delete them first")]
    HasRecords,
    /// The identity records would exceed their maximum total length.
    #[error("limit reached: all users, groups, roles and policies together can take 512 MiB")]
    RecordsFull,
}
