//! Metadata nodes that are removed, lose a vote, fail, reach only some of their peers, or have slow disks.

use std::fs;

use bytes::Bytes;
use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_cluster_tests::namespace::{Namespace, mark_connections, separate, write_exec_wrapper};
use cairn_dev_tests::wait;

use crate::disks::assert_refused;
use crate::fixture::{
    TIMEOUT, compile_library, create_buckets, first_client, runtime, start_cluster,
    start_cluster_with_environment,
};
use crate::sdk_user::SdkUser;

const DATA_GROUPS: usize = 2;

/// Returns the arguments for a cluster with this number of metadata nodes, one storage node and one gateway.
fn arguments(metadata_nodes: &str) -> Vec<&str> {
    let others = "--storage 1 --gateways 1 --set meta.data_groups=2".split(' ');
    others.chain(["--meta", metadata_nodes]).collect()
}

fn root_leader(cluster: &Cluster) -> String {
    cluster.status().group(0).unwrap().leader.clone().unwrap()
}

/// Writes and reads an object in each bucket, without retries.
#[track_caller]
fn assert_serves(cluster: &Cluster, buckets: &[String]) {
    let runtime = runtime();
    let client = first_client(cluster);
    for bucket in buckets {
        let put = client.put(bucket, "key", Bytes::from_static(b"content"));
        let put = runtime.block_on(put).unwrap();
        assert_eq!(put.status, 200, "{}", put.text());
        assert_eq!(
            runtime.block_on(client.get(bucket, "key")).unwrap().text(),
            "content"
        );
    }
}

/// Counts the lines in the log of a process that contain all of `words`.
fn log_lines(cluster: &Cluster, name: &str, words: &[&str]) -> usize {
    let log = fs::read_to_string(cluster.directory().join(format!("logs/{name}.log"))).unwrap();
    log.lines()
        .filter(|line| words.iter().all(|word| line.contains(word)))
        .count()
}

#[test]
fn removed_leader_hands_over_its_groups_while_it_keeps_running() {
    let runtime = runtime();
    let cluster = start_cluster("remove-leader", &arguments("3"));
    let buckets = create_buckets(&runtime, &cluster, "remove", DATA_GROUPS);
    let user = SdkUser::start(&runtime, &cluster, "gateway-1");

    for voters in [2, 1] {
        let leader = root_leader(&cluster);
        cluster.admin_stdout(&["metadata-group", "transfer-leader", "1", &leader]);
        cluster.admin_stdout(&["node", "remove", &leader, "--dry-run"]);
        assert_refused(&cluster, &["node", "remove", &leader], "--yes");
        cluster.admin_stdout(&["node", "remove", &leader, "--yes"]);

        let status = cluster.status();
        assert!(
            status
                .groups
                .iter()
                .all(|group| group.voters.len() == voters),
            "{status:#?}"
        );
        assert_serves(&cluster, &buckets);
    }
    let last = root_leader(&cluster);
    assert_refused(
        &cluster,
        &["node", "remove", &last, "--dry-run"],
        "last voter",
    );
    let refusal = cluster.admin(&["node", "remove", &last, "--json"]);
    let refusal: serde_json::Value = serde_json::from_slice(&refusal.stderr).unwrap();
    assert_eq!(
        refusal["error"],
        "the last voter cannot be removed: add another metadata node first"
    );
    assert_eq!(user.stop(&runtime).1, Vec::<String>::new());
    cluster.finish(&[]);
}

