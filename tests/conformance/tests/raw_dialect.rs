//! Responses that differ between S3 servers, in the dialect of AWS and in the dialect of Ceph's gateway.

use cairn_conformance::{Bucket, Dialect, Endpoint, MIN_PART_BYTES, completed_upload};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use crate::samples::content;

const BOTH: [Dialect; 2] = [Dialect::Aws, Dialect::Ceph];

/// Expected status and error code in each dialect; the code is empty for a successful request.
struct ExpectedByDialect {
    aws: (u16, &'static str),
    ceph: (u16, &'static str),
}

impl ExpectedByDialect {
    #[track_caller]
    fn check(&self, endpoint: &Endpoint, response: &Response) {
        let (status, code) = match endpoint.dialect {
            Dialect::Aws => self.aws,
            Dialect::Ceph => self.ceph,
        };
        let found = (response.status, response.code().unwrap_or_default());
        let dialect = endpoint.dialect;
        assert_eq!(
            found,
            (status, code.to_owned()),
            "{dialect:?}: {}",
            response.text()
        );
    }
}

fn list(bucket: &Bucket) -> Request {
    Request::new("GET", format!("/{}", bucket.name())).query("list-type", "2")
}

fn exchange(bucket: &Bucket, request: Request) -> Response {
    bucket.endpoint().exchange(request)
}

#[tokio::test]
async fn url_encoding_of_spaces_in_listed_keys() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        bucket.put("a b+c/d%20", b"1".to_vec()).await;
        let response = exchange(&bucket, list(&bucket).query("encoding-type", "url"));
        let key = match dialect {
            Dialect::Aws => "a+b%2Bc/d%2520",
            Dialect::Ceph => "a%20b%2Bc/d%2520",
        };
        assert_eq!(xml::text(&response.body, "Key").as_deref(), Some(key));
    }
}

#[tokio::test]
async fn empty_continuation_token_and_repeated_start_after() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        for key in ["a", "b", "c"] {
            bucket.put(key, b"1".to_vec()).await;
        }
        let empty = exchange(&bucket, list(&bucket).query("continuation-token", ""));
        let expected_by_dialect = ExpectedByDialect {
            aws: (400, "InvalidArgument"),
            ceph: (200, ""),
        };
        expected_by_dialect.check(bucket.endpoint(), &empty);

        let first = list(&bucket)
            .query("max-keys", "1")
            .query("start-after", "a");
        let first = exchange(&bucket, first);
        assert_eq!(xml::text(&first.body, "StartAfter").as_deref(), Some("a"));
        let token = xml::text(&first.body, "NextContinuationToken").unwrap();
        let next = list(&bucket).query("continuation-token", token);
        let next = exchange(&bucket, next.query("start-after", "a"));
        assert_eq!(xml::texts(&next.body, "Key"), ["c"]);
        let repeated = xml::text(&next.body, "StartAfter");
        let expected = (dialect == Dialect::Ceph).then(|| "a".to_owned());
        assert_eq!(repeated, expected, "{dialect:?}");
    }
}

#[tokio::test]
async fn additional_write_conditions_need_ceph_dialect() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let own = bucket.put("key", b"1".to_vec()).await.e_tag.unwrap();
        let put = |key: &str, name: &str, value: &str| {
            let put = Request::key("PUT", bucket.name(), key).body("2");
            exchange(&bucket, put.header(name, value))
        };
        let other = "\"00000000000000000000000000000000\"";
        for (key, name, value, ceph) in [
            ("absent", "if-match", "*", (404, "NoSuchKey")),
            (
                "key",
                "if-none-match",
                own.as_str(),
                (412, "PreconditionFailed"),
            ),
            ("key", "if-none-match", other, (200, "")),
            ("key", "if-match", "*", (200, "")),
        ] {
            let aws = (501, "NotImplemented");
            let expected_by_dialect = ExpectedByDialect { aws, ceph };
            expected_by_dialect.check(bucket.endpoint(), &put(key, name, value));
        }
        assert!(!bucket.has("absent").await);
    }
}

