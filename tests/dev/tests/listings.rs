//! Listings keep the order of uploads, and stay complete and quick after a mass deletion.

use std::fmt::Write as _;
use std::time::Duration;

use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::{wait, xml};

use crate::fixture::{BUCKET, one_disk_server};

/// Number of versions to delete, in thousands. They exceed the budget of one query.
const BATCHES: u32 = 30;
const TIMEOUT: Duration = Duration::from_mins(1);

fn bucket(method: &'static str) -> Request {
    Request::new(method, format!("/{BUCKET}"))
}

/// Returns a request that deletes keys, or versions if an id is given.
fn delete(targets: impl Iterator<Item = (String, Option<String>)>) -> Request {
    let mut body = String::from("<Delete>");
    for (key, id) in targets {
        let id = id.map(|id| format!("<VersionId>{id}</VersionId>"));
        write!(
            body,
            "<Object><Key>{key}</Key>{}</Object>",
            id.unwrap_or_default()
        )
        .unwrap();
    }
    body.push_str("</Delete>");
    let request = bucket("POST").query("delete", "");
    request
        .header("content-md5", md5_base64(body.as_bytes()))
        .body(body)
}

#[test]
fn uploads_of_a_key_are_listed_in_the_order_of_their_creation() {
    let (_scratch, server) = one_disk_server("upload-order", &[]);
    let root = server.root();
    root.send(bucket("PUT")).ok();
    let create = || Request::key("POST", BUCKET, "key").query("uploads", "");
    let created: Vec<_> = (0..300)
        .map(|_| root.send(create()).field("UploadId"))
        .collect();
    let page = root.send(bucket("GET").query("uploads", ""));
    assert_eq!(xml::texts(&page.body, "UploadId"), created);
}

#[test]
fn listing_passes_a_mass_deletion_and_soon_steps_over_few_deleted_rows() {
    let (_scratch, server) = one_disk_server("mass-deletion", &[]);
    let root = server.root();
    root.send(bucket("PUT")).ok();
    let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let enable = bucket("PUT").query("versioning", "");
    root.send(
        enable
            .header("content-md5", md5_base64(versioning.as_bytes()))
            .body(versioning),
    )
    .ok();
    root.send(Request::key("PUT", BUCKET, "logs/last")).ok();
    // Delete markers are the only versions of which one request creates many.
    for batch in 0..BATCHES {
        let keys = (0..1_000).map(|number| (format!("logs/{batch:02}{number:03}"), None));
        let marked = root.send(delete(keys)).ok().body.clone();
        let ids = xml::texts(&marked, "DeleteMarkerVersionId")
            .into_iter()
            .map(Some);
        root.send(delete(xml::texts(&marked, "Key").into_iter().zip(ids)))
            .ok();
    }

    let stepped_over = || server.scrape().count("cairn_meta_deleted_rows_total", &[]);
    let list = || {
        let before = stepped_over();
        let page = root.send(bucket("GET").query("versions", ""));
        assert_eq!(xml::texts(&page.body, "Key"), ["logs/last"]);
        assert_eq!(page.field("IsTruncated"), "false");
        stepped_over() - before
    };
    println!("the first listing stepped over {} deleted rows", list());
    assert!(wait::until(TIMEOUT, || list() < 4_096));
}
