//! `cairn admin bucket link`, `delete`, `show`, `expire`, `public` and `private`. `websites` has `publish`.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::lifecycle::{expire_after, prefix_rule, put_rules};
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::wait;

use crate::census::run;
use crate::encryption_keys::{admin_json, assert_refused};
use crate::fixture::{BUCKET, one_disk_server};

fn follow(server: &Server, method: &'static str, url: &str, body: &'static str) -> Response {
    let address = server.options().s3;
    let target = url.strip_prefix(&format!("http://{address}")).unwrap();
    let request = Request::new(method, target)
        .host(&address.to_string())
        .header("content-length", body.len().to_string());
    Connection::connect(address).exchange(&request.body(body))
}

#[test]
fn link_opens_one_object_without_the_root_key_until_the_sessions_end() {
    let (_scratch, server) = one_disk_server("bucket-link", &[]);
    let root = server.root();
    admin_json(&server, &["bucket", "create", BUCKET]);
    admin_json(&server, &["key", "create", "pay"]);
    let sealed = Request::key("PUT", BUCKET, "a b/*${x}")
        .header("x-amz-server-side-encryption", "aws:kms")
        .header("x-amz-server-side-encryption-aws-kms-key-id", "pay");
    root.send(sealed.body("secret")).ok();
    let link = |arguments: &[&str]| {
        let ran = server.admin(&[&["bucket", "link"], arguments].concat());
        assert!(ran.stderr.contains("Z (UTC)"), "{}", ran.stderr);
        ran.stdout.trim_end().to_owned()
    };

    let download = link(&["bucket/a b/*${x}", "--expires", "7d"]);
    assert!(download.contains("Credential=ASIA"), "{download}");
    assert_eq!(follow(&server, "GET", &download, "").ok().text(), "secret");
    assert_eq!(follow(&server, "PUT", &download, "other").status, 403);

    assert_refused(&server, &["bucket", "publish", BUCKET], "website.address");
    assert_refused(&server, &["bucket", "link", "bucket/new"], "no object");
    let climbing = ["bucket", "link", "bucket/../new", "--upload"];
    assert_refused(&server, &climbing, "out of the bucket");
    let upload = link(&["bucket/new", "--upload"]);
    follow(&server, "PUT", &upload, "sent").ok();
    assert_eq!(root.send(Request::key("GET", BUCKET, "new")).text(), "sent");

    let other = link(&["bucket/new", "--endpoint", "https://s3.example.com:443/"]);
    assert!(other.starts_with("https://s3.example.com/bucket/new?"));

    admin_json(&server, &["key", "rotate", "cairn/identity"]);
    assert_ne!(follow(&server, "GET", &download, "").status, 200);
}

#[test]
fn expiry_counts_the_due_objects_first_and_keeps_other_rules() {
    let (_scratch, server) = one_disk_server("bucket-expire", &[("CAIRN_LIFECYCLE_DAY", "100ms")]);
    let root = server.root();
    let has = |key| root.send(Request::key("HEAD", BUCKET, key)).status == 200;
    let rules = || run(&server, "bucket show bucket", 0)["rules"].clone();
    run(&server, "bucket create bucket", 0);
    for key in ["tmp/a", "tmp/b", "tmp-kept"] {
        root.send(Request::key("PUT", BUCKET, key).body("123")).ok();
    }
    let other = prefix_rule("tmp/logs/", &expire_after(50_000));
    root.send(put_rules(BUCKET, &[other])).ok();
    let before = rules();

    let long = run(&server, "bucket expire bucket/tmp --days 90000", 0);
    assert_eq!(long["due_objects"], 0);
    assert_eq!(long["sooner_rules"][0], before[0]["id"]);
    assert!(wait::until(Duration::from_secs(10), || {
        run(&server, "bucket expire bucket/tmp --days 1 --dry-run", 0)["due_objects"] == 2
    }));
    let short = ["bucket", "expire", "bucket/tmp", "--days", "1"];
    assert_refused(&server, &short, "has 2 objects due now");
    assert_eq!(rules()[1]["description"], "tmp/*: expire after 90000 days");

    admin_json(&server, &[&short[..], &["--confirm", BUCKET]].concat());
    assert!(wait::until(Duration::from_mins(1), || {
        !has("tmp/a") && !has("tmp/b")
    }));
    assert!(has("tmp-kept"));
    run(&server, "bucket expire bucket/tmp --clear", 0);
    assert_eq!(rules(), before);
}

