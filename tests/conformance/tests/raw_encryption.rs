//! SSE-S3, SSE-KMS and SSE-C in writes, reads, copies and multipart uploads.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_conformance::{Bucket, Dialect};
use cairn_dev_tests::checksum::{md5_base64, md5_hex};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::SigningTime;
use cairn_dev_tests::wait;

use crate::encryption_requests::{
    BUCKET_KEY, CONTEXT, CUSTOMER_ALGORITHM, CUSTOMER_KEY, KEY_ID, SSE, Sse,
    buckets_of_both_dialects, completion, customer_key, etag,
};
use crate::samples::{assert_bytes, content};
use crate::upload_requests::{attributes, copying, creation, element, fail, object, succeed};

#[test]
fn each_form_returns_its_bytes_and_only_sse_s3_reveals_the_md5() {
    let bucket = &Bucket::create_blocking();
    for sse in Sse::ALL {
        for len in [0, 100, 16_384, 150_000] {
            let body = content("key", len);
            let put = sse.select(object("PUT", bucket)).body(body.clone());
            let damaged = put.clone().header("content-md5", md5_base64(b"other"));
            fail(bucket, damaged, 400, "BadDigest");
            let stored = sse.succeed(bucket, put.header("content-md5", md5_base64(&body)));
            assert_eq!(etag(&stored) == md5_hex(&body), sse == Sse::S3);
            let head = sse.succeed(bucket, sse.unlock(object("HEAD", bucket)));
            assert_eq!(etag(&head), etag(&stored));
            let size = succeed(bucket, sse.unlock(attributes(bucket, "ObjectSize")));
            assert_eq!(element(&size, "ObjectSize"), len.to_string());
            let get = sse.unlock(object("GET", bucket));
            assert_bytes(&sse.succeed(bucket, get.clone()).body, &body);
            let tail = sse.succeed(bucket, get.header("range", "bytes=-50"));
            assert_bytes(&tail.body, &body[body.len().saturating_sub(50)..]);
        }
    }
}

#[test]
fn copies_get_the_form_of_their_target() {
    let bucket = &Bucket::create_blocking();
    let body = content("key", 70_000);
    for source in Sse::ALL {
        for target in [Sse::S3, Sse::Kms, Sse::Customer(2)] {
            let put = source.select(object("PUT", bucket)).body(body.clone());
            succeed(bucket, put);
            let upload = target.create_upload(bucket);
            let part = source.unlock_source(copying(bucket, upload.part(1, b"", None)));
            let part = part.header("x-amz-copy-source-range", "bytes=7-69999");
            let part = target.succeed(bucket, target.unlock(part));

            let onto_itself = source.unlock_source(copying(bucket, object("PUT", bucket)));
            target.succeed(bucket, target.select(onto_itself));
            let read = || target.succeed(bucket, target.unlock(object("GET", bucket)));
            assert_bytes(&read().body, &body);

            let complete = completion(&upload, &element(&part, "ETag"));
            target.succeed(bucket, target.unlock(complete));
            assert_bytes(&read().body, &body[7..]);
        }
    }
}

#[test]
fn copy_never_inherits_the_form_of_its_source() {
    for (dialect, bucket) in buckets_of_both_dialects() {
        for sse in Sse::ALL {
            succeed(&bucket, sse.select(object("PUT", &bucket)).body("body"));
            let other = |method| Request::key(method, bucket.name(), "other");
            succeed(&bucket, sse.unlock_source(copying(&bucket, other("PUT"))));
            let read = succeed(&bucket, other("GET"));
            assert_eq!(
                read.header(SSE),
                (dialect == Dialect::Aws).then_some("AES256")
            );
            assert_eq!(etag(&read), md5_hex(b"body"));
        }
    }
}

