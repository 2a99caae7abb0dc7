//! Maintenance state of the root group: conditions of disks, moves, controls and work records.

use bytes::Bytes;
use cairn_types::cluster::{Controls, DiskCondition, DiskHealth, Maintenance, Topology};
use cairn_types::id::{DiskId, Epoch, NodeId, PlacementGroupId, PoolId};
use cairn_types::namespace::{
    Control, MaintenanceMutation as Change, Refusal, RootMutation, RootQuery, RootReply, RootView,
    WorkRecord,
};
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, proptest};

use crate::group::{Group, conflict, malformed};
use crate::root::{create_groups, create_pool, register, root, topology};

const GROUP: PlacementGroupId = PlacementGroupId::new(1);

pub(crate) const CHANGED: Result<bool, Refusal> = Ok(true);

pub(crate) const UNCHANGED: Result<bool, Refusal> = Ok(false);

/// Returns a cluster with the disks 1 to 6 on nodes of the same numbers, and a 2+1 group on the first three.
fn cluster() -> Group {
    let mut group = root();
    group.apply_version = 5;
    for id in 1..=6 {
        register(&mut group, id, &[id.into()]).unwrap();
    }
    group.mutate_root(create_pool(1, "first", "2+1")).unwrap();
    create_groups(&mut group, &[&[1, 2, 3]]).unwrap();
    group
}

/// Applies a mutation one millisecond after the last, and returns whether it has changed the topology.
pub(crate) fn mutate(group: &mut Group, mutation: RootMutation) -> Result<bool, Refusal> {
    group.now = group.now.plus_millis(1);
    let before = topology(group);
    let result = group.mutate_root(mutation);
    group.audit();
    let mut after = topology(group);
    if group.apply_version >= 9 && after != before {
        assert_eq!(follow(group, &before).as_ref(), Some(&after));
    }
    let steps = after.epoch.get() - before.epoch.get();
    after.epoch = before.epoch;
    assert_eq!(steps, u64::from(after != before));
    assert!(result == Ok(RootReply::Done) || steps == 0);
    result.map(|_| steps == 1)
}

/// Returns `known` with the changes since then; `None` if the reply has no changes.
fn follow(group: &Group, known: &Topology) -> Option<Topology> {
    let view = group.query_root(RootQuery::TopologyChanges { known: known.epoch });
    let RootView::TopologyChanges {
        mut topology,
        changed,
    } = view.unwrap()
    else {
        return None;
    };
    changed.complete(&mut topology, known);
    Some(topology)
}

fn change(group: &mut Group, change: Change) -> Result<bool, Refusal> {
    mutate(group, RootMutation::Maintenance(change))
}

fn disks(ids: &[u128]) -> Vec<DiskId> {
    ids.iter().copied().map(DiskId::new).collect()
}

fn set_health(disk: u128, health: DiskHealth, reason: &str) -> Change {
    let disk = DiskId::new(disk);
    let reason = reason.to_owned();
    Change::SetDiskHealth {
        disk,
        health,
        reason,
    }
}

fn drain(ids: &[u128], is_draining: bool, topology_epoch: Epoch) -> Change {
    Change::SetDraining {
        disks: disks(ids),
        is_draining,
        topology_epoch,
    }
}

fn open(epoch: u64, shard: u8, to: u128) -> Change {
    Change::OpenMove {
        group: GROUP,
        epoch: Epoch::new(epoch),
        shard,
        to: DiskId::new(to),
    }
}

fn close(epoch: u64, shard: u8) -> Change {
    Change::CloseMove {
        group: GROUP,
        epoch: Epoch::new(epoch),
        shard,
    }
}

fn retire_disk(disk: u128) -> Change {
    Change::RetireDisk {
        disk: DiskId::new(disk),
    }
}

fn retire_node(node: u64) -> RootMutation {
    RootMutation::RetireStorage {
        node: NodeId::new(node),
    }
}

