//! Sites that are killed, away, or lose responses.

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::rng::Rng;
use serde_json::json;

use super::{
    DELETIONS, PEER, Site, configuration, object, rule, subresource, tagging, version, with_body,
};
use crate::fixture::{BUCKET, MIB};

#[test]
fn random_changes_on_both_sides_converge_despite_kills() {
    let mut rng = Rng::from_environment("replication");
    let mut sites: [Site; 2] = Site::pair("random").into();
    let back = "<SourceSelectionCriteria><ReplicaModifications><Status>Enabled</Status></ReplicaModifications></SourceSelectionCriteria>";
    for site in &sites {
        site.replicate(&format!("{DELETIONS}{back}"));
    }
    let mut alive: Vec<(&str, String)> = Vec::new();
    for round in 0..3 {
        for number in 0..50 {
            let (site, key) = (rng.choose(&sites), *rng.choose(&["a", "ab", "b", "c"]));
            match rng.below(if alive.is_empty() { 4 } else { 7 }) {
                0..3 => alive.push((key, site.put(key, &format!("{round}-{number}")))),
                3 => alive.push((key, site.write(object("DELETE", key)))),
                action => {
                    let (key, id) = rng.choose(&alive).clone();
                    if action > 4 {
                        // Fails for a marker, and for a version that has not arrived.
                        site.send(tagging(version("PUT", key, &id), &number.to_string()));
                    } else if site.send(version("HEAD", key, &id)).status != 404 {
                        site.ok(version("DELETE", key, &id));
                        alive.retain(|(_, known)| *known != id);
                    }
                }
            }
        }
        if let Some(site) = sites.get_mut(round) {
            site.restart();
        }
    }

    for site in &sites {
        site.catch_up();
    }
    sites.iter().for_each(Site::assert_in_sync);
    assert_eq!(sites[0].listing(), sites[1].listing());
    let mut listed = sites[0].listed(BUCKET, "VersionId");
    let mut expected: Vec<_> = alive.into_iter().map(|(_, id)| id).collect();
    listed.sort();
    expected.sort();
    assert_eq!(listed, expected);
}

#[test]
fn backlog_of_an_outage_is_counted_per_rule_and_a_resync_revives_nothing() {
    let (east, mut west) = Site::pair("away");
    east.ok(configuration(
        BUCKET,
        &[
            rule(1, "", PEER, DELETIONS),
            rule(2, "<Prefix>logs/</Prefix>", PEER, ""),
        ],
    ));
    let removed = east.put("removed", "1");
    east.put("hidden", "1");
    east.catch_up();

    west.kill();
    east.ok(version("DELETE", "removed", &removed));
    east.ok(object("DELETE", "hidden"));
    east.put("new", "123");
    east.put("logs/1", "12345");
    let status = east.await_status(|status| {
        status["error"].is_string() && status["rules"][0]["seconds_behind"] != 0
    });

    let backlog = [&status, &status["rules"][0], &status["rules"][1]]
        .map(|of| json!([of["id"], of["pending_changes"], of["pending_bytes"]]));
    assert_eq!(
        json!(backlog),
        json!([[null, 4, 8], ["r2", 1, 5], ["r1", 3, 3]])
    );
    assert_eq!(east.status_of("new"), "PENDING");
    east.admin("replication resync bucket");
    west.restart();
    east.assert_in_sync();
    assert_eq!(
        west.listed(BUCKET, "Key"),
        ["hidden", "hidden", "logs/1", "new"]
    );
    assert_eq!(east.listing(), west.listing());
}

#[test]
fn changes_that_the_feed_has_dropped_are_found_by_a_walk() {
    let (east, west) = Site::pair("behind");
    east.put("z-before", "");
    east.ok(configuration(
        BUCKET,
        &[rule(1, "<Prefix>z</Prefix>", PEER, "")],
    ));
    east.admin("bucket feed bucket --max-bytes 1MiB");
    west.set_faults(&[json!({"action": "error", "code": "RequestTimeTooSkewed"})]);
    east.put("z-dropped", "");
    east.await_status(|status| status["error"].to_string().contains("RequestTimeTooSkewed"));

    // The markers overflow the feed, and fill more than a page of the walk.
    let keys: Vec<_> = (0..400)
        .map(|number| format!("<Object><Key>{number:01000}</Key></Object>"))
        .collect();
    for _ in 0..3 {
        east.ok(with_body(
            subresource("POST", BUCKET, "delete"),
            &format!("<Delete>{}</Delete>", keys.concat()),
        ));
    }
    east.await_status(|status| status["resync"].is_object());
    west.set_faults(&[]);

    east.catch_up();
    assert_eq!(west.listed(BUCKET, "Key"), ["z-dropped"]);
}

#[test]
fn interrupted_upload_is_continued_or_aborted() {
    let (east, west) = Site::pair("resume");
    east.replicate("");
    west.set_faults(&[json!({"action": "error", "operation": "CompleteMultipartUpload"})]);
    let deleted = east.put_parts("deleted", vec!["part".into()]);
    east.await_status(|status| status["error"].is_string());
    east.put_parts("large", Pattern::of("large", 1, 5 * MIB + 1).parts(5 * MIB));
    east.ok(version("DELETE", "deleted", &deleted));
    east.await_status(|status| status["error"].to_string().contains("large"));

    west.set_faults(&[json!({"action": "error", "operation": "UploadPart"})]);

    east.assert_in_sync();
    assert_eq!(east.listing(), west.listing());
    assert!(
        !west
            .ok(subresource("GET", BUCKET, "uploads"))
            .text()
            .contains("<Upload>")
    );
}
