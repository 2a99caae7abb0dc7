//! Default encryption of buckets, also while it changes and while the cluster's default is off.

use cairn_conformance::{Bucket, Dialect, endpoint};
use cairn_dev_tests::checksum::md5_hex;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};

use crate::encryption_requests::{
    BUCKET_KEY, MANAGED_KEY, SSE, Sse, buckets_of_both_dialects, completion, configuration,
    default_rule, etag, put_rule,
};
use crate::samples::{assert_bytes, content};
use crate::upload_requests::{copying, creation, element, fail, object, succeed};

const NOT_FOUND: &str = "ServerSideEncryptionConfigurationNotFoundError";

/// Content of a rule that blocks SSE-C.
const BLOCKED: &str =
    "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>";

/// Lengths of an inline object and of an object on disks.
const LENGTHS: [u64; 2] = [100, 70_000];

fn put_kms_default(bucket: &str) -> Request {
    put_rule(bucket, &default_rule("aws:kms", MANAGED_KEY))
}

/// Sends a signed PUT with `Expect`, and calls `meanwhile` once the server waits for the body.
fn put_around(
    mut connection: Connection,
    put: &Request,
    meanwhile: impl FnOnce() -> Response,
) -> Response {
    connection.send(&put.head());
    assert_eq!(connection.read_head().unwrap().status, 100);
    assert!(meanwhile().status < 300);
    connection.send(&put.body);
    connection.read_response("PUT").unwrap()
}

#[test]
fn default_applies_to_all_writes_until_it_is_deleted() {
    for (dialect, bucket) in buckets_of_both_dialects() {
        let bucket = &bucket;
        let name = bucket.name();
        let put = || object("PUT", bucket).body("body");
        let assert_unconfigured = || {
            let stored = succeed(bucket, put());
            let get = configuration("GET", name);
            if dialect == Dialect::Aws {
                Sse::S3.assert_reported(&stored);
                assert_eq!(element(&succeed(bucket, get), "SSEAlgorithm"), "AES256");
            } else {
                assert_eq!(stored.header(SSE), None);
                fail(bucket, get, 404, NOT_FOUND);
            }
        };
        assert_unconfigured();
        let rule =
            default_rule("aws:kms", MANAGED_KEY) + "<BucketKeyEnabled>true</BucketKeyEnabled>";
        for write in [
            put(),
            creation(bucket),
            copying(bucket, object("PUT", bucket)),
        ] {
            succeed(bucket, put_rule(name, &rule));
            assert_eq!(
                Sse::Kms.succeed(bucket, write).header(BUCKET_KEY),
                Some("true")
            );
            let stored = succeed(bucket, configuration("GET", name));
            assert_eq!(element(&stored, "KMSMasterKeyID"), MANAGED_KEY);
            Sse::S3.succeed(bucket, Sse::S3.select(put()));
            assert_eq!(succeed(bucket, configuration("DELETE", name)).status, 204);
            assert_unconfigured();
        }
    }
}

#[test]
fn object_gets_the_default_that_holds_at_its_commit() {
    let bucket = &Bucket::create_blocking();
    let endpoint = endpoint();
    for len in LENGTHS {
        let body = content("key", len);
        let put = object("PUT", bucket).header("expect", "100-continue");
        let put = endpoint.sign(put.body(body.clone()));
        let to_s3 = put_rule(bucket.name(), &default_rule("AES256", ""));
        for (change, sse) in [(put_kms_default(bucket.name()), Sse::Kms), (to_s3, Sse::S3)] {
            sse.assert_reported(&put_around(endpoint.connect(), &put, || {
                endpoint.exchange(change)
            }));
            let read = sse.succeed(bucket, object("GET", bucket));
            assert_bytes(&read.body, &body);
            assert_eq!(etag(&read) == md5_hex(&body), sse == Sse::S3);
        }
    }
}

#[test]
fn configuration_that_rejects_a_write_takes_and_loses_effect_at_once() {
    let bucket = &Bucket::create_blocking();
    let put = || object("PUT", bucket).body("body");
    for (rule, write, status, code) in [
        (BLOCKED, Sse::Customer(1).select(put()), 403, "AccessDenied"),
        (
            &default_rule("aws:kms", "absent"),
            put(),
            400,
            "KMS.NotFoundException",
        ),
    ] {
        succeed(bucket, put_rule(bucket.name(), rule));
        fail(bucket, write.clone(), status, code);
        succeed(bucket, configuration("DELETE", bucket.name()));
        succeed(bucket, write);
    }
}

#[test]
fn block_of_customer_keys_stops_an_open_upload_until_it_is_lifted() {
    let bucket = &Bucket::create_blocking();
    let sse = Sse::Customer(1);
    succeed(bucket, object("PUT", bucket).body("source"));
    let upload = sse.create_upload(bucket);
    let stored = succeed(bucket, sse.unlock(upload.part(1, b"first", None)));
    let complete = completion(&upload, stored.header("etag").unwrap());
    let part = upload.part(2, b"second", None);
    let copy = copying(bucket, upload.request("PUT").query("partNumber", "3"));

    succeed(bucket, put_rule(bucket.name(), BLOCKED));

    let writes = [part, copy, complete.clone()].map(|write| sse.unlock(write));
    fail(bucket, complete, 403, "AccessDenied");
    for write in writes.clone() {
        fail(bucket, write, 403, "AccessDenied");
    }
    succeed(bucket, configuration("DELETE", bucket.name()));
    for write in writes {
        succeed(bucket, write);
    }
}

#[test]
fn cluster_without_default_encryption_claims_none_and_follows_its_buckets() {
    if endpoint().server().is_none() {
        return cairn_dev_tests::skip::report("needs a server of its own");
    }
    let scratch = Scratch::new("conformance-unencrypted");
    let options = Options::new(&scratch, scratch.disks(1)).env("CAIRN_ENCRYPTION_ENABLED", "false");
    let server = Server::start(&options);
    let sign = |request: Request| request.signed(&server.signer(), &options.s3.to_string());
    let send = |request| Connection::connect(options.s3).exchange(&sign(request));
    let key = |method| Request::key(method, "bucket", "key");
    let remove_default = || {
        send(configuration("DELETE", "bucket"));
        assert_eq!(
            send(configuration("GET", "bucket")).code().unwrap(),
            NOT_FOUND
        );
    };
    send(Request::new("PUT", "/bucket"));
    for len in LENGTHS {
        let body = content("key", len);
        remove_default();
        for response in [send(key("PUT").body(body.clone())), send(key("GET"))] {
            assert_eq!((response.status, response.header(SSE)), (200, None));
        }
        send(put_kms_default("bucket"));
        Sse::Kms.assert_reported(&send(key("PUT").body(body.clone())));
        assert_bytes(&send(key("GET")).body, &body);
    }

    // Bytes that are on disks without encryption cannot follow a new default.
    remove_default();
    let put = key("PUT").header("expect", "100-continue");
    let put = sign(put.body(content("other", 70_000)));
    let late = put_around(Connection::connect(options.s3), &put, || {
        send(put_kms_default("bucket"))
    });
    assert_eq!(late.header("x-cairn-reason"), Some("settings-changed"));
    assert_bytes(&send(key("GET")).body, &content("key", 70_000));
}
