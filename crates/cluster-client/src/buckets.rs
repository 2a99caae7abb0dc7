//! Client for buckets: looks them up in the directory, which the root group stores, and coordinates their
//! creation and deletion between the directory and the data groups.
//!
//! A bucket is created and deleted in several steps. Each step can be repeated, so any client can finish a
//! creation or deletion that another client began. Each step contains the epoch of the bucket in the
//! directory. If the state of the bucket has changed since, the step is refused, and the client reads the
//! directory again. So a delayed step cannot affect a newer attempt, or a new bucket with the same name.
//!
//! Creation:
//!
//! 1. The directory reserves the name (`Creating`).
//! 2. Every data group of the bucket opens it.
//! 3. The directory sets the bucket to `Active`. Only now is it visible.
//!
//! If the creating client dies, the next client that creates the same bucket finishes the first creation, and
//! then receives `BucketExists`.
//!
//! Deletion:
//!
//! 1. The directory sets the bucket to `Deleting`.
//! 2. Every data group fences the bucket, but only if it is empty. A fenced bucket accepts no keys.
//! 3. The directory sets the bucket to `Draining`. This cannot be reverted.
//! 4. The remaining uploads are drained, and the name is freed.
//!
//! If a data group finds a key in step 2, the directory sets the bucket back to `Active`. Then the fences are
//! removed, and delayed requests to fence the bucket are refused.
//!
//! A client that dies during a deletion may leave behind:
//!
//! - a `Deleting` bucket. It is not known whether the deletion will succeed, so a reader that meets the
//!   bucket finishes the deletion to learn the result.
//! - an `Active` bucket with fences. A client that meets one removes the fences.

mod counted;
mod purge;
mod transition;

use std::collections::HashMap;
use std::sync::Arc;

use cairn_runtime::RwLock;
use cairn_types::id::{BucketId, GroupId};
use cairn_types::name::BucketName;
use cairn_types::namespace::data::Counters;
use cairn_types::namespace::feed::ChangeOrigin;
use cairn_types::namespace::root::{BucketEntry, BucketState, ClusterInfo};
use cairn_types::namespace::{
    DataQuery, DataView, Refusal, RootMutation, RootQuery, RootReply, RootView, SettingsGuard,
};
use cairn_types::settings::InitialSettings;
use futures::future::BoxFuture;

use self::transition::DeletionResult;
use crate::meta::{Indexed, MetaClient, MutateError, QueryError};

/// Maximum number of cached entries. A full cache is cleared, and each bucket is queried again when it is
/// next used.
const CACHE_LEN: usize = 10_000;

/// Maximum number of attempts to look up, create or delete a bucket while other clients keep changing its
/// state.
const ATTEMPTS: usize = 8;

/// Client for the buckets of a cluster. Clones share the cache.
#[derive(Clone)]
pub struct Buckets {
    meta: MetaClient,
    /// Settings guard that is sent with requests on a bucket's content and settings. Steps that create or
    /// delete a bucket are sent without a guard.
    guard: Option<SettingsGuard>,
    /// Origin that is sent with the same requests as the guard.
    origin: Option<Arc<ChangeOrigin>>,
    /// Cached directory entries of active buckets. The absence of a bucket is never cached.
    cache: Arc<RwLock<HashMap<BucketName, Arc<BucketEntry>>>>,
}

/// Page of a bucket listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketPage {
    /// Directory entries, sorted by name.
    pub entries: Vec<BucketEntry>,
    /// Whether more buckets follow.
    pub truncated: bool,
}

impl Buckets {
    /// Creates a client with an empty cache.
    pub fn new(meta: MetaClient) -> Self {
        Self {
            meta,
            guard: None,
            origin: None,
            cache: Arc::default(),
        }
    }

    /// Returns a clone of this client that sends a settings guard with its requests. The guard holds the
    /// epoch of the bucket settings that the caller used for authorization.
    ///
    /// If the settings have changed since, the bucket's data groups refuse the request with
    /// `SettingsChanged`, and it has no effect. The caller should then fetch the bucket, read its settings,
    /// and authorize the request again. The clone is cheap, because it shares all state.
    #[must_use]
    pub fn guarded(&self, guard: SettingsGuard) -> Self {
        Self {
            guard: Some(guard),
            ..self.clone()
        }
    }

    /// Returns this client with the S3 request that the change feed records as the cause of its mutations.
    #[must_use]
    pub fn with_origin(&self, origin: Arc<ChangeOrigin>) -> Self {
        Self {
            origin: Some(origin),
            ..self.clone()
        }
    }

    /// Returns this client without a settings guard.
    pub(crate) fn unguarded(&self) -> Self {
        Self {
            guard: None,
            ..self.clone()
        }
    }

