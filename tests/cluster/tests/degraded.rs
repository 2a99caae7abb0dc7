//! Objects that are written while two of six storage nodes are down survive the loss of a third one.

use cairn_cluster_tests::description::Role;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::rng::Rng;
use tokio::runtime::Runtime;

use crate::fixture::{
    KIB, PARITY, STANDARD_CLUSTER, create_buckets, first_client, runtime, short_or_full,
    start_cluster,
};

#[test]
fn objects_written_without_two_nodes_are_readable_without_three() {
    let mut rng = Rng::from_environment("degraded");
    let runtime = runtime();
    let cluster = start_cluster("degraded", &STANDARD_CLUSTER);
    let bucket = create_buckets(&runtime, &cluster, "degraded", 1).remove(0);
    let names = cluster.description().names(Role::Storage);
    let victims = rng.choose_some(&names, PARITY + 1);
    let (unavailable, later) = victims.split_at(PARITY);

    cluster.control("stop", unavailable);
    let written = cluster.metric_sum(Role::Storage, "cairn_disk_written_bytes_total", &[]);
    let client = first_client(&cluster);
    for number in 0..object_count() {
        let pattern = object(number);
        let put = runtime.block_on(client.put(&bucket, &key(number), pattern.bytes()));
        let put = put.unwrap();
        assert_eq!(put.status, 200, "{number}: {}", put.text());
    }
    let written =
        cluster.metric_sum(Role::Storage, "cairn_disk_written_bytes_total", &[]) - written;
    let objects = (0..object_count())
        .map(|number| object(number).len_bytes())
        .sum::<u64>();
    println!(
        "degraded: {written} bytes of shards for {objects} bytes of objects, without {unavailable:?}"
    );
    assert!(
        2 * written >= 3 * objects,
        "the shards would not survive another loss"
    );

    cluster.kill(later);
    println!("degraded: killed {later:?}");
    for client in cluster.clients() {
        check_all(&runtime, &client, &bucket);
    }
    // With three of six nodes unavailable, writes are still possible: they go to a fallback group.
    let put = runtime.block_on(client.put(&bucket, "late", object(0).bytes()));
    assert_eq!(put.unwrap().status, 200);

    cluster.control("start", &victims);
    cluster.wait_for_status("all nodes are back", |status| status.nodes_in("down") == 0);
    check_all(&runtime, &client, &bucket);
    cluster.finish(&[]);
}

/// All storage nodes may restart at once, for example after a power failure or for an upgrade.
#[test]
fn requests_wait_for_restarting_storage_nodes() {
    let runtime = runtime();
    let cluster = start_cluster("restart", &STANDARD_CLUSTER);
    let bucket = create_buckets(&runtime, &cluster, "restart", 1).remove(0);
    let nodes = cluster.description().names(Role::Storage);
    // One object has a single stripe, the other has several.
    let old = object(8);
    let new = object(9);
    let client = first_client(&cluster);
    let put = runtime.block_on(client.put(&bucket, "old", old.bytes()));
    assert_eq!(put.unwrap().status, 200);

    cluster.kill(&nodes);
    let waiting: Vec<_> = cluster
        .clients()
        .into_iter()
        .map(|client| {
            let bucket = bucket.clone();
            let body = new.bytes();
            runtime.spawn(async move {
                let put = client.put(&bucket, "new", body);
                tokio::join!(client.get(&bucket, "old"), put)
            })
        })
        .collect();
    cluster.control("start", &nodes);
    for responses in waiting {
        let (get, put) = runtime.block_on(responses).unwrap();
        let get = get.unwrap();
        let put = put.unwrap();
        assert_eq!(get.status, 200, "{}", get.text());
        assert_eq!(old.check(0, &get.body), Ok(()));
        assert_eq!(put.status, 200, "{}", put.text());
    }
    let get = runtime.block_on(client.get(&bucket, "new")).unwrap();
    assert_eq!(get.status, 200, "{}", get.text());
    assert_eq!(new.check(0, &get.body), Ok(()));
    cluster.finish(&[]);
}

fn check_all(runtime: &Runtime, client: &cairn_dev_tests::client::S3Client, bucket: &str) {
    for number in 0..object_count() {
        let get = runtime.block_on(client.get(bucket, &key(number))).unwrap();
        assert_eq!(get.status, 200, "{number}: {}", get.text());
        let pattern = object(number);
        assert_eq!(get.body.len() as u64, pattern.len_bytes(), "{number}");
        assert_eq!(pattern.check(0, &get.body), Ok(()), "{number}");
    }
}

fn object_count() -> u64 {
    short_or_full(20, 100)
}

/// Returns a test object. Most have 20 KiB to 2 MiB, and every tenth has several stripes. None is stored
/// inline.
fn object(number: u64) -> Pattern {
    let len = match number % 10 {
        9 => 5_000 * KIB + number,
        8 => 2_000 * KIB + number,
        _ => 20 * KIB + number * 777,
    };
    Pattern::of(&key(number), 0, len)
}

fn key(number: u64) -> String {
    format!("object/{number}")
}
