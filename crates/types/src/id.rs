//! Identifiers. Each kind has its own newtype, so that ids of different kinds cannot be mixed up.

use std::fmt;

use crate::import::ForeignId;
use crate::time::Timestamp;

/// Error for text that is not an id of the expected kind.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a valid {kind} id")]
pub struct ParseIdError {
    /// Expected kind, such as `disk`.
    pub kind: &'static str,
    /// Rejected text, cut to 64 characters.
    pub text: String,
}

impl ParseIdError {
    fn new(kind: &'static str, text: &str) -> Self {
        Self {
            kind,
            text: text.chars().take(64).collect(),
        }
    }
}

macro_rules! number_id {
    ($(#[$doc:meta])* $name:ident, $int:ty, $kind:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name($int);

        impl $name {
            /// Creates the id from its number.
            pub const fn new(number: $int) -> Self {
                Self(number)
            }

            /// Returns the number, as stored and sent.
            pub const fn get(self) -> $int {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($kind, " {}"), self.0)
            }
        }
    };
}

macro_rules! random_id {
    ($(#[$doc:meta])* $name:ident, $kind:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(u128);

        impl $name {
            /// Creates the id from its 128 bits.
            pub const fn new(bits: u128) -> Self {
                Self(bits)
            }

            /// Returns the 128 bits. They are stored and sent in big-endian byte order.
            pub const fn get(self) -> u128 {
                self.0
            }

            /// Parses the 32 lowercase hexadecimal digits that `Display` writes.
            ///
            /// # Errors
            /// `text` has another format.
            pub fn parse(text: &str) -> Result<Self, ParseIdError> {
                parse_hex_128(text)
                    .map(Self)
                    .ok_or_else(|| ParseIdError::new($kind, text))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:032x}", self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($kind, " {:032x}"), self.0)
            }
        }
    };
}

random_id!(
    /// Cluster id, generated at genesis. Disk labels, node labels and RPCs carry it.
    ClusterId,
    "cluster"
);
random_id!(
    /// Disk id, generated when a data directory is labelled. Never reused for another disk.
    DiskId,
    "disk"
);
random_id!(
    /// Id of a client's request to change the metadata. Retries reuse the id, so that the request is applied
    /// at most once.
    RequestId,
    "request"
);
random_id!(
    /// Id of a multipart upload.
    UploadId,
    "upload"
);
number_id!(
    /// Id of a node (one process of the cluster). Never reused for another node.
    NodeId,
    u64,
    "node"
);
number_id!(
    /// Id of a Raft group: 0 is the root group, all others are data groups.
    GroupId,
    u16,
    "group"
);
number_id!(
    /// Id of a pool: a set of placement groups with one erasure profile. 0 means that no pool is selected.
    PoolId,
    u32,
    "pool"
);
number_id!(
    /// Id of a placement group: an ordered list of k+m disks.
    PlacementGroupId,
    u32,
    "placement group"
);
number_id!(
    /// Bucket id, assigned by the root group in ascending order. A bucket that is created again under the
    /// same name gets a new id.
    BucketId,
    u64,
    "bucket"
);
number_id!(
    /// Change counter of a record, such as a bucket's settings, a placement group's members or the topology.
    /// Epochs only grow.
    Epoch,
    u64,
    "epoch"
);
number_id!(
    /// Place of a version among those of its key; newer versions have larger numbers. It counts the commits of
    /// a key range, and from apply version 8 on is a hybrid logical clock.
    Order,
    u64,
    "order"
);

impl Order {
    /// Returns the lowest order with this time: the milliseconds are the highest 43 bits. Times count up to the year
    /// 2213, so that there is room to go on from there.
    #[must_use]
    pub fn first_at(time: Timestamp) -> Self {
        Self(time.as_millis().min(7 << 40) << 21)
    }
}

impl GroupId {
    /// Root group: stores the topology, the bucket directory and the accounts.
    pub const ROOT: Self = Self(0);

    /// Group in the ids of the write probe's blobs. No cluster has so many groups, so they are never committed.
    pub const PROBE: Self = Self(u16::MAX);
}

/// Id of a blob: at most 1 GiB of one object's bytes, stored in one placement group.
///
/// The id contains these fields, most significant bits first:
/// - placement group (32 bits); its blobs are therefore one contiguous range in a disk's index
/// - data group that owns the blob (16 bits)
/// - creation time in milliseconds since 1970 (48 bits)
/// - random number (32 bits)
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlobId(u128);

impl BlobId {
    /// Maximum creation time in milliseconds since 1970 (48 bits, the year 10889).
    pub const MAX_TIME_MS: u64 = (1 << 48) - 1;

    /// Creates a blob id. `time_ms` is truncated to 48 bits.
    pub const fn new(
        placement_group: PlacementGroupId,
        group: GroupId,
        time_ms: u64,
        random: u32,
    ) -> Self {
        Self(
            (placement_group.0 as u128) << 96
                | (group.0 as u128) << 80
                | ((time_ms & Self::MAX_TIME_MS) as u128) << 32
                | random as u128,
        )
    }

    /// Returns the lowest blob id of a placement group.
    pub const fn first_in(placement_group: PlacementGroupId) -> Self {
        Self((placement_group.0 as u128) << 96)
    }

    /// Returns the lowest and the highest id with the placement group and the data group of this blob.
    pub const fn group_bounds(self) -> (Self, Self) {
        let rest = u128::MAX >> 48;
        (Self(self.0 & !rest), Self(self.0 | rest))
    }

    /// Returns the highest blob id of a placement group.
    pub const fn last_in(placement_group: PlacementGroupId) -> Self {
        Self((placement_group.0 as u128) << 96 | u128::MAX >> 32)
    }

