//! Rights of work that happens later: replication, and also lifecycle rules, notifications and logs.

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy::{allow, document, from_manual, statement};
use cairn_dev_tests::request::Request;

use super::rules::share;
use super::{
    DELETIONS, Site, configuration, create_locked, enable_versioning, object, rule, subresource,
    tagging, version, with_body,
};
use crate::fixture::BUCKET;

impl Site {
    #[track_caller]
    fn await_error(&self, part: &str) {
        self.await_status(|status| status["error"].to_string().contains(part));
    }
}

/// Returns a policy that allows all of S3, with one more statement.
fn all_and(further: String) -> String {
    document(&[statement("Allow", "s3:*", "*"), further])
}

/// Starts a site with the further bucket `copy`. Also returns its root, and a user who may do all in S3.
fn with_author(label: &str) -> (Site, Caller, Caller) {
    let site = Site::alone(label);
    let root = site.server().root();
    create_locked(&root, "copy");
    let author = root.create_user("author");
    root.put_policy("User", "author", &allow("s3:*", "*"));
    (site, root, author)
}

fn rule_to(destination: &str) -> Request {
    configuration(BUCKET, &[rule(1, "", destination, "")])
}

#[test]
fn each_copy_has_the_rights_that_the_author_has_at_that_moment() {
    let (site, root, author) = with_author("author");
    author
        .send(rule_to("copy").header("if-none-match", "*"))
        .ok();
    let overwrites = ",'Condition':{'Null':{'s3:if-none-match':'true'}}";
    let tagged = ",'Condition':{'StringEquals':{'s3:ExistingObjectTag/a':'b'}}";
    for (action, resource, condition) in [
        ("s3:GetObject", "buck*/secret/*", ""),
        ("s3:GetObjectVersion", "bucket/*", tagged),
        ("s3:GetObjectTagging", "bucket/*", ""),
        ("s3:PutObject", "copy/home/*", overwrites),
        ("s3:ReplicateObject", "copy/home/*", ""),
        ("s3:PutObjectTagging", "copy/*", ""),
        ("s3:PutObjectLegalHold", "copy/*", ""),
    ] {
        let denial = statement("Deny", action, &format!("arn:aws:s3:::{resource}")) + condition;
        root.put_policy("User", "author", &all_and(denial));
        let put = object("PUT", "home/secret/key")
            .header("x-amz-tagging", "a=b")
            .header("x-amz-object-lock-legal-hold", "ON");
        site.ok(with_body(put, "text"));
        let status = site.catch_up();
        assert!(
            status["last_failure"]
                .to_string()
                .contains(&format!("{action} on")),
            "{status}"
        );
        assert_eq!(status["acts_as"], author.arn());
    }

    // Without any right, versions wait.
    root.put_policy("User", "author", &allow("s3:ListBucket", "*"));
    site.put("waiting", "");
    site.await_error("AccessDenied at the source");
    root.put_policy("User", "author", &allow("s3:*", "*"));
    site.catch_up();
    assert_eq!(site.listed("copy", "Key"), ["waiting"]);

    // With rights on a part of the bucket, a key outside of that part blocks no other.
    root.put_policy("User", "author", &allow("s3:*", "arn:aws:s3:::*/a/*"));
    site.put("outside", "");
    site.put("a/inside", "");
    site.catch_up();
    assert_eq!(
        ["outside", "a/inside"].map(|key| site.status_of(key)),
        ["FAILED", "COMPLETED"]
    );
}

