//! The disk of one metadata node is crowded, full or damaged.

use std::fs;

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::inline::{InlineObjects, damage};
use cairn_dev_tests::small_disk::SmallDisk;
use cairn_dev_tests::wait;

use crate::fixture::{MIB, TIMEOUT, first_client, start_cluster, start_cluster_with_environment};

const SMALL_CLUSTER: [&str; 10] = [
    "--meta",
    "3",
    "--storage",
    "1",
    "--gateways",
    "1",
    "--profile",
    "1+0",
    "--set",
    "meta.data_groups=1",
];

/// Makes a node the leader of the data group. `meta-2` is made the leader of the root group, so that the
/// leaders are balanced and the cluster does not move them.
fn lead(cluster: &Cluster, name: &str) {
    for (group, name) in [("0", "meta-2"), ("1", name)] {
        assert!(wait::until(TIMEOUT, || cluster
            .admin(&["metadata-group", "transfer-leader", group, name])
            .status
            .success()));
    }
}

/// Starts a cluster in which only the follower `meta-3` is on the small disk.
fn start_with_small_follower(label: &str, disk: &SmallDisk, setting: &str) -> Cluster {
    let arguments = [&SMALL_CLUSTER[..], &["--set", setting]].concat();
    let cluster = start_cluster_with_environment(label, &arguments, |scratch| {
        fs::create_dir(scratch.join("cluster")).unwrap();
        std::os::unix::fs::symlink(disk.path(), scratch.join("cluster/meta-3")).unwrap();
        Vec::new()
    });
    lead(&cluster, "meta-1");
    cluster
}

#[test]
fn crowded_follower_sends_small_objects_to_the_storage_nodes() {
    let Some(disk) = SmallDisk::mount(20 * MIB) else {
        return;
    };
    let cluster = start_with_small_follower("crowded-follower", &disk, "meta.inline_percent=20");
    let capacity = || cluster.admin_stdout(&["capacity"]);
    let objects = InlineObjects::create(first_client(&cluster), 0);
    let mut count = 0;
    let has_left = wait::until(TIMEOUT, || {
        (count..count + 10).for_each(|number| objects.put(number));
        count += 10;
        let text = capacity();
        text.contains("new small objects go to") && !text.starts_with("disks: 0 B used")
    });
    assert!(has_left && capacity().contains("meta-3:"), "{}", capacity());
    objects.check([0, count - 1]);
    cluster.finish(&[]);
}

#[test]
fn full_follower_stops_new_data_but_not_deletions_and_elections() {
    let Some(disk) = SmallDisk::mount(20 * MIB) else {
        return;
    };
    let cluster = start_with_small_follower("full-follower", &disk, "meta.inline_percent=100");
    let objects = InlineObjects::create(first_client(&cluster), 0);
    let count = objects.fill(0);
    assert!(count > 100, "only {count} objects fit");

    // From here on, every commit needs the node whose disk is full.
    cluster.kill(&["meta-1", "meta-3"]);
    cluster.control("start", &["meta-3"]);
    objects.check(0..count);
    objects.delete(0..count);
    (0..count / 4 * 3).for_each(|number| objects.put(number));
    cluster.finish(&[]);
}

#[test]
fn damaged_node_is_replaced_only_while_the_others_are_a_majority() {
    let cluster = start_cluster("damaged-node", &SMALL_CLUSTER);
    let objects = InlineObjects::create(first_client(&cluster), 20);
    let meta = cluster.directory().join("meta-3");
    let wait_for_log = |part: &str| {
        let log = || fs::read_to_string(cluster.directory().join("logs/meta-3.log")).unwrap();
        assert!(
            wait::until(TIMEOUT, || log().contains(part)),
            "{part:?} is not in {}",
            log()
        );
    };
    lead(&cluster, "meta-3");
    cluster.control("stop", &["meta-1", "meta-2", "meta-3"]);
    let file = damage(&meta, "log", 10, 4);
    // The script may or may not notice that the process exits.
    let _ = cluster.try_run(&["start", "meta-3"]);
    wait_for_log("Keep this directory");
    wait_for_log(file.to_str().unwrap());
    assert!(file.exists());

    cluster.control("start", &["meta-1", "meta-2"]);
    cluster.wait_until_writable();
    cluster.control("start", &["meta-3"]);
    wait_for_log("damaged-1");
    lead(&cluster, "meta-3");
    objects.check(0..20);

    // A restart moves the objects to a `.blob` file. Damage in such a file is detected only when an object is
    // read.
    cluster.control("stop", &["meta-3"]);
    cluster.control("start", &["meta-3"]);
    lead(&cluster, "meta-3");
    damage(&meta, "blob", 10, 4);
    objects.check(0..20);
    wait_for_log("meta-3 is damaged: group 1");
    cluster.control("stop", &["meta-3"]);
    cluster.control("start", &["meta-3"]);
    wait_for_log("damaged-2");
    lead(&cluster, "meta-3");
    objects.check(0..20);
}
