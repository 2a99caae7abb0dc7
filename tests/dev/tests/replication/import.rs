//! Import of a bucket from another Cairn. `make import-test` has other sources, kills and faults.

use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, SECRET_KEY};
use cairn_dev_tests::webhook::{self, Webhook};
use cairn_dev_tests::{wait, xml};
use serde_json::Value;

use super::{
    EXISTING, PEER, Site, configuration, legal_hold, object, retention, rule, subresource, tagging,
    version,
};
use crate::fixture::{BUCKET, MIB};

impl Site {
    /// Imports the bucket of `source`, and returns the output.
    pub(super) fn start_import(
        &self,
        source: &Self,
        [access_key, secret_key]: [&str; 2],
    ) -> String {
        let url = format!("http://{}", source.options.s3);
        let keys = [
            ("IMPORT_ACCESS_KEY", access_key),
            ("IMPORT_SECRET_KEY", secret_key),
        ];
        let output = self
            .server()
            .admin_with(&["import", "start", &url, "--json"], &keys);
        assert!(output.status.success(), "{output:?}");
        output.stdout
    }

    /// Runs a command that must succeed, and returns the state of the bucket's import.
    #[track_caller]
    pub(super) fn import(&self, command: &str) -> Value {
        let line = format!("import {command} {BUCKET} --json");
        let output = self.server().admin(&line.split(' ').collect::<Vec<_>>());
        assert!(
            output.status.success(),
            "{output:?}\n{}",
            self.server().log_tail()
        );
        serde_json::from_str::<Value>(&output.stdout).unwrap()["buckets"][0].take()
    }
}

#[test]
fn imported_history_stays_the_same_in_onward_replication() {
    let source = Site::alone("history-source");
    let (site, peer) = Site::pair("history");
    source.put("key", "old");
    source.write(object("DELETE", "key"));
    source.put("key", "new");
    source.ok(tagging(object("PUT", "key"), "kept"));
    source.ok(legal_hold("key", "ON"));
    source.ok(retention("key", 2099));
    source.put_parts("parts", Pattern::of("parts", 1, 6 * MIB).parts(5 * MIB));

    site.start_import(&source, [ACCESS_KEY, SECRET_KEY]);
    assert_eq!(
        site.send(configuration(BUCKET, &[rule(1, "", PEER, "")]))
            .status,
        409
    );
    site.import("switch");
    assert_eq!(site.import("finish --bytes")["phase"], "finished");
    site.replicate(EXISTING);
    site.assert_in_sync();

    for copy in [&site, &peer] {
        assert_eq!(copy.listing(), source.listing());
        let attributes =
            ["tagging", "legal-hold", "retention"].map(|name| object("GET", "key").query(name, ""));
        for read in attributes.into_iter().chain([object("GET", "parts")]) {
            assert!(
                copy.ok(read.clone()).body == source.ok(read.clone()).body,
                "{read:?}"
            );
        }
    }
}

#[test]
fn import_keeps_the_place_of_a_deleted_marker_and_an_inherited_encryption() {
    let source = Site::alone("marker-source");
    let site = Site::alone("marker");
    let ids = [(); 4].map(|()| {
        source
            .ok(object("PUT", "key"))
            .header("x-amz-version-id")
            .unwrap()
            .to_owned()
    });
    site.start_import(&source, [ACCESS_KEY, SECRET_KEY]);
    site.import("switch");
    site.import("finish");
    site.ok(object("DELETE", "key").query("versionId", &ids[1]));
    let bucket = || Request::new("GET", format!("/{BUCKET}"));
    let rest = bucket()
        .query("versions", "")
        .query("key-marker", "key")
        .query("version-id-marker", &ids[1]);
    assert_eq!(xml::texts(&site.ok(rest).body, "VersionId"), ids[..1]);
    assert_eq!(
        site.ok(bucket().query("encryption", ""))
            .header("x-cairn-inherited"),
        Some("true")
    );
}

#[test]
fn uploads_keep_their_acl_headers_and_the_report_names_its_gaps() {
    let source = Site::alone("habits-source");
    let site = Site::alone("habits");
    let bucket = |method| Request::new(method, format!("/{BUCKET}"));
    source.ok(bucket("DELETE").query("ownershipControls", ""));
    source.put("closed", "content");
    let only_import = statement("Deny", "s3:GetObject*", "arn:aws:s3:::bucket/closed")
        + ",'Principal':'*','Condition':{'StringNotEquals':{'aws:UserAgent':'cairn-import'}}";
    let policy = document(&[only_import]);
    source.server().root().put_bucket_policy(BUCKET, &policy);

    let output = site.start_import(&source, [ACCESS_KEY, SECRET_KEY]);
    assert!(output.contains("those of uploads are ignored"), "{output}");
    assert_eq!(site.import("status --wait")["is_ready_to_switch"], true);
    assert_eq!(site.import("switch")["is_ready_to_switch"], false);
    let unchecked = site.import("finish --bytes")["report"]["unchecked"].to_string();
    for gap in ["offers no count", "may not read"] {
        assert!(unchecked.contains(gap), "{unchecked}");
    }

    let upload = |name: &str, value: &str| object("PUT", "key").header(name, value);
    site.ok(upload("x-amz-grant-read", "id=account-of-the-source"));
    site.ok(upload("x-amz-acl", "public-read"));
    site.ok(upload("x-amz-acl", "private").query("acl", ""));
    site.ok(bucket("DELETE").query("publicAccessBlock", ""));
    site.ok(bucket("DELETE").query("ownershipControls", ""));
    let unsigned = || site.server().root().send_as_is(object("GET", "key")).status;
    assert_eq!(unsigned(), 403);
    site.ok(upload("x-amz-acl", "public-read"));
    assert_eq!(unsigned(), 200);
}

