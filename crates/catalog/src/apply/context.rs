//! State that a command reads and changes while it is applied.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_types::account::CanonicalId;
use cairn_types::id::{BucketId, GroupId, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::feed::ChangeOrigin;
use cairn_types::namespace::quota::Usage;
use cairn_types::namespace::{Command, FEED_VERSION, Refusal};
use cairn_types::time::Timestamp;

use crate::clock;
use crate::error::Error;
use crate::key::{self, IndexRow, RowKey};
use crate::record::blob::CollectionRow;
use crate::record::bucket::{BucketRow, RangeRow};
use crate::record::group::GroupRow;
use crate::record::object::VersionRow;
use crate::record::{self, Record};
use crate::store::{Overlay, Store, StoreError, Txn, Writes};

/// Maximum number of parts that one command removes directly when it removes versions or aborts uploads. Any
/// further parts are left to the cleanup that follows each command. Without this limit, deleting a thousand
/// objects of ten thousand parts each would block the group.
const MAX_PART_REMOVALS: usize = 1_000;

/// Clock, random bits and pending writes of the command being applied. Reads include the pending writes.
pub(super) struct CommandContext<'a> {
    stored: &'a dyn Store,
    rows: Overlay<'a>,
    group: GroupId,
    random: u128,
    apply_version: u32,
    /// Proposer's system clock; the group's clock if the command has no uptime.
    system_time: Timestamp,
    origin: Option<&'a ChangeOrigin>,
    /// Values to restore when the command is refused.
    initial: CachedRows,
    cached: CachedRows,
}

/// Rows that are cached during a command, so that each is read and written at most once. Also counts how many
/// parts the command may still remove.
#[derive(Debug, Clone)]
struct CachedRows {
    group: GroupRow,
    /// The row as stored, and a copy with this command's changes; `None` until first used.
    collection: Option<(CollectionRow, CollectionRow)>,
    part_removals_left: usize,
    /// Owner and latest usage of each changed bucket that counts toward a share.
    charges: BTreeMap<BucketId, (CanonicalId, Usage)>,
}

impl<'a> CommandContext<'a> {
    /// Creates a context with no pending writes. The caller must already have advanced `row.clock` to the
    /// time of the command.
    pub(super) fn new(
        store: &'a dyn Store,
        group: GroupId,
        row: GroupRow,
        command: &'a Command,
    ) -> Self {
        let system_time = command.uptime.map_or(row.clock, |_| command.proposed);
        let cached = CachedRows {
            group: row,
            collection: None,
            part_removals_left: MAX_PART_REMOVALS,
            charges: BTreeMap::new(),
        };
        Self {
            stored: store,
            rows: Overlay::new(store),
            group,
            random: command.random,
            apply_version: command.apply_version,
            system_time,
            // Replicas of an older release do not see the field.
            origin: (command.request.origin.as_deref())
                .filter(|_| command.apply_version >= FEED_VERSION),
            initial: cached.clone(),
            cached,
        }
    }

    pub(super) fn group(&self) -> GroupId {
        self.group
    }

    /// Returns the group's clock, which is the time at which the command takes effect.
    pub(super) fn clock(&self) -> Timestamp {
        self.cached.group.clock
    }

    /// Returns the date of what the command creates. If it is wrong, it is too late, so nothing expires early.
    pub(super) fn date(&self) -> Timestamp {
        self.clock().max(self.system_time)
    }

    /// Returns the time in the order of a new version: its date, unless no stop explains a step of the clock.
    pub(super) fn order_time(&self) -> Timestamp {
        if self.cached.group.is_behind_by_downtime() {
            self.date()
        } else {
            self.clock()
        }
    }

    /// Returns the time by which locks end. If it is wrong, it is too early.
    pub(super) fn earliest(&self) -> Timestamp {
        self.clock().min(self.system_time)
    }

    /// Whether the lock of a version prevents its removal.
    pub(super) fn is_locked(
        &self,
        version: &VersionRow,
        bypass_governance: bool,
    ) -> Result<bool, StoreError> {
        let Some(object) = version.object() else {
            return Ok(false);
        };
        let lock = clock::true_lock(&self.rows, object.last_modified, object.settings.lock)?;
        Ok(lock.prevents_removal(self.earliest(), bypass_governance))
    }

    /// Returns the random bits that the proposer generated for this command.
    pub(super) fn random(&self) -> u128 {
        self.random
    }

    /// Returns the version of the rules by which the command is applied.
    pub(super) fn apply_version(&self) -> u32 {
        self.apply_version
    }

