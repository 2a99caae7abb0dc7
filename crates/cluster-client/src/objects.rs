//! Client for object records. Each request goes to the data groups that store its keys.

use std::convert::Infallible;
use std::sync::Arc;

use cairn_types::id::GroupId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{
    Committed, DeleteTarget, Deleted, ListObjects, ListedObject, Rename, RequestedBytes,
    SharedCopy, SharingMutation, WriteCondition, extents,
};
use cairn_types::namespace::feed::ChangeOrigin;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{
    DataMutation, DataQuery, DataReply, DataView, Refusal, SettingsGuard,
};
use cairn_types::object::{Content, NewObject, ObjectVersion};
use cairn_types::version::NamedVersion;

use crate::buckets::Buckets;
use crate::meta::{Indexed, MutateError, QueryError};
use crate::paging::{Page, Position, list_ranges};

/// Client for the objects in all buckets. Clones share everything.
///
/// Callers may pass an outdated bucket entry. If the data group returns `NoSuchBucket`, the client looks up
/// the name again and repeats the request once.
#[derive(Debug, Clone)]
pub struct Objects {
    buckets: Buckets,
}

/// Page of an object listing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObjectPage {
    /// Objects, sorted by key.
    pub objects: Vec<ListedObject>,
    /// Common prefixes, ascending.
    pub common_prefixes: Vec<String>,
    /// Value to pass as `after` to get the next page; `None` on the last page.
    pub next: Option<String>,
}

impl Objects {
    /// Creates a client that finds buckets through `buckets`.
    pub fn new(buckets: Buckets) -> Self {
        Self { buckets }
    }

    /// Returns this client with a settings guard: see `Buckets::guarded`.
    #[must_use]
    pub fn guarded(&self, guard: SettingsGuard) -> Self {
        Self::new(self.buckets.guarded(guard))
    }

    /// Returns this client with an origin for its mutations: see `Buckets::with_origin`.
    #[must_use]
    pub fn with_origin(&self, origin: Arc<ChangeOrigin>) -> Self {
        Self::new(self.buckets.with_origin(origin))
    }

    /// Returns the bucket client that this client uses.
    pub fn buckets(&self) -> &Buckets {
        &self.buckets
    }

