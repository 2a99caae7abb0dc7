//! When clients abort their downloads, the uploads of other clients are not affected.

use cairn_cluster_tests::description::Role;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::wait;
use rustix::process::{Pid, Signal, kill_process};

use crate::fixture::{
    MIB, STORED_MIB, TIMEOUT, create_buckets, first_client, runtime, start_cluster,
};

#[test]
fn upload_survives_downloads_that_are_aborted_while_its_storage_node_is_busy() {
    let runtime = runtime();
    let arguments = [
        "--meta",
        "1",
        "--storage",
        "1",
        "--gateways",
        "1",
        "--set",
        "engine.budget_bytes=1073741824",
    ];
    let cluster = start_cluster("aborted-downloads", &arguments);
    let bucket = create_buckets(&runtime, &cluster, "aborted", 1).remove(0);
    let body = Pattern::of("key", 0, 8 * STORED_MIB).bytes();
    let put = runtime.block_on(first_client(&cluster).put(&bucket, "old", body.clone()));
    assert_eq!(put.unwrap().status, 200);
    let description = cluster.description();
    let send_head = |request: Request| {
        let address = description.process("gateway-1").address;
        let mut connection = Connection::connect(address);
        connection.send(
            &request
                .signed(&description.signer(), &address.to_string())
                .head(),
        );
        connection
    };
    let signal_storage = |signal| {
        let pid = i32::try_from(description.process("storage-1").pid.unwrap()).unwrap();
        kill_process(Pid::from_raw(pid).unwrap(), signal).unwrap();
    };
    let written = || cluster.metric_sum(Role::Storage, "cairn_disk_written_bytes_total", &[]);
    let reserved = || cluster.metric_sum(Role::Gateway, "cairn_engine_budget_used_bytes", &[]);

    let mut upload = send_head(Request::key("PUT", &bucket, "new").body(body.clone()));
    let (first_half, second_half) = body.split_at(body.len() / 2);
    upload.send(first_half);
    assert!(wait::until(TIMEOUT, || written() >= 12 * MIB && reserved() == 0));

    // Each download has eight reads of 1 MiB in flight.
    signal_storage(Signal::STOP);
    let downloads: Vec<_> = (0..8)
        .map(|_| send_head(Request::key("GET", &bucket, "old")))
        .collect();
    let have_started = wait::until(TIMEOUT, || reserved() >= 64 * MIB);
    drop(downloads);
    let have_ended = wait::until(TIMEOUT, || reserved() == 0);
    signal_storage(Signal::CONT);
    assert!(have_started && have_ended);

    upload.send(second_half);
    let response = upload.read_response("PUT").unwrap();
    assert_eq!(response.status, 200, "{}", response.text());
    cluster.finish(&[]);
}
