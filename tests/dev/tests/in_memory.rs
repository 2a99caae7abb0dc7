//! `cairn dev --in-memory` holds more than `/dev/shm` can, stays below its memory limit, and leaves no files.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::inline::{BUCKET, InlineObjects};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait::until;

use crate::fixture::MIB;

const LIMIT_BYTES: u64 = 192 * MIB;

/// Lower limit for the test with small objects, which would otherwise need many more requests.
const LOW_LIMIT_BYTES: u64 = 128 * MIB;

const TIMEOUT: Duration = Duration::from_mins(1);

fn start(scratch: &Scratch, limit_bytes: u64) -> Server {
    let options = Options::new(scratch, scratch.disks(1)).args(&["--in-memory"]);
    Server::start(&options.env("CAIRN_DEV_MEMORY_LIMIT_BYTES", &limit_bytes.to_string()))
}

/// Returns the temporary directory of a server.
fn directory(server: &Server) -> PathBuf {
    let disk = server.scrape().label_values("cairn_disk_info", "path");
    Path::new(&disk[0]).parent().unwrap().to_owned()
}

/// Returns the total length of all files below `path`.
fn files_len(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| files_len(&entry.unwrap().path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

#[test]
fn large_objects_fill_the_memory_and_free_it_again() {
    let scratch = Scratch::new("memory-large");
    let server = start(&scratch, LIMIT_BYTES);
    let objects = InlineObjects::create(server.client().with_unsigned_bodies(), 0);
    let body = Pattern::of("large", 0, 4 * MIB).bytes();
    let request = |method, number: u64| Request::key(method, BUCKET, &number.to_string());
    let put = |number| objects.send(request("PUT", number).body(body.clone()));

    let attempts = (0..LIMIT_BYTES / (4 * MIB)).map(|number| (number, put(number)));
    let mut refusals = attempts.filter(|(_, response)| response.status != 200);
    let (count, refusal) = refusals.next().expect("a refusal below the limit");

    assert!(count * 4 > 64, "only {count} objects fit");
    assert_eq!(refusal.status, 503);
    assert!(
        refusal.text().contains("memory is full"),
        "{}",
        refusal.text()
    );
    assert!(objects.send(request("GET", 0)).body == body);
    assert!(files_len(&directory(&server)) < MIB);
    for number in 0..count {
        assert_eq!(objects.send(request("DELETE", number)).status, 204);
    }
    assert!(until(TIMEOUT, || put(0).status == 200));
    assert!(server.terminate(TIMEOUT).success());
}

#[test]
fn small_objects_fill_the_memory_and_free_it_again() {
    let scratch = Scratch::new("memory-small");
    let server = start(&scratch, LOW_LIMIT_BYTES);
    let objects = InlineObjects::create(server.client().with_unsigned_bodies(), 0);

    let count = objects.fill(0);

    assert!(count > 1_000, "only {count} objects of 16 KiB fit");
    objects.check([0, count - 1]);
    assert!(files_len(&directory(&server)) < MIB);
    let status = fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
    let (_, allocated) = status.split_once("RssAnon:").unwrap();
    let kib: u64 = allocated
        .split_whitespace()
        .next()
        .unwrap()
        .parse()
        .unwrap();
    assert!(kib * 1024 < LOW_LIMIT_BYTES, "{kib} KiB are allocated");
    let reset = server.admin(&["reset"]);
    assert!(reset.status.success(), "{}", reset.stderr);
    let create = || objects.send(Request::new("PUT", format!("/{BUCKET}")));
    assert!(until(TIMEOUT, || create().status == 200));
    (0..count / 4).for_each(|number| objects.put(number));
    assert!(server.terminate(TIMEOUT).success());
}

#[test]
fn nothing_is_left_after_a_stop_or_after_the_start_that_follows_a_kill() {
    let scratch = Scratch::new("memory-leftovers");
    let killed = start(&scratch, LIMIT_BYTES);
    InlineObjects::create(killed.client(), 1);
    let leftover = directory(&killed);
    killed.kill();

    let server = start(&scratch, LIMIT_BYTES);
    assert!(until(TIMEOUT, || !leftover.exists()));
    assert_eq!(InlineObjects::new(server.client()).get(0), 404);
    let current = directory(&server);
    assert!(current.exists());
    assert!(server.terminate(TIMEOUT).success());

    assert!(!current.exists() && !scratch.disks(1)[0].exists());
}
