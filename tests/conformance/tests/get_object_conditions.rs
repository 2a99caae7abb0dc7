use cairn_conformance::{Bucket, endpoint};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::SigningTime;

struct Object {
    bucket: Bucket,
    etag: String,
    modified: String,
}

/// Writes an object and returns it with its modification time. The time is from the server, so the test's
/// clock does not matter.
fn object() -> Object {
    let bucket = Bucket::create_blocking();
    let put = Request::key("PUT", bucket.name(), "key").body("0123456789");
    assert_eq!(endpoint().exchange(put).status, 200);
    let head = endpoint().exchange(Request::key("HEAD", bucket.name(), "key"));
    Object {
        etag: head.header("etag").unwrap().to_owned(),
        modified: head.header("last-modified").unwrap().to_owned(),
        bucket,
    }
}

impl Object {
    fn send(&self, method: &'static str, conditions: &[(&str, &str)]) -> Response {
        let mut request = Request::key(method, self.bucket.name(), "key");
        for (name, value) in conditions {
            request = request.header(name, *value);
        }
        endpoint().exchange(request)
    }
}

#[test]
fn conditions_apply_alone_and_combined() {
    let object = object();
    let bare = object.etag.trim_matches('"').to_owned();
    let several = format!("\"x\", {}", object.etag);
    let etag = object.etag.as_str();
    let now = object.modified.as_str();
    let old = SigningTime::now().shifted(-86_400).http_date();
    let matches = "if-match";
    let none = "if-none-match";
    let since = "if-modified-since";
    let unchanged = "if-unmodified-since";
    let cases: &[(&[(&str, &str)], u16)] = &[
        (&[(matches, etag)], 200),
        (&[(matches, &bare)], 200),
        (&[(matches, "*")], 200),
        (&[(matches, &several)], 200),
        (&[(matches, "\"x\"")], 412),
        (&[(none, etag)], 304),
        (&[(none, "*")], 304),
        (&[(none, &several)], 304),
        (&[(none, "\"x\"")], 200),
        (&[(since, &old)], 200),
        (&[(since, now)], 304),
        (&[(unchanged, now)], 200),
        (&[(unchanged, &old)], 412),
        // As documented for GetObject, a true If-Match takes precedence over a false If-Unmodified-Since.
        (&[(matches, etag), (unchanged, &old)], 200),
        // A false If-None-Match takes precedence over a true If-Modified-Since.
        (&[(none, etag), (since, &old)], 304),
        (&[(none, "\"x\""), (since, now)], 200),
        (&[(since, "yesterday, more or less")], 200),
    ];
    for (conditions, status) in cases {
        for method in ["GET", "HEAD"] {
            let response = object.send(method, conditions);
            assert_eq!(response.status, *status, "{method} {conditions:?}");
            let expected: &[u8] = match (method, *status) {
                ("GET", 200) => b"0123456789",
                ("GET", 412) => continue,
                _ => b"",
            };
            assert_eq!(response.body, expected, "{method} {conditions:?}");
        }
    }
}

#[test]
fn precondition_failed_has_code_and_not_modified_has_etag() {
    let object = object();
    let failed = object.send("GET", &[("if-match", "\"x\"")]);
    assert_eq!(
        failed.status_and_code(),
        (412, "PreconditionFailed".to_owned())
    );
    let unchanged = object.send("GET", &[("if-none-match", &object.etag)]);
    assert_eq!(unchanged.header("etag"), Some(object.etag.as_str()));
    assert_eq!(
        unchanged.header("last-modified"),
        Some(object.modified.as_str())
    );
}

#[test]
fn conditional_get_of_missing_key_returns_no_such_key() {
    let object = object();
    for header in ["if-match", "if-none-match"] {
        let request = Request::key("GET", object.bucket.name(), "absent");
        let response = endpoint().exchange(request.header(header, "\"x\""));
        assert_eq!(
            response.status_and_code(),
            (404, "NoSuchKey".to_owned()),
            "{header}"
        );
    }
}

#[test]
fn modified_since_in_the_future_is_ignored() {
    let object = object();
    let tomorrow = SigningTime::now().shifted(86_400).http_date();
    for method in ["GET", "HEAD"] {
        let response = object.send(method, &[("if-modified-since", &tomorrow)]);
        assert_eq!(response.status, 200, "{method}");
    }
    let bucket = object.bucket.name();
    let copy = Request::key("PUT", bucket, "copy")
        .header("x-amz-copy-source", format!("{bucket}/key"))
        .header("x-amz-copy-source-if-modified-since", tomorrow);
    assert_eq!(endpoint().exchange(copy).status, 200);
}

#[test]
fn connection_stays_usable_after_not_modified() {
    let object = object();
    let mut connection = endpoint().connect();
    let bare = object.etag.trim_matches('"');
    for (etag, status) in [(object.etag.as_str(), 304), (bare, 304), ("other", 200)] {
        let get = Request::key("GET", object.bucket.name(), "key").header("if-none-match", etag);
        assert_eq!(connection.exchange(&endpoint().sign(get)).status, status);
    }
}
