//! MinIO's policies and calls give no more than they name.

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy::{allow, document, statement};
use cairn_dev_tests::request::Request;
use serde_json::json;

use super::{ADD_KEY, ATTACH, add_key, add_user, iam_user, request, send, start, status};
use crate::shared_data::{copy, rename};

fn get(key: &str) -> Request {
    Request::key("GET", "bucket", key)
}

/// Names the KMS key `pay` with a bucket key, so that the encryption context does not show the object.
fn sealed(request: Request) -> Request {
    request
        .header("x-amz-server-side-encryption", "aws:kms")
        .header("x-amz-server-side-encryption-aws-kms-key-id", "pay")
        .header("x-amz-server-side-encryption-bucket-key-enabled", "true")
}

fn attach_translated(root: &Caller, user: &str, statements: &[&str]) {
    let creation = request("PUT add-canned-policy").query("name", user);
    root.send(creation.body(document(statements))).ok();
    send(root, ATTACH, &json!({"user": user, "policies": [user]})).ok();
}

#[test]
fn translated_policy_opens_kms_keys_only_for_its_own_requests() {
    let (_scratch, server, root) = start();
    assert!(server.admin(&["key", "create", "pay"]).status.success());
    for (key, tags) in [
        ("inbox/a", "class=open"),
        ("shared/open", "class=open"),
        ("shared/secret", "class=secret"),
        ("salaries", "class=open"),
    ] {
        let put = Request::key("PUT", "bucket", key).header("x-amz-tagging", tags);
        root.send(sealed(put)).ok();
    }
    let user = iam_user(&root, "user", &[&statement("Allow", "s3:*", "*")]);
    let by_tag = statement("Allow", "s3:GetObject", "arn:aws:s3:::bucket/shared/*")
        + ",'Condition':{'StringNotEquals':{'s3:ExistingObjectTag/class':'secret'}}";
    let upload = statement("Allow", "s3:PutObject", "arn:aws:s3:::bucket/inbox/*");
    attach_translated(&root, "user", &[&by_tag, &upload]);

    let creation = Request::key("POST", "bucket", "inbox/parts").query("uploads", "");
    let id = user.send(sealed(creation)).field("UploadId");
    let part = Request::key("PUT", "bucket", "inbox/parts").query("uploadId", id);
    for (request, expected) in [
        (part.query("partNumber", "1"), 200),
        (sealed(Request::key("PUT", "bucket", "inbox/b")), 200),
        (sealed(Request::key("PUT", "bucket", "other")), 403),
        (get("shared/open"), 200),
        (get("shared/secret"), 403),
        (get("inbox/a"), 403),
        (get("salaries"), 403),
        (sealed(copy("shared/open", "inbox/c")), 200),
        (copy("inbox/a", "inbox/d"), 403),
        (rename("bucket", "salaries", "inbox/e"), 403),
        (rename("bucket", "shared/open", "inbox/f"), 200),
    ] {
        let target = request.target();
        assert_eq!(user.send(request).status, expected, "{target}");
    }
}

#[test]
fn rename_has_the_condition_keys_of_a_copy() {
    let (_scratch, _server, root) = start();
    for key in ["quarantine/a", "checked/a"] {
        let put = Request::key("PUT", "bucket", key).header("x-amz-tagging", "a=b");
        root.send(put).ok();
    }
    let user = root.create_user("user");
    // Such a policy allows reading and setting tags only in a copy.
    let changing = "'Effect':'Allow','Action':['s3:GetObject','s3:PutObject','s3:DeleteObject'],'Resource':'*'";
    let guard = statement("Deny", "s3:PutObject", "*")
        + ",'Condition':{'StringNotLike':{'s3:x-amz-copy-source':'bucket/checked/*'}}";
    attach_translated(&root, "user", &[changing, &guard]);

    for (source, expected) in [("quarantine/a", 403), ("checked/a", 200)] {
        for request in [copy(source, "b"), rename("bucket", source, "b")] {
            assert_eq!(user.send(request).status, expected, "{source}");
        }
    }
}

#[test]
fn keys_of_other_users_need_rights_in_iam_and_those_of_the_root_need_the_root() {
    let (_scratch, server, root) = start();
    let helpdesk = add_user(&root, "helpdesk", "consoleAdmin");
    let chief = iam_user(&root, "chief", &[&statement("Allow", "*", "*")]);
    root.iam("CreateUser", &[("UserName", "clerk")]).ok();
    add_key(&root, "of-chief", json!({"targetUser": "chief"}));
    add_key(&root, "of-root", json!({}));

    for (line, body) in [
        (ADD_KEY, json!({"targetUser": "chief"})),
        (
            "POST update-service-account accessKey=of-chief",
            json!({"newSecretKey": "another-secret"}),
        ),
        (
            "DELETE delete-service-account accessKey=of-chief",
            json!({}),
        ),
    ] {
        assert_eq!(send(&helpdesk, line, &body).status, 403, "{line}");
    }
    add_key(&chief, "of-clerk", json!({"targetUser": "clerk"}));

    let stand_in = ("UserName", "minio-root");
    let renaming = [stand_in, ("NewUserName", "other")];
    assert_eq!(chief.iam("UpdateUser", &renaming).status, 403);
    assert_eq!(chief.iam("CreateAccessKey", &[stand_in]).status, 403);
    root.iam("CreateAccessKey", &[stand_in]).ok();

    let secrets = crate::census::run(&server, "key secrets", 0);
    let mut groups = secrets.as_array().unwrap().iter();
    let of_root = groups.find(|group| group["kind"] == "root-access-keys");
    assert_eq!(of_root.unwrap()["count"], 2, "{secrets}");
}

#[test]
fn new_key_with_an_empty_list_of_statements_may_do_nothing() {
    let (_scratch, _server, root) = start();
    let user = add_user(&root, "user", "readwrite");
    for (id, policy, expected) in [
        ("empty", json!({"Statement": []}), 403),
        ("unversioned", json!({"Version": "", "Statement": []}), 403),
        ("blank", json!({"Version": "", "Statement": null}), 200),
    ] {
        let key = add_key(&user, id, json!({"policy": policy}));
        let listing = key.send(Request::new("GET", "/bucket"));
        assert_eq!(listing.status, expected, "{id}");
    }
    let crowded = json!({"policy": vec![json!({}); 4000]});
    assert!(send(&user, ADD_KEY, &crowded).text().contains("too many"));
}

#[test]
fn denial_on_a_bucket_stops_the_calls_about_its_quota() {
    let (_scratch, _server, root) = start();
    root.send(Request::new("PUT", "/open")).ok();
    let admin = root.create_user("admin");
    let all = statement("Allow", "admin:*", "*");
    for policy in [
        document(&[all, statement("Deny", "admin:*", "arn:aws:s3:::bucket")]),
        allow("admin:*", "arn:aws:s3:::bucket").replace("Resource", "NotResource"),
    ] {
        root.put_policy("User", "admin", &policy);
        let setting = request("PUT set-bucket-quota bucket=bucket").body("{}");
        assert_eq!(admin.send(setting).status, 403);
        assert_eq!(status(&admin, "GET get-bucket-quota bucket=bucket"), 403);
        assert_eq!(status(&admin, "GET get-bucket-quota bucket=open"), 200);
    }
}
