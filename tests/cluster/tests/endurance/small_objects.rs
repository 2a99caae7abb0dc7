//! Ten times as many small objects make neither listings, reads nor starts much slower.

use std::ops::Range;
use std::process::Command;
use std::time::{Duration, Instant};

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::xml;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::fixture::{KIB, MIB, TIMEOUT, runtime};

const BUCKET: &str = "bucket";
const WRITERS: usize = 32;

/// Costs at one number of objects.
#[derive(Debug)]
struct Costs {
    /// Time per written object, with all writers together.
    put: Duration,
    /// Median time of a page of 1,000 keys, at the slowest of start, middle and end.
    page: Duration,
    /// Median time of a read.
    get: Duration,
    /// Longer one of the starts after a kill and after a regular exit.
    start: Duration,
    memory_bytes: u64,
    restarted_memory_bytes: u64,
    disk_bytes_per_object: u64,
}

#[test]
#[ignore = "needs minutes: make endurance"]
fn costs_hardly_grow_from_20_000_to_200_000_objects() {
    let scratch = Scratch::new("small-objects");
    let runtime = runtime();
    let options = Options::new(&scratch, scratch.disks(1));
    let created = runtime.block_on(Server::start(&options).client().create_bucket(BUCKET));
    assert_eq!(created.unwrap().status, 200);

    let few = grow(&runtime, &options, 0..20_000);
    let many = grow(&runtime, &options, 20_000..200_000);

    println!("small-objects: {few:#?}\n{many:#?}");
    // A cost that is proportional to the number of objects would be ten times as high.
    for (few, many) in [
        (few.put, many.put),
        (few.page, many.page),
        (few.get, many.get),
    ] {
        assert!(many < 5 * few, "{many:?} after {few:?}");
    }
    assert!(many.start < Duration::from_secs(5));
    assert!(many.memory_bytes < 384 * MIB && many.restarted_memory_bytes < 128 * MIB);
    assert!(many.disk_bytes_per_object < few.disk_bytes_per_object.min(4 * KIB));
}

/// Starts the server, adds the objects with these numbers, and measures the costs.
fn grow(runtime: &Runtime, options: &Options, numbers: Range<u32>) -> Costs {
    let memory = |server: &Server| server.scrape().count("process_resident_memory_bytes", &[]);
    let server = Server::start(options);
    let count = numbers.end;
    let put = runtime.block_on(write(&server, numbers));
    let memory_bytes = memory(&server);
    let disk_bytes = disk_usage(options);

    server.kill();
    let server = Server::start(options);
    let after_kill = server.started().elapsed();
    assert!(server.terminate(TIMEOUT).success());
    let server = Server::start(options);
    let start = after_kill.max(server.started().elapsed());
    let restarted_memory_bytes = memory(&server);

    let client = server.client();
    let listed = runtime.block_on(client.list_keys(BUCKET)).unwrap();
    assert!(listed.into_iter().eq((0..count).map(key)));
    let send = |request| runtime.block_on(client.send(request)).unwrap().body;
    let pages = [0, count / 2, count - 1_001].map(|after| {
        let list = Request::new("GET", format!("/{BUCKET}")).query("marker", key(after));
        assert_eq!(xml::texts(&send(list.clone()), "Key").len(), 1_000);
        median_time(|_| drop(send(list.clone())))
    });
    let get = median_time(|sample| {
        let key = key(sample * (count / 101));
        assert!(send(Request::key("GET", BUCKET, &key)) == Pattern::of(&key, 0, KIB).bytes());
    });
    Costs {
        put,
        page: pages.into_iter().max().unwrap(),
        get,
        start,
        memory_bytes,
        restarted_memory_bytes,
        disk_bytes_per_object: disk_bytes / u64::from(count),
    }
}

/// Writes objects of 1 KiB, and returns the time per object.
async fn write(server: &Server, numbers: Range<u32>) -> Duration {
    let started = Instant::now();
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let client = server.client();
        let own = numbers.clone().skip(writer).step_by(WRITERS);
        writers.spawn(async move {
            for key in own.map(key) {
                let put = client.put(BUCKET, &key, Pattern::of(&key, 0, KIB).bytes());
                assert_eq!(put.await.unwrap().status, 200, "{key}");
            }
        });
    }
    writers.join_all().await;
    started.elapsed() / (numbers.end - numbers.start)
}

/// Runs `operation` for the samples 0 to 100, and returns the median time.
fn median_time(operation: impl Fn(u32)) -> Duration {
    let samples = (0..=100).map(|sample| {
        let started = Instant::now();
        operation(sample);
        started.elapsed()
    });
    let mut times: Vec<Duration> = samples.collect();
    times.sort_unstable();
    times[50]
}

fn disk_usage(options: &Options) -> u64 {
    // `du` prints the sum even if a file disappears meanwhile.
    let du = Command::new("du").arg("-sB1").args(&options.disks).output();
    let text = String::from_utf8(du.unwrap().stdout).unwrap();
    text.split_whitespace().next().unwrap().parse().unwrap()
}

fn key(number: u32) -> String {
    format!("{number:06}")
}