    /// Returns the metadata client, which has no settings guard.
    pub fn meta(&self) -> &MetaClient {
        &self.meta
    }

    /// Returns the metadata client with this client's settings guard. Use it to access a bucket's content and
    /// settings.
    pub(crate) fn guarded_meta(&self) -> MetaClient {
        self.meta
            .guarded(self.guard)
            .with_origin(self.origin.clone())
    }

    /// Returns the bucket of this name, from the cache if possible.
    ///
    /// A cached bucket may already be deleted. Its data group then refuses requests with `NoSuchBucket`, and
    /// `Objects` and `Uploads` fetch the bucket again.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn lookup(&self, name: &BucketName) -> Result<Arc<BucketEntry>, QueryError> {
        match self.cached(name) {
            Some(entry) => Ok(entry),
            None => self.fetch(name).await.map(|fetched| fetched.value),
        }
    }

    /// Like `lookup`, without a query; `None` if the bucket is not in the cache.
    pub fn cached(&self, name: &BucketName) -> Option<Arc<BucketEntry>> {
        self.cache.read().get(name).cloned()
    }

    /// Fetches the bucket's current directory entry with a linearizable query, and caches it.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub fn fetch<'a>(
        &'a self,
        name: &'a BucketName,
    ) -> BoxFuture<'a, Result<Indexed<Arc<BucketEntry>>, QueryError>> {
        Box::pin(async move {
            self.forget(name);
            for _ in 0..ATTEMPTS {
                let entry = self.directory_entry(name).await?;
                match entry.value.state {
                    BucketState::Active => return entry.try_map(|entry| Ok(self.store(entry))),
                    // A bucket is invisible until it is active.
                    BucketState::Creating => return Err(Refusal::NoSuchBucket.into()),
                    BucketState::Deleting | BucketState::Draining { .. } => {
                        let finished = self.finish_delete(&entry.value).await;
                        finished.map_err(|error| QueryError::Unavailable {
                            group: GroupId::ROOT,
                            reason: format!("finish the deletion of the bucket: {error}"),
                        })?;
                    }
                }
            }
            Err(QueryError::Unavailable {
                group: GroupId::ROOT,
                reason: "other clients keep creating and deleting the bucket".to_owned(),
            })
        })
    }

    /// Returns a page of buckets, sorted by name. Includes active buckets and those whose deletion may still
    /// be reverted.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn list(
        &self,
        after: &str,
        prefix: &str,
        limit: u32,
    ) -> Result<Indexed<BucketPage>, QueryError> {
        self.query_page(after, prefix, None, limit).await
    }

    /// Returns a page of one owner's buckets: see `list`.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn list_owned(
        &self,
        owner: &str,
        after: &str,
        prefix: &str,
        limit: u32,
    ) -> Result<Indexed<BucketPage>, QueryError> {
        self.query_page(after, prefix, Some(owner), limit).await
    }

    pub(crate) async fn query_page(
        &self,
        after: &str,
        prefix: &str,
        owner: Option<&str>,
        limit: u32,
    ) -> Result<Indexed<BucketPage>, QueryError> {
        let query = RootQuery::Buckets {
            after: after.to_owned(),
            prefix: prefix.to_owned(),
            owner: owner.map(str::to_owned),
            limit,
        };
        self.meta
            .query_root(query)
            .await?
            .try_map(|view| match view {
                RootView::Buckets { entries, truncated } => Ok(BucketPage { entries, truncated }),
                _ => Err(QueryError::unexpected_view()),
            })
    }

    /// Returns the cluster's fixed properties and its apply version; `None` before the cluster is created.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn cluster(&self) -> Result<Option<ClusterInfo>, QueryError> {
        match self.meta.query_root(RootQuery::Cluster).await?.value {
            RootView::Cluster(info) => Ok(info),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Returns the exact counters of a bucket: the sum over its data groups, each queried once.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn counters(&self, bucket: &BucketEntry) -> Result<Counters, QueryError> {
        let mut sum = Counters::default();
        for group in groups(bucket) {
            let query = DataQuery::Counters {
                bucket: bucket.bucket,
            };
            let DataView::Counters(one) = self.meta.query_data(group, query).await?.value else {
                return Err(QueryError::unexpected_view());
            };
            sum.objects += one.objects;
            sum.bytes += one.bytes;
            sum.versions += one.versions;
            sum.version_bytes += one.version_bytes;
            sum.uploads += one.uploads;
            sum.parts += one.parts;
            sum.part_bytes += one.part_bytes;
        }
        Ok(sum)
    }

    /// Creates a bucket for `owner` with default settings.
    ///
    /// # Errors
    /// See `create_with`.
    pub async fn create(
        &self,
        name: &BucketName,
        owner: &str,
    ) -> Result<Arc<BucketEntry>, MutateError> {
        self.create_with(name, owner, &InitialSettings::default())
            .await
    }

    /// Creates a bucket for `owner` with the settings `initial`. The settings apply from the start, even if
    /// another client finishes the creation.
    ///
    /// # Errors
    /// `BucketExists` if the name is taken, even by the same owner; use `fetch` to find the owner. `Unknown`
    /// if the creation stopped between its steps: repeating the call continues it.
    pub fn create_with<'a>(
        &'a self,
        name: &'a BucketName,
        owner: &'a str,
        initial: &'a InitialSettings,
    ) -> BoxFuture<'a, Result<Arc<BucketEntry>, MutateError>> {
        Box::pin(async move {
            for _ in 0..ATTEMPTS {
                let reserve = RootMutation::ReserveBucket {
                    name: name.clone(),
                    owner: owner.to_owned(),
                    initial: initial.clone(),
                    candidates: Vec::new(),
                };
                match self.meta.mutate_root(reserve).await {
                    Ok(RootReply::Bucket(entry)) => {
                        let created = self.finish_create(&entry).await;
                        let created = created.map_err(|error| error.after_effect(GroupId::ROOT))?;
                        // `created` is `None` if another client finished the creation and the bucket's state has
                        // changed since. `entry` is then outdated, so try again.
                        if let Some(active) = created {
                            return Ok(self.store(active));
                        }
                    }
                    Ok(_) => {
                        return Err(MutateError::unexpected_reply(GroupId::ROOT));
                    }
                    // Another creation or deletion of this name is in progress, and this call has had no effect
                    // yet. Finish that operation, and try again.
                    Err(MutateError::Refused(Refusal::BucketInTransition { bucket })) => {
                        self.finish_transition(bucket).await?;
                    }
                    Err(error) => return Err(error),
                }
            }
            Err(too_many_attempts(name))
        })
    }

    /// Deletes an empty bucket. Also succeeds if another client finishes the deletion that this call began.
    ///
    /// # Errors
    /// `BucketNotEmpty`, `NoSuchBucket`. `Unknown` if the deletion stopped between its steps: repeating the
    /// call continues it.
    pub fn delete<'a>(&'a self, name: &'a BucketName) -> BoxFuture<'a, Result<(), MutateError>> {
        self.delete_if(name, None)
    }

    /// Like [`Self::delete`], but leaves a later bucket of the same name alone.
    ///
    /// # Errors
    /// Those of [`Self::delete`]; `NoSuchBucket` also if the name belongs to another bucket.
    pub fn delete_exactly<'a>(
        &'a self,
        bucket: &'a BucketEntry,
    ) -> BoxFuture<'a, Result<(), MutateError>> {
        self.delete_if(&bucket.name, Some(bucket.bucket))
    }

    /// Deletes the bucket with this name, unless it has another id than the `expected` one.
    fn delete_if<'a>(
        &'a self,
        name: &'a BucketName,
        expected: Option<BucketId>,
    ) -> BoxFuture<'a, Result<(), MutateError>> {
        Box::pin(async move {
            self.forget(name);
            let mut begun: Option<BucketId> = None;
            for _ in 0..ATTEMPTS {
                let entry = match self.directory_entry(name).await {
                    Ok(entry) => Some(entry.value),
                    Err(QueryError::Refused(Refusal::NoSuchBucket)) => None,
                    Err(error) if begun.is_some() => {
                        return Err(MutateError::from(error).after_effect(GroupId::ROOT));
                    }
                    Err(error) => return Err(error.into()),
                };
                let entry = match (entry, begun) {
                    (Some(entry), begun)
                        if begun.or(expected).is_none_or(|id| id == entry.bucket) =>
                    {
                        entry
                    }
                    // The bucket is deleted, and its name is free or belongs to another bucket.
                    (_, Some(_)) => return Ok(()),
                    (_, None) => return Err(Refusal::NoSuchBucket.into()),
                };
                let deleting = match entry.state {
                    BucketState::Creating => {
                        self.finish_create(&entry).await?;
                        continue;
                    }
                    BucketState::Active => match self.begin_delete(&entry).await? {
                        Some(deleting) => deleting,
                        None => continue,
                    },
                    BucketState::Deleting | BucketState::Draining { .. } => entry,
                };
                begun = Some(deleting.bucket);
                match self.finish_delete(&deleting).await {
                    Ok(DeletionResult::Deleted) => return Ok(()),
                    Ok(DeletionResult::NotEmpty) => return Err(Refusal::BucketNotEmpty.into()),
                    Ok(DeletionResult::Outdated) => {}
                    Err(error) => return Err(error.after_effect(GroupId::ROOT)),
                }
            }
            Err(too_many_attempts(name))
        })
    }

    /// Removes a bucket from the cache.
    pub fn forget(&self, name: &BucketName) {
        self.cache.write().remove(name);
    }

    /// Runs `request` on the bucket. If the data group returns `NoSuchBucket`, looks up the name again and
    /// retries `request` once on the bucket that now has this name.
    ///
    /// If that bucket has a different owner, fails instead of retrying, because the request was authorized
    /// for the original owner's bucket.
    pub(crate) async fn with_current<T, E, F, R>(
        &self,
        bucket: &Arc<BucketEntry>,
        request: R,
    ) -> Result<T, E>
    where
        E: MayBeNoSuchBucket,
        F: Future<Output = Result<T, E>>,
        R: Fn(Arc<BucketEntry>) -> F,
    {
        match request(Arc::clone(bucket)).await {
            Err(error) if error.is_no_such_bucket() => {}
            result => return result,
        }
        let current = self.fetch(&bucket.name).await?.value;
        if current.bucket == bucket.bucket && current.ranges == bucket.ranges {
            self.make_writable(&current).await?;
            return request(current).await;
        }
        if current.owner != bucket.owner {
            return Err(E::from(QueryError::Unavailable {
                group: GroupId::ROOT,
                reason: "another owner has created the bucket again".to_owned(),
            }));
        }
        request(current).await
    }

    /// Removes the fences that a reverted deletion left on a bucket. Call this if the bucket is active in the
    /// directory but its data group has returned `NoSuchBucket`.
    ///
    /// # Errors
    /// `Unavailable` if no node replies or the bucket is being deleted now. Never `NoSuchBucket`, because the
    /// bucket existed a moment ago.
    pub(crate) async fn make_writable(&self, active: &BucketEntry) -> Result<(), QueryError> {
        let reason = match self.lift_fences(active).await {
            Ok(true) => return Ok(()),
            Ok(false) => "the bucket has changed since it was looked up".to_owned(),
            Err(error) => format!("remove the fences of the bucket: {error}"),
        };
        Err(QueryError::Unavailable {
            group: GroupId::ROOT,
            reason,
        })
    }

    async fn directory_entry(&self, name: &BucketName) -> Result<Indexed<BucketEntry>, QueryError> {
        let query = RootQuery::Bucket { name: name.clone() };
        self.meta.query_root(query).await?.try_map(bucket_view)
    }

    /// Returns the directory entry of a bucket in any state.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn directory_entry_by_id(&self, bucket: BucketId) -> Result<BucketEntry, QueryError> {
        let query = RootQuery::BucketById { bucket };
        bucket_view(self.meta.query_root(query).await?.value)
    }

    fn store(&self, entry: BucketEntry) -> Arc<BucketEntry> {
        let entry = Arc::new(entry);
        let mut cache = self.cache.write();
        if cache.len() >= CACHE_LEN {
            cache.clear();
        }
        cache.insert(entry.name.clone(), Arc::clone(&entry));
        entry
    }
}