    /// Commits a version. Its blobs must have been written for the group of the key.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn put(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        object: &NewObject,
        condition: &WriteCondition,
    ) -> Result<Indexed<Committed>, MutateError> {
        let commit = |bucket: Arc<BucketEntry>| async move {
            let group = bucket.group_of(key.as_str());
            check_blob_group(group, &object.content)?;
            let mutation = || DataMutation::PutObject {
                bucket: bucket.bucket,
                key: key.clone(),
                object: object.clone(),
                condition: condition.clone(),
            };
            let reply = self
                .buckets
                .mutate_within_quota(&bucket, group, mutation)
                .await?;
            reply.try_map(|reply| match reply {
                DataReply::Committed(committed) => Ok(committed),
                _ => Err(MutateError::unexpected_reply(group)),
            })
        };
        self.buckets.with_current(bucket, commit).await
    }

    /// Commits a copy by reference: see [`SharingMutation::Copy`].
    ///
    /// # Errors
    /// See `MutateError`. After `NotShareable`, the bytes can still be copied.
    pub async fn copy(
        &self,
        bucket: &BucketEntry,
        copy: &SharedCopy,
    ) -> Result<Indexed<Committed>, MutateError> {
        let mutation = SharingMutation::Copy(bucket.bucket, Box::new(copy.clone()));
        self.share(bucket, &copy.from, &copy.to, mutation).await
    }

    /// Moves an object to another key in one step: see [`SharingMutation::Rename`].
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn rename(
        &self,
        bucket: &BucketEntry,
        rename: &Rename,
    ) -> Result<Indexed<Committed>, MutateError> {
        let mutation = SharingMutation::Rename(bucket.bucket, Box::new(rename.clone()));
        self.share(bucket, &rename.from, &rename.to, mutation).await
    }

    /// Returns the complete record of a version; `None` stands for the newest one.
    ///
    /// # Errors
    /// `NoSuchKey`, `NoSuchVersion`, `DeleteMarker`, `NoSuchBucket`, or no node replies.
    pub async fn get(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        version: Option<NamedVersion>,
    ) -> Result<Indexed<ObjectVersion>, QueryError> {
        let read = |bucket: Arc<BucketEntry>| async move {
            let query = DataQuery::Object {
                bucket: bucket.bucket,
                key: key.clone(),
                version,
            };
            query_version(&self.buckets, &bucket, key, query).await
        };
        self.buckets.with_current(bucket, read).await
    }

    /// Like `get`, for a caller that reads the `requested` bytes at once: see `DataQuery::ObjectWithParts`.
    ///
    /// # Errors
    /// See `get`.
    pub async fn get_with_parts(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        requested: RequestedBytes,
    ) -> Result<Indexed<ObjectVersion>, QueryError> {
        let read = |bucket: Arc<BucketEntry>| async move {
            let query = DataQuery::ObjectWithParts {
                bucket: bucket.bucket,
                key: key.clone(),
                version,
                requested,
            };
            query_version(&self.buckets, &bucket, key, query).await
        };
        self.buckets.with_current(bucket, read).await
    }

    /// Returns the record of a version without its bytes and extents. `content` is `Parts` if the version has
    /// parts, otherwise empty `Extents`.
    ///
    /// # Errors
    /// See `get`.
    pub async fn head(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        version: Option<NamedVersion>,
    ) -> Result<Indexed<ObjectVersion>, QueryError> {
        let read = |bucket: Arc<BucketEntry>| async move {
            let query = DataQuery::ObjectHead {
                bucket: bucket.bucket,
                key: key.clone(),
                version,
            };
            query_version(&self.buckets, &bucket, key, query).await
        };
        self.buckets.with_current(bucket, read).await
    }

    /// Deletes 1 to 1,000 keys and versions independently of each other, and returns the result of each in
    /// order. The returned log index is from the group that was changed last.
    ///
    /// # Errors
    /// See `MutateError`. If the keys are in several groups and a later group fails, some keys may already be
    /// deleted, so the error is `Unknown`.
    pub async fn delete(
        &self,
        bucket: &Arc<BucketEntry>,
        targets: &[DeleteTarget],
    ) -> Result<Indexed<Vec<Deleted>>, MutateError> {
        let delete = |bucket: Arc<BucketEntry>| async move {
            let mut results = vec![Deleted::Missing; targets.len()];
            let mut index = 0;
            let groups = by_group(&bucket, targets);
            for (at, (group, positions)) in groups.iter().enumerate() {
                let deleted = self
                    .delete_in(*group, &bucket, targets, positions, &mut results)
                    .await;
                index = match deleted {
                    Ok(index) => index,
                    Err(error) if at > 0 => return Err(error.after_effect(*group)),
                    Err(error) => return Err(error),
                };
            }
            Ok(Indexed {
                value: results,
                index,
            })
        };
        self.buckets.with_current(bucket, delete).await
    }

    /// Returns a page of current objects and common prefixes, in the order of their UTF-8 bytes.
    /// `query.bucket` is ignored.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn list(
        &self,
        bucket: &Arc<BucketEntry>,
        query: &ListObjects,
    ) -> Result<Indexed<ObjectPage>, QueryError> {
        let list = |bucket: Arc<BucketEntry>| async move {
            let list_range = |group, (after, _), limit| {
                let range_query = ListObjects {
                    bucket: bucket.bucket,
                    after,
                    limit,
                    ..query.clone()
                };
                self.list_range(group, range_query)
            };
            let after = (query.after.clone(), None);
            let position_of = |object: &ListedObject| (object.key.as_str().to_owned(), None);
            let page = list_ranges(&bucket, after, query.limit, position_of, list_range).await?;
            page.try_map(|page| {
                Ok(ObjectPage {
                    objects: page.rows,
                    common_prefixes: page.common_prefixes,
                    next: page.next.map(|(key, _)| key),
                })
            })
        };
        self.buckets.with_current(bucket, list).await
    }

    async fn share(
        &self,
        bucket: &BucketEntry,
        from: &ObjectKey,
        to: &ObjectKey,
        change: SharingMutation,
    ) -> Result<Indexed<Committed>, MutateError> {
        let group = bucket.group_of(to.as_str());
        if group != bucket.group_of(from.as_str()) {
            return Err(Refusal::NotShareable.into());
        }
        let mutation = || DataMutation::Sharing(change.clone());
        let reply = self
            .buckets
            .mutate_within_quota(bucket, group, mutation)
            .await?;
        reply.try_map(|reply| match reply {
            DataReply::Committed(committed) => Ok(committed),
            _ => Err(MutateError::unexpected_reply(group)),
        })
    }

    /// Deletes the elements of `targets` at `positions`, which must all be in `group`. Stores each result at
    /// the same position in `results`, and returns the log index.
    async fn delete_in(
        &self,
        group: GroupId,
        bucket: &BucketEntry,
        targets: &[DeleteTarget],
        positions: &[usize],
        results: &mut [Deleted],
    ) -> Result<u64, MutateError> {
        let mutation = || DataMutation::DeleteObjects {
            bucket: bucket.bucket,
            targets: positions
                .iter()
                .filter_map(|position| targets.get(*position).cloned())
                .collect(),
        };
        let reply = self
            .buckets
            .mutate_within_quota(bucket, group, mutation)
            .await?;
        match reply.value {
            DataReply::Deleted(deleted) if deleted.len() == positions.len() => {
                for (position, deleted) in positions.iter().zip(deleted) {
                    if let Some(result) = results.get_mut(*position) {
                        *result = deleted;
                    }
                }
                Ok(reply.index)
            }
            _ => Err(MutateError::unexpected_reply(group)),
        }
    }

    async fn list_range(
        &self,
        group: GroupId,
        query: ListObjects,
    ) -> Result<Indexed<Page<ListedObject, Infallible>>, QueryError> {
        let meta = self.buckets.guarded_meta();
        let view = meta
            .query_data(group, DataQuery::ListObjects(query))
            .await?;
        view.try_map(|view| match view {
            DataView::Objects {
                objects,
                common_prefixes,
                next,
            } => Ok(Page {
                rows: objects,
                common_prefixes,
                next: next.map(|key| -> Position<Infallible> { (key, None) }),
            }),
            _ => Err(QueryError::unexpected_view()),
        })
    }
}

