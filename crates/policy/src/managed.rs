//! Built-in policies with the names of AWS's managed policies.
//!
//! The documents are written for Cairn. Each covers its purpose for S3, IAM, STS, KMS, SNS and SQS, and leaves
//! out the other services of AWS. A change of a document changes the permissions in existing clusters.

use std::sync::{Arc, LazyLock};

use serde_json::json;

use crate::identity::NamedPolicy;
use crate::policy::{Attachment, Policy};

/// Policy that exists in every account and cannot be changed. Its path is `/`.
#[derive(Debug)]
pub struct ManagedPolicy {
    /// Name, such as `AmazonS3ReadOnlyAccess`.
    pub name: &'static str,
    /// Purpose in one sentence.
    pub description: &'static str,
    /// `arn:aws:iam::aws:policy/NAME`.
    pub arn: String,
    /// Immutable id: `ANPA…`.
    pub id: String,
    /// JSON text without white space.
    pub document: String,
    /// Parsed document, named by the ARN.
    pub policy: NamedPolicy,
}

/// Statement about all resources, with its actions separated by spaces.
enum Rule {
    Allow(&'static str),
    AllowExcept(&'static str),
    Deny(&'static str),
}

const READ_S3: Rule = Rule::Allow("s3:Get* s3:List* s3:Describe*");
const READ_IAM: Rule = Rule::Allow("iam:Get* iam:List* iam:Simulate*");
const READ_SNS: Rule = Rule::Allow("sns:Get* sns:List*");
const READ_SQS: Rule = Rule::Allow("sqs:Get* sqs:List*");
const READ_KMS: Rule = Rule::Allow("kms:Describe* kms:Get* kms:List*");

/// Name, description and statements of each policy. The position determines the id, so only append.
const DEFINITIONS: &[(&str, &str, &[Rule])] = &[
    (
        "AdministratorAccess",
        "Allows everything.",
        &[Rule::Allow("*")],
    ),
    (
        "PowerUserAccess",
        "Allows everything except managing IAM.",
        &[Rule::AllowExcept("iam:*"), Rule::Allow("iam:ListRoles")],
    ),
    (
        "ReadOnlyAccess",
        "Allows reading objects and all settings.",
        &[READ_S3, READ_IAM, READ_KMS, READ_SNS, READ_SQS],
    ),
    (
        "SecurityAudit",
        "Allows reading settings and permissions, but not objects.",
        &[
            Rule::Allow("s3:GetBucket* s3:Get*Configuration s3:GetObject*Acl s3:ListAllMyBuckets"),
            READ_IAM,
            READ_KMS,
        ],
    ),
    ("AWSDenyAll", "Denies everything.", &[Rule::Deny("*")]),
    (
        "AmazonS3FullAccess",
        "Allows all actions of S3.",
        &[Rule::Allow("s3:*")],
    ),
    (
        "AmazonS3ReadOnlyAccess",
        "Allows reading buckets and objects.",
        &[READ_S3],
    ),
    (
        "IAMFullAccess",
        "Allows all actions of IAM.",
        &[Rule::Allow("iam:*")],
    ),
    (
        "IAMReadOnlyAccess",
        "Allows reading identities and policies.",
        &[READ_IAM],
    ),
    (
        "AmazonSNSFullAccess",
        "Allows all actions of SNS.",
        &[Rule::Allow("sns:*")],
    ),
    (
        "AmazonSNSReadOnlyAccess",
        "Allows reading the settings of topics.",
        &[READ_SNS],
    ),
    (
        "AmazonSQSFullAccess",
        "Allows all actions of SQS.",
        &[Rule::Allow("sqs:*")],
    ),
    (
        "AmazonSQSReadOnlyAccess",
        "Allows reading the settings of queues.",
        &[READ_SQS],
    ),
];

static POLICIES: LazyLock<Vec<ManagedPolicy>> = LazyLock::new(|| {
    let mut policies = Vec::new();
    for (index, &(name, description, rules)) in DEFINITIONS.iter().enumerate() {
        let statements: Vec<String> = rules.iter().map(Rule::to_json).collect();
        let document = format!(
            r#"{{"Version":"2012-10-17","Statement":[{}]}}"#,
            statements.join(",")
        );
        let parsed = Policy::parse(document.as_bytes(), Attachment::Identity);
        let arn = format!("arn:aws:iam::aws:policy/{name}");
        let policy = NamedPolicy {
            name: arn.as_str().into(),
            policy: Arc::new(parsed.expect("the tests parse all built-in documents")),
        };
        let id = format!("ANPABUILTIN{index:010}");
        policies.push(ManagedPolicy {
            name,
            description,
            arn,
            id,
            document,
            policy,
        });
    }
    policies.sort_by_key(|policy| policy.name.to_ascii_lowercase());
    policies
});

/// Returns all built-in policies, sorted by name without regard to case.
pub fn all() -> &'static [ManagedPolicy] {
    &POLICIES
}

/// Returns the built-in policy with exactly this ARN.
pub fn by_arn(arn: &str) -> Option<&'static ManagedPolicy> {
    all().iter().find(|policy| policy.arn == arn)
}

impl Rule {
    fn to_json(&self) -> String {
        let (effect, element, actions) = match self {
            Self::Allow(actions) => ("Allow", "Action", actions),
            Self::AllowExcept(actions) => ("Allow", "NotAction", actions),
            Self::Deny(actions) => ("Deny", "Action", actions),
        };
        let actions = json!(actions.split(' ').collect::<Vec<_>>());
        format!(r#"{{"Effect":"{effect}","{element}":{actions},"Resource":"*"}}"#)
    }
}
