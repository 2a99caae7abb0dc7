//! HTTP Basic, Signature Version 4 and anonymous callers.

use cairn_dev_tests::checksum::sha256_hex;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::{CanonicalRequest, SigningTime};

use super::{ANN, ROOT, SUM, Store, assert_error, scalar};
use crate::wire::Protocol;

const NEEDS_TLS: (&str, &str) = ("CAIRN_ACTIVE_STORAGE_ALLOW_BASIC_WITHOUT_TLS", "false");

#[test]
fn basic_needs_a_valid_pair_of_keys() {
    let store = Store::start(&[]);
    let send = |keys| store.send(keys, store.sum("bucket/array"));
    assert_eq!(scalar(&send(ROOT)), SUM);
    assert_eq!(scalar(&send(ANN)), SUM);
    for secret in ["", "ann", "ann:secret2", ROOT[1]] {
        assert_error(&send([ANN[0], secret]), 401, &["SignatureDoesNotMatch"]);
    }
    for key in ["unknown", ""] {
        assert_error(&send([key, ANN[1]]), 401, &["InvalidAccessKeyId"]);
    }
    let anonymous = store.wire.send_unsigned(store.sum("bucket/array"));
    assert_error(&anonymous, 401, &["Access Denied"]);
    assert!(!store.wire.server.log().contains(ANN[1]));

    let removed = store.wire.server.admin(&["access-key", "delete", ANN[0]]);
    assert!(removed.status.success());
    let is_refused = || send(ANN).status == 401;
    assert!(cairn_dev_tests::wait::until(
        std::time::Duration::from_mins(1),
        is_refused
    ));
    assert_error(&send(ANN), 401, &["InvalidAccessKeyId"]);
}

#[test]
fn malformed_credentials_are_not_anonymous() {
    let store = Store::start(&[]);
    let public = Request::key("PUT", "bucket", "array").query("acl", "");
    store.as_owner(public.header("x-amz-acl", "public-read"));
    let request = || store.sum("bucket/array");
    assert_eq!(scalar(&store.wire.send_unsigned(request())), SUM);
    // `YW5ua2V5` is `annkey` without a colon.
    for value in [
        "",
        "Basic",
        "Basic !!",
        "Basic YW5ua2V5",
        "Basic /zr/",
        "Bearer x",
        "AWS4-HMAC-SHA256 x",
    ] {
        let response = store
            .wire
            .send_unsigned(request().header("authorization", value));
        assert_error(&response, 401, &[]);
    }
    let twice = super::with_basic(ANN, request());
    assert_error(&store.send(ANN, twice), 401, &["malformed"]);
}

#[test]
fn reusable_credentials_need_tls_of_the_server_or_of_a_trusted_proxy() {
    for (protocol, proxies, accepts_direct, accepts_forwarded) in [
        (Protocol::Http1, "10.0.0.1", false, false),
        (Protocol::Http1, "127.0.0.1", false, true),
        (Protocol::Http2OverTls, "", true, true),
    ] {
        let store = Store::start_with(
            protocol,
            &[NEEDS_TLS, ("CAIRN_S3_TRUSTED_PROXIES", proxies)],
        );
        let direct = store.sum("bucket/array");
        let forwarded = direct.clone().header("x-forwarded-proto", "https");
        assert_eq!(scalar(&store.wire.send_as(ANN, direct.clone())), SUM);
        for (request, is_accepted) in [(direct, accepts_direct), (forwarded, accepts_forwarded)] {
            let with_unsigned_body = store.wire.send_as(ANN, request.clone().unsigned());
            for response in [store.send(ANN, request), with_unsigned_body] {
                if is_accepted {
                    assert_eq!(scalar(&response), SUM);
                } else {
                    assert_error(&response, 401, &["active_storage.allow_basic_without_tls"]);
                }
            }
        }
    }
}

#[test]
fn signature_covers_the_body() {
    let store = Store::start(&[]);
    store.put("other", [1]);
    let wire = &store.wire;
    let now = SigningTime::now();
    let signer = wire.server.signer();
    let host = wire.host();
    let request = || store.sum("bucket/array");
    let with_other_body = |request: Request| request.body(store.sum("bucket/other").body);

    let as_for_s3 = request().signed(&signer, &host);
    assert_eq!(scalar(&wire.send_unsigned(as_for_s3.clone())), SUM);
    let changed = wire.send_unsigned(with_other_body(as_for_s3));
    assert_error(&changed, 400, &["XAmzContentSHA256Mismatch"]);

    // Botocore's `SigV4Auth` signs the hash of the body, but does not send it.
    let unsigned = request().host(&host).header("x-amz-date", now.stamp());
    let canonical = CanonicalRequest {
        service: "s3",
        method: "POST",
        path: &unsigned.path,
        query: &[],
        headers: &unsigned.headers,
        payload: &sha256_hex(&unsigned.body),
    };
    let authorization = signer.authorization(now, canonical).0;
    let without_hash = unsigned.header("authorization", authorization);
    assert_eq!(scalar(&wire.send_unsigned(without_hash.clone())), SUM);
    let changed = wire.send_unsigned(with_other_body(without_hash));
    assert_error(&changed, 401, &["SignatureDoesNotMatch"]);

    let wrong_secret = wire.send_as([ANN[0], "wrong"], request());
    assert_error(&wrong_secret, 401, &["SignatureDoesNotMatch"]);
    let old = request().signed_at(&signer, &host, now.shifted(-3_600)).0;
    assert_error(&wire.send_unsigned(old), 401, &["RequestTimeTooSkewed"]);

    let date = now.http_date();
    let signature = signer.sign_v2(&format!("POST\n\napplication/json\n{date}\n/v2/sum"));
    let authorization = format!("AWS {}:{signature}", signer.access_key);
    let version_two = request()
        .header("date", date)
        .header("authorization", authorization);
    assert_error(&wire.send_unsigned(version_two), 401, &["Version 4"]);
}

#[test]
fn presigned_url_is_refused() {
    let store = Store::start(&[]);
    let signer = store.wire.server.signer();
    let host = store.wire.host();
    let request = store.sum("bucket/array").without("content-length");
    let presigned = request.presigned(&signer, &host, SigningTime::now(), "600");
    let response = store.wire.send_unsigned(presigned);
    assert_error(&response, 401, &["Presigned URLs", "Authorization header"]);
}
