//! Presigned requests at the limits of their validity, and requests that were changed after signing.

use cairn_conformance::{Bucket, endpoint};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::SigningTime;

fn bucket_with_key() -> Bucket {
    let bucket = Bucket::create_blocking();
    let put = Request::key("PUT", bucket.name(), "key").body("body");
    assert_eq!(endpoint().exchange(put).status, 200);
    bucket
}

fn presigned(request: Request, seconds_ago: i64, expires: &str) -> Request {
    let endpoint = endpoint();
    let time = SigningTime::now().shifted(-seconds_ago);
    request.presigned(&endpoint.signer, &endpoint.host, time, expires)
}

fn status_and_code(request: &Request) -> (u16, String) {
    endpoint().connect().exchange(request).status_and_code()
}

fn get(bucket: &Bucket) -> Request {
    Request::key("GET", bucket.name(), "key")
}

/// Replaces the value of a query parameter.
fn with_query_value(request: &Request, name: &str, value: &str) -> Request {
    let mut request = request.clone();
    let found = request.query.iter_mut().find(|(known, _)| known == name);
    let (_, found) = found.expect("a parameter of the signature");
    value.clone_into(found);
    request
}

#[test]
fn url_is_valid_until_it_expires() {
    let bucket = bucket_with_key();
    let denied = (403, "AccessDenied".to_owned());
    assert_eq!(status_and_code(&presigned(get(&bucket), 0, "60")).0, 200);
    assert_eq!(status_and_code(&presigned(get(&bucket), 50, "60")).0, 200);
    assert_eq!(status_and_code(&presigned(get(&bucket), 70, "60")), denied);
    // The maximum is seven days; a URL of almost this age is still valid.
    assert_eq!(
        status_and_code(&presigned(get(&bucket), 604_700, "604800")).0,
        200
    );
    assert_eq!(
        status_and_code(&presigned(get(&bucket), 604_900, "604800")),
        denied
    );
    // Signed by a clock that is too far ahead.
    let early = status_and_code(&presigned(get(&bucket), -3_600, "60"));
    assert_eq!(early.0, 403, "{early:?}");
}

#[test]
fn invalid_lifetime_is_rejected() {
    let bucket = bucket_with_key();
    for expires in ["604801", "-1", "abc", "", "1e3", "99999999999999999999"] {
        let found = status_and_code(&presigned(get(&bucket), 0, expires));
        let expected = (400, "AuthorizationQueryParametersError".to_owned());
        assert_eq!(found, expected, "{expires:?}");
    }
    // A lifetime of zero seconds ends immediately.
    let (status, _) = status_and_code(&presigned(get(&bucket), 2, "0"));
    assert!(matches!(status, 400 | 403), "{status}");
}

#[test]
fn changed_url_is_rejected() {
    let bucket = bucket_with_key();
    let good = presigned(
        get(&bucket).query("response-content-type", "text/plain"),
        0,
        "60",
    );
    assert_eq!(status_and_code(&good).0, 200);
    let mut other_key = good.clone();
    other_key.path = format!("/{}/other", bucket.name());
    let mut other_method = good.clone();
    other_method.method = "DELETE";
    let mut more = good.clone();
    more.query.push(("prefix".to_owned(), "x".to_owned()));
    let other_host = good.clone().with("host", "localhost:1");
    let later = with_query_value(&good, "X-Amz-Expires", "61");
    let other_value = with_query_value(&good, "response-content-type", "text/html");
    let mut without = good.clone();
    without
        .query
        .retain(|(name, _)| name != "response-content-type");
    let forged = with_query_value(&good, "X-Amz-Signature", &"0".repeat(64));
    for altered in [
        other_key,
        other_method,
        more,
        other_host,
        later,
        other_value,
        without,
        forged,
    ] {
        let expected = (403, "SignatureDoesNotMatch".to_owned());
        assert_eq!(
            status_and_code(&altered),
            expected,
            "{} {}",
            altered.method,
            altered.target()
        );
    }
    assert_eq!(endpoint().exchange(get(&bucket)).body, b"body");
}

#[test]
fn missing_or_duplicate_signature_parameter_is_rejected() {
    let bucket = bucket_with_key();
    let good = presigned(get(&bucket), 0, "60");
    for name in [
        "X-Amz-Algorithm",
        "X-Amz-Credential",
        "X-Amz-Date",
        "X-Amz-Expires",
        "X-Amz-SignedHeaders",
        "X-Amz-Signature",
    ] {
        let mut without = good.clone();
        without.query.retain(|(known, _)| known != name);
        let (status, code) = status_and_code(&without);
        assert!(
            matches!(status, 400 | 403),
            "without {name}: {status} {code}"
        );
        let mut twice = good.clone();
        let value = good.query.iter().find(|(known, _)| known == name).unwrap();
        twice.query.push(value.clone());
        let (status, code) = status_and_code(&twice);
        assert!(matches!(status, 400 | 403), "twice {name}: {status} {code}");
    }
}

#[test]
fn presigned_put_requires_and_stores_signed_headers() {
    let bucket = Bucket::create_blocking();
    let endpoint = endpoint();
    let put = Request::key("PUT", bucket.name(), "key")
        .header("content-type", "text/x-own")
        .header("x-amz-meta-color", "red")
        .body("body");
    let put = presigned(put, 0, "60");
    let without = put.clone().without("x-amz-meta-color");
    assert_eq!(status_and_code(&without).0, 403);
    let other = put.clone().with("content-type", "text/html");
    assert_eq!(
        status_and_code(&other),
        (403, "SignatureDoesNotMatch".to_owned())
    );
    let added = put.clone().header("x-amz-meta-more", "1");
    assert_eq!(status_and_code(&added).0, 403);
    let head = endpoint.exchange(Request::key("HEAD", bucket.name(), "key"));
    assert_eq!(head.status, 404);
    assert_eq!(status_and_code(&put).0, 200);
    let head = endpoint.exchange(Request::key("HEAD", bucket.name(), "key"));
    assert_eq!(head.header("content-type"), Some("text/x-own"));
    assert_eq!(head.header("x-amz-meta-color"), Some("red"));
}

#[test]
fn url_can_be_used_repeatedly() {
    let bucket = bucket_with_key();
    let good = presigned(get(&bucket), 0, "60");
    for _ in 0..3 {
        assert_eq!(status_and_code(&good).0, 200);
    }
}

#[test]
fn unsupported_query_parameter_is_rejected_in_any_case() {
    let bucket = Bucket::create_blocking();
    for (name, value) in [
        ("X-Amz-Server-Side-Encryption", "aws:kms:dsse"),
        ("x-amz-server-side-encryption", "aws:kms:dsse"),
    ] {
        let put = Request::key("PUT", bucket.name(), "key").query(name, value);
        let (status, code) = status_and_code(&presigned(put.body("body"), 0, "60"));
        assert_eq!((status, code.as_str()), (501, "NotImplemented"), "{name}");
    }
    let head = endpoint().exchange(Request::key("HEAD", bucket.name(), "key"));
    assert_eq!(head.status, 404);
}

#[test]
fn incomplete_signature_names_the_required_parameters() {
    let get = Request::new("GET", "/").query("X-Amz-Signature", "0");
    let response = endpoint().connect().exchange(&get.host(&endpoint().host));
    assert!(response.text().contains("and X-Amz-Expires parameters.<"));
}