fn put_record(name: &str, len: usize) -> Change {
    Change::PutWorkRecord {
        name: name.to_owned(),
        value: Bytes::from(vec![b'x'; len]),
    }
}

fn conditions(group: &Group) -> Vec<DiskCondition> {
    topology(group).maintenance.conditions
}

/// Returns the placement group's epoch, its members, and the sources of each of its moves.
fn holders(group: &Group) -> (u64, Vec<DiskId>, Vec<Vec<DiskId>>) {
    let mut topology = topology(group);
    let placed = topology.placement_groups.remove(0);
    let sources = topology
        .maintenance
        .moves
        .into_iter()
        .map(|open| open.sources);
    (placed.epoch.get(), placed.members, sources.collect())
}

#[test]
fn health_keeps_its_time_until_it_changes_and_survives_a_registration() {
    let mut group = cluster();
    assert_eq!(
        change(&mut group, set_health(1, DiskHealth::In, "")),
        UNCHANGED
    );
    let slow = |reason| set_health(1, DiskHealth::Slow, reason);
    assert_eq!(change(&mut group, slow("late")), CHANGED);
    let since = group.now;
    assert_eq!(change(&mut group, slow("late")), UNCHANGED);
    let long = "é".repeat(200);
    assert_eq!(change(&mut group, slow(&long)), CHANGED);
    register(&mut group, 1, &[1]).unwrap();
    let expected = DiskCondition {
        health: DiskHealth::Slow,
        reason: "é".repeat(127),
        since,
        ..DiskCondition::initial(DiskId::new(1))
    };
    assert_eq!(conditions(&group), [expected]);
    assert_eq!(
        change(&mut group, set_health(1, DiskHealth::In, "")),
        CHANGED
    );
    assert_eq!(conditions(&group)[0].since, group.now);
    assert_eq!(
        change(&mut group, set_health(9, DiskHealth::Gone, "")),
        Err(conflict())
    );
}

#[test]
fn drain_needs_the_current_topology_unless_it_changes_nothing() {
    let mut group = cluster();
    let first = topology(&group).epoch;
    assert_eq!(
        change(&mut group, drain(&[1, 9], true, first)),
        Err(conflict())
    );
    assert_eq!(
        change(&mut group, drain(&[], true, first)),
        Err(malformed())
    );
    assert_eq!(change(&mut group, drain(&[1], true, first)), CHANGED);
    let since = group.now;
    assert_eq!(change(&mut group, drain(&[1], true, first)), UNCHANGED);
    assert_eq!(
        change(&mut group, drain(&[1, 2], true, first)),
        Err(conflict())
    );
    let second = topology(&group).epoch;
    assert_eq!(change(&mut group, drain(&[1, 2], true, second)), CHANGED);
    let times = conditions(&group).into_iter().map(|one| one.draining_since);
    assert_eq!(times.collect::<Vec<_>>(), [Some(since), Some(group.now)]);
    let third = topology(&group).epoch;
    assert_eq!(change(&mut group, drain(&[1], false, third)), CHANGED);
    let states = conditions(&group).into_iter().map(|one| one.state().name());
    assert_eq!(states.collect::<Vec<_>>(), ["in", "draining"]);
}

