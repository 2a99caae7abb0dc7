//! Refused versions, the comparison of both sides, and resyncs.

use cairn_dev_tests::checksum::md5_hex;
use cairn_dev_tests::request::Request;
use serde_json::json;

use super::{
    EXISTING, Site, configuration, enable_versioning, legal_hold, object, rule, tagging, version,
};
use crate::fixture::BUCKET;

#[test]
fn refused_version_blocks_no_other_and_a_resync_sends_it() {
    let (east, west) = Site::pair("refused");
    east.replicate("");
    west.set_faults(&[json!({"action": "error", "code": "AccessDenied", "key": "bad"})]);
    east.put("bad", &"x".repeat(3 << 20));
    let good = east.put("good", "");

    let status = east.catch_up();
    assert_eq!(status["failed_versions"], 1);
    assert!(status["last_failure"].to_string().contains("AccessDenied"));
    assert_eq!(
        [east.status_of("bad"), east.status_of("good")],
        ["FAILED", "COMPLETED"]
    );

    west.set_faults(&[]);
    west.ok(version("DELETE", "good", &good));
    east.admin("replication resync bucket");
    east.assert_in_sync();
    assert_eq!(east.status_of("bad"), "COMPLETED");
    assert_eq!(east.listing(), west.listing());

    // Replicas go back only on request.
    east.ok(version("DELETE", "good", &good));
    west.replicate("");
    west.admin("replication resync bucket");
    west.assert_in_sync();
    assert_eq!(west.differences("--replicas"), ["missing good"]);
    west.admin("replication resync bucket --replicas");
    west.catch_up();
    assert_eq!(east.listed(BUCKET, "Key"), ["bad", "good"]);
}

#[test]
fn version_from_before_versioning_is_no_difference_for_the_site_with_its_replica() {
    let (east, west) = Site::pair("null");
    for site in [&east, &west] {
        site.ok(Request::new("PUT", "/plain"));
    }
    east.ok(Request::key("PUT", "plain", "key").body("old"));
    for site in [&east, &west] {
        site.ok(enable_versioning("plain"));
    }
    for site in [&east, &west] {
        site.ok(configuration(
            "plain",
            &[rule(1, "", "peer/plain", EXISTING)],
        ));
    }
    east.catch_up();
    let report = west.admin("replication compare plain --replicas");
    assert_eq!(
        [&report["compared"], &report["difference_count"]],
        [1, 0],
        "{report}"
    );
}

#[test]
fn comparison_names_each_kind_of_difference() {
    let (east, west) = Site::pair("compare");
    east.replicate("");
    let [bytes, gone, header, length, ..] =
        ["bytes", "gone", "header", "length", "lock", "same", "tags"]
            .map(|key| east.put(key, "text"));
    east.assert_in_sync();
    let replacement = |key, id: &str, content: &'static str| {
        west.ok(version("DELETE", key, id));
        object("PUT", key)
            .header("x-amz-cairn-replica-version", id)
            .header("x-amz-cairn-replica-modified", "1")
            .header("x-amz-cairn-replica-etag", md5_hex(b"text"))
            .body(content)
    };

    west.ok(replacement("bytes", &bytes, "test"));
    west.ok(replacement("header", &header, "text").header("x-amz-meta-new", "1"));
    west.ok(replacement("length", &length, "longer"));
    west.ok(version("DELETE", "gone", &gone));
    west.ok(legal_hold("lock", "ON"));
    west.ok(tagging(object("PUT", "tags"), "other"));
    west.put("own", "");

    let expected = [
        "content bytes",
        "missing gone",
        "metadata header",
        "content length",
        "lock lock",
        "tags tags",
        "extra own",
    ];
    assert_eq!(east.differences("--content"), expected);
    assert_eq!(east.differences(""), expected[1..]);
    assert_eq!(east.differences("--prefix l"), expected[3..5]);
}
