//! Conversion of the mutations of the maintenance state.

use cairn_types::id::{DiskId, Epoch, NodeId, PlacementGroupId};
use cairn_types::namespace::{Control, MaintenanceMutation};

use super::{disk_health, disk_health_number};
use crate::cluster::{disk_id_bytes, disk_ids};
use crate::field::{DecodeError, Field, bits_128, decode_all, encode_all};
use crate::proto;
use crate::proto::control;
use crate::proto::maintenance_mutation::{
    AddDataGroups, Batch, CloseMove, GroupAtEpoch, Kind, OpenMove, ReplaceWorkRecord,
    RetirePlacementGroups, SetDiskHealth, SetDraining, SetFilled, SetWeight,
};

impl From<&MaintenanceMutation> for proto::MaintenanceMutation {
    #[expect(
        clippy::too_many_lines,
        reason = "a flat match with one arm per mutation"
    )]
    fn from(change: &MaintenanceMutation) -> Self {
        let kind = match change {
            MaintenanceMutation::SetDiskHealth {
                disk,
                health,
                reason,
            } => Kind::SetDiskHealth(SetDiskHealth {
                disk: bits_128(disk.get()),
                health: disk_health_number(*health),
                reason: reason.clone(),
            }),
            MaintenanceMutation::SetDraining {
                disks,
                is_draining,
                topology_epoch,
            } => Kind::SetDraining(SetDraining {
                disks: disk_id_bytes(disks),
                is_draining: *is_draining,
                topology_epoch: topology_epoch.get(),
            }),
            MaintenanceMutation::SetWeight {
                disks,
                weight_percent,
            } => Kind::SetWeight(SetWeight {
                disks: disk_id_bytes(disks),
                weight_percent: (*weight_percent).into(),
            }),
            MaintenanceMutation::OpenMove {
                group,
                epoch,
                shard,
                to,
            } => Kind::OpenMove(OpenMove {
                group: group.get(),
                epoch: epoch.get(),
                shard: (*shard).into(),
                to: bits_128(to.get()),
            }),
            MaintenanceMutation::CloseMove {
                group,
                epoch,
                shard,
            } => Kind::CloseMove(CloseMove {
                group: group.get(),
                epoch: epoch.get(),
                shard: (*shard).into(),
            }),
            MaintenanceMutation::RetirePlacementGroups {
                groups,
                topology_epoch,
            } => Kind::RetirePlacementGroups(RetirePlacementGroups {
                groups: groups.iter().map(|group| group.get()).collect(),
                topology_epoch: topology_epoch.get(),
            }),
            MaintenanceMutation::RemovePlacementGroup { group, epoch } => {
                Kind::RemovePlacementGroup(group_at_epoch(*group, *epoch))
            }
            MaintenanceMutation::AdvanceGroupEpoch { group, epoch } => {
                Kind::AdvanceGroupEpoch(group_at_epoch(*group, *epoch))
            }
            MaintenanceMutation::SetFilled { group, is_filled } => Kind::SetFilled(SetFilled {
                group: group.get(),
                is_filled: *is_filled,
            }),
            MaintenanceMutation::Batch(mutations) => Kind::Batch(Batch {
                mutations: encode_all(mutations),
            }),
            MaintenanceMutation::RetireDisk { disk } => Kind::RetireDisk(bits_128(disk.get())),
            MaintenanceMutation::AddDataGroups { total, voters } => {
                Kind::AddDataGroups(AddDataGroups {
                    total: (*total).into(),
                    voters: voters.iter().map(|voter| voter.get()).collect(),
                })
            }
            MaintenanceMutation::OpenDataGroups { total } => Kind::OpenDataGroups((*total).into()),
            MaintenanceMutation::SetControl(control) => Kind::SetControl(control.into()),
            MaintenanceMutation::PutWorkRecord { name, value } => {
                let name = name.clone();
                let value = value.clone();
                Kind::PutWorkRecord(proto::WorkRecord { name, value })
            }
            MaintenanceMutation::ReplaceWorkRecord {
                name,
                expected,
                value,
            } => Kind::ReplaceWorkRecord(ReplaceWorkRecord {
                name: name.clone(),
                expected: expected.clone(),
                value: value.clone(),
            }),
        };
        Self { kind: Some(kind) }
    }
}

fn group_at_epoch(group: PlacementGroupId, epoch: Epoch) -> GroupAtEpoch {
    GroupAtEpoch {
        group: group.get(),
        epoch: epoch.get(),
    }
}

impl TryFrom<proto::MaintenanceMutation> for MaintenanceMutation {
    type Error = DecodeError;