/// Checks that all blobs were written for `group`, which is encoded in each blob's id. The check fails if the
/// bucket was deleted and created again in another group. The writer must then copy the bytes to new blobs.
pub(crate) fn check_blob_group(group: GroupId, content: &Content) -> Result<(), MutateError> {
    let mut extents = extents(content).iter();
    if extents.all(|extent| extent.blob.group() == group) {
        Ok(())
    } else {
        Err(MutateError::OtherGroup { group })
    }
}

async fn query_version(
    buckets: &Buckets,
    bucket: &BucketEntry,
    key: &ObjectKey,
    query: DataQuery,
) -> Result<Indexed<ObjectVersion>, QueryError> {
    let view = buckets
        .guarded_meta()
        .query_data(bucket.group_of(key.as_str()), query)
        .await?;
    view.try_map(|view| match view {
        DataView::Object(version) => Ok(*version),
        _ => Err(QueryError::unexpected_view()),
    })
}

/// Splits `targets` by data group, and returns the indexes into `targets` for each group. The groups are in
/// the order in which they first occur.
fn by_group(bucket: &BucketEntry, targets: &[DeleteTarget]) -> Vec<(GroupId, Vec<usize>)> {
    let mut groups: Vec<(GroupId, Vec<usize>)> = Vec::new();
    for (position, target) in targets.iter().enumerate() {
        let group = bucket.group_of(target.key.as_str());
        match groups.iter_mut().find(|(known, _)| *known == group) {
            Some((_, positions)) => positions.push(position),
            None => groups.push((group, vec![position])),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use cairn_types::id::{BucketId, Epoch};
    use cairn_types::name::BucketName;
    use cairn_types::namespace::root::{BucketState, KeyRange};

    use super::*;

    #[test]
    fn targets_are_grouped_by_range_and_keep_their_positions() {
        let range = |start: &str, group| KeyRange {
            start: start.to_owned(),
            group: GroupId::new(group),
            epoch: Epoch::new(1),
        };
        let bucket = BucketEntry {
            bucket: BucketId::new(1),
            name: BucketName::parse("bucket").unwrap(),
            owner: String::new(),
            created: cairn_types::time::Timestamp::default(),
            state: BucketState::Active,
            epoch: Epoch::new(2),
            initial: cairn_types::settings::InitialSettings::default(),
            ranges: vec![range("", 3), range("m", 4)],
        };
        let targets =
            ["z", "a", "m", "lz"].map(|key| DeleteTarget::from(ObjectKey::parse(key).unwrap()));

        assert_eq!(
            by_group(&bucket, &targets),
            [(GroupId::new(4), vec![0, 2]), (GroupId::new(3), vec![1, 3])]
        );
    }

    /// The gateway runs these futures on tasks that move between threads.
    #[test]
    fn request_futures_are_send() {
        fn is_send<T: Send>(_: impl FnOnce(&'static Objects, &'static Arc<BucketEntry>) -> T) {}
        is_send(|objects, bucket| objects.delete(bucket, &[]));
        is_send(|objects, bucket| objects.list(bucket, Box::leak(Box::new(list_query()))));
    }

    fn list_query() -> ListObjects {
        ListObjects {
            bucket: BucketId::new(1),
            prefix: String::new(),
            delimiter: String::new(),
            after: String::new(),
            limit: 0,
        }
    }
}
