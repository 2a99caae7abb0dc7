//! Ownership of what IAM users create, and grants to accounts.

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy::allow;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use super::{Account, allowing, delete_objects, get, put};

const ACME: &str = "111122223333";

fn buckets(caller: &Caller) -> Vec<String> {
    xml::texts(&caller.send(get("/")).ok().body, "Name")
}

#[test]
fn missing_bucket_is_created_only_with_permission_and_for_the_account() {
    let account = Account::start(&[("CAIRN_DEV_AUTO_CREATE_BUCKETS", "true")]);
    account.permit(&[allowing("s3:PutObject")]);
    assert_eq!(account.statuses([put("/first/key")]), [404]);
    account.permit(&[allowing("s3:CreateBucket"), allowing("s3:ListAllMyBuckets")]);
    assert_eq!(
        account.statuses([put("/second/key"), put("/third"), get("/third")]),
        [403, 200, 403]
    );
    for caller in [&account.root, &account.ann] {
        assert_eq!(buckets(caller), ["bucket", "second", "third"]);
    }
}

#[test]
fn only_the_root_keys_reach_the_test_controls() {
    let account = Account::start(&[("CAIRN_DEV_TEST_CONTROLS", "on")]);
    let root = &account.root;
    account.permit(&[allowing("*")]);
    let session = root.with_credentials(&root.sts("GetSessionToken", &[]));
    let is_served = |caller: &Caller| {
        caller
            .send_as_is(caller.with_basic(get("/_cairn/faults")))
            .status
            == 200
    };
    assert_eq!(
        [root, &account.ann, &session].map(is_served),
        [true, false, false]
    );
}

#[test]
fn identity_policy_reaches_standalone_users_but_no_other_account() {
    let account = Account::start(&[]);
    let acme = account.server.add_account("acme", ACME);
    // The id of a standalone user may look like an account number.
    let standalone = account.server.add_standalone_user("999988887777");
    acme.send(put("/acme")).ok();
    standalone.send(put("/standalone")).ok();
    account.permit(&[allowing("s3:*")]);
    let private = put("/standalone/key").header("x-amz-acl", "private");
    assert_eq!(account.statuses([private, put("/acme/key")]), [200, 403]);

    for (caller, bucket, expected_owner, status) in [
        (&acme, "/acme", ACME, 200),
        (&acme, "/acme", "000000000000", 403),
        (&account.ann, "/bucket", "000000000000", 200),
        (&account.ann, "/bucket", ACME, 403),
        (&account.ann, "/standalone", "000000000000", 403),
        (&standalone, "/standalone", "000000000000", 200),
    ] {
        let request =
            Request::new("HEAD", bucket).header("x-amz-expected-bucket-owner", expected_owner);
        assert_eq!(
            caller.send(request).status,
            status,
            "{bucket} of {expected_owner}"
        );
    }
}

#[test]
fn grant_to_an_account_reaches_its_users_as_far_as_their_policies_allow() {
    let account = Account::start(&[]);
    let acme = account.server.add_account("acme", ACME);
    let ben = acme.create_user("ben");
    let shared = put("/shared")
        .header("x-amz-object-ownership", "ObjectWriter")
        .header("x-amz-grant-write", format!("id={ACME}"));
    account.root.send(shared).ok();
    let upload = acme.send(Request::new("POST", "/shared/key").query("uploads", ""));
    let requests = [
        put("/shared/key"),
        put("/shared/key").header("x-amz-acl", "authenticated-read"),
        put("/shared/key").header("x-amz-tagging", "a=b"),
        get("/shared/key").query("uploadId", upload.field("UploadId")),
        get("/shared"),
    ];
    for (action, expected) in [
        ("s3:ListBucket", [403; 5]),
        ("s3:PutObject", [200, 403, 403, 403, 403]),
        ("s3:*", [200, 200, 200, 200, 403]),
    ] {
        acme.put_policy("User", "ben", &allow(action, "*"));
        assert_eq!(
            requests.clone().map(|request| ben.send(request).status),
            expected,
            "{action}"
        );
    }
    assert_eq!(
        acme.send(get("/shared/key").query("acl", "")).field("ID"),
        ACME
    );
}

#[test]
fn write_grant_covers_the_objects_of_others_only_in_the_ceph_dialect() {
    for (dialect, expected) in [("aws", "AccessDenied"), ("ceph", "")] {
        let account = Account::start(&[("CAIRN_S3_DIALECT", dialect)]);
        let acme = account.server.add_account("acme", ACME);
        let shared = put("/shared")
            .header("x-amz-object-ownership", "ObjectWriter")
            .header("x-amz-acl", "public-read-write");
        account.root.send(shared).ok();
        let changes = |key| {
            [
                Request::key("PUT", "shared", key),
                Request::key("DELETE", "shared", key),
                delete_objects("/shared", &[key]),
            ]
        };
        for (foreign, own) in changes("key").into_iter().zip(changes("own")) {
            for request in [acme.sign(foreign.clone()), foreign] {
                account.root.send(put("/shared/key")).ok();
                assert_eq!(acme.send_as_is(request).status_and_code().1, expected);
            }
            acme.send(put("/shared/own")).ok();
            assert_eq!(acme.send(own).ok().code(), None);
        }
        // An anonymous upload belongs to the bucket's owner, but anonymous callers may change it.
        account.permit(&[allowing("s3:GetObject")]);
        for change in changes("new") {
            acme.send_as_is(put("/shared/new")).ok();
            account.ann.send(get("/shared/new")).ok();
            let owner = |request| account.root.send(request).field("ID");
            let of_bucket = owner(get("/shared").query("acl", ""));
            assert_eq!(owner(get("/shared/new").query("acl", "")), of_bucket);
            assert_eq!(owner(get("/shared").query("prefix", "new")), of_bucket);
            assert_eq!(acme.send_as_is(change).ok().code(), None);
        }
    }
}