#[test]
fn source_cannot_destroy_copies_with_the_key_of_the_manual() {
    let (mut east, west) = Site::pair("wipe");
    let root = west.server().root();
    create_locked(&root, "demo");
    let user = [("UserName", "replicator")];
    root.iam("CreateUser", &user).ok();
    root.put_policy("User", "replicator", &from_manual("use/replication.md"));
    let key = root.iam("CreateAccessKey", &user);
    let secret = east.scratch.path().join("secret");
    std::fs::write(secret, key.field("SecretAccessKey")).unwrap();
    let name = "CAIRN_REPLICATION_REMOTES_PEER_ACCESS_KEY";
    east.options.environment.retain(|(other, _)| other != name);
    east.options = east.options.clone().env(name, &key.field("AccessKeyId"));
    east.restart();
    east.ok(configuration(
        BUCKET,
        &[rule(1, "", "peer/demo", DELETIONS)],
    ));
    let original = east.put("key", "original");
    east.ok(tagging(object("PUT", "key"), "kept"));
    east.assert_in_sync();

    east.put("key", "overwritten");
    east.ok(version("DELETE", "key", &original));
    east.ok(object("DELETE", "key"));
    east.put("later", "");
    let status = east.catch_up().to_string();
    assert!(status.contains("s3:DeleteObjectVersion"), "{status}");
    let copy = |method| Request::key(method, "demo", "key");
    let thief = root.with_credentials(&key);
    let deletion = copy("DELETE").query("versionId", &original);
    assert_eq!(thief.send(deletion).status, 403);
    assert_eq!(root.send(copy("GET")).status, 404);
    let kept = root.send(copy("GET").query("versionId", &original));
    assert_eq!(kept.text(), "original");
    root.send(Request::key("HEAD", "demo", "later")).ok();
}

#[test]
fn rules_survive_the_key_of_their_author_but_pass_to_no_namesake() {
    let (site, root, author) = with_author("namesake");
    author.send(rule_to("copy")).ok();
    let name = ("UserName", "author");
    let key = root.iam("ListAccessKeys", &[name]).field("AccessKeyId");
    root.iam("DeleteAccessKey", &[name, ("AccessKeyId", &key)])
        .ok();
    site.put("early", "");
    site.catch_up();

    let policy = root.iam("ListUserPolicies", &[name]).field("member");
    root.iam("DeleteUserPolicy", &[name, ("PolicyName", &policy)])
        .ok();
    root.iam("DeleteUser", &[name]).ok();
    let namesake = root.create_user("author");
    root.put_policy("User", "author", &allow("s3:*", "*"));
    site.put("late", "");
    site.await_error("store them again");
    assert_eq!(site.listed("copy", "Key"), ["early"]);
    namesake.send(rule_to("copy")).ok();
    site.assert_in_sync();
}

#[test]
fn copies_respect_session_policies_kms_keys_and_objects_of_other_accounts() {
    let (site, root, author) = with_author("session");
    let other = site.server().add_account("other", "444455556666");
    site.ok(subresource("DELETE", BUCKET, "ownershipControls"));
    share(&root, BUCKET, &other);
    site.admin("key create payroll");
    let role = root.create_role("team", &author);
    root.put_policy("Role", "team", &allow("s3:*", "*"));
    let limit = all_and(statement("Deny", "s3:*", "arn:aws:s3:::bucket/denied"));
    let session = author.assume_role(&role, &[("Policy", &limit)]);
    session
        .send(configuration(
            BUCKET,
            &[super::versions::kms_rule("copy", "payroll")],
        ))
        .ok();

    other.send(object("PUT", "foreign")).ok();
    site.put("denied", "");
    site.put("open", "");
    site.catch_up();
    site.ok(object("PUT", "kms")
        .header("x-amz-server-side-encryption", "aws:kms")
        .header("x-amz-server-side-encryption-aws-kms-key-id", "payroll"));
    let status = site.catch_up();
    assert_eq!(status["failed_versions"], 3);
    assert!(
        status["last_failure"].to_string().contains("kms:Decrypt"),
        "{status}"
    );
    assert_eq!(site.listed("copy", "Key"), ["open"]);
}

#[test]
fn copies_respect_the_policy_of_the_key_even_after_its_removal() {
    let (site, root, _) = with_author("key-policy");
    let limit = all_and(statement("Deny", "s3:*", "arn:aws:s3:::bucket/denied"));
    let terms = [("UserName", "author"), ("PolicyDocument", &limit)];
    let key = root.with_credentials(&root.iam("CreateAccessKey", &terms));
    key.send(rule_to("copy")).ok();
    site.admin(&format!("access-key delete {}", key.signer.access_key));

    site.put("denied", "");
    site.put("open", "");
    assert_eq!(site.catch_up()["failed_versions"], 1);
    assert_eq!(site.listed("copy", "Key"), ["open"]);
}

