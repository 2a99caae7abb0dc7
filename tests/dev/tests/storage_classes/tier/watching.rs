//! Findings about a cold tier, its comparison with the metadata, and the copies that a backup needs.

use std::fs;
use std::process::Command;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server, binary};
use cairn_dev_tests::tool;

use super::{LONG, Pair, await_restore, is_archived, problems, put_cold, restore};
use crate::census::{numbers, run};
use crate::fixture::{BUCKET, KIB, MIB};
use crate::storage_classes::{TIMEOUT, eventually, object, put_parts, succeed};

#[test]
fn failing_tier_is_a_problem_until_it_is_back() {
    let mut pair = Pair::start("tier-failing");
    let server = &pair.server;
    put_cold(server, "old", KIB);
    eventually(server, || is_archived(server, "old"));
    assert_eq!(run(server, "fsck", 0)["tiers"][0]["versions"], 1);
    let tier_options = pair.tier.options().clone();

    pair.tier.kill();
    put_cold(server, "new", KIB);

    eventually(server, || problems(server) == ["tier-failing"]);
    let report = run(server, "fsck", 2);
    assert!(report["tiers"][0]["error"].is_string(), "{report}");
    assert_eq!(numbers(&report), [2, 0, 0], "a failure is no loss");

    pair.tier = Server::start(&tier_options);
    eventually(server, || {
        problems(server).is_empty() && is_archived(server, "new")
    });
    assert_eq!(run(server, "fsck", 0)["tiers"][0]["versions"], 2);
}

#[test]
fn fsck_and_the_scrub_find_lost_copies_which_end_when_they_are_put_back_or_deleted() {
    let pair = Pair::start("tier-losses");
    let server = &pair.server;
    let [missing, short, _] = ["missing", "short", "whole"].map(|key| archive(&pair, key));
    let content = succeed(&pair.tier, object("GET", &short)).body;

    succeed(&pair.tier, object("DELETE", &missing));
    let scrub = run(server, "scrub start --wait", 2);
    assert_eq!(scrub["tiers"][0]["lost"]["versions"], 1, "{scrub}");
    succeed(
        &pair.tier,
        object("PUT", &short).body(content[1..].to_vec()),
    );
    let report = run(server, "fsck", 2);

    assert_eq!(numbers(&report), [3, 2, 2], "{report}");
    for (index, key) in ["missing", "short"].into_iter().enumerate() {
        let row = &report["affected"][index];
        assert!(row["key"] == key && row["tier"] == "cold", "{report}");
        assert_eq!(row["is_readable"], false);
    }
    eventually(server, || problems(server) == ["unreadable-versions"]);
    assert_eq!(numbers(&run(server, "census", 2)), [3, 2, 2]);

    succeed(&pair.tier, object("PUT", &short).body(content));
    assert_eq!(numbers(&run(server, "fsck", 2)), [3, 1, 1]);
    succeed(server, object("DELETE", "missing"));
    eventually(server, || problems(server).is_empty());
}

#[test]
fn copy_that_was_given_up_and_put_back_is_watched_again() {
    let pair = Pair::start("tier-given-up");
    let server = &pair.server;
    let copy = archive(&pair, "one");
    let content = succeed(&pair.tier, object("GET", &copy)).body;
    succeed(&pair.tier, object("DELETE", &copy));
    run(server, "fsck --give-up --yes", 0);
    assert_eq!(run(server, "fsck", 0)["tiers"][0]["given_up_versions"], 1);

    succeed(&pair.tier, object("PUT", &copy).body(content));
    run(server, "fsck", 0);
    succeed(&pair.tier, object("DELETE", &copy));

    assert_eq!(run(server, "fsck", 2)["tiers"][0]["lost"]["versions"], 1);
}

#[test]
fn copies_stay_for_the_points_that_need_them_and_each_restore_looks_for_them() {
    let mut pair = Pair::start_with("tier-points", with_backup);
    let server = &pair.server;
    let whole = put_cold(server, "whole", 100 * KIB);
    let parts = Pattern::of("parts", 0, 5 * MIB + 100);
    put_parts(server, "parts", "GLACIER", parts.parts(5 * MIB));
    let are_archived = || is_archived(server, "whole") && is_archived(server, "parts");
    eventually(server, are_archived);
    run(server, "backup now --wait", 0);
    let needed = pair.copies();

    archive(&pair, "in no point");
    for key in ["whole", "parts", "in no point"] {
        succeed(server, object("DELETE", key));
    }
    eventually(server, || pair.copies() == needed);
    assert_eq!(run(server, "fsck", 0)["tiers"][0]["unreferenced_copies"], 2);

    let (output, copy) = restore_everything(server, 0);
    assert_copy_can_leave_the_tier(server, &copy);
    assert!(output.contains("has the 2 archived versions"), "{output}");
    run(server, &format!("backup restore {BUCKET}"), 0);
    eventually(server, are_archived);
    for (key, content) in [("whole", whole), ("parts", parts.bytes())] {
        assert_eq!(restore(server, key, LONG), 202);
        await_restore(server, key, &content);
    }

    succeed(&pair.tier, object("DELETE", &needed[0]));
    let (output, _) = restore_everything(server, 1);
    assert!(output.contains("has lost 1 of 2 archived"), "{output}");

    for _ in 0..3 {
        run(server, "backup now --wait", 0);
    }
    eventually(server, || !pair.copies().contains(&needed[1]));
    assert_eq!(pair.copies().len(), 2);

    let mut options = server.options().clone();
    options
        .environment
        .retain(|(name, _)| name != "CAIRN_BACKUP_DESTINATION");
    pair.server.kill();
    pair.server = Server::start(&options);
    assert_copies_outlast_the_destination(&pair);
}

