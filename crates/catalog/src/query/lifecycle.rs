//! Queries for the schedule, the histories of keys, scans and remote copies.

use bytes::Bytes;
use cairn_types::id::{BucketId, Order, UploadId, VersionId};
use cairn_types::lock::ObjectLock;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{
    KeyHistory, LifecycleQuery, LifecycleView, ObjectSummary, ScheduledKey, VersionSummary,
};
use cairn_types::time::Timestamp;

use super::listing::MAX_PAGE_LEN;
use super::{archived, check_limit};
use crate::error::Error;
use crate::record::lifecycle::{CopyRow, ScanRow};
use crate::record::object::VersionRow;
use crate::store::{Store, StoreError};
use crate::{clock, key, record};

/// Maximum number of scans, copies or versions of one key in a page.
const MAX_ITEMS: usize = 1_000;

/// Maximum number of uploads in a history.
const MAX_UPLOADS: usize = 100;

/// Length of the rows after which a page of a history ends, in bytes.
const MAX_HISTORY_READ_LEN: usize = 1 << 20;

/// Length of the rows after which a page of due keys ends, in bytes. With the last key's history, the reply
/// stays below the 4 MiB of a message.
const MAX_DUE_READ_LEN: usize = 2 << 20;

/// Bytes that each key, version and upload is counted with for its id and time in the reply.
const ITEM_OVERHEAD: usize = 32;

pub(super) fn view(store: &dyn Store, query: &LifecycleQuery) -> Result<LifecycleView, Error> {
    match query {
        LifecycleQuery::Due {
            after,
            until,
            limit,
        } => due(store, after.as_ref(), *until, *limit).map(LifecycleView::Due),
        LifecycleQuery::History { bucket, key, after } => {
            let page = HistoryReader::open(store, *bucket)?.page(store, key, *after)?;
            Ok(LifecycleView::History(page.history))
        }
        LifecycleQuery::BucketWithUploads { after } => {
            let mut table = key::data::upload_entry_prefix(*after, "");
            let from = key::after_prefix(table.clone());
            table.truncate(1);
            let cursor = record::cursor_at(store, &table, &from)?;
            let row = cursor.current().filter(|(key, _)| key.starts_with(&table));
            let entry = row.map(|(key, _)| key::data::parse_upload_entry(key));
            let bucket = entry.transpose()?.map(|(upload, _)| upload.bucket);
            Ok(LifecycleView::BucketWithUploads(bucket))
        }
        LifecycleQuery::Scans => {
            let table = key::lifecycle::scans();
            let rows = record::scan::<ScanRow>(store, &table, &table, MAX_ITEMS)?;
            let buckets = rows.iter().map(|(id, _)| key::lifecycle::parse_scan(id));
            Ok(LifecycleView::Scans(buckets.collect::<Result<_, _>>()?))
        }
        LifecycleQuery::UnreferencedCopies { after } => {
            let table = key::lifecycle::unreferenced_copies();
            let last = after.map(|id| key::lifecycle::unreferenced_copy(id).into_bytes());
            let from = last.map_or_else(|| table.clone(), key::after_prefix);
            let rows = record::scan(store, &table, &from, MAX_ITEMS)?;
            let copies = rows.into_iter().map(|(_, CopyRow(copy))| copy);
            Ok(LifecycleView::UnreferencedCopies(copies.collect()))
        }
        LifecycleQuery::ArchivedVersions { from } => Ok(archived::page(store, from)?),
    }
}

/// Returns a row key before which the table of due keys is empty.
pub(crate) fn schedule_start(store: &dyn Store) -> Result<Vec<u8>, StoreError> {
    Ok(
        match record::get(store, &key::lifecycle::schedule_start())? {
            Some(row) => row.0,
            None => key::lifecycle::due_at(Timestamp::from_millis(0)),
        },
    )
}

/// Returns at most `limit` open uploads of a key with their creation times, oldest first.
pub(crate) fn oldest_uploads(
    store: &dyn Store,
    bucket: BucketId,
    key: &ObjectKey,
    limit: usize,
) -> Result<Vec<(UploadId, Timestamp)>, StoreError> {
    let prefix = key::data::upload_entries_of(bucket, key.as_str());
    let mut uploads = Vec::new();
    let mut cursor = record::cursor_at(store, &prefix, &prefix)?;
    while let Some((row_key, _)) = cursor.current()
        && row_key.starts_with(&prefix)
        && uploads.len() < limit
    {
        let (upload, initiated) = key::data::parse_upload_entry(row_key)?;
        uploads.push((upload.upload, initiated));
        cursor.next()?;
    }
    Ok(uploads)
}

/// Returns a page of due keys. Cost: one point read and one seek if no key is due.
fn due(
    store: &dyn Store,
    after: Option<&ScheduledKey>,
    until: Timestamp,
    limit: u32,
) -> Result<Vec<(ScheduledKey, KeyHistory)>, Error> {
    let limit = check_limit(limit, 1, MAX_PAGE_LEN)?;
    let mut from = schedule_start(store)?;
    if let Some(after) = after {
        let last = key::lifecycle::due(after.due, after.bucket, &after.key);
        from = from.max(key::after_prefix(last.into_bytes()));
    }
    let end = key::after_prefix(key::lifecycle::due_at(until));
    let mut keys = Vec::new();
    let mut read_len = 0;
    let mut last_reader: Option<HistoryReader> = None;
    let mut cursor = store.cursor_before(&end);
    cursor.seek(&from)?;
    while let Some((row_key, _)) = cursor.current()
        && row_key < end.as_slice()
        && keys.len() < limit
        && read_len < MAX_DUE_READ_LEN
    {
        let entry = key::lifecycle::parse_due(row_key)?;
        let reader = match last_reader {
            Some(reader) if reader.bucket == entry.bucket => reader,
            Some(_) | None => HistoryReader::open(store, entry.bucket)?,
        };
        last_reader = Some(reader);
        let page = reader.page(store, &entry.key, None)?;
        read_len += ITEM_OVERHEAD + row_key.len() + page.read_len;
        keys.push((entry, page.history));
        cursor.next()?;
    }
    Ok(keys)
}

