//! Attributes that a replica keeps.

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::checksum::Algorithm;
use serde_json::json;

use super::{
    PEER, Site, configuration, legal_hold, object, retention, rule, tagging, version, with_body,
};
use crate::fixture::{BUCKET, MIB};

const ENCRYPTION: &str = "x-amz-server-side-encryption";

#[test]
fn replicas_have_the_ids_times_headers_and_bytes_of_their_sources() {
    let (east, west) = Site::pair("kinds");
    west.admin("key create far");
    east.ok(configuration(BUCKET, &[kms_rule(PEER, "far")]));

    east.put("empty", "");
    east.put("odd/../ +%&?é//", "odd");
    east.ok(object("PUT", "copied").header("x-amz-copy-source", "/bucket/empty"));
    east.ok(object("PUT", "kms")
        .header(ENCRYPTION, "aws:kms")
        .body(Pattern::of("kms", 1, MIB + 1).bytes()));
    east.put_parts("parts", Pattern::of("parts", 1, 5 * MIB + 9).parts(5 * MIB));
    put_with_composite_checksum(&east, "composite");
    let described = object("PUT", "described")
        .header("content-type", "text/plain;  charset=utf-8")
        .header("cache-control", "no-cache")
        .header("x-amz-meta-city", "Zürich")
        .header("x-amz-storage-class", "STANDARD_IA")
        .header("x-amz-tagging", "a%20b=c%2Bd&empty=")
        .header("x-amz-checksum-sha1", Algorithm::Sha1.value(b"text"))
        .header("x-amz-object-lock-mode", "COMPLIANCE")
        .header(
            "x-amz-object-lock-retain-until-date",
            "2090-01-01T00:00:00Z",
        );
    east.ok(with_body(described, "text"));

    east.assert_in_sync();
    assert_eq!(east.listing(), west.listing());
    for key in east.listed(BUCKET, "Key") {
        let [ours, theirs] = [&east, &west].map(|site| {
            let mut response =
                site.ok(object("GET", &key).header("x-amz-checksum-mode", "ENABLED"));
            let varying = ["index", "request-id", "replication-status", "kms-key-id"];
            response.headers.retain(|(name, _)| {
                name != "date" && !varying.iter().any(|end| name.ends_with(end))
            });
            response.headers.sort();
            response
        });
        assert_eq!(ours.headers, theirs.headers, "{key}");
        assert!(ours.body == theirs.body, "{key}");
        assert_eq!(
            [east.status_of(&key), west.status_of(&key)],
            ["COMPLETED", "REPLICA"]
        );
    }
    let replica = west.ok(object("HEAD", "kms"));
    assert!(
        replica
            .header("x-amz-server-side-encryption-aws-kms-key-id")
            .unwrap()
            .ends_with("far")
    );
}

#[test]
fn later_tags_locks_and_markers_follow_but_deletions_by_id_do_not() {
    let (east, west) = Site::pair("changes");
    east.replicate("");
    let old = east.put("key", "old");
    east.put("key", "new");
    east.ok(object("PUT", "kms").header(ENCRYPTION, "aws:kms"));
    assert_eq!(east.status_of("kms"), "");
    check_changes_of_settings(&east, &west, "key");

    east.ok(version("DELETE", "key", &old));
    east.ok(object("DELETE", "key"));
    east.catch_up();

    assert_eq!(west.send(object("GET", "key")).status, 404);
    assert_eq!(west.ok(version("GET", "key", &old)).text(), "old");
    assert_eq!(west.listed(BUCKET, "Key"), ["key"; 3]);
    assert_eq!(
        east.catch_up()["skipped"],
        json!({"sse_kms": 1, "deletion": 1})
    );
    assert_eq!(
        east.admin("replication compare bucket")["skipped"],
        json!({"sse_kms": 1})
    );
}

/// Returns a rule that also selects versions with SSE-KMS.
pub(super) fn kms_rule(destination: &str, key: &str) -> String {
    let kms = "<SourceSelectionCriteria><SseKmsEncryptedObjects><Status>Enabled</Status></SseKmsEncryptedObjects></SourceSelectionCriteria>";
    let key = format!(
        "</Bucket><EncryptionConfiguration><ReplicaKmsKeyID>{key}</ReplicaKmsKeyID></EncryptionConfiguration>"
    );
    rule(1, "", destination, kms).replace("</Bucket>", &key)
}

/// Sets tags and a lock on a version that has a copy, and then weakens the lock.
pub(super) fn check_changes_of_settings(east: &Site, west: &Site, key: &str) {
    east.catch_up();
    for (hold, year) in [("ON", 2091), ("OFF", 2090)] {
        east.ok(tagging(object("PUT", key), hold));
        east.ok(legal_hold(key, hold));
        east.ok(retention(key, year));
        east.assert_in_sync();
        let read = |name, element| west.ok(object("GET", key).query(name, "")).field(element);
        assert_eq!(
            [read("tagging", "Value"), read("legal-hold", "Status")],
            [hold; 2]
        );
        assert!(read("retention", "RetainUntilDate").starts_with(&year.to_string()));
    }
    east.ok(object("DELETE", key).query("tagging", ""));
    east.assert_in_sync();
}

fn put_with_composite_checksum(site: &Site, key: &str) {
    let id = site
        .ok(object("POST", key)
            .query("uploads", "")
            .header("x-amz-checksum-algorithm", "SHA256"))
        .field("UploadId");
    let sum = Algorithm::Sha256.value(b"part");
    let part = site.ok(object("PUT", key)
        .query("uploadId", &id)
        .query("partNumber", "1")
        .header("x-amz-checksum-sha256", &sum)
        .body("part"));
    let etag = part.header("etag").unwrap();
    let list = format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag>\
         <ChecksumSHA256>{sum}</ChecksumSHA256></Part></CompleteMultipartUpload>"
    );
    site.ok(object("POST", key).query("uploadId", id).body(list));
}
