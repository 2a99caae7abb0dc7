//! Lost and damaged disks. If the redundancy is sufficient, all data is read correctly. Otherwise, reads may
//! fail, but never return wrong bytes. The scrub finds damage, and repair heals it.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::inline::flip;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::wait::until;

use crate::fixture::{
    BUCKET, KIB, MIB, TestObject, check_all, in_batches, runtime, six_disks,
    six_disks_without_narrow_blobs, test_objects, write_all,
};

/// Log line after lost metadata replicas have been replaced.
const REPLACED: &str = "changed the voters of the metadata";
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);
const HEAL_TIMEOUT: Duration = Duration::from_mins(1);
/// Maximum length of an inline object.
const INLINE_BYTES: u64 = 16 * KIB;
/// Minimum size of a segment file. Smaller files are labels or locks.
const SEGMENT_MIN_BYTES: u64 = 64 * KIB;

#[test]
fn all_objects_are_readable_with_two_of_six_directories_lost() {
    // The first five directories also hold the metadata.
    for lost in [[4, 5], [0, 1], [2, 3]] {
        let (_scratch, options) = six_disks("lost");
        let runtime = runtime();
        let test_objects = test_objects();
        let server = Server::start(&options);
        runtime.block_on(write_all(&server.client(), &test_objects));
        admin(&server, &["repair", "pause"], 0);
        assert!(server.terminate(EXIT_TIMEOUT).success());
        for at in lost {
            fs::remove_dir_all(&options.disks[at]).unwrap();
        }
        let server = Server::start(&options);
        runtime.block_on(check_all(&server.client(), &test_objects));
        let degraded = server
            .scrape()
            .sum("cairn_engine_degraded_reads_total", &[]);
        assert!(degraded > 0.0, "no read was degraded");
        // The server accepts writes too.
        let put = server.client();
        let put = runtime.block_on(put.put(BUCKET, "new", vec![1; 300_000].into()));
        assert_eq!(put.unwrap().status, 200);
    }
}

#[test]
fn all_objects_are_readable_with_two_of_six_directories_damaged() {
    let mut rng = Rng::from_environment("damage at rest");
    let (_scratch, options) = six_disks("damaged");
    let runtime = runtime();
    let test_objects = test_objects();
    let server = Server::start(&options);
    runtime.block_on(write_all(&server.client(), &test_objects));
    assert!(server.terminate(EXIT_TIMEOUT).success());
    let flipped = flip_bits(&options.disks[2..4], 8 * KIB, &mut rng);
    assert!(flipped > 1_000, "only {flipped} bytes were damaged");
    let server = Server::start(&options);
    runtime.block_on(check_all(&server.client(), &test_objects));
    let found = server.scrape().sum("cairn_disk_damaged_cells_total", &[]);
    assert!(found > 0.0, "no damaged cell was read");
    // Read again, in case the first read triggered a repair.
    runtime.block_on(check_all(&server.client(), &test_objects));
}

#[test]
fn two_damaged_metadata_replicas_of_five_are_replaced() {
    let (_scratch, options) = six_disks("damaged-metadata");
    let runtime = runtime();
    let test_objects = test_objects();
    let mut server = Server::start(&options);
    runtime.block_on(write_all(&server.client(), &test_objects));
    // Two rounds: the second one needs the replicas that the first one created.
    for (times, damaged) in [(1, [0, 1]), (2, [2, 3])] {
        assert!(server.terminate(EXIT_TIMEOUT).success());
        for at in damaged {
            overwrite_metadata(&options.disks[at].join("meta/db"));
        }
        server = Server::start(&options);
        runtime.block_on(check_all(&server.client(), &test_objects));
        let is_replaced = || server.log().matches(REPLACED).count() == times;
        assert!(until(HEAL_TIMEOUT, is_replaced), "{}", server.log());
        for at in damaged {
            assert!(options.disks[at].join("meta.damaged-1").exists());
        }
    }
}

