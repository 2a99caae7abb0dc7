//! Calls of IAM that are written as lines of text. The tests of `tests/dev` include this file too, with their own
//! `Caller`.

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::{policy, xml};

use super::Caller;

/// Start of the ARNs of the default account.
pub(super) const ACCOUNT: &str = "arn:aws:iam::000000000000";

/// Replaces the abbreviations that calls and policies in these tests may have.
pub(super) fn expand(text: &str) -> String {
    text.replace("$ALLOW", &policy::allow("s3:*", "*"))
        .replace("$DENY", &policy::deny("s3:*", "*"))
        .replace("$TRUST", &policy::trust("$ACCOUNT:root"))
        .replace("$ADMIN", "arn:aws:iam::aws:policy/AdministratorAccess")
        .replace("$ACCOUNT", ACCOUNT)
}

/// Makes a call that is written as `ACTION NAME=VALUE…`.
pub(super) fn call(caller: &Caller, line: &str) -> Response {
    let line = expand(line);
    let mut words = line.split_whitespace();
    let action = words.next().unwrap();
    let parameters: Vec<_> = words.map(|word| word.split_once('=').unwrap()).collect();
    caller.iam(action, &parameters)
}

/// Makes one call per line. A call must succeed, unless its line ends with `-> STATUS CODE`.
#[track_caller]
pub(super) fn run(caller: &Caller, script: &str) {
    for line in script.trim().lines() {
        let (request, expected) = line.split_once(" -> ").unwrap_or((line, "200"));
        let response = call(caller, request);
        let code = xml::text(&response.body, "Code").unwrap_or_default();
        let outcome = format!("{} {code}", response.status);
        assert_eq!(outcome.trim(), expected, "{line}\n{}", response.text());
    }
}

/// Returns the texts of all elements with this name in the response to a call.
#[track_caller]
pub(super) fn texts(caller: &Caller, line: &str, element: &str) -> Vec<String> {
    xml::texts(&call(caller, line).ok().body, element)
}

/// Like `texts`, and checks that pages of one item give the same result.
#[track_caller]
pub(super) fn listed(caller: &Caller, line: &str, element: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut marker = String::new();
    loop {
        let page = call(caller, &format!("{line} MaxItems=1 {marker}"));
        let items = xml::texts(&page.body, element);
        assert!(items.len() <= 1, "{}", page.text());
        found.extend(items);
        if page.field("IsTruncated") == "false" {
            assert_eq!(found, texts(caller, line, element));
            return found;
        }
        let next = format!("Marker={}", page.field("Marker"));
        assert_ne!(marker, next);
        marker = next;
    }
}
