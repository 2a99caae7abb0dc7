//! A caller may reduce exactly the objects that the caller may get.

use cairn_dev_tests::request::Request;
use serde_json::{Value, json};

use super::{ANN, BEN, SUM, Store, assert_error, scalar};

impl Store {
    /// Returns the callers who may reduce `array`, after checking that `GetObject` has the same result.
    #[track_caller]
    fn readers(&self, version: Option<&str>, headers: &[(&str, &str)]) -> Vec<&'static str> {
        let mut get = Request::key("GET", "bucket", "array");
        let mut sum = self.sum("bucket/array");
        if let Some(version) = version {
            get = get.query("versionId", version);
            sum = self.sum(&format!("bucket/array?versionId={version}"));
        }
        for (name, value) in headers {
            get = get.header(name, *value);
            sum = sum.header(name, *value);
        }
        let mut readers = Vec::new();
        for (name, keys) in [("ann", Some(ANN)), ("ben", Some(BEN)), ("anonymous", None)] {
            // The reduction comes first, so that it meets the cached settings of the bucket.
            let sum = sum.clone();
            let get = get.clone();
            let (reduced, got) = match keys {
                Some(keys) => (self.send(keys, sum), self.wire.send_as(keys, get)),
                None => (self.wire.send_unsigned(sum), self.wire.send_unsigned(get)),
            };
            match got.status_and_code() {
                (200, _) => {
                    assert_eq!(scalar(&reduced), SUM);
                    let charged = "x-amz-request-charged";
                    assert_eq!(reduced.header(charged), got.header(charged));
                    readers.push(name);
                }
                (403, code) => assert_error(&reduced, 401, &[&code]),
                (_, code) => assert_error(&reduced, 400, &[&code]),
            }
        }
        readers
    }

    fn set(&self, setting: &str, document: impl Into<String>) {
        let request = Request::new("PUT", "/bucket").query(setting, "");
        self.as_owner(request.body(document.into()));
    }

    fn set_policy(&self, statements: &[Value]) {
        let policy = json!({"Version": "2012-10-17", "Statement": statements});
        self.set("policy", policy.to_string());
    }
}

const ALL: [&str; 3] = ["ann", "ben", "anonymous"];

fn statement(effect: &str, action: &str) -> Value {
    let resources = ["arn:aws:s3:::bucket", "arn:aws:s3:::bucket/*"];
    json!({"Effect": effect, "Principal": {"AWS": ["*"]}, "Action": action, "Resource": resources})
}

fn allow_if(action: &str, operator: &str, key: &str, value: &str) -> Value {
    let mut statement = statement("Allow", action);
    statement["Condition"] = json!({operator: {key: value}});
    statement
}

#[test]
fn policies_and_their_conditions_apply() {
    let store = Store::start(&[]);
    assert_eq!(store.readers(None, &[]), ["ann"]);
    store.set_policy(&[statement("Allow", "s3:GetObject")]);
    assert_eq!(store.readers(None, &[]), ALL);
    store.set_policy(&[statement("Deny", "s3:GetObject")]);
    assert!(store.readers(None, &[]).is_empty());

    let tags = "<Tagging><TagSet><Tag><Key>open</Key><Value>yes</Value></Tag></TagSet></Tagging>";
    store.as_owner(
        Request::key("PUT", "bucket", "array")
            .query("tagging", "")
            .body(tags),
    );
    for (operator, key, value, expected) in [
        ("IpAddress", "aws:SourceIp", "127.0.0.0/8", &ALL[..]),
        ("IpAddress", "aws:SourceIp", "10.0.0.0/8", &["ann"]),
        ("Bool", "aws:SecureTransport", "true", &["ann"]),
        ("StringEquals", "aws:userid", "ben", &["ann", "ben"]),
        ("StringEquals", "s3:ExistingObjectTag/open", "yes", &ALL),
        ("StringEquals", "s3:ExistingObjectTag/open", "no", &["ann"]),
    ] {
        store.set_policy(&[allow_if("s3:GetObject", operator, key, value)]);
        assert_eq!(store.readers(None, &[]), expected, "{key}");
    }

    // A policy can require signatures, which excludes HTTP Basic.
    let version = "s3:signatureversion";
    store.set_policy(&[allow_if(
        "s3:GetObject",
        "StringEquals",
        version,
        "AWS4-HMAC-SHA256",
    )]);
    assert_eq!(
        scalar(&store.wire.send_as(BEN, store.sum("bucket/array"))),
        SUM
    );
    assert_error(
        &store.send(BEN, store.sum("bucket/array")),
        401,
        &["Access Denied"],
    );
}

