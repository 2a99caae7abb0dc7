//! Client for accounts, their access keys and identity records.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arc_swap::ArcSwap;
use cairn_types::account::{
    AccessKeyId, Account, AccountEntry, CanonicalId, IdentityPage, IssuedKey,
};
use cairn_types::id::{Epoch, GroupId};
use cairn_types::namespace::identity::{AccountChanges, IdentityTransaction, IdentityVersion};
use cairn_types::namespace::{AccountMutation, RootMutation, RootQuery, RootReply, RootView};
use futures::future::BoxFuture;

use crate::meta::{MetaClient, MutateError, QueryError};

/// Epoch of an empty cache.
const NO_EPOCH: Epoch = Epoch::new(0);

/// Maximum number of accounts that one query returns.
const PAGE: u32 = 500;

/// Maximum number of attempts to read a consistent list of accounts. An attempt fails if the accounts change
/// between two pages.
pub(crate) const ATTEMPTS: usize = 8;

/// Client that reads and changes the accounts of a cluster. Clones share everything.
#[derive(Clone)]
pub struct Accounts {
    meta: MetaClient,
}

/// Immutable snapshot of all accounts and access keys.
#[derive(Debug)]
pub struct Identities {
    epoch: Epoch,
    entries: Vec<AccountEntry>,
    /// Index of each account in `entries`.
    by_id: HashMap<CanonicalId, usize>,
    /// Location of each access key: the index of its account in `entries`, and its index among that account's
    /// keys.
    by_key: HashMap<AccessKeyId, (usize, usize)>,
}

impl Default for Identities {
    fn default() -> Self {
        Self::new(NO_EPOCH, Vec::new())
    }
}

impl Identities {
    /// Creates a snapshot from accounts that are sorted by id.
    pub fn new(epoch: Epoch, entries: Vec<AccountEntry>) -> Self {
        let mut by_id = HashMap::with_capacity(entries.len());
        let mut by_key = HashMap::with_capacity(entries.len());
        for (at, entry) in entries.iter().enumerate() {
            by_id.insert(entry.account.id.clone(), at);
            for (key_at, key) in entry.keys.iter().enumerate() {
                by_key.insert(key.id.clone(), (at, key_at));
            }
        }
        Self {
            epoch,
            entries,
            by_id,
            by_key,
        }
    }

    /// Returns the accounts after `changes`, which lead to `epoch`.
    pub(crate) fn with_changes(&self, epoch: Epoch, changes: AccountChanges) -> Self {
        let written = changes.written.iter().map(|entry| &entry.account.id);
        let outdated: HashSet<_> = written.chain(&changes.deleted).collect();
        let mut entries = self.entries.clone();
        entries.retain(|entry| !outdated.contains(&entry.account.id));
        entries.extend(changes.written);
        entries.sort_by(|left, right| left.account.id.cmp(&right.account.id));
        Self::new(epoch, entries)
    }

    /// Returns the epoch of the snapshot. Every change of an account or key increases it.
    pub const fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Returns all accounts with their keys, sorted by id.
    pub fn entries(&self) -> &[AccountEntry] {
        &self.entries
    }

    /// Returns the account with this id and its keys.
    pub fn account(&self, id: &CanonicalId) -> Option<&AccountEntry> {
        self.entries.get(*self.by_id.get(id)?)
    }

    /// Returns the access key with this id and the account that owns it.
    pub fn key(&self, id: &AccessKeyId) -> Option<(&Account, &IssuedKey)> {
        let (at, key_at) = self.by_key.get(id)?;
        let entry = self.entries.get(*at)?;
        Some((&entry.account, entry.keys.get(*key_at)?))
    }
}

impl Accounts {
    /// Creates a client that sends its requests through `meta`.
    pub fn new(meta: MetaClient) -> Self {
        Self { meta }
    }