#[test]
fn weights_and_controls_are_checked_and_stored() {
    let mut group = cluster();
    for (weight_percent, result) in [
        (0, Err(malformed())),
        (1_001, Err(malformed())),
        (100, UNCHANGED),
        (1_000, CHANGED),
    ] {
        let disks = disks(&[4]);
        assert_eq!(
            change(
                &mut group,
                Change::SetWeight {
                    disks,
                    weight_percent
                }
            ),
            result
        );
    }
    assert_eq!(conditions(&group)[0].weight_percent, 1_000);
    for (control, result) in [
        (Control::RepairShare(0), Err(malformed())),
        (Control::RepairShare(101), Err(malformed())),
        (Control::ScrubPeriod(Some(0)), Err(malformed())),
        (Control::RepairShare(30), UNCHANGED),
        (Control::RepairShare(100), CHANGED),
        (Control::RepairPaused(true), CHANGED),
        (Control::RepairPaused(true), UNCHANGED),
        (Control::RebalancingPaused(true), CHANGED),
        (Control::CollectorOff(true), CHANGED),
        (Control::ScrubPeriod(Some(5)), CHANGED),
        (Control::RequestScrub, CHANGED),
    ] {
        assert_eq!(change(&mut group, Change::SetControl(control)), result);
    }
    // The group's clock has not advanced since the first request.
    let again = RootMutation::Maintenance(Change::SetControl(Control::RequestScrub));
    group.mutate_root(again).unwrap();
    let expected = Controls {
        repair_share_percent: 100,
        is_repair_paused: true,
        is_rebalancing_paused: true,
        is_collector_off: true,
        is_quiet: false,
        scrub_period_ms: Some(5),
        scrub_requested: Some(group.now.plus_millis(1)),
    };
    assert_eq!(topology(&group).maintenance.controls, expected);
}

#[test]
fn move_keeps_all_earlier_members_until_it_is_closed() {
    let mut group = cluster();
    assert_eq!(change(&mut group, open(1, 0, 4)), CHANGED);
    assert_eq!(change(&mut group, open(1, 0, 4)), UNCHANGED);
    assert_eq!(change(&mut group, open(2, 0, 5)), CHANGED);
    assert_eq!(
        holders(&group),
        (3, disks(&[5, 2, 3]), vec![disks(&[1, 4])])
    );
    for refused in [
        open(2, 1, 6),
        open(3, 1, 1),
        open(3, 1, 5),
        open(3, 1, 9),
        open(3, 3, 6),
        close(2, 0),
        retire_disk(1),
        retire_disk(5),
    ] {
        assert_eq!(change(&mut group, refused), Err(conflict()));
    }
    assert_eq!(mutate(&mut group, retire_node(4)), Err(conflict()));
    assert_eq!(change(&mut group, open(3, 0, 1)), CHANGED);
    assert_eq!(
        holders(&group),
        (4, disks(&[1, 2, 3]), vec![disks(&[4, 5])])
    );
    assert_eq!(change(&mut group, close(4, 0)), CHANGED);
    assert_eq!(change(&mut group, close(4, 0)), UNCHANGED);
    assert_eq!(holders(&group), (5, disks(&[1, 2, 3]), vec![]));
    assert_eq!(mutate(&mut group, retire_node(4)), CHANGED);
}

#[test]
fn placement_group_is_removed_with_its_moves_unless_it_is_in_the_write_pool() {
    let mut group = cluster();
    let at = |epoch| (GROUP, Epoch::new(epoch));
    let remove = |(group, epoch)| Change::RemovePlacementGroup { group, epoch };
    let advance = |(group, epoch)| Change::AdvanceGroupEpoch { group, epoch };
    let select = |pool| RootMutation::SetWritePool {
        pool: PoolId::new(pool),
    };
    change(&mut group, open(1, 2, 4)).unwrap();
    assert_eq!(change(&mut group, advance(at(2))), CHANGED);
    assert_eq!(change(&mut group, advance(at(2))), Err(conflict()));
    assert_eq!(change(&mut group, remove(at(2))), Err(conflict()));
    group.mutate_root(select(1)).unwrap();
    assert_eq!(change(&mut group, remove(at(3))), Err(conflict()));
    group.mutate_root(create_pool(2, "second", "2+2")).unwrap();
    group.mutate_root(select(2)).unwrap();
    assert_eq!(change(&mut group, remove(at(3))), CHANGED);
    assert_eq!(change(&mut group, remove(at(3))), UNCHANGED);
    assert_eq!(topology(&group).maintenance, Maintenance::default());
    assert_eq!(change(&mut group, open(3, 0, 5)), Err(conflict()));
}

