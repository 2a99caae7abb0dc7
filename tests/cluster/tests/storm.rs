//! Kills processes of every role under load, and finally all processes at once.

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::rng::Rng;
use tokio::runtime::Runtime;

use crate::fixture::{MIB, PARITY, STANDARD_CLUSTER, create_buckets, runtime, start_cluster};
use crate::sdk_user::SdkUser;
use crate::traffic::{DEFAULT_MIX, Traffic};

const WRITERS: usize = 4;
/// Number of operations that must be acknowledged to show that the cluster works.
const MIN_OPERATIONS: u64 = 40;
const ROUNDS: usize = 2;

#[test]
fn acknowledged_writes_survive_kills_of_every_role_and_of_all_processes() {
    let mut rng = Rng::from_environment("storm");
    let runtime = runtime();
    let cluster = start_cluster("storm", &STANDARD_CLUSTER);
    let traffic = Traffic::start(&runtime, &cluster, &mut rng, WRITERS, DEFAULT_MIX);
    traffic.stop_pacing();
    traffic.wait_for_operations(MIN_OPERATIONS);

    // One gateway stays up, and requests through it must not fail.
    let user = SdkUser::start(&runtime, &cluster, "gateway-2");
    for round in 0..ROUNDS {
        let leader = kill_leader(&cluster, &traffic, round);
        let nodes = kill_storage(&cluster, &traffic, &mut rng);
        cluster.control("start", &[&[leader], nodes.as_slice()].concat());
        cluster.wait_for_status("all nodes are back", |status| {
            status.is_led() && status.nodes_in("down") == 0
        });
        println!("storm: failures so far {:?}", traffic.failures());
    }
    let (requests, failures) = user.stop(&runtime);
    assert_eq!(failures, Vec::<String>::new(), "of {requests} requests");
    println!("storm: the SDK's {requests} requests all succeeded");

    kill_gateway_in_upload(&runtime, &cluster, &traffic);
    traffic.wait_for_operations(MIN_OPERATIONS);
    // The writers may all be reading or pausing at the kill, so one more write is certain to be in flight.
    let bucket = create_buckets(&runtime, &cluster, "cut-off", 1).remove(0);
    let description = cluster.description();
    let client = description.client(description.process("gateway-2"));
    let incomplete_put = send_half(&client, &bucket, "absent");
    let names = process_names(&cluster);
    cluster.kill(&names);
    drop(incomplete_put);
    // The writers kept running while the cluster was down. Their new operations were refused, and those that
    // were in flight have an unknown outcome.
    let mut written = traffic.stop(&runtime);
    cluster.control("start", &names);
    cluster.wait_until_writable();
    cluster.status();
    assert_object(&runtime, &client, &bucket, "absent", None);

    let before = shard_bytes_read(&cluster);
    let objects = written.check(&runtime, &cluster);
    written.report("storm");
    assert_from_shards(shard_bytes_read(&cluster) - before, objects);
    cluster.run(&["down"]);
    cluster.run(&["up"]);
    written.check(&runtime, &cluster);
    cluster.finish(&[]);
}

/// Kills a leader and returns its name. In the first round, this is the leader of the root group, and later
/// the node that leads the most groups.
fn kill_leader(cluster: &Cluster, traffic: &Traffic, round: usize) -> String {
    let status = cluster.status();
    let led = status.led();
    let root = status.group(0).and_then(|group| group.leader.clone());
    let most = led.iter().max_by_key(|(_, groups)| groups.len());
    let most = most.map(|(name, _)| (*name).to_owned());
    let victim = if round == 0 { root } else { most };
    let victim = victim.expect("every group has a leader");
    let groups = led[victim.as_str()].clone();
    traffic.take_slowest();
    cluster.kill(&[&victim]);
    let first = traffic.wait_for_operations(MIN_OPERATIONS);
    cluster.wait_for_status("all groups have other leaders", |status| {
        status.is_led() && !status.led().contains_key(victim.as_str())
    });
    traffic.wait_for_operations(MIN_OPERATIONS);
    let slowest = traffic.take_slowest();
    println!("storm: failures so far {:?}", traffic.failures());
    println!(
        "storm: killed {victim}, leader of {groups:?}: first ok after {first:.1?}, slowest {slowest:.1?}"
    );
    victim
}

