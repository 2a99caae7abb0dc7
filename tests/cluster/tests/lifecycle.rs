//! Lifecycle work continues on another metadata node when a leader is killed or has a wrong clock.

use std::fs;

use cairn_cluster_tests::description::Role;
use cairn_dev_tests::lifecycle::{expire_after, prefix_rule, put_rules};
use cairn_dev_tests::wait;
use serde_json::Value;
use tokio::task::JoinSet;

use crate::fixture::{
    STANDARD_CLUSTER, TIMEOUT, compile_library, create_buckets, first_client, runtime,
    start_cluster, start_cluster_with_environment,
};

#[test]
fn expiry_is_finished_by_the_successor_of_a_killed_leader() {
    let runtime = runtime();
    let arguments = [&STANDARD_CLUSTER[..], &["--set", "lifecycle.day=1s"]].concat();
    let cluster = start_cluster("lifecycle", &arguments);
    let client = first_client(&cluster);
    let bucket = &create_buckets(&runtime, &cluster, "expiry", 1).remove(0);
    let put = |key: String| {
        let client = client.clone();
        let bucket = bucket.clone();
        async move {
            let response = client.put(&bucket, &key, "body".into()).await.unwrap();
            assert_eq!(response.status, 200, "{}", response.text());
        }
    };
    runtime.block_on(async {
        for batch in 0..30 {
            let puts = (0..32).map(|number| put(format!("soon/{batch}/{number}")));
            puts.collect::<JoinSet<_>>().join_all().await;
        }
        put("stays".to_owned()).await;
        // The first leader schedules this key, and is dead when it becomes due.
        put("later".to_owned()).await;
        let rules = [("soon/", 1), ("later", 8)];
        let rules = rules.map(|(prefix, days)| prefix_rule(prefix, &expire_after(days)));
        let response = client.send(put_rules(bucket, &rules)).await.unwrap();
        assert_eq!(response.status, 200, "{}", response.text());
    });

    let leader = wait::poll(TIMEOUT, || {
        let mut nodes = cluster.scrapes(Role::Meta).into_iter();
        nodes.find(|(_, scrape)| scrape.count("cairn_lifecycle_actions_total", &[]) > 0)
    });
    cluster.kill(&[leader.unwrap().0]);

    let keys = || runtime.block_on(client.list_keys(bucket));
    let is_done = wait::until(TIMEOUT, || keys().is_some_and(|keys| keys == ["stays"]));
    assert!(is_done, "{:?}", keys());
    let list = cluster.admin_stdout(&["bucket", "list", "--json"]);
    let list: Vec<Value> = serde_json::from_str(&list).unwrap();
    let counters = list.iter().find(|entry| entry["name"] == **bucket).unwrap();
    assert_eq!(counters["objects"], 1);
    assert_eq!(counters["stored_bytes"], 4);
    cluster.finish(&[]);
}

#[test]
fn leader_whose_clock_jumps_ahead_expires_nothing_early() {
    let arguments = [
        "--meta=3",
        "--storage=1",
        "--gateways=1",
        "--profile=1+0",
        "--set=lifecycle.day=1s",
    ];
    let cluster = start_cluster_with_environment("fast-clock", &arguments, |scratch| {
        let variables = [
            ("LD_PRELOAD", compile_library("fast_clock.c", scratch)),
            ("FAST_CLOCK_SWITCH", scratch.to_owned()),
        ];
        variables
            .map(|(name, path)| (name.to_owned(), path.display().to_string()))
            .into()
    });
    let runtime = runtime();
    let client = first_client(&cluster);
    let buckets = create_buckets(&runtime, &cluster, "clock", 8);
    let rules = [("soon", 1), ("later", 3600)]
        .map(|(prefix, days)| prefix_rule(prefix, &expire_after(days)));
    let put_everywhere = |key| {
        for bucket in &buckets {
            let response = runtime.block_on(client.put(bucket, key, "body".into()));
            assert_eq!(response.unwrap().status, 200);
        }
    };
    // The expiry of a new key shows that the workers have caught up.
    let assert_only_due_keys_expire = || {
        put_everywhere("soon");
        for bucket in &buckets {
            let left = wait::poll(TIMEOUT, || {
                let keys = runtime.block_on(client.list_keys(bucket));
                keys.filter(|keys| keys.iter().all(|key| key != "soon"))
            });
            assert_eq!(left.unwrap(), ["later"]);
        }
    };
    for bucket in &buckets {
        let response = runtime.block_on(client.send(put_rules(bucket, &rules)));
        assert_eq!(response.unwrap().status, 200);
    }
    put_everywhere("later");
    assert_only_due_keys_expire();

    let status = cluster.wait_for_status("a data group has a leader", |status| {
        status.groups[1].leader.is_some()
    });
    let leader = status.groups[1].leader.clone().unwrap();
    let pid = cluster.description().process(&leader).pid.unwrap();
    fs::write(cluster.directory().with_file_name(pid.to_string()), "").unwrap();

    assert_only_due_keys_expire();
    cluster.finish(&["clock"]);
}