#[test]
fn moved_group_has_only_the_chosen_voters_until_one_of_them_is_removed() {
    let runtime = runtime();
    let cluster = start_cluster("move-group", &arguments("5"));
    let buckets = create_buckets(&runtime, &cluster, "move", DATA_GROUPS);
    let user = SdkUser::start(&runtime, &cluster, "gateway-1");
    let voters = |group| cluster.status().group(group).unwrap().voters.clone();
    let move_to =
        |nodes: &[&str]| cluster.admin_stdout(&[&["metadata-group", "move", "1"], nodes].concat());
    let all = voters(0);
    let chosen = ["meta-3", "meta-4", "meta-5"];
    for (command, reason) in [
        ("1 meta-3 meta-4 meta-4", "at least 3 different"),
        ("1 meta-3 meta-4 meta-5", "--yes"),
        ("0 meta-3 meta-4 meta-5", "all metadata nodes vote"),
        ("3 meta-3 meta-4 meta-5", "does not exist"),
        ("1 meta-3 meta-4 storage-1", "unknown node"),
    ] {
        let command: Vec<&str> = ["metadata-group", "move"]
            .into_iter()
            .chain(command.split(' '))
            .collect();
        assert_refused(&cluster, &command, reason);
    }
    move_to(&[&chosen[..], &["--dry-run"]].concat());
    assert_eq!(voters(1), all);

    cluster.admin_stdout(&["metadata-group", "transfer-leader", "1", "meta-1"]);
    move_to(&[&chosen[..], &["--yes"]].concat());
    assert_eq!(voters(1), chosen);
    assert_eq!(voters(2), all);
    assert_serves(&cluster, &buckets);
    cluster.admin_stdout(&["node", "add", "meta-1"]);
    cluster.wait_for_status("healthy, and the learners have the same data", |status| {
        let group = status.group(1).unwrap();
        status.problems.is_empty() && group.replicas.len() == 5 && group.agrees() == Some(true)
    });
    move_to(&["--all"]);
    assert_eq!(voters(1), all);

    move_to(&[&chosen[..], &["--yes"]].concat());
    cluster.admin_stdout(&["node", "remove", "meta-5", "--yes"]);
    assert_eq!(voters(1), all[..4]);
    assert_serves(&cluster, &buckets);
    assert_eq!(user.stop(&runtime).1, Vec::<String>::new());
    cluster.finish(&[]);
}

#[test]
fn retired_node_votes_until_it_has_left_its_groups() {
    let cluster = start_cluster("retired-voter", &arguments("5"));
    let buckets = create_buckets(&runtime(), &cluster, "retired", DATA_GROUPS);
    cluster.admin_stdout(&[
        "metadata-group",
        "move",
        "1",
        "meta-3",
        "meta-4",
        "meta-5",
        "--yes",
    ]);
    cluster.kill(&["meta-4", "meta-5"]);
    let changes = || {
        let words = ["changing the members of a group", "group=0"];
        ["meta-1", "meta-2", "meta-3"].map(|name| log_lines(&cluster, name, &words))
    };
    let changes_before = changes();
    // A start without its disk retires the node, although group 1 has no majority without it.
    let directory = cluster.description().process("meta-5").data[0].clone();
    let unmounted = directory.with_extension("unmounted");
    fs::rename(&directory, &unmounted).unwrap();
    cluster.control("start", &["meta-5"]);
    assert!(wait::until(TIMEOUT, || changes() != changes_before));
    cluster.kill(&["meta-5"]);
    fs::remove_dir_all(&directory).unwrap();
    fs::rename(&unmounted, &directory).unwrap();

    cluster.run(&["start", "meta-5"]);
    let is_waiting = || log_lines(&cluster, "meta-5", &["WARN", "this node was removed"]) > 0;
    assert!(wait::until(TIMEOUT, is_waiting));
    cluster.status();
    assert_serves(&cluster, &buckets);

    // The groups keep a voter until its replacement is up to date or removed.
    cluster.admin_stdout(&["node", "remove", "meta-5", "--yes"]);
    let has_exited = || log_lines(&cluster, "meta-5", &["cairn: ", "the node id is retired"]) > 0;
    assert!(
        wait::until(TIMEOUT, has_exited),
        "{}",
        cluster.log_of("meta-5")
    );
    cluster.status();
    assert_serves(&cluster, &buckets);
}

#[test]
fn last_metadata_node_logs_the_loss_and_the_return_of_its_peers() {
    let cluster = start_cluster("lost-peers", &arguments("3"));
    let wait_for_line = |words: &[&str]| {
        let is_logged = wait::until(TIMEOUT, || log_lines(&cluster, "meta-3", words) > 0);
        assert!(is_logged, "{words:?}");
    };
    let peers = ["meta-1", "meta-2"];

    cluster.kill(&peers);
    wait_for_line(&["WARN", "groups have no leader"]);
    cluster.wait_for_status("the lost majority is reported", |status| {
        status.reports("has no reachable leader")
    });
    for peer in peers {
        wait_for_line(&["WARN", "is unreachable", peer]);
    }
    cluster.control("start", &peers);
    wait_for_line(&["INFO", "have a leader again"]);
    for peer in peers {
        wait_for_line(&["INFO", "is reachable again", peer]);
    }
    cluster.finish(&[]);
}

