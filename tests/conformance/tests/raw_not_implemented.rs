//! Features that are not implemented are rejected with a matching error. This happens before the body is
//! read, and the request has no effect.

use cairn_conformance::{Bucket, endpoint, unique_name};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

/// Headers that must not be ignored, because the client relies on their effect.
const HEADERS: [(&str, &str); 3] = [
    ("x-amz-server-side-encryption", "aws:kms:dsse"),
    ("x-amz-server-side-encryption-unknown", "value"),
    ("x-amz-write-offset-bytes", "4"),
];

const BUCKET_RESOURCES: [&str; 4] = ["analytics", "intelligent-tiering", "inventory", "metrics"];

const OBJECT_RESOURCES: [&str; 1] = ["torrent"];

/// Sends a request that declares a body of 1 MB, but never sends the body. Returns status and error code of
/// the response.
fn response_before_body(request: Request) -> (u16, String) {
    let endpoint = endpoint();
    let request = endpoint.sign(request.unsigned().header("content-length", "1000000"));
    let mut connection = endpoint.connect();
    connection.send(&request.head());
    connection
        .read_response(request.method)
        .unwrap()
        .status_and_code()
}

fn not_implemented() -> (u16, String) {
    (501, "NotImplemented".to_owned())
}

/// Subresources for which S3 has no `PUT` and `DELETE`, or only ones that require an `id` parameter.
const WITHOUT_WRITES: [&str; 5] = [
    "analytics",
    "intelligent-tiering",
    "inventory",
    "metrics",
    "torrent",
];

/// Returns the expected error: `NotImplemented` if S3 has this operation, and `MethodNotAllowed` if not.
fn expected_error(method: &str, resource: &str) -> (u16, String) {
    let is_of_s3 = match method {
        "DELETE" | "PUT" => !WITHOUT_WRITES.contains(&resource),
        _ => true,
    };
    if is_of_s3 {
        not_implemented()
    } else {
        (405, "MethodNotAllowed".to_owned())
    }
}

fn bucket_with_key() -> Bucket {
    let bucket = Bucket::create_blocking();
    let put = Request::key("PUT", bucket.name(), "key").body("body");
    assert_eq!(endpoint().exchange(put).status, 200);
    bucket
}

#[track_caller]
fn assert_untouched(bucket: &Bucket) {
    let get = endpoint().exchange(Request::key("GET", bucket.name(), "key"));
    assert_eq!(get.body, b"body");
    let list = endpoint().exchange(Request::new("GET", format!("/{}", bucket.name())));
    assert_eq!(xml::texts(&list.body, "Key"), ["key"]);
}

#[test]
fn unsupported_headers_are_rejected_before_body() {
    let bucket = bucket_with_key();
    for (name, value) in HEADERS {
        let put = Request::key("PUT", bucket.name(), "key").header(name, value);
        assert_eq!(
            response_before_body(put),
            not_implemented(),
            "{name}: {value}"
        );
    }
    assert_untouched(&bucket);
}

#[test]
fn uploads_and_copies_reject_unsupported_headers() {
    let bucket = bucket_with_key();
    let source = format!("/{}/key", bucket.name());
    for (name, value) in HEADERS {
        let create = Request::key("POST", bucket.name(), "other").query("uploads", "");
        let response = endpoint().exchange(create.header(name, value));
        assert_eq!(
            response.status_and_code(),
            not_implemented(),
            "upload, {name}: {value}"
        );
        let copy = Request::key("PUT", bucket.name(), "other");
        let copy = copy.header("x-amz-copy-source", source.clone());
        let response = endpoint().exchange(copy.header(name, value));
        assert_eq!(
            response.status_and_code(),
            not_implemented(),
            "copy, {name}: {value}"
        );
    }
    assert_untouched(&bucket);
    let uploads = Request::new("GET", format!("/{}", bucket.name())).query("uploads", "");
    let uploads = endpoint().exchange(uploads);
    assert_eq!(xml::texts(&uploads.body, "UploadId"), Vec::<String>::new());
}

