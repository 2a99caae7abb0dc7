//! Translation of policies from MinIO's dialect to that of AWS, which Cairn evaluates.
//!
//! Where no exact translation exists, a grant becomes narrower and a denial wider.
//!
//! Source: decisions of MinIO 2025-01-20, which `tests/interop/minio/identities.py` compares with Cairn's.

mod actions;
mod anonymous;
mod bucket;
mod budget;
mod closing;
mod conditions;
mod resources;
mod source;
mod statement;

use std::collections::BTreeSet;

use cairn_identity::minio::KMS_STATEMENT;
use cairn_policy::policy::{Attachment, Policy};
use serde_json::{Value, json};

pub use anonymous::{adds_no_statement, has_translated_grant, is_failed_withdrawal, policy_for_mc};
pub use bucket::{is_bucket_policy, translate_bucket_policy};
use budget::Budget;
pub use closing::leaves_public_grant;
use source::{Changes, Statement};
pub use source::{TranslateError, normalize};

/// Names and texts of the policies that every MinIO has.
pub const BUILT_IN: [(&str, &str); 5] = [
    (
        "consoleAdmin",
        r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["admin:*"]},{"Effect":"Allow","Action":["kms:*"]},{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}]}"#,
    ),
    (
        "diagnostics",
        r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["admin:BandwidthMonitor","admin:ConsoleLog","admin:OBDInfo","admin:Profiling","admin:Prometheus","admin:ServerInfo","admin:ServerTrace","admin:TopLocksInfo"],"Resource":["arn:aws:s3:::*"]}]}"#,
    ),
    (
        "readonly",
        r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetBucketLocation","s3:GetObject"],"Resource":["arn:aws:s3:::*"]}]}"#,
    ),
    (
        "readwrite",
        r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}]}"#,
    ),
    (
        "writeonly",
        r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:PutObject"],"Resource":["arn:aws:s3:::*"]}]}"#,
    ),
];

/// Policy in Cairn's dialect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Translation {
    /// Text of the policy, without white space between its tokens.
    pub document: String,
    /// Sentences for people. Those that begin with `differs:` name requests that get another decision than on
    /// MinIO; those that begin with `rewritten:` name edits that keep the decisions.
    pub changes: Vec<String>,
}

/// Translates the policy of a user, a group or a service account. The result does not depend on the order of
/// actions, resources or values, which MinIO does not keep.
///
/// # Errors
/// When the text is too long or too complex, or is not a policy in MinIO's dialect.
pub fn translate(text: &str) -> Result<Translation, TranslateError> {
    let mut changes = Changes::default();
    let sources = source::parse(text, false, &mut changes)?;
    let budget = Budget::new(&sources)?;
    let mut statements = Vec::new();
    let mut sids = BTreeSet::new();
    for source in &sources {
        let mut parts = statement::translate(source, &budget, &mut changes)?;
        budget.add_output(&parts)?;
        if let Some(Value::Object(first)) = parts.first_mut()
            && !source.sid.is_empty()
            && sids.insert(&source.sid)
        {
            first.insert("Sid".to_owned(), json!(source.sid));
        }
        statements.extend(parts);
    }
    let grants: Vec<_> = sources.iter().filter(|source| !source.is_denial).collect();
    let uses_objects =
        |grant: &&Statement| grant.covers("s3:GetObject") || grant.covers("s3:PutObject");
    if grants.iter().any(uses_objects) {
        changes.rewritten("added the use of KMS keys for the requests that this policy allows");
        statements.push(serde_json::from_str(KMS_STATEMENT)?);
    }
    if statements.is_empty() {
        // A document needs a statement. This one applies to no request.
        statements.push(json!({"Effect": "Allow", "NotAction": "*", "Resource": "*"}));
    }
    report_listings(&grants, &mut changes);
    report_missing_objects(&grants, &budget, &mut changes);
    let document = json!({"Version": source::VERSION, "Statement": statements}).to_string();
    Policy::parse(document.as_bytes(), Attachment::Identity)?;
    let changes = changes.into_sentences();
    Ok(Translation { document, changes })
}

/// Reports the buckets that Cairn lists for the sake of a folder, and MinIO does not.
fn report_listings(grants: &[&Statement], changes: &mut Changes) {
    let is_for_folder = |grant: &&Statement| {
        let mut conditions = grant.conditions.values();
        grant.covers("s3:ListBucket") && conditions.any(|keys| keys.contains_key("s3:prefix"))
    };
    if grants.iter().any(is_for_folder) {
        changes.differs("the list of buckets also has those in which only a folder may be listed");
    }
}

/// Reports that another permission than on MinIO reveals whether an object exists.
fn report_missing_objects(grants: &[&Statement], budget: &Budget, changes: &mut Changes) {
    let is_partial = |action, needed, includes: fn(&Statement, &Statement, &Budget) -> bool| {
        let unlimited = grants
            .iter()
            .filter(|grant| grant.conditions.is_empty() && grant.covers(needed));
        let outer: Vec<_> = unlimited.collect();
        let mut inner = grants.iter().filter(|grant| grant.covers(action));
        inner.any(|inner| !outer.iter().any(|outer| includes(outer, inner, budget)))
    };
    if is_partial("s3:GetObject", "s3:ListBucket", resources::has_buckets_of)
        || is_partial("s3:ListBucket", "s3:GetObject", resources::has_objects_of)
    {
        changes.differs(actions::MISSING_OBJECT);
    }
}