#[test]
fn copies_cause_no_events_and_later_events_have_the_imported_ids() {
    let source = Site::alone("events-source");
    let mut site = Site::new("events");
    let hook = Webhook::start();
    site.options = site
        .options
        .env("CAIRN_EVENTS_TARGETS_HOOK_TYPE", "webhook")
        .env("CAIRN_EVENTS_TARGETS_HOOK_URL", &hook.url);
    site.restart();
    site.start_import(&source, [ACCESS_KEY, SECRET_KEY]);
    site.import("switch");
    let rule = webhook::rule(
        "arn:cairn:sqs::hook:webhook",
        "ObjectCreated:* ObjectRemoved:* ObjectTagging:*",
        "",
    );
    site.ok(webhook::put_rules(BUCKET, &[rule]));
    let id = source.put("key", "content");

    site.ok(tagging(object("PUT", "key"), "seen"));
    site.ok(version("DELETE", "key", &id));

    assert_eq!(
        hook.events(2),
        ["ObjectTagging:Put key", "ObjectRemoved:Delete key"]
    );
    for record in hook.records(2) {
        assert_eq!(record["s3"]["object"]["versionId"], id);
    }
}

#[test]
fn strangers_get_nothing_from_an_earlier_acl_and_do_not_reach_the_source() {
    let mut source = Site::alone("stranger-source");
    let site = Site::alone("stranger");
    let bucket = |method| Request::new(method, format!("/{BUCKET}"));
    for server in [&source, &site] {
        server.ok(bucket("DELETE").query("publicAccessBlock", ""));
        server.ok(bucket("DELETE").query("ownershipControls", ""));
    }
    site.ok(bucket("PUT")
        .query("acl", "")
        .header("x-amz-acl", "public-read"));
    let by_tag = statement("Allow", "s3:GetObject", "arn:aws:s3:::bucket/shared/*")
        + ",'Principal':'*','Condition':{'StringEquals':{'s3:ExistingObjectTag/class':'open'}}";
    let policy = document(&[by_tag]);
    source.server().root().put_bucket_policy(BUCKET, &policy);

    let output = site.start_import(&source, [ACCESS_KEY, SECRET_KEY]);
    assert!(output.contains("ACL: the grants"), "{output}");
    site.import("pause");
    source.ok(object("PUT", "shared/open").header("x-amz-tagging", "class=open"));
    source.put("shared/plain", "content");
    let customer_key = [7; 32];
    let sse = |name| format!("x-amz-server-side-encryption-customer-{name}");
    source.ok(object("PUT", "shared/unreadable")
        .header(&sse("algorithm"), "AES256")
        .header(&sse("key"), "BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=")
        .header(&sse("key-md5"), md5_base64(&customer_key)));

    let unsigned = |request: Request| site.server().root().send_as_is(request).status;
    assert_eq!(unsigned(bucket("GET")), 403);
    assert_eq!(unsigned(object("GET", "shared/open")), 200);
    for key in ["shared/plain", "shared/unreadable", "shared/missing"] {
        assert_eq!(unsigned(object("GET", key)), 403, "{key}");
    }
    source.kill();
    assert_eq!(unsigned(object("GET", "private")), 403);
    assert_eq!(site.send(object("GET", "private")).status, 503);
}

#[test]
fn source_decides_about_a_key_until_its_first_change() {
    let (mut source, mut site) = Site::pair("switch");
    site.start_import(&source, [ACCESS_KEY, SECRET_KEY]);
    site.import("pause");
    let [_, deleted] = ["kept", "deleted"].map(|key| source.put(key, "content"));
    assert_eq!(site.listing(), source.listing());
    assert_eq!(site.ok(object("GET", "kept")).text(), "content");
    assert_eq!(site.send(object("PUT", "kept")).status, 409);

    site.import("switch");
    assert_eq!(
        site.send(object("PUT", "kept").header("if-none-match", "*"))
            .status,
        412
    );
    site.ok(version("DELETE", "deleted", &deleted));
    site.restart();
    assert_eq!(site.listed(BUCKET, "Key"), ["kept"]);
    assert_eq!(source.listed(BUCKET, "Key"), ["deleted", "kept"]);

    source.kill();
    assert_eq!(site.send(object("GET", "deleted")).status, 404);
    assert_eq!(site.send(object("GET", "unknown")).status, 503);
    assert_eq!(
        site.send(subresource("GET", BUCKET, "versions")).status,
        503
    );
}

