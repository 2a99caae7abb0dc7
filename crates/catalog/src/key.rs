//! Layout of the row keys.
//!
//! A key is one byte, the tag of its table, followed by fields in fixed order. Keys are compared as bytes,
//! and every field is encoded so that the byte order is the order of the values:
//!
//! - Numbers are big-endian and of fixed width. The order of a version is stored inverted (`~order`), so that
//!   the newest version of a key comes first and one seek finds it.
//! - An object key is written as its UTF-8 bytes, with `00` escaped as `00 FF`, and terminated by `00 00`
//!   ([`text`]). Rows therefore have S3's key order, the rows of one object key are contiguous (`a` sorts
//!   before `a\0`), and all object keys with a common prefix form one range.
//!
//! | tag | table | fields | row | reason |
//! |---|---|---|---|---|
//! | 01 | group | – | `GroupRow` | read and written by every command |
//! | 02 | state hash | – | `StateHashRow` | separate from 01, because the hash covers 01 |
//! | 03 | requests | request u128 | `RequestRow` | one get detects a repeated request |
//! | 04 | request expiry | remembered until u64, request u128 | – | oldest first |
//! | 10 | buckets | bucket u64 | `BucketRow` | |
//! | 11 | ranges | bucket u64, start text | `RangeRow` | counters and version order per key range, so that a range can be split |
//! | 12 | current objects | bucket u64, key text | `CurrentObjectRow` | listings and write conditions read only these small, adjacent rows; a key whose newest version is a delete marker has none |
//! | 13 | object keys | bucket u64, key text | `ObjectKeyRow` | finds the newest version and the null version |
//! | 14 | versions | bucket u64, key text, ~order u64 | `VersionRow` | complete versions with inline bytes, and delete markers |
//! | 15 | uploads | bucket u64, key text, upload u128 | `UploadRow` | open and completed uploads, found by key and upload id |
//! | 16 | upload entries | bucket u64, key text, (ff, sequence u64), initiated u64, upload u128 | `UploadEntryRow` | open uploads in the order of their creation; those from before apply version 9 have no sequence number |
//! | 17 | parts | bucket u64, key text, upload u128, number u16 | `PartRow` | parts of one upload are contiguous; completion does not move them |
//! | 18 | upload cleanups | bucket u64, key text, upload u128 | – | uploads with parts left to remove: aborted, or their version was removed |
//! | 19 | bucket horizon | – | `BucketHorizonRow` | buckets with lower ids can no longer be opened |
//! | 1a | drained buckets | bucket u64 | – | drained buckets at or above the bucket horizon |
//! | 1b | bucket ACLs | bucket u64 | `BucketAclRow` | separate from 10, which every write reads |
//! | 1c | bucket policies | bucket u64 | `BucketPolicyRow` | like 1b |
//! | 1d | bucket documents | bucket u64, kind u8 | `BucketDocumentRow` | like 1b |
//! | 1e | foreign ids | bucket u64, key text, id | `ForeignIdRow` | finds a version by its id at the source of an import, or by its announced id |
//! | 1f | adoptions | bucket u64, key text | `AdoptionRow` | keys that clients have taken over from a running import |
//! | 20 | collection | – | `CollectionRow` | collection horizon and blob counts |
//! | 21 | blobs | blob u128 | `BlobRow` | one row per blob, so that it is in one state only: referenced, freed or condemned |
//! | 22 | freed blobs | freed u64, blob u128 | – | oldest first |
//! | 23 | condemned blobs | created u64, blob u128 | – | blobs older than the collection horizon come first |
//! | 24 | degraded blobs | blob u128 | `DegradedRow` | blobs to repair |
//! | 25 | digests | placement group u32 | `Digest` | the census reads one row instead of all blobs |
//! | 26 | freed ids | blob u128 | – | the freed blobs of one placement group are one range |
//! | 28 | scheduled keys | bucket u64, key text | `ScheduleRow` | stamps of a key, and its place in 29 |
//! | 29 | due keys | due u64, bucket u64, key text | – | earliest first |
//! | 2a | schedule start | – | `ScheduleStartRow` | readers of 29 need not step over its deleted rows |
//! | 2b | scans | bucket u64 | `ScanRow` | |
//! | 2c | unreferenced copies | copy u128 | `CopyRow` | reserved and freed copies in cold tiers |
//! | 2d | referenced copies | copy u128 | – | a copy in use cannot be reserved again; separate from 2c, which is listed |
//! | 30 | shares | owner | `Share` | outlives its buckets, so that a delayed allowance is refused |
//! | 34 | feed group | – | `FeedGroupRow` | lease on the consumers |
//! | 35 | feeds | bucket u64, stream u8 | `FeedRow` | the only row that appending an entry reads |
//! | 36 | feed entries | bucket u64, stream u8, index u64 | `Entry` | indexes are consecutive, so trimming needs no seek |
//! | 37 | due feeds | due u64, bucket u64, stream u8 | – | next cleanup of each feed, earliest first |
//! | 38 | pending feeds | bucket u64, stream u8 | – | finds the consumers with work among many idle ones |
//! | 39 | consumers | bucket u64, stream u8, kind u8, name text | `ConsumerRow` | |
//! | 3a | periods | like 39 | `PeriodsRow` | separate from 39, which each step of a consumer rewrites |
//! | 40 | cluster | – | `ClusterRow` | constants, id counters, topology epoch, targets of storage classes |
//! | 41 | nodes | node u64 | `NodeRow` | |
//! | 42 | disks | disk u128 | `DiskRow` | |
//! | 43 | pools | pool u32 | `PoolRow` | |
//! | 44 | placement groups | placement group u32 | `PlacementGroupRow` | |
//! | 45 | directory | name | `DirectoryRow` | lists buckets by name |
//! | 46 | bucket names | bucket u64 | `BucketNameRow` | finds a bucket by id |
//! | 47 | range locations | bucket u64, start text | `RangeLocationRow` | data group of each key range |
//! | 48 | metadata nodes | node u64 | `MetaNodeRow` | |
//! | 49 | retired metadata nodes | node u64 | – | Raft node ids are never reused |
//! | 4a | pending buckets | bucket u64 | – | buckets being created; one seek finds the lowest id |
//! | 4f | owned buckets | owner text, name | – | lists the buckets of one owner by name |
//! | 50 | identities | – | `IdentitiesRow` | epoch and number of all accounts |
//! | 51 | accounts | id | `AccountRow` | includes the access keys, so that a page of accounts is one range |
//! | 52 | e-mail addresses | lowercase address | `AccountIdRow` | unique among all accounts |
//! | 53 | access keys | access key | `AccountIdRow` | unique among all accounts |
//! | 54 | disk conditions | disk u128 | `DiskCondition` | separate from 42, which each registration overwrites; outlives a retired disk that was draining |
//! | 55 | moves | placement group u32, shard u8 | `MemberMove` | moves of one placement group are contiguous |
//! | 56 | controls | – | `Controls` | |
//! | 57 | work records | name | `WorkRow` | |
//! | 58 | cluster keys | name | `ClusterKeyRow` | |
//! | 60 | quotas | – | `QuotasRow` | epoch of the quotas in 61 |
//! | 61 | ledgers | owner | `QuotaLedger` | |
//! | 6e | topology changes | previous epoch modulo 2,048, u64 | `ChangedIds` | a cache fetches only what has changed |
//! | 70 | identity totals | – | `IdentityTotalsRow` | latest revision and total length of the identity records |
//! | 71 | identity records | owner text, name | `RevisionRow` | place of the value in 72; the records of an owner are contiguous |
//! | 72 | record changes | revision u64 | `RecordChange` | current values and recent deletions; the changes after a revision are one range |
//! | 73 | record deletions | slot u64 | `RevisionRow` | ring that limits the deletions in 72 |
//! | 74 | account changes | slot u64 | `AccountChangeRow` | ring by epoch, so that gateways need not read all of 51 after each change |
//!
//! The catalog never uses tags from [`FIRST_FREE_TAG`] on: the owner of the store may store its own rows
//! there.
pub(crate) mod data;
pub(crate) mod feed;
pub(crate) mod identity;
pub(crate) mod lifecycle;
pub(crate) mod quota;
pub(crate) mod root;
pub(crate) mod text;