/// Sets a policy that denies all writes without this value of a header.
fn require_header(bucket: &Bucket, header: &str, value: &str) {
    let policy = format!(
        r#"{{"Statement": [{{"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject",
            "Resource": "arn:aws:s3:::{}/*", "Condition": {{"StringNotEquals": {{"s3:{header}": "{value}"}}}}}}]}}"#,
        bucket.name(),
    );
    let put_policy = Request::new("PUT", format!("/{}", bucket.name())).query("policy", "");
    succeed(bucket, put_policy.body(policy));
}

#[test]
fn new_policy_denies_an_unknown_algorithm_before_it_is_parsed() {
    let bucket = &Bucket::create_blocking();
    require_header(bucket, SSE, "AES256");
    let put = object("PUT", bucket).header(SSE, "AES192");
    fail(bucket, put, 403, "AccessDenied");
}

#[test]
fn parts_and_repeated_completions_satisfy_a_policy_by_the_form_of_their_upload() {
    for (sse, header) in [
        (Sse::S3, SSE),
        (Sse::Kms, KEY_ID),
        (Sse::Customer(1), CUSTOMER_ALGORITHM),
    ] {
        let bucket = &Bucket::create_blocking();
        let other_form = if sse == Sse::S3 { Sse::Kms } else { Sse::S3 };
        let upload = sse.create_upload(bucket);
        let other = other_form.create_upload(bucket);
        let create = sse.select(creation(bucket));
        require_header(bucket, header, create.value(header).unwrap());

        let part = sse.succeed(bucket, sse.unlock(upload.part(1, b"body", None)));
        assert_eq!(etag(&part) == md5_hex(b"body"), sse == Sse::S3);
        for _ in 0..2 {
            sse.succeed(bucket, sse.unlock(completion(&upload, etag(&part))));
        }
        sse.succeed(bucket, create);
        let relabelled = sse.select(other.part(1, b"body", None));
        for request in [object("PUT", bucket), creation(bucket), relabelled] {
            fail(bucket, request, 403, "AccessDenied");
        }
    }
}

#[test]
fn reads_of_an_sse_c_object_need_its_key() {
    for (dialect, bucket) in buckets_of_both_dialects() {
        let bucket = &bucket;
        let wrong = Sse::Customer(2);
        let put = object("PUT", bucket).body("body");
        succeed(bucket, Sse::Customer(1).select(put));
        let copy = copying(bucket, Request::key("PUT", bucket.name(), "other"));
        let reads = [
            object("GET", bucket),
            object("HEAD", bucket),
            object("GET", bucket).header("if-none-match", "*"),
            attributes(bucket, "Checksum"),
        ];
        let reads = reads.map(|read| (read.clone(), wrong.unlock(read)));
        let status = |request| bucket.endpoint().exchange(request).status;
        for (without_key, wrong_key) in reads
            .into_iter()
            .chain([(copy.clone(), wrong.unlock_source(copy))])
        {
            assert_eq!(status(without_key), 400);
            assert_eq!(
                status(wrong_key),
                if dialect == Dialect::Aws { 403 } else { 400 }
            );
        }
    }
}

#[test]
fn parts_of_an_sse_c_upload_need_its_key() {
    for (dialect, bucket) in buckets_of_both_dialects() {
        let bucket = &bucket;
        let sse = Sse::Customer(1);
        let wrong = Sse::Customer(2);
        let upload = sse.create_upload(bucket);
        let part = upload.part(1, b"body", None);
        let complete = completion(&upload, etag(&succeed(bucket, sse.unlock(part.clone()))));
        for request in [
            part.clone(),
            wrong.unlock(part),
            wrong.unlock(upload.request("GET")),
            wrong.unlock(complete.clone()),
            sse.unlock(Sse::S3.create_upload(bucket).part(1, b"body", None)),
        ] {
            fail(bucket, request, 400, "InvalidRequest");
        }
        succeed(bucket, upload.request("GET"));
        let without_key = bucket.endpoint().exchange(complete).status;
        assert_eq!(without_key, if dialect == Dialect::Aws { 200 } else { 400 });
    }
}