#[test]
fn emptied_source_takes_no_copy_until_an_operator_confirms_and_never_a_locked_one() {
    let (source, site) = Site::pair("emptied");
    let keys = ["a/1", "a/2", "b", "c", "d", "locked"];
    let ids = keys.map(|key| source.put(key, "content"));
    source.ok(legal_hold("locked", "ON"));
    site.start_import(&source, [ACCESS_KEY, SECRET_KEY]);
    site.import("status --wait");
    let compare = || site.admin("import compare")["buckets"][0].take();

    source.ok(version("DELETE", "d", &ids[4]));
    source.ok(legal_hold("locked", "OFF"));
    let status = compare();
    assert!(status["held"].is_null(), "{status}");
    assert_eq!(status["report"]["kept_locks"], 1, "{status}");

    // The passes must not see the bucket half emptied, and clients get the copies even without their verdict.
    site.import("switch");
    site.import("pause");
    for (key, id) in keys.iter().zip(&ids).filter(|(key, _)| **key != "d") {
        source.ok(version("DELETE", key, id));
    }
    source.put("new", "");
    let check_copies = || {
        assert_eq!(site.ok(object("GET", "a/1")).text(), "content");
        assert_eq!(
            site.listed(BUCKET, "Key"),
            ["a/1", "a/2", "b", "c", "locked", "new"]
        );
    };
    check_copies();
    site.import("resume");
    let status = site.admin("import finish")["buckets"][0].take();
    assert_eq!(status["phase"], "switched");
    assert_eq!(status["held"]["versions"], 4, "{status}");
    let is_reported = || {
        site.admin("status")["findings"]
            .to_string()
            .contains("import-held")
    };
    assert!(wait::until(Duration::from_secs(30), is_reported));
    check_copies();

    site.import("refuse-removal");
    assert_eq!(compare()["report"]["missing"], 4);
    site.put("b", "mine");
    site.import("confirm-removal");
    assert_eq!(site.import("finish")["report"]["kept"], 1);
    assert_eq!(site.listed(BUCKET, "Key"), ["b", "b", "locked", "new"]);
    assert_eq!(site.send(version("DELETE", "locked", &ids[5])).status, 403);
}

#[test]
fn source_that_is_given_up_has_no_conflict_with_an_earlier_write() {
    let (source, site) = Site::pair("given-up");
    let keys = ["untouched", "written"];
    let ids = keys.map(|key| source.put(key, "old"));
    site.start_import(&source, [ACCESS_KEY, SECRET_KEY]);
    site.import("status --wait");
    site.import("switch");
    site.put("written", "new");

    for (key, id) in keys.iter().zip(&ids) {
        source.ok(version("DELETE", key, id));
    }
    let status = site.admin("import compare")["buckets"][0].take();
    assert_eq!(status["held"]["versions"], 1, "{status}");
    site.import("refuse-removal");

    assert_eq!(site.import("finish")["phase"], "finished");
    assert_eq!(
        site.listed(BUCKET, "Key"),
        ["untouched", "written", "written"]
    );
}

#[test]
fn emptied_source_that_returns_has_no_conflict_with_a_write_made_meanwhile() {
    let (mut source, site) = Site::pair("returned");
    source.put("key", "old");
    site.start_import(&source, [ACCESS_KEY, SECRET_KEY]);
    site.import("status --wait");
    site.import("switch");

    let empty = vec![source.scratch.path().join("empty")];
    let own = std::mem::replace(&mut source.options.disks, empty);
    source.restart();
    super::create_locked(&source.server().root(), BUCKET);
    site.put("key", "new");
    source.options.disks = own;
    source.restart();

    assert_eq!(site.import("finish")["phase"], "finished");
    assert_eq!(site.listed(BUCKET, "Key"), ["key", "key"]);
}

#[test]
fn secret_of_the_source_is_in_no_file_and_no_output() {
    let keys = ["reader-of-the-source", "hush-7f3a9c1e5b2d"];
    let mut source = Site::new("secret-source");
    let mut site = Site::new("secret");
    source.options = source
        .options
        .without_root_keys()
        .env("CAIRN_ROOT_ACCESS_KEY", keys[0])
        .env("CAIRN_ROOT_SECRET_KEY", keys[1]);
    source.restart();
    super::create_locked(&source.server().root().with_key(keys[0], keys[1]), BUCKET);
    site.options = site.options.env(
        "CAIRN_AUDIT_FILE",
        site.scratch.path().join("audit").to_str().unwrap(),
    );
    site.restart();

    let output = site.start_import(&source, keys) + &site.import("status --wait").to_string();
    site.kill();

    assert!(!output.contains(keys[1]), "{output}");
    // The access key shows that the search can find what the server has stored.
    let exit_codes = keys.map(|text| {
        Command::new("grep")
            .args(["-rqF", text])
            .arg(site.scratch.path())
            .status()
            .unwrap()
            .code()
    });
    assert_eq!(exit_codes, [Some(0), Some(1)]);
}
