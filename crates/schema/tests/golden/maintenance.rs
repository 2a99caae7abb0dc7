//! One mutation of each kind that changes the maintenance state.

use bytes::Bytes;
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{DiskId, Epoch, NodeId, PlacementGroupId};
use cairn_types::namespace::{Control, MaintenanceMutation as Change, RootMutation};

pub(super) fn fixtures() -> impl Iterator<Item = (&'static str, RootMutation)> {
    let controls = [
        ("set_repair_share", Control::RepairShare(45)),
        ("pause_repair", Control::RepairPaused(true)),
        ("resume_rebalancing", Control::RebalancingPaused(false)),
        ("switch_collector_off", Control::CollectorOff(true)),
        ("set_scrub_period", Control::ScrubPeriod(Some(86_400_000))),
        ("reset_scrub_period", Control::ScrubPeriod(None)),
        ("request_scrub", Control::RequestScrub),
        ("make_quiet", Control::Quiet(true)),
    ];
    let controls = controls.map(|(name, control)| (name, Change::SetControl(control)));
    let healths = [
        "set_disk_in",
        "set_disk_slow",
        "set_disk_full",
        "set_disk_read_only",
        "set_disk_failed",
        "set_disk_gone",
    ];
    let healths = healths
        .into_iter()
        .zip(DiskHealth::ALL)
        .map(|(name, health)| {
            let disk = DiskId::new(0xd1);
            let reason = "input/output error".to_owned();
            (
                name,
                Change::SetDiskHealth {
                    disk,
                    health,
                    reason,
                },
            )
        });
    let retire = Change::RetirePlacementGroups {
        groups: [9, 300].map(PlacementGroupId::new).into(),
        topology_epoch: Epoch::new(7),
    };
    let all = healths.chain(controls).chain(others());
    let total = 300;
    let voters = [5, 400].map(NodeId::new).into();
    let all = all.chain([
        ("retire_groups", retire),
        ("add_groups", Change::AddDataGroups { total, voters }),
        ("open_groups", Change::OpenDataGroups { total }),
    ]);
    all.map(|(name, change)| (name, RootMutation::Maintenance(change)))
}

fn others() -> [(&'static str, Change); 8] {
    let disk = DiskId::new(0xd1);
    let disks = || vec![disk, DiskId::new(0xd2)];
    let group = PlacementGroupId::new(9);
    let epoch = Epoch::new(7);
    let shard = 5;
    let drain = Change::SetDraining {
        disks: disks(),
        is_draining: true,
        topology_epoch: epoch,
    };
    let weigh = Change::SetWeight {
        disks: disks(),
        weight_percent: 250,
    };
    let open = Change::OpenMove {
        group,
        epoch,
        shard,
        to: disk,
    };
    let put = Change::PutWorkRecord {
        name: "census".to_owned(),
        value: Bytes::from_static(b"{}"),
    };
    [
        ("set_draining", drain),
        ("set_weight", weigh),
        ("open_move", open),
        (
            "close_move",
            Change::CloseMove {
                group,
                epoch,
                shard,
            },
        ),
        ("advance_epoch", Change::AdvanceGroupEpoch { group, epoch }),
        (
            "remove_group",
            Change::RemovePlacementGroup { group, epoch },
        ),
        ("retire_disk", Change::RetireDisk { disk }),
        ("put_work_record", put),
    ]
}
