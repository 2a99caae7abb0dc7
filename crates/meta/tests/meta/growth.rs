//! Data groups that are added while nodes stop, are replaced, or are lost for good.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairn_meta::{Restore, RestoreTarget, Salvage};
use cairn_rpc::identity::Role;
use cairn_types::cluster::MetaNode;
use cairn_types::id::NodeId;
use cairn_types::namespace::root::ClusterInfo;
use cairn_types::namespace::{
    APPLY_VERSION, DataMutation, MaintenanceMutation, Mutation, Query, RootMutation, RootQuery,
    RootView, View,
};
use futures::future::join_all;

use crate::backup::{Place, start_node};
use crate::harness::{
    CLUSTER, Net, RetryingClient, Running, config, data, eventually, mutate, now, query,
};

pub(crate) fn row(id: u64, name: u64) -> MetaNode {
    MetaNode {
        id: NodeId::new(id),
        name: format!("m{name}"),
        address: format!("node-{id}"),
        admin_address: String::new(),
        incarnation: 1,
        is_voter: true,
    }
}

/// Reads the cluster's record as a metadata node. A gateway that calls without reporting would count as one of an
/// older release, and hold back the format that the tests wait for.
pub(crate) async fn info(net: &Net, ids: &[u64]) -> ClusterInfo {
    let mut client = RetryingClient::with_role(Role::Meta, net, ids);
    let wanted = Query::Root(RootQuery::Cluster);
    match client
        .retry(async |client| query(client, 0, &wanted).await)
        .await
    {
        Ok(View::Root(RootView::Cluster(Some(info)))) => info,
        other => panic!("{other:?}"),
    }
}

pub(crate) async fn change(net: &Net, ids: &[u64], mutation: RootMutation) {
    let mut request = data(DataMutation::RunCleanup);
    request.mutation = Mutation::Root(mutation);
    let mut client = RetryingClient::new(net, ids);
    client
        .retry(async |client| mutate(client, 0, &request).await)
        .await
        .1
        .unwrap();
}

/// Creates a cluster of three nodes that has recorded its growth to three groups. No node has acted on that.
async fn start_growing(dir: &Path, net: &Net, place: Option<&Arc<Place>>) -> Vec<Running> {
    let ids = [1, 2, 3];
    let nodes = join_all(ids.map(|id| start_node(dir, id, net, place.cloned()))).await;
    let creating = nodes.iter().map(async |node| {
        let members = ids.map(|id| row(id, id)).into();
        node.meta
            .genesis_with_registration(CLUSTER, "eu".to_owned(), members)
            .await
            .unwrap();
    });
    join_all(creating).await;
    eventually("the format is active", async || {
        info(net, &ids).await.apply_version == APPLY_VERSION
    })
    .await;
    let total = 3;
    let voters = ids.map(NodeId::new).into();
    change(
        net,
        &ids,
        RootMutation::Maintenance(MaintenanceMutation::AddDataGroups { total, voters }),
    )
    .await;
    wait_until_equal(&nodes, 1).await;
    nodes
}

/// Waits until all nodes run `count` data groups, vote in them, and have the same contents.
async fn wait_until_equal(nodes: &[Running], count: usize) {
    let states = |node: &Running| {
        let groups = node.meta.status().unwrap().into_iter();
        let voting = groups.filter(|group| group.voters.contains(&node.id) && group.leader > 0);
        voting
            .map(|group| (group.applied_index, group.state_hash, group.voters))
            .collect::<Vec<_>>()
    };
    eventually("the replicas are equal", async || {
        let first = states(&nodes[0]);
        first.len() == count + 1 && nodes.iter().all(|node| states(node) == first)
    })
    .await;
}

pub(crate) async fn wait_until_open(net: &Net, ids: &[u64]) {
    eventually("the groups are open", async || {
        info(net, ids).await.data_group_count == 3
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_wait_for_the_backup_and_survive_a_restart_and_a_replaced_node() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::default();
    let place = Arc::new(Place::default());
    let start = |id| start_node(dir.path(), id, &net, Some(Arc::clone(&place)));
    let mut nodes = start_growing(dir.path(), &net, Some(&place)).await;
    place.is_read_only.store(true, Ordering::SeqCst);
    nodes.pop().unwrap().kill();
    nodes[0].meta.keep_members();
    eventually("one node has the groups", async || {
        nodes[0].meta.status().unwrap().len() == 4
    })
    .await;
    eventually("it is ready without their leaders", async || {
        nodes[0].meta.is_ready()
    })
    .await;
    nodes.remove(0).kill();
    nodes.extend([start(1).await, start(4).await]);
    assert!(nodes[1].meta.is_initialized().await);
    let outdated = nodes[0].meta.cluster_identity().unwrap();
    nodes[2].meta.join(outdated).await.unwrap();
    change(
        &net,
        &[1, 2, 3],
        RootMutation::RegisterMeta { node: row(4, 3) },
    )
    .await;

    for node in &nodes {
        node.meta.keep_members();
        node.meta.keep_backup();
    }
    wait_until_equal(&nodes, 3).await;
    assert_eq!(info(&net, &[1, 2, 4]).await.data_group_count, 1);
    place.is_read_only.store(false, Ordering::SeqCst);
    wait_until_open(&net, &[1, 2, 4]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn salvaged_or_restored_node_finishes_an_addition_that_it_had_not_begun() {
    let dir = tempfile::tempdir().unwrap();
    for node in start_growing(dir.path(), &Net::default(), None).await {
        node.meta.close().await;
    }
    let salvaged = dir.path().join("1");
    let salvage = Salvage::prepare(&salvaged).unwrap();
    assert!(!salvage.report().is_loss_unknown);
    salvage.install().unwrap();
    let target = RestoreTarget {
        dir: dir.path().join("2"),
        name: "m2".to_owned(),
        address: "restored".to_owned(),
        root_user: |_| "root".to_owned(),
        now: now(),
    };
    let restore = Restore::from_replica(&target).unwrap();
    let restored = restore.report().node.get();
    restore.install().unwrap();

    for (dir, id) in [(salvaged, 1), (target.dir, restored)] {
        let net = Net::default();
        let node = Running::restart(config(&dir, id), &net).await;
        node.meta.keep_members();
        wait_until_open(&net, &[id]).await;
    }
}
