//! Responses have exactly the same XML elements and headers as those of AWS.

use cairn_conformance::{Bucket, Dialect, endpoint, unique_name};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

fn on_bucket(method: &'static str, bucket: &Bucket) -> Request {
    Request::new(method, format!("/{}", bucket.name()))
}

fn on_key(method: &'static str, bucket: &Bucket) -> Request {
    Request::key(method, bucket.name(), "key")
}

/// Asserts that the error has exactly these elements between its message and its request id.
#[track_caller]
fn assert_details(request: Request, expected: &[(&str, &str)]) {
    let text = endpoint().exchange(request).text();
    let element = |(name, value): &(&str, &str)| format!("<{name}>{value}</{name}>");
    let details = expected.iter().map(element).collect::<Vec<_>>().concat();
    assert!(
        text.contains(&format!("</Message>{details}<RequestId>")),
        "{text}"
    );
}

#[tokio::test]
async fn resource_and_display_names_depend_on_dialect() {
    for dialect in [Dialect::Aws, Dialect::Ceph] {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let count =
            |request, element| xml::texts(&bucket.endpoint().exchange(request).body, element).len();
        let in_ceph = usize::from(dialect == Dialect::Ceph);
        assert_eq!(count(on_key("GET", &bucket), "Resource"), in_ceph);
        bucket.put("key", Vec::new()).await;
        let upload = bucket.create_upload("key").await;
        let list = || on_bucket("GET", &bucket);
        for (request, names) in [
            (Request::new("GET", "/"), in_ceph),
            (list(), in_ceph),
            (list().query("versions", ""), in_ceph),
            (list().query("acl", ""), 2 * in_ceph),
            (on_key("GET", &bucket).query("acl", ""), 2 * in_ceph),
            // An initiator always has a display name.
            (list().query("uploads", ""), 1 + in_ceph),
            (
                on_key("GET", &bucket).query("uploadId", upload),
                1 + in_ceph,
            ),
        ] {
            let target = request.target();
            assert_eq!(count(request, "DisplayName"), names, "{dialect:?} {target}");
        }
    }
}

#[tokio::test]
async fn precondition_failed_names_the_condition() {
    let Some(bucket) = Bucket::create_with_dialect(Dialect::Aws).await else {
        return;
    };
    bucket.put("key", b"old".to_vec()).await;
    bucket.put("source", b"new".to_vec()).await;
    let head = endpoint().exchange(Request::key("HEAD", bucket.name(), "source"));
    let modified = head.header("last-modified").unwrap();
    let past = "Mon, 01 Jan 2001 00:00:00 GMT";
    let source = format!("{}/source", bucket.name());
    let copy = || on_key("PUT", &bucket).header("x-amz-copy-source", &source);
    for (request, name, value) in [
        (on_key("GET", &bucket), "If-Match", "other"),
        (on_key("GET", &bucket), "If-Unmodified-Since", past),
        (on_key("PUT", &bucket), "If-Match", "other"),
        (on_key("PUT", &bucket), "If-None-Match", "*"),
        (on_key("DELETE", &bucket), "If-Match", "other"),
        (copy(), "If-Match", "other"),
        (copy(), "If-None-Match", "*"),
        (copy(), "x-amz-copy-source-If-Match", "other"),
        (copy(), "x-amz-copy-source-If-None-Match", "*"),
        (copy(), "x-amz-copy-source-If-Modified-Since", modified),
        (copy(), "x-amz-copy-source-If-Unmodified-Since", past),
    ] {
        assert_details(
            request.header(&name.to_lowercase(), value),
            &[("Condition", name)],
        );
    }
    assert_eq!(bucket.get("key").await, b"old");
}

#[tokio::test]
async fn errors_name_their_argument() {
    let Some(bucket) = Bucket::create_with_dialect(Dialect::Aws).await else {
        return;
    };
    let put = |name, value: &str| on_key("PUT", &bucket).header(name, value);
    let source = "x-amz-copy-source";
    assert_details(
        put(source, "bucket"),
        &[("ArgumentName", source), ("ArgumentValue", source)],
    );
    assert_details(
        put("x-amz-object-lock-mode", "GOVERNANCE"),
        &[("ArgumentName", "x-amz-object-lock-retain-until-date")],
    );
    assert_details(put("x-amz-tagging", "aws:a=1"), &[("TagKey", "aws:a")]);
    assert_details(
        put("x-amz-tagging", "a=1,2"),
        &[("TagKey", "a"), ("TagValue", "1,2")],
    );
    let message = "We don't accept the provided value of If-Match header for this API";
    assert_details(
        put("if-match", "*"),
        &[("Header", "If-Match"), ("additionalMessage", message)],
    );
    let list = on_bucket("GET", &bucket).query("list-type", "2");
    assert_details(
        list.query("continuation-token", "wrong"),
        &[("ArgumentName", "continuation-token")],
    );
}

