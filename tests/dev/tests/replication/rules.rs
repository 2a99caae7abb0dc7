//! Selection by rules, destinations in the same cluster, and rights.

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::request::Request;
use serde_json::json;

use super::{
    EXISTING, PEER, Site, configuration, create_locked, enable_versioning, legal_hold, object,
    rule, subresource, with_body,
};
use crate::fixture::{BUCKET, MIB};

#[test]
fn each_destination_gets_what_its_highest_rule_selects() {
    let (east, west) = Site::pair("rules");
    create_locked(&east.server().root(), "local");
    let tagged = rule(3, "<Tag><Key>copy</Key><Value>yes</Value></Tag>", PEER, "");
    east.ok(configuration(BUCKET, std::slice::from_ref(&tagged)));
    east.put("a/earlier", "");
    east.catch_up();
    let cheap = rule(2, "<Prefix>a/cheap</Prefix>", "local", "").replace(
        "</Bucket>",
        "</Bucket><StorageClass>ONEZONE_IA</StorageClass>",
    );
    east.ok(configuration(
        BUCKET,
        &[rule(1, "<Prefix>a/</Prefix>", "local", ""), cheap, tagged],
    ));
    east.ok(configuration("local", &[rule(1, "", PEER, "")]));

    east.ok(object("PUT", "a/both")
        .header("x-amz-tagging", "copy=yes")
        .body(Pattern::of("both", 1, MIB).bytes()));
    east.put_parts("a/cheap", vec!["part".into()]);
    east.put("other", "");
    east.catch_up();

    assert_eq!(east.listed("local", "Key"), ["a/both", "a/cheap"]);
    assert_eq!(
        east.listed("local", "StorageClass"),
        ["STANDARD", "ONEZONE_IA"]
    );
    assert_eq!(west.listed(BUCKET, "Key"), ["a/both"]);
    assert_eq!(
        ["a/both", "a/earlier", "other"].map(|key| east.status_of(key)),
        ["COMPLETED", "", ""]
    );
    assert_eq!(
        east.differences("--destination local --content"),
        ["missing a/earlier"]
    );
}

#[test]
fn legal_hold_reaches_a_copy_with_a_longer_compliance_retention() {
    let (east, west) = Site::pair("held");
    east.replicate("");
    east.put("key", "data");
    east.catch_up();
    west.ok(with_body(
        object("PUT", "key").query("retention", ""),
        "<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>2090-01-01T00:00:00Z</RetainUntilDate></Retention>",
    ));
    east.ok(legal_hold("key", "ON"));
    assert_eq!(east.catch_up()["failed_versions"], 0);
    let copy = west.ok(object("HEAD", "key"));
    assert_eq!(copy.header("x-amz-object-lock-legal-hold"), Some("ON"));
    assert_eq!(copy.header("x-amz-object-lock-mode"), Some("COMPLIANCE"));
}

#[test]
fn existing_null_version_is_copied_and_a_removed_rule_sends_nothing() {
    let (east, west) = Site::pair("existing");
    east.ok(Request::new("PUT", "/old"));
    east.ok(Request::key("PUT", "old", "key").body("null"));
    east.ok(enable_versioning("old"));
    east.ok(Request::key("PUT", "old", "key").body("newer"));
    east.ok(configuration("old", &[rule(1, "", PEER, EXISTING)]));
    east.catch_up();
    assert_eq!(west.listed(BUCKET, "Size"), ["5", "4"]);

    west.set_faults(&[json!({"action": "error", "operation": "DeleteObject"})]);
    east.ok(Request::key("DELETE", "old", "key"));
    east.await_status(|status| status["error"].is_string());
    east.ok(subresource("DELETE", "old", "replication"));
    east.ok(configuration("old", &[rule(1, "", PEER, "")]));
    east.catch_up();
    west.set_faults(&[]);
    east.ok(Request::key("PUT", "old", "later"));
    east.catch_up();

    assert_eq!(west.listed(BUCKET, "Key"), ["key", "key", "later"]);
}

