//! A drill reads any point back, names what is lost, and changes nothing.

use std::fs;
use std::path::{Path, PathBuf};

use cairn_dev_tests::inline::flip;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use serde_json::Value;

use super::claims::newest_large_pack;
use super::partial::{FORMS, SHAPES, write_object};
use super::{files, with_backup};
use crate::census::run;
use crate::fixture::BUCKET;
use crate::serve::{start_with_objects, wait_for_status};
use crate::shared_data::write_shared;

#[test]
fn drill_reads_all_kinds_of_objects_or_a_share_and_leaves_no_trace() {
    let (scratch, options) = with_backup(1);
    let options = options.env("CAIRN_BACKUP_VERIFY_PERIOD", "0");
    let server = Server::start(&options.clone().env("CAIRN_ENCRYPTION_ENABLED", "false"));
    run(&server, "bucket create old --versioning", 0);
    for key in FORMS
        .map(|form| SHAPES.map(|shape| format!("{form}/{shape}")))
        .as_flattened()
    {
        write_object(&server.root(), key);
    }
    let deletion = Request::key("DELETE", "old", "plain/blob");
    server.root().send(deletion).ok();
    let point = run(&server, "backup now --wait", 0)["restorable_ms"].clone();
    write_shared(&server);
    run(&server, "backup now --wait", 0);
    let place = scratch.path().join("backup");
    let before = contents(&place);

    let whole = run(&server, &format!("backup drill {point}"), 0);
    let share = run(&server, &format!("backup drill {point} --percent 25"), 0);
    let newest = run(&server, "backup drill", 0);

    let counts = |report: &Value| ["versions", "read"].map(|name| report[name].as_u64().unwrap());
    assert_eq!([counts(&whole), counts(&share)], [[16, 16], [16, 4]]);
    assert_eq!(whole["undecrypted"], 4, "{whole}");
    assert!(
        counts(&newest)[1] > 16 && newest["read"] == newest["versions"],
        "{newest}"
    );
    assert!(contents(&place) == before);
    let left = files(&options.disks[0]);
    assert!(
        !left
            .iter()
            .any(|file| file.to_string_lossy().contains("backup-drill"))
    );
    assert_eq!(
        server.admin(&["backup", "drill", "7"]).status.code(),
        Some(1)
    );
}

#[test]
fn damage_that_only_an_older_point_has_is_found_by_a_drill_and_by_the_checks() {
    for verify_period in ["0", "1s"] {
        let (scratch, options) = with_backup(1);
        let options = options.env("CAIRN_BACKUP_VERIFY_PERIOD", verify_period);
        let server = start_with_objects(&options);
        let point = run(&server, "backup now --wait", 0)["restorable_ms"].clone();
        let pack = newest_large_pack(&scratch.path().join("backup"));
        let deletion = Request::key("DELETE", BUCKET, "first-100000");
        server.root().send(deletion).ok();
        run(&server, "backup now --wait", 0);

        flip(&pack, 5_000, 1);
        if verify_period == "0" {
            let report = run(&server, &format!("backup drill {point}"), 2);
            assert_eq!(report["unreadable"], 1, "{report}");
            assert_eq!(report["failures"][0]["key"], "first-100000");
        }

        let status = wait_for_status(&server, |status| {
            status["findings"].to_string().contains("backup-damaged")
        });
        let damaged = status["full_backup"]["read_back"]["damaged_points"].clone();
        assert!(damaged.as_array().unwrap().contains(&point), "{damaged}");
        let points = run(&server, "backup list", 0)["points"].take();
        assert!(
            points[0]["defects"][0].is_null() && points[1]["defects"][0].is_string(),
            "{points}"
        );
        run(&server, "backup", 0);
        run(&server, "backup drill", 0);
    }
}

/// Returns the files of a place with their bytes, except for the mark, which is replaced from time to time.
fn contents(place: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut all = files(place);
    all.retain(|file| !file.ends_with("mark"));
    all.sort();
    let read = |file: PathBuf| (file.clone(), fs::read(file).unwrap());
    all.into_iter().map(read).collect()
}
