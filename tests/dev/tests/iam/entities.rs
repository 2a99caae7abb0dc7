//! Users under concurrent changes, and with buckets.

use std::thread;

use cairn_dev_tests::request::Request;

use super::{IamServer, call, listed, run};

#[test]
fn concurrent_calls_create_a_name_once_and_lose_no_change() {
    let iam = IamServer::start();
    let root = &iam.root;
    let work = |key| {
        let status = call(root, "CreateUser UserName=ann").status;
        run(
            root,
            &format!("TagUser UserName=ann Tags.member.1.Key={key} Tags.member.1.Value="),
        );
        status
    };
    let keys = ["a", "b", "c", "d"];
    let mut statuses = thread::scope(|scope| {
        keys.map(|key| scope.spawn(move || work(key)))
            .map(|thread| thread.join().unwrap())
    });
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 409, 409, 409]);
    assert_eq!(listed(root, "ListUserTags UserName=ann", "Key"), keys);
}

#[test]
fn standalone_user_is_managed_but_not_renamed_or_deleted_with_buckets() {
    let iam = IamServer::start();
    let ann = iam.server.add_standalone_user("ann");
    ann.send(Request::new("PUT", "/bucket")).ok();
    run(
        &ann,
        "GetUser -> 403 AccessDenied\nCreateAccessKey -> 403 AccessDenied",
    );
    assert_eq!(listed(&iam.root, "ListUsers", "UserId"), ["ann"]);
    run(
        &iam.root,
        "CreateUser UserName=Ann -> 409 EntityAlreadyExists
         UpdateUser UserName=ann NewUserName=zoe -> 400 UnmodifiableEntity
         TagUser UserName=ann Tags.member.1.Key=team Tags.member.1.Value=red
         DeleteAccessKey UserName=ann AccessKeyId=annkey
         DeleteUser UserName=ann -> 409 DeleteConflict",
    );
    iam.root.send(Request::new("DELETE", "/bucket")).ok();
    run(
        &iam.root,
        "DeleteUser UserName=ann\nCreateUser UserName=ann",
    );
    assert!(listed(&iam.root, "ListUserTags UserName=ann", "Key").is_empty());
}
