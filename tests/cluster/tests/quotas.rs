//! Quotas and rates hold for all gateways together, also when the leader of the root group dies.

use std::thread;
use std::time::{Duration, Instant};

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::status::Status;
use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::wait;

use crate::fixture::start_cluster;

const ARGUMENTS: [&str; 4] = ["--meta=3", "--storage=1", "--gateways=2", "--profile=1+0"];
const TIMEOUT: Duration = Duration::from_mins(1);

fn root_leader(cluster: &Cluster) -> String {
    let status = cluster.wait_for_status("leaders", Status::is_led);
    status.group(0).unwrap().leader.clone().unwrap()
}

/// Writes new objects until the quota is full, and returns their number. Retries after server errors.
fn fill(caller: &Caller, writer: usize) -> usize {
    let bucket = format!("bucket-{}", writer % 3);
    let is_stored = |number: &usize| {
        let put = Request::key("PUT", &bucket, &format!("{writer}-{number}")).body("0123456789");
        let response = wait::poll(TIMEOUT, || {
            Some(caller.send(put.clone())).filter(|response| response.status < 500)
        })
        .unwrap();
        if response.status != 200 {
            response.assert_error(403, "QuotaExceeded");
        }

        response.status == 200
    };
    (0..1_000).take_while(is_stored).count()
}

#[test]
fn writers_on_two_gateways_fill_an_account_exactly_while_a_leader_dies() {
    let cluster = start_cluster("owner-quota", &ARGUMENTS);
    let roots = cluster.roots();
    cluster.admin_stdout(&["account", "quota", "000000000000", "--bytes", "4005"]);
    for bucket in 0..3 {
        roots[0]
            .send(Request::new("PUT", format!("/bucket-{bucket}")))
            .ok();
    }
    let leader = root_leader(&cluster);
    let stored: usize = thread::scope(|scope| {
        let callers = roots.iter().cycle().zip(0..12);
        let writers: Vec<_> = callers
            .map(|(root, writer)| scope.spawn(move || fill(root, writer)))
            .collect();
        cluster.kill(&[leader]);
        writers
            .into_iter()
            .map(|writer| writer.join().unwrap())
            .sum()
    });
    assert_eq!(stored, 400);
    let shown = cluster.admin_stdout(&["account", "quota", "000000000000", "--json"]);
    let shown: serde_json::Value = serde_json::from_str(&shown).unwrap();
    assert_eq!(shown["stored_bytes"], 4_000);
    cluster.finish(&[]);
}

#[test]
fn gateways_share_the_rate_of_a_bucket_before_and_after_an_election() {
    let cluster = start_cluster("rates", &ARGUMENTS);
    let roots = cluster.roots();
    roots[0].send(Request::new("PUT", "/photos")).ok();
    cluster.admin_stdout(&["bucket", "quota", "photos", "--requests-per-second", "5"]);
    let is_admitted = |root: &Caller| root.send(Request::new("GET", "/photos")).status == 200;
    // The requests need the full token bucket and three more seconds. With a rate per gateway, one would do.
    let check_rate = |rate: usize| {
        let start = Instant::now();
        let mut admitted = 0;
        assert!(wait::until(TIMEOUT, || {
            let callers = roots.iter().cycle().take(rate);
            admitted += callers.filter(|root| is_admitted(root)).count();
            admitted >= 4 * rate
        }));
        assert!(
            start.elapsed() >= Duration::from_secs(3),
            "{:?}",
            start.elapsed()
        );
    };
    check_rate(5);
    cluster.kill(&[root_leader(&cluster)]);
    assert!(wait::until(TIMEOUT, || is_admitted(&roots[0])));
    check_rate(5);
    // From this rate on, gateways keep spare tokens.
    cluster.admin_stdout(&["bucket", "quota", "photos", "--requests-per-second", "50"]);
    check_rate(50);

    // Two and a half seconds' worth of bytes, of which one passes at once. A rate per gateway would need a quarter second.
    let put = |root: &Caller| {
        let upload = Request::key("PUT", "photos", "a").body(vec![7; 2_500_000]);
        root.send(upload).status
    };
    let rates = ["--requests-per-second=none", "--bytes-per-second=2MB"];
    cluster.admin_stdout(&[&["bucket", "quota", "photos"][..], &rates].concat());
    assert!(wait::until(TIMEOUT, || roots.iter().all(is_admitted)));
    let start = Instant::now();
    thread::scope(|scope| {
        for root in &roots {
            scope.spawn(move || assert_eq!(put(root), 200));
        }
    });
    assert!(start.elapsed() >= Duration::from_millis(1400));
    cluster.finish(&[]);
}
