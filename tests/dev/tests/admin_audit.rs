//! Admin calls in the audit log.

use std::fs;

use cairn_dev_tests::connection::fetch;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{ACCESS_KEY, Options, Server};
use serde_json::{Value, json};

use crate::encryption_keys::{TIMEOUT, admin_json, assert_no_start, assert_refused};

#[test]
fn each_admin_call_is_recorded_with_its_caller_and_parameters_but_no_secret() {
    let scratch = Scratch::new("admin-audit");
    let path = |name| scratch.path().join(name).to_str().unwrap().to_owned();
    let options = Options::new(&scratch, scratch.disks(1)).env("CAIRN_DEV_TEST_CONTROLS", "on");
    assert_no_start(
        &options
            .clone()
            .env("CAIRN_AUDIT_FILE", &path("missing/audit")),
        "audit.file",
    );
    let server = Server::start(&options.env("CAIRN_AUDIT_FILE", &path("audit")));
    let entry = "[[account]]\nid = '111122223333'\nname = 'acme'\naccess_key = 'acme-root'\nsecret_key = 'hush-hush-hush'";
    fs::write(path("accounts.toml"), entry).unwrap();

    admin_json(&server, &["provision", &path("accounts.toml")]);
    assert_refused(&server, &["user", "delete", "nobody"], "nobody");
    assert_refused(&server, &["key", "save-master"], "by itself");
    fetch(server.options().console, "/admin/v1/users?hush", TIMEOUT).unwrap();
    admin_json(&server, &["reset"]);
    let policy = r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}"#;
    let long = format!("--policy-document={policy:40000}");
    admin_json(
        &server,
        &["iam", "create-policy", "--policy-name=all", &long],
    );
    admin_json(&server, &["promote"]);
    assert_refused(&server, &["accept-place", "backup"], "no such place");
    server.scrape();
    assert!(server.terminate(TIMEOUT).success());

    let text = fs::read_to_string(path("audit")).unwrap();
    assert!(!text.contains("hush"), "{text}");
    let records: Vec<Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let summary =
        |record: &Value| json!([record["operation"], record["outcome"], record["access_key"]]);
    assert_eq!(
        records.iter().map(summary).collect::<Value>(),
        json!([
            ["check-provisioning", "success", ACCESS_KEY],
            ["preview-provisioning", "success", ACCESS_KEY],
            ["provision", "success", ACCESS_KEY],
            ["identity-barrier", "success", ACCESS_KEY],
            ["remove-user", "failed", ACCESS_KEY],
            ["save-master-key", "failed", ACCESS_KEY],
            ["users", "denied", null],
            ["reset", "success", null],
            ["CreatePolicy", "success", ACCESS_KEY],
            ["promote", "success", ACCESS_KEY],
            ["accept-place", "failed", ACCESS_KEY],
        ])
    );
    assert_eq!(records[2]["parameters"]["account"]["id"], "111122223333");
    assert_eq!(records[4]["parameters"], json!({"id": "nobody"}));
    assert_eq!(records[8]["parameters"], json!({"PolicyName": "all"}));
    assert_eq!(records[6]["client"], "127.0.0.1");
    assert!(records[6]["principal"].is_null() && records[7]["principal"].is_string());
}
