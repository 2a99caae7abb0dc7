//! Bucket policies are returned exactly as written, and take effect with the next request.

use cairn_conformance::{Bucket, assert_refused, endpoint, sdk_client, unique_name};
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

/// Formats a statement for all principals. `resource` is the part of the ARN after the bucket name, such as
/// `/*`.
fn statement(effect: &str, bucket: &Bucket, action: &str, resource: &str, more: &str) -> String {
    format!(
        "{{\"Effect\": \"{effect}\", \"Principal\": \"*\", \"Action\": {action}, \
         \"Resource\": \"arn:aws:s3:::{}{resource}\"{more}}}",
        bucket.name()
    )
}

fn allow(bucket: &Bucket, action: &str, resource: &str) -> String {
    statement("Allow", bucket, &format!("\"{action}\""), resource, "")
}

fn policy(statements: &[String]) -> String {
    let statements = statements.join(", ");
    format!("{{\"Version\": \"2012-10-17\", \"Statement\": [{statements}]}}")
}

fn policy_request(method: &'static str, bucket: &Bucket) -> Request {
    Request::new(method, format!("/{}", bucket.name())).query("policy", "")
}

fn set(bucket: &Bucket, statements: &[String]) {
    let put = policy_request("PUT", bucket).body(policy(statements));
    let response = endpoint().exchange(put);
    assert_eq!(response.status, 204, "{}", response.text());
}

fn unset(bucket: &Bucket) {
    let response = endpoint().exchange(policy_request("DELETE", bucket));
    assert_eq!(response.status, 204, "{}", response.text());
}

/// Prepares a request without a signature.
fn unsigned(request: Request) -> Request {
    let request = request.host(&endpoint().host);
    if request.body.is_empty() {
        return request;
    }
    let len = request.body.len().to_string();
    request.header("content-length", len)
}

fn anonymous(request: Request) -> Response {
    endpoint().connect().exchange(&unsigned(request))
}

fn key(method: &'static str, bucket: &Bucket, key: &str) -> Request {
    Request::key(method, bucket.name(), key)
}

fn denied() -> (u16, String) {
    (403, "AccessDenied".to_owned())
}

fn put(bucket: &Bucket, name: &str) -> String {
    let response = endpoint().exchange(key("PUT", bucket, name).body(name.to_owned()));
    assert_eq!(response.status, 200, "{}", response.text());
    let version = response.header("x-amz-version-id");
    version.unwrap_or_default().to_owned()
}

#[test]
fn policy_is_returned_byte_for_byte_until_deleted() {
    let bucket = Bucket::create_blocking();
    let absent = (404, "NoSuchBucketPolicy".to_owned());
    let get = || endpoint().exchange(policy_request("GET", &bucket));
    assert_eq!(get().status_and_code(), absent);
    unset(&bucket);
    let statements = [allow(&bucket, "s3:GetObject", "/*")];
    let text = format!("\n {}\t", policy(&statements));
    let put = policy_request("PUT", &bucket).body(text.clone());
    // A policy must start with a brace.
    assert_eq!(
        endpoint().exchange(put).status_and_code().1,
        "MalformedPolicy"
    );
    let text = policy(&statements).replace(", ", " ,\n\t");
    let put = policy_request("PUT", &bucket).body(text.clone());
    assert_eq!(endpoint().exchange(put).status, 204);
    assert_eq!(get().text(), text);
    assert_eq!(get().header("content-type"), Some("application/json"));
    unset(&bucket);
    assert_eq!(get().status_and_code(), absent);
}

#[test]
fn invalid_policy_is_rejected_and_keeps_old_policy() {
    let bucket = Bucket::create_blocking();
    let other = Bucket::create_blocking();
    let kept = [allow(&bucket, "s3:GetObject", "/*")];
    set(&bucket, &kept);
    for bad in [
        String::new(),
        "{}".to_owned(),
        "no".to_owned(),
        policy(&[]),
        policy(&[allow(&other, "s3:GetObject", "/*")]),
        policy(&[allow(&bucket, "s3:GetObject", "")]),
        policy(&[allow(&bucket, "s3:Fly", "/*")]),
    ] {
        let response = endpoint().exchange(policy_request("PUT", &bucket).body(bad.clone()));
        let status_and_code = response.status_and_code();
        assert_eq!(status_and_code.0, 400, "{bad}: {}", response.text());
        assert_eq!(status_and_code.1, "MalformedPolicy", "{bad}");
    }
    let get = endpoint().exchange(policy_request("GET", &bucket));
    assert_eq!(get.text(), policy(&kept));
}

