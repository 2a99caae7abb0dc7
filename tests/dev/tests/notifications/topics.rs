//! SNS topics: their permissions, their endpoints, and the guard against internal addresses.

use std::process::Command;

use cairn_dev_tests::caller::{Caller, query_request};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::webhook::{put_rules, rule};
use cairn_dev_tests::{policy, xml};
use cairn_identity_api::{ApiAction, Service};
use serde_json::{Value, json};

use super::{BUCKET, CREATED, Fixture, GUEST_ACCOUNT, SKIP_VALIDATION};

const TOPIC: &str = "arn:aws:sns:us-east-1:000000000000:news";
const OPEN_LOOPBACK: [(&str, &str); 1] = [("CAIRN_OUTBOUND_ALLOWED_NETWORKS", "127.0.0.1/32")];

/// Calls an action for the topic `news`.
fn sns(caller: &Caller, action: &str, further: &[(&str, &str)]) -> Response {
    let parameters = [&[("Name", "news"), ("TopicArn", TOPIC)], further].concat();
    caller.send(query_request("sns", action, &parameters))
}

fn create(caller: &Caller, url: &str) -> Response {
    sns(
        caller,
        "CreateTopic",
        &[
            ("Attributes.entry.1.key", "push-endpoint"),
            ("Attributes.entry.1.value", url),
        ],
    )
}

fn set(caller: &Caller, name: &str, value: &str) -> Response {
    sns(
        caller,
        "SetTopicAttributes",
        &[("AttributeName", name), ("AttributeValue", value)],
    )
}

fn set_policy(caller: &Caller, mut statement: Value) {
    statement["Action"] = json!("SNS:*");
    statement["Resource"] = json!(TOPIC);
    set(
        caller,
        "Policy",
        &json!({"Statement": statement}).to_string(),
    )
    .ok();
}

fn subscribe(bucket: &str) -> Request {
    put_rules(bucket, &[rule(TOPIC, CREATED, "")])
}

#[test]
fn topic_delivers_to_its_current_endpoint_and_keeps_the_url_secret() {
    let fixture = Fixture::start(&OPEN_LOOPBACK);
    let root = &fixture.root;
    root.send(subscribe(BUCKET))
        .assert_error(400, "InvalidArgument");
    let url = fixture.hook.url.replace("//", "//me:canary@") + "/canary";
    assert_eq!(create(root, &url).field("TopicArn"), TOPIC);
    set(root, "OpaqueData", "visible-text").ok();
    fixture.send(subscribe(BUCKET));
    fixture.put("a");
    assert_eq!(fixture.hook.records(1)[0]["opaqueData"], "visible-text");
    let head = fixture.hook.posts().remove(1).head;
    assert!(
        head.starts_with("POST /canary ") && head.contains("Basic bWU6Y2FuYXJ5"),
        "{head}"
    );

    fixture.hook.reject(Some(""));
    fixture.put("b");
    fixture.wait_for_error("503");
    let attributes = sns(root, "GetTopicAttributes", &[]).text();
    assert!(attributes.contains(&fixture.hook.url) && !attributes.contains("canary"));
    let is_in_files = |text| {
        Command::new("grep")
            .args(["-rqs", text])
            .arg(fixture.scratch.path())
            .status()
            .unwrap()
            .success()
    };
    assert_eq!(["visible-text", "canary"].map(is_in_files), [true, false]);

    set(root, "push-endpoint", &fixture.other.url).ok();
    assert_eq!(fixture.other.events(1), ["ObjectCreated:Put b"]);
}

#[test]
fn topic_of_another_account_does_not_replace_a_target() {
    let fixture = Fixture::start(&[]);
    let create = query_request("sns", "CreateTopic", &[("Name", "hook")]);
    let arn = fixture.add_guest().send(create).field("TopicArn");
    fixture.configure(&[rule(&arn, CREATED, "")]);
    fixture.put("a");
    assert_eq!(fixture.hook.events(1), ["ObjectCreated:Put a"]);
}

