//! Binding of trust policies to the unique ids of the users and roles that they name. The trust follows a
//! renamed user, and never passes to a later entity of the same name.
//!
//! Source: AWS, "AWS JSON policy elements: Principal", "IAM role principals".

use std::collections::BTreeMap;

use cairn_policy::Arn;
use cairn_policy::policy::{Attachment, NamedPrincipal, Policy, PolicyError};

use super::Directory;
use crate::{IdentityError, Role, Trust, User};

impl Directory {
    /// Validates a trust policy, and binds it to the users and roles that it names.
    ///
    /// # Errors
    /// `InvalidTrust`. Providers need not exist, because they can also be configured.
    pub fn bind_trust(&self, document: String) -> Result<Trust, IdentityError> {
        let invalid = |error: PolicyError| IdentityError::InvalidTrust(error.to_string());
        let policy = Policy::parse(document.as_bytes(), Attachment::Trust).map_err(invalid)?;
        let accounts = self.accounts.entries().iter().map(|entry| &entry.account);
        let standalone = accounts.filter(|account| !account.is_account_root);
        let users = standalone.map(|account| (&account.id, account.tenant.as_str()));
        let exists = |arn: &Arn| self.has_principal(arn);
        policy
            .check_principals_with(users.chain([(&self.root, "")]), exists)
            .map_err(invalid)?;
        let mut principal_ids = BTreeMap::new();
        for principal in policy.principals() {
            // A canonical id can be used again, and so cannot be bound.
            if let NamedPrincipal::CanonicalUser(id) = principal {
                return Err(invalid(PolicyError::UnknownPrincipal(id.to_string())));
            }
            if let NamedPrincipal::Arn(arn) = principal
                && let Some(entity) = self.principal(arn)
            {
                principal_ids.insert(arn.clone(), entity.id.clone());
            }
        }
        Ok(Trust {
            document,
            principal_ids,
        })
    }

    /// Returns the trust policy that decides who may assume a role.
    ///
    /// # Errors
    /// `Unreadable`.
    pub fn trust_policy(&self, role: &Role) -> Result<Policy, IdentityError> {
        let parsed = Policy::parse(role.trust.document.as_bytes(), Attachment::Trust);
        let mut policy = parsed.map_err(|_| IdentityError::Unreadable(role.entity.id.clone()))?;
        policy.rename_principals(|arn| self.new_name(&role.trust, arn));
        Ok(policy)
    }

    /// Returns a role's trust policy for display. It has the new ARN of a renamed user, and the unique id of a
    /// deleted user or role.
    pub fn trust_document(&self, role: &Role) -> String {
        let parts = role.trust.document.split('"');
        let parts = parts.map(|part| match self.new_name(&role.trust, part) {
            // A path may contain characters that JSON escapes.
            Some(name) => name.replace('\\', r"\\").replace('"', "\\\""),
            None => part.to_owned(),
        });
        parts.collect::<Vec<_>>().join("\"")
    }

    /// Returns the replacement for an ARN that no longer names the entity that it is bound to.
    fn new_name(&self, trust: &Trust, arn: &str) -> Option<String> {
        let id = trust.principal_ids.get(arn)?;
        if self.principal(arn).is_some_and(|entity| entity.id == *id) {
            return None;
        }
        Some(
            self.get::<User>(id)
                .map_or_else(|| id.clone(), |user| self.arn(user)),
        )
    }
}
