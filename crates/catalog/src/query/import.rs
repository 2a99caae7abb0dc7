//! Looks up the keys that clients have taken over from an import.

use cairn_types::import::AdoptionQuery;
use cairn_types::namespace::Refusal;

use super::check_limit;
use super::listing::MAX_PAGE_LEN;
use crate::error::Error;
use crate::record::import::AdoptionRow;
use crate::store::Store;
use crate::{key, record};

pub(super) fn adoptions(
    store: &dyn Store,
    query: &AdoptionQuery,
) -> Result<Vec<Option<u64>>, Error> {
    check_limit(
        query.names.len().try_into().unwrap_or(u32::MAX),
        0,
        MAX_PAGE_LEN,
    )?;
    let bucket = record::get(store, &key::data::bucket(query.bucket))?;
    if !bucket.ok_or(Refusal::NoSuchBucket)?.is_importing {
        return Ok(vec![Some(0); query.names.len()]);
    }
    let find = |name: &String| {
        let row = if query.are_prefixes {
            let prefix = key::data::adoption_prefix(query.bucket, name);
            record::scan(store, &prefix, &prefix, 1)?
                .pop()
                .map(|(_, row)| row)
        } else {
            record::get(store, &key::data::adoption(query.bucket, name))?
        };
        Ok(row.map(|AdoptionRow(fingerprint)| fingerprint))
    };
    query.names.iter().map(find).collect()
}
