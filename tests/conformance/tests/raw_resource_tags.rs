//! Bucket tagging through the S3 Control API.

use std::thread;

use cairn_conformance::{Bucket, endpoint};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

const ACCOUNT: &str = "123456789012";

fn tag(bucket: &Bucket, keys: &[String]) -> Request {
    let element = |key| format!("<Tag><Key>{key}</Key><Value/></Tag>");
    let tags = keys.iter().map(element).collect::<Vec<_>>().concat();
    let document = format!("<TagResourceRequest><Tags>{tags}</Tags></TagResourceRequest>");
    Request::resource_tags("POST", bucket.name()).body(document)
}

fn listed_keys(bucket: &Bucket) -> Vec<String> {
    let response = endpoint().exchange(Request::resource_tags("GET", bucket.name()));
    assert_eq!(response.status, 200, "{}", response.text());
    xml::texts(&response.body, "Key")
}

fn numbered(prefix: &str, count: usize) -> Vec<String> {
    (0..count)
        .map(|number| format!("{prefix}{number:02}"))
        .collect()
}

#[test]
fn concurrent_changes_of_tags_are_all_applied() {
    let bucket = Bucket::create_blocking();
    let old = numbered("old", 12);
    let new = numbered("new", 12);
    assert_eq!(endpoint().exchange(tag(&bucket, &old)).status, 204);
    let untag = |key| Request::resource_tags("DELETE", bucket.name()).query("tagKeys", key);
    let additions = new.chunks(1).map(|keys| tag(&bucket, keys));
    thread::scope(|scope| {
        for request in additions.chain(old.iter().map(untag)) {
            scope.spawn(|| assert_eq!(endpoint().exchange(request).status, 204));
        }
    });
    assert_eq!(listed_keys(&bucket), new);
}

#[test]
fn invalid_and_excess_tags_change_nothing() {
    let bucket = Bucket::create_blocking();
    let keys = numbered("key", 50);
    assert_eq!(endpoint().exchange(tag(&bucket, &keys)).status, 204);
    for (key, code) in [
        ("excess", "BadRequest"),
        ("aws:a", "InvalidTag"),
        ("a,b", "InvalidTag"),
    ] {
        let response = endpoint().exchange(tag(&bucket, &[key.to_owned()]));
        assert_eq!(response.status_and_code(), (400, code.to_owned()));
        assert!(response.text().contains("<ErrorResponse><Error><Code>"));
    }
    assert_eq!(listed_keys(&bucket), keys);
    // After a tag is removed from a full set, another one can be added immediately.
    let untag = Request::resource_tags("DELETE", bucket.name()).query("tagKeys", &keys[0]);
    assert_eq!(endpoint().exchange(untag).status, 204);
    assert_eq!(
        endpoint()
            .exchange(tag(&bucket, &numbered("new", 1)))
            .status,
        204
    );
}

#[test]
fn unsigned_tag_requests_are_denied() {
    let bucket = Bucket::create_blocking();
    for method in ["GET", "POST", "DELETE"] {
        let request = Request::resource_tags(method, bucket.name()).host(&endpoint().host);
        assert_eq!(endpoint().connect().exchange(&request).status, 403);
    }
}

#[tokio::test]
async fn control_requests_and_object_requests_are_kept_apart() {
    let bucket = Bucket::create().await;
    let host = format!("{}.localhost", bucket.name());
    let send = |request: Request| {
        let signed = request.signed(&endpoint().signer, &host);
        endpoint().connect().exchange(&signed).status
    };
    let other = Request::new("PUT", "/v20180820/configuration/publicAccessBlock");
    assert_eq!(send(other.header("x-amz-account-id", ACCOUNT)), 501);
    assert_eq!(send(Request::resource_tags("PUT", "name")), 405);
    assert_eq!(
        send(Request::resource_tags("PUT", "name").without("x-amz-account-id")),
        200
    );
    assert_eq!(bucket.keys().await, ["v20180820/tags/arn:aws:s3:::name"]);
}
