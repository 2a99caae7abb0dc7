//! Validation of targets, the test event, and the accounts that may use a target.

use cairn_dev_tests::request::Request;
use cairn_dev_tests::webhook::{put_rules, rule};

use super::{BUCKET, CREATED, Fixture, HOOK, OTHER, SKIP_VALIDATION, on_bucket};

#[test]
fn rules_are_stored_only_if_each_new_target_accepts_the_test_event() {
    let fixture = Fixture::start(&[]);
    let stored = || fixture.send(on_bucket("GET").query("notification", ""));
    let wrong = ["arn:cairn:sqs::absent:webhook", "arn:minio:sqs::hook:kafka"];
    let refused = fixture
        .root
        .send(put_rules(BUCKET, &wrong.map(|arn| rule(arn, CREATED, ""))));
    refused.assert_error(400, "InvalidArgument");
    assert_eq!(
        refused.field("Message"),
        "Unable to validate the following destination configurations"
    );
    assert_eq!(
        ["ArgumentName1", "ArgumentName2"].map(|name| refused.field(name)),
        wrong
    );

    fixture.other.reject(Some(""));
    let refused = fixture.root.send(put_rules(
        BUCKET,
        &[HOOK, OTHER].map(|arn| rule(arn, CREATED, "")),
    ));
    assert_eq!(refused.field("ArgumentName1"), OTHER);
    assert!(refused.field("ArgumentValue1").contains("503"));
    assert!(!stored().text().contains("Queue"));

    let accepted = fixture.configure(&[rule(HOOK, CREATED, "")]);
    let test = fixture.hook.posts().pop().unwrap().json;
    assert_eq!([&test["Event"], &test["Bucket"]], ["s3:TestEvent", BUCKET]);
    assert_eq!(
        test["RequestId"].as_str(),
        accepted.header("x-amz-request-id")
    );

    fixture.hook.reject(Some(""));
    fixture.configure(&[rule(HOOK, CREATED, "changed/")]);
    assert_eq!(stored().field("Value"), "changed/");
    fixture.configure(&[]);
    assert!(!stored().text().contains("Queue"));
}

#[test]
fn other_account_cannot_use_a_target_by_skipping_the_validation() {
    let fixture = Fixture::start(&[]);
    let guest = fixture.add_guest();
    let request = || put_rules("guest", &[HOOK, OTHER].map(|arn| rule(arn, CREATED, "")));
    assert_eq!(guest.send(request()).field("ArgumentName1"), HOOK);

    guest.send(request().header(SKIP_VALIDATION, "true")).ok();
    guest.send(Request::key("PUT", "guest", "a")).ok();
    assert_eq!(fixture.other.events(1), ["ObjectCreated:Put a"]);
    fixture.wait_for_error("no such target");
    assert!(fixture.hook.posts().is_empty());
}
