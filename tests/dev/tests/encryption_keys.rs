//! `cairn admin key` and the settings of encryption, with their effects on clients.

use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server, run_until_exit};
use serde_json::{Value, json};

use crate::fixture::{BUCKET, KIB, runtime};

pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);
const SSE: &str = "x-amz-server-side-encryption";
const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";

#[test]
fn key_works_only_after_its_creation_and_while_it_is_enabled() {
    let scratch = Scratch::new("key-states");
    let server = start_with_bucket(&Options::new(&scratch, scratch.disks(1)));
    let unknown = (400, "KMS.NotFoundException".to_owned());
    assert_eq!(
        send(&server, put_kms("a", "pay")).status_and_code(),
        unknown
    );
    for action in ["rotate", "reseal", "disable", "enable"] {
        assert_refused(&server, &["key", action, "pay"], "does not exist");
    }
    assert_refused(&server, &["key", "create", "a/b"], "a key name has");
    assert_eq!(admin_json(&server, &["key", "create", "pay"])["version"], 1);
    assert_refused(&server, &["key", "create", "pay"], "exists already");
    succeed(&server, put_kms("a", "pay"));
    succeed(&server, put("other"));

    admin_json(&server, &["key", "disable", "alias/pay"]);
    for request in [get("a"), put_kms("b", "pay")] {
        let disabled = (400, "KMS.DisabledException".to_owned());
        assert_eq!(send(&server, request).status_and_code(), disabled);
    }
    assert_readable(&server, "other");
    assert_refused(&server, &["key", "rotate", "pay"], "is disabled");
    assert_refused(&server, &["key", "disable", "default"], "SSE-S3");
    let table = server.admin(&["key", "list"]).stdout;
    assert!(table.contains("\npay      disabled  1 "), "{table}");

    admin_json(&server, &["key", "enable", "pay"]);
    assert_readable(&server, "a");
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

#[test]
fn rotation_reseals_the_versions_and_uploads_of_its_key_and_changes_no_object() {
    let scratch = Scratch::new("key-rotation");
    let options = Options::new(&scratch, scratch.disks(1));
    let server = start_with_bucket(&options);
    admin_json(&server, &["key", "create", "pay"]);
    succeed(&server, put_kms("other", "pay"));
    succeed(&server, put("a"));
    succeed(&server, Request::new("PUT", "/second"));
    succeed(&server, Request::key("PUT", "second", "inline").body("x"));
    let parts = [content("parts").bytes()];
    let runtime = runtime();
    let client = server.client();
    let upload = runtime.block_on(client.upload_parts(BUCKET, "parts", &parts));
    let before = assert_readable(&server, "a");

    assert_eq!(
        admin_json(&server, &["key", "rotate", "default"]),
        json!({"name": "default", "version": 2, "resealed": 3, "current": 0, "unreadable": 0})
    );
    let (id, list) = upload.unwrap();
    let completion = Request::key("POST", BUCKET, "parts").query("uploadId", id);
    succeed(&server, completion.body(list));
    succeed(&server, put("later"));
    server.kill();
    let server = Server::start(&options);
    assert_eq!(
        server.admin(&["key", "reseal", "default"]).stdout.trim(),
        "key default: resealed 0 data keys, 4 already current"
    );
    for key in ["other", "parts", "later"] {
        assert_readable(&server, key);
    }
    let after = assert_readable(&server, "a");
    for header in ["etag", "last-modified"] {
        assert_eq!(after.header(header), before.header(header));
    }
}

#[test]
fn encryption_that_is_turned_off_is_not_claimed_and_old_objects_stay_readable() {
    let scratch = Scratch::new("encryption-off");
    let options = Options::new(&scratch, scratch.disks(1));
    let server = start_with_bucket(&options);
    succeed(&server, put("old"));
    assert_eq!(
        admin_json(&server, &["status"])["encryption"]["is_on"],
        true
    );
    server.kill();

    let server = Server::start(&options.env("CAIRN_ENCRYPTION_ENABLED", "off"));
    assert_eq!(succeed(&server, put("new")).header(SSE), None);
    succeed(&server, put("asked").header(SSE, "AES256"));
    for (key, claim) in [
        ("old", Some("AES256")),
        ("new", None),
        ("asked", Some("AES256")),
    ] {
        assert_eq!(assert_readable(&server, key).header(SSE), claim, "{key}");
    }
    let status = server.admin(&["status"]).stdout;
    assert!(
        status.contains("off, because encryption.enabled"),
        "{status}"
    );
}

#[test]
fn default_kms_key_of_a_server_in_memory_outlasts_a_reset() {
    let scratch = Scratch::new("key-in-memory");
    let options = Options::new(&scratch, Vec::new()).args(&["--in-memory"]);
    let server = start_with_bucket(&options.env("CAIRN_ENCRYPTION_DEFAULT_KMS_KEY", "pay"));
    admin_json(&server, &["key", "create", "pay"]);
    admin_json(&server, &["reset"]);
    succeed(&server, Request::new("PUT", format!("/{BUCKET}")));
    succeed(&server, put("a").header(SSE, "aws:kms"));
    let response = assert_readable(&server, "a");
    assert!(response.header(KEY_ID).unwrap().ends_with("pay"));
}

pub(crate) fn start_with_bucket(options: &Options) -> Server {
    let server = Server::start(options);
    succeed(&server, Request::new("PUT", format!("/{BUCKET}")));
    server
}

fn content(key: &str) -> Pattern {
    Pattern::of(key, 0, 100 * KIB)
}

pub(crate) fn put(key: &str) -> Request {
    Request::key("PUT", BUCKET, key).body(content(key).bytes())
}

pub(crate) fn put_kms(key: &str, key_id: &str) -> Request {
    put(key).header(SSE, "aws:kms").header(KEY_ID, key_id)
}

pub(crate) fn get(key: &str) -> Request {
    Request::key("GET", BUCKET, key)
}

pub(crate) fn send(server: &Server, request: Request) -> Response {
    let address = server.options().s3;
    Connection::connect(address).exchange(&request.signed(&server.signer(), &address.to_string()))
}

#[track_caller]
pub(crate) fn succeed(server: &Server, request: Request) -> Response {
    let response = send(server, request);
    assert_eq!(response.status, 200, "{}", response.text());
    response
}

/// Checks that an object has the bytes that `put` has written.
#[track_caller]
pub(crate) fn assert_readable(server: &Server, key: &str) -> Response {
    let response = succeed(server, get(key));
    assert!(response.body == content(key).bytes(), "{key}");
    response
}

#[track_caller]
pub(crate) fn admin_json(server: &Server, arguments: &[&str]) -> Value {
    let ran = server.admin(&[arguments, &["--json"]].concat());
    assert!(ran.status.success(), "{}{}", ran.stdout, ran.stderr);
    serde_json::from_str(&ran.stdout).unwrap()
}

#[track_caller]
pub(crate) fn assert_refused(server: &Server, arguments: &[&str], reason: &str) {
    let ran = server.admin(arguments);
    assert_eq!(ran.status.code(), Some(1), "{arguments:?}");
    assert!(ran.stderr.contains(reason), "{}", ran.stderr);
}

#[track_caller]
pub(crate) fn assert_no_start(options: &Options, reason: &str) {
    let exit = run_until_exit(options, TIMEOUT).unwrap();
    assert_eq!(exit.status.code(), Some(1));
    let error = exit.stderr.lines().last().unwrap();
    assert!(error.contains(reason), "{error}");
}
