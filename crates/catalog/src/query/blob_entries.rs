//! Queries for referenced blobs with their extents, as repair and the census need them.
//!
//! An extent is stored in the row of its version or part. Each page therefore reads one such row per blob,
//! and ends early once it has read `MAX_READ_LEN` bytes of them.

use std::collections::HashMap;

use bytes::Bytes;
use cairn_types::id::{BlobId, BucketId, Order};
use cairn_types::namespace::DataView;
use cairn_types::namespace::data::{BlobEntry, BlobHolder, BlobSharer, UploadKey, extents};
use cairn_types::object::Content;
use cairn_types::storage_class::StorageClass;

use super::{check_limit, malformed};
use crate::error::Error;
use crate::key::{self, RowKey};
use crate::record::blob::{BlobReferrer, BlobRow};
use crate::record::object::VersionRow;
use crate::record::upload::UploadRow;
use crate::record::{self, Record};
use crate::store::{Store, StoreError};

/// Maximum number of entries of a page. With the longest keys, the reply has 1.4 MB.
const MAX_ENTRIES: u32 = 1_000;

/// Maximum number of blob rows that a page visits, including those of freed and condemned blobs.
const MAX_VISITED: usize = 10_000;

/// Total length of the rows of versions, parts and uploads after which a page ends, in bytes.
const MAX_READ_LEN: usize = 2 << 20;

/// Returns a page of the referenced blobs of one placement group, starting at `from`.
pub(super) fn of_placement_group(
    store: &dyn Store,
    from: BlobId,
    limit: u32,
) -> Result<DataView, Error> {
    let mut page = EntryPage::new(store, limit)?;
    let mut cursor = record::table_cursor_at(store, key::data::blob(from).as_bytes())?;
    while let Some((row_key, value)) = cursor.current()
        && let Some(blob) = key::data::parse_blob(row_key)?
        && blob.placement_group() == from.placement_group()
    {
        if page.is_full() {
            return Ok(page.finish(Some(blob)));
        }
        page.visit(blob, Some(record::decode(Bytes::copy_from_slice(value))?))?;
        cursor.next()?;
    }
    Ok(page.finish(None))
}

/// Returns those of `blobs` that are referenced.
pub(super) fn by_id(store: &dyn Store, blobs: &[BlobId]) -> Result<DataView, Error> {
    let count = u32::try_from(blobs.len()).unwrap_or(u32::MAX);
    let page = EntryPage::new(store, count);
    let mut page = page.map_err(|_| malformed("a query must name 1 to 1000 blobs"))?;
    for &blob in blobs {
        if page.is_full() {
            return Ok(page.finish(Some(blob)));
        }
        page.visit(blob, record::get(store, &key::data::blob(blob))?)?;
    }
    Ok(page.finish(None))
}

/// Returns a page of the degraded blobs after `after`.
pub(super) fn degraded(
    store: &dyn Store,
    after: Option<BlobId>,
    limit: u32,
) -> Result<DataView, Error> {
    let mut page = EntryPage::new(store, limit)?;
    let mut cursor = record::table_cursor_at(
        store,
        key::data::degraded(after.unwrap_or(BlobId::from_bits(0))).as_bytes(),
    )?;
    while let Some((row_key, _)) = cursor.current()
        && let Some(blob) = key::data::parse_degraded(row_key)?
    {
        if page.is_full() {
            return Ok(page.finish(Some(blob)));
        }
        if Some(blob) != after {
            page.visit(blob, record::get(store, &key::data::blob(blob))?)?;
        }
        cursor.next()?;
    }
    Ok(page.finish(None))
}

/// Page that is being filled.
struct EntryPage<'a> {
    store: &'a dyn Store,
    limit: usize,
    entries: Vec<BlobEntry>,
    visited: usize,
    read_len: usize,
    /// Entries of all blobs of the versions and parts that were read, so that a row with many extents is
    /// decoded once.
    known: HashMap<BlobId, BlobEntry>,
    /// Storage classes of the multipart versions that were read, so that each is decoded once.
    classes: HashMap<(BucketId, Order), StorageClass>,
}

impl<'a> EntryPage<'a> {
    fn new(store: &'a dyn Store, limit: u32) -> Result<Self, Error> {
        Ok(Self {
            store,
            limit: check_limit(limit, 1, MAX_ENTRIES)?,
            entries: Vec::new(),
            visited: 0,
            read_len: 0,
            known: HashMap::new(),
            classes: HashMap::new(),
        })
    }

    fn is_full(&self) -> bool {
        self.entries.len() >= self.limit
            || self.visited >= MAX_VISITED
            || self.read_len >= MAX_READ_LEN
    }