/// Kills as many storage nodes as parity can replace. Returns their names.
fn kill_storage(cluster: &Cluster, traffic: &Traffic, rng: &mut Rng) -> Vec<String> {
    let names = cluster.description().names(Role::Storage);
    let victims = rng.choose_some(&names, PARITY);
    cluster.kill(&victims);
    let first = traffic.wait_for_operations(MIN_OPERATIONS);
    cluster.wait_for_status("the killed nodes are reported as down", |status| {
        status.nodes_in("down") >= PARITY
    });
    traffic.wait_for_operations(MIN_OPERATIONS);
    let slowest = traffic.take_slowest();
    println!("storm: killed {victims:?}: first ok after {first:.1?}, slowest {slowest:.1?}");
    victims
}

/// Kills a gateway in the middle of two writes, when it has received half of each body. These writes must
/// have no effect. Another gateway must be able to complete a multipart upload that was started through the
/// killed one.
fn kill_gateway_in_upload(runtime: &Runtime, cluster: &Cluster, traffic: &Traffic) {
    let description = cluster.description();
    let victim = description.process("gateway-1");
    let other = description.process("gateway-2");
    let killed_client = description.client(victim);
    let client = description.client(other);
    let bucket = create_buckets(runtime, cluster, "interrupted", 1).remove(0);
    let old = Pattern::of("old", 1, 5 * MIB);
    let put = runtime.block_on(client.put(&bucket, "overwritten", old.bytes()));
    assert_eq!(put.unwrap().status, 200);
    let parts = Pattern::of("parts", 1, 12 * MIB).parts(5 * MIB);
    let started = runtime.block_on(killed_client.upload_parts(&bucket, "parts", &parts));
    let (upload, document) = started.expect("upload all parts");

    let incomplete_puts: Vec<Connection> = ["overwritten", "absent"]
        .into_iter()
        .map(|key| send_half(&killed_client, &bucket, key))
        .collect();
    cluster.kill(&["gateway-1"]);
    drop(incomplete_puts);
    traffic.wait_for_operations(MIN_OPERATIONS);

    assert_object(runtime, &client, &bucket, "overwritten", Some(&old));
    assert_object(runtime, &client, &bucket, "absent", None);
    let complete = Request::key("POST", &bucket, "parts").query("uploadId", upload);
    let complete = runtime
        .block_on(client.send(complete.body(document)))
        .unwrap();
    assert_eq!(
        complete.status_and_code(),
        (200, String::new()),
        "{}",
        complete.text()
    );
    assert_object(
        runtime,
        &client,
        &bucket,
        "parts",
        Some(&Pattern::of("parts", 1, 12 * MIB)),
    );
    cluster.control("start", &["gateway-1"]);
    cluster.wait_until_writable();
    assert_object(runtime, &killed_client, &bucket, "overwritten", Some(&old));
}

/// Sends the head and half of the body of a `PUT`.
fn send_half(client: &S3Client, bucket: &str, key: &str) -> Connection {
    let body = Pattern::of(key, 2, 5 * MIB).bytes();
    let put = Request::key("PUT", bucket, key).body(body);
    let put = put.signed(client.signer(), client.host());
    let mut connection = Connection::connect(client.host().parse().unwrap());
    connection.send(&put.head());
    connection.send(&put.body[..put.body.len() / 2]);
    connection
}

fn assert_object(
    runtime: &Runtime,
    client: &S3Client,
    bucket: &str,
    key: &str,
    expected: Option<&Pattern>,
) {
    let get = runtime.block_on(client.get(bucket, key)).unwrap();
    match expected {
        Some(pattern) => {
            assert_eq!(get.status, 200, "{key}: {}", get.text());
            assert_eq!(get.body.len() as u64, pattern.len_bytes(), "{key}");
            assert_eq!(pattern.check(0, &get.body), Ok(()), "{key}");
        }
        None => assert_eq!(
            get.status_and_code(),
            (404, "NoSuchKey".to_owned()),
            "{key}"
        ),
    }
}

/// Returns the bytes that the disks of all storage nodes have read since the nodes started.
fn shard_bytes_read(cluster: &Cluster) -> u64 {
    cluster.metric_sum(Role::Storage, "cairn_disk_read_bytes_total", &[])
}

fn assert_from_shards(read: u64, objects: u64) {
    println!("storm: {read} bytes of shards for {objects} bytes of objects");
    assert!(
        read > objects / 10 * 9,
        "only {read} of {objects} bytes came from shards"
    );
}

fn process_names(cluster: &Cluster) -> Vec<String> {
    let description = cluster.description();
    description
        .processes
        .into_iter()
        .map(|process| process.name)
        .collect()
}