#[test]
fn topic_reaches_no_internal_address() {
    let fixture = Fixture::start(&[]);
    for host in ["127.0.0.1", "localhost"] {
        create(&fixture.root, &fixture.hook.url.replace("127.0.0.1", host)).ok();
        let reason = fixture.root.send(subscribe(BUCKET)).field("ArgumentValue1");
        assert!(reason.contains("outbound.allowed_networks"), "{reason}");
    }
    fixture.send(subscribe(BUCKET).header(SKIP_VALIDATION, "true"));
    fixture.put("a");
    fixture.wait_for_error("outbound.allowed_networks");
    assert!(fixture.hook.posts().is_empty());
}

#[test]
fn other_account_publishes_only_while_the_policy_of_the_topic_allows_it() {
    let fixture = Fixture::start(&OPEN_LOOPBACK);
    let root = &fixture.root;
    let guest = fixture.add_guest();
    let for_bucket = |name: &str| {
        let condition = json!({"ArnEquals": {"aws:SourceArn": format!("arn:aws:s3:::{name}")}});
        json!({"Effect": "Allow", "Principal": {"Service": "s3.amazonaws.com"}, "Condition": condition})
    };
    create(root, &fixture.hook.url).ok();
    guest
        .send(subscribe("guest"))
        .assert_error(403, "AccessDenied");
    set(&guest, "Policy", "").assert_error(403, "AuthorizationError");
    assert!(!sns(&guest, "ListTopics", &[]).ok().text().contains(TOPIC));

    set_policy(
        root,
        json!({"Effect": "Allow", "Principal": {"AWS": GUEST_ACCOUNT}}),
    );
    guest.send(subscribe("guest")).ok();
    guest.send(Request::key("PUT", "guest", "a")).ok();
    fixture.wait_until_delivered();

    set_policy(root, for_bucket("unrelated"));
    guest.send(Request::key("PUT", "guest", "b")).ok();
    fixture.wait_for_error("not allowed");
    assert_eq!(fixture.hook.events(1), ["ObjectCreated:Put a"]);
    set_policy(root, for_bucket("guest"));
    assert_eq!(fixture.hook.events(2)[1], "ObjectCreated:Put b");

    set_policy(root, json!({"Effect": "Deny", "Principal": "*"}));
    let respelled = [("TopicArn", "arn:aws:sns:elsewhere::news")];
    root.send(query_request("sns", "DeleteTopic", &respelled))
        .assert_error(403, "AuthorizationError");
    set(root, "Policy", "").ok();
}

#[test]
fn each_use_of_a_topic_needs_its_own_permission() {
    let fixture = Fixture::start(&[]);
    let root = &fixture.root;
    let user = fixture.root.create_user("alice");
    let permit =
        |statements: &[String]| root.put_policy("User", "alice", &policy::document(statements));
    let all_but = |action: &str| {
        permit(&[
            policy::statement("Allow", "*", "*"),
            policy::statement("Deny", action, "*"),
        ]);
    };
    for action in ApiAction::all().filter(|action| action.service() == Service::Sns) {
        sns(root, "CreateTopic", &[]).ok();
        let call = || sns(&user, action.name(), &[("AttributeName", "Policy")]);
        all_but(action.permission().as_str());
        call().assert_error(403, "AuthorizationError");
        permit(&[policy::statement(
            "Allow",
            action.permission().as_str(),
            "*",
        )]);
        call().ok();
    }
    all_but("sns:SetTopicAttributes");
    create(&user, &fixture.hook.url).assert_error(403, "AuthorizationError");
    user.send(subscribe(BUCKET)).ok();

    permit(&[policy::statement("Allow", "s3:*", "*")]);
    user.send(subscribe(BUCKET))
        .assert_error(403, "AccessDenied");
    user.send(subscribe(BUCKET).header(SKIP_VALIDATION, "true"))
        .ok();
    fixture.put("a");
    fixture.wait_for_error("not allowed");
    sns(
        &fixture.server.add_standalone_user("bob"),
        "DeleteTopic",
        &[],
    )
    .assert_error(403, "AuthorizationError");
}

