//! A small disk: small objects leave the metadata in time. On a full one, new data is refused, while reads, deletions
//! and restarts work.

use std::fs;
use std::os::unix::fs::symlink;
use std::time::Duration;

use cairn_dev_tests::inline::{BUCKET, InlineObjects};
use cairn_dev_tests::lifecycle::{EXPIRE_NOW, put_rules, rule};
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::small_disk::SmallDisk;
use cairn_dev_tests::wait::until;
use serde_json::Value;

use crate::accounts::admin;
use crate::accounts::limits::put_cors;
use crate::fixture::MIB;

/// Smallest size that the storage role accepts.
const DISK_BYTES: u64 = 256 * MIB;
const TIMEOUT: Duration = Duration::from_mins(1);
const INLINE_PERCENT: &str = "CAIRN_META_INLINE_PERCENT";

/// Creates options for a server on a disk that has `left_bytes` free. Small objects stay inline, so that they fill it.
fn small_server(left_bytes: u64) -> Option<(SmallDisk, Scratch, Options)> {
    let disk = SmallDisk::mount(DISK_BYTES)?;
    let scratch = Scratch::new("full");
    disk.fill(left_bytes);
    let mut options =
        Options::new(&scratch, vec![disk.mount_point().join("data")]).env(INLINE_PERCENT, "100");
    options.prefix = disk.prefix();
    Some((disk, scratch, options))
}

fn wait_until_full(server: &Server) {
    assert!(until(TIMEOUT, || server
        .scrape()
        .count("cairn_meta_disk_full", &[])
        == 1));
}

