//! Rows for the quotas of owners.

use cairn_schema::{DecodeError, proto};
use cairn_types::id::Epoch;
use cairn_types::namespace::quota::{QuotaLedger, Share};

use super::Record;

/// Epoch of the quotas of all owners, by which gateways detect changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct QuotasRow(pub(crate) Epoch);

impl Default for QuotasRow {
    fn default() -> Self {
        Self(Epoch::new(1))
    }
}

impl Record for QuotasRow {
    const KIND: &'static str = "QuotasRecord";
    type Message = proto::QuotasRecord;

    fn to_message(&self) -> proto::QuotasRecord {
        let epoch = self.0.get();
        proto::QuotasRecord { epoch }
    }

    fn from_message(message: proto::QuotasRecord) -> Result<Self, DecodeError> {
        Ok(Self(Epoch::new(message.epoch)))
    }
}

impl Record for QuotaLedger {
    const KIND: &'static str = "Ledger";
    type Message = proto::Ledger;

    fn to_message(&self) -> proto::Ledger {
        self.into()
    }

    fn from_message(message: proto::Ledger) -> Result<Self, DecodeError> {
        message.try_into()
    }
}

impl Record for Share {
    const KIND: &'static str = "Share";
    type Message = proto::Share;

    fn to_message(&self) -> proto::Share {
        self.into()
    }

    fn from_message(message: proto::Share) -> Result<Self, DecodeError> {
        message.try_into()
    }
}
