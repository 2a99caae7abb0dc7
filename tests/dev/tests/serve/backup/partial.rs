//! A bucket, folder or file comes back from a point into the running server.

use std::fs;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::checksum::{Algorithm, md5_base64};
use cairn_dev_tests::client::part_element;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, SECRET_KEY, Server};
use cairn_dev_tests::{wait, xml};
use serde_json::Value;

use super::{files, with_backup};
use crate::census::run;
use crate::damage::flip_in_records;
use crate::fixture::{BUCKET, MIB, TestObject, one_disk_server, runtime, write_all};
use crate::shared_data::move_in_parts;

const CUSTOMER_KEY: &[u8] = b"Zq7#customer+key/of=32&bytes~Xw9";
const ENCRYPTION: &str = "x-amz-server-side-encryption";

/// First folders of the keys, which name the encryption of their objects.
pub(super) const FORMS: [&str; 4] = ["plain", "AES256", "aws:kms", "customer"];

/// Names of the objects of each form.
pub(super) const SHAPES: [&str; 4] = ["empty", "inline", "blob", "parts"];

const KMS_BY_DEFAULT: &str = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
    <SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";

const LIFECYCLE: &str = "<LifecycleConfiguration><Rule><ID>old</ID><Filter/><Status>Enabled</Status>\
    <Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>";

const TRANSITION: &str = "<LifecycleConfiguration><Rule><ID>cold</ID><Status>Enabled</Status>\
    <Filter><ObjectSizeLessThan>1000</ObjectSizeLessThan></Filter>\
    <Transition><Days>0</Days><StorageClass>GLACIER</StorageClass></Transition></Rule></LifecycleConfiguration>";

#[test]
fn objects_come_back_whole_and_readable_under_another_name() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options.env("CAIRN_ENCRYPTION_ENABLED", "false"));
    let root = server.root();
    run(&server, "bucket create old", 0);
    let keys = FORMS.map(|form| SHAPES.map(|shape| format!("{form}/{shape}")));
    let keys = keys.as_flattened();
    for key in keys {
        write_object(&root, key);
    }
    run(&server, "backup now --wait", 0);
    run(&server, "bucket create sealed", 0);
    configure(&root, "sealed", "encryption", KMS_BY_DEFAULT);

    for bucket in ["new", "sealed"] {
        let command = format!("backup restore old --to {bucket}/copy");
        assert_eq!(counts(&run(&server, &command, 0)), [16, 0, 0, 0, 0, 0]);
        assert_eq!(counts(&run(&server, &command, 0)), [0, 0, 0, 16, 0, 0]);
        for key in keys {
            let original = read_object(&root, "old", key);
            let copy = read_object(&root, bucket, &format!("copy/{key}"));
            assert!(copy.body == original.body, "{key}");
            assert_eq!(attributes(&copy), attributes(&original), "{key}");
            let default = (bucket == "sealed" && key.starts_with("plain")).then_some("aws:kms");
            assert_eq!(
                copy.header(ENCRYPTION),
                original.header(ENCRYPTION).or(default)
            );
        }
        let part = object("GET", bucket, "copy/customer/parts").query("partNumber", "1");
        assert_eq!(root.send(part).header("x-amz-mp-parts-count"), Some("1"));
    }
}

