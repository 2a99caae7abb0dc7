//! Classes of disks, the targets of storage classes, and changes of a version's class.

use cairn_types::cluster::{Disk, Profile};
use cairn_types::id::{BlobId, Epoch, PlacementGroupId, PoolId};
use cairn_types::namespace::data::KeyAction;
use cairn_types::namespace::{DataQuery, DataView, MaintenanceMutation, RootMutation};
use cairn_types::storage_class::{ClassTarget, StorageClass};

use crate::group::{GROUP, Group, conflict, malformed};
use crate::lifecycle_steps::rules;
use crate::maintenance::{CHANGED, UNCHANGED, mutate};
use crate::root::{create_groups, create_pool, disk, node, root, topology};
use crate::upload::complete_object;
use crate::versions::with_versions;

const POOL: PoolId = PoolId::new(1);

pub(crate) fn register_with_class(class: &str) -> RootMutation {
    let disks = (1..=3).map(|id| Disk {
        class: class.to_owned(),
        ..disk(id, 1)
    });
    RootMutation::RegisterStorage {
        node: node(1),
        disks: disks.collect(),
    }
}

pub(crate) fn class_pool(disk_class: &str, is_fallback: bool) -> RootMutation {
    RootMutation::CreatePool {
        id: POOL,
        name: "slow".to_owned(),
        profile: Profile::new(2, 1).unwrap(),
        cell_len: 1 << 20,
        is_fallback,
        disk_class: Some(disk_class.to_owned()),
    }
}

pub(crate) fn map(target: Option<ClassTarget>) -> RootMutation {
    let class = StorageClass::Glacier;
    RootMutation::MapStorageClass { class, target }
}

fn cluster() -> Group {
    let mut group = root();
    group.apply_version = 6;
    assert_eq!(mutate(&mut group, register_with_class("hdd")), CHANGED);
    group
}

#[test]
fn class_is_mapped_to_a_pool_with_groups_which_then_cannot_be_removed() {
    let mut group = cluster();
    let to_pool = || map(Some(ClassTarget::Pool(POOL)));
    assert_eq!(mutate(&mut group, to_pool()), Err(conflict()));
    assert_eq!(mutate(&mut group, class_pool("hdd", false)), CHANGED);
    assert_eq!(mutate(&mut group, to_pool()), Err(conflict()));
    create_groups(&mut group, &[&[1, 2, 3]]).unwrap();
    assert_eq!(mutate(&mut group, to_pool()), CHANGED);
    let mapped = topology(&group);
    assert_eq!(
        mapped.storage_classes[&StorageClass::Glacier],
        ClassTarget::Pool(POOL)
    );
    assert_eq!(mapped.disks[0].class, "hdd");

    let remove = RootMutation::Maintenance(MaintenanceMutation::RemovePlacementGroup {
        group: PlacementGroupId::new(1),
        epoch: Epoch::new(1),
    });
    for (mutation, expected) in [
        (to_pool(), UNCHANGED),
        (RootMutation::SetWritePool { pool: POOL }, Err(conflict())),
        (remove.clone(), Err(conflict())),
        (map(Some(ClassTarget::Tier("cold".to_owned()))), CHANGED),
        (remove, CHANGED),
        (map(None), CHANGED),
        (map(None), UNCHANGED),
    ] {
        assert_eq!(mutate(&mut group, mutation), expected);
    }
}

#[test]
fn invalid_names_and_targets_are_refused() {
    let mut group = cluster();
    let standard = RootMutation::MapStorageClass {
        class: StorageClass::Standard,
        target: Some(ClassTarget::Tier("cold".to_owned())),
    };
    for mutation in [
        register_with_class("HDD"),
        class_pool("HDD", false),
        class_pool("hdd", true),
        map(Some(ClassTarget::Tier(String::new()))),
        standard,
    ] {
        assert_eq!(mutate(&mut group, mutation), Err(malformed()));
    }
    group.mutate_root(create_pool(1, "write", "2+1")).unwrap();
    create_groups(&mut group, &[&[1, 2, 3]]).unwrap();
    let to_write_pool = map(Some(ClassTarget::Pool(POOL)));
    assert_eq!(mutate(&mut group, to_write_pool), Err(conflict()));
}

#[test]
fn new_class_applies_to_the_blobs_of_one_version_and_its_parts() {
    let mut group = with_versions();
    group.set(rules(true));
    complete_object(&mut group, "a", 2);
    let old = group.newest("a").version;
    let new = group.put_blob("a");
    let warm = StorageClass::StandardIa;
    let cold = StorageClass::Glacier;
    for (version, class) in [(new, warm), (old, cold)] {
        assert!(group.act("a", KeyAction::SetClass { version, class }));
    }
    let from = BlobId::new(PlacementGroupId::new(1), GROUP, 0, 0);
    let page = group.query(DataQuery::Blobs { from, limit: 9 });
    let Ok(DataView::Blobs { entries, .. }) = page else {
        panic!("{page:?}");
    };
    let classes: Vec<_> = entries.iter().map(|one| one.storage_class).collect();
    assert_eq!(classes, [cold, cold, warm]);
}
