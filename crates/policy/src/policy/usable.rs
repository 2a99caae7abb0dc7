//! Checks for new bucket and trust policies: all condition keys are supported, and all principals exist.
//!
//! The checks are separate from parsing, because a stored policy has to stay in effect even if it fails them.

use std::collections::HashSet;

use super::statement::Statement;
use super::{NamedPrincipal, Policy, PolicyError, vocabulary};
use crate::acl::Group;
use crate::arn::{Arn, ArnKind, DEFAULT_ACCOUNT};
use crate::context::normalize_key;
use crate::identity::CanonicalId;
use crate::user_names::UserNames;

/// Global condition keys that gateways fill in. Those that are neither here nor in `IDENTITY_KEYS`
/// describe features of AWS that Cairn does not have, such as organizations and VPCs.
///
/// Source: AWS, "AWS global condition context keys".
pub(super) const GLOBAL_KEYS: [&str; 15] = [
    "aws:CurrentTime",
    "aws:EpochTime",
    "aws:PrincipalAccount",
    "aws:PrincipalArn",
    "aws:PrincipalIsAWSService",
    "aws:PrincipalType",
    "aws:Referer",
    "aws:RequestedRegion",
    "aws:ResourceAccount",
    "aws:SecureTransport",
    "aws:SourceIp",
    "aws:UserAgent",
    "aws:userid",
    "aws:username",
    "aws:ViaAWSService",
];

/// Global condition keys of IAM. `KEY` stands for the key of a tag.
pub(super) const IDENTITY_KEYS: [&str; 7] = [
    "aws:FederatedProvider",
    "aws:PrincipalTag/KEY",
    "aws:RequestTag/KEY",
    "aws:ResourceTag/KEY",
    "aws:SourceIdentity",
    "aws:TagKeys",
    "aws:TokenIssueTime",
];

/// Condition keys that name the logged bucket when its access log is delivered. No other request has them.
pub(super) const SOURCE_KEYS: [&str; 2] = ["aws:SourceAccount", "aws:SourceArn"];

/// Lowercase prefixes of the S3 condition keys for which Cairn never provides a value.
const UNSUPPORTED_PREFIXES: [&str; 3] = ["s3:accessgrants", "s3:accesspoint", "s3:dataaccesspoint"];

impl Policy {
    /// Whether a condition or a variable refers to one of these keys. `/KEY` stands for any key of a tag.
    pub fn uses_any_key(&self, names: &[&str]) -> bool {
        let mut keys = self.statements.iter().flat_map(Statement::keys);
        self.needs_context && keys.any(|key| is_among(key, names))
    }

    /// Checks that all keys in conditions and variables are supported. An unsupported key never has a value, so
    /// a denial that depends on it would apply to nobody or to everybody.
    ///
    /// # Errors
    /// `ConditionKey` with the first key that never has a value.
    pub fn check_keys(&self) -> Result<(), PolicyError> {
        for (index, statement) in self.statements.iter().enumerate() {
            if let Some(key) = statement.keys().find(|key| !is_supported(key)) {
                return Err(PolicyError::ConditionKey(key.to_owned()).in_statement(index));
            }
        }
        Ok(())
    }

    /// Checks that each principal matches at least one of `users`, which are pairs of id and tenant.
    ///
    /// Cost: linear in the number of users and principals.
    ///
    /// # Errors
    /// `UnknownPrincipal` with the first principal that matches nobody.
    pub fn check_principals<'a>(
        &self,
        users: impl IntoIterator<Item = (&'a CanonicalId, &'a str)>,
    ) -> Result<(), PolicyError> {
        self.check_principals_with(users, |_| false)
    }

    /// Like [`Self::check_principals`], but also accepts the accounts, users, roles and role sessions for which
    /// `exists` holds. Any policy may name the service that delivers logs.
    /// A trust policy may also name any service or identity provider.
    ///
    /// # Errors
    /// `UnknownPrincipal` with the first principal that matches nobody.
    pub fn check_principals_with<'a>(
        &self,
        users: impl IntoIterator<Item = (&'a CanonicalId, &'a str)>,
        exists: impl Fn(&Arn) -> bool,
    ) -> Result<(), PolicyError> {
        let is_known = |text: &str| {
            Arn::parse(text).is_some_and(|arn| match arn.kind {
                ArnKind::Root | ArnKind::FederatedUser => {
                    arn.account.is_default() || exists(&Arn::root(&arn.account))
                }
                _ => exists(&arn),
            })
        };
        let mut unknown: HashSet<&NamedPrincipal> = self.principals().collect();
        unknown.retain(|name| match name {
            NamedPrincipal::Everyone => false,
            NamedPrincipal::Account(number) => !is_known(&format!("arn:aws:iam::{number}:root")),
            NamedPrincipal::Arn(text) => !is_known(text),
            NamedPrincipal::CanonicalUser(_) => true,
            NamedPrincipal::Service(name) if name == Group::LOG_DELIVERY_SERVICE => false,
            NamedPrincipal::Service(_) | NamedPrincipal::Federated(_) => !self.is_trust,
        });
        for (id, tenant) in users {
            if unknown.is_empty() {
                break;
            }
            let names = UserNames::new(id, tenant);
            unknown.remove(&NamedPrincipal::CanonicalUser(id.clone()));
            unknown.remove(&NamedPrincipal::Account(names.tenant));
            let in_iam = format!("arn:aws:iam::{DEFAULT_ACCOUNT}:user/{id}");
            for arn in names.arns.into_iter().chain([in_iam]) {
                unknown.remove(&NamedPrincipal::Arn(arn));
            }
        }
        match self.principals().find(|name| unknown.contains(name)) {
            Some(name) => Err(PolicyError::UnknownPrincipal(name.as_str().to_owned())),
            None => Ok(()),
        }
    }
}

/// Checks that requests can have a key. The keys of other services and of identity providers are not checked.
pub(crate) fn check_context_key(key: &str) -> Result<(), PolicyError> {
    let is_possible = match normalize_key(key).split_once(':') {
        Some(("aws" | "s3", _)) => is_supported(key),
        other => other.is_some(),
    };
    is_possible
        .then_some(())
        .ok_or_else(|| PolicyError::ConditionKey(key.to_owned()))
}

pub(super) fn is_among(key: &str, names: &[&str]) -> bool {
    names.iter().any(
        |name| match (name.strip_suffix("/KEY"), key.split_once('/')) {
            (Some(name), Some((prefix, tag))) => {
                name.eq_ignore_ascii_case(prefix) && !tag.is_empty()
            }
            _ => name.eq_ignore_ascii_case(key),
        },
    )
}

pub(super) fn is_supported(key: &str) -> bool {
    let key = normalize_key(key);
    if key.starts_with("aws:") {
        return is_among(&key, &GLOBAL_KEYS)
            || is_among(&key, &IDENTITY_KEYS)
            || is_among(&key, &SOURCE_KEYS);
    }
    vocabulary::is_key(&key)
        && !UNSUPPORTED_PREFIXES
            .iter()
            .any(|prefix| key.starts_with(prefix))
}
