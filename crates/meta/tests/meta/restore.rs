//! Restores from a backup that is older than some data groups, or that has records of unfinished work.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cairn_meta::{BackupStore, Restore, RestoreTarget};
use cairn_types::id::NodeId;
use cairn_types::namespace::{
    APPLY_VERSION, MaintenanceMutation, Query, RootMutation, RootQuery, RootView, View,
};

use crate::backup::{Place, start_node, view};
use crate::growth::{change, info, row, wait_until_open};
use crate::harness::{CLUSTER, Net, RetryingClient, Running, config, eventually, now, query};

/// Creates a cluster of one node, whose backup has a snapshot with one data group.
async fn start(dir: &Path, net: &Net) -> (Running, Arc<Place>) {
    let place = Arc::new(Place::default());
    let node = start_node(dir, 1, net, Some(Arc::clone(&place))).await;
    node.meta
        .genesis_with_registration(CLUSTER, "eu".to_owned(), vec![row(1, 1)])
        .await
        .unwrap();
    eventually("the format is active", async || {
        info(net, &[1]).await.apply_version == APPLY_VERSION
    })
    .await;
    RetryingClient::new(net, &[1]).open_bucket().await;
    node.meta.keep_members();
    node.meta.keep_backup();
    eventually("it has a snapshot", async || {
        view(&node).await.restorable_ms > 0
    })
    .await;
    (node, place)
}

/// Returns a copy of the backup, once that has all acknowledged changes.
async fn current_backup(node: &Running, place: &Place) -> Arc<dyn BackupStore> {
    let goal = view(node).await.now_ms;
    eventually("the backup is current", async || {
        view(node).await.restorable_ms > goal
    })
    .await;
    place.copy()
}

/// Restores a node into `dir`, and starts it.
async fn restore(backup: &Arc<dyn BackupStore>, dir: &Path, net: &Net) -> Running {
    std::fs::create_dir_all(dir).unwrap();
    let target = RestoreTarget {
        dir: dir.to_owned(),
        name: "m1".to_owned(),
        address: "restored".to_owned(),
        root_user: |_| "root".to_owned(),
        now: now(),
    };
    let draft = Restore::from_backup(backup, None, &target).await.unwrap();
    assert_eq!(draft.report().losses, Vec::<String>::new());
    let id = draft.report().node.get();
    draft.install().unwrap();
    let node = Running::restart(config(dir, id), net).await;
    node.meta.keep_members();
    node
}

async fn grow_to_three_groups(net: &Net, id: u64) {
    let total = 3;
    let voters = vec![NodeId::new(id)];
    let add = MaintenanceMutation::AddDataGroups { total, voters };
    change(net, &[id], RootMutation::Maintenance(add)).await;
    wait_until_open(net, &[id]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_added_after_the_snapshot_are_restored_from_segments_or_can_be_added_again() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::default();
    let (node, place) = start(dir.path(), &net).await;
    RetryingClient::new(&net, &[1]).put("key", "before").await;
    let before = current_backup(&node, &place).await;
    grow_to_three_groups(&net, 1).await;
    RetryingClient::new(&net, &[1]).put("key", "after").await;
    let after = current_backup(&node, &place).await;
    node.meta.close().await;
    drop(node);

    // The older backup replaces the node that has three groups.
    for (backup, name, count, content) in [(before, "1", 1, "before"), (after, "2", 3, "after")] {
        let net = Net::default();
        let node = restore(&backup, &dir.path().join(name), &net).await;
        assert_eq!(info(&net, &[node.id]).await.data_group_count, count);
        assert_eq!(node.meta.cluster_identity().unwrap().data_groups, count);

        grow_to_three_groups(&net, node.id).await;
        eventually("the node leads all groups", async || {
            let groups = node.meta.status().unwrap();
            groups.len() == 4 && groups.iter().all(|group| group.leader == node.id)
        })
        .await;
        let stored = RetryingClient::new(&net, &[node.id]).get("key").await;
        assert_eq!(stored.as_deref(), Some(content));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_drops_an_unfinished_census_and_keeps_unrelated_work() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::default();
    let (node, place) = start(dir.path(), &net).await;
    let names = ["census", "unfinished-census", "repair", "unrelated"];
    for name in names {
        let name = name.to_owned();
        let value = Bytes::from_static(b"{}");
        let put = MaintenanceMutation::PutWorkRecord { name, value };
        change(&net, &[1], RootMutation::Maintenance(put)).await;
    }
    let backup = current_backup(&node, &place).await;
    node.kill();

    let node = restore(&backup, &dir.path().join("2"), &net).await;

    let mut client = RetryingClient::new(&net, &[node.id]);
    for name in names {
        let prefix = name.to_owned();
        let wanted = Query::Root(RootQuery::WorkRecords { prefix });
        let found = client
            .retry(async |client| query(client, 0, &wanted).await)
            .await;
        let Ok(View::Root(RootView::WorkRecords(records))) = &found else {
            panic!("{found:?}");
        };
        assert_eq!(records.len(), usize::from(name == "unrelated"), "{name}");
    }
}

/// A copied or restored store needs the newest format to begin its history.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_server_activates_the_newest_format_while_a_disk_is_away() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::default();
    let first = start_node(dir.path(), 1, &net, None).await;
    let second = start_node(dir.path(), 2, &net, None).await;
    let replicas = [1, 2, 3].map(|id| (NodeId::new(id), String::new()));
    let founding = [&first, &second].map(|node| {
        let members = replicas.clone().into();
        node.meta.genesis(CLUSTER, "eu".to_owned(), members)
    });
    futures::future::try_join_all(founding).await.unwrap();
    eventually("the format is active", async || {
        info(&net, &[1, 2]).await.apply_version == APPLY_VERSION
    })
    .await;
}
