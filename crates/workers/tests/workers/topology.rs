//! A topology that exceeds the size of a message still reaches every process.

use cairn_cluster_client::TopologyCache;
use cairn_runtime::{SystemClock, Tasks};
use cairn_testkit::cluster;
use cairn_testkit::topology::{NODE, POOL, pool_creation, registration};
use cairn_types::cluster::Profile;
use cairn_types::id::{DiskId, Epoch, PlacementGroupId};
use cairn_types::namespace::{MaintenanceMutation, RootMutation};

#[tokio::test]
async fn topology_with_20_000_groups_is_read_in_pages() {
    let tasks = Tasks::new();
    let meta = cluster::start(SystemClock::shared(), &tasks).await;
    let disks: Vec<_> = (1..=13).map(DiskId::new).collect();
    let register = registration(NODE, &disks, 1 << 30);
    let create_pool = pool_creation(POOL, Profile::new(8, 4).unwrap(), 1 << 20);
    let create_groups = (3..23).map(|epoch| RootMutation::CreatePlacementGroups {
        pool: POOL,
        topology_epoch: Epoch::new(epoch),
        members: vec![disks[..12].to_vec(); 1_000],
    });
    let moving = [1, 4_096, 4_097, 20_000].map(PlacementGroupId::new);
    let open_moves = moving.map(|group| {
        RootMutation::Maintenance(MaintenanceMutation::OpenMove {
            group,
            epoch: Epoch::new(1),
            shard: 0,
            to: DiskId::new(13),
        })
    });
    let setup = [register, create_pool].into_iter();
    for mutation in setup.chain(create_groups).chain(open_moves) {
        meta.mutate_root(mutation).await.unwrap();
    }

    let layout = TopologyCache::load(meta.clone()).await.unwrap().current();

    let groups = layout.topology().placement_groups.iter();
    assert!(groups.map(|group| group.id.get()).eq(1..=20_000));
    let moves = layout.topology().maintenance.moves.iter();
    assert!(moves.map(|open| open.group).eq(moving));
}
