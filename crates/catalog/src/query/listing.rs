//! Lists objects and uploads in key order, grouping keys that have a common prefix.
//!
//! A listing needs one seek to find its first row, and one more to skip past each common prefix. Keys sort by
//! their UTF-8 bytes.
//!
//! A page ends early if the store's cursor has used up its budget. Such a page is never empty, so its marker is a
//! listed key or common prefix, from which every S3 client can continue.

use bytes::Bytes;
use cairn_types::id::UploadId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::DataView;
use cairn_types::namespace::data::{
    ListObjects, ListUploads, ListedObject, ListedUpload, UploadKey,
};

use super::{bucket, check_limit};
use crate::error::Error;
use crate::record::object::CurrentObjectRow;
use crate::record::upload::{UploadEntryRow, UploadRow};
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Maximum number of rows per page.
pub(super) const MAX_PAGE_LEN: u32 = 1_000;

/// Prefix and delimiter of a listing.
#[derive(Debug, Clone, Copy)]
pub(super) struct KeyFilter<'a> {
    pub(super) prefix: &'a str,
    pub(super) delimiter: &'a str,
}

impl KeyFilter<'_> {
    /// Returns the common prefix that a listing shows instead of the key `text`; `None` if the listing shows
    /// the key itself or omits it.
    pub(super) fn common_prefix<'k>(&self, text: &'k str) -> Option<&'k str> {
        let rest = text.strip_prefix(self.prefix)?;
        if self.delimiter.is_empty() {
            return None;
        }
        let (before, _) = rest.split_once(self.delimiter)?;
        text.get(..self.prefix.len() + before.len() + self.delimiter.len())
    }
}

/// Returns a page of current objects.
pub(super) fn objects(store: &dyn Store, query: &ListObjects) -> Result<DataView, Error> {
    bucket::check_exists(store, query.bucket)?;
    let limit = check_limit(query.limit, 0, MAX_PAGE_LEN)?;
    let filter = KeyFilter {
        prefix: &query.prefix,
        delimiter: &query.delimiter,
    };
    let table = key::data::current_prefix(query.bucket, &query.prefix);
    let start = match filter.common_prefix(&query.after) {
        Some(common) => key::after_prefix(key::data::current_prefix(query.bucket, common)),
        None if query.after.is_empty() => table.clone(),
        None => {
            key::after_prefix(key::data::current_object(query.bucket, &query.after).into_bytes())
        }
    };
    let mut page = PageBuilder::new(limit);
    let mut cursor = store.cursor_before(&key::after_prefix(table.clone()));
    if limit > 0 {
        cursor.seek(start.as_slice().max(&table))?;
    }
    while let Some((row_key, value)) = cursor.current().filter(|(key, _)| key.starts_with(&table)) {
        if page.is_full() {
            page.is_truncated = true;
            break;
        }
        let text = key::data::parse_current(row_key)?;
        if let Some(common) = filter.common_prefix(&text) {
            let rows = key::data::current_prefix(query.bucket, common);
            page.add_common_prefix(common);
            page.end_if_over_budget(cursor.seek(&key::after_prefix(rows)))?;
        } else {
            page.add(&text, listed_object(&text, value)?);
            page.end_if_over_budget(cursor.next())?;
        }
    }
    Ok(DataView::Objects {
        next: page.is_truncated.then_some(page.last),
        objects: page.rows,
        common_prefixes: page.common_prefixes,
    })
}

/// Returns a page of open uploads, by key and then in the order of their creation.
pub(super) fn uploads(store: &dyn Store, query: &ListUploads) -> Result<DataView, Error> {
    bucket::check_exists(store, query.bucket)?;
    let limit = check_limit(query.limit, 0, MAX_PAGE_LEN)?;
    let filter = KeyFilter {
        prefix: &query.prefix,
        delimiter: &query.delimiter,
    };
    let table = key::data::upload_entry_prefix(query.bucket, &query.prefix);
    let start = match filter.common_prefix(&query.after_key) {
        Some(common) => key::after_prefix(key::data::upload_entry_prefix(query.bucket, common)),
        None if query.after_key.is_empty() => table.clone(),
        None => start_after_upload(store, query)?,
    };
    let mut page = PageBuilder::new(limit);
    let mut last_upload = None;
    let mut cursor = store.cursor_before(&key::after_prefix(table.clone()));
    if limit > 0 {
        cursor.seek(start.as_slice().max(&table))?;
    }
    while let Some((row_key, value)) = cursor.current().filter(|(key, _)| key.starts_with(&table)) {
        let (upload, initiated) = key::data::parse_upload_entry(row_key)?;
        if query.hides_imports && is_imported(store, &upload)? {
            // An empty page would have no marker.
            if page.last.is_empty() {
                cursor.next()?;
            } else {
                page.end_if_over_budget(cursor.next())?;
            }
            continue;
        }
        if page.is_full() {
            page.is_truncated = true;
            break;
        }
        if let Some(common) = filter.common_prefix(upload.key.as_str()) {
            let entries = key::data::upload_entry_prefix(query.bucket, common);
            page.add_common_prefix(common);
            page.end_if_over_budget(cursor.seek(&key::after_prefix(entries)))?;
            last_upload = None;
        } else {
            let row: UploadEntryRow = record::decode(Bytes::copy_from_slice(value))?;
            last_upload = Some(upload.upload);
            let listed = ListedUpload {
                key: upload.key.clone(),
                upload: upload.upload,
                initiated,
                checksum: row.checksum,
                owner: row.owner,
                initiator: row.initiator,
                storage_class: row.storage_class,
            };
            page.add(upload.key.as_str(), listed);
            page.end_if_over_budget(cursor.next())?;
        }
    }
    Ok(DataView::Uploads {
        next: page.is_truncated.then_some((page.last, last_upload)),
        uploads: page.rows,
        common_prefixes: page.common_prefixes,
    })
}