    /// Returns the client's request that caused the command, if the gateway has attached it.
    pub(super) fn origin(&self) -> Option<&'a ChangeOrigin> {
        self.origin
    }

    pub(super) fn group_row(&mut self) -> &mut GroupRow {
        &mut self.cached.group
    }

    /// Deducts `count` from the number of parts that this command may still remove. Returns `false` and
    /// deducts nothing if fewer are left.
    pub(super) fn reserve_part_removals(&mut self, count: usize) -> bool {
        let left = self.cached.part_removals_left.checked_sub(count);
        self.cached.part_removals_left = left.unwrap_or(self.cached.part_removals_left);
        left.is_some()
    }

    /// Returns a mutable reference to the row with the collection horizon and the blob counts.
    pub(super) fn collection(&mut self) -> Result<&mut CollectionRow, StoreError> {
        if self.cached.collection.is_none() {
            let stored: CollectionRow = self.get(&key::data::collection())?.unwrap_or_default();
            self.cached.collection = Some((stored.clone(), stored));
        }
        let (_, changed) = self
            .cached
            .collection
            .as_mut()
            .expect("the collection row is cached at this point");
        Ok(changed)
    }

    /// Returns a view of all rows that includes the pending writes. Changes to `CachedRows` are not visible
    /// in it.
    pub(super) fn rows(&self) -> &Overlay<'a> {
        &self.rows
    }

    /// Returns the rows as they were before the command.
    pub(super) fn stored(&self) -> &dyn Store {
        self.stored
    }

    pub(super) fn get<R: Record>(&self, key: &RowKey<R>) -> Result<Option<R>, StoreError> {
        record::get(&self.rows, key)
    }

    pub(super) fn has_index_row(&self, key: &RowKey<IndexRow>) -> Result<bool, StoreError> {
        Ok(self.rows.get(key.as_bytes())?.is_some())
    }

    pub(super) fn put<R: Record>(&mut self, key: RowKey<R>, row: &R) {
        self.rows.put(key.into_bytes(), record::encode(row));
    }

    /// Like `put`, and returns the length of the row's key and value in bytes.
    pub(super) fn put_and_measure<R: Record>(&mut self, key: RowKey<R>, row: &R) -> usize {
        let key = key.into_bytes();
        let value = record::encode(row);
        let len = key.len() + value.len();
        self.rows.put(key, value);
        len
    }

    /// Deletes the row at `key`, if one exists.
    pub(super) fn delete<R>(&mut self, key: RowKey<R>) {
        self.rows.delete(key.into_bytes());
    }

    pub(super) fn put_index_row(&mut self, key: RowKey<IndexRow>) {
        self.rows.put(key.into_bytes(), Bytes::new());
    }

    /// Returns the row of a bucket, fenced or not.
    pub(super) fn bucket(&self, bucket: BucketId) -> Result<BucketRow, Error> {
        let row = self.get(&key::data::bucket(bucket))?;
        Ok(row.ok_or(Refusal::NoSuchBucket)?)
    }

    /// Returns the row of a bucket that accepts writes of objects. A fenced bucket is refused as if it did
    /// not exist.
    pub(super) fn writable_bucket(&self, bucket: BucketId) -> Result<BucketRow, Error> {
        let row = self.bucket(bucket)?;
        if row.is_fenced {
            return Err(Refusal::NoSuchBucket.into());
        }
        Ok(row)
    }

    /// Returns the row of a bucket's only key range. Splitting a range is not implemented.
    pub(super) fn range(&self, bucket: BucketId) -> Result<RangeRow, StoreError> {
        self.get(&key::data::range(bucket, ""))?
            .ok_or(StoreError::Inconsistent {
                reason: "a bucket has no key range",
            })
    }

    pub(super) fn put_range(&mut self, bucket: BucketId, row: &RangeRow) {
        self.put(key::data::range(bucket, ""), row);
        if let Some(owner) = &row.quota_owner {
            let charge = (owner.clone(), row.counters.into());
            self.cached.charges.insert(bucket, charge);
        }
    }

    /// Returns the owner and the new usage of each changed bucket that counts toward a share.
    pub(super) fn take_charges(&mut self) -> BTreeMap<BucketId, (CanonicalId, Usage)> {
        std::mem::take(&mut self.cached.charges)
    }

    /// Returns the version or delete marker with this id, which may be the null version.
    pub(super) fn version(
        &self,
        bucket: BucketId,
        key: &ObjectKey,
        id: VersionId,
    ) -> Result<Option<VersionRow>, StoreError> {
        let row = self.get(&key::data::version(bucket, key, id.order()))?;
        Ok(row.filter(|row| row.random() == id.random()))
    }

    /// Drops all writes of a refused command. The group's clock still advances.
    pub(super) fn discard(&mut self) {
        self.rows.discard();
        self.cached = self.initial.clone();
    }

    /// Returns the pending writes, including the changes of the cached rows.
    pub(super) fn into_writes(mut self) -> Writes {
        if let Some((stored, changed)) = self.cached.collection.take()
            && stored != changed
        {
            self.put(key::data::collection(), &changed);
        }
        let row = self.cached.group.clone();
        self.put(key::group(), &row);
        self.rows.into_writes()
    }
}

/// Subtracts from a stored counter. Fails on underflow, which means that the rows are inconsistent.
pub(super) fn subtract(count: &mut u64, by: u64, reason: &'static str) -> Result<(), StoreError> {
    *count = count
        .checked_sub(by)
        .ok_or(StoreError::Inconsistent { reason })?;
    Ok(())
}