    /// Creates a blob id from its bits, as stored and sent.
    pub const fn from_bits(bits: u128) -> Self {
        Self(bits)
    }

    /// Returns all 128 bits.
    pub const fn get(self) -> u128 {
        self.0
    }

    /// Returns the placement group that stores the blob's shards.
    pub const fn placement_group(self) -> PlacementGroupId {
        PlacementGroupId((self.0 >> 96) as u32)
    }

    /// Returns the data group that may commit a reference to the blob.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the low 16 bits are the group"
    )]
    pub const fn group(self) -> GroupId {
        GroupId((self.0 >> 80) as u16)
    }

    /// Returns whether the blob belongs to the write probe. Disks do not keep the shards of such a blob.
    pub const fn is_probe(self) -> bool {
        self.group().0 == GroupId::PROBE.0
    }

    /// Returns the creation time in milliseconds since 1970, by the creator's clock.
    #[expect(clippy::cast_possible_truncation, reason = "masked to 48 bits")]
    pub const fn time_ms(self) -> u64 {
        ((self.0 >> 32) as u64) & Self::MAX_TIME_MS
    }

    /// Parses the 32 lowercase hexadecimal digits that `Display` writes.
    ///
    /// # Errors
    /// `text` has another format.
    pub fn parse(text: &str) -> Result<Self, ParseIdError> {
        parse_hex_128(text)
            .map(Self)
            .ok_or_else(|| ParseIdError::new("blob", text))
    }
}

impl fmt::Display for BlobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for BlobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "blob {:032x}", self.0)
    }
}

/// Version id, as shown to clients. It contains the version's place among the versions of its key ([`Order`]), so a
/// look-up reads only one row. It also contains 64 random bits, so nobody can guess it.
///
/// An imported version also has a [`ForeignId`], which clients see instead, and so has a version whose id was
/// announced before its commit. A foreign id in a request has the order 0 until the catalog has looked it up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VersionId {
    order: Order,
    random: u64,
    foreign: Option<ForeignId>,
}

impl VersionId {
    /// Creates the id of the version at `order`.
    pub const fn new(order: Order, random: u64) -> Self {
        Self {
            order,
            random,
            foreign: None,
        }
    }

    /// Returns the id with another foreign id, or without one.
    #[must_use]
    pub const fn with_foreign(self, foreign: Option<ForeignId>) -> Self {
        Self { foreign, ..self }
    }

    /// Returns the id that clients see instead of the own one.
    #[must_use]
    pub const fn foreign(self) -> Option<ForeignId> {
        self.foreign
    }

    /// Returns the version's place among the versions of its key.
    pub const fn order(self) -> Order {
        self.order
    }

    /// Returns the random bits.
    pub const fn random(self) -> u64 {
        self.random
    }

    /// Parses the 32 lowercase hexadecimal digits that `Display` writes.
    ///
    /// # Errors
    /// `text` has another format. `null` is rejected too: see [`NamedVersion`](crate::version::NamedVersion).
    #[expect(clippy::cast_possible_truncation, reason = "split into two halves")]
    pub fn parse(text: &str) -> Result<Self, ParseIdError> {
        let bits = parse_hex_128(text).ok_or_else(|| ParseIdError::new("version", text))?;
        Ok(Self::new(Order((bits >> 64) as u64), bits as u64))
    }
}

impl From<ForeignId> for VersionId {
    fn from(foreign: ForeignId) -> Self {
        Self::new(Order(0), 0).with_foreign(Some(foreign))
    }
}

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.foreign {
            Some(foreign) => f.write_str(foreign.as_str()),
            None => write!(f, "{:016x}{:016x}", self.order.0, self.random),
        }
    }
}

impl fmt::Debug for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "version {self}")
    }
}

/// Accepts exactly 32 lowercase hexadecimal digits, so that each id has one textual representation.
fn parse_hex_128(text: &str) -> Option<u128> {
    let canonical = text.len() == 32
        && text
            .bytes()
            .all(|byte| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte));
    canonical
        .then(|| u128::from_str_radix(text, 16).ok())
        .flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blob_id_round_trips_through_parts_and_text() {
        let id = BlobId::new(
            PlacementGroupId::new(0xdead_beef),
            GroupId::new(0x1234),
            0x7fff_ffff_ffff,
            0x0bad_cafe,
        );
        assert_eq!(id.placement_group().get(), 0xdead_beef);
        assert_eq!(id.group().get(), 0x1234);
        assert_eq!(id.time_ms(), 0x7fff_ffff_ffff);
        assert_eq!(id.to_string(), "deadbeef12347fffffffffff0badcafe");
        assert_eq!(BlobId::parse(&id.to_string()), Ok(id));
    }

    #[test]
    fn blobs_of_one_placement_group_are_one_contiguous_range() {
        let low = BlobId::new(
            PlacementGroupId::new(7),
            GroupId::new(u16::MAX),
            u64::MAX,
            u32::MAX,
        );
        let high = BlobId::new(PlacementGroupId::new(8), GroupId::new(0), 0, 0);
        assert!(low < high);
    }

    #[test]
    fn version_id_accepts_only_its_canonical_text() {
        let id = VersionId::new(Order::new(5), 0xab);
        assert_eq!(id.to_string(), "000000000000000500000000000000ab");
        assert_eq!(VersionId::parse(&id.to_string()), Ok(id));
        for bad in [
            "null",
            "",
            "000000000000000500000000000000AB",
            "+00000000000000500000000000000ab",
        ] {
            assert!(VersionId::parse(bad).is_err(), "{bad}");
        }
    }
}