/// Overwrites the middle of every file of a database.
fn overwrite_metadata(database: &Path) {
    for entry in fs::read_dir(database).unwrap() {
        let path = entry.unwrap().path();
        let len = path.metadata().unwrap().len();
        if len > 0 {
            let file = OpenOptions::new().write(true).open(&path).unwrap();
            let noise = vec![0xa5; usize::try_from(len.div_ceil(2)).unwrap()];
            file.write_all_at(&noise, len / 4).unwrap();
        }
    }
}

#[test]
fn running_server_never_returns_damaged_data() {
    let mut rng = Rng::from_environment("damage while running");
    let (_scratch, options) = six_disks("damaged-live");
    let runtime = runtime();
    let test_objects = test_objects();
    let server = Server::start(&options);
    runtime.block_on(write_all(&server.client(), &test_objects));
    for pair in [[3, 4], [3, 4]] {
        let disks = pair.map(|at: usize| options.disks[at].clone());
        let client = server.client();
        // Reads run while the bytes on disk change.
        let reading = runtime.spawn({
            let test_objects = test_objects.clone();
            async move { check_all(&client, &test_objects).await }
        });
        let flipped = flip_bits(&disks, 8 * KIB, &mut rng);
        assert!(flipped > 1_000, "only {flipped} bytes were damaged");
        runtime.block_on(reading).unwrap();
        runtime.block_on(check_all(&server.client(), &test_objects));
    }
    assert_healthy(&server);
}

#[test]
fn damaged_data_header_and_hashes_each_cost_one_shard() {
    let (_scratch, options) = six_disks_without_narrow_blobs("damaged-records");
    let runtime = runtime();
    let server = Server::start(&options);
    let mut objects = test_objects();
    objects.retain(|object| object.pattern.len_bytes() == 100 * KIB);
    runtime.block_on(write_all(&server.client(), &objects));
    admin(&server, &["repair", "pause"], 0);

    // A record has a header of 64 bytes, then 16 bytes of hash for each frame, then the data.
    for (disk, offset) in [(0, 1_000), (1, 24)] {
        assert_eq!(
            flip_in_records(&options.disks[disk], None, offset),
            objects.len()
        );
        runtime.block_on(check_all(&server.client(), &objects));
    }
    let is_reported = || {
        let status = server.admin(&["status"]);
        status.status.code() == Some(2)
            && status.stdout.matches("damaged or lost cell").count() == 2
    };
    assert!(
        until(HEAL_TIMEOUT, is_reported),
        "{}",
        server.admin_status()
    );

    flip_in_records(&options.disks[2], None, 64);
    let get = runtime.block_on(server.client().get(BUCKET, &objects[0].key));
    let get = get.unwrap();
    assert_eq!(
        (get.status, get.header("x-cairn-reason")),
        (503, Some("too-few-shards"))
    );
}

#[test]
fn scrub_finds_damage_that_no_read_touches_and_repair_heals_it() {
    let (_scratch, options) = six_disks_without_narrow_blobs("scrubbed");
    let runtime = runtime();
    let server = Server::start(&options);
    let mut objects = test_objects();
    objects.retain(|object| object.pattern.len_bytes() == MIB);
    runtime.block_on(write_all(&server.client(), &objects));
    let count = objects.len() as u64;
    let flip_in_shard = |shard, offset| {
        for disk in &options.disks {
            flip_in_records(disk, Some(shard), offset);
        }
    };
    // The repair of one shard may read the other damaged one before the scrub does, so any finder counts.
    let found = |server: &Server, cause| {
        let labels = [("cause", cause)];
        server
            .scrape()
            .count("cairn_disk_damage_found_total", &labels)
    };
    let await_healed = |server: &Server| {
        let is_healed = || server.admin(&["scrub"]).status.success();
        assert!(until(HEAL_TIMEOUT, is_healed), "{}", server.admin_status());
    };
    assert_eq!(
        server
            .scrape()
            .count("cairn_disk_scrubbed_bytes_total", &[]),
        0
    );
    admin(&server, &["scrub", "start", "--wait"], 0);

    // The last frame of a data cell, and the first of a parity cell.
    flip_in_shard(0, 256 * KIB);
    flip_in_shard(5, 1_000);
    admin(&server, &["scrub", "start", "--wait"], 2);
    assert_eq!(found(&server, "data"), 2 * count);
    await_healed(&server);

    // A frame hash and a header, found by the periodic scrub.
    flip_in_shard(1, 64);
    flip_in_shard(4, 24);
    admin(&server, &["scrub", "period", "0"], 1);
    admin(&server, &["scrub", "period", "1s"], 0);
    assert!(until(HEAL_TIMEOUT, || found(&server, "header") == 2 * count));
    await_healed(&server);
    admin(&server, &["scrub", "period", "default"], 0);

    assert!(server.terminate(EXIT_TIMEOUT).success());
    for segment in segments(&options.disks[5].join("disk/segments"), SEGMENT_MIN_BYTES) {
        fs::remove_file(segment).unwrap();
    }
    let server = Server::start(&options);
    // Lost files need no scrub: the start finds them.
    assert!(until(HEAL_TIMEOUT, || found(&server, "missing") == count));
    await_healed(&server);

    admin(&server, &["scrub", "start", "--wait"], 0);
    runtime.block_on(check_all(&server.client(), &objects));
    assert_eq!(
        server.scrape().count("cairn_disk_damaged_cells_total", &[]),
        0
    );
    assert_healthy(&server);
}