    /// Adds the entry of a blob if its row marks it as referenced.
    fn visit(&mut self, blob: BlobId, row: Option<BlobRow>) -> Result<(), StoreError> {
        self.visited += 1;
        let Some(BlobRow::Referenced(referrers)) = row else {
            return Ok(());
        };
        // The entry of a shared blob may be known from another of its referrers.
        if !self.known.contains_key(&blob) || !referrers.others.is_empty() {
            self.load(&referrers.first)?;
        }
        let entry = self.known.remove(&blob);
        let mut entry = entry.ok_or_else(BlobReferrer::dangling)?;
        for other in &referrers.others {
            let (holder, _, storage_class) = self.read_holder(other)?;
            let key = match other {
                BlobReferrer::Version { key, .. } => key.clone(),
                BlobReferrer::Part { upload, .. } => upload.key.clone(),
            };
            self.read_len += key.as_str().len();
            entry.sharers.push(BlobSharer {
                key,
                holder,
                storage_class,
            });
        }
        let missing = &mut entry.extent.missing_shards;
        if !missing.is_empty() && record::get(self.store, &key::data::degraded(blob))?.is_none() {
            missing.clear();
        }
        self.entries.push(entry);
        Ok(())
    }

    /// Reads a version or part, and adds its blobs to `known`.
    fn load(&mut self, referrer: &BlobReferrer) -> Result<(), StoreError> {
        let (holder, content, storage_class) = self.read_holder(referrer)?;
        let (bucket, key) = match referrer {
            BlobReferrer::Version { bucket, key, .. } => (*bucket, key),
            BlobReferrer::Part { upload, .. } => (upload.bucket, &upload.key),
        };
        let extents = extents(&content);
        let is_only_blob = extents.len() == 1 && matches!(holder, BlobHolder::Version { .. });
        for extent in extents {
            let entry = BlobEntry {
                extent: extent.clone(),
                bucket,
                key: key.clone(),
                holder,
                is_only_blob,
                storage_class,
                sharers: Vec::new(),
            };
            self.known.insert(extent.blob, entry);
        }
        // Each entry has its own copy of the key.
        self.read_len += extents.len().saturating_sub(1) * key.as_str().len();
        Ok(())
    }

    fn read_holder(
        &mut self,
        referrer: &BlobReferrer,
    ) -> Result<(BlobHolder, Content, StorageClass), StoreError> {
        match referrer {
            BlobReferrer::Version { bucket, key, order } => {
                let row = self.read(&key::data::version(*bucket, key, *order))?;
                let object = row.and_then(VersionRow::into_object);
                let object = object.ok_or_else(BlobReferrer::dangling)?;
                let holder = BlobHolder::Version {
                    version: object.id(*order),
                    is_null: object.is_null,
                };
                Ok((holder, object.content, object.headers.storage_class))
            }
            BlobReferrer::Part { upload, number } => {
                let part = self.read(&key::data::part(upload, *number))?;
                let part = part.ok_or_else(BlobReferrer::dangling)?;
                let state = self.read(&key::data::upload(upload))?;
                let holder = BlobHolder::Part {
                    upload: upload.upload,
                    number: *number,
                    is_completed: matches!(state, Some(UploadRow::Completed { .. })),
                };
                let class = match state {
                    Some(UploadRow::Open(info)) => info.headers.storage_class,
                    Some(UploadRow::Completed { order }) => self.read_class(upload, order)?,
                    // The part awaits its cleanup.
                    None => StorageClass::Standard,
                };
                Ok((holder, part.content, class))
            }
        }
    }

    /// Returns the storage class of the version at `order`, which `upload` has created.
    fn read_class(&mut self, upload: &UploadKey, order: Order) -> Result<StorageClass, StoreError> {
        if let Some(class) = self.classes.get(&(upload.bucket, order)) {
            return Ok(*class);
        }
        let row = self.read(&key::data::version(upload.bucket, &upload.key, order))?;
        let object = row.and_then(VersionRow::into_object);
        let object = object.ok_or_else(BlobReferrer::dangling)?;
        let class = object.headers.storage_class;
        self.classes.insert((upload.bucket, order), class);
        Ok(class)
    }

    /// Reads a row and counts its length.
    fn read<R: Record>(&mut self, key: &RowKey<R>) -> Result<Option<R>, StoreError> {
        let value = self.store.get(key.as_bytes())?;
        self.read_len += value.as_ref().map_or(0, Bytes::len);
        value.map(record::decode).transpose()
    }

    fn finish(self, next: Option<BlobId>) -> DataView {
        let entries = self.entries;
        DataView::Blobs { entries, next }
    }
}
