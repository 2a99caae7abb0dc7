//! Conversion of the quotas of owners.

use cairn_types::id::{BucketId, Epoch, GroupId};
use cairn_types::namespace::quota::{AllowanceChange, OwnerQuotas, QuotaLedger, Share, Usage};

use crate::field::{DecodeError, Field};
use crate::proto;
use crate::proto::ledger::Reservation;
use crate::proto::owner_quotas::Entry;
use crate::settings::quota_message;

impl From<Usage> for proto::Usage {
    fn from(Usage { bytes, objects }: Usage) -> Self {
        Self { bytes, objects }
    }
}

impl From<proto::Usage> for Usage {
    fn from(proto::Usage { bytes, objects }: proto::Usage) -> Self {
        Self { bytes, objects }
    }
}

impl From<&QuotaLedger> for proto::Ledger {
    fn from(ledger: &QuotaLedger) -> Self {
        let reserved = ledger.reserved.iter().map(|(group, &usage)| Reservation {
            group: group.get().into(),
            usage: Some(usage.into()),
        });
        Self {
            owner: ledger.owner.as_str().to_owned(),
            revision: ledger.revision.get(),
            quota: quota_message(ledger.quota),
            needs_count: ledger.needs_count,
            reserved: reserved.collect(),
        }
    }
}

impl TryFrom<proto::Ledger> for QuotaLedger {
    type Error = DecodeError;

    fn try_from(message: proto::Ledger) -> Result<Self, DecodeError> {
        let at = |name| Field::new("Ledger.Reservation", name);
        let reserved = message.reserved.into_iter().map(|entry| {
            let group = GroupId::new(at("group").narrow(entry.group)?);
            Ok((group, at("usage").required(entry.usage)?.into()))
        });
        Ok(Self {
            owner: Field::new("Ledger", "owner").canonical_id(&message.owner)?,
            revision: Epoch::new(message.revision),
            quota: message.quota.unwrap_or_default().into(),
            needs_count: message.needs_count,
            reserved: reserved.collect::<Result<_, DecodeError>>()?,
        })
    }
}

impl From<&Share> for proto::Share {
    fn from(share: &Share) -> Self {
        Self {
            revision: share.revision.get(),
            allowance: Some(share.allowance.into()),
            usage: Some(share.usage.into()),
            freed: Some(share.freed.into()),
        }
    }
}

impl TryFrom<proto::Share> for Share {
    type Error = DecodeError;

    fn try_from(message: proto::Share) -> Result<Self, DecodeError> {
        let at = |name| Field::new("Share", name);
        Ok(Self {
            revision: Epoch::new(message.revision),
            allowance: at("allowance").required(message.allowance)?.into(),
            usage: at("usage").required(message.usage)?.into(),
            freed: at("freed").required(message.freed)?.into(),
        })
    }
}

impl From<&AllowanceChange> for proto::AllowanceChange {
    fn from(change: &AllowanceChange) -> Self {
        Self {
            owner: change.owner.as_str().to_owned(),
            revision: change.revision.get(),
            allowance: Some(change.allowance.into()),
            buckets: change.buckets.iter().map(|bucket| bucket.get()).collect(),
        }
    }
}

impl TryFrom<proto::AllowanceChange> for AllowanceChange {
    type Error = DecodeError;

    fn try_from(message: proto::AllowanceChange) -> Result<Self, DecodeError> {
        let at = |name| Field::new("AllowanceChange", name);
        Ok(Self {
            owner: at("owner").canonical_id(&message.owner)?,
            revision: Epoch::new(message.revision),
            allowance: at("allowance").required(message.allowance)?.into(),
            buckets: message.buckets.into_iter().map(BucketId::new).collect(),
        })
    }
}

impl From<&OwnerQuotas> for proto::OwnerQuotas {
    fn from(all: &OwnerQuotas) -> Self {
        let quotas = all.quotas.iter().map(|(owner, &quota)| Entry {
            owner: owner.as_str().to_owned(),
            quota: Some(quota.into()),
        });
        Self {
            epoch: all.epoch.get(),
            quotas: quotas.collect(),
        }
    }
}

impl TryFrom<proto::OwnerQuotas> for OwnerQuotas {
    type Error = DecodeError;

    fn try_from(message: proto::OwnerQuotas) -> Result<Self, DecodeError> {
        let at = |name| Field::new("OwnerQuotas.Entry", name);
        let quotas = message.quotas.into_iter().map(|entry| {
            let owner = at("owner").canonical_id(&entry.owner)?;
            Ok((owner, at("quota").required(entry.quota)?.into()))
        });
        Ok(Self {
            epoch: Epoch::new(message.epoch),
            quotas: quotas.collect::<Result<_, DecodeError>>()?,
        })
    }
}
