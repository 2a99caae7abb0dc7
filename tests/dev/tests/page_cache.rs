//! Large downloads from a real disk: the first read bypasses the page cache, the second fills it, and later ones take
//! each cell from it just before they send it. Each way returns the same bytes.

use std::fs::File;
use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::skip;
use cairn_dev_tests::wait::until;
use rustix::fs::{Advice, FsWord};
use tokio::runtime::Runtime;

use crate::damage::{flip_in_records, segments};
use crate::fixture::{BUCKET, KIB, MIB, TestObject, check_all, runtime, write_all};

const TIMEOUT: Duration = Duration::from_mins(1);

/// Type numbers of ext4 and XFS, which can read from the cache without waiting.
const FILE_SYSTEMS: [FsWord; 2] = [0xef53, 0x5846_5342];

/// Requests to disks for cached objects: 12 for the short last stripes of the parts, and some of the write probe.
/// Without the cache, the whole cells take 40 more.
const CACHED_REQUESTS_MAX: u64 = 20;

struct Store {
    server: Server,
    runtime: Runtime,
    objects: [TestObject; 2],
    _scratch: Scratch,
}

impl Store {
    /// Writes an object with one part and another with three. Returns `None` on an unsuitable file system.
    fn start(is_encrypted: bool) -> Option<Self> {
        let scratch = Scratch::on_disk("page-cache");
        if !FILE_SYSTEMS.contains(&rustix::fs::statfs(scratch.path()).unwrap().f_type) {
            skip::report("the built programs are on neither ext4 nor XFS");
            return None;
        }
        let options = Options::new(&scratch, scratch.disks(6));
        let options = options.env("CAIRN_ENCRYPTION_ENABLED", &is_encrypted.to_string());
        let object = |key: &str, len, part_bytes| TestObject {
            key: key.to_owned(),
            pattern: Pattern::of(key, 0, len),
            part_bytes,
        };
        let store = Self {
            server: Server::start(&options),
            runtime: runtime(),
            objects: [
                object("plain", 18 * MIB + 7, None),
                object("parts", 24 * MIB, Some(8 * MIB)),
            ],
            _scratch: scratch,
        };
        let client = store.server.client();
        store.runtime.block_on(write_all(&client, &store.objects));
        Some(store)
    }

    /// Reads and compares all objects. Returns the number of requests to disks.
    fn read_all(&self) -> u64 {
        let requests = || {
            let labels = [("method", "ReadShard")];
            let scrape = self.server.scrape();
            scrape.count("cairn_rpc_requests_total", &labels)
        };
        let before = requests();
        let client = self.server.client();
        self.runtime.block_on(check_all(&client, &self.objects));
        requests() - before
    }

    fn read_until_cached(&self) {
        assert!(until(TIMEOUT, || self.read_all() <= CACHED_REQUESTS_MAX));
    }

    fn check_ranges(&self) {
        let client = self.server.client();
        for object in &self.objects {
            for (start, end) in [
                (1, 3 * MIB),
                (MIB - 1, 9 * MIB + 1),
                (7 * MIB + 900 * KIB, object.pattern.len_bytes()),
            ] {
                let get = Request::key("GET", BUCKET, &object.key);
                let get = get.header("range", format!("bytes={start}-{}", end - 1));
                let response = self.runtime.block_on(client.send(get)).unwrap();
                assert_eq!(response.status, 206);
                assert!(response.body == object.pattern.range(start..end));
            }
        }
    }

    fn evict_segments(&self) {
        for disk in &self.server.options().disks {
            for segment in segments(&disk.join("disk/segments"), 0) {
                let file = File::open(segment).unwrap();
                rustix::fs::fadvise(&file, 0, None, Advice::DontNeed).unwrap();
            }
        }
    }
}

#[test]
fn cached_objects_need_no_requests_to_disks_until_they_are_evicted() {
    for is_encrypted in [true, false] {
        let Some(store) = Store::start(is_encrypted) else {
            return;
        };
        for _ in 0..2 {
            assert!(store.read_all() > CACHED_REQUESTS_MAX);
        }
        store.read_until_cached();
        store.check_ranges();

        store.evict_segments();

        assert!(store.read_all() > CACHED_REQUESTS_MAX);
        store.check_ranges();
        store.read_until_cached();
    }
}

#[test]
fn damage_in_cached_cells_is_recorded_and_never_sent() {
    for is_encrypted in [true, false] {
        let Some(store) = Store::start(is_encrypted) else {
            return;
        };
        assert!(store.server.admin(&["repair", "pause"]).status.success());
        store.read_until_cached();

        for disk in &store.server.options().disks {
            flip_in_records(disk, Some(1), 1_000);
        }

        store.read_all();
        let scrape = store.server.scrape();
        assert!(scrape.count("cairn_disk_damaged_cells_total", &[]) > 0);
        store.check_ranges();
    }
}
