//! Limits on the number and the size of identities.
//!
//! Source: AWS, "IAM and AWS STS quotas".

use crate::{
    AccessKey, Group, IdentityError, Kind, ManagedPolicy, OidcProvider, Permissions, Record, Role,
    Topic, User, UserKind,
};

/// Number of access keys that the root group allows a stored account.
const STORED_ACCOUNT_KEYS: usize = 8;

/// Number of access keys with terms that an IAM user can have, in addition to the others.
const KEYS_WITH_TERMS: usize = 1_000;

/// Total length of a holder's inline policies that no setting can raise.
const INLINE_LEN_MAX: usize = 1024 * 1024;

/// Groups and attached policies that revocations can add beyond the limits.
const RESERVE_COUNT: usize = 10;

/// Length of inline and trust policies that revocations can add beyond the limits.
const RESERVE_LEN: usize = 8_192;

/// Adjustable limits; by default those of AWS. Lengths count the characters of documents without white space
/// between tokens. A lowered limit only prevents growth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Users per account.
    pub users: usize,
    /// Groups per account.
    pub groups: usize,
    /// Roles per account.
    pub roles: usize,
    /// Managed policies per account.
    pub policies: usize,
    /// OIDC providers per account.
    pub providers: usize,
    /// Access keys without terms per IAM user.
    pub keys_per_user: usize,
    /// Groups that a user can be in.
    pub groups_per_user: usize,
    /// Managed policies per user, group or role.
    pub attached_policies: usize,
    /// Total length of a user's inline policies.
    pub user_inline_len: usize,
    /// Total length of a group's inline policies.
    pub group_inline_len: usize,
    /// Total length of a role's inline policies.
    pub role_inline_len: usize,
    /// Length of a version of a managed policy.
    pub managed_policy_len: usize,
    /// Length of a trust policy.
    pub trust_policy_len: usize,
    /// Stored bytes of an account's entities, so that one account cannot use up the cluster's total.
    /// Concurrent changes of different entities can exceed the limit by their own size.
    pub account_bytes: usize,
    /// Buckets per account or standalone user.
    pub buckets: usize,
    /// Total length of the settings of these buckets.
    pub bucket_settings_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            users: 5_000,
            groups: 300,
            roles: 1_000,
            policies: 1_500,
            providers: 100,
            keys_per_user: 2,
            groups_per_user: 10,
            attached_policies: 10,
            user_inline_len: 2_048,
            group_inline_len: 5_120,
            role_inline_len: 10_240,
            managed_policy_len: 6_144,
            trust_policy_len: 2_048,
            account_bytes: 64 * 1024 * 1024,
            buckets: 10_000,
            bucket_settings_bytes: 32 * 1024 * 1024,
        }
    }
}

impl Limits {
    /// Tags per entity.
    pub const TAGS: usize = 50;
    /// Versions per managed policy.
    pub const POLICY_VERSIONS: usize = 5;
    /// Client ids per provider.
    pub const CLIENT_IDS: usize = 100;
    /// Thumbprints per provider.
    pub const THUMBPRINTS: usize = 5;
    /// Grants per user or role.
    pub const GRANTS: usize = 1_000;
    /// Topics per account.
    pub const TOPICS: usize = 1_000;

    /// Returns limits that identities from MinIO commonly stay within.
    pub(crate) fn widened(self) -> Self {
        Self {
            attached_policies: self.attached_policies.max(100),
            groups_per_user: self.groups_per_user.max(100),
            managed_policy_len: self.managed_policy_len.max(64 * 1024),
            ..self
        }
    }

    /// Returns the limits of a change that only takes access away.
    pub(crate) fn for_revocations(self) -> Self {
        let widened = self.widened();
        Self {
            attached_policies: widened.attached_policies.saturating_add(RESERVE_COUNT),
            groups_per_user: widened.groups_per_user.saturating_add(RESERVE_COUNT),
            user_inline_len: self.user_inline_len.saturating_add(RESERVE_LEN),
            group_inline_len: self.group_inline_len.saturating_add(RESERVE_LEN),
            role_inline_len: self.role_inline_len.saturating_add(RESERVE_LEN),
            trust_policy_len: self.trust_policy_len.saturating_add(RESERVE_LEN),
            ..self
        }
    }

    /// Checks that an account may have `count` entities of a kind.
    pub(crate) fn check_count(&self, kind: Kind, count: usize) -> Result<(), IdentityError> {
        check(match kind {
            Kind::User => ("UsersPerAccount", count, self.users),
            Kind::Group => ("GroupsPerAccount", count, self.groups),
            Kind::Role => ("RolesPerAccount", count, self.roles),
            Kind::Policy => ("PoliciesPerAccount", count, self.policies),
            Kind::Provider => ("OpenIdConnectProvidersPerAccount", count, self.providers),
            Kind::Topic => ("TopicsPerAccount", count, Self::TOPICS),
        })
    }