#[test]
fn role_must_be_passed_and_trust_s3_and_then_works_with_the_policies_of_aws() {
    let (site, root, author) = with_author("role");
    let other = site.server().add_account("other", "444455556666");
    create_locked(&other, "far");
    let role = root.create_role("copier", &root);
    let rules = format!(
        "<ReplicationConfiguration><Role>{role}</Role>{}</ReplicationConfiguration>",
        rule(1, "", "far", "")
    );
    let store = || author.send(with_body(subresource("PUT", BUCKET, "replication"), &rules));
    let trust = |bucket: &str| {
        let grant =
            "'Effect':'Allow','Principal':{'Service':'s3.amazonaws.com'},'Action':'sts:AssumeRole'";
        let policy = document(&[format!(
            "{grant},'Condition':{{'ArnLike':{{'aws:SourceArn':'arn:aws:s3:::{bucket}'}}}}"
        )]);
        root.iam(
            "UpdateAssumeRolePolicy",
            &[("RoleName", "copier"), ("PolicyDocument", &policy)],
        )
        .ok();
    };
    store().assert_error(403, "AccessDenied");
    let to_s3 = ",'Condition':{'StringEquals':{'iam:PassedToService':'s3.amazonaws.com'}}";
    root.put_policy(
        "User",
        "author",
        &all_and(statement("Allow", "iam:PassRole", &role) + to_s3),
    );
    store().assert_error(400, "InvalidRequest");
    trust(BUCKET);
    store().ok();

    let write = "'Effect':'Allow','Action':['s3:ReplicateObject','s3:ReplicateDelete'],'Resource':'arn:aws:s3:::far/*'";
    let read = statement(
        "Allow",
        "s3:GetObjectVersionForReplication",
        "arn:aws:s3:::bucket/*",
    );
    root.put_policy("Role", "copier", &document(&[write, &read]));
    site.put("key", "text");
    site.await_error("refuses every write");
    other.put_bucket_policy(
        "far",
        &document(&[format!("{write},'Principal':{{'AWS':'{role}'}}")]),
    );
    site.put_parts("parts", vec!["part".into()]);
    site.ok(tagging(object("PUT", "key"), "new"));
    site.ok(object("DELETE", "key"));
    site.assert_in_sync();

    trust("another");
    site.put("late", "");
    site.await_error("no longer trusts");
    assert_eq!(site.listed("far", "Key"), ["key", "key", "parts"]);
}

#[test]
fn remote_needs_a_permission_by_name_for_each_bucket_and_action() {
    let (site, root, author) = with_author("remote");
    author
        .send(rule_to("peer/copy"))
        .assert_error(403, "AccessDenied");
    let grant = statement("Allow", "s3:ReplicateObject", "arn:aws:s3:::peer/copy/*");
    root.put_policy("User", "author", &all_and(grant));
    author
        .send(rule_to("peer/finance"))
        .assert_error(403, "AccessDenied");
    author.send(rule_to("peer/copy")).ok();
    site.put("key", "");
    site.ok(object("DELETE", "key"));
    site.await_error("s3:ReplicateDelete by name");
    assert_eq!(site.listed("copy", "Key"), ["key"]);
}

#[test]
fn backlog_waits_until_the_destination_names_its_sender() {
    let (west, root, _) = with_author("unnamed-west");
    let key = root.iam("CreateAccessKey", &[("UserName", "author")]);
    let mut east = Site::new("unnamed").start(west.options.s3);
    std::fs::write(
        east.scratch.path().join("secret"),
        key.field("SecretAccessKey"),
    )
    .unwrap();
    east.options = east.options.env(
        "CAIRN_REPLICATION_REMOTES_PEER_ACCESS_KEY",
        &key.field("AccessKeyId"),
    );
    east.restart();
    east.replicate("");
    east.put("key", "text");
    east.await_error("s3:ReplicateObject by name");
    root.put_policy(
        "User",
        "author",
        &all_and(statement("Allow", "s3:ReplicateObject", "*")),
    );
    east.assert_in_sync();
}

