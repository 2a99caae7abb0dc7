//! Documents in which the console of releases up to metadata format 9 stored grants.
//!
//! A stored document counts as a grant only if it equals one of these, so they must never change.

use cairn_policy::grants::Level;
use cairn_policy::grants::inline::{VERSION, bucket_arn, listing, objects_arn, place_of};
use serde_json::{Value, json};

use super::model::Entry;

/// Start of the name of the inline policy of "Add a person". The bucket's name follows.
pub(super) const FORM_POLICY_PREFIX: &str = "bucket-";

const FORM_WRITE: [&str; 7] = [
    "s3:GetObject",
    "s3:PutObject",
    "s3:DeleteObject",
    "s3:AbortMultipartUpload",
    "s3:ListMultipartUploadParts",
    "s3:GetObjectTagging",
    "s3:PutObjectTagging",
];

/// Returns the policy of "Add a person".
pub(super) fn form_policy(entry: &Entry) -> Value {
    let mut statements = form_statements(entry);
    statements.push(allow(
        &json!("s3:GetBucketLocation"),
        &bucket_arn(&entry.bucket),
    ));
    if entry.level == Level::Write {
        statements.push(json!({
            "Effect": "Allow",
            "Action": "s3:PutObjectAcl",
            "Resource": objects_arn(&entry.bucket, &entry.folder),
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
    let objects = objects_arn(&entry.bucket, &entry.folder);
    vec![
        listing(&entry.bucket, &entry.folder),
        allow(&actions, &objects),
    ]
}

/// Returns the grant whose objects have this ARN.
pub(super) fn entry_of(resource: &Value, level: Level) -> Option<Entry> {
    let (bucket, folder) = place_of(resource)?;
    Some(Entry::by_name(bucket, &folder, level))
}

fn allow(actions: &Value, resource: &str) -> Value {
    json!({"Effect": "Allow", "Action": actions, "Resource": resource})
}