/// Deletes the two archived objects of a server that has started without its destination.
fn assert_copies_outlast_the_destination(pair: &Pair) {
    let server = &pair.server;
    let is_lost = || server.admin_status().contains("backup-misconfigured");
    eventually(server, is_lost);
    for key in ["whole", "parts"] {
        succeed(server, object("DELETE", key));
    }
    run(server, "config unset backup.destination --yes", 0);
    assert!(!is_lost());
    let status = || server.admin(&["status"]).stdout;
    eventually(server, || status().contains("backup forget --place"));
    assert_eq!(run(server, "fsck", 0)["tiers"][0]["unreferenced_copies"], 2);
    assert_eq!(pair.copies().len(), 2);

    let place = run(server, "backup", 0)["former_places"][0]["location"].take();
    let forget = [
        "backup",
        "forget",
        "--place",
        place.as_str().unwrap(),
        "--yes",
    ];
    assert!(server.admin(&forget).status.success());
    eventually(server, || pair.copies().is_empty());
}

/// Stores an object, waits until it is archived, and returns the key of its copy.
fn archive(pair: &Pair, key: &str) -> String {
    let before = pair.copies();
    put_cold(&pair.server, key, 20 * KIB);
    eventually(&pair.server, || is_archived(&pair.server, key));
    let mut copies = pair.copies().into_iter();
    copies.find(|copy| !before.contains(copy)).unwrap()
}

/// Adds a backup whose points expire as soon as they may.
fn with_backup(scratch: &Scratch, options: Options) -> Options {
    let [place, key] =
        ["backup", "key"].map(|name| scratch.path().join(name).display().to_string());
    fs::create_dir(&place).unwrap();
    let options = Options {
        subcommand: "serve",
        ..options
    };
    options
        .env("CAIRN_BACKUP_DESTINATION", &place)
        .env("CAIRN_BACKUP_RETENTION", "1ms")
        .env("CAIRN_CLUSTER_MASTER_KEY_FILE", &key)
}

/// Restores the newest point into a new directory, and returns the output with that. Only the point has the tier's settings.
#[track_caller]
fn restore_everything(server: &Server, exit_code: i32) -> (String, Scratch) {
    let scratch = Scratch::new("tier-restored");
    let mut environment = server.options().environment.clone();
    environment.retain(|(name, _)| !name.starts_with("CAIRN_TIERS"));
    let configure = |command: &mut Command| {
        command.arg("restore").args(scratch.disks(1));
        command.envs(environment.clone());
    };
    let ran = tool::run(&binary().unwrap(), configure, TIMEOUT);
    let output = ran.stderr + &ran.stdout;
    assert_eq!(ran.status.code(), Some(exit_code), "{output}");
    (output, scratch)
}

/// Starts a restored copy beside its original, and gives it an empty place for the tier.
fn assert_copy_can_leave_the_tier(original: &Server, scratch: &Scratch) {
    let mut environment = original.options().environment.clone();
    environment.retain(|(name, _)| !name.starts_with("CAIRN_TIERS"));
    let copy = Server::start(&Options {
        subcommand: "serve",
        environment,
        ..Options::new(scratch, scratch.disks(1))
    });
    run(&copy, "storage-class unset GLACIER", 0);
    let planned = copy.admin(&["promote", "--dry-run"]).stdout;
    assert!(
        planned.contains("uses the tier cold becomes quiet"),
        "{planned}"
    );

    let url = format!("tiers.cold.url=s3://{BUCKET}/own");
    let refusal = copy.admin(&["config", "set", &url]).stderr;
    assert!(refusal.contains("keeps them for the original"), "{refusal}");
    run(&copy, &format!("config set {url} --yes"), 0);
    let planned = run(&copy, "promote --dry-run", 0);
    assert_eq!(planned["is_backup_separate"], false, "{planned}");
}
