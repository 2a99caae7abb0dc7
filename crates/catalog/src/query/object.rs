//! Queries for single versions.

use cairn_types::id::{BucketId, Order, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::RequestedBytes;
use cairn_types::namespace::{DataView, Refusal};
use cairn_types::object::Content;
use cairn_types::version::NamedVersion;

use super::{bucket, upload};
use crate::error::Error;
use crate::record::import::ForeignIdRow;
use crate::record::object::{ObjectRow, VersionRow};
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Returns a version with everything in its row, including inline bytes and extents.
pub(super) fn object(
    store: &dyn Store,
    bucket: BucketId,
    key: &ObjectKey,
    version: Option<NamedVersion>,
) -> Result<DataView, Error> {
    let (order, object) = find(store, bucket, key, version)?;
    let version = object.into_version(key.clone(), order);
    Ok(DataView::Object(Box::new(version)))
}

/// Like `object`, with the first parts that have the requested bytes.
pub(super) fn with_parts(
    store: &dyn Store,
    bucket: BucketId,
    key: &ObjectKey,
    version: Option<NamedVersion>,
    requested: RequestedBytes,
) -> Result<DataView, Error> {
    let (order, object) = find(store, bucket, key, version)?;
    let mut version = object.into_version(key.clone(), order);
    version.first_parts = upload::first_parts(store, bucket, &version, requested)?;
    Ok(DataView::Object(Box::new(version)))
}

/// Returns a version without its bytes and their locations. The list of parts is included.
pub(super) fn head(
    store: &dyn Store,
    bucket: BucketId,
    key: &ObjectKey,
    version: Option<NamedVersion>,
) -> Result<DataView, Error> {
    let (order, object) = find(store, bucket, key, version)?;
    let mut version = object.into_version(key.clone(), order);
    match &version.content {
        Content::Parts { .. } | Content::Archived => {}
        Content::Inline(_) | Content::Extents(_) => {
            version.content = Content::Extents(Vec::new());
        }
    }
    Ok(DataView::Object(Box::new(version)))
}

/// Finds an object version (not a delete marker) and returns it with its order. If no
/// version is specified, finds the newest one.
pub(crate) fn find(
    store: &dyn Store,
    bucket: BucketId,
    key: &ObjectKey,
    version: Option<NamedVersion>,
) -> Result<(Order, ObjectRow), Error> {
    bucket::check_exists(store, bucket)?;
    let (order, row) = match version {
        None => newest(store, bucket, key)?,
        Some(NamedVersion::Null) => null(store, bucket, key)?,
        Some(NamedVersion::Id(id)) => {
            by_id(store, bucket, key, id)?.ok_or(Refusal::NoSuchVersion)?
        }
    };
    match row {
        VersionRow::Object(mut object) => {
            let lock = &mut object.settings.lock;
            *lock = crate::clock::true_lock(store, object.last_modified, *lock)?;
            Ok((order, object))
        }
        VersionRow::DeleteMarker(ref marker) => Err(Refusal::DeleteMarker {
            version: row.id(order),
            is_null: marker.is_null,
            last_modified: marker.last_modified,
        }
        .into()),
    }
}

/// Finds a version or delete marker by its own id or by its foreign id, which may look like an own one.
pub(crate) fn by_id(
    store: &dyn Store,
    bucket: BucketId,
    key: &ObjectKey,
    id: VersionId,
) -> Result<Option<(Order, VersionRow)>, StoreError> {
    let row = record::get(store, &key::data::version(bucket, key, id.order()))?;
    if let Some(row) = row.filter(|row| row.random() == id.random()) {
        return Ok(Some((id.order(), row)));
    }
    let Some(ForeignIdRow(order)) =
        record::get(store, &key::data::foreign_id(bucket, key, &id.to_string()))?
    else {
        return Ok(None);
    };
    Ok(Some((
        order,
        referenced_version(store, bucket, key, order)?,
    )))
}

fn newest(
    store: &dyn Store,
    bucket: BucketId,
    key: &ObjectKey,
) -> Result<(Order, VersionRow), Error> {
    let row = record::get(store, &key::data::object_key(bucket, key))?;
    let order = row.ok_or(Refusal::NoSuchKey)?.newest;
    Ok((order, referenced_version(store, bucket, key, order)?))
}

fn null(
    store: &dyn Store,
    bucket: BucketId,
    key: &ObjectKey,
) -> Result<(Order, VersionRow), Error> {
    let row = record::get(store, &key::data::object_key(bucket, key))?;
    let null = row.and_then(|row| row.null);
    let order = null.ok_or(Refusal::NoSuchVersion)?;
    Ok((order, referenced_version(store, bucket, key, order)?))
}

/// Reads the version at `order`. The order comes from the key's `ObjectKeyRow`, so the version must exist.
fn referenced_version(
    store: &dyn Store,
    bucket: BucketId,
    key: &ObjectKey,
    order: Order,
) -> Result<VersionRow, StoreError> {
    let version = record::get(store, &key::data::version(bucket, key, order))?;
    version.ok_or(StoreError::Inconsistent {
        reason: "a key refers to a missing version",
    })
}
