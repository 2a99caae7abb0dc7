//! Recognition of a `mc anonymous set none` that leaves a bucket or a prefix public.
//!
//! `mc anonymous set` reads the policy, removes its own grants for exactly the given prefix, adds the new ones, and
//! stores the result. The request names neither the permission nor the prefix, so both are inferred from the change.

use std::collections::BTreeSet;

use cairn_policy::policy::{Attachment, Policy};
use cairn_types::name::BucketName;
use serde_json::{Value, json};

use super::source::{self, Changes, Statement, VERSION};

/// Action that `mc` grants with every permission. It often stays behind, and gives no access to objects.
const LOCATION: &str = "s3:GetBucketLocation";

/// Actions on a bucket, of which `mc` grants at least one with every permission.
const LISTINGS: [&str; 2] = ["s3:ListBucket", "s3:ListBucketMultipartUploads"];

/// Actions on objects, of which `mc` grants at least one with every permission.
const OBJECT_ACTIONS: [&str; 5] = [
    "s3:AbortMultipartUpload",
    "s3:DeleteObject",
    "s3:GetObject",
    "s3:ListMultipartUploadParts",
    "s3:PutObject",
];

/// Whether `sent` is the result of `mc anonymous set none` for `stored`, and keeps a public grant that may cover the
/// prefix. Returns `false` if `sent` may also come from `set-json`, or from a permission other than `none`.
#[must_use]
pub fn leaves_public_grant(stored: &str, sent: &str, bucket: &BucketName) -> bool {
    // A repeated `set-json` sends the stored text byte for byte.
    if sent == stored || !is_encoded_by_mc(sent) {
        return false;
    }
    let before = public_grants(stored, bucket);
    let after = public_grants(sent, bucket);
    let earlier_resources = resources(&before);
    let later_resources = resources(&after);
    let later_actions = actions(&after);
    if !later_resources.is_subset(&earlier_resources) || !later_actions.is_subset(&actions(&before))
    {
        return false;
    }
    // Only `none` removes the resource of a prefix without adding it again.
    let closed: Vec<&str> = earlier_resources
        .difference(&later_resources)
        .filter_map(|resource| resource.strip_suffix('*'))
        .collect();
    let has_any = |wanted: &[&str]| wanted.iter().any(|action| later_actions.contains(*action));
    let has_permission = has_any(&[LOCATION]) && has_any(&LISTINGS) && has_any(&OBJECT_ACTIONS);
    let mut open = after
        .iter()
        .filter(|grant| grant.actions.patterns.iter().any(|one| one != LOCATION));
    if closed.is_empty() {
        return !has_permission && open.next().is_some();
    }
    // As on MinIO, the permissions that `mc` has set for other prefixes are independent of this one.
    open.filter(|grant| !(has_permission && has_only_actions_of_mc(grant)))
        .any(|grant| closed.iter().any(|start| may_cover(grant, start)))
}

