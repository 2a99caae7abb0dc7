//! Limit on the work of deciding a request.

use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use super::{Account, delete_objects, get};

/// Returns a policy whose denial never applies, but takes about `len` steps per byte of the `Referer`.
fn costly_policy(len: usize) -> String {
    let pattern = "?".repeat(len);
    let denial = statement("Deny", "s3:*", "arn:aws:s3:::bucket*");
    document(&[format!(
        "{denial},'Principal':'*','Condition':{{'StringLike':{{'aws:Referer':'*{pattern}b'}}}}"
    )])
}

#[test]
fn costly_bucket_policy_denies_and_stays_removable() {
    let account = Account::start(&[]);
    let send = |request: Request| {
        account
            .root
            .send(request.header("referer", "a".repeat(2_000)))
    };
    account
        .root
        .put_bucket_policy("bucket", &costly_policy(500));
    send(get("/bucket/key")).ok();
    let response = send(delete_objects("/bucket", &["missing"; 100]));
    let refused = xml::texts(&response.ok().body, "Code");
    assert!((50..100).contains(&refused.len()), "{refused:?}");

    account
        .root
        .put_bucket_policy("bucket", &costly_policy(19_000));
    let refusal = send(get("/bucket/key"));
    refusal.assert_error(403, "AccessDenied");
    assert!(
        refusal
            .header("x-cairn-denied-by")
            .unwrap()
            .contains("too many steps")
    );
    send(Request::new("DELETE", "/bucket").query("policy", "")).ok();
}

#[test]
fn largest_deletion_passes_an_ordinary_policy_of_the_largest_size() {
    let account = Account::start(&[]);
    let folders: Vec<_> = (0..500)
        .map(|number| format!("'arn:aws:s3:::bucket/team-{number}/*'"))
        .collect();
    let grant = format!(
        "'Effect':'Allow','Principal':'*','Action':'s3:*','Resource':[{}]",
        folders.join(",")
    );
    account
        .root
        .put_bucket_policy("bucket", &document(&[grant]));
    let mut keys = ["team-499/report"; 1_000];
    keys[998] = "key";
    let response = account.ann.send(delete_objects("/bucket", &keys));
    assert_eq!(xml::texts(&response.ok().body, "Code"), ["AccessDenied"]);
}
