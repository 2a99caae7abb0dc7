//! Damaged metadata: errors name the location of the damage, intact copies take over, and a single copy can
//! be salvaged.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_dev_tests::inline::{BUCKET, InlineObjects, damage, flip};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server, binary, run_until_exit};
use cairn_dev_tests::tool::{self, ToolOutput};
use cairn_dev_tests::wait::until;

const OBJECTS: u32 = 20;
const TIMEOUT: Duration = Duration::from_mins(1);

/// Directories of a stopped server.
struct Store {
    options: Options,
    _scratch: Scratch,
}

impl Store {
    /// Creates a store whose objects are in the write-ahead log (`.log`). The next start moves them to the
    /// files of the Raft log (`.sst`) and of the tables (`.blob`).
    fn create(directories: usize) -> Self {
        let scratch = Scratch::new("metadata-damage");
        let options = Options::new(&scratch, scratch.disks(directories));
        let server = Server::start(&options);
        InlineObjects::create(server.client(), OBJECTS);
        assert!(server.terminate(TIMEOUT).success());
        Self {
            options,
            _scratch: scratch,
        }
    }

    fn meta(&self, at: usize) -> PathBuf {
        self.options.disks[at].join("meta")
    }

    /// Returns a file of the first database whose name contains `part`.
    fn file(&self, part: &str) -> PathBuf {
        let mut files = fs::read_dir(self.meta(0).join("db")).unwrap().flatten();
        files
            .find(|file| file.file_name().to_string_lossy().contains(part))
            .unwrap()
            .path()
    }

    /// Starts the server, reads all objects, writes one, and stops it. Returns the log of all starts.
    fn check(&self) -> String {
        let server = Server::start(&self.options);
        let objects = InlineObjects::new(server.client());
        objects.check(0..OBJECTS);
        objects.put(OBJECTS);
        let is_settled = || {
            let log = server.log();
            log.rfind("changing the voters of") <= log.rfind("changed the voters of")
        };
        assert!(until(TIMEOUT, is_settled), "{}", server.log());
        let log = server.log();
        assert!(server.terminate(TIMEOUT).success());
        log
    }

    #[track_caller]
    fn assert_start_names(&self, place: &Path) {
        let exit = run_until_exit(&self.options, TIMEOUT).unwrap();
        let message = exit.stderr.lines().last().unwrap();
        assert_eq!(exit.status.code(), Some(1), "{message}");
        for part in [
            "damaged",
            place.to_str().unwrap(),
            "Keep this directory",
            "cairn recover",
        ] {
            assert!(message.contains(part), "{part:?} is not in {message:?}");
        }
    }

    #[track_caller]
    fn salvage(&self, flags: &[&str], code: i32) -> ToolOutput {
        let ran = tool::run(
            &binary().unwrap(),
            |command| {
                command.arg("salvage").arg(self.meta(0)).args(flags);
            },
            TIMEOUT,
        );
        assert_eq!(ran.status.code(), Some(code), "{}", ran.stderr);
        ran
    }
}

#[test]
fn intact_copies_take_over_wherever_one_of_three_is_damaged() {
    for extension in ["log", "sst", "blob"] {
        let store = Store::create(3);
        if extension != "log" {
            store.check();
        }
        let file = damage(&store.meta(0), extension, OBJECTS - 1, 4);
        if extension == "sst" {
            for number in 0..OBJECTS - 1 {
                damage(&store.meta(0), extension, number, 4);
            }
        }
        // Some damage is detected only when the replica is the leader, so several starts may be needed. A
        // replica that detects damage while running is replaced at the next start.
        let mut logs = (0..10).map(|_| store.check());
        let log = logs
            .find(|log| log.contains("replaced a damaged"))
            .expect(extension);
        // RocksDB does not name the file of a damaged value.
        let place = if extension == "blob" {
            store.meta(0)
        } else {
            file
        };
        assert!(log.contains(place.to_str().unwrap()), "{log}");
        assert!(store.options.disks[0].join("meta.damaged-1/db").exists());
    }
}

#[test]
fn flipped_bit_in_the_bookkeeping_of_one_of_three_copies_loses_nothing() {
    let store = Store::create(3);
    let end_of_log = store.file(".log");
    flip(&end_of_log, end_of_log.metadata().unwrap().len() - 10, 1);
    store.check();
    flip(&store.meta(0).join("WATERMARK"), 10, 1);
    store.check();
    flip(&store.file("MANIFEST"), 100, 1);
    assert!(store.check().contains("MANIFEST"));
}

