//! Identities that the buckets of a provisioning file may name as owners or in policies.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_identity::Directory;
use cairn_policy::policy::Policy;
use cairn_policy::{Arn, ArnKind};
use cairn_types::account::{Account, CanonicalId};

use crate::conflict::Conflict;

/// Identities of a cluster. `Default` has only the root user.
#[derive(Default)]
pub(crate) struct Principals {
    /// Standalone users and the roots of accounts, which a file can change.
    pub(super) stored: BTreeMap<CanonicalId, Account>,
    /// Source of the IAM users and roles.
    directory: Option<Arc<Directory>>,
}

impl Principals {
    pub(crate) fn new(directory: &Arc<Directory>) -> Self {
        let accounts = directory
            .accounts()
            .entries()
            .iter()
            .map(|entry| entry.account.clone());
        Self {
            stored: accounts
                .map(|account| (account.id.clone(), account))
                .collect(),
            directory: Some(Arc::clone(directory)),
        }
    }

    /// Returns the standalone user or the account with this id.
    pub(super) fn get(&self, id: &str) -> Option<&Account> {
        self.stored.get(&CanonicalId::parse(id).ok()?)
    }

    /// Checks that each principal of a bucket policy exists.
    pub(super) fn check(&self, policy: &Policy, root_id: &CanonicalId) -> Result<(), Conflict> {
        let stored = self
            .stored
            .iter()
            .map(|(id, account)| (id, account.tenant.as_str()));
        policy
            .check_principals_with(stored.chain([(root_id, "")]), |arn| self.has(arn))
            .map_err(|error| Conflict::of("policy", error))
    }

    fn has(&self, arn: &Arn) -> bool {
        let root = self
            .get(arn.account.as_str())
            .filter(|account| account.is_account_root);
        if root.is_none() && !arn.account.is_default() {
            return false;
        }
        let Some(directory) = &self.directory else {
            return false;
        };
        // The file may create or delete the standalone user with this ARN.
        let standalone = format!("{}{}", arn.path.trim_start_matches('/'), arn.name);
        let is_stored =
            CanonicalId::parse(&standalone).is_ok_and(|id| directory.stored_user(&id).is_some());
        let will_be_stored = self.get(&standalone).is_some();
        match arn.kind {
            ArnKind::Root if root.is_some() => true,
            ArnKind::User if root.is_none() && is_stored != will_be_stored => will_be_stored,
            _ => directory.has_principal(arn),
        }
    }
}