#[test]
fn header_with_default_value_is_accepted() {
    let bucket = Bucket::create_blocking();
    let put = Request::key("PUT", bucket.name(), "key").header("x-amz-storage-class", "STANDARD");
    let response = endpoint().exchange(put.body("body"));
    assert_eq!(response.status, 200, "{}", response.text());
    assert_untouched(&bucket);
}

#[test]
fn create_bucket_rejects_unsupported_namespace() {
    let bucket = format!("/{}", unique_name());
    let request = |method| Request::new(method, bucket.clone());
    let create =
        |namespace| endpoint().exchange(request("PUT").header("x-amz-bucket-namespace", namespace));
    assert_eq!(create("other").status_and_code(), not_implemented());
    assert_eq!(endpoint().exchange(request("HEAD")).status, 404);
    assert_eq!(create("account-regional").status, 200);
    assert_eq!(endpoint().exchange(request("DELETE")).status, 204);
}

#[test]
fn changes_of_unsupported_bucket_subresources_are_rejected() {
    let bucket = bucket_with_key();
    let path = format!("/{}", bucket.name());
    for resource in BUCKET_RESOURCES {
        let delete = Request::new("DELETE", path.clone()).query(resource, "");
        assert_eq!(
            endpoint().exchange(delete).status_and_code(),
            expected_error("DELETE", resource),
            "DELETE ?{resource}"
        );
        let put = Request::new("PUT", path.clone()).query(resource, "");
        assert_eq!(
            response_before_body(put),
            expected_error("PUT", resource),
            "PUT ?{resource}"
        );
    }
    assert_untouched(&bucket);
}

#[test]
fn unsupported_object_subresources_are_rejected() {
    let bucket = bucket_with_key();
    for resource in OBJECT_RESOURCES {
        for method in ["GET", "DELETE"] {
            let request = Request::key(method, bucket.name(), "key").query(resource, "");
            let response = endpoint().exchange(request);
            assert_eq!(
                response.status_and_code(),
                expected_error(method, resource),
                "{method} ?{resource}"
            );
        }
        let put = Request::key("PUT", bucket.name(), "key").query(resource, "");
        assert_eq!(
            response_before_body(put),
            expected_error("PUT", resource),
            "PUT ?{resource}"
        );
    }
    let select = Request::key("POST", bucket.name(), "key").query("select", "");
    assert_eq!(
        response_before_body(select.query("select-type", "2")),
        not_implemented()
    );
    assert_untouched(&bucket);
}

#[test]
fn operations_of_other_missing_features_are_rejected() {
    let bucket = bucket_with_key();
    let on_bucket = |method| Request::new(method, format!("/{}", bucket.name()));
    let on_key = |method| Request::key(method, bucket.name(), "key");
    let annotation = |method| on_key(method).query("annotation", "");
    for request in [
        Request::new("GET", "/").query("x-id", "ListDirectoryBuckets"),
        on_bucket("GET").query("session", ""),
        on_bucket("PUT").query("abac", ""),
        on_bucket("PUT").query("inventory", "").query("id", "first"),
        on_bucket("POST").query("metadataTable", ""),
        annotation("GET"),
        annotation("PUT").query("annotationName", "note"),
        annotation("DELETE").query("annotationName", "note"),
        on_key("PUT").header("x-amz-rename-source", "other"),
    ] {
        let name = format!("{} {}", request.method, request.target());
        let response = endpoint().exchange(request);
        assert_eq!(response.status_and_code(), not_implemented(), "{name}");
    }
    assert_untouched(&bucket);
}

#[test]
fn unsupported_methods_of_subresources_are_not_allowed() {
    let bucket = bucket_with_key();
    for (method, resource) in [
        ("DELETE", "accelerate"),
        ("DELETE", "acl"),
        ("DELETE", "logging"),
        ("DELETE", "notification"),
        ("DELETE", "policyStatus"),
        ("DELETE", "requestPayment"),
        ("PUT", "policyStatus"),
    ] {
        let request = Request::new(method, format!("/{}", bucket.name())).query(resource, "");
        let status_and_code = endpoint().exchange(request).status_and_code();
        assert_eq!(
            status_and_code,
            (405, "MethodNotAllowed".to_owned()),
            "{method} ?{resource}"
        );
    }
    assert_untouched(&bucket);
}
