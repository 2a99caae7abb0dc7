//! Keys that lead out of their bucket: new ones are refused, and stored ones stay usable.

use cairn_dev_tests::client::part_element;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, SECRET_KEY};

use super::{EXISTING, Site, object, subresource, version};
use crate::fixture::BUCKET;
use crate::shared_data::{copy, rename};

const NEW: &str = "a/../../new";
const OLD: &str = "../old";

/// Stores a key as a replica, which is the only way left to create it.
fn store_as_replica(site: &Site, key: &str) {
    let replica = object("PUT", key)
        .header(
            "x-amz-cairn-replica-version",
            format!("{:016x}{:016x}", 1, 7),
        )
        .header("x-amz-cairn-replica-modified", "1700000000000");
    site.ok(replica.body("old"));
}

#[test]
fn new_key_is_refused_by_every_operation_and_a_stored_one_is_not() {
    let site = Site::alone("climbing");
    let root = site.server().root();
    site.put("inside", "inside");
    site.ok(Request::new("PUT", "/plain"));
    site.ok(Request::key("PUT", "plain", "inside"));
    // Neither a longer key nor a delete marker makes a key a stored one.
    store_as_replica(&site, &format!("{NEW}er"));
    site.ok(object("DELETE", NEW));
    let logging = subresource("PUT", BUCKET, "logging").body(
        "<BucketLoggingStatus><LoggingEnabled><TargetBucket>plain</TargetBucket>\
         <TargetPrefix>../</TargetPrefix></LoggingEnabled></BucketLoggingStatus>",
    );
    for response in [
        site.send(object("PUT", NEW)),
        site.send(copy("inside", NEW)),
        site.send(object("POST", NEW).query("uploads", "")),
        site.send(rename("plain", "inside", NEW)),
        root.send_as_is(root.upload_form(BUCKET, NEW)),
        site.send(logging),
    ] {
        response.assert_error(400, "InvalidArgument");
        assert!(response.text().contains("lead out of the bucket"));
    }

    store_as_replica(&site, OLD);
    let first = site.listed(BUCKET, "VersionId").remove(0);
    site.ok(copy(OLD, "rescued"));
    assert_eq!(site.ok(object("GET", "rescued")).text(), "old");
    // A rewind copies an older version over a delete marker.
    site.ok(object("DELETE", OLD));
    let second = site.write(copy(&format!("{OLD}?versionId={first}"), OLD));

    // An upload that has begun can be completed after the last version is gone.
    let created = site.ok(object("POST", OLD).query("uploads", ""));
    let upload = |method| object(method, OLD).query("uploadId", created.field("UploadId"));
    for id in [first, second] {
        site.ok(version("DELETE", OLD, &id));
    }
    assert_eq!(site.send(object("PUT", OLD)).status, 400);
    let part = site.ok(upload("PUT").query("partNumber", "1").body("part"));
    let list = part_element(1, part.header("etag").unwrap());
    site.ok(upload("POST").body(format!(
        "<CompleteMultipartUpload>{list}</CompleteMultipartUpload>"
    )));
    assert_eq!(site.ok(object("GET", OLD)).text(), "part");
}

#[test]
fn stored_key_is_imported_overwritten_and_replicated() {
    let source = Site::alone("climbing-source");
    let (site, peer) = Site::pair("climbing-import");
    store_as_replica(&source, OLD);

    site.start_import(&source, [ACCESS_KEY, SECRET_KEY]);
    site.import("switch");
    site.put(OLD, "new");
    site.import("finish");
    site.replicate(EXISTING);
    site.assert_in_sync();

    assert_eq!(peer.listed(BUCKET, "Key"), [OLD; 2]);
    assert_eq!(peer.ok(object("GET", OLD)).text(), "new");
}