#[test]
fn retiring_group_can_be_removed_from_the_write_pool_which_keeps_another() {
    let mut group = cluster();
    create_groups(&mut group, &[&[4, 5, 6]]).unwrap();
    let pool = PoolId::new(1);
    group
        .mutate_root(RootMutation::SetWritePool { pool })
        .unwrap();
    let retire = |group: &mut Group, ids: &[u32], age| {
        let retirement = Change::RetirePlacementGroups {
            groups: ids.iter().copied().map(PlacementGroupId::new).collect(),
            topology_epoch: Epoch::new(topology(group).epoch.get() - age),
        };
        change(group, retirement)
    };
    let remove = |id| Change::RemovePlacementGroup {
        group: PlacementGroupId::new(id),
        epoch: Epoch::new(1),
    };
    group.apply_version = cairn_types::namespace::RETIREMENT_VERSION;
    assert_eq!(retire(&mut group, &[], 0), Err(malformed()));
    assert_eq!(retire(&mut group, &[1], 1), Err(conflict()));
    assert_eq!(retire(&mut group, &[1, 3], 0), Err(conflict()));
    assert_eq!(retire(&mut group, &[1, 2], 0), Err(conflict()));
    assert_eq!(retire(&mut group, &[1], 0), CHANGED);
    assert_eq!(retire(&mut group, &[1], 0), UNCHANGED);
    assert_eq!(retire(&mut group, &[2], 0), Err(conflict()));
    assert_eq!(change(&mut group, remove(2)), Err(conflict()));
    assert_eq!(change(&mut group, remove(1)), CHANGED);
}

#[test]
fn retired_disk_loses_its_condition_but_returns_draining_if_it_was() {
    let mut group = cluster();
    for disk in 4..=6 {
        change(&mut group, set_health(disk, DiskHealth::Gone, "away")).unwrap();
    }
    let epoch = topology(&group).epoch;
    change(&mut group, drain(&[6], true, epoch)).unwrap();
    assert_eq!(change(&mut group, retire_disk(4)), CHANGED);
    assert_eq!(change(&mut group, retire_disk(4)), UNCHANGED);
    assert_eq!(mutate(&mut group, retire_node(5)), CHANGED);
    assert_eq!(mutate(&mut group, retire_node(6)), CHANGED);
    assert_eq!(conditions(&group), []);
    for id in 4..=6 {
        register(&mut group, id, &[id.into()]).unwrap();
    }
    let states = conditions(&group).into_iter();
    let states: Vec<_> = states.map(|one| (one.disk, one.state().name())).collect();
    assert_eq!(states, [(DiskId::new(6), "draining")]);
}

#[test]
fn work_records_are_listed_by_prefix_and_limited() {
    let mut group = cluster();
    let names = |group: &Group, prefix: &str| {
        let prefix = prefix.to_owned();
        match group.query_root(RootQuery::WorkRecords { prefix }) {
            Ok(RootView::WorkRecords(records)) => {
                records.into_iter().map(|one| one.name).collect::<Vec<_>>()
            }
            other => panic!("{other:?}"),
        }
    };
    for name in ["b", "a/é", "a"] {
        assert_eq!(change(&mut group, put_record(name, 1)), UNCHANGED);
    }
    assert_eq!(names(&group, "a"), ["a", "a/é"]);
    for name in ["b", "a/é", "a", "absent"] {
        assert_eq!(change(&mut group, put_record(name, 0)), UNCHANGED);
    }
    assert!(names(&group, "").is_empty());
    let longest = WorkRecord::MAX_VALUE_LEN;
    for (name, len) in [("", 1), (&"n".repeat(256), 1), ("a", longest + 1)] {
        assert_eq!(change(&mut group, put_record(name, len)), Err(malformed()));
    }
    for name in ["0", "1", "2", "3", "4", "5", "6", "7", "7"] {
        assert_eq!(change(&mut group, put_record(name, longest)), UNCHANGED);
    }
    assert_eq!(change(&mut group, put_record("8", 1)), Err(conflict()));
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(32) })]

    /// The audit after each step checks that no disk holds two shards, and that no row names a retired disk.
    #[test]
    fn any_history_of_moves_and_retirements_keeps_the_rows_consistent(
        steps in vec((0_u8..8, 0_u8..4, 1_u64..=7), 1..40),
    ) {
        let mut group = cluster();
        for (kind, shard, disk) in steps {
            let epoch = holders(&group).0;
            let id = u128::from(disk);
            let topology_epoch = topology(&group).epoch;
            let result = match kind {
                0..=2 => change(&mut group, open(epoch, shard, id)),
                3 => change(&mut group, close(epoch, shard)),
                4 => change(&mut group, retire_disk(id)),
                5 => mutate(&mut group, retire_node(disk)),
                6 => change(&mut group, drain(&[id], shard < 2, topology_epoch)),
                _ => register(&mut group, disk, &[id]).map(|_| true),
            };
            assert!(result.is_ok() || result == Err(conflict()), "{result:?}");
        }
    }
}

