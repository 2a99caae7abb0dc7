//! Behaviour of the S3 port that is specific to `cairn dev`: health paths, the route of the test controls,
//! lenient and automatic creation of buckets, and additional root keys.

use std::{fs, thread};

use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, Options, SECRET_KEY};
use cairn_dev_tests::sign::SigningTime;
use cairn_dev_tests::xml;
use serde_json::json;

use crate::wire::{Protocol, Wire};

const HEALTH_PATHS: [&str; 11] = [
    "/minio/health/live",
    "/minio/health/ready",
    "/minio/health/cluster",
    "/minio/health/cluster/read",
    "/health",
    "/health/live",
    "/health/ready",
    "/healthz",
    "/readyz",
    "/status",
    "/_localstack/health",
];

/// Starts a server with these environment variables.
fn start(label: &str, variables: &[(&str, &str)]) -> Wire {
    let set = |options: Options, (name, value): &(&str, &str)| options.env(name, value);
    Wire::start_with(label, Protocol::Http1, |options| {
        variables.iter().fold(options, set)
    })
}

/// Variable of MinIO that switches on drop-in mode and has no other effect on these tests.
const DROP_IN: (&str, &str) = ("MINIO_DOMAIN", "s3.example");

const AUTO_CREATE: (&str, &str) = ("CAIRN_DEV_AUTO_CREATE_BUCKETS", "true");

fn create(name: &str) -> Request {
    Request::new("PUT", format!("/{name}"))
}

fn create_in_region(name: &str, region: &str) -> Request {
    let location = format!("<LocationConstraint>{region}</LocationConstraint>");
    create(name).body(format!(
        "<CreateBucketConfiguration>{location}</CreateBucketConfiguration>"
    ))
}

fn bucket_names(wire: &Wire) -> Vec<String> {
    xml::texts(&wire.ok(Request::new("GET", "/")).body, "Name")
}

#[test]
fn health_paths_respond_without_a_signature() {
    Wire::with_each_protocol("health", |wire| {
        for path in HEALTH_PATHS {
            for method in ["GET", "HEAD"] {
                let response = wire.send_unsigned(Request::new(method, path));
                assert_eq!(response.status, 200, "{method} {path}");
                assert_eq!(response.body.is_empty(), method == "HEAD");
            }
        }
        for (path, awaited) in [
            ("health", r#""s3": "running""#),
            ("health", r#""s3": "available""#),
            ("init", r#""READY": true"#),
            ("init/ready", r#""completed": true"#),
        ] {
            let page = wire.send_unsigned(Request::new("GET", format!("/_localstack/{path}")));
            assert!(page.ok().text().contains(awaited), "{awaited}");
        }
    });
}

#[test]
fn other_requests_for_health_paths_are_s3_requests() {
    let wire = start("health-s3", &[DROP_IN]);
    let get = || Request::new("GET", "/health");
    assert_eq!(wire.send_unsigned(get().query("verbose", "1")).status, 200);
    let presigned = get().presigned(
        &wire.server.signer(),
        &wire.host(),
        SigningTime::now(),
        "60",
    );
    for response in [
        wire.send(get()),
        wire.send_unsigned(presigned),
        wire.send_unsigned(get().host("bucket.s3.example")),
        wire.send_unsigned(Request::new("DELETE", "/health")),
        wire.send_unsigned(Request::new("GET", "/health/other")),
        wire.send_unsigned(Request::new("GET", "/_cairn/faults").host("bucket.s3.example")),
    ] {
        assert_eq!(response.code().as_deref(), Some("NoSuchBucket"));
    }
}

#[test]
fn bucket_hides_no_health_path_and_keeps_its_objects() {
    let wire = Wire::start("health-bucket");
    for name in ["minio", "health", "healthz", "readyz", "status"] {
        wire.ok(create(name));
    }
    let live = |method| Request::new(method, "/minio/health/live");
    wire.ok(live("PUT").body("content"));
    for path in HEALTH_PATHS {
        let response = wire.send_unsigned(Request::new("GET", path));
        assert_eq!(response.status, 200, "{path}");
    }
    assert_eq!(wire.ok(live("GET")).text(), "content");
    for request in [
        Request::new("GET", "/status/"),
        Request::new("GET", "/status").query("list-type", "2"),
        Request::new("GET", "/status").query("prefix", "a"),
        live("GET").query("versionId", "null"),
    ] {
        assert_eq!(wire.send_unsigned(request).status, 403);
    }
}

#[test]
fn drop_in_mode_changes_the_rules_of_create_bucket() {
    let code = |wire: &Wire, request| wire.send(request).code().unwrap_or_default();
    let plain = Wire::start("create-plain");
    plain.ok(create("bucket"));
    plain.ok(create("bucket"));
    let elsewhere = || create_in_region("elsewhere", "eu-west-3");
    assert_eq!(code(&plain, elsewhere()), "InvalidLocationConstraint");

    let drop_in = start("create-drop-in", &[DROP_IN]);
    drop_in.ok(elsewhere());
    assert_eq!(
        code(&drop_in, create("elsewhere")),
        "BucketAlreadyOwnedByYou"
    );
    for name in ["minio", "health", "healthz", "readyz", "status"] {
        let refused = drop_in.send(create(name));
        assert_eq!(refused.code().as_deref(), Some("InvalidBucketName"));
        assert!(refused.text().contains("reserved"), "{}", refused.text());
    }
    drop_in.ok(create("healthy"));

    let with_region = start("create-region", &[("MINIO_REGION", "eu-north-1")]);
    assert_eq!(code(&with_region, elsewhere()), "InvalidLocationConstraint");
    with_region.ok(create_in_region("bucket", "eu-north-1"));
}

#[test]
fn missing_bucket_is_created_on_first_signed_use() {
    let wire = start("auto-create", &[AUTO_CREATE, DROP_IN]);
    let put = |bucket: &str| Request::key("PUT", bucket, "key").body("content");
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| wire.ok(put("first")));
        }
    });
    let controls = Request::new("GET", "/first").query("ownershipControls", "");
    assert!(wire.ok(controls).text().contains("BucketOwnerEnforced"));
    assert_eq!(
        wire.control(Request::new("POST", "/_cairn/reset")).status,
        200
    );
    wire.ok(put("first"));

    // The first request fails, but it has had an effect: the bucket exists now.
    for effect in [None, Some("none")] {
        let missing = wire.send(Request::key("GET", "second", "key"));
        assert_eq!(missing.code().as_deref(), Some("NoSuchKey"));
        assert_eq!(missing.header("x-cairn-effect"), effect);
    }

    let copy = Request::key("PUT", "first", "copy").header("x-amz-copy-source", "source/key");
    for response in [
        wire.send_unsigned(put("anonymous")),
        wire.send(Request::new("DELETE", "/deleted")),
        wire.send(put("status")),
        wire.send(copy),
    ] {
        assert_eq!(response.code().as_deref(), Some("NoSuchBucket"));
    }
    assert_eq!(
        wire.send_as([ACCESS_KEY, "wrong"], put("forged")).status,
        403
    );
    wire.set_faults(&[json!({"action": "error", "times": 1})]);
    assert_eq!(wire.send(put("faulty")).status, 503);
    assert_eq!(bucket_names(&wire), ["first", "second"]);
}

