//! Added data groups, and the group of a new bucket.

use cairn_types::id::{BucketId, Epoch, GroupId, NodeId};
use cairn_types::name::BucketName;
use cairn_types::namespace::MaintenanceMutation::{AddDataGroups, OpenDataGroups};
use cairn_types::namespace::{Mutation, RootMutation, RootReply};
use cairn_types::settings::InitialSettings;

use crate::group::{Group, conflict, malformed};
use crate::nodes::meta;
use crate::root::{root, topology};

fn add(total: u16, voter: u64) -> RootMutation {
    let voters = vec![NodeId::new(voter)];
    RootMutation::Maintenance(AddDataGroups { total, voters })
}

fn open(total: u16) -> RootMutation {
    RootMutation::Maintenance(OpenDataGroups { total })
}

/// Returns a root group with three data groups and the voter 1.
fn with_voter() -> Group {
    let mut group = root();
    let node = meta(1, "m1", 1);
    let vote = RootMutation::SetMetaVoter {
        node: node.id,
        is_voter: true,
    };
    group
        .mutate_root(RootMutation::RegisterMeta { node })
        .unwrap();
    group.mutate_root(vote).unwrap();
    group
}

/// Reserves `count` buckets among groups with these sizes in GiB, and returns their groups.
fn place(group: &mut Group, label: &str, count: usize, sizes: &[(u16, u64)]) -> Vec<u16> {
    let reserve = |number| {
        let sizes = sizes
            .iter()
            .map(|(id, size)| (GroupId::new(*id), size << 30));
        let reserved = group.mutate_root(RootMutation::ReserveBucket {
            name: BucketName::parse(&format!("{label}-{number}")).unwrap(),
            owner: "owner".to_owned(),
            initial: InitialSettings::default(),
            candidates: sizes.collect(),
        });
        let Ok(RootReply::Bucket(entry)) = reserved else {
            panic!("{reserved:?}")
        };
        entry.group_of("").get()
    };
    (0..count).map(reserve).collect()
}

#[test]
fn groups_are_founded_once_and_get_buckets_only_when_they_are_open() {
    let mut group = with_voter();
    let before = topology(&group);
    assert_eq!(Mutation::Root(add(4, 1)).min_apply_version(), 9);
    for (mutation, result) in [
        (add(2, 1), Err(conflict())),
        (add(1_001, 1), Err(malformed())),
        (add(4, 2), Err(conflict())),
        (open(4), Err(conflict())),
        (add(3, 1), Ok(())),
        (add(4, 1), Ok(())),
        (add(4, 2), Ok(())),
        (add(5, 1), Err(conflict())),
        (open(5), Err(conflict())),
    ] {
        assert_eq!(group.mutate_root(mutation).map(drop), result);
        assert_eq!(topology(&group), before);
    }
    let sizes = [(1, 0), (2, 0), (3, 0), (4, 0)];
    assert_eq!(place(&mut group, "older", 3, &[]), [2, 3, 1]);
    assert_eq!(place(&mut group, "early", 3, &sizes), [2, 3, 1]);

    for _ in 0..2 {
        group.mutate_root(open(4)).unwrap();
        assert_eq!(topology(&group).data_groups.len(), 4);
        assert_eq!(topology(&group).epoch.get(), before.epoch.get() + 1);
    }
    assert_eq!(place(&mut group, "late", 6, &sizes), [4, 4, 2, 3, 4, 1]);
    group.audit();
}

#[test]
fn buckets_avoid_large_and_unreachable_groups_and_spread_over_the_others() {
    let mut group = root();
    place(&mut group, "first", 3, &[]);
    let placed = place(&mut group, "empty", 100, &[(1, 500), (2, 1), (3, 3)]);
    let count = |id| placed.iter().filter(|one| **one == id).count();
    assert_eq!([1, 2, 3].map(count), [0, 50, 50]);
    assert_eq!(place(&mut group, "outage", 3, &[(3, 3)]), [3; 3]);
}

#[test]
fn deleted_bucket_leaves_room_in_its_group() {
    let mut group = root();
    let sizes = [(1, 0), (2, 0), (3, 0)];
    assert_eq!(place(&mut group, "first", 3, &sizes), [2, 3, 1]);
    let bucket = BucketId::new(2);
    for step in [
        RootMutation::ActivateBucket {
            bucket,
            epoch: Epoch::new(1),
        },
        RootMutation::BeginDeleteBucket {
            bucket,
            epoch: Epoch::new(2),
        },
        RootMutation::CommitDeleteBucket {
            bucket,
            epoch: Epoch::new(3),
        },
        RootMutation::ReleaseBucket { bucket },
    ] {
        group.mutate_root(step).unwrap();
    }
    assert_eq!(place(&mut group, "next", 1, &sizes), [3]);
}
