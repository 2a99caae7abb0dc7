//! A metadata node that lost all data rejoins by snapshots, even if it is interrupted repeatedly.

use std::collections::BTreeMap;
use std::fs;
use std::thread::sleep;
use std::time::Duration;

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_cluster_tests::status::Status;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::key_model::ObjectKind;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::wait;
use tokio::runtime::Runtime;

use crate::fixture::{
    KIB, STANDARD_CLUSTER, TIMEOUT, create_buckets, first_client, runtime, short_or_full,
    start_cluster,
};
use crate::traffic::{Mix, Traffic};

/// Settings for frequent snapshots and a short log, so that a node that was unavailable needs a snapshot. The objects
/// fill the cache and the write buffers beforehand, so the writes during a slow transfer add nothing to the memory.
const SETTINGS: [&str; 8] = [
    "--set",
    "meta.memory_bytes=67108864",
    "--set",
    "meta.snapshot_entries=100",
    "--set",
    "meta.log_bytes=8388608",
    "--set",
    "engine.inline_limit_bytes=65536",
];
const MAX_ATTEMPTS: u32 = 50;
/// Number of 64 KiB objects that are stored inline, so that snapshots are large and take a while.
const OBJECTS: u64 = 2_500;
const BUCKETS: usize = 8;
const CLIENTS: u64 = 16;
const MAX_GROWTH_BYTES: u64 = 64 * 1024 * 1024;
const MIX: Mix = [
    (ObjectKind::Tiny, 90),
    (ObjectKind::Small, 10),
    (ObjectKind::Large, 0),
    (ObjectKind::Parts, 0),
];

#[test]
fn wiped_metadata_node_rejoins_by_snapshots_despite_kills() {
    let mut rng = Rng::from_environment("rejoin");
    let runtime = runtime();
    let cluster = start_cluster("rejoin", &[&STANDARD_CLUSTER[..], &SETTINGS].concat());
    fill(&runtime, &cluster);
    let traffic = Traffic::start(&runtime, &cluster, &mut rng, 4, MIX);
    traffic.wait_for_operations(1_000);
    let status = cluster.wait_for_status("no log reaches back to the beginning", is_purged);

    let victim = rng.choose(&status.groups[0].voters).clone();
    let before = peaks(&cluster);
    let mut after = before.clone();
    cluster.kill(&[&victim]);
    wipe(&cluster, &victim);
    let mut interrupted = 0;
    let mut attempts = 0;
    while interrupted < short_or_full(3, 10) {
        attempts += 1;
        assert!(
            attempts < MAX_ATTEMPTS,
            "the node joins too fast to be interrupted"
        );
        cluster.control("start", &[&victim]);
        // The pause is random, so that the kill happens anywhere between the node's first contact with the
        // cluster and the middle of the snapshot transfer. After several restarts, the node already has the
        // data of some groups.
        sleep(Duration::from_millis(50 + rng.below(300)));
        update_peaks(&cluster, &mut after);
        let status = cluster.try_status();
        let has_joined = status.is_some_and(|status| has_joined(&status, &victim));
        cluster.kill(&[&victim]);
        if has_joined {
            wipe(&cluster, &victim);
        } else {
            interrupted += 1;
        }
    }
    println!("rejoin: {victim} wiped, and killed {interrupted} times while it rejoined");
    cluster.control("start", &[&victim]);
    let joined = wait::until(TIMEOUT, || {
        update_peaks(&cluster, &mut after);
        cluster
            .try_status()
            .is_some_and(|status| has_joined(&status, &victim))
    });
    assert!(joined, "{:#?}", cluster.try_status());
    traffic.wait_for_operations(100);
    let mut written = traffic.stop(&runtime);
    cluster.wait_for_status("all replicas agree", |status| {
        status
            .groups
            .iter()
            .all(|group| group.agrees() == Some(true))
    });
    for (name, peak) in &after {
        let grown = peak.saturating_sub(before[name]);
        println!("rejoin: {name} grew by {} KiB", grown / 1024);
        assert!(grown <= MAX_GROWTH_BYTES, "{name} grew by {grown} bytes");
    }
    assert_joined_by_snapshot(&cluster.status(), &victim);
    assert_votes(&runtime, &cluster, &victim);
    written.check(&runtime, &cluster);
    written.report("rejoin");
    cluster.finish(&[]);
}

