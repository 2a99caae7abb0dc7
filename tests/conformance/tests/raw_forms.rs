//! Browser uploads with HTML forms.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_conformance::{Bucket, endpoint};
use cairn_dev_tests::checksum::Algorithm;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::SigningTime;
use cairn_dev_tests::xml;

use crate::encryption_requests::{CUSTOMER_KEY, Sse, customer_key};
use crate::samples::{assert_bytes, content};

const BOUNDARY: &str = "----boundary7MA4YWxkTrZu0gW";

/// Form with its fields, followed by the file.
struct Form {
    fields: Vec<(String, String)>,
    filename: &'static str,
    file: Vec<u8>,
}

impl Form {
    fn new(file: impl Into<Vec<u8>>) -> Self {
        Self {
            fields: Vec::new(),
            filename: "name.txt",
            file: file.into(),
        }
    }

    fn field(mut self, name: &str, value: &str) -> Self {
        self.fields.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Adds a policy with these conditions, signed with Signature Version 4 and valid for ten minutes.
    fn signed(self, bucket: &Bucket, conditions: &str) -> Self {
        let time = SigningTime::now();
        let signer = &endpoint().signer;
        let (_, credential) = signer.form_signature(time, "");
        let conditions = format!(
            "{{\"bucket\": \"{}\"}}, {{\"x-amz-credential\": \"{credential}\"}}, \
             {{\"x-amz-algorithm\": \"AWS4-HMAC-SHA256\"}}, {{\"x-amz-date\": \"{}\"}}, {conditions}",
            bucket.name(),
            time.stamp()
        );
        let policy = policy(&conditions, 600);
        let (signature, credential) = signer.form_signature(time, &policy);
        self.field("policy", &policy)
            .field("x-amz-algorithm", "AWS4-HMAC-SHA256")
            .field("x-amz-credential", &credential)
            .field("x-amz-date", &time.stamp())
            .field("x-amz-signature", &signature)
    }

    /// Adds a policy, signed with Signature Version 2.
    fn signed_v2(self, policy: &str) -> Self {
        let signer = &endpoint().signer;
        self.field("AWSAccessKeyId", &signer.access_key)
            .field("signature", &signer.sign_v2(policy))
            .field("policy", policy)
    }

    fn body(&self) -> Vec<u8> {
        let mut body = Vec::new();
        for (name, value) in &self.fields {
            let part = format!(
                "--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n"
            );
            body.extend_from_slice(part.as_bytes());
        }
        let head = format!(
            "--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"file\"; filename=\"{}\"\r\n\
             Content-Type: application/octet-stream\r\n\r\n",
            self.filename
        );
        body.extend_from_slice(head.as_bytes());
        body.extend_from_slice(&self.file);
        body.extend_from_slice(format!("\r\n--{BOUNDARY}--\r\n").as_bytes());
        body
    }

    fn request(&self, bucket: &Bucket) -> Request {
        let body = self.body();
        Request::new("POST", format!("/{}", bucket.name()))
            .header("host", endpoint().host.clone())
            .header(
                "content-type",
                format!("multipart/form-data; boundary={BOUNDARY}"),
            )
            .header("content-length", body.len().to_string())
            .body(body)
    }

    fn post(&self, bucket: &Bucket) -> Response {
        endpoint().connect().exchange(&self.request(bucket))
    }
}

/// Creates a Base64 policy that expires after `seconds`.
fn policy(conditions: &str, seconds: i64) -> String {
    let stamp = SigningTime::now().shifted(seconds).stamp();
    let field = |from: usize, len: usize| &stamp[from..from + len];
    let end = format!(
        "{}-{}-{}T{}:{}:{}Z",
        field(0, 4),
        field(4, 2),
        field(6, 2),
        field(9, 2),
        field(11, 2),
        field(13, 2)
    );
    STANDARD.encode(format!(
        "{{\"expiration\": \"{end}\", \"conditions\": [{conditions}]}}"
    ))
}

fn get(bucket: &Bucket, key: &str) -> Response {
    endpoint().exchange(Request::key("GET", bucket.name(), key))
}

#[track_caller]
fn assert_absent(bucket: &Bucket, key: &str) {
    assert_eq!(
        get(bucket, key).status_and_code(),
        (404, "NoSuchKey".to_owned())
    );
}

const ANY_KEY: &str = r#"["starts-with", "$key", ""]"#;

#[test]
fn signed_form_stores_file_with_headers_of_its_fields() {
    let bucket = Bucket::create_blocking();
    let conditions = format!(
        r#"{ANY_KEY}, {{"acl": "bucket-owner-full-control"}}, ["starts-with", "$Content-Type", "text/"], ["eq", "$x-amz-meta-color", "red"],
           {{"Cache-Control": "no-cache"}}, ["content-length-range", 1, 100]"#
    );
    let form = Form::new("content")
        .field("KEY", "a/${filename}")
        .field("acl", "bucket-owner-full-control")
        .field("Content-Type", "text/plain")
        .field("x-amz-meta-Color", "red")
        .field("Cache-Control", "no-cache")
        .field("x-ignore-me", "anything");
    let response = form.signed(&bucket, &conditions).post(&bucket);
    assert_eq!(response.status, 204, "{}", response.text());
    assert!(response.body.is_empty());
    let stored = get(&bucket, "a/name.txt");
    assert_eq!(stored.body, b"content");
    assert_eq!(stored.header("content-type"), Some("text/plain"));
    assert_eq!(stored.header("x-amz-meta-color"), Some("red"));
    assert_eq!(stored.header("cache-control"), Some("no-cache"));
    assert_eq!(response.header("etag"), stored.header("etag"));
    let location = format!("http://{}/{}/a%2Fname.txt", endpoint().host, bucket.name());
    assert_eq!(response.header("location"), Some(location.as_str()));
}

#[test]
fn form_stores_files_of_all_sizes_exactly() {
    let bucket = Bucket::create_blocking();
    for len in [0, 1, 16_384, 16_385, 1_000_000, 4_194_304, 9_000_001] {
        let bytes = content("form", len);
        let form = Form::new(bytes.clone()).field("key", "key");
        let response = form.signed(&bucket, ANY_KEY).post(&bucket);
        assert_eq!(response.status, 204, "{len}: {}", response.text());
        assert_bytes(&get(&bucket, "key").body, &bytes);
    }
}

#[test]
fn form_with_signature_version_2_is_accepted() {
    let bucket = Bucket::create_blocking();
    let conditions = format!(
        r#"{{"bUcKeT": "{}"}}, ["StArTs-WiTh", "$KeY", "\\$foo"]"#,
        bucket.name()
    );
    let good = policy(&conditions, 600);
    let form = Form::new("content").field("key", r"\$foo.txt");
    let response = form.signed_v2(&good).post(&bucket);
    assert_eq!(response.status, 204, "{}", response.text());
    assert_eq!(get(&bucket, r"\$foo.txt").body, b"content");
    let forged = Form::new("content")
        .field("key", r"\$foo.bar")
        .field("AWSAccessKeyId", &endpoint().signer.access_key)
        .field("signature", "bWq2s1WEIj+Ydj0vQ697zp+IXMU=")
        .field("policy", &good);
    let response = forged.post(&bucket);
    assert_eq!(
        response.status_and_code(),
        (403, "SignatureDoesNotMatch".to_owned())
    );
    assert_absent(&bucket, r"\$foo.bar");
    let expired = policy(&conditions, -600);
    let form = Form::new("content").field("key", r"\$foo.bar");
    let response = form.signed_v2(&expired).post(&bucket);
    assert_eq!(response.status_and_code(), (403, "AccessDenied".to_owned()));
    assert!(
        response
            .text()
            .contains("Invalid according to Policy: Policy expired.")
    );
}

#[test]
fn success_response_follows_form_fields() {
    let bucket = Bucket::create_blocking();
    let post = |name: &str, value: &str| {
        let conditions = format!(r#"{ANY_KEY}, {{"{name}": "{value}"}}"#);
        let form = Form::new("content").field("key", "a b").field(name, value);
        form.signed(&bucket, &conditions).post(&bucket)
    };
    for (requested, status) in [("200", 200), ("204", 204), ("404", 204)] {
        assert_eq!(post("success_action_status", requested).status, status);
    }
    let created = post("success_action_status", "201");
    assert_eq!(created.status, 201);
    let document = created.text();
    let bucket_element = format!("<Bucket>{}</Bucket><Key>a b</Key>", bucket.name());
    assert!(document.contains(&bucket_element), "{document}");
    let redirected = post("success_action_redirect", "http://here.test/done?x=1");
    assert_eq!(redirected.status, 303);
    let etag = redirected.header("etag").unwrap().trim_matches('"');
    let location = format!(
        "http://here.test/done?x=1&bucket={}&key=a%20b&etag=%22{etag}%22",
        bucket.name()
    );
    assert_eq!(redirected.header("location"), Some(location.as_str()));
}

#[test]
fn form_that_violates_policy_stores_nothing() {
    let bucket = Bucket::create_blocking();
    let form = || Form::new("content").field("key", "key");
    let narrow = |range: &str| format!(r#"{ANY_KEY}, ["content-length-range", {range}]"#);
    let key = r#"{"key": "other"}"#;
    for (form, status, code) in [
        (form().signed(&bucket, key), 403, "AccessDenied"),
        (
            form().field("acl", "private").signed(&bucket, ANY_KEY),
            403,
            "AccessDenied",
        ),
        (
            form().signed(&bucket, r#"{"bucket": "other"}"#),
            403,
            "AccessDenied",
        ),
        (
            form().signed(&bucket, &narrow("0, 6")),
            400,
            "EntityTooLarge",
        ),
        (
            form().signed(&bucket, &narrow("8, 9")),
            400,
            "EntityTooSmall",
        ),
        (
            form().signed(&bucket, &narrow("-1, 9")),
            400,
            "InvalidPolicyDocument",
        ),
        (
            form().signed(&bucket, &narrow("0")),
            400,
            "InvalidPolicyDocument",
        ),
        (form().signed(&bucket, "{}"), 400, "InvalidPolicyDocument"),
        (form().field("policy", "e30="), 403, "AccessDenied"),
        (form(), 403, "AccessDenied"),
        (
            Form::new("content").signed(&bucket, ANY_KEY),
            400,
            "UserKeyMustBeSpecified",
        ),
    ] {
        let response = form.post(&bucket);
        assert_eq!(
            response.status_and_code(),
            (status, code.to_owned()),
            "{}",
            response.text()
        );
        assert_absent(&bucket, "key");
    }
    let large = format!(r#"{ANY_KEY}, ["content-length-range", 0, 5000000]"#);
    let form = Form::new(content("large", 6_000_000)).field("key", "key");
    let response = form.signed(&bucket, &large).post(&bucket);
    assert_eq!(
        response.status_and_code(),
        (400, "EntityTooLarge".to_owned())
    );
    assert_absent(&bucket, "key");
}

#[test]
fn unsupported_form_field_is_not_implemented() {
    let bucket = Bucket::create_blocking();
    let conditions = format!(r#"{ANY_KEY}, ["starts-with", "$x-amz-server-side-encryption", ""]"#);
    let form = Form::new("content")
        .field("key", "key")
        .field("x-amz-server-side-encryption", "aws:kms:dsse");
    let response = form.signed(&bucket, &conditions).post(&bucket);
    assert_eq!(
        response.status_and_code(),
        (501, "NotImplemented".to_owned())
    );
    assert_absent(&bucket, "key");
}

#[test]
fn encryption_fields_select_each_form() {
    let bucket = Bucket::create_blocking();
    for sse in Sse::ALL {
        let mut form = Form::new("content").field("key", "key");
        let mut conditions = vec![ANY_KEY.to_owned()];
        for (name, value) in sse.headers() {
            form = form.field(name, &value);
            conditions.push(format!(r#"{{"{name}": "{value}"}}"#));
        }
        sse.assert_reported(&form.signed(&bucket, &conditions.join(",")).post(&bucket));
        let get = sse.unlock(Request::key("GET", bucket.name(), "key"));
        assert_eq!(sse.succeed(&bucket, get).body, b"content");
    }
}

#[test]
fn errors_repeat_no_customer_key_from_the_policy() {
    let bucket = Bucket::create_blocking();
    let key = customer_key(1);
    let policy = policy(&format!(r#"{{"{CUSTOMER_KEY}": "{key}"}}"#), 600);
    let signer = &endpoint().signer;
    for (signed, code) in [
        (policy.as_str(), "AccessDenied"),
        ("", "SignatureDoesNotMatch"),
    ] {
        let form = Form::new("content")
            .field("key", "key")
            .field("AWSAccessKeyId", &signer.access_key)
            .field("signature", &signer.sign_v2(signed))
            .field("policy", &policy);
        let text = form.post(&bucket).text();
        assert!(text.contains(code), "{text}");
        assert!(!text.contains(&key) && !text.contains(&policy), "{text}");
    }
}

#[test]
fn storage_class_field_is_stored() {
    let bucket = Bucket::create_blocking();
    let name = "x-amz-storage-class";
    let conditions = format!(r#"{ANY_KEY}, ["starts-with", "${name}", ""]"#);
    let form = Form::new("content")
        .field("key", "key")
        .field(name, "ONEZONE_IA");
    assert_eq!(form.signed(&bucket, &conditions).post(&bucket).status, 204);
    assert_eq!(get(&bucket, "key").header(name), Some("ONEZONE_IA"));
}

#[test]
fn checksum_field_is_verified() {
    let bucket = Bucket::create_blocking();
    for algorithm in Algorithm::ALL {
        let post = |value: &str| {
            let form = Form::new("content").field("key", "key");
            let form = form.field(algorithm.header(), value);
            form.signed(&bucket, ANY_KEY).post(&bucket)
        };
        let good = algorithm.value(b"content");
        assert_eq!(post(&good).status, 204, "{}", algorithm.name());
        let other = algorithm.value(b"other");
        assert_eq!(
            post(&other).status_and_code(),
            (400, "BadDigest".to_owned())
        );
        assert_eq!(post("sailor").status, 400);
    }
}

#[test]
fn truncated_or_malformed_form_stores_nothing() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let form = Form::new(content("form", 100_000)).field("key", "key");
    let form = form.signed(&bucket, ANY_KEY);
    let complete = form.request(&bucket);
    // The body ends before the declared length.
    let mut connection = endpoint.connect();
    connection.send(&complete.head());
    connection.send(&complete.body[..50_000]);
    connection.finish_sending().unwrap();
    if let Ok(response) = connection.read_response("POST") {
        assert_eq!(
            response.status_and_code(),
            (400, "IncompleteBody".to_owned())
        );
    }
    assert_absent(&bucket, "key");
    // The last boundary is missing, but the length is correct.
    let cut = complete.body.slice(..complete.body.len() - 10);
    let shortened = complete
        .clone()
        .with("content-length", cut.len().to_string());
    let response = endpoint.connect().exchange(&shortened.body(cut));
    assert_eq!(
        response.status_and_code(),
        (400, "MalformedPOSTRequest".to_owned())
    );
    for (kind, code) in [
        ("multipart/form-data", "MalformedPOSTRequest"),
        (
            "multipart/form-data; boundary=other",
            "MaxPostPreDataLengthExceededError",
        ),
    ] {
        let other = complete.clone().with("content-type", kind);
        let response = endpoint.connect().exchange(&other);
        assert_eq!(response.status_and_code(), (400, code.to_owned()), "{kind}");
    }
    let long = form
        .field("x-ignore-long", &"x".repeat(21_000))
        .post(&bucket);
    let code = "MaxPostPreDataLengthExceededError".to_owned();
    assert_eq!(long.status_and_code(), (400, code));
    assert_absent(&bucket, "key");
}

#[test]
fn fields_after_file_are_ignored_and_connection_stays_usable() {
    let endpoint = endpoint();
    let bucket = Bucket::create_blocking();
    let form = Form::new("content").field("key", "key");
    let form = form.signed(&bucket, ANY_KEY);
    let mut body = form.body();
    let tail = format!("\r\n--{BOUNDARY}--\r\n");
    body.truncate(body.len() - tail.len());
    let more = format!(
        "\r\n--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\nother\r\n--{BOUNDARY}--\r\n{}",
        "x".repeat(100_000)
    );
    body.extend_from_slice(more.as_bytes());
    let request = form.request(&bucket);
    let request = request
        .with("content-length", body.len().to_string())
        .body(body);
    let mut connection = endpoint.connect();
    let response = connection.exchange(&request);
    assert_eq!(response.status, 204, "{}", response.text());
    let next = endpoint.sign(Request::key("GET", bucket.name(), "key"));
    assert_eq!(connection.exchange(&next).body, b"content");
    assert_absent(&bucket, "other");
}

#[test]
fn headers_and_query_of_form_request_are_ignored() {
    let bucket = Bucket::create_blocking();
    let form = Form::new("content").field("key", "key");
    let form = form.signed(&bucket, ANY_KEY);
    let mut request = form.request(&bucket).query("x-amz-meta-b", "c");
    for (name, value) in [
        ("x-amz-meta-a", "b"),
        ("content-encoding", "gzip"),
        ("cache-control", "max-age=0"),
        ("expires", "0"),
        ("x-amz-storage-class", "GLACIER"),
    ] {
        request = request.header(name, value);
    }
    let response = endpoint().connect().exchange(&request);
    assert_eq!(response.status, 204, "{}", response.text());
    let stored = get(&bucket, "key");
    for name in [
        "x-amz-meta-a",
        "x-amz-meta-b",
        "content-encoding",
        "cache-control",
        "expires",
        "x-amz-storage-class",
    ] {
        assert_eq!(stored.header(name), None, "{name}");
    }
}

#[test]
fn location_names_the_bucket_once_in_each_addressing_style() {
    let bucket = Bucket::create_blocking();
    let form = Form::new("content").field("key", "key");
    let form = form.signed(&bucket, ANY_KEY);
    for (host, path) in [
        (
            format!("{}.s3.localhost:9000", bucket.name()),
            "/".to_owned(),
        ),
        (endpoint().host.clone(), format!("/{}/", bucket.name())),
    ] {
        let location = format!("http://{host}{path}key");
        let request = Request {
            path,
            ..form.request(&bucket).with("host", host)
        };
        let response = endpoint().connect().exchange(&request);
        assert_eq!(response.header("location"), Some(location.as_str()));
    }
}

#[test]
fn form_with_private_acl_and_tags_is_accepted_as_dotnet_writes_it() {
    let bucket = Bucket::create_blocking();
    let tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    let conditions = format!(r#"{ANY_KEY}, {{"acl": "private"}}, {{"tagging": "{tags}"}}"#);
    let form = Form::new("content")
        .field("key", "${filename}")
        .field("acl", "private")
        .field("tagging", tags)
        .signed(&bucket, &conditions);
    // .NET quotes the boundary but not the names, and starts each part with its type.
    let body = String::from_utf8(form.body())
        .unwrap()
        .replace('"', "")
        .replace("Content-Type: application/octet-stream\r\n", "")
        .replace(
            "Content-Disposition",
            "Content-Type: text/plain; charset=utf-8\r\nContent-Disposition",
        )
        .replace("name.txt", "name.txt; filename*=utf-8''name.txt");
    let request = form
        .request(&bucket)
        .with(
            "content-type",
            format!("multipart/form-data; boundary=\"{BOUNDARY}\""),
        )
        .with("content-length", body.len().to_string());
    let response = endpoint().connect().exchange(&request.body(body));
    assert_eq!(response.status, 204, "{}", response.text());
    let stored = get(&bucket, "name.txt");
    assert_eq!(stored.body, b"content");
    assert_eq!(stored.header("x-amz-tagging-count"), Some("1"));
}

#[test]
fn rejected_form_reports_the_failed_condition() {
    let bucket = Bucket::create_blocking();
    let form = |condition: &str| {
        let form = Form::new("content").field("key", "key");
        form.signed(&bucket, &format!("{ANY_KEY}, {condition}"))
    };
    for condition in [
        r#"["eq", "key", "key"]"#,
        r#"["content-length-range", "one", "9"]"#,
    ] {
        let response = form(condition).post(&bucket);
        assert_eq!(response.status, 403);
        let message = format!("Invalid according to Policy: Policy Condition failed: {condition}");
        assert_eq!(xml::text(&response.body, "Message"), Some(message));
    }
    let long = form(r#"["content-length-range", 0, 6]"#).post(&bucket);
    assert_eq!(xml::texts(&long.body, "ProposedSize"), ["7"]);
    let plain = form(ANY_KEY)
        .request(&bucket)
        .with("content-type", "text/plain");
    let response = endpoint().connect().exchange(&plain);
    assert_eq!(response.status, 412);
    let condition = "Bucket POST must be of the enclosure-type multipart/form-data";
    assert_eq!(xml::texts(&response.body, "Condition"), [condition]);
    assert_absent(&bucket, "key");
}

#[test]
fn metadata_is_literal_and_a_file_without_a_name_replaces_nothing() {
    let bucket = Bucket::create_blocking();
    for (sent, returned) in [
        ("ÄMÄZÕÑ S3", "=?UTF-8?Q?=C3=84M=C3=84Z=C3=95=C3=91_S3?="),
        ("\0\u{1}\u{2}", "=?UTF-8?B?AAEC?="),
        ("=?UTF-8?B?YWJj?=", "=?UTF-8?B?YWJj?="),
    ] {
        let form = Form::new("content")
            .field("key", "a-${filename}")
            .field("x-amz-meta-a", sent)
            .signed(
                &bucket,
                r#"["starts-with", "$key", ""], ["starts-with", "$x-amz-meta-a", ""]"#,
            );
        let body = String::from_utf8(form.body())
            .unwrap()
            .replace("; filename=\"name.txt\"", "");
        let request = form
            .request(&bucket)
            .with("content-length", body.len().to_string())
            .body(body);
        assert_eq!(endpoint().connect().exchange(&request).status, 204);
        assert_eq!(
            get(&bucket, "a-${filename}").header("x-amz-meta-a"),
            Some(returned)
        );
    }
}