#[tokio::test]
async fn part_listed_twice_in_completion() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let upload = bucket.create_upload("key").await;
        let first = bucket.put_part("key", &upload, 1, b"first".to_vec()).await;
        let second = bucket.put_part("key", &upload, 1, b"second".to_vec()).await;
        let part = |etag: Option<&str>| {
            let etag = etag.unwrap().trim_matches('"');
            format!("<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>")
        };
        let body = format!(
            "<CompleteMultipartUpload>{}{}</CompleteMultipartUpload>",
            part(first.e_tag()),
            part(second.e_tag())
        );
        let complete = Request::key("POST", bucket.name(), "key").query("uploadId", &upload);
        let expected_by_dialect = ExpectedByDialect {
            aws: (400, "InvalidPartOrder"),
            ceph: (200, ""),
        };
        expected_by_dialect.check(bucket.endpoint(), &exchange(&bucket, complete.body(body)));
        if dialect == Dialect::Ceph {
            assert_eq!(bucket.get("key").await, b"second");
        }
    }
}

#[tokio::test]
async fn errors_for_missing_parts_and_ranges() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        bucket.put("key", b"12345".to_vec()).await;
        let get = Request::key("GET", bucket.name(), "key").query("partNumber", "2");
        let expected_by_dialect = ExpectedByDialect {
            aws: (416, "InvalidPartNumber"),
            ceph: (400, "InvalidPart"),
        };
        expected_by_dialect.check(bucket.endpoint(), &exchange(&bucket, get));

        let upload = bucket.create_upload("copy").await;
        let copy = Request::key("PUT", bucket.name(), "copy")
            .query("partNumber", "1")
            .query("uploadId", &upload)
            .header("x-amz-copy-source", format!("/{}/key", bucket.name()));
        let beyond = copy.header("x-amz-copy-source-range", "bytes=0-5");
        let expected_by_dialect = ExpectedByDialect {
            aws: (400, "InvalidArgument"),
            ceph: (416, "InvalidRange"),
        };
        expected_by_dialect.check(bucket.endpoint(), &exchange(&bucket, beyond));
    }
}

#[tokio::test]
async fn error_for_invalid_checksum_in_completion() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let create = Request::key("POST", bucket.name(), "key").query("uploads", "");
        let create = create.header("x-amz-checksum-algorithm", "SHA256");
        let upload = xml::text(&exchange(&bucket, create).body, "UploadId").unwrap();
        let put = bucket.upload_part("key").upload_id(&upload).part_number(1);
        let algorithm = aws_sdk_s3::types::ChecksumAlgorithm::Sha256;
        let put = put
            .checksum_algorithm(algorithm)
            .body(b"body".to_vec().into());
        let part = put.send().await.unwrap();
        let body = format!(
            "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{}</ETag><ChecksumSHA256>{}</ChecksumSHA256>\
             </Part></CompleteMultipartUpload>",
            part.e_tag().unwrap(),
            part.checksum_sha256().unwrap()
        );
        let complete = Request::key("POST", bucket.name(), "key").query("uploadId", &upload);
        let complete = complete.header("x-amz-checksum-sha256", "bad").body(body);
        let expected_by_dialect = ExpectedByDialect {
            aws: (400, "InvalidRequest"),
            ceph: (400, "BadDigest"),
        };
        expected_by_dialect.check(bucket.endpoint(), &exchange(&bucket, complete));
    }
}

#[tokio::test]
async fn delete_with_size_condition_needs_ceph_dialect() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let size = |value: &str| {
            let delete = Request::key("DELETE", bucket.name(), "key");
            exchange(&bucket, delete.header("x-amz-if-match-size", value))
        };
        let aws = (501, "NotImplemented");
        bucket.put("key", b"12345".to_vec()).await;
        for (value, ceph) in [("6", (412, "PreconditionFailed")), ("5", (204, ""))] {
            let expected_by_dialect = ExpectedByDialect { aws, ceph };
            expected_by_dialect.check(bucket.endpoint(), &size(value));
        }
        assert_eq!(bucket.has("key").await, dialect == Dialect::Aws);
    }
}

#[tokio::test]
async fn encoding_of_non_ascii_metadata() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let put = Request::key("PUT", bucket.name(), "key").body("1");
        let put = put.header("x-amz-meta-name", "Zo\u{eb}");
        assert_eq!(exchange(&bucket, put).status, 200);
        let head = bucket
            .endpoint()
            .sign(Request::key("GET", bucket.name(), "key"));
        let mut connection = bucket.endpoint().connect();
        connection.send(&head.head());
        let response = connection.read_response("GET").unwrap();
        let value = response.header("x-amz-meta-name");
        match dialect {
            Dialect::Aws => assert_eq!(value, Some("=?UTF-8?Q?Zo=C3=AB?=")),
            // The harness reads headers as UTF-8, but this header is ISO 8859-1.
            Dialect::Ceph => assert!(value.unwrap().starts_with("Zo"), "{value:?}"),
        }
    }
}

