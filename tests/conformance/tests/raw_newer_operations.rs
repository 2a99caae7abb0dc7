//! Operations and headers that S3 added recently and the server does not support must be rejected, not
//! mistaken for older ones.

use cairn_conformance::{Bucket, endpoint};
use cairn_dev_tests::request::Request;

#[track_caller]
fn assert_not_implemented(request: Request) {
    let name = format!("{} {}", request.method, request.target());
    assert_eq!(endpoint().exchange(request).status, 501, "{name}");
}

#[tokio::test]
async fn unknown_subresources_are_rejected_without_effect() {
    let bucket = Bucket::create().await;
    let on_bucket = |method| Request::new(method, format!("/{}", bucket.name()));
    let on_key = |method| Request::key(method, bucket.name(), "key");
    bucket.put("key", b"body".to_vec()).await;
    for method in ["GET", "HEAD", "PUT", "DELETE"] {
        for name in ["future-setting", "futureSettingV2"] {
            assert_not_implemented(on_bucket(method).query(name, ""));
            assert_not_implemented(on_key(method).query(name, ""));
        }
    }
    assert_not_implemented(on_bucket("PUT").query("default-storage-class", ""));
    let upload = bucket.create_upload("key").await;
    let get_part = on_key("GET").query("part", "").query("partNumber", "1");
    assert_not_implemented(get_part.query("uploadId", upload));
    assert_eq!(bucket.get("key").await, b"body");
}

#[tokio::test]
async fn empty_arguments_and_cache_busters_are_accepted() {
    let bucket = Bucket::create().await;
    bucket.put("key", b"body".to_vec()).await;
    let path = format!("/{}", bucket.name());
    for name in ["prefix", "delimiter", "marker", "max-keys"] {
        let list = Request::new("GET", &path).query(name, "");
        assert_eq!(endpoint().exchange(list).status, 200, "{name}");
    }
    let get = || Request::key("GET", bucket.name(), "key");
    for (name, value) in [
        ("1700000000", ""),
        ("x-trace", ""),
        ("v", "2"),
        ("part", "1"),
    ] {
        let response = endpoint().exchange(get().query(name, value));
        assert_eq!(response.body, b"body", "{name}");
    }
    let policy = format!(
        r#"{{"Statement":[{{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::{}/*"}}]}}"#,
        bucket.name()
    );
    bucket
        .put_bucket_policy()
        .policy(policy)
        .send()
        .await
        .unwrap();
    let link = get().query("iefix", "").host(&endpoint().host);
    assert_eq!(endpoint().connect().exchange(&link).body, b"body");
}

#[tokio::test]
async fn unknown_kinds_of_object_lock_are_rejected() {
    let bucket = Bucket::with_object_lock().await;
    bucket.put("source", b"body".to_vec()).await;
    let request = |method| Request::key(method, bucket.name(), "key");
    let source = format!("{}/source", bucket.name());
    for (kind, value) in [
        ("event-hold", "ON"),
        ("event-hold-duration-days", "1"),
        ("future", "ON"),
    ] {
        for write in [
            request("PUT"),
            request("PUT").header("x-amz-copy-source", &source),
            request("POST").query("uploads", ""),
        ] {
            assert_not_implemented(write.header(&format!("x-amz-object-lock-{kind}"), value));
        }
    }
    assert!(!bucket.has("key").await);
}
