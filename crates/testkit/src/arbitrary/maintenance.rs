//! Strategies for the maintenance state, its mutations, and the blobs that repair works on.

use bytes::Bytes;
use cairn_types::cluster::{Controls, DiskCondition, DiskHealth, Maintenance, MemberMove};
use cairn_types::id::PlacementGroupId;
use cairn_types::namespace::data::{BlobEntry, BlobHolder, BlobSharer};
use cairn_types::namespace::{Control, MaintenanceMutation, WorkRecord};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::{BoxedStrategy, Just, Strategy, any, prop_oneof};
use proptest::sample::select;

use super::object::part_number;
use super::{
    bucket_id, disk_id, epoch, extent, object_key, storage_class, text, timestamp, upload_id,
    version_id,
};

/// Generates maintenance states whose rows do not refer to each other. Half of them are the default.
pub fn maintenance() -> BoxedStrategy<Maintenance> {
    let open = (placement_group_id(), any::<u8>(), vec(disk_id(), 1..3));
    let open = (open, timestamp()).prop_map(|((group, shard, sources), since)| MemberMove {
        group,
        shard,
        sources,
        since,
    });
    let parts = (vec(disk_condition(), 0..3), vec(open, 0..3), controls());
    let changed = parts.prop_map(|(conditions, moves, controls)| Maintenance {
        conditions,
        moves,
        controls,
    });
    prop_oneof![Just(Maintenance::default()), changed].boxed()
}

/// Generates mutations of the maintenance state, all variants equally often.
pub fn maintenance_mutation() -> BoxedStrategy<MaintenanceMutation> {
    use MaintenanceMutation as Change;
    let disks = || vec(disk_id(), 0..3);
    let member = || (placement_group_id(), epoch(), any::<u8>());
    prop_oneof![
        (disk_id(), disk_health(), text()).prop_map(|(disk, health, reason)| {
            Change::SetDiskHealth {
                disk,
                health,
                reason,
            }
        }),
        (disks(), any::<bool>(), epoch()).prop_map(|(disks, is_draining, topology_epoch)| {
            Change::SetDraining {
                disks,
                is_draining,
                topology_epoch,
            }
        }),
        (disks(), any::<u16>()).prop_map(|(disks, weight_percent)| Change::SetWeight {
            disks,
            weight_percent,
        }),
        (member(), disk_id()).prop_map(|((group, epoch, shard), to)| Change::OpenMove {
            group,
            epoch,
            shard,
            to,
        }),
        member().prop_map(|(group, epoch, shard)| Change::CloseMove {
            group,
            epoch,
            shard,
        }),
        member().prop_map(|(group, epoch, _)| Change::RemovePlacementGroup { group, epoch }),
        (vec(placement_group_id(), 0..3), epoch()).prop_map(|(groups, topology_epoch)| {
            Change::RetirePlacementGroups {
                groups,
                topology_epoch,
            }
        }),
        disk_id().prop_map(|disk| Change::RetireDisk { disk }),
        control().prop_map(Change::SetControl),
        (any::<u16>(), vec(super::root::node_id(), 0..3))
            .prop_map(|(total, voters)| Change::AddDataGroups { total, voters }),
        any::<u16>().prop_map(|total| Change::OpenDataGroups { total }),
        vec((placement_group_id(), any::<bool>()), 0..3).prop_map(|marks| {
            let flag = |(group, is_filled)| Change::SetFilled { group, is_filled };
            Change::Batch(marks.into_iter().map(flag).collect())
        }),
        member().prop_map(|(group, epoch, _)| Change::AdvanceGroupEpoch { group, epoch }),
        work_record().prop_map(|WorkRecord { name, value }| Change::PutWorkRecord { name, value }),
        (work_record(), work_record()).prop_map(|(old, new)| Change::ReplaceWorkRecord {
            name: new.name,
            expected: old.value,
            value: new.value,
        }),
    ]
    .boxed()
}

/// Generates work records with short values, which may be empty.
pub fn work_record() -> impl Strategy<Value = WorkRecord> {
    let value = vec(any::<u8>(), 0..8).prop_map(Bytes::from);
    (text(), value).prop_map(|(name, value)| WorkRecord { name, value })
}

/// Generates blobs of versions and of parts.
pub fn blob_entry() -> BoxedStrategy<BlobEntry> {
    let holder = prop_oneof![
        (version_id(), any::<bool>())
            .prop_map(|(version, is_null)| BlobHolder::Version { version, is_null }),
        (upload_id(), part_number(), any::<bool>()).prop_map(|(upload, number, is_completed)| {
            BlobHolder::Part {
                upload,
                number,
                is_completed,
            }
        }),
    ];
    (
        extent(),
        bucket_id(),
        object_key(),
        holder,
        any::<bool>(),
        storage_class(),
    )
        .prop_map(
            |(extent, bucket, key, holder, is_only_blob, storage_class)| BlobEntry {
                sharers: vec![
                    BlobSharer {
                        key: key.clone(),
                        holder,
                        storage_class
                    };
                    usize::from(is_only_blob)
                ],
                extent,
                bucket,
                key,
                holder,
                is_only_blob,
                storage_class,
            },
        )
        .boxed()
}

fn disk_health() -> impl Strategy<Value = DiskHealth> {
    select(DiskHealth::ALL.as_slice())
}

fn disk_condition() -> impl Strategy<Value = DiskCondition> {
    let times = (timestamp(), option::of(timestamp()));
    (disk_id(), disk_health(), text(), times, any::<u16>()).prop_map(
        |(disk, health, reason, (since, draining_since), weight_percent)| DiskCondition {
            disk,
            health,
            reason,
            since,
            draining_since,
            weight_percent,
        },
    )
}

fn controls() -> impl Strategy<Value = Controls> {
    let scrub = (any::<Option<u64>>(), option::of(timestamp()));
    (any::<u8>(), any::<[bool; 4]>(), scrub).prop_map(|(share, flags, scrub)| Controls {
        repair_share_percent: share,
        is_repair_paused: flags[0],
        is_rebalancing_paused: flags[1],
        is_collector_off: flags[2],
        is_quiet: flags[3],
        scrub_period_ms: scrub.0,
        scrub_requested: scrub.1,
    })
}

fn control() -> impl Strategy<Value = Control> {
    prop_oneof![
        any::<u8>().prop_map(Control::RepairShare),
        any::<bool>().prop_map(Control::RepairPaused),
        any::<bool>().prop_map(Control::RebalancingPaused),
        any::<bool>().prop_map(Control::CollectorOff),
        any::<bool>().prop_map(Control::Quiet),
        any::<Option<u64>>().prop_map(Control::ScrubPeriod),
        Just(Control::RequestScrub),
    ]
}

fn placement_group_id() -> impl Strategy<Value = PlacementGroupId> {
    any::<u32>().prop_map(PlacementGroupId::new)
}