#[tokio::test]
async fn quotas_and_counters_are_returned_in_ceph_dialect() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        for key in ["a", "b", "c"] {
            bucket.put(key, b"123".to_vec()).await;
        }
        let head = Request::new("HEAD", format!("/{}", bucket.name()));
        let head = exchange(&bucket, head.query("read-stats", "true"));
        assert_eq!(head.status, 200);
        let usage = exchange(&bucket, Request::new("GET", "/").query("usage", ""));
        assert_eq!(usage.status, 200);
        let quota = xml::text(&usage.body, "QuotaMaxBuckets");
        match dialect {
            Dialect::Aws => {
                assert_eq!(head.header("x-rgw-object-count"), None);
                assert_eq!(quota, None);
            }
            Dialect::Ceph => {
                assert_eq!(head.header("x-rgw-object-count"), Some("3"));
                assert_eq!(head.header("x-rgw-bytes-used"), Some("9"));
                assert_eq!(quota.as_deref(), Some("1000"));
            }
        }
        let unordered = list(&bucket).query("allow-unordered", "true");
        let expected_by_dialect = ExpectedByDialect {
            aws: (200, ""),
            ceph: (400, "InvalidArgument"),
        };
        let delimited = exchange(&bucket, unordered.query("delimiter", "/"));
        expected_by_dialect.check(bucket.endpoint(), &delimited);
    }
}

#[tokio::test]
async fn delete_marker_header_of_missing_key() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let head = exchange(&bucket, Request::key("HEAD", bucket.name(), "absent"));
        assert_eq!(head.status, 404);
        let expected = (dialect == Dialect::Ceph).then_some("false");
        assert_eq!(head.header("x-amz-delete-marker"), expected);
    }
}

#[tokio::test]
async fn owner_can_create_existing_bucket_again_in_ceph_dialect() {
    let Some(bucket) = Bucket::create_with_dialect(Dialect::Ceph).await else {
        return;
    };
    bucket.put("kept", b"1".to_vec()).await;
    let again = exchange(&bucket, Request::new("PUT", format!("/{}", bucket.name())));
    assert_eq!(again.status, 200, "{}", again.text());
    let public = Request::new("PUT", format!("/{}", bucket.name()));
    let refused = exchange(&bucket, public.header("x-amz-acl", "public-read"));
    assert_eq!(refused.code().unwrap(), "BucketAlreadyOwnedByYou");
    assert_eq!(bucket.keys().await, ["kept"]);
}

#[tokio::test]
async fn error_for_default_retention_without_days() {
    for dialect in BOTH {
        let Some(endpoint) = cairn_conformance::endpoint_with_dialect(dialect) else {
            continue;
        };
        let bucket = Bucket::with_object_lock_at(endpoint).await;
        for period in ["<Days>0</Days>", "<Years>-1</Years>"] {
            let body = format!(
                "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
                 <Mode>GOVERNANCE</Mode>{period}</DefaultRetention></Rule></ObjectLockConfiguration>"
            );
            let put = Request::new("PUT", format!("/{}", bucket.name()));
            let response = exchange(&bucket, put.query("object-lock", "").body(body));
            let expected_by_dialect = ExpectedByDialect {
                aws: (400, "InvalidArgument"),
                ceph: (400, "InvalidRetentionPeriod"),
            };
            expected_by_dialect.check(endpoint, &response);
        }
    }
}