#[test]
fn anonymous_requests_are_limited_to_actions_the_policy_allows() {
    let bucket = Bucket::create_blocking();
    for name in ["public/a", "private/a"] {
        put(&bucket, name);
    }
    assert_eq!(
        anonymous(key("GET", &bucket, "public/a")).status_and_code(),
        denied()
    );
    set(&bucket, &[allow(&bucket, "s3:GetObject", "/public/*")]);
    assert_eq!(anonymous(key("GET", &bucket, "public/a")).body, b"public/a");
    assert_eq!(anonymous(key("HEAD", &bucket, "public/a")).status, 200);
    let list = || Request::new("GET", format!("/{}", bucket.name()));
    for refused in [
        key("GET", &bucket, "private/a"),
        key("PUT", &bucket, "public/a").body("x"),
        key("DELETE", &bucket, "public/a"),
        key("POST", &bucket, "public/a").query("uploads", ""),
        list(),
        list().query("versions", ""),
        list().query("uploads", ""),
        list().query("location", ""),
        policy_request("GET", &bucket),
        policy_request("DELETE", &bucket),
        Request::new("DELETE", format!("/{}", bucket.name())),
    ] {
        let name = format!("{} {}", refused.method, refused.target());
        assert_eq!(anonymous(refused).status_and_code(), denied(), "{name}");
    }
    // The owner needs no permission from the policy.
    assert_eq!(bucket_keys(&bucket), ["private/a", "public/a"]);
    unset(&bucket);
    assert_eq!(
        anonymous(key("GET", &bucket, "public/a")).status_and_code(),
        denied()
    );
}

fn bucket_keys(bucket: &Bucket) -> Vec<String> {
    let list = endpoint().exchange(Request::new("GET", format!("/{}", bucket.name())));
    xml::texts(&list.body, "Key")
}

#[test]
fn policy_change_takes_effect_on_next_request() {
    let bucket = Bucket::create_blocking();
    put(&bucket, "key");
    let statements = [allow(&bucket, "s3:GetObject", "/*")];
    for round in 0..10 {
        set(&bucket, &statements);
        let get = anonymous(key("GET", &bucket, "key"));
        assert_eq!(get.status, 200, "round {round}");
        unset(&bucket);
        let get = anonymous(key("GET", &bucket, "key"));
        assert_eq!(get.status_and_code(), denied(), "round {round}");
    }
}

#[test]
fn missing_key_is_reported_only_with_list_permission() {
    let bucket = Bucket::create_blocking();
    set(&bucket, &[allow(&bucket, "s3:GetObject", "/*")]);
    let get = || anonymous(key("GET", &bucket, "absent")).status_and_code();
    assert_eq!(get(), denied());
    assert_eq!(anonymous(key("HEAD", &bucket, "absent")).status, 403);
    let absent = (404, "NoSuchKey".to_owned());
    let listed = ", \"Condition\": {\"StringLike\": {\"s3:prefix\": \"abs*\"}}";
    let list = statement("Allow", &bucket, "\"s3:ListBucket\"", "", listed);
    set(&bucket, std::slice::from_ref(&list));
    assert_eq!(get(), absent);
    assert_eq!(anonymous(key("HEAD", &bucket, "absent")).status, 404);
    assert_eq!(
        anonymous(key("GET", &bucket, "other")).status_and_code(),
        denied()
    );
    let deny = statement("Deny", &bucket, "\"s3:GetObject\"", "/*", "");
    set(&bucket, &[list, deny]);
    assert_eq!(get(), denied());
}

#[test]
fn deny_statement_overrides_owner_access() {
    let bucket = Bucket::create_blocking();
    put(&bucket, "key");
    let all = "[\"s3:GetObject\", \"s3:DeleteObject\"]";
    set(&bucket, &[statement("Deny", &bucket, all, "/key", "")]);
    for method in ["GET", "DELETE"] {
        let response = endpoint().exchange(key(method, &bucket, "key"));
        assert_eq!(response.status_and_code(), denied(), "{method}");
    }
    // The owner can always manage the policy, so that nobody loses access permanently.
    let deny = statement("Deny", &bucket, "\"s3:*\"", "", "");
    set(&bucket, &[deny]);
    let list = endpoint().exchange(Request::new("GET", format!("/{}", bucket.name())));
    assert_eq!(list.status_and_code(), denied());
    assert_eq!(
        endpoint().exchange(policy_request("GET", &bucket)).status,
        200
    );
    unset(&bucket);
    assert_eq!(bucket_keys(&bucket), ["key"]);
}

