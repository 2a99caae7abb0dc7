//! Brings a copy of the identities up to date, by reading only what has changed.

use std::sync::Arc;

use cairn_types::account::CanonicalId;
use cairn_types::namespace::identity::{IdentityVersion, RecordChanges};
use cairn_types::namespace::{RootQuery, RootView};

use super::IdentitySnapshot;
use crate::accounts::{self, ATTEMPTS, Identities};
use crate::meta::{MetaClient, QueryError};

/// Snapshot with its position in the history of the identities.
#[derive(Clone)]
pub(super) struct IdentityCopy<S> {
    pub(super) snapshot: Arc<S>,
    pub(super) version: IdentityVersion,
    accounts: Arc<Identities>,
}

impl<S: IdentitySnapshot> IdentityCopy<S> {
    pub(super) fn new(empty: S) -> Self {
        Self {
            snapshot: Arc::new(empty),
            version: IdentityVersion::default(),
            accounts: Arc::default(),
        }
    }

    /// Whether the cluster has no accounts, and never had a record.
    pub(super) fn is_unused(&self) -> bool {
        self.accounts.entries().is_empty() && self.version.records.get() == 0
    }

    /// Returns a copy with all changes that were committed before this call.
    pub(super) async fn updated(
        mut self,
        meta: &MetaClient,
        empty: &Self,
    ) -> Result<Self, QueryError> {
        let before = Arc::clone(&self.snapshot);
        let mut accounts = Arc::clone(&self.accounts);
        for _ in 0..ATTEMPTS {
            self.version.accounts = accounts.epoch();
            let Some(last) = self.read_records(meta).await? else {
                self = empty.clone();
                continue;
            };
            let Some(changes) = last.accounts else {
                accounts = Arc::new(accounts::fetch_pages(meta).await?);
                continue;
            };
            if last.version.accounts != self.accounts.epoch() {
                self.set_accounts(accounts.with_changes(last.version.accounts, changes));
            }
            if !Arc::ptr_eq(&before, &self.snapshot) {
                Arc::make_mut(&mut self.snapshot).set_version(self.version);
            }
            return Ok(self);
        }
        Err(accounts::keep_changing())
    }

    /// Takes in all pages of changed records, and returns the rest of the last page. Returns `None` if the
    /// copy may have missed a deletion.
    async fn read_records(
        &mut self,
        meta: &MetaClient,
    ) -> Result<Option<RecordChanges>, QueryError> {
        // An empty copy needs none of the deletions that precede its first page.
        let mut complete_through = Some(self.version.records).filter(|revision| revision.get() > 0);
        loop {
            let after = self.version;
            let view = meta
                .query_root(RootQuery::IdentityChanges { after })
                .await?;
            let RootView::IdentityChanges(mut page) = view.value else {
                return Err(QueryError::unexpected_view());
            };
            let seen = after
                .records
                .max(*complete_through.get_or_insert(page.version.records));
            if !(page.forgotten_through..=page.version.records).contains(&seen) {
                return Ok(None);
            }
            if let Some(last) = page.changes.last() {
                self.version.records = last.revision;
                Arc::make_mut(&mut self.snapshot).apply_records(std::mem::take(&mut page.changes));
            } else if page.truncated {
                return Err(QueryError::unexpected_view());
            }
            if !page.truncated {
                self.version.records = page.version.records;
                return Ok(Some(page));
            }
        }
    }

    fn set_accounts(&mut self, accounts: Identities) {
        let changed = changed_ids(&self.accounts, &accounts);
        self.version.accounts = accounts.epoch();
        self.accounts = Arc::new(accounts);
        Arc::make_mut(&mut self.snapshot).set_accounts(Arc::clone(&self.accounts), &changed);
    }
}

/// Returns the ids of the accounts that differ between two lists.
fn changed_ids(old: &Identities, new: &Identities) -> Vec<CanonicalId> {
    let before = old.entries().iter();
    let after = new.entries().iter();
    let deleted = before.filter(|entry| new.account(&entry.account.id).is_none());
    let written = after.filter(|entry| old.account(&entry.account.id) != Some(entry));
    let changed = deleted.chain(written);
    changed.map(|entry| entry.account.id.clone()).collect()
}