fn is_imported(store: &dyn Store, upload: &UploadKey) -> Result<bool, StoreError> {
    let Some(UploadRow::Open(info)) = record::get(store, &key::data::upload(upload))? else {
        return Ok(false);
    };
    Ok(info.settings.origin().is_imported())
}

/// Rows and common prefixes collected for a page.
pub(super) struct PageBuilder<R> {
    limit: usize,
    pub(super) rows: Vec<R>,
    pub(super) common_prefixes: Vec<String>,
    /// Last key or common prefix on the page.
    pub(super) last: String,
    pub(super) is_truncated: bool,
}

impl<R> PageBuilder<R> {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            rows: Vec::new(),
            common_prefixes: Vec::new(),
            last: String::new(),
            is_truncated: false,
        }
    }

    pub(super) fn add(&mut self, key: &str, row: R) {
        self.rows.push(row);
        key.clone_into(&mut self.last);
    }

    pub(super) fn add_common_prefix(&mut self, common_prefix: &str) {
        self.common_prefixes.push(common_prefix.to_owned());
        common_prefix.clone_into(&mut self.last);
    }

    /// Takes the result of moving the cursor past the last entry, and truncates the page if the cursor has used up
    /// its budget.
    pub(super) fn end_if_over_budget(
        &mut self,
        moved: Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        if let Err(StoreError::OverBudget { .. }) = moved {
            self.is_truncated = true;
            return Ok(());
        }
        moved
    }

    pub(super) fn is_full(&self) -> bool {
        self.rows.len() + self.common_prefixes.len() >= self.limit
    }
}

fn listed_object(key: &str, value: &[u8]) -> Result<ListedObject, StoreError> {
    let row: CurrentObjectRow = record::decode(Bytes::copy_from_slice(value))?;
    let key = ObjectKey::parse(key).map_err(|_| StoreError::Inconsistent {
        reason: "a current object has an invalid key",
    })?;
    Ok(ListedObject {
        key,
        len: row.len,
        etag: row.etag,
        last_modified: row.last_modified,
        checksum: row.checksum,
        owner: row.owner,
        storage_class: row.storage_class,
    })
}

/// Returns the position of the first upload after `after_key` and `after_upload`.
///
/// Uploads of a key are in the order of their creation, which the upload id does not contain. If the upload
/// no longer exists, the listing repeats all uploads of the key: listing an upload twice is better than
/// omitting one.
fn start_after_upload(store: &dyn Store, query: &ListUploads) -> Result<Vec<u8>, StoreError> {
    let of_key = key::data::upload_entries_of(query.bucket, &query.after_key);
    match query.after_upload {
        None => Ok(key::after_prefix(of_key)),
        Some(id) => match entry_key(store, query, id)? {
            Some(entry) => Ok(key::after_prefix(entry)),
            None => Ok(of_key),
        },
    }
}

fn entry_key(
    store: &dyn Store,
    query: &ListUploads,
    upload: UploadId,
) -> Result<Option<Vec<u8>>, StoreError> {
    let Ok(key) = ObjectKey::parse(&query.after_key) else {
        return Ok(None);
    };
    let upload = UploadKey {
        bucket: query.bucket,
        key,
        upload,
    };
    match record::get(store, &key::data::upload(&upload))? {
        Some(UploadRow::Open(info)) => {
            let entry = key::data::upload_entry(&upload, info.sequence, info.initiated);
            Ok(Some(entry.into_bytes()))
        }
        Some(UploadRow::Completed { .. }) | None => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_prefix_ends_at_first_delimiter_after_prefix() {
        let roll = |prefix, delimiter, key| KeyFilter { prefix, delimiter }.common_prefix(key);
        assert_eq!(roll("", "/", "a/b/c"), Some("a/"));
        assert_eq!(roll("a/", "/", "a/b/c"), Some("a/b/"));
        assert_eq!(roll("a", "/", "a/b/c"), Some("a/"));
        assert_eq!(roll("a/b", "/", "a/b"), None);
        assert_eq!(roll("x", "/", "a/b"), None);
        assert_eq!(roll("", "", "a/b"), None);
        assert_eq!(roll("", "→", "a→b"), Some("a→"));
        assert_eq!(roll("", "//", "a/b//c"), Some("a/b//"));
        assert_eq!(roll("a", "aa", "aaaa"), Some("aaa"));
    }
}
