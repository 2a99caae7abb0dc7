//! Identity records: users, groups, roles, policies and the like, as the root group stores them.
//!
//! The root group does not look into a record. It applies transactions, and numbers them, so that a process
//! can keep a copy of all records and fetch only what has changed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::account::AccountMutation;
use crate::account::{AccountEntry, CanonicalId};
use crate::id::Epoch;

/// Maximum length of a record's name in bytes.
pub const NAME_LEN_MAX: usize = 512;

/// Maximum length of a record's value in bytes, without its reserve.
pub const VALUE_LEN_MAX: usize = 256 * 1024;

/// Bytes beyond [`VALUE_LEN_MAX`] that the root group accepts. Gateways keep them for revocations.
pub const VALUE_RESERVE_LEN: usize = 64 * 1024;

/// Maximum number of conditions, of writes, and of account changes in a transaction.
pub const TRANSACTION_ITEMS_MAX: usize = 1_000;

/// Maximum total length of the names and values in a transaction, or in a page of changes.
pub const BATCH_BYTES_MAX: usize = 1024 * 1024;

/// Maximum total length of all names and values. There is a limit because every gateway has a copy.
pub const TOTAL_BYTES_MAX: u64 = 512 * 1024 * 1024;

/// Bytes beyond [`TOTAL_BYTES_MAX`] that the root group accepts. Gateways keep them for revocations.
pub const TOTAL_RESERVE_BYTES: u64 = 64 * 1024 * 1024;

/// Number of recent deletions of records that the root group lists.
pub const DELETIONS_KEPT: u64 = 10_000;

/// Number of recent changes of accounts that the root group lists. That many accounts of the maximum size fit
/// into one message together with a page of records.
pub const ACCOUNT_CHANGES_KEPT: u64 = 256;

/// Time for which a copy of the identities may decide requests, from the start of the call that confirmed it.
pub const LEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// Time after which other processes treat a lease as expired. It allows for clock rates that differ by 5 %.
pub const LEASE_GRACE: Duration = Duration::from_millis(2_100);

/// Key of an identity record.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordKey {
    /// Stored account that the record belongs to, or the cluster's root user. An account cannot be deleted
    /// while it has records.
    pub owner: CanonicalId,
    /// Name, unique for the owner.
    pub name: Arc<str>,
}

/// Atomic change of identity records and accounts. If a condition does not hold, it is refused with
/// `PreconditionFailed`.
///
/// Records are deleted first, then accounts are changed, then records are put. So one transaction can create
/// an account with its records, or delete both.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IdentityTransaction {
    /// Records with the revisions that they must have; 0 for a record that must not exist.
    pub conditions: Vec<(RecordKey, Epoch)>,
    /// Epoch that the accounts must have, if the transaction depends on them.
    pub accounts_epoch: Option<Epoch>,
    /// Changes of accounts and their access keys.
    pub accounts: Vec<AccountMutation>,
    /// New values of distinct records; `None` deletes a record.
    pub writes: Vec<(RecordKey, Option<Bytes>)>,
}

/// Point in the history of a cluster's identities.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IdentityVersion {
    /// Counter that grows with each change of an account or its access keys.
    pub accounts: Epoch,
    /// Revision of the latest write of a record; 0 if there was none. Each write has its own revision.
    pub records: Epoch,
}

impl Default for IdentityVersion {
    /// Returns the version of an empty copy, which precedes all versions of a cluster.
    fn default() -> Self {
        Self {
            accounts: Epoch::new(0),
            records: Epoch::new(0),
        }
    }
}

impl IdentityVersion {
    /// Whether this point has all changes of `other`.
    pub fn includes(self, other: Self) -> bool {
        self.accounts >= other.accounts && self.records >= other.records
    }
}

/// Latest value of a record, or a deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordChange {
    /// Record that was written.
    pub key: RecordKey,
    /// Revision of the write.
    pub revision: Epoch,
    /// Value; `None` if the record was deleted.
    pub value: Option<Bytes>,
}

impl RecordChange {
    /// Returns the number of bytes that count towards [`TOTAL_BYTES_MAX`]; 0 for a deletion.
    pub fn stored_len(&self) -> u64 {
        let value = self.value.as_ref();
        value.map_or(0, |value| (self.key.name.len() + value.len()) as u64)
    }
}

/// Accounts that were changed after an epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccountChanges {
    /// Current state of the accounts that exist, in the order of their ids.
    pub written: Vec<AccountEntry>,
    /// Ids of the accounts that no longer exist, in order.
    pub deleted: Vec<CanonicalId>,
}

/// Page of the records that were written after a revision.
///
/// A copy that has taken in all pages, up to one that is not truncated, equals the records at that page's
/// `version`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordChanges {
    /// State of the root group when it read the page.
    pub version: IdentityVersion,
    /// Deletions up to this revision are no longer listed. A copy that may have missed one must start over.
    pub forgotten_through: Epoch,
    /// Changes in the order of their revisions.
    pub changes: Vec<RecordChange>,
    /// Whether more changes follow this page.
    pub truncated: bool,
    /// Changes of the accounts up to `version`. `None` in a truncated page, and if not all of them are listed
    /// any more; a copy must then read all accounts.
    pub accounts: Option<AccountChanges>,
}