#[test]
fn small_objects_leave_a_crowded_metadata_disk_and_more_fit_than_it_could_hold() {
    let Some(disk) = SmallDisk::mount(20 * MIB) else {
        return;
    };
    // Only the metadata is on the small disk.
    let scratch = Scratch::new("crowded");
    let shards = scratch.path().join("shards");
    fs::create_dir(&shards).unwrap();
    fs::create_dir(disk.path().join("data")).unwrap();
    symlink(shards, disk.path().join("data/disk")).unwrap();
    let mut options = Options::new(&scratch, vec![disk.mount_point().join("data")]);
    options.prefix = disk.prefix();
    let server = Server::start(&options);
    let capacity = || {
        let output = server.admin(&["capacity", "--json"]);
        serde_json::from_str::<Value>(&output.stdout).unwrap()[0].take()
    };
    let shard_bytes = || capacity()["used_bytes"].as_u64().unwrap();

    let objects = InlineObjects::create(server.client(), 1);
    assert_eq!(shard_bytes(), 0, "{}", capacity());
    let mut count = 1;
    let is_crowded = until(TIMEOUT, || {
        (count..count + 10).for_each(|number| objects.put(number));
        count += 10;
        capacity()["metadata"]["is_crowded"] == true
    });
    assert!(is_crowded, "{}", capacity());
    let has_left = until(TIMEOUT, || {
        objects.put(count);
        shard_bytes() > 0
    });
    assert!(has_left, "{}", capacity());

    // Inline, these objects alone would exceed the disk without its reserve.
    let total = 1_100;
    let promised = capacity()["metadata"]["room_objects"].as_u64();
    assert!(promised >= Some(total.into()), "{}", capacity());
    let refused = (count..total).find(|number| !objects.try_put(*number));
    assert_eq!(refused, None, "{}", capacity());
    objects.check((0..total).step_by(50));
    let text = server.admin(&["capacity"]).stdout;
    assert!(
        text.contains("new small objects go to the storage disks"),
        "{text}"
    );

    // A copy of an inline object becomes a blob too.
    let before = shard_bytes();
    let copy =
        Request::key("PUT", BUCKET, "copy").header("x-amz-copy-source", format!("{BUCKET}/0"));
    assert_eq!(objects.send(copy).status, 200);
    let is_copied = until(TIMEOUT, || shard_bytes() >= before + 16 * 1024);
    assert!(is_copied, "{before} bytes before: {}", capacity());
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

#[test]
fn space_of_deleted_inline_objects_is_used_again_and_again() {
    let Some((_disk, _scratch, options)) = small_server(52 * MIB) else {
        return;
    };
    let server = Server::start(&options);
    let objects = InlineObjects::create(server.client(), 0);
    let count = objects.fill(0);
    assert!(count > 300, "only {count} objects fit");
    assert_eq!(objects.get(count), 404);
    server.kill();

    let server = Server::start(&options);
    let objects = InlineObjects::new(server.client());
    // Each round deletes every other object, so that no database file becomes entirely obsolete. In total,
    // the rounds write more than the disk can hold.
    for round in 0..4 {
        let numbers = (0..count).filter(|number| number % 2 == round % 2);
        objects.delete(numbers.clone());
        numbers
            .filter(|number| *number >= count / 4)
            .for_each(|number| objects.put(number));
    }
    objects.check(count / 4..count);
    assert_eq!(
        server.scrape().count("cairn_meta_disk_size_bytes", &[]),
        DISK_BYTES
    );
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

#[test]
fn server_restarts_on_a_disk_that_another_program_has_filled() {
    let Some((disk, _scratch, options)) = small_server(DISK_BYTES) else {
        return;
    };
    let server = Server::start(&options);
    InlineObjects::create(server.client(), 100);
    let ballast = disk.path().join("data/meta/BALLAST");
    assert!(until(TIMEOUT, || ballast
        .metadata()
        .is_ok_and(|file| file.len() > 7 * MIB)));
    server.kill();
    disk.fill(0);

    let server = Server::start(&options);
    let objects = InlineObjects::new(server.client());
    wait_until_full(&server);
    assert!(!objects.try_put(100));
    objects.check(0..100);
    objects.delete(0..50);
    disk.remove_filler();
    objects.put(100);
}

#[test]
fn shards_leave_room_for_the_metadata_and_deletions_make_room_for_shards() {
    let Some((_disk, _scratch, options)) = small_server(34 * MIB) else {
        return;
    };
    // Small objects would rather be blobs, and must still be stored once the shards have no room.
    let options = options.env(INLINE_PERCENT, "0");
    let server = Server::start(&options.env("CAIRN_STORAGE_READ_GRACE_MS", "500"));
    let objects = InlineObjects::create(server.client(), 0);
    let large = |method, number| Request::key(method, BUCKET, &format!("large-{number}"));
    let put = |number| objects.send(large("PUT", number).body(vec![1; 200_000]));
    let (count, refused) = (0..1_000)
        .map(|number| (number, put(number)))
        .find(|(_, response)| response.status != 200)
        .unwrap();
    assert_eq!(
        (refused.status, refused.header("x-cairn-effect")),
        (503, Some("none"))
    );
    assert!((0..20).all(|number| objects.try_put(number)));
    objects.check(0..20);

    for number in 0..count {
        assert!(objects.send(large("GET", number)).body == vec![1; 200_000]);
        assert_eq!(objects.send(large("DELETE", number)).status, 204);
    }
    assert!(until(TIMEOUT, || put(count).status == 200));
}

#[test]
fn delete_markers_cannot_use_up_the_reserve() {
    let Some((disk, _scratch, options)) = small_server(DISK_BYTES) else {
        return;
    };
    let server = Server::start(&options);
    let objects = InlineObjects::create(server.client(), 1);
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let enable = Request::new("PUT", format!("/{BUCKET}")).query("versioning", "");
    assert_eq!(objects.send(enable.body(enabled)).status, 200);
    disk.fill(14 * MIB);
    wait_until_full(&server);
    objects.delete([0]);

    disk.fill(6 * MIB);
    let delete = || Request::key("DELETE", BUCKET, "0");
    assert!(until(TIMEOUT, || objects.send(delete()).status == 503));
    assert_eq!(
        objects.send(delete().query("versionId", "null")).status,
        204
    );
}

#[test]
fn lifecycle_rule_expires_objects_on_a_full_disk() {
    let Some((disk, _scratch, options)) = small_server(DISK_BYTES) else {
        return;
    };
    let server = Server::start(&options.env("CAIRN_LIFECYCLE_DAY", "200ms"));
    let objects = InlineObjects::create(server.client(), 10);
    disk.fill(14 * MIB);
    wait_until_full(&server);
    assert!(!objects.try_put(10));

    let stored = objects.send(put_rules(BUCKET, &[rule("", EXPIRE_NOW)]));
    assert_eq!(stored.status, 200, "{}", stored.text());
    let is_empty = || (0..10).all(|number| objects.get(number) == 404);
    assert!(until(TIMEOUT, is_empty), "{}", server.log_tail());
}

#[test]
fn settings_cannot_use_up_the_reserve_and_revocations_are_never_refused() {
    let Some((disk, _scratch, options)) = small_server(DISK_BYTES) else {
        return;
    };
    let server = Server::start(&options);
    let root = server.root();
    root.send(Request::new("PUT", "/bucket")).ok();
    let users = ["ann", "bob", "eve", "joe"].map(|name| root.create_user(name));
    let grant = statement("Allow", "s3:ListBucket", "arn:aws:s3:::bucket");
    let grants = users
        .each_ref()
        .map(|user| format!("{grant},'Principal':{{'AWS':'{}'}}", user.arn()));
    root.put_bucket_policy("bucket", &document(&grants));
    let access = || {
        users
            .each_ref()
            .map(|user| user.send(Request::new("GET", "/bucket")).status)
    };
    assert_eq!(access(), [200; 4]);

    disk.fill(14 * MIB);
    wait_until_full(&server);
    assert_eq!(root.send(put_cors("bucket", 20_000)).status, 503);
    disk.fill(6 * MIB);
    assert!(until(TIMEOUT, || {
        let removed = root.send(Request::new("DELETE", "/bucket").query("cors", ""));
        assert_eq!(removed.status, 204);
        root.send(put_cors("bucket", 100)).status == 503
    }));
    root.put_bucket_policy("bucket", &document(&grants[..3]));
    admin(
        &server,
        &format!("access-key delete {}", users[0].signer.access_key),
    );
    admin(&server, "user set bob --suspended true");
    admin(&server, "user delete eve");
    assert_eq!(access(), [403; 4]);
}

#[test]
fn backup_leaves_the_last_space_of_a_shared_disk_to_objects() {
    let Some((disk, _scratch, options)) = small_server(48 * MIB) else {
        return;
    };
    let server = Server::start(&options);
    InlineObjects::create(server.client(), 200);
    assert!(!server.admin(&["backup", "now", "--wait"]).status.success());
    let pieces = fs::read_dir(disk.path().join("data/disk/meta-backup")).unwrap();
    let len: u64 = pieces
        .filter_map(|piece| Some(piece.ok()?.metadata().ok()?.len()))
        .sum();
    assert!(len < 2 * MIB, "{len}");
}