#[tokio::test]
async fn object_parts_without_checksums() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let upload = Request::key("POST", bucket.name(), "key").query("uploads", "");
        let upload = xml::text(&exchange(&bucket, upload).body, "UploadId").unwrap();
        let mut parts = Vec::new();
        for (number, len) in [(1, MIN_PART_BYTES), (2, 7)] {
            let body = content(&format!("{number}"), len);
            let put = Request::key("PUT", bucket.name(), "key")
                .query("partNumber", number.to_string())
                .query("uploadId", &upload);
            let stored = exchange(&bucket, put.body(body));
            let part = aws_sdk_s3::types::CompletedPart::builder().part_number(number);
            parts.push(part.e_tag(stored.header("etag").unwrap()).build());
        }
        let complete = bucket.complete_multipart_upload("key").upload_id(&upload);
        let complete = complete
            .multipart_upload(completed_upload(parts))
            .send()
            .await;
        complete.unwrap();
        let get = Request::key("GET", bucket.name(), "key").query("attributes", "");
        let value = exchange(
            &bucket,
            get.header("x-amz-object-attributes", "ObjectParts"),
        );
        assert_eq!(xml::text(&value.body, "PartsCount").as_deref(), Some("2"));
        let sizes = xml::texts(&value.body, "Size");
        match dialect {
            Dialect::Aws => assert!(sizes.is_empty(), "{}", value.text()),
            Dialect::Ceph => assert_eq!(sizes, [MIN_PART_BYTES.to_string(), "7".to_owned()]),
        }
    }
}

#[tokio::test]
async fn url_encoding_of_prefix_in_listing() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let list = Request::new("GET", format!("/{}", bucket.name()));
        let list = list.query("prefix", "a/ü").query("encoding-type", "url");
        let response = exchange(&bucket, list);
        let prefix = match dialect {
            Dialect::Aws => "a/%C3%BC",
            Dialect::Ceph => "a/ü",
        };
        assert_eq!(xml::text(&response.body, "Prefix").as_deref(), Some(prefix));
    }
}

#[tokio::test]
async fn order_of_groups_and_owner_in_acl() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let controls = "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>";
        let path = || format!("/{}", bucket.name());
        let controls = Request::new("PUT", path())
            .query("ownershipControls", "")
            .body(controls);
        assert_eq!(exchange(&bucket, controls).status, 200);
        let put = Request::new("PUT", path())
            .query("acl", "")
            .header("x-amz-acl", "public-read");
        assert_eq!(exchange(&bucket, put).status, 200);
        let response = exchange(&bucket, Request::new("GET", path()).query("acl", ""));
        let expected = match dialect {
            Dialect::Aws => ["FULL_CONTROL", "READ"],
            Dialect::Ceph => ["READ", "FULL_CONTROL"],
        };
        assert_eq!(xml::texts(&response.body, "Permission"), expected);
    }
}

#[tokio::test]
async fn policy_statement_that_never_applies() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let policy = format!(
            r#"{{"Version": "2012-10-17", "Statement": [{{"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject",
                "Resource": "arn:aws:s3:::{}"}}]}}"#,
            bucket.name()
        );
        let put = Request::new("PUT", format!("/{}", bucket.name())).query("policy", "");
        let expected_by_dialect = ExpectedByDialect {
            aws: (400, "MalformedPolicy"),
            ceph: (204, ""),
        };
        expected_by_dialect.check(bucket.endpoint(), &exchange(&bucket, put.body(policy)));
    }
}

#[tokio::test]
async fn anonymous_list_of_buckets() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let endpoint = bucket.endpoint();
        let list = Request::new("GET", "/").host(&endpoint.host);
        let response = endpoint.connect().exchange(&list);
        let expected_by_dialect = ExpectedByDialect {
            aws: (403, "AccessDenied"),
            ceph: (200, ""),
        };
        expected_by_dialect.check(endpoint, &response);
        assert!(xml::texts(&response.body, "Name").is_empty());
    }
}

#[tokio::test]
async fn error_for_invalid_checksum_header() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let put = Request::key("PUT", bucket.name(), "key").body("1");
        let expected_by_dialect = ExpectedByDialect {
            aws: (400, "InvalidRequest"),
            ceph: (400, "BadDigest"),
        };
        let response = exchange(&bucket, put.header("x-amz-checksum-sha256", "bad"));
        expected_by_dialect.check(bucket.endpoint(), &response);
        assert!(!bucket.has("key").await);
    }
}

#[tokio::test]
async fn tenant_in_bucket_name_needs_ceph_dialect() {
    for dialect in BOTH {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        for (tenant, ceph) in [("", (200, "")), ("other", (404, "NoSuchBucket"))] {
            let path = format!("/{tenant}%3A{}", bucket.name());
            let expected_by_dialect = ExpectedByDialect {
                aws: (400, "InvalidBucketName"),
                ceph,
            };
            expected_by_dialect.check(
                bucket.endpoint(),
                &exchange(&bucket, Request::new("GET", path)),
            );
        }
    }
}