/// Runs `cairn admin`, and checks its exit code.
#[track_caller]
fn admin(server: &Server, arguments: &[&str], code: i32) {
    let output = server.admin(arguments);
    let stdout = &output.stdout;
    let stderr = &output.stderr;
    assert_eq!(output.status.code(), Some(code), "{stdout}{stderr}");
}

/// Flips a bit at this offset of each cell on a disk, or of each with this shard index. Returns their number.
pub(crate) fn flip_in_records(disk: &Path, shard: Option<u8>, offset: u64) -> usize {
    let mut count = 0;
    for segment in segments(&disk.join("disk/segments"), 0) {
        let bytes = fs::read(&segment).unwrap();
        for (start, block) in (0..).step_by(64).zip(bytes.chunks(64)) {
            // Bytes 5 and 6 of a header are the kind of the record and the shard index.
            let is_cell = block.starts_with(b"CRec") && matches!(block[5], 1 | 2);
            if is_cell && shard.is_none_or(|shard| block[6] == shard) {
                flip(&segment, start + offset, 1);
                count += 1;
            }
        }
    }
    count
}

/// Asserts that the server is ready and has not panicked.
#[track_caller]
fn assert_healthy(server: &Server) {
    assert!(server.is_ready());
    let log = server.log();
    let panics: Vec<&str> = log
        .lines()
        .filter(|line| line.contains("panicked"))
        .collect();
    assert_eq!(panics, Vec::<&str>::new());
}

#[test]
fn damage_in_all_directories_causes_errors_but_no_wrong_bytes() {
    let mut rng = Rng::from_environment("damage everywhere");
    let (_scratch, options) = six_disks("damaged-all");
    let runtime = runtime();
    let test_objects = test_objects();
    let server = Server::start(&options);
    runtime.block_on(write_all(&server.client(), &test_objects));
    assert!(server.terminate(EXIT_TIMEOUT).success());
    let flipped = flip_bits(&options.disks, 256 * KIB, &mut rng);
    assert!(flipped > 300, "only {flipped} bytes were damaged");
    let server = Server::start(&options);
    let client = server.client();
    runtime.block_on(assert_exact_or_failed(&client, &test_objects));
    assert_healthy(&server);
}

#[test]
fn no_object_is_reported_missing_with_three_of_six_directories_lost() {
    let (_scratch, options) = six_disks("too-many-lost");
    let runtime = runtime();
    let test_objects = test_objects();
    let server = Server::start(&options);
    runtime.block_on(write_all(&server.client(), &test_objects));
    assert!(server.terminate(EXIT_TIMEOUT).success());
    for disk in &options.disks[3..6] {
        fs::remove_dir_all(disk).unwrap();
    }
    let server = Server::start(&options);
    let client = server.client();
    runtime.block_on(assert_exact_or_failed(&client, &test_objects));
    let mut keys: Vec<String> = test_objects.iter().map(|one| one.key.clone()).collect();
    keys.sort();
    let listed = runtime.block_on(client.list_keys(BUCKET));
    assert_eq!(listed, Some(keys));
    assert_healthy(&server);
}

