//! Lists the archived versions of a group. The position between two pages is the key of the next row.

use bytes::Bytes;
use cairn_types::archive::RemoteCopy;
use cairn_types::namespace::data::{ArchivedVersion, LifecycleView};

use crate::record::object::VersionRow;
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Maximum number of versions that a page visits, including those that are not archived.
const MAX_VISITED: usize = 4_000;

/// Total length of the rows and their keys after which a page ends, in bytes.
const MAX_READ_LEN: usize = 2 << 20;

/// Returns whether a version in these rows of a data group refers to a remote copy.
///
/// # Errors
/// When the rows cannot be read.
pub fn refers_to_copy(store: &dyn Store, id: u128) -> Result<bool, StoreError> {
    let row_key = key::lifecycle::referenced_copy(id);
    Ok(store.get(row_key.as_bytes())?.is_some())
}

/// Returns the page that starts at `from`.
pub(super) fn page(store: &dyn Store, from: &[u8]) -> Result<LifecycleView, StoreError> {
    let mut versions = Vec::new();
    let mut next = None;
    if has_any(store)? {
        let table = key::data::all_versions();
        let mut cursor = record::cursor_at(store, &table, from.max(table.as_slice()))?;
        let mut visited = 0;
        let mut read_len = 0;
        while let Some((row_key, value)) = cursor.current()
            && row_key.starts_with(&table)
        {
            if visited >= MAX_VISITED || read_len >= MAX_READ_LEN {
                next = Some(Bytes::copy_from_slice(row_key));
                break;
            }
            visited += 1;
            read_len += row_key.len() + value.len();
            versions.extend(describe(row_key, value)?);
            cursor.next()?;
        }
    }
    Ok(LifecycleView::ArchivedVersions { versions, next })
}

fn has_any(store: &dyn Store) -> Result<bool, StoreError> {
    let table = key::lifecycle::referenced_copies();
    let cursor = record::cursor_at(store, &table, &table)?;
    let first = cursor.current();
    Ok(first.is_some_and(|(row_key, _)| row_key.starts_with(&table)))
}

/// Returns `None` unless the row is that of an archived version.
fn describe(row_key: &[u8], value: &[u8]) -> Result<Option<ArchivedVersion>, StoreError> {
    let row: VersionRow = record::decode(Bytes::copy_from_slice(value))?;
    let Some(object) = row.into_object() else {
        return Ok(None);
    };
    let Some(archive) = object.archive.clone() else {
        return Ok(None);
    };
    let (object_key, order) = key::data::parse_version(row_key)?;
    let version = object.into_version(object_key, order);
    Ok(Some(ArchivedVersion {
        bucket: key::data::parse_bucket_of_version(row_key)?,
        stored_len: RemoteCopy::len_for(&version),
        key: version.key,
        version: version.version,
        is_null: version.is_null,
        is_restored: archive.is_restored(),
        copy: archive.copy,
    }))
}