#[test]
fn objects_that_were_moved_in_parts_come_back_with_their_etag_checksum_and_parts() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let objects = [("whole", None), ("parts", Some(5 * MIB))].map(|(key, part_bytes)| TestObject {
        key: key.to_owned(),
        pattern: Pattern::of(key, 0, 7 * MIB),
        part_bytes,
    });
    runtime().block_on(write_all(&server.client(), &objects));
    for object in &objects {
        move_in_parts(&server, &object.key, &format!("moved/{}", object.key));
    }
    run(&server, "backup now --wait", 0);

    let command = format!("backup restore {BUCKET} --to new");
    assert_eq!(counts(&run(&server, &command, 0)), [2, 0, 0, 0, 0, 0]);

    assert_eq!(counts(&run(&server, &command, 0)), [0, 0, 0, 2, 0, 0]);
    for object in &objects {
        let key = format!("moved/{}", object.key);
        let [original, copy] =
            [BUCKET, "new"].map(|bucket| read_object(&server.root(), bucket, &key));
        assert!(copy.body == object.pattern.bytes(), "{key}");
        for name in ["etag", "x-amz-checksum-crc64nvme"] {
            assert_eq!(
                copy.header(name).unwrap(),
                original.header(name).unwrap(),
                "{key}"
            );
        }
        let last = Request::key("GET", "new", &key).query("partNumber", "2");
        let last = server.root().send(last);
        assert_eq!(last.header("x-amz-mp-parts-count"), Some("2"), "{key}");
        assert_eq!(last.body.len() as u64, MIB, "{key}");
        assert!(copy.body.ends_with(&last.body), "{key}");
    }
}

#[test]
fn present_objects_are_lost_only_with_consent_and_the_preview_changes_nothing() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let root = server.root();
    run(&server, "bucket create files", 0);
    for key in ["a/changed", "a/deleted\u{1b}[2J", "a/same", "ab"] {
        put(&root, key, "old");
    }
    let point = run(&server, "backup now --wait", 0)["restorable_ms"].clone();
    put(&root, "a/changed", "new");
    put(&root, "a/added", "new");
    for key in ["a/deleted\u{1b}[2J", "ab"] {
        root.send(object("DELETE", "files", key)).ok();
    }

    let top = run(&server, "backup browse files", 0);
    assert!(top["folders"][0] == "a/" && top["files"][0]["key"] == "ab");
    let preview = server
        .admin(&["backup", "restore", "files/a", "--dry-run"])
        .stdout;
    assert!(preview.contains("keep     a/changed") && preview.contains("create   a/deleted"));
    assert!(!preview.contains('\u{1b}'), "{preview}");
    assert_eq!(
        counts(&run(&server, "backup restore files/a", 2)),
        [1, 0, 0, 1, 1, 0]
    );
    assert_eq!(get(&root, "a/changed"), "new");
    let replaced = run(&server, "backup restore files/a/ --overwrite", 0);
    assert_eq!(counts(&replaced), [0, 1, 0, 2, 0, 0]);
    assert_eq!(
        [get(&root, "a/changed"), get(&root, "a/added")],
        ["old", "new"]
    );

    run(&server, "backup now --wait", 0);
    assert_refused(&server, "files/ab", &format!("add --point {point}"));
    assert_refused(&server, "files --point 7", "has no point");
    assert_refused(&server, "files --to Bad_Name", "Bad_Name");
    assert_refused(&server, "files --to files/../up/", "out of the bucket");
    run(
        &server,
        &format!("backup restore files/ab --point {point} --to files/b/"),
        0,
    );
    assert_eq!(get(&root, "b/ab"), "old");
    assert_eq!(root.send(object("GET", "files", "ab")).status, 404);
}

