//! Rows of imports.

use cairn_schema::{DecodeError, proto};
use cairn_types::id::Order;

use super::Record;

/// Order of the version that has a foreign id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ForeignIdRow(pub(crate) Order);

impl Record for ForeignIdRow {
    const KIND: &'static str = "ForeignIdRecord";
    type Message = proto::ForeignIdRecord;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            order: self.0.get(),
        }
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        Ok(Self(Order::new(message.order)))
    }
}

/// Fingerprint of the versions that a key had at the source when it was adopted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AdoptionRow(pub(crate) u64);

impl Record for AdoptionRow {
    const KIND: &'static str = "AdoptionRecord";
    type Message = proto::AdoptionRecord;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            fingerprint: self.0,
        }
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        Ok(Self(message.fingerprint))
    }
}
