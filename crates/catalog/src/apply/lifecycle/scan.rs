//! Scans buckets: makes all their keys due, one page per command.

use cairn_types::id::BucketId;
use cairn_types::name::ObjectKey;

use super::schedule::{KeyChange, ScheduleEntry};
use crate::apply::context::CommandContext;
use crate::apply::limits;
use crate::error::Error;
use crate::key;
use crate::record::lifecycle::ScanRow;
use crate::store::{Store, StoreError};

/// Starts a scan, or extends a running scan to one full cycle from its position. The bucket must have the
/// schedule enabled.
pub(in crate::apply) fn start(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
) -> Result<(), StoreError> {
    let row_key = key::lifecycle::scan(bucket);
    let mut scan = context.get(&row_key)?.unwrap_or_default();
    scan.last.clone_from(&scan.after);
    context.put(row_key, &scan);
    Ok(())
}

/// Ends the scan of a bucket, if one is running.
pub(in crate::apply) fn cancel(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
) -> Result<(), StoreError> {
    let row_key = key::lifecycle::scan(bucket);
    // Deleting a row that does not exist would change the state hash of older commands.
    if context.get(&row_key)?.is_some() {
        context.delete(row_key);
    }
    Ok(())
}

/// Makes at most `limit` further keys of a running scan due.
///
/// Cost: one seek, and one more for each key with open uploads.
pub(super) fn advance(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    limit: u32,
) -> Result<(), Error> {
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    limits::check_item_count(limit)?;
    let row_key = key::lifecycle::scan(bucket);
    let Some(ScanRow { after, last }) = context.get(&row_key)? else {
        return Ok(());
    };
    let will_wrap = last.is_some() && after >= last;
    // Reading one key more than the limit shows whether any remain.
    let page = KeyPage {
        bucket,
        after: after.as_ref(),
        last: last.as_ref().filter(|_| !will_wrap),
        limit: limit + 1,
    };
    let mut keys = page.read(context)?;
    let has_more = keys.len() > limit;
    keys.truncate(limit);
    for key in &keys {
        ScheduleEntry::read(context, bucket, key)?.make_due(context, KeyChange::Compatible);
    }
    if has_more || will_wrap {
        let after = keys.pop().filter(|_| has_more);
        context.put(row_key, &ScanRow { after, last });
    } else {
        context.delete(row_key);
    }
    Ok(())
}

/// The first `limit` keys in a range of a bucket.
#[derive(Clone, Copy)]
struct KeyPage<'a> {
    bucket: BucketId,
    /// Exclusive start; `None` for the beginning of the bucket.
    after: Option<&'a ObjectKey>,
    /// Inclusive end; `None` for the end of the bucket.
    last: Option<&'a ObjectKey>,
    limit: usize,
}

impl KeyPage<'_> {
    /// Returns the keys that have versions or open uploads, in order.
    fn read(self, context: &CommandContext<'_>) -> Result<Vec<ObjectKey>, StoreError> {
        let mut keys = self.with_versions(context.rows())?;
        if context.range(self.bucket)?.counters.uploads > 0 {
            // Most entries of uploads are deleted rows, so the search must not go beyond this page.
            let last = keys.get(self.limit - 1).or(self.last);
            let with_uploads = KeyPage { last, ..self }.with_uploads(context.rows())?;
            keys.extend(with_uploads);
            keys.sort();
            keys.dedup();
            keys.truncate(self.limit);
        }
        Ok(keys)
    }

    fn with_versions(self, store: &dyn Store) -> Result<Vec<ObjectKey>, StoreError> {
        let row_of = |key: &ObjectKey| key::data::object_key(self.bucket, key).into_bytes();
        let (from, end) = self.row_range(key::data::object_keys(self.bucket), row_of);
        let mut keys = Vec::new();
        let mut cursor = store.cursor_before(&end);
        cursor.seek(&from)?;
        while let Some((row_key, _)) = cursor.current()
            && row_key < end.as_slice()
            && keys.len() < self.limit
        {
            keys.push(key::data::parse_object_key(row_key)?);
            cursor.next()?;
        }
        Ok(keys)
    }

    fn with_uploads(self, store: &dyn Store) -> Result<Vec<ObjectKey>, StoreError> {
        let rows_of = |key: &ObjectKey| key::data::upload_entries_of(self.bucket, key.as_str());
        let (from, end) = self.row_range(key::data::upload_entry_prefix(self.bucket, ""), rows_of);
        let mut keys = Vec::new();
        let mut cursor = store.cursor_before(&end);
        cursor.seek(&from)?;
        while let Some((row_key, _)) = cursor.current()
            && row_key < end.as_slice()
            && keys.len() < self.limit
        {
            let (upload, _) = key::data::parse_upload_entry(row_key)?;
            cursor.seek(&key::after_prefix(rows_of(&upload.key)))?;
            keys.push(upload.key);
        }
        Ok(keys)
    }

    /// Returns the start and the exclusive end of the range in a table. `prefix` selects the table's rows of
    /// the bucket, and `rows_of` returns the prefix for the rows of one key.
    fn row_range(
        self,
        prefix: Vec<u8>,
        rows_of: impl Fn(&ObjectKey) -> Vec<u8>,
    ) -> (Vec<u8>, Vec<u8>) {
        let end = key::after_prefix(self.last.map_or_else(|| prefix.clone(), &rows_of));
        let from = self.after.map(rows_of).map_or(prefix, key::after_prefix);
        (from, end)
    }
}