/// Whether a policy has the encoding of MinIO's SDK for Go: no white space, a fixed order, and a `Sid` even if empty.
fn is_encoded_by_mc(text: &str) -> bool {
    let statements = statement_values(text);
    text.starts_with(r#"{"Version":""#)
        && text.contains(r#"","Statement":[{"Action":["#)
        && text.ends_with(r#""}]}"#)
        && statements.iter().all(|one| one.get("Sid").is_some())
}

fn statement_values(text: &str) -> Vec<Value> {
    let mut policy: Value = serde_json::from_str(text).unwrap_or_default();
    match policy.get_mut("Statement").map(Value::take) {
        Some(Value::Array(statements)) => statements,
        _ => Vec::new(),
    }
}

/// Returns the statements that are public by the rules of S3.
fn public_grants(text: &str, bucket: &BucketName) -> Vec<Statement> {
    let public_grant = |statement: &Value| {
        let alone = json!({"Version": VERSION, "Statement": [statement]}).to_string();
        let attachment = Attachment::Bucket {
            name: bucket,
            is_lax: true,
        };
        let policy = Policy::parse(alone.as_bytes(), attachment).ok()?;
        let mut parsed = source::parse(&alone, true, &mut Changes::default()).ok()?;
        parsed.pop().filter(|_| policy.is_public())
    };
    let statements = statement_values(text);
    statements.iter().filter_map(public_grant).collect()
}

fn actions(grants: &[Statement]) -> BTreeSet<&str> {
    let patterns = grants.iter().flat_map(|grant| &grant.actions.patterns);
    patterns.map(String::as_str).collect()
}

fn resources(grants: &[Statement]) -> BTreeSet<&str> {
    let patterns = grants.iter().flat_map(|grant| &grant.resources.patterns);
    patterns.map(String::as_str).collect()
}

/// Whether a grant has no other actions than `mc` writes, and no condition except on the prefix of a listing.
fn has_only_actions_of_mc(grant: &Statement) -> bool {
    let is_known = |action: &str| {
        action == LOCATION || LISTINGS.contains(&action) || OBJECT_ACTIONS.contains(&action)
    };
    grant.actions.patterns.iter().all(|action| is_known(action))
        && (grant.conditions.is_empty() || is_limited_to_prefix(grant))
}

fn is_limited_to_prefix(grant: &Statement) -> bool {
    let mut operators = grant.conditions.values();
    operators.any(|keys| keys.contains_key("s3:prefix"))
}

/// Whether a grant may apply to an object whose ARN begins with `start`, or to the listing of such objects.
fn may_cover(grant: &Statement, start: &str) -> bool {
    grant
        .resources
        .patterns
        .iter()
        .any(|pattern| match pattern.split_once(['*', '?', '$']) {
            Some((literal, _)) => literal.starts_with(start) || start.starts_with(literal),
            None if pattern.contains('/') => pattern.starts_with(start),
            None => !is_limited_to_prefix(grant),
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DOWNLOAD_A: &str = "GetBucketLocation data;ListBucket data;GetObject data/a/*";

    /// Encodes grants of the form `ACTION RESOURCE [KEY]` for everybody, as `mc` does. `KEY` is limited to one address.
    fn encoded(grants: &str) -> String {
        let statement = |grant: &str| {
            let words: Vec<&str> = grant.split(' ').collect();
            let condition = words.get(2).map_or_else(String::new, |key| {
                format!(r#""Condition":{{"IpAddress":{{"{key}":["192.0.2.1/32"]}}}},"#)
            });
            format!(
                r#"{{"Action":["s3:{}"],{condition}"Effect":"Allow","Principal":{{"AWS":["*"]}},"Resource":["arn:aws:s3:::{}"],"Sid":""}}"#,
                words[0], words[1]
            )
        };
        let statements: Vec<String> = grants.split(';').map(statement).collect();
        let statements = statements.join(",");
        format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#)
    }

    fn fails(stored: &str, sent: &str) -> bool {
        leaves_public_grant(stored, sent, &BucketName::parse("data").unwrap())
    }

    #[test]
    fn unchanged_policy_fails_unless_it_is_private_or_may_be_a_repeated_permission() {
        for (grants, expected) in [
            ("* data/*", true),
            ("GetObject data/a/*", true),
            ("GetObject data/* aws:SourceIp", false),
            ("GetBucketLocation data", false),
            (DOWNLOAD_A, false),
        ] {
            let policy = encoded(grants);
            let stored = format!("{policy}\n");
            assert_eq!(fails(&stored, &policy), expected, "{grants}");
        }
    }

    #[test]
    fn closed_prefix_fails_only_if_another_grant_may_cover_it() {
        for (left, expected) in [
            ("* data/*", true),
            ("GetObject data/*", true),
            ("GetObject data/a/index.html", true),
            ("GetObject data/b/*", false),
            ("ListBucket data;GetObject data/*", false),
            ("ListBucket data;GetObject data/b/*;Get* data/a*", true),
        ] {
            let stored = encoded(&format!("{DOWNLOAD_A};{left}"));
            let sent = encoded(&format!("GetBucketLocation data;{left}"));
            assert_eq!(fails(&stored, &sent), expected, "{left}");
        }
    }

    #[test]
    fn policy_that_is_public_on_purpose_succeeds() {
        let open = encoded("* data/*");
        let extended = encoded(&format!("* data/*;{DOWNLOAD_A}"));
        assert!(!fails(&open, &extended));
        assert!(!fails(&encoded("GetObject data/a/*"), &open));
        assert!(!fails(&open, &open));
        for file in [format!("{open}\n"), open.replace(r#","Sid":"""#, "")] {
            assert!(!fails(&open, &file), "{file}");
        }
    }
}
