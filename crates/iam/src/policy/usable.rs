//! Checks for new bucket policies: all condition keys are supported, and all principals exist.
//!
//! The checks are separate from parsing, because a stored policy has to stay in effect even if it fails them.

use std::collections::HashSet;

use super::statement::Statement;
use super::{NamedPrincipal, Policy, PolicyError, vocabulary};
use crate::context::normalize_key;
use crate::identity::CanonicalId;
use crate::user_names::UserNames;

/// Global condition keys that the gateway fills in. The others describe features of AWS that Cairn does not
/// have, such as organizations, VPCs and sessions.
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

/// Lowercase prefixes of the S3 condition keys for which Cairn never provides a value.
const UNSUPPORTED_PREFIXES: [&str; 4] = [
    "s3:accessgrants",
    "s3:accesspoint",
    "s3:buckettag/",
    "s3:dataaccesspoint",
];

impl Policy {
    /// Returns the oldest metadata format whose gateways can all read this bucket policy.
    pub fn min_format(&self) -> u32 {
        let needs_format_2 = self.statements.iter().any(Statement::needs_format_2);
        if needs_format_2 { 2 } else { 1 }
    }

    /// Whether a condition or a variable refers to one of these keys, which must not be keys of tags.
    pub fn uses_any_key(&self, names: &[&str]) -> bool {
        let mut keys = self.statements.iter().flat_map(Statement::keys);
        keys.any(|key| names.iter().any(|name| name.eq_ignore_ascii_case(key)))
    }

    /// Checks that all keys in conditions and variables are supported. An unsupported key never has a value, so
    /// a denial that depends on it would apply to nobody or to everybody.
    ///
    /// # Errors
    /// `ConditionKey` with the first key that never has a value.
    pub fn check_keys(&self) -> Result<(), PolicyError> {
        let mut keys = self.statements.iter().flat_map(Statement::keys);
        match keys.find(|key| !is_supported(key)) {
            Some(key) => Err(PolicyError::ConditionKey(key.to_owned())),
            None => Ok(()),
        }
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
        let mut unknown: HashSet<&NamedPrincipal> = self.principals().collect();
        unknown.remove(&NamedPrincipal::Everyone);
        for (id, tenant) in users {
            if unknown.is_empty() {
                break;
            }
            let names = UserNames::new(id, tenant);
            unknown.remove(&NamedPrincipal::CanonicalUser(id.clone()));
            unknown.remove(&NamedPrincipal::Account(names.tenant));
            for arn in names.arns {
                unknown.remove(&NamedPrincipal::Arn(arn));
            }
        }
        match self.principals().find(|name| unknown.contains(name)) {
            Some(name) => Err(PolicyError::UnknownPrincipal(name.as_str().to_owned())),
            None => Ok(()),
        }
    }
}

fn is_supported(key: &str) -> bool {
    let key = normalize_key(key);
    if key.starts_with("aws:") {
        return GLOBAL_KEYS
            .iter()
            .any(|name| name.eq_ignore_ascii_case(&key));
    }
    vocabulary::is_key(&key)
        && !UNSUPPORTED_PREFIXES
            .iter()
            .any(|prefix| key.starts_with(prefix))
}
