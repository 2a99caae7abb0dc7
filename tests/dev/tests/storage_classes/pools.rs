//! Pools on classes of disks. `STANDARD` has the profile 1+1, and `GLACIER_IR` has 2+1 on disks of class `hdd`.

use std::ops::Range;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use serde_json::Value;

use super::{
    CLASS, TIMEOUT, admin, all_have_class, eventually, object, put_parts, start_with_bucket,
    succeed, transition, transition_all, with_short_days,
};
use crate::fixture::{BUCKET, MIB};

const MAP_CLASS: &str = "storage-class set GLACIER_IR --profile 2+1 --disk-class hdd --yes";

#[test]
fn writes_and_transitions_put_shards_on_the_disks_of_the_class_while_reads_go_on() {
    let scratch = Scratch::new("class-transition");
    let server = &start_with_bucket(&options(&scratch, 2..5));
    admin(server, MAP_CLASS);
    put(server, "direct", "GLACIER_IR");
    eventually(server, || stored_mib(server) == [0, 3]);
    let whole = put(server, "whole", "STANDARD");
    let parts = Pattern::of("parts", 0, 12 * MIB);
    put_parts(server, "parts", "STANDARD", parts.parts(5 * MIB));
    succeed(server, object("PUT", "inline").body("small"));
    eventually(server, || stored_mib(server) == [28, 3]);
    let address = server.options().s3;
    let mut download = Connection::connect(address);
    download.send(
        &object("GET", "parts")
            .signed(&server.signer(), &address.to_string())
            .head(),
    );
    let head = download.read_head().unwrap();

    transition_all(server, "GLACIER_IR");
    eventually(server, || {
        check(server, "whole", &whole);
        all_have_class(server, "GLACIER_IR") && stored_mib(server) == [0, 24]
    });
    assert!(download.read_rest("GET", head).unwrap().body == parts.bytes());
    check(server, "parts", &parts);
    assert_eq!(
        server.scrape().count("cairn_transitioned_bytes_total", &[]),
        14 * MIB
    );
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

#[test]
fn transition_gives_each_sharer_its_own_blob_and_frees_the_shared_one() {
    let scratch = Scratch::new("class-shared");
    let server = &start_with_bucket(&options(&scratch, 2..5));
    admin(server, MAP_CLASS);
    let body = put(server, "source", "STANDARD");
    succeed(
        server,
        object("PUT", "copy").header("x-amz-copy-source", format!("{BUCKET}/source")),
    );
    eventually(server, || stored_mib(server) == [4, 0]);

    transition_all(server, "GLACIER_IR");
    eventually(server, || {
        all_have_class(server, "GLACIER_IR") && stored_mib(server) == [0, 6]
    });
    check(server, "source", &body);
    check(server, "copy", &body);
}

#[test]
fn conversion_separates_sharers_of_different_classes() {
    let scratch = Scratch::new("class-mixed");
    let server = &start_with_bucket(&options(&scratch, 2..5));
    let body = put(server, "hot", "STANDARD");
    let keys = ["cold/a", "cold/b"];
    for key in keys {
        succeed(
            server,
            object("PUT", key).header("x-amz-copy-source", format!("{BUCKET}/hot")),
        );
    }
    // Without a pool for the class, the transition moves no bytes.
    transition(server, "<Prefix>cold/</Prefix>", "GLACIER_IR");
    for key in keys {
        eventually(server, || {
            succeed(server, object("HEAD", key)).header(CLASS) == Some("GLACIER_IR")
        });
    }
    eventually(server, || stored_mib(server) == [4, 0]);

    admin(server, MAP_CLASS);
    admin(server, "convert --all --wait");
    eventually(server, || stored_mib(server) == [4, 3]);
    check(server, "hot", &body);
    succeed(server, object("DELETE", "hot"));
    eventually(server, || stored_mib(server) == [0, 3]);
    for key in keys {
        check(server, key, &body);
    }
}

#[test]
fn conversion_follows_the_mapping_and_the_emptied_disks_can_be_drained() {
    let scratch = Scratch::new("class-convert");
    let server = &start_with_bucket(&options(&scratch, 2..5));
    put(server, "hot", "STANDARD");
    let cold = put(server, "cold", "GLACIER_IR");
    let listed = disks(server);
    let hdd = listed.iter().find(|disk| disk["class"] == "hdd").unwrap();
    let hdd = hdd["disk"].as_str().unwrap();

    admin(server, MAP_CLASS);
    assert!(admin(server, "convert --all --wait").contains("2.0 MiB in 1 object or part"));
    eventually(server, || stored_mib(server) == [4, 3]);
    let refused = server.admin(&["disk", "drain", hdd]).stderr;
    assert!(refused.contains("3 usable disks of class hdd"), "{refused}");

    admin(server, "storage-class unset GLACIER_IR");
    admin(server, "convert --all --wait");
    eventually(server, || stored_mib(server) == [8, 0]);
    admin(server, &format!("disk drain {hdd} --wait --yes"));
    check(server, "cold", &cold);
}

#[test]
fn shards_leave_a_disk_whose_class_has_changed() {
    let scratch = Scratch::new("class-change");
    let server = start_with_bucket(&options(&scratch, 2..5));
    admin(&server, MAP_CLASS);
    let hot = put(&server, "hot", "STANDARD");
    let cold = put(&server, "cold", "GLACIER_IR");
    server.terminate(TIMEOUT);

    // The second and the last disk swap their classes.
    let server = &Server::start(&options(&scratch, 1..4));
    eventually(server, || {
        check(server, "hot", &hot);
        check(server, "cold", &cold);
        let is_moved = server.log().contains("opened a move");
        is_moved && stored_mib(server) == [4, 3]
    });
}

#[test]
fn impossible_mappings_are_refused_with_the_reason() {
    let scratch = Scratch::new("class-refusals");
    let server = &Server::start(&options(&scratch, 2..5));
    let before = admin(server, "storage-class list");
    for (arguments, reason) in [
        (
            "GLACIER --profile 2+2 --disk-class hdd",
            "needs 4 disks, only 3 are available of class hdd",
        ),
        (
            "GLACIER --profile 1+0 --disk-class tape",
            "only 0 are available of class tape",
        ),
        (
            "GLACIER --profile 2+1",
            "only 2 are available of class default",
        ),
        ("STANDARD --profile 1+1", "STANDARD cannot be mapped"),
    ] {
        let command = format!("storage-class set {arguments} --yes");
        let ran = server.admin(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(ran.status.code(), Some(1), "{arguments}");
        assert!(ran.stderr.contains(reason), "{}", ran.stderr);
    }
    assert_eq!(admin(server, "storage-class list"), before);
}

/// Returns the options for five disks, of which those in `hdds` have the class `hdd`.
fn options(scratch: &Scratch, hdds: Range<usize>) -> Options {
    let disks = scratch.disks(5);
    let classes: Vec<_> = disks[hdds]
        .iter()
        .map(|disk| format!("{}=hdd", disk.display()))
        .collect();
    with_short_days(Options::new(scratch, disks))
        .env("CAIRN_STORAGE_DISK_CLASSES", &classes.join(","))
}

/// Stores an object of 2 MiB.
fn put(server: &Server, key: &str, class: &str) -> Pattern {
    let content = Pattern::of(key, 0, 2 * MIB);
    succeed(
        server,
        object("PUT", key)
            .header(CLASS, class)
            .body(content.bytes()),
    );
    content
}

fn check(server: &Server, key: &str, content: &Pattern) {
    assert!(
        succeed(server, object("GET", key)).body == content.bytes(),
        "{key}"
    );
}

fn disks(server: &Server) -> Vec<Value> {
    let status: Value = serde_json::from_str(&server.admin_status()).unwrap();
    status["disks"].as_array().unwrap().clone()
}

/// Returns the whole MiB of shards on the disks of the default class, and on those of class `hdd`.
fn stored_mib(server: &Server) -> [u64; 2] {
    let mut bytes = [0; 2];
    for disk in disks(server) {
        bytes[usize::from(disk["class"] == "hdd")] += disk["live_bytes"].as_u64().unwrap();
    }
    bytes.map(|bytes| bytes / MIB)
}