#[test]
fn version_requests_need_version_actions() {
    let bucket = Bucket::versioned_blocking();
    let version = put(&bucket, "key");
    let get = || key("GET", &bucket, "key");
    let named = || get().query("versionId", version.clone());
    set(&bucket, &[allow(&bucket, "s3:GetObject", "/*")]);
    assert_eq!(anonymous(get()).status, 200);
    assert_eq!(anonymous(named()).status_and_code(), denied());
    set(&bucket, &[allow(&bucket, "s3:GetObjectVersion", "/*")]);
    assert_eq!(anonymous(get()).status_and_code(), denied());
    assert_eq!(anonymous(named()).status, 200);
    let condition = ", \"Condition\": {\"StringEquals\": {\"s3:VersionId\": \"null\"}}";
    let null = statement("Allow", &bucket, "\"s3:GetObjectVersion\"", "/*", condition);
    set(&bucket, &[null]);
    assert_eq!(anonymous(named()).status_and_code(), denied());
    set(&bucket, &[allow(&bucket, "s3:DeleteObject", "/*")]);
    let delete = key("DELETE", &bucket, "key");
    let delete = anonymous(delete.query("versionId", version.clone()));
    assert_eq!(delete.status_and_code(), denied());
    assert_eq!(anonymous(key("DELETE", &bucket, "key")).status, 204);
}

#[test]
fn conditions_match_source_address_and_headers() {
    let bucket = Bucket::create_blocking();
    put(&bucket, "key");
    let get = || key("GET", &bucket, "key");
    let status_and_code = |condition: &str, request: Request| {
        let condition = format!(", \"Condition\": {{{condition}}}");
        let action = "[\"s3:GetObject\", \"s3:PutObject\"]";
        set(
            &bucket,
            &[statement("Allow", &bucket, action, "/*", &condition)],
        );
        anonymous(request).status
    };
    let from = |range: &str| format!("\"IpAddress\": {{\"aws:SourceIp\": \"{range}\"}}");
    for (condition, request, status) in [
        (from("127.0.0.0/8"), get(), 200),
        (from("192.0.2.0/24"), get(), 403),
        // Clients can set `X-Forwarded-For` to any value, so the server must not use it as the source
        // address.
        (
            from("192.0.2.0/24"),
            get().header("x-forwarded-for", "192.0.2.1"),
            403,
        ),
        (
            "\"Bool\": {\"aws:SecureTransport\": \"true\"}".to_owned(),
            get().header("x-forwarded-proto", "https"),
            403,
        ),
        (
            "\"StringLike\": {\"aws:Referer\": \"http://example.com/*\"}".to_owned(),
            get().header("referer", "http://example.com/a"),
            200,
        ),
        (
            "\"StringLike\": {\"aws:UserAgent\": \"tool*\"}".to_owned(),
            get().header("user-agent", "tool/1"),
            200,
        ),
        (
            "\"StringLike\": {\"aws:UserAgent\": \"tool*\"}".to_owned(),
            get().header("user-agent", "other"),
            403,
        ),
        (
            "\"DateGreaterThan\": {\"aws:CurrentTime\": \"2020-01-01T00:00:00Z\"}".to_owned(),
            get(),
            200,
        ),
    ] {
        let name = condition.clone();
        assert_eq!(status_and_code(&condition, request), status, "{name}");
    }
}

#[test]
fn list_conditions_match_prefix_and_max_keys() {
    let bucket = Bucket::create_blocking();
    put(&bucket, "public/a");
    let condition = ", \"Condition\": {\"StringLike\": {\"s3:prefix\": \"public/*\"}, \
                     \"NumericLessThanEquals\": {\"s3:max-keys\": \"10\"}}";
    let list = statement("Allow", &bucket, "\"s3:ListBucket\"", "", condition);
    set(&bucket, &[list]);
    let list = |prefix: &str, limit: &str| {
        let list = Request::new("GET", format!("/{}", bucket.name()));
        let list = list.query("list-type", "2").query("max-keys", limit);
        anonymous(list.query("prefix", prefix)).status
    };
    assert_eq!(list("public/", "10"), 200);
    assert_eq!(list("public/", "11"), 403);
    assert_eq!(list("", "10"), 403);
}

