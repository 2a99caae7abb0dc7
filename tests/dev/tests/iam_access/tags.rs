//! Tags of buckets and objects in the conditions of policies.

use cairn_dev_tests::policy::{deny, document};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use super::{Account, allowing, conditional, copy, for_everybody, get, put};

fn team_tag(team: &str) -> String {
    format!("<Tag><Key>team</Key><Value>{team}</Value></Tag>")
}

fn set_tags(tags: &str) -> Request {
    put("/bucket")
        .query("tagging", "")
        .body(format!("<Tagging><TagSet>{tags}</TagSet></Tagging>"))
}

#[test]
fn reserved_tag_cannot_be_removed() {
    let account = Account::start(&[]);
    let root = &account.root;
    for (key, status) in [("team", 200), ("aws:minio", 400), ("AWS:minio", 400)] {
        let parameters = [("UserName", "ann"), ("TagKeys.member.1", key)];
        assert_eq!(root.iam("UntagUser", &parameters).status, status, "{key}");
    }
}

#[test]
fn changed_bucket_tags_decide_the_next_request() {
    let account = Account::start(&[]);
    for key in ["aws:ResourceTag/team", "s3:BucketTag/team"] {
        account.permit(&[conditional("Allow", "s3:*", key, "red")]);
        for (team, status) in [("red", 200), ("blue", 403)] {
            account.root.send(set_tags(&team_tag(team))).ok();
            let requests = [put("/bucket/key"), get("/bucket/key"), get("/bucket")];
            assert_eq!(account.statuses(requests), [status; 3], "{key}");
        }
    }
}

#[test]
fn ceph_dialect_keeps_all_values_of_a_repeated_bucket_tag() {
    let account = Account::start(&[("CAIRN_S3_DIALECT", "ceph")]);
    account
        .root
        .send(set_tags(&["red", "blue"].map(team_tag).concat()))
        .ok();
    account.permit(&[conditional("Allow", "s3:*", "s3:BucketTag/team", "red")]);
    let values = |request| xml::texts(&account.ann.send(request).ok().body, "Value");
    assert_eq!(values(get("/bucket").query("tagging", "")), ["blue", "red"]);
    assert_eq!(values(Request::resource_tags("GET", "bucket")), ["blue"]);
}

#[test]
fn policy_can_prescribe_the_tags_that_a_user_gives_and_removes() {
    let account = Account::start(&[]);
    account.permit(&[
        conditional("Allow", "s3:*", "aws:RequestTag/team", "red"),
        conditional("Allow", "s3:UntagResource", "aws:TagKeys", "red"),
    ]);
    for (team, expected) in [("blue", [403; 3]), ("red", [200, 204, 204])] {
        let document = |root| format!("<{root}><Tags>{}</Tags></{root}>", team_tag(team));
        let requests = [
            put("/new").body(document("CreateBucketConfiguration")),
            Request::resource_tags("POST", "bucket").body(document("TagResourceRequest")),
            Request::resource_tags("DELETE", "bucket").query("tagKeys", team),
        ];
        assert_eq!(account.statuses(requests), expected);
    }
}

#[test]
fn denial_by_object_tag_covers_copies_and_etag_conditions() {
    let account = Account::start(&[]);
    account.permit(&[
        allowing("s3:*"),
        conditional("Deny", "s3:GetObject", "s3:ExistingObjectTag/team", "blue"),
    ]);
    for (tags, status) in [("team=red", 200), ("team=blue", 403)] {
        let stored = account
            .root
            .send(put("/bucket/key").header("x-amz-tagging", tags));
        let guess = put("/bucket/key").header("if-match", stored.header("etag").unwrap());
        assert_eq!(
            account.statuses([get("/bucket/key"), copy("bucket/key"), guess]),
            [status; 3]
        );
    }
}