/// Reads every object. Each read must return the exact bytes or an error. Inline objects must be readable,
/// because they are not stored in segments.
async fn assert_exact_or_failed(client: &S3Client, test_objects: &[TestObject]) {
    // A read waits for missing shards before it fails, so many run at once.
    in_batches(test_objects, 32, |object| {
        let client = client.clone();
        async move {
            let key = &object.key;
            let is_inline = object.pattern.len_bytes() <= INLINE_BYTES;
            // Clients detect a truncated body as an error.
            let response = match client.get(BUCKET, key).await {
                Ok(response) => response,
                Err(error) if is_inline => panic!("{key}: {error}"),
                Err(_) => return,
            };
            match response.status {
                200 => {
                    assert_eq!(
                        response.body.len() as u64,
                        object.pattern.len_bytes(),
                        "{key}"
                    );
                    assert_eq!(object.pattern.check(0, &response.body), Ok(()), "{key}");
                }
                500 | 503 if !is_inline => {}
                other => panic!("{key}: {other} {}", response.text()),
            }
        }
    })
    .await;
}

/// Flips one bit in every `stretch` bytes of each segment file under these directories. Returns the number of
/// flips.
pub(crate) fn flip_bits(disks: &[PathBuf], stretch: u64, rng: &mut Rng) -> u64 {
    let mut flipped = 0;
    for disk in disks {
        for segment in segments(disk, SEGMENT_MIN_BYTES) {
            let file = OpenOptions::new()
                .read(true)
                .write(true)
                .open(&segment)
                .unwrap();
            flipped += flip_bits_of_file(&file, stretch, rng);
        }
    }
    flipped
}

fn flip_bits_of_file(file: &File, stretch: u64, rng: &mut Rng) -> u64 {
    let len = file.metadata().unwrap().len();
    let mut flipped = 0;
    let mut start = 0;
    while start + stretch <= len {
        let offset = start + rng.below(stretch);
        let mut byte = [0];
        file.read_exact_at(&mut byte, offset).unwrap();
        // Zero bytes are skipped, because most of them are reserved space or holes rather than data.
        if byte[0] != 0 {
            byte[0] ^= 1 << rng.below(8);
            file.write_all_at(&byte, offset).unwrap();
            flipped += 1;
        }
        start += stretch;
    }
    flipped
}

/// Returns the segment files of a disk: all files of at least `min_bytes` except those of RocksDB.
pub(crate) fn segments(disk: &Path, min_bytes: u64) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut directories = vec![disk.to_path_buf()];
    while let Some(directory) = directories.pop() {
        let entries: Vec<PathBuf> = fs::read_dir(&directory)
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect();
        let is_rocksdb = entries.iter().any(|path| path.ends_with("CURRENT"));
        for path in entries {
            if path.is_dir() {
                directories.push(path);
            } else if !is_rocksdb && path.metadata().unwrap().len() >= min_bytes {
                found.push(path);
            }
        }
    }
    assert!(!found.is_empty(), "no segments under {}", disk.display());
    found
}

#[test]
fn flip_bits_changes_single_bytes_and_skips_zeros() {
    let scratch = cairn_dev_tests::scratch::Scratch::new("flip");
    let path = scratch.path().join("segment");
    let mut content = vec![7; usize::try_from(MIB).unwrap()];
    content.extend(vec![0; usize::try_from(MIB).unwrap()]);
    fs::write(&path, &content).unwrap();
    let mut rng = Rng::from_environment("flip");
    let flipped = flip_bits(&[scratch.path().to_path_buf()], 8 * KIB, &mut rng);
    assert_eq!(flipped, MIB / (8 * KIB));
    let damaged = fs::read(&path).unwrap();
    let different = content
        .iter()
        .zip(&damaged)
        .filter(|(left, right)| left != right);
    assert_eq!(different.count() as u64, flipped);
}