/// Writes inline objects, which make the metadata large.
fn fill(runtime: &Runtime, cluster: &Cluster) {
    let buckets = create_buckets(runtime, cluster, "fill", BUCKETS);
    let clients = cluster.clients();
    let writers: Vec<_> = (0..CLIENTS)
        .map(|writer| {
            let client = clients[usize::try_from(writer).unwrap() % clients.len()].clone();
            let buckets = buckets.clone();
            runtime.spawn(async move {
                for number in (writer..OBJECTS).step_by(usize::try_from(CLIENTS).unwrap()) {
                    let bucket = &buckets[usize::try_from(number).unwrap() % buckets.len()];
                    let key = format!("fill/{number}");
                    let body = Pattern::of(&key, 0, 64 * KIB).bytes();
                    let put = client.put(bucket, &key, body).await.unwrap();
                    assert_eq!(put.status, 200, "{}", put.text());
                }
            })
        })
        .collect();
    for writer in writers {
        runtime.block_on(writer).unwrap();
    }
}

/// Whether all replicas of the data groups have purged the start of their logs. A new replica then needs a
/// snapshot.
fn is_purged(status: &Status) -> bool {
    let groups = status.groups.iter().filter(|group| group.group != 0);
    let mut replicas = groups.flat_map(|group| &group.replicas);
    replicas.all(|replica| replica.purged_index > Some(0))
}

fn wipe(cluster: &Cluster, name: &str) {
    for directory in &cluster.description().process(name).data {
        fs::remove_dir_all(directory).unwrap();
        fs::create_dir(directory).unwrap();
    }
}

/// Whether a node is a voter in every group and has applied all entries that others have purged.
fn has_joined(status: &Status, name: &str) -> bool {
    status.groups.iter().all(|group| {
        let votes = group.voters.iter().any(|voter| voter == name);
        let applied = group
            .replica(name)
            .and_then(|replica| replica.applied_index);
        let purged = group
            .replicas
            .iter()
            .filter_map(|replica| replica.purged_index)
            .max();
        votes && applied >= purged && applied.is_some()
    })
}

/// Asserts that the node joined by snapshots: its logs lack the first entries. The node cannot have purged
/// these by itself, because it has received too few entries.
fn assert_joined_by_snapshot(status: &Status, name: &str) {
    for group in status.groups.iter().filter(|group| group.group != 0) {
        let replica = group.replica(name).unwrap();
        assert!(
            replica.purged_index > Some(0),
            "group {}: {replica:?}",
            group.group
        );
    }
}

/// Asserts that a node votes: stops another metadata node, so that writes can succeed only with this one.
fn assert_votes(runtime: &Runtime, cluster: &Cluster, name: &str) {
    let names = cluster.description().names(Role::Meta);
    let other = names.iter().find(|other| *other != name).unwrap();
    cluster.control("stop", &[other]);
    let client = first_client(cluster);
    for bucket in 0..BUCKETS {
        let bucket = format!("fill-{bucket}");
        let put = runtime.block_on(client.put(&bucket, "last", vec![7; 100].into()));
        let put = put.unwrap();
        assert_eq!(put.status, 200, "{}", put.text());
    }
    cluster.control("start", &[other]);
    cluster.status();
}

/// Returns the peak memory of each metadata node since its start.
fn peaks(cluster: &Cluster) -> BTreeMap<String, u64> {
    let scrapes = cluster.scrapes(Role::Meta).into_iter();
    let peaks = scrapes.map(|(name, scrape)| {
        let bytes = scrape.count("process_peak_resident_memory_bytes", &[]);
        (name, bytes)
    });
    peaks.collect()
}

fn update_peaks(cluster: &Cluster, peaks_by_node: &mut BTreeMap<String, u64>) {
    for (name, bytes) in peaks(cluster) {
        let peak = peaks_by_node.entry(name).or_default();
        *peak = bytes.max(*peak);
    }
}