#[test]
fn idle_groups_become_dormant_and_survive_the_death_of_their_leader() {
    let cluster = start_cluster("dormant", &arguments("3"));
    let buckets = create_buckets(&runtime(), &cluster, "dormant", DATA_GROUPS);
    let leader = root_leader(&cluster);
    cluster.admin_stdout(&["metadata-group", "transfer-leader", "1", &leader]);
    let dormant = || cluster.metric_sum(Role::Meta, "cairn_raft_dormant_groups", &[]);
    // The root group and two data groups, on three nodes.
    assert!(wait::until(TIMEOUT, || dormant() == 9), "{}", dormant());

    cluster.kill(&[&leader]);

    cluster.wait_for_status("others lead", |status| {
        status.is_led() && !status.led().contains_key(leader.as_str())
    });
    assert_serves(&cluster, &buckets);
    cluster.finish(&[]);
}

#[test]
fn majority_replaces_a_leader_that_reaches_only_one_follower() {
    let namespace = match Namespace::create() {
        Ok(namespace) => namespace,
        Err(reason) => return cairn_dev_tests::skip::report(reason),
    };
    namespace.run(|| {
        mark_connections(5);
        let cluster = start_cluster_with_environment("partial", &arguments("5"), |scratch| {
            let wrapper = write_exec_wrapper(scratch).display().to_string();
            vec![("CLUSTER_EXEC".to_owned(), wrapper)]
        });
        let buckets = create_buckets(&runtime(), &cluster, "partial", DATA_GROUPS);
        let leader = root_leader(&cluster);
        let description = cluster.description();
        cluster.admin_stdout(&["metadata-group", "transfer-leader", "1", &leader]);
        let mut followers = description.names(Role::Meta);
        followers.retain(|name| *name != leader);

        cluster.kill(&followers[..1]);
        let _partition = separate(&description, &leader, &followers[2..]);

        cluster.wait_for_status("others lead", |status| {
            status.is_led() && !status.led().contains_key(leader.as_str())
        });
        assert_serves(&cluster, &buckets);
        cluster.finish(&[]);
    });
}

/// Starts three metadata nodes, creates buckets, and then makes every sync take 800 ms.
fn with_slow_disks(settings: &[&str]) -> (Cluster, Vec<String>) {
    let arguments = [&arguments("3"), settings].concat();
    let cluster = start_cluster_with_environment("slow-disks", &arguments, |scratch| {
        let variables = [
            ("LD_PRELOAD", compile_library("slow_sync.c", scratch)),
            ("SLOW_SYNC_SWITCH", scratch.join("slow")),
        ];
        variables
            .map(|(name, path)| (name.to_owned(), path.display().to_string()))
            .into()
    });
    let buckets = create_buckets(&runtime(), &cluster, "slow", DATA_GROUPS);
    fs::write(cluster.directory().with_file_name("slow"), "").unwrap();
    (cluster, buckets)
}

fn slow_disk_warnings(cluster: &Cluster) -> usize {
    let names = cluster.description().names(Role::Meta);
    let words = ["WARN", "raise meta.election_timeout_ms"];
    names
        .iter()
        .map(|name| log_lines(cluster, name, &words))
        .sum()
}

#[test]
fn disks_slower_than_the_election_timeout_cause_a_warning() {
    let (cluster, buckets) = with_slow_disks(&[]);
    let runtime = runtime();
    let client = first_client(&cluster);

    let has_warned = wait::until(TIMEOUT, || {
        runtime
            .block_on(client.put(&buckets[0], "key", Bytes::new()))
            .unwrap();
        slow_disk_warnings(&cluster) > 0
    });

    assert!(has_warned);
}

#[test]
fn longer_election_timeout_lets_nodes_with_slow_disks_elect_leaders() {
    let (cluster, buckets) = with_slow_disks(&["--set", "meta.election_timeout_ms=4000"]);

    cluster.kill(&[root_leader(&cluster)]);

    cluster.status();
    assert_serves(&cluster, &buckets);
}
