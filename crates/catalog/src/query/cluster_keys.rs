//! Lists the cluster keys.

use bytes::Bytes;
use cairn_types::namespace::RootView;

use super::check_limit;
use super::listing::MAX_PAGE_LEN;
use crate::error::Error;
use crate::record::cluster::ClusterKeyRow;
use crate::store::Store;
use crate::{key, record};

/// Total length of the rows after which a page ends, in bytes. One row has at most 150 KB.
const MAX_READ_LEN: usize = 2 << 20;

/// Returns a page of the keys whose names are at least `from`.
pub(super) fn page(store: &dyn Store, from: &str, limit: u32) -> Result<RootView, Error> {
    let limit = check_limit(limit, 1, MAX_PAGE_LEN)?;
    let table = key::root::cluster_keys();
    let mut keys = Vec::new();
    let mut read_len = 0;
    let mut cursor = record::cursor_at(store, &table, key::root::cluster_key(from).as_bytes())?;
    while let Some((row_key, value)) = cursor.current()
        && row_key.starts_with(&table)
        && keys.len() < limit
        && read_len < MAX_READ_LEN
    {
        let ClusterKeyRow(key) = record::decode(Bytes::copy_from_slice(value))?;
        keys.push(key);
        read_len += value.len();
        cursor.next()?;
    }
    Ok(RootView::ClusterKeys(keys))
}
