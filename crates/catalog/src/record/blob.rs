//! Rows of blobs: their states, and the shards that they lack.

use cairn_schema::DecodeError;
use cairn_schema::field::Field;
use cairn_schema::proto;
use cairn_schema::proto::blob_record::{self, sharer};
use cairn_types::digest::Digest;
use cairn_types::id::{BlobId, BucketId, Order};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{UploadKey, extents};
use cairn_types::time::Timestamp;

use super::Record;
use super::object::VersionRow;
use crate::key;
use crate::store::{Store, StoreError};

/// Collection horizon and blob counts of a group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct CollectionRow {
    /// Blobs created before this time can no longer be committed.
    pub(crate) horizon: Timestamp,
    /// Number of freed blobs.
    pub(crate) freed: u64,
    /// Number of condemned blobs.
    pub(crate) condemned: u64,
    /// Number of degraded blobs.
    pub(crate) degraded: u64,
    pub(crate) replaced: ReplacedBytes,
}

/// Size of the shards of all blobs of a group that were replaced by another copy of the same bytes. The counts
/// only grow, so they order replacements and backups without a clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReplacedBytes {
    /// Count after the newest replacement.
    pub total: u64,
    /// Count after the newest replacement whose old blob is removed.
    pub released: u64,
}

impl Record for CollectionRow {
    const KIND: &'static str = "CollectionRecord";
    type Message = proto::CollectionRecord;

    fn to_message(&self) -> proto::CollectionRecord {
        proto::CollectionRecord {
            horizon_ms: self.horizon.as_millis(),
            freed_blobs: self.freed,
            condemned_blobs: self.condemned,
            degraded_blobs: self.degraded,
            replaced_bytes: self.replaced.total,
            released_bytes: self.replaced.released,
        }
    }

    fn from_message(message: proto::CollectionRecord) -> Result<Self, DecodeError> {
        Ok(Self {
            horizon: Timestamp::from_millis(message.horizon_ms),
            freed: message.freed_blobs,
            condemned: message.condemned_blobs,
            degraded: message.degraded_blobs,
            replaced: ReplacedBytes {
                total: message.replaced_bytes,
                released: message.released_bytes,
            },
        })
    }
}

/// State of a blob. A blob has no row before its commit, or after garbage collection has deleted the row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum BlobRow {
    Referenced(Referrers),
    /// Nothing refers to the blob any more, and its shards can be removed.
    Freed {
        /// Time at which the last reference was removed.
        freed: Timestamp,
        /// `ReplacedBytes::total` after the replacement of the blob; 0 if it was not replaced.
        replaced_at: u64,
    },
    /// Nothing refers to the blob, and it can no longer be committed.
    Condemned {
        /// Time at which the blob was condemned.
        condemned: Timestamp,
    },
}

/// All versions or parts that contain a blob. They are in one bucket and have the same extent of the blob.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Referrers {
    pub(crate) first: BlobReferrer,
    pub(crate) others: Vec<BlobReferrer>,
    /// Whether a former referrer lives on with another copy of the bytes. A backup may still have it with this blob.
    pub(crate) was_replaced: bool,
}

impl Referrers {
    pub(crate) fn all(&self) -> impl Iterator<Item = &BlobReferrer> {
        std::iter::once(&self.first).chain(&self.others)
    }
}

impl From<BlobReferrer> for Referrers {
    fn from(first: BlobReferrer) -> Self {
        Self {
            first,
            others: Vec::new(),
            was_replaced: false,
        }
    }
}

/// Version or part that refers to a blob.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum BlobReferrer {
    Version {
        bucket: BucketId,
        key: ObjectKey,
        order: Order,
    },
    /// Part of an open upload or of a version.
    Part { upload: UploadKey, number: u16 },
}

impl BlobReferrer {
    pub(crate) fn part(upload: &UploadKey, number: u16) -> Self {
        Self::Part {
            upload: upload.clone(),
            number,
        }
    }

    /// Reads the version or part, and returns the digest of its blob. A dangling reference gets a digest that no
    /// disk has: it must not stop all replicas, and the census then finds it in the rows.
    pub(crate) fn digest(&self, store: &dyn Store, blob: BlobId) -> Result<Digest, StoreError> {
        let content = match self {
            Self::Version { bucket, key, order } => {
                let row = super::get(store, &key::data::version(*bucket, key, *order))?;
                row.and_then(VersionRow::into_object).map(|row| row.content)
            }
            Self::Part { upload, number } => {
                super::get(store, &key::data::part(upload, *number))?.map(|row| row.content)
            }
        };
        let dangling = Digest {
            blobs: 1,
            shard_bytes: 0,
            sum: 1,
        };
        let extent = content
            .iter()
            .flat_map(extents)
            .find(|one| one.blob == blob);
        Ok(extent.map_or(dangling, Digest::of))
    }

