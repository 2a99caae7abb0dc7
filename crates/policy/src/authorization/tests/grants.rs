//! Grants, and the rules behind a decision.

use super::case::{Case, GET, everything, unrelated};
use super::*;
use crate::grants::{self, Level, Tie};
use crate::policy::s3_action_names;

/// Returns a user who may read `photos/red/`, if the bucket has this id.
fn granted(bucket: u64) -> Case {
    let mut case = Case::user(OWNER);
    let grants = &mut case.permissions.grants;
    grants.insert(
        "photos",
        Tie::Bucket(BucketId::new(bucket)),
        "red/",
        Level::Read,
    );
    case
}

fn with_statements(statements: &serde_json::Value) -> Case {
    let text = serde_json::json!({"Version": "2012-10-17", "Statement": statements}).to_string();
    let policy = Policy::parse(text.as_bytes(), Attachment::Identity).unwrap();
    Case::user(OWNER).with(NamedPolicy {
        name: "written".into(),
        policy: policy.into(),
    })
}

/// Decides every action of S3 on the bucket and on the key `path`.
fn decisions(identity: &Identity, path: &str, acl: &str) -> Vec<(Action, bool)> {
    let name = bucket_name();
    let key = ObjectKey::parse(path).unwrap();
    let mut context = Context::new();
    context.add_text("s3:prefix", path);
    context.add_text("s3:x-amz-acl", acl);
    let resources = [Resource::Bucket(&name), Resource::Object(&name, &key)];
    let decide_both = |action| {
        resources.map(|resource| {
            let request = Request {
                requester: &Requester::Principal(identity),
                action,
                resource,
                bucket: None,
                object: None,
                context: &context,
            };
            (action, decide(&request).is_allowed())
        })
    };
    s3_action_names()
        .map(Action::new)
        .flat_map(decide_both)
        .collect()
}

#[test]
fn grant_decides_like_its_statements() {
    for folder in [
        "",
        "a/",
        "a/b/",
        "*/",
        "?/",
        "${aws:username}/",
        "日本 €/",
        "/",
    ] {
        for level in [Level::Read, Level::Write] {
            let mut case = Case::user(OWNER);
            let held = &mut case.permissions.grants;
            held.insert("photos", Tie::Bucket(BucketId::new(1)), folder, level);
            let by_grant = case.identity();
            let statements = grants::statements("photos", folder, level);
            let by_policy = with_statements(&statements.into()).identity();
            for path in ["a", "a/", "ab/c", "a/b/c", "ann/x", &format!("{folder}x")] {
                for acl in ["private", "public-read"] {
                    assert_eq!(
                        decisions(&by_grant, path, acl),
                        decisions(&by_policy, path, acl),
                        "{level} {folder} for {path} with {acl}"
                    );
                }
            }
        }
    }
}

#[test]
fn grant_is_limited_like_an_identity_policy() {
    let decision = granted(1).decide(GET);
    assert_eq!(decision.to_string(), "allowed: grant to read photos/red/");
    assert!(!granted(1).decide("s3:PutObject").is_allowed());
    let mut with_key_policy = granted(1);
    with_key_policy.permissions.key_policy = Some(unrelated());
    for limited in [
        granted(2),
        granted(1).with(rule("Deny", "*")),
        granted(1).naming("Deny", "*"),
        granted(1).bounded(unrelated()),
        granted(1).scoped(unrelated()),
        with_key_policy,
    ] {
        assert!(!limited.reads(), "{limited:?}");
    }
}

#[test]
fn all_allowing_rules_are_found_unless_one_denies() {
    let case = granted(1).with(everything()).naming("Allow", "*");
    assert!(matches!(
        case.with_request(GET, allowing_rules).as_slice(),
        [
            AllowReason::IdentityPolicy(_),
            AllowReason::Grant(_),
            AllowReason::BucketPolicy(_)
        ]
    ));
    let to_account = granted(1).naming("Allow", OWNER);
    assert_eq!(to_account.with_request(GET, allowing_rules).len(), 1);
    let denied = case.with(rule("Deny", "*"));
    assert_eq!(denied.with_request(GET, allowing_rules), []);
}

#[test]
fn best_case_leaves_open_only_what_the_sender_can_choose() {
    let reads_at_best = |effect: &str, operator: &str, key: &str| {
        let mut case = with_statements(&serde_json::json!({
            "Effect": effect, "Action": "*", "Resource": "*", "Condition": {operator: {key: "x"}},
        }));
        if effect == "Deny" {
            case = case.with(everything());
        }
        assert!(!case.reads());
        case.context = case.context.best_case();
        case.reads()
    };
    assert!(reads_at_best("Allow", "StringEquals", "aws:UserAgent"));
    assert!(reads_at_best("Deny", "StringNotEquals", "aws:UserAgent"));
    assert!(!reads_at_best("Allow", "StringEquals", "aws:username"));
    assert!(!reads_at_best(
        "Deny",
        "StringNotEquals",
        "aws:PrincipalTag/team"
    ));
}