#[test]
fn deleted_bucket_returns_with_its_owner_its_versions_and_its_safe_settings() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let alice = server.add_standalone_user("alice");
    let bob = server.add_standalone_user("bob");
    alice.send(Request::new("PUT", "/files")).ok();
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    configure(&alice, "files", "versioning", enabled);
    configure(&alice, "files", "lifecycle", LIFECYCLE);
    let policy = serde_json::json!({"Version": "2012-10-17", "Statement": [{
        "Effect": "Allow", "Principal": {"AWS": bob.arn()},
        "Action": "s3:GetObject", "Resource": "arn:aws:s3:::files/*",
    }]});
    alice.put_bucket_policy("files", &policy.to_string());
    for (key, body) in [("a", "1"), ("a", "2"), ("gone", "3")] {
        put(&alice, key, body);
    }
    alice.send(object("DELETE", "files", "gone")).ok();
    let history = versions(&alice);
    run(&server, "backup now --wait", 0);
    delete_bucket(&alice);

    assert_eq!(
        run(&server, "backup browse", 0)["buckets"][0]["is_deleted"],
        true
    );
    let preview = run(&server, "backup restore files --all-versions --dry-run", 0);
    assert_eq!(counts(&preview), [1, 0, 3, 0, 0, 0]);
    assert!(
        preview["notes"]
            .to_string()
            .contains("for safety: lifecycle rules.")
    );
    assert_eq!(alice.send(Request::new("HEAD", "/files")).status, 404);
    for expected in [[1, 0, 3, 0, 0, 0], [0, 0, 0, 4, 0, 0]] {
        let restored = run(&server, "backup restore files --all-versions", 0);
        assert_eq!(counts(&restored), expected);
        assert_eq!(versions(&alice), history);
    }
    assert_eq!(get(&bob, "a"), "2");
    let rules = Request::new("GET", "/files").query("lifecycle", "");
    assert_eq!(alice.send(rules).status, 404);
    let saved = run(&server, "backup browse files", 0)["settings"].clone();
    assert!(
        saved["lifecycle_rules"].to_string().contains("<Days>9<"),
        "{saved}"
    );

    put(&alice, "a", "4");
    assert_eq!(
        counts(&run(&server, "backup restore files", 0)),
        [0, 1, 0, 0, 0, 0]
    );
    assert_eq!(versions(&alice)[0].len(), 6);
    run(&server, "backup restore files --to copy", 0);
    assert_eq!(bob.send(object("GET", "copy", "a")).status, 403);

    // A later user of the same name would inherit the access.
    delete_bucket(&alice);
    run(&server, "user delete bob", 0);
    let restored = run(&server, "backup restore files", 0);
    assert!(
        restored["notes"]
            .to_string()
            .contains("lifecycle rules, policy."),
        "{restored}"
    );
}

#[test]
fn object_acls_do_not_return_without_the_policy_that_limited_them() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let root = server.root();
    let bob = server.add_standalone_user("bob");
    let creation = Request::new("PUT", "/files").header("x-amz-object-ownership", "ObjectWriter");
    root.send(creation).ok();
    let policy = serde_json::json!({"Version": "2012-10-17", "Statement": [{
        "Effect": "Deny", "Principal": {"AWS": bob.arn()},
        "Action": "s3:GetObject", "Resource": "arn:aws:s3:::files/secret",
    }]});
    root.put_bucket_policy("files", &policy.to_string());
    for key in ["open", "secret"] {
        let public = object("PUT", "files", key).header("x-amz-acl", "public-read");
        root.send(public.body("1")).ok();
    }
    run(&server, "backup now --wait", 0);

    root.send(object("DELETE", "files", "open")).ok();
    run(&server, "backup restore files", 0);
    assert_eq!(get(&bob, "open"), "1");

    root.send(object("DELETE", "files", "secret")).ok();
    let removal = Request::new("DELETE", "/files").query("policy", "");
    root.send(removal).ok();
    let notes = run(&server, "backup restore files", 0)["notes"].to_string();
    assert!(notes.contains("lacks the policy"), "{notes}");
    assert_eq!(get(&root, "secret"), "1");
    assert_eq!(bob.send(object("GET", "files", "secret")).status, 403);
}

#[test]
fn locks_return_where_the_bucket_has_them() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let root = server.root();
    run(&server, "bucket create files --lock", 0);
    let locked = object("PUT", "files", "a")
        .header("content-md5", md5_base64(b""))
        .header("x-amz-object-lock-legal-hold", "ON")
        .header("x-amz-object-lock-mode", "COMPLIANCE")
        .header(
            "x-amz-object-lock-retain-until-date",
            "2100-01-01T00:00:00Z",
        );
    root.send(locked).ok();
    run(&server, "backup now --wait", 0);

    for (bucket, expected) in [
        ("files", [Some("ON"), Some("COMPLIANCE")]),
        ("trial", [None; 2]),
    ] {
        run(
            &server,
            &format!("backup restore files/a --to {bucket}/b"),
            0,
        );
        let head = root.send(object("HEAD", bucket, "b"));
        let lock =
            ["legal-hold", "mode"].map(|name| head.header(&format!("x-amz-object-lock-{name}")));
        assert_eq!(lock, expected);
    }
}