/// Reader of the histories of one bucket's keys. It needs no seek if the bucket is unversioned and has no
/// open uploads.
#[derive(Clone, Copy)]
struct HistoryReader {
    bucket: BucketId,
    is_versioned: bool,
    has_uploads: bool,
    /// Whether the group's clock has corrections.
    is_corrected: bool,
}

impl HistoryReader {
    fn open(store: &dyn Store, bucket: BucketId) -> Result<Self, Error> {
        let row = record::get(store, &key::data::bucket(bucket))?;
        let range = record::get(store, &key::data::range(bucket, ""))?;
        let (row, range) = row.zip(range).ok_or(Refusal::NoSuchBucket)?;
        Ok(Self {
            bucket,
            is_versioned: row.versioning.is_some(),
            has_uploads: range.counters.uploads > 0,
            is_corrected: !clock::corrections(store)?.is_empty(),
        })
    }

    /// Returns a page with true times, which differ from the stored ones if the clock was behind.
    fn page(
        self,
        store: &dyn Store,
        key: &ObjectKey,
        after: Option<VersionId>,
    ) -> Result<HistoryPage, StoreError> {
        let mut page = self.stored_page(store, key, after)?;
        if !self.is_corrected {
            return Ok(page);
        }
        let corrections = clock::corrections(store)?;
        let corrected = |date, lock| clock::corrected(&corrections, date, lock);
        for version in &mut page.history.versions {
            if let Some(object) = &mut version.object {
                object.lock = corrected(version.last_modified, object.lock).1;
            }
            version.last_modified = corrected(version.last_modified, ObjectLock::default()).0;
        }
        for (_, initiated) in &mut page.history.uploads {
            *initiated = corrected(*initiated, ObjectLock::default()).0;
        }
        Ok(page)
    }

    fn stored_page(
        self,
        store: &dyn Store,
        key: &ObjectKey,
        after: Option<VersionId>,
    ) -> Result<HistoryPage, StoreError> {
        let mut page = HistoryPage::default();
        let scheduled = record::get(store, &key::lifecycle::scheduled(self.bucket, key))?;
        page.history.stamp = scheduled.map_or(0, |row| row.stamp);
        if self.has_uploads && after.is_none() {
            page.history.uploads = oldest_uploads(store, self.bucket, key, MAX_UPLOADS)?;
            page.read_len += ITEM_OVERHEAD * page.history.uploads.len();
        }
        let Some(row) = record::get(store, &key::data::object_key(self.bucket, key))? else {
            return Ok(page);
        };
        let row_key = |order| key::data::version(self.bucket, key, order).into_bytes();
        let prefix = key::data::versions_of(self.bucket, key.as_str());
        match after {
            Some(after) => {
                page.add_versions(store, &prefix, &key::after_prefix(row_key(after.order())))?;
            }
            None if self.is_versioned => page.add_versions(store, &prefix, &row_key(row.newest))?,
            None => {
                let value = store.get(&row_key(row.newest))?;
                let value = value.ok_or(StoreError::Inconsistent {
                    reason: "a key refers to a missing version",
                })?;
                page.add_version(row.newest, value)?;
            }
        }
        Ok(page)
    }
}

/// Page of a history, with the number of bytes that were read for it.
#[derive(Default)]
struct HistoryPage {
    history: KeyHistory,
    read_len: usize,
}

impl HistoryPage {
    /// Adds the versions whose row keys have `prefix`, beginning at `from`, until the page is full.
    fn add_versions(
        &mut self,
        store: &dyn Store,
        prefix: &[u8],
        from: &[u8],
    ) -> Result<(), StoreError> {
        let mut cursor = record::cursor_at(store, prefix, from)?;
        while let Some((row_key, value)) = cursor.current()
            && row_key.starts_with(prefix)
        {
            if self.history.versions.len() >= MAX_ITEMS || self.read_len >= MAX_HISTORY_READ_LEN {
                self.history.has_more_versions = true;
                break;
            }
            let (_, order) = key::data::parse_version(row_key)?;
            self.add_version(order, Bytes::copy_from_slice(value))?;
            cursor.next()?;
        }
        Ok(())
    }

    fn add_version(&mut self, order: Order, value: Bytes) -> Result<(), StoreError> {
        self.read_len += ITEM_OVERHEAD + value.len();
        let row: VersionRow = record::decode(value)?;
        self.history.versions.push(VersionSummary {
            version: row.id(order),
            is_null: row.is_null(),
            last_modified: row.last_modified(),
            replication: row.replication().cloned().map(Box::new),
            object: row.into_object().map(|object| ObjectSummary {
                len: object.len,
                restore: object.restore_state(),
                storage_class: object.headers.storage_class,
                lock: object.settings.lock,
                tags: object.settings.tags,
            }),
        });
        Ok(())
    }
}