#[test]
fn events_go_to_a_topic_only_while_their_author_could_store_the_rules_again() {
    let fixture = Fixture::start(&OPEN_LOOPBACK);
    let root = &fixture.root;
    let user = fixture.root.create_user("alice");
    let allow = |action| policy::statement("Allow", action, "*");
    // The request has met both conditions, so they must not stop the events.
    let guards = [
        "'NotIpAddress':{'aws:SourceIp':'127.0.0.1/32'}",
        "'StringNotEquals':{'s3:signatureversion':'AWS4-HMAC-SHA256'}",
    ]
    .map(|condition| {
        format!(
            "{},'Condition':{{{condition}}}",
            policy::statement("Deny", "s3:*", "*")
        )
    });
    let permit = |statements: &[String]| {
        root.put_policy(
            "User",
            "alice",
            &policy::document(&[statements, &guards].concat()),
        );
    };
    permit(&[allow("*")]);
    create(&user, &fixture.hook.url).ok();
    user.send(subscribe(BUCKET)).ok();

    let no_listing = policy::statement("Deny", "s3:ListBucket", "*");
    let withdrawals = [
        (vec![allow("sns:*")], "s3:PutBucketNotification"),
        (vec![allow("s3:*")], "not allowed to publish"),
        (vec![allow("*"), no_listing], "s3:ListBucket"),
    ];
    for (delivered, (statements, reason)) in withdrawals.iter().enumerate() {
        permit(statements);
        fixture.put("a");
        fixture.wait_for_error(reason);
        assert_eq!(fixture.hook.records(delivered).len(), delivered);
        permit(&[allow("*")]);
        fixture.wait_until_delivered();
    }

    assert!(
        fixture
            .server
            .admin(&["user", "delete", "alice"])
            .status
            .success()
    );
    _ = root.create_user("alice");
    permit(&[allow("*")]);
    fixture.put("b");
    fixture.wait_for_error("deleted or suspended");
    assert_eq!(fixture.hook.records(3).len(), 3);
    fixture.send(subscribe(BUCKET));
    assert_eq!(fixture.hook.events(4)[3], "ObjectCreated:Put b");
}

#[test]
fn topics_are_validated_listed_and_deleted() {
    let fixture = Fixture::start(&[]);
    let root = &fixture.root;
    sns(root, "CreateTopic", &[]).ok();
    for (name, value) in [
        (
            "push-endpoint",
            fixture.hook.url.replace("http", "amqp").as_str(),
        ),
        ("push-endpoint", "/path"),
        ("verify-ssl", "false"),
        ("Policy", &policy::allow("sns:*", "*")),
    ] {
        set(root, name, value).assert_error(400, "InvalidParameter");
    }
    let create_named =
        |name: &str| root.send(query_request("sns", "CreateTopic", &[("Name", name)]));
    create_named("a:b").assert_error(400, "InvalidParameter");
    for number in 0..100 {
        create_named(&number.to_string()).ok();
    }
    let first = sns(root, "ListTopics", &[]);
    assert_eq!(xml::texts(&first.body, "TopicArn").len(), 100);
    let second = sns(
        root,
        "ListTopics",
        &[("NextToken", &first.field("NextToken"))],
    );
    assert_eq!(xml::texts(&second.body, "TopicArn"), [TOPIC]);
    assert_eq!(xml::text(&second.body, "NextToken"), None);

    for _ in 0..2 {
        sns(root, "DeleteTopic", &[]).ok();
        sns(root, "GetTopicAttributes", &[]).assert_error(404, "NotFound");
    }
}