#[test]
fn stopped_restore_keeps_its_parts_and_damage_skips_only_its_object() {
    let (scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let root = server.root();
    run(&server, "bucket create files", 0);
    let large = Pattern::of("large", 0, 10 * MIB);
    let client = server.client();
    let parts = large.parts(5 * MIB);
    runtime().block_on(client.put_parts("files", "large", &parts));
    put(&root, "small", "inline");
    run(&server, "backup now --wait", 0);
    run(&server, "bucket create copy", 0);
    let uploads = || {
        let listed = root.send(Request::new("GET", "/copy").query("uploads", ""));
        xml::texts(&listed.body, "UploadId")
    };

    run(&server, "bucket quota copy --bytes 7MiB", 0);
    assert_refused(&server, "files --to copy", "quota");
    let interrupted = uploads();
    assert_refused(&server, "files --to copy", "quota");
    assert!(interrupted.len() == 1 && uploads() == interrupted);
    run(&server, "bucket quota copy --bytes 11MiB", 0);
    run(&server, "backup restore files --to copy", 0);
    assert!(root.send(object("GET", "copy", "large")).body == large.bytes());
    assert_eq!(uploads(), Vec::<String>::new());

    for file in files(&scratch.path().join("backup")) {
        if file.metadata().unwrap().len() > MIB {
            fs::remove_file(file).unwrap();
        }
    }
    let partly = run(&server, "backup restore files --to rest", 2);
    assert_eq!(counts(&partly), [1, 0, 0, 0, 0, 1]);
    assert!(
        partly["left_out"][0]["reason"]
            .to_string()
            .contains("damaged")
    );
}

#[test]
fn objects_whose_data_is_lost_are_repaired_in_place() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    run(&server, "bucket create old --versioning", 0);
    let keys = ["customer/blob", "plain/blob", "plain/blob", "plain/parts"];
    for key in keys {
        write_object(&server.root(), key);
    }
    run(&server, "backup now --wait", 0);
    server.kill();
    flip_in_records(&options.disks[0], None, 1_000);
    // Neither a client nor a scrub has met the damage.
    let server = Server::start(&options);

    for (flags, count) in [("--dry-run", 3), ("--overwrite", 3), ("--all-versions", 1)] {
        let report = run(&server, &format!("backup restore old {flags}"), 0);
        assert!(
            report["repaired"] == count && report["replaced"] == 0,
            "{report}"
        );
    }
    run(&server, "fsck", 0);
    for key in keys {
        let body = read_object(&server.root(), "old", key).body;
        assert!(body == Pattern::of(key, 0, 100_000).bytes(), "{key}");
    }
}

#[test]
fn copies_that_share_lost_data_are_repaired_together() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    run(&server, "bucket create old", 0);
    write_object(&server.root(), "plain/blob");
    let copies = ["a", "b", "c", "d"];
    for key in copies {
        let copy = object("PUT", "old", key).header("x-amz-copy-source", "old/plain/blob");
        server.root().send(copy).ok();
    }
    run(&server, "backup now --wait", 0);
    server.kill();
    flip_in_records(&options.disks[0], None, 1_000);
    let server = Server::start(&options);
    run(&server, "scrub start --wait", 2);

    let report = run(&server, "backup restore old", 0);

    assert_eq!(report["left_out"], Value::Array(Vec::new()), "{report}");
    run(&server, "fsck", 0);
    for key in copies {
        let body = read_object(&server.root(), "old", key).body;
        assert!(
            body == Pattern::of("plain/blob", 0, 100_000).bytes(),
            "{key}"
        );
    }
}