#[test]
fn kms_key_has_several_ids_and_a_disabled_one_opens_nothing() {
    for (dialect, bucket) in buckets_of_both_dialects() {
        let bucket = &bucket;
        let name = bucket.name();
        let Some(server) = bucket.endpoint().server() else {
            return cairn_dev_tests::skip::report("needs a server of its own");
        };
        let admin = |verb| assert!(server.admin(&["key", verb, name]).status.success());
        admin("create");
        let arn = format!("arn:aws:kms:us-east-1:000000000000:key/{name}");
        let context = STANDARD.encode(r#"{"team":"a"}"#);
        let put = object("PUT", bucket).header(SSE, "aws:kms").body("body");
        let put = put.header(CONTEXT, &context).header(BUCKET_KEY, "true");
        let without_id = bucket.endpoint().exchange(put.clone()).status;
        assert_eq!(without_id, if dialect == Dialect::Aws { 200 } else { 400 });
        for id in [name, &format!("alias/{name}"), &arn] {
            let stored = succeed(bucket, put.clone().header(KEY_ID, id));
            assert_eq!(stored.header(CONTEXT), Some(context.as_str()));
            let read = succeed(bucket, object("GET", bucket));
            let reported = if dialect == Dialect::Aws { &arn } else { id };
            assert_eq!(read.header(KEY_ID), Some(reported));
            assert_eq!(read.header(BUCKET_KEY), Some("true"));
        }
        admin("disable");
        let is_refused = || bucket.endpoint().exchange(object("GET", bucket)).status != 200;
        assert!(wait::until(Duration::from_secs(30), is_refused));
        for request in [object("GET", bucket), put.header(KEY_ID, name)] {
            let refused = fail(bucket, request, 400, "KMS.DisabledException");
            assert_eq!(refused.field("Message"), format!("{arn} is disabled."));
        }
        Sse::Kms.succeed(bucket, object("HEAD", bucket));
    }
}

#[test]
fn presigned_url_carries_the_encryption_in_its_query() {
    let bucket = &Bucket::create_blocking();
    let endpoint = bucket.endpoint();
    for sse in Sse::ALL {
        let mut put = object("PUT", bucket).body("body");
        for (name, value) in sse.headers() {
            put = put.query(name, value);
        }
        let put = put.presigned(&endpoint.signer, &endpoint.host, SigningTime::now(), "60");
        sse.assert_reported(&endpoint.connect().exchange(&put));
        sse.succeed(bucket, sse.unlock(object("GET", bucket)));
    }
}

#[test]
fn signature_errors_and_the_log_contain_no_customer_key() {
    let bucket = &Bucket::create_blocking();
    let endpoint = bucket.endpoint();
    let key = customer_key(3);
    let mut signer = endpoint.signer.clone();
    signer.secret_key.push('x');
    let get = Sse::Customer(3).unlock(object("GET", bucket));
    let now = SigningTime::now();
    let in_query = object("GET", bucket).query(CUSTOMER_KEY, &key);
    let version_two = get.clone().header("date", now.http_date());
    let authorization = format!("AWS {}:{}", signer.access_key, signer.sign_v2(""));
    let start = &key[..8];
    let start_in_hex: Vec<_> = start.bytes().map(|byte| format!("{byte:02x}")).collect();
    for request in [
        get.signed(&signer, &endpoint.host),
        in_query.presigned(&signer, &endpoint.host, now, "60"),
        version_two
            .header("authorization", authorization)
            .host(&endpoint.host),
    ] {
        let text = endpoint.connect().exchange(&request).text();
        assert!(
            text.contains("SignatureDoesNotMatch") && text.contains(CUSTOMER_KEY),
            "{text}"
        );
        assert!(
            !text.contains(start) && !text.contains(&start_in_hex.join(" ")),
            "{text}"
        );
    }
    assert!(
        endpoint
            .server()
            .is_none_or(|server| !server.log().contains(start))
    );
}
