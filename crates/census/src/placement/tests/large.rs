//! Tests of the plans for many large disks.

use std::collections::BTreeSet;

use cairn_types::namespace::MaintenanceMutation;

use super::{GIB, Replacer, Simulation};
use crate::filling::flag_changes;
use crate::placement::next_moves;
use crate::retirement::surplus;

const DISK_BYTES: u64 = 16_000 * GIB;

impl Simulation {
    /// Creates nodes of eight disks with the usual groups, whose members have 1,000 GiB.
    fn large(nodes: usize) -> Self {
        let mut cluster = Self::new("4+2", 1);
        for _ in 0..nodes {
            cluster.add_node("", &[DISK_BYTES; 8]);
        }
        cluster.add_groups();
        cluster.sizes.fill(1_000 * GIB);
        cluster
    }

    /// Applies one round of changes to the flags, and returns their number.
    fn update_flags(&mut self) -> usize {
        let usage = self.usage();
        let changes = flag_changes(&self.layout(), &|group| usage.member_bytes(group));
        for change in &changes {
            let MaintenanceMutation::SetFilled { group, is_filled } = change else {
                panic!("{change:?}");
            };
            self.topology.placement_groups[group.get() as usize - 1].is_filled = *is_filled;
        }
        changes.len()
    }

    fn mark_and_extend(&mut self) {
        while self.update_flags() > 0 {
            self.extend();
        }
    }
}

#[test]
fn existing_pool_gets_successors_for_its_large_groups_and_moves_nothing() {
    assert_eq!(
        Simulation::large(11).update_flags(),
        0,
        "a small pool keeps its groups"
    );
    let mut cluster = Simulation::large(12);
    cluster.settle(100);
    assert_eq!(
        [cluster.update_flags(), cluster.update_flags()],
        [32, 0],
        "96 of 128 groups wait for the planner"
    );
    cluster.extend();
    cluster.mark_and_extend();
    let layout = cluster.layout();
    let pool = cluster.topology.write_pool;
    let written = layout.preferred_groups(pool).iter();
    assert!(written.map(|group| group.get()).eq(129..=256));
    assert_eq!(cluster.step(100), []);

    cluster.sizes[128..].fill(50 * GIB);
    cluster.mark_and_extend();
    assert_eq!(cluster.sizes.len(), 384);
    assert_eq!(surplus(&cluster.layout(), |_| 0), []);
}

#[test]
fn groups_do_not_multiply_while_old_objects_expire() {
    let mut cluster = Simulation::large(12);
    for _ in 0..5 {
        cluster.mark_and_extend();
        let groups = &cluster.topology.placement_groups;
        for (size, group) in cluster.sizes.iter_mut().zip(groups) {
            *size = if group.is_filled { GIB } else { 70 * GIB };
        }
    }
    assert_eq!(cluster.sizes.len(), 256);
}

#[test]
fn lost_disk_is_rebuilt_on_many_disks_although_one_is_empty() {
    let mut cluster = Simulation::large(12);
    cluster.add_node("", &[DISK_BYTES]);
    let layout = cluster.layout();
    let mut usage = cluster.usage();
    let lost = cluster.disks()[0];
    usage.disks.remove(&lost);
    let mut replacer = Replacer::new(&layout, &usage);
    let members = layout.groups_on(lost);
    let targets =
        members.map(|(group, shard)| replacer.choose(group.id, shard, &|_| true).unwrap().to);
    assert_eq!(targets.collect::<BTreeSet<_>>().len(), 8);
}

#[test]
fn each_new_disk_gets_four_moves_at_a_time_although_another_is_away() {
    let mut cluster = Simulation::large(12);
    let new = cluster.add_node("", &[DISK_BYTES; 8]);
    let layout = cluster.layout();
    let mut usage = cluster.usage();
    let away = cluster.disks()[0];
    usage.disks.remove(&away);
    let (moves, _) = next_moves(&layout, &usage, &|_| true, &|_| true);
    for disk in new {
        assert_eq!(moves.iter().filter(|one| one.to == disk).count(), 4);
    }
    let groups: BTreeSet<_> = moves.iter().map(|one| one.group).collect();
    assert_eq!((moves.len(), groups.len()), (32, 32));
    assert!(
        layout
            .groups_on(away)
            .all(|(group, _)| !groups.contains(&group.id))
    );
}
