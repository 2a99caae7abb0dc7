//! The bucket policy as a setting.

use cairn_access_admin::buckets::public::{Obstacle, VERSION, is_public};
use cairn_gateway::BucketRights;
use cairn_s3::operations::Operation;
use cairn_types::name::BucketName;
use serde_json::Value;

use super::meaning;
use crate::settings::form::Form;
use crate::settings::json;
use crate::settings::sections::{RuleLists, Section};
use crate::settings::store::{Store, Subresource};
use crate::{Context, Document, PageError, documents, pointer, text};

documents! {
    /// Bucket, identity or trust policy.
    struct PolicyDocument { Statement: Vec<Value> }
    struct Statement {
        Sid: String, Effect: String, Principal: Option<Value>, NotPrincipal: Option<Value>, Condition: Value,
        Action: Vec<String>, NotAction: Vec<String>, Resource: Vec<String>, NotResource: Vec<String>,
    }
    struct Principals { AWS: Vec<String>, CanonicalUser: Vec<String> }
}

pub(super) const STATEMENTS: &str = pointer!(PolicyDocument: Statement);

pub(crate) static POLICY: Section = Section {
    name: "",
    title: text::access::policy(),
    about: text::access::about(),
    unset: text::access::no_policy(),
    store: Store::S3(Subresource {
        parameter: "policy",
        root: None,
        option: "--policy",
        get: Operation::GetBucketPolicy,
        put: Operation::PutBucketPolicy,
        delete: Some(Operation::DeleteBucketPolicy),
    }),
    rules: Some(RuleLists {
        lists: &[(STATEMENTS, "")],
        add: None,
    }),
    form: Form::new(&[]),
    describe: meaning::describe,
    warning: |stored, proposed| {
        is_public(&stored.bucket, proposed).then_some(text::access::public_warning())
    },
};

/// Adds the reason to the refusal of a public policy, for which S3 has only "Access Denied".
pub(crate) async fn explain(
    context: &Context,
    bucket: &BucketName,
    proposed: &Value,
    error: PageError,
) -> PageError {
    let rights = context.bucket_rights(bucket).await;
    let is_blocked =
        rights.is_ok_and(|rights| rights.iam_facts().public_access.block_public_policy);
    if error.is_denied() && is_blocked && is_public(bucket, proposed) {
        return error.with_message(text::access::public_blocked());
    }
    error
}

/// Returns the policy of a bucket, or `null`. Does not check whether the person may read it.
pub(crate) fn of(bucket: &BucketRights) -> Value {
    let stored = bucket.settings().policy.as_ref();
    stored
        .and_then(|policy| serde_json::from_slice(policy.text.text()).ok())
        .unwrap_or_default()
}

/// Returns the ARNs and canonical ids of a statement's principals.
pub(super) fn named_in(statement: &Value) -> Vec<String> {
    let named = Principals::read(json::at(statement, pointer!(Statement: Principal)));
    [named.AWS, named.CanonicalUser].concat()
}

pub(super) fn statements(policy: &Value) -> &[Value] {
    json::elements(json::at(policy, STATEMENTS))
}

impl From<Obstacle> for PageError {
    fn from(obstacle: Obstacle) -> Self {
        match obstacle {
            Obstacle::OldVersion => Self::conflict(text::give::old_version(VERSION)),
            Obstacle::DormantStatements => Self::conflict(text::website::dormant_statements()),
        }
    }
}