#[test]
fn work_record_is_replaced_only_while_it_has_the_expected_value() {
    let mut group = cluster();
    group.apply_version = 11;
    for (expected, value, result) in [
        ("a", "b", Err(conflict())),
        ("", "a", UNCHANGED),
        ("", "b", Err(conflict())),
        ("a", "b", UNCHANGED),
        ("a", "c", Err(conflict())),
        ("b", "", UNCHANGED),
        ("", "c", UNCHANGED),
    ] {
        let replace = Change::ReplaceWorkRecord {
            name: "record".to_owned(),
            expected: Bytes::from(expected),
            value: Bytes::from(value),
        };
        assert_eq!(change(&mut group, replace), result, "{expected} to {value}");
    }
}

#[test]
fn batch_has_one_epoch_and_all_effects_or_none() {
    let mut group = cluster();
    group.apply_version = 9;
    let gone = |disk| set_health(disk, DiskHealth::Gone, "");
    for refused in [
        vec![gone(1), open(7, 0, 4)],
        vec![gone(1), retire_disk(6)],
        vec![gone(1); 257],
    ] {
        assert!(change(&mut group, Change::Batch(refused)).is_err());
    }
    let flag = Change::SetFilled {
        group: GROUP,
        is_filled: true,
    };
    let batch = Change::Batch(vec![gone(1), gone(2), flag, open(1, 0, 4)]);
    assert_eq!(change(&mut group, batch.clone()), CHANGED);
    assert_eq!(change(&mut group, batch), UNCHANGED);
    let after = topology(&group);
    assert!(after.placement_groups[0].is_filled);
    assert_eq!(after.maintenance.conditions.len(), 2);
}

#[test]
fn changes_lead_from_each_recorded_epoch_to_the_topology() {
    let mut group = cluster();
    let unrecorded = topology(&group);
    change(&mut group, open(1, 0, 4)).unwrap();
    group.apply_version = 9;
    let mut copies = vec![topology(&group)];
    let draining = drain(&[1], true, copies[0].epoch);
    for step in [draining, open(2, 1, 5), close(3, 0), retire_disk(1)] {
        assert_eq!(change(&mut group, step), CHANGED);
        copies.push(topology(&group));
    }
    mutate(&mut group, retire_node(6)).unwrap();
    register(&mut group, 1, &[1, 7]).unwrap();
    create_groups(&mut group, &[&[7, 2, 3]]).unwrap();
    for copy in &copies {
        assert_eq!(follow(&group, copy), Some(topology(&group)));
    }
    assert_eq!(follow(&group, &unrecorded), None);

    for number in 0..2_048 {
        let step = set_health(2, DiskHealth::Slow, &number.to_string());
        group.mutate_root(RootMutation::Maintenance(step)).unwrap();
    }
    assert_eq!(follow(&group, &copies[0]), None, "its rows are overwritten");
}