#[test]
fn archived_object_is_unchanged_only_while_its_tier_has_it() {
    let (_other, tier) = one_disk_server("restore-tier", &[]);
    run(&tier, "bucket create archive", 0);
    let (scratch, options) = with_backup(1);
    let secret = scratch.path().join("secret");
    fs::write(&secret, SECRET_KEY).unwrap();
    let options = options
        .env("CAIRN_TIERS_COLD_URL", "s3://archive")
        .env(
            "CAIRN_TIERS_COLD_ENDPOINT",
            &format!("http://{}", tier.options().s3),
        )
        .env("CAIRN_TIERS_COLD_ACCESS_KEY", ACCESS_KEY)
        .env("CAIRN_TIERS_COLD_SECRET_KEY_FILE", secret.to_str().unwrap())
        .env("CAIRN_LIFECYCLE_DAY", "1s")
        .env("CAIRN_TEST_SHORT_DAYS", "1")
        .env("CAIRN_BACKUP_INTERVAL", "200ms");
    let server = Server::start(&options);
    let root = server.root();
    run(&server, "bucket create files", 0);
    run(&server, "storage-class set GLACIER --tier cold", 0);
    put(&root, "scan", "content");
    let point = run(&server, "backup now --wait", 0)["restorable_ms"].clone();
    configure(&root, "files", "lifecycle", TRANSITION);
    let is_archived = || root.send(object("GET", "files", "scan")).status == 403;
    assert!(wait::until(Duration::from_mins(1), is_archived));
    root.send(Request::new("DELETE", "/files").query("lifecycle", ""))
        .ok();
    run(&server, "backup now --wait", 0);
    let from_before = format!("backup restore files --point {point}");
    assert_eq!(counts(&run(&server, &from_before, 0)), [0, 0, 0, 1, 0, 0]);
    assert_eq!(run(&server, "backup drill", 0)["archived"], 1);

    let listing = tier.root().send(Request::new("GET", "/archive"));
    let copies = xml::texts(&listing.body, "Key");
    let copy = copies.iter().find(|key| !key.starts_with("mark")).unwrap();
    let len = tier
        .root()
        .send(Request::key("GET", "archive", copy))
        .body
        .len();
    tier.root()
        .send(Request::key("PUT", "archive", copy).body(vec![0; len]))
        .ok();
    assert_eq!(counts(&run(&server, &from_before, 2)), [0, 0, 0, 0, 0, 1]);
    tier.root()
        .send(Request::key("DELETE", "archive", copy))
        .ok();
    assert_eq!(run(&server, "backup drill", 2)["unreadable"], 1);
    let report = run(&server, "backup restore files --overwrite", 2).to_string();
    assert!(report.contains("its cold tier has lost it"), "{report}");

    let replaced = run(&server, &format!("{from_before} --overwrite"), 0);
    assert_eq!(counts(&replaced), [0, 1, 0, 0, 0, 0]);
    assert_eq!(get(&root, "scan"), "content");
}

/// Returns a request for an object, with the customer's key if its name calls for one.
fn object(method: &'static str, bucket: &str, key: &str) -> Request {
    let request = Request::key(method, bucket, key);
    if !key.contains("customer") {
        return request;
    }
    request
        .header(&format!("{ENCRYPTION}-customer-algorithm"), "AES256")
        .header(
            &format!("{ENCRYPTION}-customer-key"),
            STANDARD.encode(CUSTOMER_KEY),
        )
        .header(
            &format!("{ENCRYPTION}-customer-key-md5"),
            md5_base64(CUSTOMER_KEY),
        )
}