#[test]
fn delete_objects_authorizes_each_key_separately() {
    let bucket = Bucket::create_blocking();
    for name in ["public/a", "private/a"] {
        put(&bucket, name);
    }
    let document = "<Delete><Object><Key>public/a</Key></Object>\
                    <Object><Key>private/a</Key></Object></Delete>";
    let delete = || {
        let delete = Request::new("POST", format!("/{}", bucket.name())).query("delete", "");
        let delete = delete.header("content-md5", md5_base64(document.as_bytes()));
        anonymous(delete.body(document))
    };
    assert_eq!(delete().status_and_code(), denied());
    set(&bucket, &[allow(&bucket, "s3:DeleteObject", "/public/*")]);
    let response = delete();
    assert_eq!(response.status, 200, "{}", response.text());
    assert_eq!(xml::texts(&response.body, "Key"), ["public/a", "private/a"]);
    assert_eq!(xml::texts(&response.body, "Code"), ["AccessDenied"]);
    assert_eq!(bucket_keys(&bucket), ["private/a"]);
}

#[test]
fn copy_needs_read_permission_for_source() {
    let from = Bucket::create_blocking();
    let to = Bucket::create_blocking();
    for name in ["public/a", "private/a"] {
        put(&from, name);
    }
    let copy = |name: &str| {
        let source = format!("{}/{name}", from.name());
        anonymous(key("PUT", &to, "copy").header("x-amz-copy-source", source))
    };
    set(&to, &[allow(&to, "s3:PutObject", "/*")]);
    assert_eq!(copy("public/a").status_and_code(), denied());
    set(&from, &[allow(&from, "s3:GetObject", "/public/*")]);
    assert_eq!(copy("public/a").status, 200);
    assert_eq!(copy("private/a").status_and_code(), denied());
    assert_eq!(copy("public/absent").status_and_code(), denied());
    let source = format!("{}/public/*", from.name());
    let condition =
        format!(", \"Condition\": {{\"StringLike\": {{\"s3:x-amz-copy-source\": \"{source}\"}}}}");
    let put = statement("Allow", &to, "\"s3:PutObject\"", "/*", &condition);
    set(&to, &[put]);
    assert_eq!(copy("public/a").status, 200);
    let plain = anonymous(key("PUT", &to, "copy").body("x"));
    assert_eq!(plain.status_and_code(), denied());
}

/// Sends a write and calls `meanwhile` when half of its body is sent.
fn put_with_interruption(bucket: &Bucket, len: usize, meanwhile: impl FnOnce()) -> Response {
    let body = vec![b'x'; len];
    let request = unsigned(key("PUT", bucket, "key").body(body.clone()));
    let mut connection = endpoint().connect();
    connection.send(&request.head());
    connection.send(&body[..len / 2]);
    // This request gives the server time to authorize the write above. That write is not committed yet,
    // because half of its body is missing.
    let refused = anonymous(key("PUT", bucket, "other").body("x"));
    assert_eq!(refused.status, 200, "{}", refused.text());
    meanwhile();
    connection.send(&body[len / 2..]);
    connection.read_response("PUT").unwrap()
}

#[test]
fn write_is_reauthorized_when_policy_changes_during_upload() {
    let bucket = Bucket::create_blocking();
    for len in [1_000, 3_000_000] {
        set(&bucket, &[allow(&bucket, "s3:PutObject", "/*")]);
        let refused = put_with_interruption(&bucket, len, || unset(&bucket));
        assert_eq!(refused.status_and_code(), denied());
        let get = endpoint().exchange(key("GET", &bucket, "key"));
        assert_eq!(get.status, 404);

        set(&bucket, &[allow(&bucket, "s3:PutObject", "/*")]);
        let other = [
            allow(&bucket, "s3:PutObject", "/key"),
            allow(&bucket, "s3:GetObject", "/nothing"),
        ];
        let stored = put_with_interruption(&bucket, len, || set(&bucket, &other));
        assert_eq!(stored.status, 200, "{}", stored.text());
        let get = endpoint().exchange(key("GET", &bucket, "key"));
        assert_eq!(get.body.len(), len);
        let delete = endpoint().exchange(key("DELETE", &bucket, "key"));
        assert_eq!(delete.status, 204);
    }
}

#[test]
fn anonymous_get_from_missing_bucket_returns_no_such_bucket() {
    let get = anonymous(Request::key("GET", &unique_name(), "key"));
    assert_eq!(get.status_and_code(), (404, "NoSuchBucket".to_owned()));
}

#[tokio::test]
async fn policy_of_missing_bucket_returns_no_such_bucket() {
    let get = sdk_client().get_bucket_policy().bucket(unique_name());
    assert_refused(get.send().await, 404, "NoSuchBucket");
}