#[test]
fn acls_payment_and_public_access_block_apply() {
    let store = Store::start(&[]);
    let acl = || Request::key("PUT", "bucket", "array").query("acl", "");
    store.as_owner(acl().header("x-amz-grant-read", "id=ben"));
    assert!(store.readers(None, &[]).contains(&"ben"));
    store.as_owner(acl().header("x-amz-acl", "public-read"));
    assert_eq!(store.readers(None, &[]), ALL);
    assert!(
        store
            .readers(None, &[("x-amz-expected-bucket-owner", "ben")])
            .is_empty()
    );

    let payment = |payer| {
        format!("<RequestPaymentConfiguration><Payer>{payer}</Payer></RequestPaymentConfiguration>")
    };
    store.set("requestPayment", payment("Requester"));
    assert_eq!(store.readers(None, &[]), ["ann"]);
    assert_eq!(
        store.readers(None, &[("x-amz-request-payer", "requester")]),
        ["ann", "ben"]
    );
    store.set("requestPayment", payment("BucketOwner"));
    assert_eq!(store.readers(None, &[]), ALL);

    let block = "<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls>\
                 </PublicAccessBlockConfiguration>";
    store.set("publicAccessBlock", block);
    assert_eq!(store.readers(None, &[]), ["ann"]);
}

#[test]
fn versions_and_delete_markers_are_read_as_by_get_object() {
    let store = Store::start(&[]);
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    store.set("versioning", enabled);
    let put = store.put("array", 0..24);
    let version = put.header("x-amz-version-id");
    store.put("array", [5]);
    assert_eq!(scalar(&store.send(ANN, store.sum("bucket/array"))), 5);
    store.set_policy(&[statement("Allow", "s3:GetObject")]);
    assert_eq!(store.readers(version, &[]), ["ann"]);
    let id = version.unwrap();
    store.set_policy(&[allow_if(
        "s3:GetObjectVersion",
        "StringEquals",
        "s3:VersionId",
        id,
    )]);
    assert_eq!(store.readers(version, &[]), ALL);
    assert_eq!(store.readers(Some("null"), &[]), ["ann"]);

    let deleted = store.as_owner(Request::key("DELETE", "bucket", "array"));
    assert!(
        store
            .readers(deleted.header("x-amz-version-id"), &[])
            .is_empty()
    );
    let latest = |keys| store.send(keys, store.sum("bucket/array"));
    assert_error(&latest(ANN), 400, &["NoSuchKey"]);
    // Only a caller who may list the bucket learns that a key is absent.
    store.set_policy(&[statement("Allow", "s3:GetObject")]);
    assert_error(&latest(BEN), 401, &["Access Denied"]);
    store.set_policy(&[statement("Allow", "s3:*")]);
    assert_error(&latest(BEN), 400, &["NoSuchKey"]);
}

#[test]
fn double_slash_does_not_reveal_a_forbidden_object() {
    let store = Store::start(&[]);
    let mut only_slashes = statement("Allow", "s3:GetObject");
    only_slashes["Resource"] = json!("arn:aws:s3:::bucket//*");
    store.set_policy(&[only_slashes]);
    // `array` exists, but Ben may not read it; `absent` does not exist.
    for name in ["array", "absent"] {
        let send = || store.send(BEN, store.sum(&format!("bucket//{name}")));
        assert_error(&send(), 401, &["Access Denied"]);
        store.put(&format!("/{name}"), [7]);
        assert_eq!(scalar(&send()), 7);
    }
}
