//! Conversion of the maintenance state: conditions of disks, moves, controls and work records.

mod mutation;

use cairn_types::cluster::{Controls, DiskCondition, DiskHealth, Maintenance, MemberMove};
use cairn_types::id::{DiskId, PlacementGroupId};
use cairn_types::namespace::WorkRecord;
use cairn_types::time::Timestamp;

use crate::cluster::{disk_id_bytes, disk_ids};
use crate::field::{DecodeError, Field, bits_128, decode_all, encode_all};
use crate::proto;

/// Encodes the health of a disk as a value of `proto::DiskHealth`.
pub fn disk_health_number(health: DiskHealth) -> i32 {
    let value = match health {
        DiskHealth::In => proto::DiskHealth::In,
        DiskHealth::Slow => proto::DiskHealth::Slow,
        DiskHealth::Full => proto::DiskHealth::Full,
        DiskHealth::ReadOnly => proto::DiskHealth::ReadOnly,
        DiskHealth::Failed => proto::DiskHealth::Failed,
        DiskHealth::Gone => proto::DiskHealth::Gone,
    };
    value.into()
}

/// Decodes the health of a disk, as encoded by [`disk_health_number`].
///
/// # Errors
/// `UnknownValue`.
pub fn disk_health(at: Field, number: i32) -> Result<DiskHealth, DecodeError> {
    let mut known = DiskHealth::ALL.into_iter();
    known
        .find(|&health| disk_health_number(health) == number)
        .ok_or_else(|| at.unknown_value(number))
}

impl From<&DiskCondition> for proto::DiskCondition {
    fn from(condition: &DiskCondition) -> Self {
        Self {
            disk: bits_128(condition.disk.get()),
            health: disk_health_number(condition.health),
            reason: condition.reason.clone(),
            since_ms: condition.since.as_millis(),
            draining_since_ms: condition.draining_since.map(Timestamp::as_millis),
            weight_percent: condition.weight_percent.into(),
        }
    }
}

impl TryFrom<proto::DiskCondition> for DiskCondition {
    type Error = DecodeError;

    fn try_from(message: proto::DiskCondition) -> Result<Self, DecodeError> {
        let at = |name| Field::new("DiskCondition", name);
        Ok(Self {
            disk: DiskId::new(at("disk").bits_128(&message.disk)?),
            health: disk_health(at("health"), message.health)?,
            reason: message.reason,
            since: Timestamp::from_millis(message.since_ms),
            draining_since: message.draining_since_ms.map(Timestamp::from_millis),
            weight_percent: at("weight_percent").narrow(message.weight_percent)?,
        })
    }
}

impl From<&MemberMove> for proto::MemberMove {
    fn from(open: &MemberMove) -> Self {
        Self {
            group: open.group.get(),
            shard: open.shard.into(),
            sources: disk_id_bytes(&open.sources),
            since_ms: open.since.as_millis(),
        }
    }
}

impl TryFrom<proto::MemberMove> for MemberMove {
    type Error = DecodeError;

    fn try_from(message: proto::MemberMove) -> Result<Self, DecodeError> {
        let at = |name| Field::new("MemberMove", name);
        Ok(Self {
            group: PlacementGroupId::new(message.group),
            shard: at("shard").narrow(message.shard)?,
            sources: disk_ids(at("sources"), &message.sources)?,
            since: Timestamp::from_millis(message.since_ms),
        })
    }
}

impl From<&Controls> for proto::Controls {
    fn from(controls: &Controls) -> Self {
        Self {
            repair_share_percent: controls.repair_share_percent.into(),
            is_repair_paused: controls.is_repair_paused,
            is_rebalancing_paused: controls.is_rebalancing_paused,
            is_collector_off: controls.is_collector_off,
            is_quiet: controls.is_quiet,
            scrub_period_ms: controls.scrub_period_ms,
            scrub_requested_ms: controls.scrub_requested.map(Timestamp::as_millis),
        }
    }
}

impl TryFrom<proto::Controls> for Controls {
    type Error = DecodeError;

    fn try_from(message: proto::Controls) -> Result<Self, DecodeError> {
        let share = Field::new("Controls", "repair_share_percent");
        Ok(Self {
            repair_share_percent: share.narrow(message.repair_share_percent)?,
            is_repair_paused: message.is_repair_paused,
            is_rebalancing_paused: message.is_rebalancing_paused,
            is_collector_off: message.is_collector_off,
            is_quiet: message.is_quiet,
            scrub_period_ms: message.scrub_period_ms,
            scrub_requested: message.scrub_requested_ms.map(Timestamp::from_millis),
        })
    }
}

impl From<&Maintenance> for proto::Maintenance {
    fn from(maintenance: &Maintenance) -> Self {
        Self {
            conditions: encode_all(&maintenance.conditions),
            moves: encode_all(&maintenance.moves),
            controls: Some((&maintenance.controls).into()),
        }
    }
}

impl TryFrom<proto::Maintenance> for Maintenance {
    type Error = DecodeError;

    fn try_from(message: proto::Maintenance) -> Result<Self, DecodeError> {
        Ok(Self {
            conditions: decode_all(message.conditions)?,
            moves: decode_all(message.moves)?,
            controls: Field::new("Maintenance", "controls").decode(message.controls)?,
        })
    }
}

impl From<&WorkRecord> for proto::WorkRecord {
    fn from(record: &WorkRecord) -> Self {
        Self {
            name: record.name.clone(),
            value: record.value.clone(),
        }
    }
}

impl From<proto::WorkRecord> for WorkRecord {
    fn from(message: proto::WorkRecord) -> Self {
        Self {
            name: message.name,
            value: message.value,
        }
    }
}