/// Writes an object of the form and the shape that its key names, with every kind of attribute.
pub(super) fn write_object(root: &Caller, key: &str) {
    let (form, shape) = key.split_once('/').unwrap();
    let len = match shape {
        "empty" => 0,
        "inline" => 16_384,
        _ => 100_000,
    };
    let body = Pattern::of(key, 0, len).bytes();
    let creation = |method| {
        let request = object(method, "old", key)
            .header("content-type", "text/csv")
            .header("cache-control", "max-age=7")
            .header("x-amz-meta-color", "red")
            .header("x-amz-tagging", "a=b");
        match form {
            "AES256" | "aws:kms" => request.header(ENCRYPTION, form),
            _ => request,
        }
    };
    if shape != "parts" {
        let checksum = Algorithm::Sha256.value(&body);
        let put = creation("PUT").header(Algorithm::Sha256.header(), checksum);
        root.send(put.body(body)).ok();
        return;
    }
    let upload = root
        .send(creation("POST").query("uploads", ""))
        .field("UploadId");
    let request = |method| object(method, "old", key).query("uploadId", &upload);
    let part = root.send(request("PUT").query("partNumber", "1").body(body));
    let part = part_element(1, part.header("etag").unwrap());
    let parts = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
    root.send(request("POST").body(parts)).ok();
}

#[track_caller]
fn read_object(root: &Caller, bucket: &str, key: &str) -> Response {
    let response = root.send(object("GET", bucket, key).header("x-amz-checksum-mode", "ENABLED"));
    response.ok();
    response
}

/// Returns the headers that a copy must share with its original.
fn attributes(response: &Response) -> Vec<&(String, String)> {
    let starts = [
        "etag",
        "content-",
        "cache-",
        "x-amz-meta-",
        "x-amz-checksum-",
        "x-amz-tagging-",
    ];
    let is_attribute = |name: &str| {
        let name = name.to_ascii_lowercase();
        starts.iter().any(|start| name.starts_with(start))
    };
    let mut headers: Vec<_> = response.headers.iter().collect();
    headers.retain(|(name, _)| is_attribute(name));
    headers.sort();
    headers
}

#[track_caller]
fn put(caller: &Caller, key: &str, body: &'static str) {
    caller.send(object("PUT", "files", key).body(body)).ok();
}

#[track_caller]
fn get(caller: &Caller, key: &str) -> String {
    caller.send(object("GET", "files", key)).ok().text()
}

#[track_caller]
fn configure(caller: &Caller, bucket: &str, setting: &str, document: &'static str) {
    let request = Request::new("PUT", format!("/{bucket}")).query(setting, "");
    let request = request.header("content-md5", md5_base64(document.as_bytes()));
    caller.send(request.body(document)).ok();
}

/// Returns the keys, ids and dates of all versions and delete markers.
fn versions(caller: &Caller) -> [Vec<String>; 3] {
    let listed = caller.send(Request::new("GET", "/files").query("versions", ""));
    ["Key", "VersionId", "LastModified"].map(|element| xml::texts(&listed.ok().body, element))
}

fn delete_bucket(caller: &Caller) {
    let [keys, ids, _] = versions(caller);
    for (key, id) in keys.iter().zip(ids) {
        let deletion = object("DELETE", "files", key).query("versionId", id);
        caller.send(deletion).ok();
    }
    caller.send(Request::new("DELETE", "/files")).ok();
}

fn counts(report: &Value) -> [u64; 6] {
    let names = [
        "created",
        "replaced",
        "versions",
        "unchanged",
        "kept",
        "skipped",
    ];
    names.map(|name| report[name].as_u64().unwrap())
}

#[track_caller]
pub(super) fn assert_refused(server: &Server, arguments: &str, reason: &str) {
    let words = ["backup", "restore"]
        .into_iter()
        .chain(arguments.split(' '));
    let ran = server.admin(&words.collect::<Vec<_>>());
    assert_eq!(ran.status.code(), Some(1), "{}", ran.stdout);
    assert!(ran.stderr.contains(reason), "{}", ran.stderr);
}
