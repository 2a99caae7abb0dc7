//! Information that a refusal gives, and withholds.

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use super::{Account, allowing, conditional, get, put};

const HEADER: &str = "x-cairn-denied-by";
const SIMULATE: &str = "iam:SimulatePrincipalPolicy";

/// Returns the message and the header of a refused download. The latter is empty if it is absent.
#[track_caller]
fn refusal(caller: &Caller) -> (String, String) {
    let response = caller.send(get("/bucket/key"));
    response.assert_error(403, "AccessDenied");
    (
        response.field("Message"),
        response.header(HEADER).unwrap_or_default().to_owned(),
    )
}

#[test]
fn deciding_statement_is_named_only_to_those_who_may_see_it() {
    let account = Account::start(&[]);
    let root = &account.root;
    let ann = &account.ann;
    let denial = || {
        "'Sid':'OwnRule','Effect':'Deny','Action':['s3:GetObject','iam:ListUsers'],'Resource':'*'"
            .to_owned()
    };
    account.permit(&[denial()]);
    let message = "User: arn:aws:iam::000000000000:user/ann is not authorized to perform: s3:GetObject on \
                   resource: arn:aws:s3:::bucket/key with an explicit deny in an identity-based policy";
    assert_eq!(refusal(ann), (message.to_owned(), String::new()));
    assert_eq!(ann.iam("ListUsers", &[]).header(HEADER), None);
    account.permit(&[denial(), allowing(SIMULATE)]);
    assert!(refusal(ann).1.contains("OwnRule"));
    assert!(
        ann.iam("ListUsers", &[])
            .header(HEADER)
            .unwrap()
            .contains("OwnRule")
    );

    let rule = statement("Deny", "s3:GetObject", "arn:aws:s3:::bucket/*");
    root.put_bucket_policy(
        "bucket",
        &document(&[rule + ",'Sid':'BucketRule','Principal':'*'"]),
    );
    let sees_rule = |caller| refusal(caller).1.contains("BucketRule");
    let foreign = account.server.add_account("foreign", "444455556666");
    account.permit(&[allowing(SIMULATE)]);
    assert_eq!([root, ann, &foreign].map(sees_rule), [true, false, false]);
    account.permit(&[allowing(SIMULATE), allowing("s3:GetBucketPolicy")]);
    assert!(sees_rule(ann));
    assert_eq!(root.send_as_is(get("/bucket/key")).header(HEADER), None);
}

#[test]
fn only_callers_who_may_list_learn_that_a_key_is_missing() {
    let account = Account::start(&[]);
    account.permit(&[allowing(SIMULATE)]);
    let of_existing = refusal(&account.ann);
    account
        .root
        .send(Request::new("DELETE", "/bucket/key"))
        .ok();
    assert_eq!(refusal(&account.ann), of_existing);

    account.permit(&[allowing("s3:GetObject")]);
    assert!(refusal(&account.ann).0.contains("s3:ListBucket"));
    account.permit(&[allowing("s3:GetObject"), allowing("s3:ListBucket")]);
    assert_eq!(account.statuses([get("/bucket/key")]), [404]);
}

#[test]
fn each_key_of_a_bulk_deletion_is_decided_alone() {
    let account = Account::start(&[]);
    account.root.send(put("/bucket/ann/file")).ok();
    account.permit(&[statement(
        "Allow",
        "s3:DeleteObject",
        "arn:aws:s3:::bucket/${aws:username}/*",
    )]);
    let keys =
        "<Delete><Object><Key>ann/file</Key></Object><Object><Key>key</Key></Object></Delete>";
    let request = Request::new("POST", "/bucket")
        .query("delete", "")
        .header("content-md5", md5_base64(keys.as_bytes()));
    account
        .ann
        .send(request.body(keys))
        .assert_error(200, "AccessDenied");
    assert_eq!(
        xml::texts(&account.root.send(get("/bucket")).body, "Key"),
        ["key"]
    );
}

#[test]
fn denial_by_object_tag_does_not_show_an_outsider_that_the_object_exists() {
    let account = Account::start(&[]);
    let foreign = account.server.add_account("foreign", "444455556666");
    let ben = foreign.create_user("ben");
    let by_tag = conditional("Deny", "s3:GetObject", "s3:ExistingObjectTag/team", "red");
    foreign.put_policy("User", "ben", &document(&[allowing("*"), by_tag]));
    account
        .root
        .send(put("/bucket/key").header("x-amz-tagging", "team=red"))
        .ok();
    let of_existing = refusal(&ben);
    account
        .root
        .send(Request::new("DELETE", "/bucket/key"))
        .ok();
    assert_eq!(refusal(&ben), of_existing);
}
