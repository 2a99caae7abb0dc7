//! Access for people, and the root user's view of all buckets.

use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use super::{serve, start_with_objects};
use crate::census::run;
use crate::fixture::BUCKET;

#[test]
fn card_gives_exactly_the_granted_access_until_it_is_revoked() {
    let (_scratch, options) = serve(1);
    let server = start_with_objects(&options);
    let card = run(&server, &format!("grant alice {BUCKET}/al --write"), 0);
    assert_eq!(card["endpoint"], format!("http://{}", options.s3));
    let alice = server.root().with_key(
        card["access_key"].as_str().unwrap(),
        card["secret_key"].as_str().unwrap(),
    );
    let statuses = || {
        let list = |prefix| Request::new("GET", format!("/{BUCKET}")).query("prefix", prefix);
        let object = |method, key| Request::key(method, BUCKET, key);
        [
            object("PUT", "al/a"),
            object("PUT", "alice"),
            object("GET", "first-100"),
            list("al/"),
            list(""),
        ]
        .map(|request| alice.send(request).status)
    };
    assert_eq!(statuses(), [200, 403, 403, 200, 403]);
    assert!(run(&server, &format!("grant alice {BUCKET}"), 0)["secret_key"].is_null());
    assert_eq!(statuses(), [200, 403, 200, 200, 200]);
    run(&server, &format!("revoke alice {BUCKET}/al"), 0);
    assert_eq!(statuses(), [403, 403, 200, 200, 200]);
    run(&server, "revoke alice", 0);
    assert_eq!(statuses(), [403; 5]);
    run(
        &server,
        "iam attach-user-policy --user-name alice --policy-arn AmazonS3ReadOnlyAccess",
        0,
    );
    assert_eq!(statuses(), [403, 403, 200, 200, 200]);

    let refused = server.admin(&["grant", "bob", "absent", "--json"]).stderr;
    assert!(
        refused.starts_with(r#"{"error":"bucket absent does not exist"#),
        "{refused}"
    );
    assert!(!server.admin(&["user", "show", "bob"]).status.success());
}

#[test]
fn only_root_lists_the_buckets_of_others() {
    let (_scratch, options) = serve(1);
    let server = start_with_objects(&options);
    let user = server.add_standalone_user("carol");
    user.send(Request::new("PUT", "/of-carol")).ok();
    let names = [server.root(), user]
        .map(|caller| xml::texts(&caller.send(Request::new("GET", "/")).body, "Name").join(" "));
    assert_eq!(names, ["bucket of-carol", "of-carol"]);
}
