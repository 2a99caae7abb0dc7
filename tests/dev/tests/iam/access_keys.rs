//! Access keys of users and roots.

use std::time::Duration;

use cairn_dev_tests::policy::statement;
use cairn_dev_tests::wait;

use super::{IamServer, call, listed, run, texts};

#[test]
fn key_works_only_while_it_is_active() {
    let iam = IamServer::start();
    run(&iam.root, "CreateUser UserName=ann");
    iam.server.add_standalone_user("ben");
    for user in ["UserName=ann", "UserName=ben"] {
        let caller = iam
            .root
            .with_credentials(&call(&iam.root, &format!("CreateAccessKey {user}")));
        let key = format!("{user} AccessKeyId={}", caller.signer.access_key);
        for (change, status) in [
            (format!("DeleteUser {user} -> 409 DeleteConflict"), 200),
            (
                format!("UpdateAccessKey {key} Status=off -> 400 ValidationError"),
                200,
            ),
            (format!("UpdateAccessKey {key} Status=Inactive"), 403),
            (format!("UpdateAccessKey {key} Status=Active"), 200),
            (format!("DeleteAccessKey {key}"), 403),
            (
                format!("UpdateAccessKey {key} Status=Active -> 404 NoSuchEntity"),
                403,
            ),
        ] {
            run(&iam.root, &change);
            assert_eq!(
                caller.sts("GetCallerIdentity", &[]).status,
                status,
                "{change}"
            );
        }
        assert!(!iam.server.log().contains(&caller.signer.secret_key));
    }
}

#[test]
fn right_to_own_keys_reaches_no_key_of_another_user() {
    let iam = IamServer::start();
    let ann = iam.user_with(
        "ann",
        &[statement(
            "Allow",
            "iam:*AccessKey*",
            "$ACCOUNT:user/${aws:username}",
        )],
    );
    let key = iam.root.create_user("ben").signer.access_key;
    let script = format!(
        "CreateAccessKey
         CreateAccessKey -> 409 LimitExceeded
         CreateAccessKey UserName=ben -> 403 AccessDenied
         DeleteAccessKey AccessKeyId={key} -> 404 NoSuchEntity
         UpdateAccessKey UserName=ann AccessKeyId={key} Status=Inactive -> 404 NoSuchEntity
         GetAccessKeyLastUsed UserName=ann AccessKeyId={key} -> 403 AccessDenied
         GetAccessKeyLastUsed AccessKeyId=absent -> 403 AccessDenied"
    );
    run(&ann, &script);
    assert_eq!(listed(&ann, "ListAccessKeys", "UserName"), ["ann", "ann"]);
    assert!(!call(&ann, "ListAccessKeys").text().contains("Secret"));
}

#[test]
fn only_a_root_itself_reaches_its_keys() {
    let iam = IamServer::start();
    let root = iam.server.add_account("acme", "111122223333");
    let administrator = root.create_user("administrator");
    let role = root.create_role("role", &root);
    run(
        &root,
        "AttachUserPolicy UserName=administrator PolicyArn=$ADMIN
         AttachRolePolicy RoleName=role PolicyArn=$ADMIN
         GetAccessKeyLastUsed AccessKeyId=acmekey",
    );
    for caller in [&administrator, &iam.root] {
        for name in ["root", "acme", "111122223333"] {
            run(
                caller,
                &format!("CreateAccessKey UserName={name} -> 404 NoSuchEntity"),
            );
        }
        run(
            caller,
            "GetAccessKeyLastUsed AccessKeyId=acmekey -> 404 NoSuchEntity",
        );
    }
    for caller in [&root.assume_role(&role, &[]), &iam.root] {
        run(caller, "CreateAccessKey -> 400 ValidationError");
    }
    let renewed = root.with_credentials(&call(&root, "CreateAccessKey"));
    run(&renewed, "DeleteAccessKey AccessKeyId=acmekey");
    run(&root, "GetUser -> 403 InvalidClientTokenId");
}

#[test]
fn first_use_of_a_key_and_of_a_role_is_reported() {
    let iam = IamServer::start();
    let ann = iam.root.create_user("ann");
    let of_key = format!("GetAccessKeyLastUsed AccessKeyId={}", ann.signer.access_key);
    assert_eq!(texts(&iam.root, &of_key, "ServiceName"), ["N/A"]);
    ann.assume_role(&iam.root.create_role("role", &ann), &[])
        .arn();
    for line in [&of_key, "GetRole RoleName=role"] {
        let is_recorded = || texts(&iam.root, line, "LastUsedDate").len() == 1;
        assert!(wait::until(Duration::from_secs(30), is_recorded), "{line}");
        assert_eq!(texts(&iam.root, line, "Region"), ["us-east-1"]);
    }
    assert_eq!(texts(&iam.root, &of_key, "ServiceName"), ["sts"]);
}
