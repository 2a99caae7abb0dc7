//! Hints that a group is unchanged, with the real client.

use std::time::Duration;

use cairn_cluster_client::{Changes, MetaClient, RepeatedQueries, WorkRecords};
use cairn_runtime::{SystemClock, Tasks};
use cairn_types::id::GroupId;
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::identities::{TIMEOUT, client};

/// Polls the root group like a worker, until the query is skipped.
async fn poll_until_unchanged(meta: &MetaClient, changes: &mut Changes) {
    let polling = async {
        while changes.take(GroupId::ROOT) {
            meta.apply_version().await.unwrap();
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(TIMEOUT, polling).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn group_is_unchanged_until_a_write_or_the_loss_of_its_majority() {
    let mut cluster = Cluster::start_with(&SystemClock::shared(), 10_000, None).await;
    let meta = client(&cluster);
    meta.wait_for_format().await;
    let mut changes = Changes::new(&meta);
    assert!(changes.take(GroupId::ROOT));
    assert!(changes.take(GroupId::ROOT), "nothing watches yet");

    let tasks = Tasks::new();
    meta.watch_changes(&tasks);
    poll_until_unchanged(&meta, &mut changes).await;
    let records = WorkRecords::new(client(&cluster));
    records.put("test", "value".into()).await.unwrap();
    timeout(TIMEOUT, changes.wait(GroupId::ROOT)).await.unwrap();

    poll_until_unchanged(&meta, &mut changes).await;
    let leader = meta.leader(GroupId::ROOT).unwrap().get();
    for follower in (1..=3).filter(|id| *id != leader) {
        cluster.take(follower).kill();
    }
    timeout(TIMEOUT, changes.wait(GroupId::ROOT)).await.unwrap();
    tasks.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_query_is_sent_again_only_after_a_change() {
    let cluster = Cluster::start_with(&SystemClock::shared(), 10_000, None).await;
    let meta = client(&cluster);
    meta.wait_for_format().await;
    let tasks = Tasks::new();
    meta.watch_changes(&tasks);
    let records = WorkRecords::new(meta.clone());
    records.put("test", "old".into()).await.unwrap();

    let mut queries = RepeatedQueries::new(&meta);
    let reusing = async {
        loop {
            let round = queries.next_round();
            // After its deadline, a client sends no query.
            let offline = WorkRecords::new(round.with_deadline(Duration::ZERO));
            if let Ok(value) = offline.get("test").await {
                return value;
            }
            WorkRecords::new(round).get("test").await.unwrap();
            sleep(Duration::from_millis(20)).await;
        }
    };
    assert_eq!(timeout(TIMEOUT, reusing).await.unwrap().unwrap(), "old");

    records.put("test", "new".into()).await.unwrap();
    let renewing = async {
        loop {
            let value = WorkRecords::new(queries.next_round()).get("test").await;
            if value.unwrap().unwrap() == "new" {
                return;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(TIMEOUT, renewing).await.unwrap();
    tasks.stop();
}