    /// Fetches all accounts, using linearizable queries.
    ///
    /// # Errors
    /// When no node replies, or the accounts keep changing.
    pub fn fetch(&self) -> BoxFuture<'_, Result<Identities, QueryError>> {
        Box::pin(async move {
            let fetched = fetch_newer(&self.meta, NO_EPOCH).await?;
            fetched.ok_or_else(QueryError::unexpected_view)
        })
    }

    /// Changes an account or access key.
    ///
    /// # Errors
    /// `Refused` with `Refusal::Account`; see also `MetaClient::mutate`.
    pub async fn change(&self, change: AccountMutation) -> Result<(), MutateError> {
        let change = RootMutation::Account(change);
        self.meta.mutate_root(change).await.map(drop)
    }

    /// Applies a transaction, and returns the version after it. Gateways may lack the change until a `barrier`.
    ///
    /// # Errors
    /// `Refused` with `PreconditionFailed` or `Account`; see also `MetaClient::mutate`.
    pub async fn commit(
        &self,
        transaction: IdentityTransaction,
    ) -> Result<IdentityVersion, MutateError> {
        let mutation = RootMutation::Identity(transaction);
        match self.meta.mutate_root(mutation).await? {
            RootReply::Identity(version) => Ok(version),
            _ => Err(MutateError::unexpected_reply(GroupId::ROOT)),
        }
    }

    /// Waits until every gateway decides new requests with all changes that were committed before this call.
    /// That takes a few round trips, or up to 2.1 s if a gateway or the root group does not respond, or the
    /// group has a new leader.
    ///
    pub fn barrier(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.meta.identity_barrier().await;
        })
    }
}

/// Cache of all accounts and access keys, for background work. It has no lease, so requests are decided by an
/// `IdentityFollower` instead. Clones share the cache.
#[derive(Clone)]
pub struct IdentityCache {
    meta: MetaClient,
    known: Arc<ArcSwap<Identities>>,
}

impl IdentityCache {
    /// Creates an empty cache.
    pub fn new(meta: MetaClient) -> Self {
        Self {
            meta,
            known: Arc::default(),
        }
    }

    /// Returns the result of the last successful refresh. Does not wait.
    pub fn last_known(&self) -> Arc<Identities> {
        self.known.load_full()
    }

    /// Returns the current accounts, and fetches them only if they have changed. Cancel safe.
    ///
    /// # Errors
    /// See `Accounts::fetch`.
    pub async fn refresh(&self) -> Result<Arc<Identities>, QueryError> {
        let known = self.last_known();
        let fetched = fetch_newer(&self.meta, known.epoch()).await?;
        let current = fetched.map_or(known, Arc::new);
        self.known.store(Arc::clone(&current));
        Ok(current)
    }
}

impl std::fmt::Debug for IdentityCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "identities at {:?}", self.last_known().epoch())
    }
}

/// Reads all accounts page by page, and starts over if their epoch changes in between. Returns `None` if
/// `known` is still the newest epoch.
pub(crate) async fn fetch_newer(
    meta: &MetaClient,
    known: Epoch,
) -> Result<Option<Identities>, QueryError> {
    for _ in 0..ATTEMPTS {
        let Some(first) = query_page(meta, known, None).await? else {
            return Ok(None);
        };
        let (accounts, last_epoch) = fetch_rest(meta, first).await?;
        if accounts.epoch == last_epoch {
            return Ok(Some(accounts));
        }
    }
    Err(keep_changing())
}

/// Reads all accounts once. The result has the epoch of the first page, and may include some later changes.
pub(crate) async fn fetch_pages(meta: &MetaClient) -> Result<Identities, QueryError> {
    let first = query_page(meta, NO_EPOCH, None).await?;
    let first = first.ok_or_else(QueryError::unexpected_view)?;
    Ok(fetch_rest(meta, first).await?.0)
}

/// Returns the accounts of `page` and of all further pages, and the epoch of the last page.
async fn fetch_rest(
    meta: &MetaClient,
    mut page: IdentityPage,
) -> Result<(Identities, Epoch), QueryError> {
    let epoch = page.epoch;
    let mut entries = page.entries;
    while page.truncated {
        let after = entries.last().map(|entry| entry.account.id.clone());
        let next = query_page(meta, NO_EPOCH, after).await?;
        page = next.ok_or_else(QueryError::unexpected_view)?;
        entries.extend(page.entries);
    }
    Ok((Identities::new(epoch, entries), page.epoch))
}

pub(crate) fn keep_changing() -> QueryError {
    QueryError::Unavailable {
        group: GroupId::ROOT,
        reason: "the accounts keep changing".to_owned(),
    }
}

async fn query_page(
    meta: &MetaClient,
    known: Epoch,
    after: Option<CanonicalId>,
) -> Result<Option<IdentityPage>, QueryError> {
    let query = RootQuery::Identities {
        known,
        after,
        limit: PAGE,
    };
    match meta.query_root(query).await?.value {
        RootView::Identities(page) => Ok(page),
        _ => Err(QueryError::unexpected_view()),
    }
}