#[test]
fn unsynced_end_of_the_log_with_a_missing_page_is_no_damage() {
    let store = Store::create(1);
    let mut log = fs::File::options()
        .append(true)
        .open(store.file(".log"))
        .unwrap();
    // Simulates a torn write: the header of a 4 KiB record reached the disk, but its payload did not.
    log.write_all(&[1, 2, 3, 4, 0, 16, 1]).unwrap();
    log.write_all(&[0; 4096]).unwrap();
    store.check();
    store.check();
}

#[test]
fn single_copy_with_a_flipped_bit_is_salvaged_without_loss() {
    let store = Store::create(1);
    let meta = store.meta(0);
    let recover = |place: &Path| {
        store.assert_start_names(place);
        store.salvage(&[], 0);
        store.check();
    };
    recover(&damage(&meta, "log", OBJECTS / 2, 4));
    assert!(meta.join("damaged-1/db/CURRENT").exists());
    let manifest = store.file("MANIFEST");
    flip(&manifest, 100, 1);
    recover(&manifest);
    flip(&meta.join("NODE"), 18, 128);
    recover(&meta);
    for name in ["NODE", "WATERMARK"] {
        fs::remove_file(meta.join(name)).unwrap();
        recover(&meta);
    }
}

#[test]
fn single_copy_with_a_damaged_raft_log_is_salvaged_without_loss() {
    let store = Store::create(1);
    store.check();
    for number in 0..OBJECTS {
        damage(&store.meta(0), "sst", number, 255);
    }
    store.assert_start_names(&store.meta(0).join("db"));
    store.salvage(&[], 0);
    store.check();
}

#[test]
fn salvage_loses_changes_only_if_that_is_accepted() {
    let store = Store::create(1);
    let file = damage(&store.meta(0), "log", 10, 3);
    let damaged = fs::read(&file).unwrap();
    store.assert_start_names(&file);
    assert!(store.salvage(&[], 1).stderr.contains("cannot be recovered"));
    assert!(fs::read(&file).unwrap() == damaged);
    store.salvage(&["--accept-loss"], 0);
    let server = Server::start(&store.options);
    let objects = InlineObjects::new(server.client());
    objects.check(0..10);
    assert_eq!(objects.get(10), 404);
    assert!(store.salvage(&[], 1).stderr.contains("in use"));
}

#[test]
fn single_copy_serves_intact_rows_and_gets_the_others_back_from_its_log() {
    let store = Store::create(1);
    store.check();
    damage(&store.meta(0), "blob", 0, 255);
    let server = Server::start(&store.options);
    let objects = InlineObjects::new(server.client());
    let refused = objects.send(Request::key("GET", BUCKET, "0"));
    assert_eq!(
        (refused.status, refused.header("x-cairn-reason")),
        (503, Some("metadata-damaged"))
    );
    let log = server.log();
    assert!(
        log.contains("metadata-damaged") && !log.contains("no-metadata-leader"),
        "{log}"
    );
    objects.check(1..OBJECTS);
    assert!(
        server
            .error_lines()
            .concat()
            .contains(store.meta(0).to_str().unwrap()),
        "{}",
        server.log()
    );
    assert!(server.terminate(TIMEOUT).success());
    store.salvage(&[], 0);
    store.check();

    // After the salvage, the Raft log no longer contains the objects, so a second salvage cannot restore this
    // one.
    damage(&store.meta(0), "blob", 0, 255);
    assert!(store.salvage(&[], 0).stdout.contains("Still damaged"));
    let server = Server::start(&store.options);
    InlineObjects::new(server.client()).check(1..OBJECTS);
}

#[test]
fn one_copy_can_replace_a_damaged_majority() {
    let store = Store::create(3);
    store.check();
    for at in [1, 2] {
        flip(&store.meta(at).join("NODE"), 18, 1);
    }
    store.assert_start_names(&store.meta(1));
    assert!(store.salvage(&[], 1).stderr.contains("--only-copy"));
    store.salvage(&["--only-copy"], 0);
    store.check();
    store.check();
}
