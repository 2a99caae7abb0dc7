//! Running hash over the writes of all commands. Replicas compare it to detect that they have diverged.

use cairn_types::cluster::Controls;
use cairn_types::time::Timestamp;
use xxhash_rust::xxh3::Xxh3;

use crate::key;
use crate::record;
use crate::record::blob::ReplacedBytes;
use crate::record::cluster::GroupFounding;
use crate::store::{Store, StoreError, Writes};

/// Returns the hash over all commands applied to these rows, 0 before the first command.
///
/// Replicas that applied the same commands have the same hash, regardless of batching and snapshots. The hash
/// detects accidental divergence only: XXH3-128 is not cryptographic.
///
/// # Errors
/// The row cannot be read.
pub fn state_hash(store: &dyn Store) -> Result<u128, StoreError> {
    let row = record::get(store, &key::state_hash())?;
    Ok(row.map_or(0, |row| row.hash))
}

/// Returns the group's clock: the time of the last command, or 1970 before the first one.
///
/// # Errors
/// The row cannot be read.
pub fn group_clock(store: &dyn Store) -> Result<Timestamp, StoreError> {
    let row = record::get(store, &key::group())?;
    Ok(row.map_or_default(|row| row.clock))
}

/// Returns the operator's controls from the root group's rows, without reading the whole topology.
///
/// # Errors
/// The row cannot be read.
pub fn controls(store: &dyn Store) -> Result<Controls, StoreError> {
    Ok(record::get(store, &key::root::controls())?.unwrap_or_default())
}

/// Returns the epoch of the topology from the root group's rows; 0 before the cluster exists.
///
/// # Errors
/// The row cannot be read.
pub fn topology_epoch(store: &dyn Store) -> Result<u64, StoreError> {
    let row = record::get(store, &key::root::cluster())?;
    Ok(row.map_or(0, |row| row.topology_epoch.get()))
}

/// Returns the number of data groups in use and the latest addition, from the root group's rows; `None` if no
/// group was ever added.
///
/// # Errors
/// The row cannot be read.
pub fn group_founding(store: &dyn Store) -> Result<Option<(u16, GroupFounding)>, StoreError> {
    let row = record::get(store, &key::root::cluster())?;
    Ok(row.and_then(|row| Some((row.info.data_group_count, row.founding?))))
}

/// Returns the counts of a group's replaced blobs; zeros for the root group.
///
/// # Errors
/// The row cannot be read.
pub fn replaced_bytes(store: &dyn Store) -> Result<ReplacedBytes, StoreError> {
    let row = record::get(store, &key::data::collection())?;
    Ok(row.unwrap_or_default().replaced)
}

/// Returns the hash after one more command, which wrote `writes`.
///
/// The hash covers the previous hash, and then each key in order with its new value or its deletion. It also
/// covers the lengths, because they show where a key ends and its value begins.
pub(crate) fn chain(before: u128, writes: &Writes) -> u128 {
    let len = |bytes: &[u8]| {
        let len = u64::try_from(bytes.len()).expect("a usize has at most 64 bits");
        len.to_be_bytes()
    };
    let mut hash = Xxh3::new();
    hash.update(&before.to_be_bytes());
    for (key, value) in writes {
        hash.update(&len(key));
        hash.update(key);
        match value {
            Some(value) => {
                hash.update(&[1]);
                hash.update(&len(value));
                hash.update(value);
            }
            None => hash.update(&[0]),
        }
    }
    hash.digest128()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn writes_with_equal_concatenation_have_different_hashes() {
        let writes = |rows: &[(&str, Option<&'static str>)]| -> Writes {
            let rows = rows.iter();
            rows.map(|(key, value)| (key.as_bytes().to_vec(), value.map(Bytes::from)))
                .collect()
        };
        let similar = [
            writes(&[]),
            writes(&[("ab", Some("c"))]),
            writes(&[("a", Some("bc"))]),
            writes(&[("a", None)]),
            writes(&[("a", Some(""))]),
            writes(&[("a", Some("")), ("b", None)]),
        ];
        let mut hashes: Vec<u128> = similar.iter().map(|writes| chain(0, writes)).collect();
        hashes.push(chain(1, &writes(&[])));
        hashes.sort_unstable();
        hashes.dedup();
        assert_eq!(hashes.len(), similar.len() + 1);
    }

    #[test]
    fn released_hash_never_changes() {
        let writes: Writes = [
            (vec![1, 2], Some(Bytes::from_static(b"x"))),
            (vec![3], None),
        ]
        .into_iter()
        .collect();
        assert_eq!(
            format!("{:032x}", chain(7, &writes)),
            "b98fbb2cc4c329c27a2e2696d69b4914"
        );
    }
}