    /// Checks each part of a record that has grown.
    pub(crate) fn check_growth<R: Record>(&self, old: &R, new: &R) -> Result<(), IdentityError> {
        let usage = |record: &R| {
            let tags = ("TagsPerEntity", record.entity().tags.len(), Self::TAGS);
            record.quota_usage(self).into_iter().chain([tags])
        };
        usage(old)
            .zip(usage(new))
            .filter(|((_, before, _), (_, after, _))| after > before)
            .try_for_each(|(_, grown)| check(grown))
    }
}

/// Name of a quota, the used amount, and the limit.
pub(crate) type QuotaUsage = (&'static str, usize, usize);

pub(crate) fn check((quota, used, limit): QuotaUsage) -> Result<(), IdentityError> {
    if used > limit {
        return Err(IdentityError::LimitExceeded { quota, limit });
    }
    Ok(())
}

/// Record with parts of limited size.
pub(crate) trait Limited {
    /// Returns the same quotas in the same order for all records of the type.
    fn quota_usage(&self, limits: &Limits) -> Vec<QuotaUsage>;
}

impl Limited for User {
    fn quota_usage(&self, limits: &Limits) -> Vec<QuotaUsage> {
        let is_plain = |key: &&AccessKey| !self.key_terms.contains_key(&key.id);
        let (keys, keys_max) = match self.kind() {
            UserKind::Iam => (
                self.keys.iter().filter(is_plain).count(),
                limits.keys_per_user,
            ),
            UserKind::Standalone | UserKind::AccountRoot => (self.keys.len(), STORED_ACCOUNT_KEYS),
        };
        let (attached, inline_len) = sizes(&self.permissions);
        vec![
            ("AccessKeysPerUser", keys, keys_max),
            (
                "NamedAccessKeysPerUser",
                self.key_terms.len(),
                KEYS_WITH_TERMS,
            ),
            ("GroupsPerUser", self.groups.len(), limits.groups_per_user),
            (
                "GrantsPerUser",
                self.permissions.grants.len(),
                Limits::GRANTS,
            ),
            ("PoliciesPerUser", attached, limits.attached_policies),
            (
                "UserPolicySize",
                inline_len,
                limits.user_inline_len.min(INLINE_LEN_MAX),
            ),
        ]
    }
}

impl Limited for Group {
    fn quota_usage(&self, limits: &Limits) -> Vec<QuotaUsage> {
        let (attached, inline_len) = sizes(&self.permissions);
        vec![
            ("PoliciesPerGroup", attached, limits.attached_policies),
            (
                "GroupPolicySize",
                inline_len,
                limits.group_inline_len.min(INLINE_LEN_MAX),
            ),
        ]
    }
}

impl Limited for Role {
    fn quota_usage(&self, limits: &Limits) -> Vec<QuotaUsage> {
        let (attached, inline_len) = sizes(&self.permissions);
        let trust_len = self.trust.document.chars().count();
        vec![
            (
                "GrantsPerRole",
                self.permissions.grants.len(),
                Limits::GRANTS,
            ),
            ("PoliciesPerRole", attached, limits.attached_policies),
            (
                "RolePolicySize",
                inline_len,
                limits.role_inline_len.min(INLINE_LEN_MAX),
            ),
            ("ACLSizePerRole", trust_len, limits.trust_policy_len),
        ]
    }
}

impl Limited for ManagedPolicy {
    fn quota_usage(&self, limits: &Limits) -> Vec<QuotaUsage> {
        let lens = self
            .versions
            .iter()
            .map(|version| version.document.chars().count());
        let versions = self.versions.len();
        let longest = lens.max().unwrap_or(0);
        vec![
            ("VersionsPerPolicy", versions, Limits::POLICY_VERSIONS),
            ("PolicySize", longest, limits.managed_policy_len),
        ]
    }
}

impl Limited for OidcProvider {
    fn quota_usage(&self, _: &Limits) -> Vec<QuotaUsage> {
        let client_ids = self.client_ids.len();
        let thumbprints = self.thumbprints.len();
        vec![
            ("ClientIdsPerProvider", client_ids, Limits::CLIENT_IDS),
            ("ThumbprintsPerProvider", thumbprints, Limits::THUMBPRINTS),
        ]
    }
}

impl Limited for Topic {
    fn quota_usage(&self, _: &Limits) -> Vec<QuotaUsage> {
        Vec::new()
    }
}

/// Returns the number of attached policies, and the total length of the inline ones.
fn sizes(permissions: &Permissions) -> (usize, usize) {
    let documents = permissions.inline().into_values();
    let inline_len = documents.map(|document| document.chars().count()).sum();
    (permissions.attached.len(), inline_len)
}