#[test]
fn missing_bucket_is_not_created_by_default() {
    let wire = start("auto-create-off", &[DROP_IN]);
    let response = wire.send(Request::key("PUT", "bucket", "key"));
    assert_eq!(response.code().as_deref(), Some("NoSuchBucket"));
}

#[test]
fn body_of_a_control_call_is_limited() {
    let wire = Wire::start("control-limit");
    let call = |len: usize| {
        let document = r#"{"faults":[]}"#;
        let padded = document.to_owned() + &" ".repeat(len - document.len());
        Request::new("PUT", "/_cairn/faults").body(padded)
    };
    let limit = 256 * 1024;
    assert_eq!(wire.control(call(limit)).status, 200);
    assert_eq!(wire.control(call(limit + 1)).status, 413);
    let chunked = call(limit + 1).header("transfer-encoding", "chunked");
    assert_eq!(wire.control(chunked).status, 413);
    assert_eq!(
        wire.send_as([ACCESS_KEY, SECRET_KEY], create("_cairn"))
            .status,
        400
    );
}

#[test]
fn access_key_of_a_stored_user_never_signs_as_root() {
    let wire = Wire::start_with("further-keys", Protocol::Http1, |mut options| {
        let users = options.home.join("users.toml");
        let user = "[[user]]\nid = \"user\"\naccess_key = \"minioadmin\"\nsecret_key = \"secret-of-the-user\"";
        fs::write(&users, user).unwrap();
        // Without configured keys, the server accepts all well-known pairs.
        options.prefix = [
            "env",
            "-u",
            "CAIRN_ROOT_ACCESS_KEY",
            "-u",
            "CAIRN_ROOT_SECRET_KEY",
        ]
        .map(str::to_owned)
        .into();
        options.args(&["--provision", users.to_str().unwrap()])
    });
    let list = |keys| {
        let response = wire.send_as(keys, Request::new("GET", "/bucket"));
        response.code().unwrap_or_default()
    };
    assert_eq!(
        wire.send_as(["cairnadmin"; 2], create("bucket")).status,
        200
    );
    assert_eq!(list(["test"; 2]), "");
    assert_eq!(list(["rustfsadmin"; 2]), "");
    assert_eq!(list(["test", "rustfsadmin"]), "SignatureDoesNotMatch");
    assert_eq!(list(["minioadmin"; 2]), "SignatureDoesNotMatch");
    assert_eq!(list(["minioadmin", "secret-of-the-user"]), "AccessDenied");
}
