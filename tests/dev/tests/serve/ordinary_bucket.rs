//! `cairn admin import make-ordinary` for a bucket from a Cairn that passes for a MinIO.

use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::relay::disguise;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, SECRET_KEY, Server};

use super::backup::{restore, successor, with_backup};
use super::serve;
use crate::census::run;
use crate::fixture::{BUCKET, one_disk_server, runtime};

/// Results of `answers`.
const LIKE_MINIO: [u16; 6] = [200, 404, 200, 200, 200, 200];
const ORDINARY: [u16; 6] = [400, 403, 403, 400, 400, 400];

/// `mc` sends the name of its file.
const MC: &str = "MinIO (windows; amd64) minio-go/v7.0.83 mc.exe/RELEASE.2025-01-17T23-25-50Z";

fn bucket(method: &'static str) -> Request {
    Request::new(method, format!("/{BUCKET}"))
}

fn object(method: &'static str, key: &str) -> Request {
    Request::key(method, BUCKET, key)
}

fn public_policy(actions: &[&str]) -> String {
    let grant = |action: &&str| {
        let resource = format!("arn:aws:s3:::{BUCKET}/*");
        statement("Allow", action, &resource) + ",'Principal':{'AWS':['*']}"
    };
    document(&actions.iter().map(grant).collect::<Vec<_>>())
}

/// Imports a bucket with the object `key`, in which everybody has these actions. Calls `meanwhile` before the finish.
fn import(server: &Server, actions: &[&str], meanwhile: impl Fn()) {
    let (_scratch, source) = one_disk_server("ordinary-source", &[]);
    let root = source.root();
    for request in [
        bucket("PUT"),
        bucket("DELETE").query("publicAccessBlock", ""),
        bucket("DELETE").query("ownershipControls", ""),
        object("PUT", "key").body("content"),
    ] {
        root.send(request).ok();
    }
    root.put_bucket_policy(BUCKET, &public_policy(actions));
    let runtime = runtime();
    let url = format!(
        "http://{}",
        disguise(&runtime, source.options().s3, "MinIO")
    );
    let keys = [
        ("IMPORT_ACCESS_KEY", ACCESS_KEY),
        ("IMPORT_SECRET_KEY", SECRET_KEY),
    ];
    let output = server.admin_with(&["import", "start", &url, "--skip=object-count"], &keys);
    assert!(output.status.success(), "{output:?}");
    run(server, "import switch", 0);
    meanwhile();
    run(server, "import finish", 0);
}

/// Returns one request for each change that the command announces.
fn probes(server: &Server) -> [Request; 6] {
    let root = server.root();
    let download = |name| object("GET", "key").query("response-content-disposition", name);
    let private = object("PUT", "key").header("x-amz-acl", "private");
    [
        download("attachment"),
        object("GET", "missing"),
        object("POST", "large").query("uploads", ""),
        root.presign(download("attachment; filename=\u{3b1}")),
        root.sign(object("PUT", "new").header("x-amz-acl", "public-read")),
        root.sign(private.query("acl", "")),
    ]
}

fn answers(server: &Server) -> [u16; 6] {
    probes(server).map(|probe| server.root().send_as_is(probe).status)
}

/// Runs a command without `--json`, and returns its output.
#[track_caller]
fn text(server: &Server, command: &str, exit_code: i32) -> String {
    let output = server.admin(&command.split(' ').collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(exit_code), "{output:?}");
    output.stdout
}

#[track_caller]
fn make_ordinary(server: &Server, options: &str, exit_code: i32) -> String {
    let command = format!("import make-ordinary {BUCKET} {options}");
    text(server, command.trim_end(), exit_code)
}

#[test]
fn bucket_stays_ordinary_after_a_restart_and_a_restore_until_that_is_undone() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    import(&server, &["s3:GetObject", "s3:PutObject"], || ());
    assert!(text(&server, "import status", 0).contains("like MinIO"));

    let stopped = make_ordinary(&server, "", 2);
    assert!(
        stopped.contains("obstacle: Clients may upload"),
        "{stopped}"
    );
    make_ordinary(&server, "--force --dry-run", 0);
    assert_eq!(answers(&server), LIKE_MINIO);

    let forced = format!("import make-ordinary {BUCKET} --force");
    let result = run(&server, &forced, 0)["buckets"][0].take();
    assert_eq!(result["is_changed"], true);
    assert_eq!(result["changes"].as_array().unwrap().len(), ORDINARY.len());
    assert_eq!(answers(&server), ORDINARY);
    assert!(!text(&server, "import status", 0).contains("like MinIO"));
    assert!(make_ordinary(&server, "", 0).contains("already"));

    server.kill();
    let server = Server::start(&options);
    assert_eq!(answers(&server), ORDINARY);
    run(&server, "backup now --wait", 0);
    server.kill();
    let (_new, new) = successor(&options, 1);
    restore(&new, &[], 0);
    let restored = Server::start(&new);
    assert_eq!(answers(&restored), ORDINARY);

    assert!(make_ordinary(&restored, "--undo", 0).contains("again"));
    assert_eq!(answers(&restored), LIKE_MINIO);
    let status = run(&restored, "import status", 0);
    assert_eq!(status["buckets"][0]["behaves_like_minio"], true);
}

/// The command does not touch a gateway's cache of rules, so this gateway is in the position of any in a cluster.
#[test]
fn first_request_after_each_change_gets_the_new_answer() {
    let (_scratch, options) = serve(1);
    let server = Server::start(&options);
    import(&server, &["s3:GetObject", "s3:PutObject"], || ());
    let status = |probe: &Request| server.root().send_as_is(probe.clone()).status;
    for (number, probe) in probes(&server).iter().enumerate() {
        make_ordinary(&server, "--force", 0);
        assert_eq!(status(probe), ORDINARY[number], "{probe:?}");
        make_ordinary(&server, "--undo", 0);
        assert_eq!(status(probe), LIKE_MINIO[number], "{probe:?}");
    }
}

#[test]
fn bucket_needs_a_finished_import_and_a_policy_that_mc_can_withdraw() {
    let (_scratch, options) = serve(1);
    let server = Server::start(&options);
    assert!(make_ordinary(&server, "", 2).contains("no such bucket"));
    run(&server, "bucket create own", 0);
    assert!(text(&server, "import make-ordinary own", 2).contains("was not imported"));
    import(&server, &["s3:GetObject"], || {
        assert!(make_ordinary(&server, "--force", 2).contains("still runs"));
    });

    let stopped = make_ordinary(&server, "", 2);
    assert!(stopped.contains("the bucket stays public"), "{stopped}");
    assert!(!stopped.contains("Clients may upload"), "{stopped}");

    // `mc anonymous set` reads the policy, and stores it again.
    let root = server.root();
    let by_mc = |method| bucket(method).query("policy", "").header("user-agent", MC);
    let store_again = || root.send(by_mc("PUT").body(root.send(by_mc("GET")).text()));
    make_ordinary(&server, "--force", 0);
    let failure = store_again().text();
    assert!(failure.contains("the bucket stays public"), "{failure}");
    make_ordinary(&server, "--undo", 0);
    store_again().ok();
    let done = make_ordinary(&server, "", 0);
    assert!(done.contains("is now an ordinary bucket"), "{done}");
    assert_eq!(root.send_as_is(object("GET", "key")).text(), "content");
    assert_eq!(root.send_as_is(object("GET", "missing")).status, 403);
}
