//! Requests that drop-in mode answers as MinIO does. `make minio-test` compares with the real server.

use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::Server;

use super::{accepts, send, with_variables};
use crate::typed_files::{assert_contains, one_disk};

const DROP_IN: (&str, &str) = ("MINIO_BROWSER", "on");
const LOCAL: &str = "http://localhost:3000";
const SITE: &str = "https://localhost.example.test";

fn start(variables: &[(&str, &str)]) -> (Scratch, Server) {
    let (scratch, options) = one_disk();
    let options = with_variables(options.env("DEFAULT_BUCKETS", "bucket"), variables);
    (scratch, Server::start(&options))
}

fn on_key(method: &'static str) -> Request {
    Request::key(method, "bucket", "key")
}

/// Whether a page may send a header. The preflight and the request itself must agree.
fn allows(server: &Server, path: &str, origin: &str, header: &str) -> bool {
    let [preflight, actual] = ["OPTIONS", "GET"].map(|method| {
        let request = Request::new(method, path)
            .host("localhost")
            .header("origin", origin)
            .header("access-control-request-method", "GET")
            .header("access-control-request-headers", header);
        server
            .root()
            .send_as_is(request)
            .header("access-control-allow-origin")
            .is_some()
    });
    assert_eq!(preflight, actual, "{path} {origin}");
    actual
}

#[test]
fn default_origins_depend_on_mode_keys_and_variables() {
    let keys = |key| {
        [
            DROP_IN,
            ("CAIRN_ROOT_ACCESS_KEY", key),
            ("CAIRN_ROOT_SECRET_KEY", key),
        ]
    };
    for (variables, expected) in [
        (&[][..], [false, false]),
        (&keys("own-keys"), [true, true]),
        (&keys("minioadmin"), [true, false]),
        (
            &[("MINIO_API_CORS_ALLOW_ORIGIN", "*a*,https://*.test")],
            [false, true],
        ),
        (&[DROP_IN, ("CAIRN_DEV_CORS_ORIGINS", "")], [false, false]),
    ] {
        let (_scratch, server) = start(variables);
        for path in ["/", "/missing", "/bucket/key"] {
            let allowed = [LOCAL, SITE].map(|origin| allows(&server, path, origin, "range"));
            assert_eq!(allowed, expected, "{variables:?} {path}");
        }
    }
}

#[test]
fn rules_of_a_bucket_replace_the_default_origins() {
    let (_scratch, server) = start(&[DROP_IN]);
    let rules = format!(
        "<CORSConfiguration><CORSRule><AllowedOrigin>{SITE}</AllowedOrigin><AllowedMethod>GET</AllowedMethod>\
         <AllowedHeader>range</AllowedHeader></CORSRule></CORSConfiguration>"
    );
    let put = Request::new("PUT", "/bucket")
        .query("cors", "")
        .header("content-md5", md5_base64(rules.as_bytes()));
    send(&server, put.body(rules)).ok();
    assert!(allows(&server, "/bucket/key", SITE, "range"));
    assert!(!allows(&server, "/bucket/key", SITE, "other"));
    assert!(!allows(&server, "/bucket/key", LOCAL, "range"));
}

#[test]
fn canned_acl_is_accepted_and_grants_only_where_acls_are_enabled() {
    let (_scratch, server) = start(&[DROP_IN]);
    let with_acl = |request: Request, acl| send(&server, request.header("x-amz-acl", acl));
    let anonymous = |path| {
        server
            .root()
            .send_as_is(Request::new("GET", path).host("localhost"))
            .status
    };
    for request in [
        on_key("PUT"),
        on_key("POST").query("uploads", ""),
        Request::new("PUT", "/other"),
    ] {
        with_acl(request, "public-read").ok();
    }
    for path in ["/other", "/bucket/key"] {
        assert_eq!(anonymous(path), 403);
        let put = || Request::new("PUT", path).query("acl", "");
        with_acl(put(), "public-read").assert_error(400, "AccessControlListNotSupported");
        with_acl(put(), "private").ok();
    }
    with_acl(on_key("PUT"), "public-read").ok();
    assert_eq!(server.log().matches("ignored an ACL").count(), 1);
    send(
        &server,
        Request::new("DELETE", "/bucket").query("ownershipControls", ""),
    )
    .ok();
    assert_eq!(anonymous("/bucket/key"), 403);
    with_acl(on_key("PUT"), "public-read").ok();
    assert_eq!(anonymous("/bucket/key"), 200);
}

