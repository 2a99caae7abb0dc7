//! Lifecycle rules, and the request that sets them.

use crate::checksum::md5_base64;
use crate::request::Request;

/// Action that expires every matching object as soon as possible.
pub const EXPIRE_NOW: &str = "<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>";

/// Formats an enabled rule from the XML of its condition and of its actions.
pub fn rule(condition: &str, actions: &str) -> String {
    format!("<Rule><Filter>{condition}</Filter><Status>Enabled</Status>{actions}</Rule>")
}

/// Formats an enabled rule for the keys that start with `prefix`.
pub fn prefix_rule(prefix: &str, actions: &str) -> String {
    rule(&format!("<Prefix>{prefix}</Prefix>"), actions)
}

/// Formats an expiration after a number of days.
pub fn expire_after(days: u32) -> String {
    format!("<Expiration><Days>{days}</Days></Expiration>")
}

/// Creates a request that replaces the rules of a bucket.
pub fn put_rules(bucket: &str, rules: &[String]) -> Request {
    let rules = rules.concat();
    let document = format!("<LifecycleConfiguration>{rules}</LifecycleConfiguration>");
    Request::new("PUT", format!("/{bucket}"))
        .query("lifecycle", "")
        .header("content-md5", md5_base64(document.as_bytes()))
        .body(document)
}