#[test]
fn copying_tags_needs_the_permissions_to_read_and_write_them() {
    let account = Account::start(&[]);
    account
        .root
        .send(put("/bucket/key").header("x-amz-tagging", "team=red"))
        .ok();
    let without_tags = copy("bucket/key").header("x-amz-tagging-directive", "REPLACE");
    for (action, status) in [
        ("s3:GetObjectTagging", 403),
        ("s3:PutObjectTagging", 403),
        ("s3:*Tagging", 200),
    ] {
        account.permit(&["s3:GetObject", "s3:PutObject", action].map(allowing));
        assert_eq!(
            account.statuses([copy("bucket/key"), without_tags.clone()]),
            [status, 200],
            "{action}"
        );
    }
}

#[test]
fn denial_of_tagging_covers_the_copies_of_a_standalone_user() {
    let account = Account::start(&[]);
    let bob = account.server.add_standalone_user("bob");
    bob.send(put("/own")).ok();
    bob.send(put("/own/key").header("x-amz-tagging", "team=red"))
        .ok();
    let request = put("/own/copy").header("x-amz-copy-source", "own/key");
    bob.send(request.clone()).ok();
    for action in ["s3:GetObjectTagging", "s3:PutObjectTagging"] {
        account.root.put_policy("User", "bob", &deny(action, "*"));
        assert_eq!(bob.send(request.clone()).status, 403, "{action}");
    }
}

#[test]
fn tags_that_a_copy_ignores_satisfy_no_condition() {
    let account = Account::start(&[]);
    account.permit(&[
        allowing("s3:GetObject"),
        conditional("Allow", "s3:Put*", "s3:RequestObjectTag/team", "red"),
    ]);
    let ignored = copy("bucket/key").header("x-amz-tagging", "team=red");
    let applied = ignored.clone().header("x-amz-tagging-directive", "REPLACE");
    assert_eq!(account.statuses([ignored, applied]), [403, 200]);
}

#[test]
fn denied_tag_key_is_neither_set_in_another_case_nor_removed() {
    let account = Account::start(&[]);
    let denial =
        conditional("Deny", "*", "aws:TagKeys", "kéy").replace("Equals", "EqualsIgnoreCase");
    account.permit(&[allowing("*"), denial]);
    let tagging = |key| set_tags(&team_tag("red").replace("team", key));
    for (key, is_denied) in [
        ("kéy", true),
        ("KÉY", true),
        ("\u{212a}éy", true),
        ("key", false),
    ] {
        let of_user = account.ann.iam(
            "TagUser",
            &[
                ("UserName", "ann"),
                ("Tags.member.1.Key", key),
                ("Tags.member.1.Value", "red"),
            ],
        );
        let responses = [of_user, account.ann.send(tagging(key))];
        assert_eq!(
            responses.map(|response| response.status == 403),
            [is_denied; 2],
            "{key}"
        );
    }
    for removal in [
        tagging("other"),
        Request::new("DELETE", "/bucket").query("tagging", ""),
    ] {
        for (key, status) in [("kéy", 403), ("key", 204)] {
            account.root.send(tagging(key)).ok();
            assert_eq!(account.statuses([removal.clone()]), [status]);
        }
    }
}

#[test]
fn denial_of_tagging_binds_roots_even_if_an_acl_allows_the_write() {
    let account = Account::start(&[]);
    let acme = account.server.add_account("acme", "111122223333");
    let shared = put("/shared")
        .header("x-amz-object-ownership", "ObjectWriter")
        .header("x-amz-acl", "public-read-write");
    account.root.send(shared).ok();
    let tagged = put("/shared/key").header("x-amz-tagging", "scanned=clean");
    acme.send(tagged.clone()).ok();
    acme.send(put("/acme")).ok();
    acme.send(put("/acme/key").header("x-amz-tagging", "scanned=clean"))
        .ok();
    let copying = put("/shared/key").header("x-amz-copy-source", "acme/key");
    acme.send(copying.clone()).ok();
    account.root.put_bucket_policy(
        "shared",
        &document(&[for_everybody("Deny", "s3:PutObjectTagging", "shared")]),
    );
    for caller in [&acme, &account.root] {
        for request in [&tagged, &copying] {
            caller
                .send(request.clone())
                .assert_error(403, "AccessDenied");
        }
    }
}
