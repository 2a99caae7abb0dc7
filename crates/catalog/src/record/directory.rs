//! Rows of the bucket directory and of the locations of key ranges.

use cairn_schema::DecodeError;
use cairn_schema::field::Field;
use cairn_schema::proto;
use cairn_schema::{
    bucket_state, bucket_state_message, initial_settings, initial_settings_message,
};
use cairn_types::id::{BucketId, Epoch, GroupId};
use cairn_types::name::BucketName;
use cairn_types::namespace::root::BucketState;
use cairn_types::settings::InitialSettings;
use cairn_types::time::Timestamp;

use super::Record;

/// Entry of the bucket directory, stored under the bucket's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DirectoryRow {
    pub(crate) bucket: BucketId,
    /// Canonical user id.
    pub(crate) owner: String,
    pub(crate) created: Timestamp,
    pub(crate) state: BucketState,
    /// Incremented by each change of the state.
    pub(crate) epoch: Epoch,
    /// Initial settings of a bucket that is being created. They are cleared afterwards, because the data
    /// groups store the settings from then on.
    pub(crate) initial: InitialSettings,
}

impl Record for DirectoryRow {
    const KIND: &'static str = "DirectoryRecord";
    type Message = proto::DirectoryRecord;

    fn to_message(&self) -> proto::DirectoryRecord {
        let (state, opened_below) = bucket_state_message(self.state);
        proto::DirectoryRecord {
            bucket: self.bucket.get(),
            owner: self.owner.clone(),
            created_ms: self.created.as_millis(),
            state: state.into(),
            epoch: self.epoch.get(),
            opened_below,
            initial: initial_settings_message(&self.initial),
        }
    }

    fn from_message(message: proto::DirectoryRecord) -> Result<Self, DecodeError> {
        let at = Field::new(Self::KIND, "state");
        Ok(Self {
            bucket: BucketId::new(message.bucket),
            owner: message.owner,
            created: Timestamp::from_millis(message.created_ms),
            state: bucket_state(at, message.state, message.opened_below)?,
            epoch: Epoch::new(message.epoch),
            initial: initial_settings(message.initial)?,
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BucketNameRow {
    pub(crate) name: BucketName,
}

impl Record for BucketNameRow {
    const KIND: &'static str = "BucketNameRecord";
    type Message = proto::BucketNameRecord;

    fn to_message(&self) -> proto::BucketNameRecord {
        proto::BucketNameRecord {
            name: self.name.as_str().to_owned(),
        }
    }

    fn from_message(message: proto::BucketNameRecord) -> Result<Self, DecodeError> {
        let name = Field::new(Self::KIND, "name").bucket_name(&message.name)?;
        Ok(Self { name })
    }
}

/// Data group that stores a range of a bucket's keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RangeLocationRow {
    pub(crate) group: GroupId,
    /// Incremented when the range moves to another group.
    pub(crate) epoch: Epoch,
}

impl Record for RangeLocationRow {
    const KIND: &'static str = "ShardRecord";
    type Message = proto::ShardRecord;

    fn to_message(&self) -> proto::ShardRecord {
        proto::ShardRecord {
            group: self.group.get().into(),
            epoch: self.epoch.get(),
        }
    }

    fn from_message(message: proto::ShardRecord) -> Result<Self, DecodeError> {
        Ok(Self {
            group: GroupId::new(Field::new(Self::KIND, "group").narrow(message.group)?),
            epoch: Epoch::new(message.epoch),
        })
    }
}
