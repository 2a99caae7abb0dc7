//! Rows of the schedule, of scans and of remote copies.

use cairn_schema::DecodeError;
use cairn_schema::field::Field;
use cairn_schema::proto;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::UnreferencedCopy;
use cairn_types::time::Timestamp;

use super::Record;

/// State of a key in the schedule. The key has a version or an open upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ScheduleRow {
    /// Time of the next evaluation.
    pub(crate) due: Timestamp,
    /// Stamp of the latest change.
    pub(crate) stamp: u64,
    /// Lowest stamp of a decision whose actions are still applied.
    pub(crate) oldest_valid_stamp: u64,
}

impl Record for ScheduleRow {
    const KIND: &'static str = "ScheduleRecord";
    type Message = proto::ScheduleRecord;

    fn to_message(&self) -> proto::ScheduleRecord {
        proto::ScheduleRecord {
            due_ms: self.due.as_millis(),
            stamp: self.stamp,
            oldest_valid_stamp: self.oldest_valid_stamp,
        }
    }

    fn from_message(message: proto::ScheduleRecord) -> Result<Self, DecodeError> {
        if !(1..=message.stamp).contains(&message.oldest_valid_stamp) {
            let at = Field::new(Self::KIND, "oldest_valid_stamp");
            return Err(at.invalid("must be from 1 to the stamp"));
        }
        Ok(Self {
            due: Timestamp::from_millis(message.due_ms),
            stamp: message.stamp,
            oldest_valid_stamp: message.oldest_valid_stamp,
        })
    }
}

/// Row key before which the table of due keys is empty. It never passes the group's clock, and no key is
/// scheduled for an earlier time than that clock, so it only moves forward.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ScheduleStartRow(pub(crate) Vec<u8>);

impl Record for ScheduleStartRow {
    const KIND: &'static str = "ScheduleStartRecord";
    type Message = proto::ScheduleStartRecord;

    fn to_message(&self) -> proto::ScheduleStartRecord {
        proto::ScheduleStartRecord {
            row_key: self.0.clone().into(),
        }
    }

    fn from_message(message: proto::ScheduleStartRecord) -> Result<Self, DecodeError> {
        Ok(Self(message.row_key.into()))
    }
}

/// Progress of an unfinished scan of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ScanRow {
    /// Last visited key; `None` before the bucket's first key.
    pub(crate) after: Option<ObjectKey>,
    /// Last key to visit; `None` for the end of the bucket. If the scan is at or beyond this key, it first
    /// continues to the end of the bucket and starts again from the beginning.
    pub(crate) last: Option<ObjectKey>,
}

impl Record for ScanRow {
    const KIND: &'static str = "ScanRecord";
    type Message = proto::ScanRecord;

    fn to_message(&self) -> proto::ScanRecord {
        let text = |key: &ObjectKey| key.as_str().to_owned();
        proto::ScanRecord {
            after: self.after.as_ref().map(text),
            last: self.last.as_ref().map(text),
        }
    }

    fn from_message(message: proto::ScanRecord) -> Result<Self, DecodeError> {
        let key = |name, text: Option<String>| {
            let at = Field::new(Self::KIND, name);
            text.map(|text| at.object_key(&text)).transpose()
        };
        Ok(Self {
            after: key("after", message.after)?,
            last: key("last", message.last)?,
        })
    }
}

/// Reserved or freed copy in a cold tier.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CopyRow(pub(crate) UnreferencedCopy);

impl Record for CopyRow {
    const KIND: &'static str = "CopyRecord";
    type Message = proto::CopyRecord;

    fn to_message(&self) -> proto::CopyRecord {
        proto::CopyRecord {
            copy: Some((&self.0.copy).into()),
            is_freed: self.0.is_freed,
            since_ms: self.0.since.as_millis(),
        }
    }

    fn from_message(message: proto::CopyRecord) -> Result<Self, DecodeError> {
        Ok(Self(UnreferencedCopy {
            copy: Field::new(Self::KIND, "copy").decode(message.copy)?,
            is_freed: message.is_freed,
            since: Timestamp::from_millis(message.since_ms),
        }))
    }
}