#[test]
fn private_ends_every_kind_of_public_access_and_restores_the_block() {
    let blocked = [("CAIRN_S3_BLOCK_PUBLIC_ACCESS", "true")];
    let (_scratch, server) = one_disk_server("bucket-public", &blocked);
    let root = server.root();
    let setting = |method, name| Request::new(method, "/bucket").query(name, "");
    let statuses = || {
        ["press/a", "press-b", "acl"].map(|key| {
            let url = format!("http://{}/bucket/{key}", server.options().s3);
            follow(&server, "GET", &url, "").status
        })
    };
    run(&server, "bucket create bucket", 0);
    for key in ["press/a", "press-b", "acl"] {
        root.send(Request::key("PUT", BUCKET, key).body("x")).ok();
    }

    let open = ["bucket", "public", "bucket/press"];
    assert_refused(&server, &open, "add --lift-block");
    run(&server, "bucket public bucket --lift-block --dry-run", 0);
    run(&server, "bucket public bucket/press --lift-block", 0);
    assert_eq!(statuses(), [200, 403, 403]);
    let shown = server.admin(&["bucket", "show", BUCKET]).stdout;
    assert!(shown.contains("can read bucket/press/*"), "{shown}");
    let folder = ["bucket", "private", "bucket/press"];
    assert_refused(&server, &folder, "closes a whole bucket");
    assert_eq!(
        run(&server, "bucket private bucket", 0)["restores_block"],
        true
    );
    assert_eq!(statuses(), [403; 3]);
    assert_refused(&server, &open, "add --lift-block");

    root.send(setting("DELETE", "publicAccessBlock"));
    root.send(setting("DELETE", "ownershipControls"));
    let public_acl = Request::key("PUT", BUCKET, "acl").header("x-amz-acl", "public-read");
    root.send(public_acl.body("x")).ok();
    let everybody = |keys: &str| {
        let objects = format!("arn:aws:s3:::bucket/{keys}");
        statement("Allow", "s3:GetObject", &objects) + ",'Principal':'*'"
    };
    let local = ",'Condition':{'IpAddress':{'aws:SourceIp':'127.0.0.0/24'}}";
    let statements = [everybody("press/*"), everybody("press-*") + local];
    root.put_bucket_policy(BUCKET, &document(&statements));
    assert_eq!(statuses(), [200; 3]);
    let closed = run(&server, "bucket private bucket", 2);
    assert_eq!(statuses(), [403, 200, 403]);
    assert_eq!(closed["remaining"][0]["paths"][0], "press-*");
}

#[test]
fn bucket_with_contents_is_deleted_only_if_confirmed_and_free_of_locks() {
    let (_scratch, server) = one_disk_server("bucket-delete", &[]);
    let root = server.root();
    admin_json(&server, &["bucket", "create", BUCKET, "--lock"]);
    admin_json(&server, &["grant", "ann", "bucket/a"]);
    for key in ["a", "a", "odd \u{1}<&>", "z"] {
        root.send(Request::key("PUT", BUCKET, key).body("12345"))
            .ok();
    }
    root.send(Request::key("DELETE", BUCKET, "a")).ok();
    root.send(Request::key("POST", BUCKET, "big").query("uploads", ""))
        .ok();
    let hold = |status: &str| {
        let text = format!("<LegalHold><Status>{status}</Status></LegalHold>");
        let put = Request::key("PUT", BUCKET, "z")
            .query("legal-hold", "")
            .header("content-md5", md5_base64(text.as_bytes()));
        root.send(put.body(text)).ok();
    };
    let delete = ["bucket", "delete", BUCKET];
    let with = |further: &[&'static str]| [delete.as_slice(), further].concat();
    let confirmed = with(&["--confirm", BUCKET]);

    let contents = "2 objects, 3 older versions and delete markers, 1 unfinished upload (20 B)";
    assert_refused(&server, &delete, contents);
    assert_refused(&server, &with(&["--confirm", "other"]), "must repeat");
    hold("ON");
    assert_refused(&server, &confirmed, "has a legal hold");
    hold("OFF");
    let deny = statement("Deny", "s3:DeleteBucket", "arn:aws:s3:::bucket");
    root.put_bucket_policy(BUCKET, &document(&[deny + ",'Principal':'*'"]));
    assert_refused(&server, &confirmed, "a policy denies");
    assert_refused(
        &server,
        &with(&["--dry-run"]),
        "a policy denies s3:DeleteBucket",
    );
    let deny = statement("Deny", "s3:Delete*", "arn:aws:s3:::bucket/z*");
    root.put_bucket_policy(BUCKET, &document(&[deny + ",'Principal':'*'"]));
    let review = admin_json(&server, &with(&["--confirm", BUCKET, "--dry-run"]));
    assert_eq!(review["versions"], 5);
    let protected = review["protected_places"].to_string();
    assert!(protected.contains("bucket/z*"), "{review}");

    root.send(Request::new("DELETE", "/bucket").query("policy", ""))
        .ok();
    let done = admin_json(&server, &confirmed);
    assert_eq!(done["grants"][0]["who"]["name"], "ann");
    let grants = admin_json(&server, &["access", "--user", "ann"]);
    assert_eq!(grants["grants"], serde_json::json!([]));
    assert_refused(&server, &delete, "does not exist");

    admin_json(&server, &["bucket", "create", BUCKET]);
    assert_eq!(admin_json(&server, &delete)["is_deleted"], true);

    delete_beside_a_writer(&server, &confirmed);
}

/// Checks that a deletion either removes the bucket, or blames the writer and leaves a bucket that works.
fn delete_beside_a_writer(server: &Server, confirmed: &[&str]) {
    admin_json(server, &["bucket", "create", BUCKET]);
    let root = server.root();
    let put = || root.send(Request::key("PUT", BUCKET, "a").body("1")).status;
    let (running, ended) = mpsc::channel::<()>();
    let ran = thread::scope(|scope| {
        scope.spawn(move || {
            while ended.try_recv() == Err(mpsc::TryRecvError::Empty) {
                put();
            }
        });
        let ran = server.admin(confirmed);
        drop(running);
        ran
    });
    if !ran.status.success() {
        assert!(ran.stderr.contains("arrived meanwhile"), "{}", ran.stderr);
        assert_eq!(put(), 200);
        admin_json(server, confirmed);
    }
    assert_eq!(put(), 404);
}