use std::marker::PhantomData;

use cairn_types::id::RequestId;
use cairn_types::time::Timestamp;

use crate::record::group::{GroupRow, RequestRow, StateHashRow};
use crate::store::StoreError;

/// First table tag that the catalog does not use. Tags from here on are free for the owner of the store.
pub const FIRST_FREE_TAG: u8 = 0xf0;

const GROUP: u8 = 0x01;
const STATE_HASH: u8 = 0x02;
const REQUESTS: u8 = 0x03;
const REQUEST_EXPIRY: u8 = 0x04;

/// Encoded key of a row. `R` is the type of the row stored under it.
#[derive(Debug)]
pub(crate) struct RowKey<R> {
    bytes: Vec<u8>,
    row: PhantomData<fn() -> R>,
}

impl<R> RowKey<R> {
    fn new(bytes: Vec<u8>) -> Self {
        Self {
            bytes,
            row: PhantomData,
        }
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

/// Row type of an index. The value of such a row is empty, because the key contains all data.
#[derive(Debug)]
pub(crate) struct IndexRow;

/// Returns the smallest key that is greater than every key with this prefix.
pub(crate) fn after_prefix(mut prefix: Vec<u8>) -> Vec<u8> {
    while let Some(last) = prefix.pop() {
        if let Some(next) = last.checked_add(1) {
            prefix.push(next);
            return prefix;
        }
    }
    unreachable!("every prefix starts with a table tag below 0xff, which can be incremented")
}

pub(crate) fn group() -> RowKey<GroupRow> {
    RowKey::new(vec![GROUP])
}

pub(crate) fn state_hash() -> RowKey<StateHashRow> {
    RowKey::new(vec![STATE_HASH])
}

pub(crate) fn request(id: RequestId) -> RowKey<RequestRow> {
    let mut bytes = vec![REQUESTS];
    bytes.extend(id.get().to_be_bytes());
    RowKey::new(bytes)
}

pub(crate) fn request_expiry(until: Timestamp, id: RequestId) -> RowKey<IndexRow> {
    let mut bytes = request_expiries_from(until);
    bytes.extend(id.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Returns the seek key for the first request that expires at or after `until`.
pub(crate) fn request_expiries_from(until: Timestamp) -> Vec<u8> {
    let mut bytes = vec![REQUEST_EXPIRY];
    bytes.extend(until.as_millis().to_be_bytes());
    bytes
}

/// Parses a key of the request expiry table. Returns `None` for a key of another table, which ends a scan.
pub(crate) fn parse_request_expiry(
    key: &[u8],
) -> Result<Option<(Timestamp, RequestId)>, StoreError> {
    let Some(mut reader) = KeyReader::new(REQUEST_EXPIRY, key) else {
        return Ok(None);
    };
    let until = Timestamp::from_millis(u64::from_be_bytes(reader.read()?));
    let id = RequestId::new(u128::from_be_bytes(reader.read()?));
    reader.finish()?;
    Ok(Some((until, id)))
}

/// Key of any row, parsed.
#[cfg(feature = "audit")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ParsedKey {
    Group,
    StateHash,
    Request(RequestId),
    RequestExpiry(Timestamp, RequestId),
    Data(data::DataKey),
    Lifecycle(lifecycle::LifecycleKey),
    /// Key in the table of `feed` that has this tag.
    Feed(u8),
    Root(root::RootKey),
    Identity(identity::IdentityKey),
    Share(String),
    Quotas,
    Ledger(String),
    /// Key of a row that does not belong to the catalog: its tag is `FIRST_FREE_TAG` or higher.
    External,
}

#[cfg(feature = "audit")]
impl ParsedKey {
    pub(crate) fn parse(key: &[u8]) -> Result<Self, StoreError> {
        if let Some(key) = data::DataKey::parse(key)? {
            return Ok(Self::Data(key));
        }
        if let Some(key) = lifecycle::LifecycleKey::parse(key)? {
            return Ok(Self::Lifecycle(key));
        }
        if let Some(key) = root::RootKey::parse(key)? {
            return Ok(Self::Root(key));
        }
        if let Some(key) = identity::IdentityKey::parse(key)? {
            return Ok(Self::Identity(key));
        }
        let table = key.first().copied().unwrap_or_default();
        let rest = key.get(1..).unwrap_or_default();
        let mut reader = KeyReader { table, rest };
        let parsed = match table {
            GROUP => Self::Group,
            STATE_HASH => Self::StateHash,
            REQUESTS => {
                let id = reader.read().map(u128::from_be_bytes)?;
                Self::Request(RequestId::new(id))
            }
            REQUEST_EXPIRY => {
                let until = reader.read().map(u64::from_be_bytes)?;
                let id = reader.read().map(u128::from_be_bytes)?;
                Self::RequestExpiry(Timestamp::from_millis(until), RequestId::new(id))
            }
            feed::FEED_GROUP..=feed::PERIODS => return Ok(Self::Feed(table)),
            quota::SHARES => return reader.read_rest().map(Self::Share),
            quota::QUOTAS => Self::Quotas,
            quota::LEDGERS => return reader.read_rest().map(Self::Ledger),
            FIRST_FREE_TAG.. => return Ok(Self::External),
            _ => return Err(reader.error()),
        };
        reader.finish()?;
        Ok(parsed)
    }
}

/// Reads the fields of a key from front to back.
pub(crate) struct KeyReader<'a> {
    table: u8,
    rest: &'a [u8],
}

impl<'a> KeyReader<'a> {
    /// Starts after the tag. Returns `None` if the key belongs to another table.
    fn new(table: u8, key: &'a [u8]) -> Option<Self> {
        let (tag, rest) = key.split_first()?;
        (*tag == table).then_some(Self { table, rest })
    }

    fn error(&self) -> StoreError {
        StoreError::Key { table: self.table }
    }

    fn read<const N: usize>(&mut self) -> Result<[u8; N], StoreError> {
        let (field, rest) = self
            .rest
            .split_first_chunk::<N>()
            .ok_or_else(|| self.error())?;
        self.rest = rest;
        Ok(*field)
    }

    fn read_text(&mut self) -> Result<String, StoreError> {
        let (text, rest) = text::decode(self.rest).ok_or_else(|| self.error())?;
        self.rest = rest;
        Ok(text)
    }

    /// Reads the remaining bytes as text.
    fn read_rest(self) -> Result<String, StoreError> {
        String::from_utf8(self.rest.to_vec()).map_err(|_| self.error())
    }

    fn finish(self) -> Result<(), StoreError> {
        if self.rest.is_empty() {
            Ok(())
        } else {
            Err(self.error())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_prefix_is_next_key_without_prefix() {
        assert_eq!(after_prefix(vec![0x12, b'a']), vec![0x12, b'b']);
        assert_eq!(after_prefix(vec![0x12, 0xff, 0xff]), vec![0x13]);
    }

    #[test]
    fn parser_skips_other_tables_and_rejects_malformed_keys() {
        let id = RequestId::new(7);
        let key = request_expiry(Timestamp::from_millis(3), id);
        assert_eq!(
            parse_request_expiry(key.as_bytes()).unwrap(),
            Some((Timestamp::from_millis(3), id))
        );
        assert_eq!(parse_request_expiry(&[0x05]).unwrap(), None);
        for broken in [&key.as_bytes()[..10], &[key.as_bytes(), &[0]].concat()] {
            assert!(matches!(
                parse_request_expiry(broken),
                Err(StoreError::Key {
                    table: REQUEST_EXPIRY
                })
            ));
        }
    }
}
