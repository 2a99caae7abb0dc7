//! A quiet store holds back replication and the passes of imports, until it is promoted.

use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::server::{ACCESS_KEY, SECRET_KEY};
use cairn_dev_tests::wait;

use super::{Site, object};
use crate::fixture::BUCKET;

/// Time for which held work is watched. A store that is not quiet begins it within a second.
const WATCH_TIME: Duration = Duration::from_secs(3);

/// Starts a site from a copy of its directory, and its peer.
fn quiet_site_and_peer(label: &str) -> (Site, Site) {
    let peer = Site::alone(&format!("{label}-peer"));
    let mut site = Site::new(label);
    site.options.subcommand = "serve";
    let mut site = site.start(peer.options.s3);
    site.kill();
    let copy = site.scratch.path().join("copy");
    let copying = Command::new("cp")
        .arg("-aT")
        .args([&site.options.disks[0], &copy])
        .status();
    assert!(copying.unwrap().success());
    site.options.disks = vec![copy];
    site.restart();
    assert_eq!(site.admin("promote --dry-run")["was_quiet"], true);
    (site, peer)
}

#[test]
fn changes_are_replicated_only_after_the_promotion() {
    let (site, peer) = quiet_site_and_peer("quiet-source");
    site.replicate("");
    site.put("key", "content");

    let has_arrived = || !peer.listed(BUCKET, "Key").is_empty();
    assert!(!wait::until(WATCH_TIME, has_arrived));
    assert_eq!(site.status_of("key"), "PENDING");
    let resync = site.server().admin(&["replication", "resync", BUCKET]);
    assert!(resync.stderr.contains("cairn recover --real"), "{resync:?}");

    site.admin("promote");
    site.assert_in_sync();
    assert!(has_arrived());
}

#[test]
fn import_reads_through_but_makes_passes_only_after_the_promotion() {
    let (site, source) = quiet_site_and_peer("quiet-import");
    source.put("key", "content");
    site.start_import(&source, [ACCESS_KEY, SECRET_KEY]);

    let has_begun = || {
        let status = site.import("status");
        !status["current"].is_null() || !status["last"].is_null()
    };
    assert!(!wait::until(WATCH_TIME, has_begun));
    let warnings = site.admin("import status")["warnings"].to_string();
    assert!(warnings.contains("cairn recover --real"), "{warnings}");
    assert_eq!(site.ok(object("GET", "key")).text(), "content");

    site.admin("promote");
    let status = site.import("status --wait --timeout=1m");
    assert_eq!(status["last"]["listed"]["versions"], 1, "{status}");
}
