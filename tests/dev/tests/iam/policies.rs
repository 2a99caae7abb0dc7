//! Effect of inline and managed policies on S3 requests.

use cairn_dev_tests::policy;
use cairn_dev_tests::request::Request;

use super::{IamServer, listed, run};

const POLICY: &str = "PolicyArn=$ACCOUNT:policy/p";

#[test]
fn documents_may_have_a_byte_order_mark_and_short_arns_and_mistakes_are_named() {
    let iam = IamServer::start();
    let ann = iam.root.create_user("ann");
    for (resource, status) in [("arn:aws:kms:*", 403), ("arn:aws:s3:*", 200)] {
        iam.root.put_policy(
            "User",
            "ann",
            &format!("\u{feff}{}", policy::allow("*", resource)),
        );
        assert_eq!(ann.send(Request::new("PUT", "/bucket")).status, status);
    }
    for (resource, hint) in [
        ("reports/*", "reports/*"),
        ("arn:aws:s3:::Ł", "line 1 has U+0141"),
    ] {
        let parameters = [
            ("PolicyName", "p"),
            ("PolicyDocument", &policy::allow("*", resource)),
        ];
        let refused = iam.root.iam("CreatePolicy", &parameters);
        assert!(refused.field("Message").contains(hint), "{hint}");
    }
}

#[test]
fn only_the_default_version_is_in_effect_and_numbers_are_not_reused() {
    let iam = IamServer::start();
    let ann = iam.root.create_user("ann");
    run(&iam.root, "CreatePolicy PolicyName=p PolicyDocument=$ALLOW");
    for (action, rest, status) in [
        ("AttachUserPolicy", "UserName=ann", 200),
        ("CreatePolicyVersion", "PolicyDocument=$DENY", 200),
        ("SetDefaultPolicyVersion", "VersionId=v2", 403),
        (
            "CreatePolicyVersion",
            "PolicyDocument=$ALLOW SetAsDefault=true",
            200,
        ),
        ("CreatePolicyVersion", "PolicyDocument=$DENY", 200),
        ("CreatePolicyVersion", "PolicyDocument=$DENY", 200),
        (
            "CreatePolicyVersion",
            "PolicyDocument=$DENY -> 409 LimitExceeded",
            200,
        ),
        (
            "DeletePolicyVersion",
            "VersionId=v3 -> 409 DeleteConflict",
            200,
        ),
        ("DeletePolicyVersion", "VersionId=v5", 200),
        (
            "SetDefaultPolicyVersion",
            "VersionId=v5 -> 404 NoSuchEntity",
            200,
        ),
        ("CreatePolicyVersion", "PolicyDocument=$DENY", 200),
        ("DetachUserPolicy", "UserName=ann", 403),
        ("DeletePolicy", "-> 409 DeleteConflict", 403),
    ] {
        run(&iam.root, &format!("{action} {POLICY} {rest}"));
        assert_eq!(
            ann.send(Request::new("GET", "/")).status,
            status,
            "{action} {rest}"
        );
    }
    let versions = listed(
        &iam.root,
        &format!("ListPolicyVersions {POLICY}"),
        "VersionId",
    );
    assert_eq!(versions, ["v6", "v4", "v3", "v2", "v1"]);
}
