//! Lists versions in key order, with the newest version of each key first.
//!
//! A listing needs one seek to find its first row, and one more to skip past each common prefix.

use bytes::Bytes;
use cairn_types::id::Order;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::DataView;
use cairn_types::namespace::data::{ListVersions, ListedContent, ListedVersion};
use cairn_types::version::NamedVersion;

use super::listing::{KeyFilter, MAX_PAGE_LEN, PageBuilder};
use super::{bucket, check_limit};
use crate::error::Error;
use crate::record::object::{ObjectKeyRow, VersionRow};
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Length of the states of copies after which a page ends early, in bytes. The reply then stays below
/// the 4 MiB of a message.
const MAX_COPIES_LEN: usize = 1 << 20;

/// Returns a page of versions and delete markers.
pub(super) fn versions(store: &dyn Store, query: &ListVersions) -> Result<DataView, Error> {
    bucket::check_exists(store, query.bucket)?;
    let limit = check_limit(query.limit, 0, MAX_PAGE_LEN)?;
    let filter = KeyFilter {
        prefix: &query.prefix,
        delimiter: &query.delimiter,
    };
    let mut page = PageBuilder::new(limit);
    let mut next_version = None;
    let mut copies_len = 0;
    let table = key::data::version_prefix(query.bucket, &query.prefix);
    let mut newest = NewestVersion::default();
    let mut cursor = store.cursor_before(&key::after_prefix(table.clone()));
    if limit > 0 {
        let start = match filter.common_prefix(&query.after_key) {
            Some(common) => key::after_prefix(key::data::version_prefix(query.bucket, common)),
            None if query.after_key.is_empty() => table.clone(),
            None => start_after_version(store, query, &mut newest)?,
        };
        cursor.seek(start.as_slice().max(&table))?;
    }
    while let Some((row_key, value)) = cursor.current().filter(|(key, _)| key.starts_with(&table)) {
        if page.is_full() || copies_len >= MAX_COPIES_LEN {
            page.is_truncated = true;
            break;
        }
        let (key, order) = key::data::parse_version(row_key)?;
        if let Some(common) = filter.common_prefix(key.as_str()) {
            let rows = key::data::version_prefix(query.bucket, common);
            page.add_common_prefix(common);
            page.end_if_over_budget(cursor.seek(&key::after_prefix(rows)))?;
            next_version = None;
        } else {
            let row: VersionRow = record::decode(Bytes::copy_from_slice(value))?;
            copies_len += row.copies_len();
            let listed = listed(key.clone(), order, &row, newest.matches(&key, order));
            // Only the own id has the order, by which the next page begins even if the version is deleted meanwhile.
            let own_id = listed.version.with_foreign(None);
            next_version = Some(NamedVersion::of(own_id, listed.is_null));
            page.add(key.as_str(), listed);
            page.end_if_over_budget(cursor.next())?;
        }
    }
    Ok(DataView::Versions {
        next: page.is_truncated.then_some((page.last, next_version)),
        versions: page.rows,
        common_prefixes: page.common_prefixes,
    })
}

/// Newest version of the key that is being listed. This is the first version read, unless the page starts in
/// the middle of a key's versions.
#[derive(Default)]
struct NewestVersion {
    found: Option<(ObjectKey, Order)>,
}

impl NewestVersion {
    fn matches(&mut self, key: &ObjectKey, order: Order) -> bool {
        match &self.found {
            Some((known, newest)) if known == key => *newest == order,
            _ => {
                self.found = Some((key.clone(), order));
                true
            }
        }
    }
}

/// Returns the position of the first version after `after_key` and `after_version`.
///
/// A version id contains the version's order, so the position can be computed even if the
/// version no longer exists. The null version is the exception: its position is stored only in the key's
/// `ObjectKeyRow`.
fn start_after_version(
    store: &dyn Store,
    query: &ListVersions,
    newest: &mut NewestVersion,
) -> Result<Vec<u8>, StoreError> {
    let of_key = key::data::versions_of(query.bucket, &query.after_key);
    let Some(version) = query.after_version else {
        return Ok(key::after_prefix(of_key));
    };
    let Ok(key) = ObjectKey::parse(&query.after_key) else {
        return Ok(of_key);
    };
    let row: Option<ObjectKeyRow> = record::get(store, &key::data::object_key(query.bucket, &key))?;
    let Some(row) = row else {
        return Ok(of_key);
    };
    let order = match version {
        NamedVersion::Null => row.null,
        NamedVersion::Id(id) => match super::object::by_id(store, query.bucket, &key, id)? {
            Some((order, _)) => Some(order),
            None if id.foreign().is_some() => None,
            None => Some(id.order()),
        },
    };
    let start = match order {
        Some(order) => {
            let row_key = key::data::version(query.bucket, &key, order);
            key::after_prefix(row_key.into_bytes())
        }
        // The position of a removed null or imported version is unknown. Listing the key's versions again
        // is better than omitting some.
        None => of_key,
    };
    newest.found = Some((key, row.newest));
    Ok(start)
}

fn listed(key: ObjectKey, order: Order, row: &VersionRow, is_latest: bool) -> ListedVersion {
    let object = row.object().map(|object| ListedContent {
        len: object.len,
        etag: object.etag.clone(),
        checksum: object
            .checksum
            .as_ref()
            .map(|whole| (whole.checksum.algorithm(), whole.kind)),
        storage_class: object.headers.storage_class,
    });
    ListedVersion {
        key,
        version: row.id(order),
        is_null: row.is_null(),
        is_latest,
        last_modified: row.last_modified(),
        owner: row.owner().cloned(),
        object,
        replication: row.replication().cloned().map(Box::new),
    }
}
