//! Attributes that decide who can read a copy: its encryption and its ACL.

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::checksum::{Algorithm, md5_base64};
use cairn_dev_tests::client::part_element;
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use serde_json::json;

use super::{Site, configuration, create_locked, legal_hold, object, rule, subresource};
use crate::fixture::{BUCKET, MIB};

const ENCRYPTION: &str = "x-amz-server-side-encryption";

pub(super) fn with_customer_key(request: Request) -> Request {
    request
        .header("x-amz-server-side-encryption-customer-algorithm", "AES256")
        .header(
            "x-amz-server-side-encryption-customer-key",
            "A".repeat(43) + "=",
        )
        .header(
            "x-amz-server-side-encryption-customer-key-md5",
            md5_base64(&[0; 32]),
        )
}

#[test]
fn copies_with_sse_c_open_with_the_same_key() {
    let (east, west) = Site::pair("sse-c");
    let required = statement("Deny", "s3:PutObject", "arn:aws:s3:::bucket/*")
        + ",'Principal':'*','Condition':{'Null':{'s3:x-amz-server-side-encryption-customer-algorithm':'true'}}";
    west.server()
        .root()
        .put_bucket_policy(BUCKET, &document(&[required]));
    east.replicate("");
    for len in [0, 1, 16 * 1024, MIB + 1] {
        east.ok(with_customer_key(object("PUT", &len.to_string()))
            .body(Pattern::of("whole", 1, len).bytes()));
    }
    put_parts(&east, "parts", 5 * MIB + 9, None);
    put_parts(&east, "composite", 9, Some(Algorithm::Sha256));
    east.ok(legal_hold("1", "ON"));
    east.assert_in_sync();
    assert_eq!(east.listing(), west.listing());
    for key in east.listed(BUCKET, "Key") {
        let [ours, theirs] = [&east, &west].map(|site| {
            site.ok(with_customer_key(object("GET", &key)).header("x-amz-checksum-mode", "ENABLED"))
        });
        assert!(ours.body == theirs.body, "{key}");
        for name in [
            "x-amz-checksum-crc64nvme",
            "x-amz-checksum-sha256",
            "x-amz-checksum-type",
        ] {
            assert_eq!(ours.header(name), theirs.header(name), "{key}");
        }
        assert_eq!(ours.header("x-amz-replication-status"), Some("COMPLETED"));
        assert_eq!(west.send(object("GET", &key)).status, 400);
    }
}

#[test]
fn setting_of_a_remote_decides_about_sse_s3() {
    let mut site = Site::alone("sse-s3");
    create_locked(&site.server().root(), "copy");
    // The destination's default shows that a copy has requested nothing.
    let default = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
        <SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
    site.ok(super::with_body(
        subresource("PUT", "copy", "encryption"),
        default,
    ));
    site.ok(configuration(BUCKET, &[rule(1, "", "peer/copy", "")]));
    for (setting, put, expected) in [
        (
            "never",
            object("PUT", "key").header(ENCRYPTION, "AES256"),
            "aws:kms",
        ),
        ("always", object("PUT", "key"), "AES256"),
    ] {
        site.options = site
            .options
            .env("CAIRN_REPLICATION_REMOTES_PEER_SSE_S3", setting);
        site.restart();
        site.ok(put);
        site.catch_up();
        assert_eq!(
            site.ok(Request::key("HEAD", "copy", "key"))
                .header(ENCRYPTION),
            Some(expected)
        );
    }
}

#[test]
fn acls_follow_their_versions_and_grants_that_cannot_are_counted() {
    let site = Site::alone("acls");
    let root = site.server().root();
    let reader = site.server().add_standalone_user("reader");
    let copies = ["near", "far", "closed"];
    for bucket in copies {
        create_locked(&root, bucket);
    }
    for bucket in [BUCKET, "near", "far"] {
        site.ok(subresource("DELETE", bucket, "ownershipControls"));
    }
    site.ok(configuration(
        BUCKET,
        &[
            rule(1, "", "near", ""),
            rule(2, "", "peer/far", ""),
            rule(3, "", "closed", ""),
        ],
    ));
    let change = |name, value| object("PUT", "key").query("acl", "").header(name, value);
    for (request, readable, skipped) in [
        (
            object("PUT", "key").header("x-amz-acl", "public-read"),
            [true, true, false],
            [false, false, true],
        ),
        (
            change("x-amz-grant-read", "id=reader"),
            [true, false, false],
            [false, true, true],
        ),
        (change("x-amz-acl", "private"), [false; 3], [false; 3]),
    ] {
        site.ok(request);
        site.catch_up();
        assert_eq!(
            copies.map(|bucket| reader.send(Request::key("GET", bucket, "key")).status == 200),
            readable
        );
        let counted = ["near", "peer/far", "closed"].map(|name| {
            let report = site.admin(&format!("replication compare bucket --destination {name}"));
            assert_eq!(report["difference_count"], 0, "{report}");
            report["skipped"] == json!({"acl": 1})
        });
        assert_eq!(counted, skipped);
    }
    site.ok(Request::key("PUT", "near", "key")
        .query("acl", "")
        .header("x-amz-acl", "public-read"));
    assert_eq!(site.differences("--destination near"), ["acl key"]);
}

pub(super) fn put_parts(site: &Site, key: &str, len: u64, algorithm: Option<Algorithm>) {
    let request = |method| with_customer_key(object(method, key));
    let mut create = request("POST").query("uploads", "");
    if let Some(algorithm) = algorithm {
        create = create.header("x-amz-checksum-algorithm", algorithm.name());
    }
    let id = site.ok(create).field("UploadId");
    let mut list = String::new();
    for (part, number) in Pattern::of(key, 1, len)
        .parts(5 * MIB)
        .into_iter()
        .zip([2_u32, 5])
    {
        let mut put = request("PUT")
            .query("uploadId", &id)
            .query("partNumber", number.to_string());
        let mut end = "</Part>".to_owned();
        if let Some(algorithm) = algorithm {
            let name = algorithm.name();
            let sum = algorithm.value(&part);
            end = format!("<Checksum{name}>{sum}</Checksum{name}></Part>");
            put = put.header(algorithm.header(), sum);
        }
        let stored = site.ok(put.body(part));
        list += &part_element(number, stored.header("etag").unwrap()).replace("</Part>", &end);
    }
    site.ok(request("POST").query("uploadId", id).body(format!(
        "<CompleteMultipartUpload>{list}</CompleteMultipartUpload>"
    )));
}