impl std::fmt::Debug for Buckets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Buckets").finish_non_exhaustive()
    }
}

/// Error type that can contain `NoSuchBucket`. A data group returns this refusal if it does not have the
/// bucket, or has fenced it.
pub(crate) trait MayBeNoSuchBucket: From<QueryError> {
    fn is_no_such_bucket(&self) -> bool;
}

impl MayBeNoSuchBucket for QueryError {
    fn is_no_such_bucket(&self) -> bool {
        self.refusal() == Some(&Refusal::NoSuchBucket)
    }
}

impl MayBeNoSuchBucket for MutateError {
    fn is_no_such_bucket(&self) -> bool {
        self.refusal() == Some(&Refusal::NoSuchBucket)
    }
}

/// Returns the data groups that hold a bucket's keys, without duplicates.
pub(crate) fn groups(bucket: &BucketEntry) -> Vec<GroupId> {
    let mut groups: Vec<_> = bucket.ranges.iter().map(|range| range.group).collect();
    groups.sort_unstable();
    groups.dedup();
    groups
}

fn bucket_view(view: RootView) -> Result<BucketEntry, QueryError> {
    match view {
        RootView::Bucket(entry) => Ok(entry),
        _ => Err(QueryError::unexpected_view()),
    }
}

fn too_many_attempts(name: &BucketName) -> MutateError {
    MutateError::Unknown {
        group: GroupId::ROOT,
        reason: format!("other clients keep creating and deleting {name:?}"),
    }
}
