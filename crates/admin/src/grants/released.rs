//! Documents in which releases up to metadata format 9 stored grants.
//!
//! A stored document counts as a grant only if it equals one of these, so they must never change.

use std::collections::{BTreeMap, BTreeSet};

use cairn_policy::grants::{ARN_PREFIX, Level, escape, unescape};
use serde_json::{Value, json};

use super::model::Entry;

/// Version of the policy language that has variables, and so can escape wildcards.
pub(super) const VERSION: &str = "2012-10-17";

/// Name of the inline policy of `cairn admin grant`.
pub(super) const COMMAND_POLICY: &str = "cairn-grants";

/// Start of the name of the inline policy of "Add a person". The bucket's name follows.
pub(super) const FORM_POLICY_PREFIX: &str = "bucket-";

const COMMAND_READ: [&str; 3] = ["s3:GetObject", "s3:GetObjectVersion", "s3:GetObjectTagging"];

const COMMAND_WRITE: [&str; 5] = [
    "s3:PutObject",
    "s3:PutObjectTagging",
    "s3:DeleteObject",
    "s3:AbortMultipartUpload",
    "s3:ListMultipartUploadParts",
];

const FORM_WRITE: [&str; 7] = [
    "s3:GetObject",
    "s3:PutObject",
    "s3:DeleteObject",
    "s3:AbortMultipartUpload",
    "s3:ListMultipartUploadParts",
    "s3:GetObjectTagging",
    "s3:PutObjectTagging",
];

/// Returns the policy of `cairn admin grant` for at least one grant.
pub(super) fn command_policy(entries: &[Entry]) -> Value {
    let by_place: BTreeMap<String, &Entry> = entries
        .iter()
        .map(|entry| (format!("{}/{}", entry.bucket, entry.folder), entry))
        .collect();
    let statement = |actions: &[&str], resource: fn(&Entry) -> Option<String>| {
        let resources: BTreeSet<String> = entries.iter().filter_map(resource).collect();
        (!resources.is_empty()).then(|| allow(&json!(actions), &json!(resources)))
    };
    let common = [
        statement(&COMMAND_READ, |entry| Some(objects(entry))),
        statement(&COMMAND_WRITE, |entry| {
            (entry.level == Level::Write).then(|| objects(entry))
        }),
        statement(&["s3:GetBucketLocation"], |entry| Some(bucket(entry))),
        statement(&["s3:ListBucket*"], |entry| {
            entry.folder.is_empty().then(|| bucket(entry))
        }),
    ];
    let folders = by_place
        .into_values()
        .filter(|entry| !entry.folder.is_empty());
    let statements: Vec<Value> = common
        .into_iter()
        .flatten()
        .chain(folders.map(listing))
        .collect();
    json!({"Version": VERSION, "Statement": statements})
}

/// Returns the policy of "Add a person".
pub(super) fn form_policy(entry: &Entry) -> Value {
    let mut statements = form_statements(entry);
    statements.push(allow(&json!("s3:GetBucketLocation"), &json!(bucket(entry))));
    if entry.level == Level::Write {
        statements.push(json!({
            "Effect": "Allow",
            "Action": "s3:PutObjectAcl",
            "Resource": objects(entry),
            "Condition": {"StringEquals": {"s3:x-amz-acl": "private"}},
        }));
    }
    json!({"Version": VERSION, "Statement": statements})
}

/// Returns the statements of "Give access", without their principal.
pub(super) fn form_statements(entry: &Entry) -> Vec<Value> {
    let actions = match entry.level {
        Level::Read => json!("s3:GetObject"),
        Level::Write => json!(FORM_WRITE),
    };
    vec![listing(entry), allow(&actions, &json!(objects(entry)))]
}

/// Returns the grants that `policy` would have if `command_policy` had written it.
pub(super) fn command_entries(policy: &Value) -> Option<Vec<Entry>> {
    let mut entries = Vec::new();
    for statement in policy.get("Statement")?.as_array()? {
        let actions = statement.get("Action")?;
        let may_write = *actions == json!(COMMAND_WRITE);
        if may_write || *actions == json!(COMMAND_READ) {
            for resource in statement.get("Resource")?.as_array()? {
                entries.push(entry_of(resource, Level::of(may_write))?);
            }
        }
    }
    Some(Entry::merge(entries))
}

/// Returns the grant whose objects have this ARN.
pub(super) fn entry_of(resource: &Value, level: Level) -> Option<Entry> {
    let path = resource.as_str()?.strip_prefix(ARN_PREFIX)?;
    let (bucket, pattern) = path.strip_suffix('*')?.split_once('/')?;
    let is_one_bucket = !bucket.contains(['*', '?', '$']);
    is_one_bucket.then(|| Entry::by_name(bucket, &unescape(pattern), level))
}

fn listing(entry: &Entry) -> Value {
    let resource = bucket(entry);
    if entry.folder.is_empty() {
        return allow(&json!("s3:ListBucket"), &json!(resource));
    }
    let condition = json!({"StringLike": {"s3:prefix": escape(&entry.folder) + "*"}});
    json!({"Effect": "Allow", "Action": "s3:ListBucket", "Resource": resource, "Condition": condition})
}

fn allow(actions: &Value, resources: &Value) -> Value {
    json!({"Effect": "Allow", "Action": actions, "Resource": resources})
}

fn bucket(entry: &Entry) -> String {
    format!("{ARN_PREFIX}{}", entry.bucket)
}

fn objects(entry: &Entry) -> String {
    format!("{}/{}*", bucket(entry), escape(&entry.folder))
}