#[test]
fn destination_must_be_usable_and_stay_permitted() {
    let (east, west) = Site::pair("rights");
    let root = east.server().root();
    let user = east.server().add_standalone_user("alice");
    create_locked(&user, "own");
    west.ok(Request::new("PUT", "/plain"));
    west.ok(Request::new("PUT", "/unlocked"));
    west.ok(enable_versioning("unlocked"));
    for (caller, source, destination, reason) in [
        (&root, BUCKET, "peer/absent", "NoSuchBucket"),
        (&root, BUCKET, "peer/plain", "versioning"),
        (&root, BUCKET, "peer/unlocked", "Object Lock"),
        (&root, BUCKET, "unknown/bucket", "not configured"),
        (&user, "own", PEER, "owners"),
    ] {
        let response = caller.send(configuration(source, &[rule(1, "", destination, "")]));
        response.assert_error(400, "InvalidRequest");
        assert!(response.text().contains(reason), "{}", response.text());
    }

    share(&root, BUCKET, &user);
    user.send(configuration("own", &[rule(1, "", BUCKET, "")]))
        .ok();
    user.send(Request::key("PUT", "own", "granted")).ok();
    east.catch_up();
    east.ok(subresource("DELETE", BUCKET, "policy"));
    user.send(Request::key("PUT", "own", "revoked")).ok();

    east.await_status(|status| status["error"].to_string().contains("AccessDenied"));
    assert_eq!(east.listed(BUCKET, "Key"), ["granted"]);
    // The key of the requests within the process is worthless outside.
    let outside = root.with_key("cairn-replication", "cairn-replication");
    outside
        .send(object("GET", "granted"))
        .assert_error(403, "InvalidAccessKeyId");
}

#[test]
fn nothing_leaks_to_a_namesake_or_past_the_acl_of_a_version() {
    let site = Site::alone("leaks");
    let owner = site.server().add_account("owner", "111122223333");
    let other = site.server().add_account("other", "444455556666");
    let create_shared = |creator: &Caller, bucket: &str, guest: &Caller| {
        creator
            .send(
                Request::new("PUT", format!("/{bucket}"))
                    .header("x-amz-object-ownership", "ObjectWriter"),
            )
            .ok();
        creator.send(enable_versioning(bucket)).ok();
        share(creator, bucket, guest);
    };
    create_shared(&owner, "source", &other);
    create_shared(&owner, "copy", &other);
    let pinned =
        rule(1, "", "copy", "").replace("</Bucket>", "</Bucket><Account>111122223333</Account>");
    owner.send(configuration("source", &[pinned])).ok();

    other.send(Request::key("PUT", "source", "private")).ok();
    assert!(
        site.catch_up()["last_failure"]
            .to_string()
            .contains("AccessDenied at the source")
    );

    owner.send(Request::new("DELETE", "/copy")).ok();
    create_shared(&other, "copy", &owner);
    owner.send(Request::key("PUT", "source", "secret")).ok();
    site.await_status(|status| status["error"].to_string().contains("AccessDenied"));
    assert_eq!(site.listed("copy", "Key"), [""; 0]);
}

#[test]
fn bucket_of_the_root_needs_the_grant_of_another_account() {
    let site = Site::alone("root-grant");
    let other = site.server().add_account("other", "444455556666");
    create_locked(&other, "copy");
    share(&other, "copy", &site.server().root());
    site.ok(configuration(BUCKET, &[rule(1, "", "copy", "")]));
    site.put("granted", "");
    site.catch_up();

    other.send(subresource("DELETE", "copy", "policy")).ok();
    site.put("revoked", "");
    site.await_status(|status| status["error"].to_string().contains("AccessDenied"));
    assert_eq!(site.listed("copy", "Key"), ["granted"]);
}

/// Grants all actions on a bucket and its objects.
pub(super) fn share(owner: &Caller, bucket: &str, guest: &Caller) {
    let resources = ["", "/*"].map(|keys| format!("arn:aws:s3:::{bucket}{keys}"));
    let grant = json!({"Effect": "Allow", "Principal": {"AWS": guest.arn()}, "Action": "s3:*", "Resource": resources});
    owner.put_bucket_policy(bucket, &json!({"Statement": [grant]}).to_string());
}