    #[expect(
        clippy::too_many_lines,
        reason = "a flat match with one arm per mutation"
    )]
    fn try_from(message: proto::MaintenanceMutation) -> Result<Self, DecodeError> {
        let at = |name| Field::new("MaintenanceMutation", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::SetDiskHealth(set) => Self::SetDiskHealth {
                disk: DiskId::new(at("set_disk_health.disk").bits_128(&set.disk)?),
                health: disk_health(at("set_disk_health.health"), set.health)?,
                reason: set.reason,
            },
            Kind::SetDraining(set) => Self::SetDraining {
                disks: disk_ids(at("set_draining.disks"), &set.disks)?,
                is_draining: set.is_draining,
                topology_epoch: Epoch::new(set.topology_epoch),
            },
            Kind::SetWeight(set) => Self::SetWeight {
                disks: disk_ids(at("set_weight.disks"), &set.disks)?,
                weight_percent: at("set_weight.weight_percent").narrow(set.weight_percent)?,
            },
            Kind::OpenMove(open) => Self::OpenMove {
                group: PlacementGroupId::new(open.group),
                epoch: Epoch::new(open.epoch),
                shard: at("open_move.shard").narrow(open.shard)?,
                to: DiskId::new(at("open_move.to").bits_128(&open.to)?),
            },
            Kind::CloseMove(close) => Self::CloseMove {
                group: PlacementGroupId::new(close.group),
                epoch: Epoch::new(close.epoch),
                shard: at("close_move.shard").narrow(close.shard)?,
            },
            Kind::RetirePlacementGroups(retire) => Self::RetirePlacementGroups {
                groups: retire
                    .groups
                    .into_iter()
                    .map(PlacementGroupId::new)
                    .collect(),
                topology_epoch: Epoch::new(retire.topology_epoch),
            },
            Kind::RemovePlacementGroup(remove) => Self::RemovePlacementGroup {
                group: PlacementGroupId::new(remove.group),
                epoch: Epoch::new(remove.epoch),
            },
            Kind::AdvanceGroupEpoch(advance) => Self::AdvanceGroupEpoch {
                group: PlacementGroupId::new(advance.group),
                epoch: Epoch::new(advance.epoch),
            },
            Kind::SetFilled(set) => Self::SetFilled {
                group: PlacementGroupId::new(set.group),
                is_filled: set.is_filled,
            },
            Kind::Batch(batch) => {
                // A command nests deeper than its request, and might exceed the limit of the log's decoder.
                let is_batch =
                    |one: &proto::MaintenanceMutation| matches!(one.kind, Some(Kind::Batch(_)));
                if batch.mutations.iter().any(is_batch) {
                    return Err(at("batch").invalid("a batch cannot contain a batch"));
                }
                Self::Batch(decode_all(batch.mutations)?)
            }
            Kind::RetireDisk(disk) => Self::RetireDisk {
                disk: DiskId::new(at("retire_disk").bits_128(&disk)?),
            },
            Kind::AddDataGroups(add) => Self::AddDataGroups {
                total: at("add_data_groups.total").narrow(add.total)?,
                voters: add.voters.into_iter().map(NodeId::new).collect(),
            },
            Kind::OpenDataGroups(total) => Self::OpenDataGroups {
                total: at("open_data_groups").narrow(total)?,
            },
            Kind::SetControl(control) => Self::SetControl(control.try_into()?),
            Kind::PutWorkRecord(proto::WorkRecord { name, value }) => {
                Self::PutWorkRecord { name, value }
            }
            Kind::ReplaceWorkRecord(replace) => Self::ReplaceWorkRecord {
                name: replace.name,
                expected: replace.expected,
                value: replace.value,
            },
        })
    }
}

impl From<&Control> for proto::Control {
    fn from(change: &Control) -> Self {
        use control::{Kind, RequestScrub, ScrubPeriod};
        let kind = match *change {
            Control::RepairShare(percent) => Kind::RepairSharePercent(percent.into()),
            Control::RepairPaused(is_paused) => Kind::IsRepairPaused(is_paused),
            Control::RebalancingPaused(is_paused) => Kind::IsRebalancingPaused(is_paused),
            Control::CollectorOff(is_off) => Kind::IsCollectorOff(is_off),
            Control::Quiet(is_quiet) => Kind::IsQuiet(is_quiet),
            Control::ScrubPeriod(period_ms) => Kind::ScrubPeriod(ScrubPeriod { period_ms }),
            Control::RequestScrub => Kind::RequestScrub(RequestScrub {}),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::Control> for Control {
    type Error = DecodeError;

    fn try_from(message: proto::Control) -> Result<Self, DecodeError> {
        use control::{Kind, RequestScrub, ScrubPeriod};
        let at = |name| Field::new("Control", name);
        Ok(match at("kind").required(message.kind)? {
            Kind::RepairSharePercent(percent) => {
                Self::RepairShare(at("repair_share_percent").narrow(percent)?)
            }
            Kind::IsRepairPaused(is_paused) => Self::RepairPaused(is_paused),
            Kind::IsRebalancingPaused(is_paused) => Self::RebalancingPaused(is_paused),
            Kind::IsCollectorOff(is_off) => Self::CollectorOff(is_off),
            Kind::IsQuiet(is_quiet) => Self::Quiet(is_quiet),
            Kind::ScrubPeriod(ScrubPeriod { period_ms }) => Self::ScrubPeriod(period_ms),
            Kind::RequestScrub(RequestScrub {}) => Self::RequestScrub,
        })
    }
}
