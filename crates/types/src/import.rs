//! Import of a bucket from another server.
//!
//! While a bucket is being imported, only the import can change a key, until the key is *adopted*. From then on only
//! clients can. An import's change of an adopted key is refused with `ReplicaConflict`, and a client's change of
//! another key with `SettingsChanged`.

use std::fmt;
use std::num::NonZeroU8;

use crate::checksum::ChecksumKind;
use crate::id::{BucketId, Order, UploadId, VersionId};
use crate::name::ObjectKey;
use crate::replication::ReplicatedChange;

/// Length of a ULID. Shorter texts stay malformed ids.
const ID_LEN_MIN: usize = 26;
/// Length of a UUID.
const ID_LEN_MAX: usize = 36;

/// Version id that the catalog has not assigned: 26 to 36 ASCII letters, digits, `.`, `_` and `-`. It comes from
/// another server, or from a response that began before its commit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ForeignId {
    bytes: [u8; ID_LEN_MAX],
    len: NonZeroU8,
}

impl ForeignId {
    /// Parses an id; `None` if it has another format.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut bytes = [0; ID_LEN_MAX];
        bytes
            .get_mut(..text.len())?
            .copy_from_slice(text.as_bytes());
        let len = NonZeroU8::new(text.len().try_into().ok()?)?;
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        (text.len() >= ID_LEN_MIN && text.bytes().all(is_allowed)).then_some(Self { bytes, len })
    }

    /// Creates the id that a response announces before its version is committed, from random bits.
    ///
    /// The id has the form of an own one, with an order that no version reaches before the year 2231. So a listing
    /// that continues after the deleted version repeats the newer versions of its key, and omits none.
    #[must_use]
    pub fn announced(bits: u128) -> Self {
        let text = format!("{:032x}", bits | (0xf << 124));
        Self::parse(&text).expect("32 hexadecimal digits are a foreign id")
    }

    /// Returns the id as clients see it.
    #[must_use]
    pub fn as_str(&self) -> &str {
        let (text, _) = self.bytes.split_at(self.len.get().into());
        str::from_utf8(text).unwrap_or_default()
    }
}

impl fmt::Debug for ForeignId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Evidence that a copy has the bytes of its original.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    /// The bytes have the checksum that the source has stored.
    Checksum,
    /// The source's ETag is the MD5 of the bytes.
    ETag,
    /// The source's ETag is the MD5 of the parts' MD5s.
    PartETags,
    /// The source has nothing to compare with, and has sent the same bytes twice.
    SecondRead,
    /// The source has sent the same bytes twice, but they contradict its checksum or ETag. An operator has allowed that.
    SecondReadAfterMismatch,
}

/// Step of an import. Objects arrive by `PutObject` and `CreateUpload`, with `VersionOrigin::Imported`.
///
/// The import begins when an empty bucket gets a document of the kind `Import`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ImportMutation {
    /// Repeats a change of the source. Locks do not apply, because the source has enforced them.
    Mirror {
        /// Key of the version.
        key: ObjectKey,
        /// Id of the version here. A new delete marker without a foreign id is the null version.
        version: VersionId,
        /// Change to apply. Of two settings, those with the later time win.
        change: ReplicatedChange,
    },
    /// Hands a key over to clients. No effect if it is adopted already.
    Adopt {
        /// Key to adopt, which need not have versions.
        key: ObjectKey,
        /// Order that the newest version must have, or 0. Otherwise the refusal is `ReplicaConflict`.
        newest: Order,
        /// Hash of the key's versions at the source, which reveals later changes there.
        fingerprint: u64,
    },
    /// Records how the parts of an import's open upload were verified. Refused with `NoSuchUpload` for any other upload.
    Prove {
        /// Key of the upload.
        key: ObjectKey,
        /// Id that `CreateUpload` has returned.
        upload: UploadId,
        /// Proof that the version will have.
        proof: Proof,
        /// New kind of the upload's checksum. `None`, or a kind that the algorithm lacks, removes the checksum.
        checksum_kind: Option<ChecksumKind>,
    },
    /// Hands all keys over, and removes some records of adoptions. The reply is `Drained`.
    End,
}

/// Query for the adoptions of keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdoptionQuery {
    /// Bucket of the keys.
    pub bucket: BucketId,
    /// Up to 1,000 keys.
    pub names: Vec<String>,
    /// Whether each name stands for the first adopted key that begins with it.
    pub are_prefixes: bool,
}
