//! Rows of a bucket in a data group.

use cairn_schema::DecodeError;
use cairn_schema::field::Field;
use cairn_schema::proto;
use cairn_schema::proto::bucket_record;
use cairn_types::account::CanonicalId;
use cairn_types::id::{BucketId, Epoch, Order};
use cairn_types::lock::BucketLock;
use cairn_types::name::BucketName;
use cairn_types::namespace::data::Counters;
use cairn_types::namespace::feed::FeedLimits;
use cairn_types::settings::Quota;
use cairn_types::version::Versioning;

use super::Record;

/// Bucket that stores keys in this data group.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent flags of a stored row"
)]
pub(crate) struct BucketRow {
    /// Name with which the bucket was created.
    pub(crate) name: BucketName,
    /// Whether writes of objects are refused because the bucket is being deleted.
    pub(crate) is_fenced: bool,
    /// Whether the bucket was fenced by a purge. Only such a fenced bucket may have versions, and draining
    /// the bucket removes them.
    pub(crate) is_purging: bool,
    /// Epoch of the latest request that created, fenced, unfenced or drained the bucket. Requests with a
    /// lower epoch are outdated.
    pub(crate) epoch: Epoch,
    /// `None` if versioning was never configured.
    pub(crate) versioning: Option<Versioning>,
    /// Incremented by each change of the settings.
    pub(crate) settings_epoch: Epoch,
    /// Object lock configuration; `None` if object lock is not enabled. A bucket with object lock always has
    /// versioning enabled, so no version is ever overwritten.
    pub(crate) lock: Option<BucketLock>,
    pub(crate) quota: Quota,
    pub(crate) scheduling: Scheduling,
    /// Explicit limits of the change feed, which keep it on without consumers.
    pub(crate) feed_limits: Option<FeedLimits>,
    /// Whether the change feed is on. Otherwise, writes need not read its row.
    pub(crate) has_feed: bool,
    /// Whether clients can change only adopted keys.
    pub(crate) is_importing: bool,
}

/// Keys of a bucket that become due when they change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scheduling {
    /// None. The bucket has never had a scan or a scheduled key, so writes need not read the schedule.
    Unused,
    /// The keys that are in the schedule already.
    ScheduledKeys,
    /// All keys, because the bucket has a lifecycle document.
    AllKeys,
}

impl Record for BucketRow {
    const KIND: &'static str = "BucketRecord";
    type Message = proto::BucketRecord;

    fn to_message(&self) -> proto::BucketRecord {
        proto::BucketRecord {
            name: self.name.as_str().to_owned(),
            is_fenced: self.is_fenced,
            epoch: self.epoch.get(),
            versioning: cairn_schema::versioning_number(self.versioning),
            settings_epoch: self.settings_epoch.get(),
            lock: self.lock.as_ref().map(Into::into),
            quota: cairn_schema::quota_message(self.quota),
            is_purging: self.is_purging,
            feed_limits: self.feed_limits.as_ref().map(Into::into),
            has_feed: self.has_feed,
            is_importing: self.is_importing,
            scheduling: i32::from(match self.scheduling {
                Scheduling::Unused => bucket_record::Scheduling::Unused,
                Scheduling::ScheduledKeys => bucket_record::Scheduling::ScheduledKeys,
                Scheduling::AllKeys => bucket_record::Scheduling::AllKeys,
            }),
        }
    }

    fn from_message(message: proto::BucketRecord) -> Result<Self, DecodeError> {
        Ok(Self {
            name: Field::new(Self::KIND, "name").bucket_name(&message.name)?,
            is_fenced: message.is_fenced,
            is_purging: message.is_purging,
            feed_limits: message.feed_limits.map(Into::into),
            has_feed: message.has_feed,
            is_importing: message.is_importing,
            epoch: Epoch::new(message.epoch),
            versioning: cairn_schema::versioning(
                Field::new(Self::KIND, "versioning"),
                message.versioning,
            )?,
            settings_epoch: Epoch::new(message.settings_epoch),
            lock: message.lock.map(TryInto::try_into).transpose()?,
            quota: message.quota.unwrap_or_default().into(),
            scheduling: match Field::new(Self::KIND, "scheduling").value(message.scheduling)? {
                bucket_record::Scheduling::Unused => Scheduling::Unused,
                bucket_record::Scheduling::ScheduledKeys => Scheduling::ScheduledKeys,
                bucket_record::Scheduling::AllKeys => Scheduling::AllKeys,
            },
        })
    }
}

/// Id below which buckets can no longer be opened. Together with the index of drained buckets, it
/// distinguishes a bucket that was drained from one that has not been opened yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BucketHorizonRow {
    /// Buckets with lower ids can no longer be opened.
    pub(crate) horizon: BucketId,
}

impl Record for BucketHorizonRow {
    const KIND: &'static str = "OpenedRecord";
    type Message = proto::OpenedRecord;

    fn to_message(&self) -> proto::OpenedRecord {
        proto::OpenedRecord {
            below: self.horizon.get(),
        }
    }

    fn from_message(message: proto::OpenedRecord) -> Result<Self, DecodeError> {
        Ok(Self {
            horizon: BucketId::new(message.below),
        })
    }
}

/// Counters for one key range of a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RangeRow {
    /// Highest order of any version so far, even if that version has been removed. Versions from a clock that
    /// was ahead stop counting after its correction.
    pub(crate) order: Order,
    /// Lowest bits of the orders of new versions; `None` while the orders count commits.
    pub(crate) order_tag: Option<u16>,
    /// Highest sequence number of any upload so far; 0 before the first.
    pub(crate) upload_sequence: u64,
    /// Exact counts of the range's objects, versions, uploads and parts.
    pub(crate) counters: Counters,
    /// Owner whose share includes the counters; `None` until that owner has a quota.
    pub(crate) quota_owner: Option<CanonicalId>,
}

impl Record for RangeRow {
    const KIND: &'static str = "RangeRecord";
    type Message = proto::RangeRecord;

    fn to_message(&self) -> proto::RangeRecord {
        proto::RangeRecord {
            order: self.order.get(),
            order_tag: self.order_tag.map(Into::into),
            upload_sequence: self.upload_sequence,
            counters: Some((&self.counters).into()),
            quota_owner: cairn_schema::canonical_id_text(self.quota_owner.as_ref()),
        }
    }

    fn from_message(message: proto::RangeRecord) -> Result<Self, DecodeError> {
        let at = Field::new(Self::KIND, "counters");
        let narrow = |tag| Field::new(Self::KIND, "order_tag").narrow(tag);
        Ok(Self {
            order: Order::new(message.order),
            order_tag: message.order_tag.map(narrow).transpose()?,
            upload_sequence: message.upload_sequence,
            counters: at.required(message.counters)?.into(),
            quota_owner: cairn_schema::optional_canonical_id(
                Field::new(Self::KIND, "quota_owner"),
                message.quota_owner.as_deref(),
            )?,
        })
    }
}