#[test]
fn public_bucket_serves_unsigned_requests_as_minio_only_in_drop_in_mode() {
    let for_everybody =
        |action| statement("Allow", action, "arn:aws:s3:::bucket/key*") + ",'Principal':'*'";
    let public = document(&["s3:GetObject", "s3:PutObject"].map(for_everybody));
    for (variables, expected) in [
        (&[][..], [400, 403, 403, 403]),
        (&[DROP_IN], [200, 404, 403, 200]),
    ] {
        let (_scratch, server) = start(variables);
        let root = server.root();
        root.send(on_key("PUT")).ok();
        root.put_bucket_policy("bucket", &public);
        let requests = [
            on_key("GET").query("response-content-disposition", "attachment"),
            Request::key("GET", "bucket", "key-that-is-missing"),
            Request::key("GET", "bucket", "private"),
            on_key("POST").query("uploads", ""),
        ];
        assert_eq!(
            requests.map(|request| root.send_as_is(request).status),
            expected
        );
    }
}

#[test]
fn extensions_are_refused_by_name_and_never_reach_a_bucket() {
    let (_scratch, server) = start(&[("DEFAULT_BUCKETS", "bucket,minio")]);
    let archive = || on_key("PUT").header("x-amz-meta-snowball-auto-extract", "true");
    for request in [
        archive(),
        on_key("GET").header("x-minio-extract", "true"),
        Request::new("PUT", "/minio/kms/v1/key/create"),
        Request::new("GET", "/").query("events", "s3:ObjectCreated:*"),
    ] {
        let refused = send(&server, request.header("user-agent", "MinIO (linux)"));
        refused.assert_error(501, "NotImplemented");
        assert_contains(&refused.text(), &["MinIO"]);
    }
    send(&server, archive()).ok();
    send(&server, Request::new("PUT", "/minio/admin/notes")).ok();
}

#[test]
fn placeholders_for_roles_and_long_sessions_work_only_in_drop_in_mode() {
    for (variables, lenient) in [(&[][..], 400), (&[DROP_IN], 200)] {
        let (_scratch, server) = start(variables);
        for (arn, seconds, status) in [
            ("arn:x:ignored:by:minio:", "900", lenient),
            ("arn:xxx:xxx:xxx:xxxx", "604800", lenient),
            ("arn:aws:iam::123456789012:role/mistyped", "900", 403),
            ("", "900", 400),
        ] {
            let parameters = [
                ("RoleArn", arn),
                ("RoleSessionName", "name"),
                ("DurationSeconds", seconds),
            ];
            assert_eq!(
                server.root().sts("AssumeRole", &parameters).status,
                status,
                "{arn}"
            );
        }
    }
}

#[test]
fn named_kms_key_exists_and_survives_a_restart() {
    let (_scratch, server) = start(&[("MINIO_KMS_SECRET_KEY", "my-key:canary")]);
    let put = on_key("PUT")
        .header("x-amz-server-side-encryption", "aws:kms")
        .header("x-amz-server-side-encryption-aws-kms-key-id", "my-key");
    send(&server, put.body("data")).ok();
    let options = server.options().clone();
    server.kill();
    let server = Server::start(&options);
    assert_eq!(send(&server, on_key("GET")).text(), "data");
    assert!(!server.log().contains("canary"));
}

#[test]
fn root_user_may_be_an_email_address() {
    let user = "me+s3@example.test";
    let (_scratch, server) = start(&[("CAIRN_ROOT_ACCESS_KEY", user)]);
    let secret = server.signer().secret_key;
    assert!(accepts(&server, user, &secret));
    let session = server
        .root()
        .with_key(user, &secret)
        .assume_role("arn:xxx:xxx:xxx:xxxx", &[]);
    session.send(on_key("PUT")).ok();
}

#[test]
fn each_variable_without_effect_is_named_in_a_warning() {
    let ignored = [
        "MINIO_COMPRESSION_ENABLE",
        "MINIO_IDENTITY_OPENID_CLIENT_SECRET",
        "MINIO_KMS_SECRET_KEY",
        "MINIO_NOTIFY_WEBHOOK_QUEUE_DIR_A",
        "MINIO_NOTIFY_WEBHOOK_ENDPOINT_OFF",
        "RUSTFS_OBS_ENDPOINT",
        "LOCALSTACK_AUTH_TOKEN",
        "PERSISTENCE",
        "SERVICES",
    ];
    let mut variables = ignored.map(|name| (name, "canary")).to_vec();
    variables.extend([
        DROP_IN,
        ("MINIO_EMPTY", ""),
        ("LOCALSTACK_SERVICES", "s3,sts"),
    ]);
    let (_scratch, server) = start(&variables);
    let log = server.log();
    let warnings: String = log.lines().filter(|line| line.contains("WARN")).collect();
    for (name, _) in variables {
        assert_eq!(
            warnings.contains(name),
            ignored.contains(&name),
            "{name}: {log}"
        );
    }
    assert!(!log.contains("canary"));
}