#[test]
fn disabled_rule_needs_a_versioned_destination_and_is_read_back() {
    let site = Site::alone("disabled");
    site.ok(Request::new("PUT", "/plain"));
    let disabled = |destination| {
        configuration(
            BUCKET,
            &[rule(1, "<And><Prefix/></And>", destination, "").replacen("Enabled", "Disabled", 1)],
        )
    };
    for destination in ["absent", "plain"] {
        let response = site.send(disabled(destination));
        response.assert_error(400, "InvalidRequest");
        assert!(
            response
                .text()
                .contains(">Destination bucket must have versioning enabled.<")
        );
    }
    site.ok(enable_versioning("plain"));
    site.ok(disabled("plain"));
    assert!(
        site.ok(subresource("GET", BUCKET, "replication"))
            .text()
            .contains("<And><Prefix")
    );
}

#[test]
fn other_settings_cannot_do_what_their_author_is_denied() {
    let (site, root, author) = with_author("settings");
    let delivery = statement("Allow", "s3:PutObject", "arn:aws:s3:::logs/*")
        + ",'Principal':{'Service':'logging.s3.amazonaws.com'}";
    site.ok(Request::new("PUT", "/logs"));
    root.put_bucket_policy("logs", &document(&[delivery]));
    let lifecycle = |action: &str| {
        (
            "lifecycle",
            format!(
                "<LifecycleConfiguration><Rule><Status>Enabled</Status><Prefix>a/</Prefix>{action}</Rule></LifecycleConfiguration>"
            ),
        )
    };
    let events = |kind: &str, arn: &str| {
        (
            "notification",
            format!(
                "<NotificationConfiguration><{kind}Configuration><{kind}>{arn}</{kind}>\
             <Event>s3:ObjectCreated:*</Event></{kind}Configuration></NotificationConfiguration>"
            ),
        )
    };
    let log = (
        "logging",
        "<BucketLoggingStatus><LoggingEnabled><TargetBucket>logs</TargetBucket>\
         <TargetPrefix>a/</TargetPrefix></LoggingEnabled></BucketLoggingStatus>"
            .to_owned(),
    );
    let expiry = lifecycle("<Expiration><Days>1</Days></Expiration>");
    let purge = lifecycle(
        "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>",
    );
    let queue = events("Queue", "arn:minio:sqs::hook:webhook");
    let topic = events("Topic", "arn:aws:sns:us-east-1:000000000000:news");
    let put = |(name, body): &(&str, String)| {
        with_body(subresource("PUT", BUCKET, name), body)
            .header("x-amz-skip-destination-validation", "true")
    };
    for (setting, action, resource) in [
        (&expiry, "s3:DeleteObject", "arn:aws:s3:::buck*/kept/*"),
        (&purge, "s3:DeleteObjectVersion", "arn:aws:s3:::bucket/a/b"),
        (&queue, "s3:ListBucket", "arn:aws:s3:::bucket"),
        (
            &queue,
            "s3:GetObject",
            "arn:aws:s3:::bucket/${aws:username}/*",
        ),
        (&topic, "sns:Publish", "*"),
        (&log, "s3:ListBucket", "arn:aws:s3:::bucket"),
        (&log, "s3:PutObject", "arn:aws:s3:::logs/*"),
    ] {
        for (resource, status) in [(resource, 403), ("arn:aws:s3:::other/*", 200)] {
            root.put_policy(
                "User",
                "author",
                &all_and(statement("Deny", action, resource)),
            );
            let response = author.send(put(setting));
            assert_eq!(response.status, status, "{action}: {}", response.text());
        }
    }

    // The bucket's own denial binds those who cannot lift it.
    let denial = statement("Deny", "s3:DeleteObject", "arn:aws:s3:::bucket/*") + ",'Principal':'*'";
    root.put_bucket_policy(BUCKET, &document(&[denial]));
    author.send(put(&expiry)).ok();
    root.put_policy(
        "User",
        "author",
        &allow("s3:PutLifecycleConfiguration", "*"),
    );
    author.send(put(&expiry)).assert_error(403, "AccessDenied");
}
