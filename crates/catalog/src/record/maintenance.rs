//! Rows of the maintenance state, and work records.

use bytes::Bytes;
use cairn_schema::DecodeError;
use cairn_schema::proto;
use cairn_types::cluster::{ChangedIds, Controls, DiskCondition, MemberMove};

use super::Record;

/// Implements `Record` for a type that is stored as its message of the same name.
macro_rules! stored_as_message {
    ($($name:ident),*) => {$(
        impl Record for $name {
            const KIND: &'static str = stringify!($name);
            type Message = proto::$name;

            fn to_message(&self) -> proto::$name {
                self.into()
            }

            fn from_message(message: proto::$name) -> Result<Self, DecodeError> {
                message.try_into()
            }
        }
    )*};
}

stored_as_message!(DiskCondition, MemberMove, Controls, ChangedIds);

/// Value of a work record. The name is in the row's key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WorkRow(pub(crate) Bytes);

impl Record for WorkRow {
    const KIND: &'static str = "WorkValueRecord";
    type Message = proto::WorkValueRecord;

    fn to_message(&self) -> proto::WorkValueRecord {
        proto::WorkValueRecord {
            value: self.0.clone(),
        }
    }

    fn from_message(message: proto::WorkValueRecord) -> Result<Self, DecodeError> {
        Ok(Self(message.value))
    }
}