    fn to_holder(&self) -> sharer::Holder {
        match self {
            Self::Version { bucket, key, order } => {
                sharer::Holder::Version(blob_record::VersionHolder {
                    bucket: bucket.get(),
                    key: key.as_str().to_owned(),
                    order: order.get(),
                })
            }
            Self::Part { upload, number } => sharer::Holder::Part(blob_record::PartHolder {
                upload: Some(upload.into()),
                number: (*number).into(),
            }),
        }
    }

    fn from_holder(holder: sharer::Holder) -> Result<Self, DecodeError> {
        Ok(match holder {
            sharer::Holder::Version(version) => Self::Version {
                bucket: BucketId::new(version.bucket),
                key: Field::new("VersionHolder", "key").object_key(&version.key)?,
                order: Order::new(version.order),
            },
            sharer::Holder::Part(part) => Self::Part {
                upload: Field::new("PartHolder", "upload").decode(part.upload)?,
                number: Field::new("PartHolder", "number").narrow(part.number)?,
            },
        })
    }

    /// Returns the error for a referrer that does not exist, or does not contain the blob.
    pub(crate) fn dangling() -> StoreError {
        StoreError::Inconsistent {
            reason: "a blob's row names a version or part that does not use the blob",
        }
    }
}

impl Record for BlobRow {
    const KIND: &'static str = "BlobRecord";
    type Message = proto::BlobRecord;

    fn to_message(&self) -> proto::BlobRecord {
        let mut sharers = Vec::new();
        let mut was_replaced = false;
        let state = match self {
            Self::Referenced(referrers) => {
                sharers.extend(referrers.others.iter().map(|other| blob_record::Sharer {
                    holder: Some(other.to_holder()),
                }));
                was_replaced = referrers.was_replaced;
                match referrers.first.to_holder() {
                    sharer::Holder::Version(version) => blob_record::State::Version(version),
                    sharer::Holder::Part(part) => blob_record::State::Part(part),
                }
            }
            Self::Freed { freed, replaced_at } => blob_record::State::Freed(blob_record::Freed {
                freed_ms: freed.as_millis(),
                replaced_at: *replaced_at,
            }),
            Self::Condemned { condemned } => {
                blob_record::State::Condemned(blob_record::Condemned {
                    condemned_ms: condemned.as_millis(),
                })
            }
        };
        proto::BlobRecord {
            state: Some(state),
            sharers,
            was_replaced,
        }
    }

    fn from_message(message: proto::BlobRecord) -> Result<Self, DecodeError> {
        let state = Field::new(Self::KIND, "state").required(message.state)?;
        let mut others = Vec::new();
        for other in message.sharers {
            let holder = Field::new(Self::KIND, "sharers").required(other.holder)?;
            others.push(BlobReferrer::from_holder(holder)?);
        }
        let was_replaced = message.was_replaced;
        let referenced = |holder| {
            BlobReferrer::from_holder(holder).map(|first| {
                Self::Referenced(Referrers {
                    first,
                    others,
                    was_replaced,
                })
            })
        };
        Ok(match state {
            blob_record::State::Version(version) => referenced(sharer::Holder::Version(version))?,
            blob_record::State::Part(part) => referenced(sharer::Holder::Part(part))?,
            blob_record::State::Freed(freed) => Self::Freed {
                freed: Timestamp::from_millis(freed.freed_ms),
                replaced_at: freed.replaced_at,
            },
            blob_record::State::Condemned(condemned) => Self::Condemned {
                condemned: Timestamp::from_millis(condemned.condemned_ms),
            },
        })
    }
}

/// Shards that a committed blob lacks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DegradedRow {
    /// Shard numbers in ascending order.
    pub(crate) missing_shards: Vec<u8>,
}

impl Record for DegradedRow {
    const KIND: &'static str = "DegradedRecord";
    type Message = proto::DegradedRecord;

    fn to_message(&self) -> proto::DegradedRecord {
        proto::DegradedRecord {
            missing_shards: self.missing_shards.iter().copied().map(u32::from).collect(),
        }
    }

    fn from_message(message: proto::DegradedRecord) -> Result<Self, DecodeError> {
        let at = Field::new(Self::KIND, "missing_shards");
        let shards = message.missing_shards.into_iter();
        let missing_shards: Vec<u8> = shards
            .map(|shard| at.narrow(shard))
            .collect::<Result<_, _>>()?;
        if !missing_shards.is_sorted_by(|left, right| left < right) {
            return Err(at.invalid("must be in ascending order"));
        }
        Ok(Self { missing_shards })
    }
}

impl Record for Digest {
    const KIND: &'static str = "Digest";
    type Message = proto::Digest;

    fn to_message(&self) -> proto::Digest {
        self.into()
    }

    fn from_message(message: proto::Digest) -> Result<Self, DecodeError> {
        message.try_into()
    }
}