#[tokio::test]
async fn empty_values_are_read_as_on_aws() {
    let Some(bucket) = Bucket::create_with_dialect(Dialect::Aws).await else {
        return;
    };
    bucket
        .put_object("key")
        .tagging("a=1")
        .send()
        .await
        .unwrap();
    let clear = |request: Request| request.query("tagging", "").body("<Tagging/>");
    for (request, status) in [
        (
            Request::new("GET", "/").query("continuation-token", ""),
            200,
        ),
        (on_bucket("GET", &bucket).query("encoding-type", ""), 400),
        (clear(on_bucket("PUT", &bucket)), 204),
        (clear(on_key("PUT", &bucket)), 200),
    ] {
        let target = request.target();
        assert_eq!(endpoint().exchange(request).status, status, "{target}");
    }
    let tags = bucket.get_object_tagging("key").send().await.unwrap();
    assert_eq!(tags.tag_set, []);
}

#[tokio::test]
async fn times_have_whole_seconds() {
    let bucket = Bucket::create().await;
    bucket.put("key", Vec::new()).await;
    let upload = bucket.create_upload("key").await;
    bucket.put_part("key", &upload, 1, vec![1]).await;
    let list = || on_bucket("GET", &bucket);
    let source = format!("{}/key", bucket.name());
    let copy = Request::key("PUT", bucket.name(), "copy").header("x-amz-copy-source", source);
    for (request, element) in [
        (Request::new("GET", "/"), "CreationDate"),
        (list(), "LastModified"),
        (list().query("versions", ""), "LastModified"),
        (list().query("uploads", ""), "Initiated"),
        (
            on_key("GET", &bucket).query("uploadId", upload),
            "LastModified",
        ),
        (copy, "LastModified"),
    ] {
        let time = xml::text(&endpoint().exchange(request).body, element).unwrap();
        assert_eq!(time.split_once('.').unwrap().1, "000Z", "{element}");
    }
}

#[tokio::test]
async fn buckets_report_arn_and_region() {
    let bucket = Bucket::named(unique_name(), endpoint());
    let arn = Some(format!("arn:aws:s3:::{}", bucket.name()));
    assert_eq!(bucket.create_bucket().send().await.unwrap().bucket_arn, arn);
    assert_eq!(bucket.head_bucket().send().await.unwrap().bucket_arn, arn);
    let list = bucket.client().list_buckets().prefix(bucket.name());
    assert_eq!(list.send().await.unwrap().buckets()[0].bucket_arn, arn);
    let region = Some(endpoint().signer.region.as_str());
    for method in ["HEAD", "GET"] {
        let allowed = endpoint().exchange(on_bucket(method, &bucket));
        assert_eq!(allowed.header("x-amz-bucket-region"), region);
        let unsigned = on_bucket(method, &bucket).host(&endpoint().host);
        let denied = endpoint().connect().exchange(&unsigned);
        assert_eq!(
            (denied.status, denied.header("x-amz-bucket-region")),
            (403, region)
        );
    }
}

#[tokio::test]
async fn bucket_not_empty_mentions_versions() {
    let bucket = Bucket::versioned().await;
    bucket.put("key", Vec::new()).await;
    let text = endpoint().exchange(on_bucket("DELETE", &bucket)).text();
    assert!(
        text.contains("not empty. You must delete all versions in the bucket.<"),
        "{text}"
    );
}

#[tokio::test]
async fn range_over_the_whole_object_has_its_checksum() {
    let bucket = Bucket::create().await;
    let put = bucket.put("key", b"body".to_vec()).await;
    let get = on_key("GET", &bucket).header("x-amz-checksum-mode", "ENABLED");
    let response = endpoint().exchange(get.header("range", "bytes=-15"));
    assert_eq!(
        response.header("x-amz-checksum-crc32"),
        Some(put.checksum_crc32().unwrap())
    );
}

#[tokio::test]
async fn acceleration_checks_the_bucket_name_before_the_document() {
    let bucket = Bucket::named(format!("{}.dot", unique_name()), endpoint());
    bucket.create_bucket().send().await.unwrap();
    let put = on_bucket("PUT", &bucket).query("accelerate", "").body("<");
    assert_eq!(
        endpoint().exchange(put).code().as_deref(),
        Some("InvalidRequest")
    );
}
