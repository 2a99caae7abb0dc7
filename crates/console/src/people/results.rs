//! Results of the actions of IAM, with the members that the pages use.

use cairn_types::time::Timestamp;

use super::kind::Kind;
use crate::{Members, documents};

documents! {
    /// User, group, role or managed policy. A listing has only some of the members.
    struct Record {
        UserName: String, GroupName: String, RoleName: String, PolicyName: String,
        Arn: Option<String>, PolicyArn: String, CreateDate: Option<Timestamp>,
        PermissionsBoundary: Option<Boundary>, AssumeRolePolicyDocument: Option<String>,
        DefaultVersionId: String, AttachmentCount: Option<u64>, PermissionsBoundaryUsageCount: Option<u64>,
    }
    struct Boundary { PermissionsBoundaryArn: String }
    /// Result of `GetUser`, `GetGroup`, `GetRole` or `GetPolicy`.
    struct Description { User: Record, Group: Record, Role: Record, Policy: Record }
    /// Page of any listing. Only the lists of the action are filled.
    struct Page {
        Marker: Option<String>,
        Users: Members<Record>, Groups: Members<Record>, Roles: Members<Record>, Policies: Members<Record>,
        PolicyUsers: Members<Record>, PolicyGroups: Members<Record>, PolicyRoles: Members<Record>,
        AttachedPolicies: Members<Record>, PolicyNames: Members<String>,
        Versions: Members<PolicyVersion>, AccessKeyMetadata: Members<AccessKey>,
    }
    struct InlinePolicy { PolicyDocument: String }
    struct StoredVersion { PolicyVersion: PolicyVersion }
    struct PolicyVersion { VersionId: String, IsDefaultVersion: bool, CreateDate: Option<Timestamp>, Document: String }
    struct CreatedKey { AccessKey: AccessKey }
    struct AccessKey {
        AccessKeyId: String, SecretAccessKey: String, Status: String, CreateDate: Option<Timestamp>,
        KeyName: String, Expiration: Option<Timestamp>, PolicyDocument: Option<String>,
    }
    struct KeyUsage { AccessKeyLastUsed: LastUsed }
    struct LastUsed { LastUsedDate: Option<Timestamp> }
    struct Simulation { EvaluationResults: Members<Evaluation> }
    struct Evaluation { EvalDecision: String, MatchedStatements: Members<MatchedStatement> }
    struct MatchedStatement { SourcePolicyId: String }
}

/// Replies to a paginated IAM call, in order.
pub(super) struct Listing(pub(super) Vec<Page>);

impl Listing {
    pub(super) fn members<T>(self, list: fn(Page) -> Members<T>) -> Vec<T> {
        self.0.into_iter().flat_map(|page| list(page).0).collect()
    }
}

impl Record {
    pub(super) fn name(&self, kind: Kind) -> &str {
        match kind {
            Kind::User => &self.UserName,
            Kind::Group => &self.GroupName,
            Kind::Role => &self.RoleName,
            Kind::Policy => &self.PolicyName,
        }
    }

    /// Whether this is a built-in policy that nobody has, and that would allow nothing because Cairn serves no SQS.
    pub(super) fn is_useless(&self) -> bool {
        self.arn().starts_with("arn:aws:iam::aws:policy/AmazonSQS")
            && self.AttachmentCount == Some(0)
    }

    pub(super) fn arn(&self) -> &str {
        self.Arn.as_ref().unwrap_or(&self.PolicyArn)
    }
}
