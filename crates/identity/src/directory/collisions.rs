//! Collisions between the names of IAM users and the canonical ids of standalone users.

use cairn_types::account::{Account, CanonicalId};

use super::{DEFAULT_ACCOUNT, Directory};
use crate::{IdentityError, Kind, User, UserKind};

impl Directory {
    /// Whether policies would take an IAM user for a standalone user or for the cluster's root user.
    pub(crate) fn has_arn_of_stored_user(&self, user: &User) -> bool {
        let is_taken = |id: CanonicalId| id == self.root || self.stored_user(&id).is_some();
        // The id `$NAME` has an empty tenant, and so the ARN of `NAME`.
        let ids = [name_in_arn(user), format!("${}", name_in_arn(user))];
        user.entity.account == DEFAULT_ACCOUNT
            && ids
                .iter()
                .any(|id| CanonicalId::parse(id).is_ok_and(is_taken))
    }

    /// Checks that a new standalone user has neither the name nor the ARN of an IAM user.
    ///
    /// # Errors
    /// `NameTaken`.
    pub fn check_standalone_name(&self, account: &Account) -> Result<(), IdentityError> {
        if account.is_account_root || self.stored_user(&account.id).is_some() {
            return Ok(());
        }
        let id = account.id.as_str();
        let id = id.strip_prefix('$').unwrap_or(id);
        let name = id.rsplit('/').next().unwrap_or(id);
        let mut namesakes = self.tables.users.named(DEFAULT_ACCOUNT, name);
        if namesakes
            .any(|user| user.kind() == UserKind::Iam && (name == id || name_in_arn(user) == id))
        {
            let kind = Kind::User;
            let name = id.to_owned();
            return Err(IdentityError::NameTaken { kind, name });
        }
        Ok(())
    }
}

/// Returns the part of a user's ARN after `user/`.
fn name_in_arn(user: &User) -> String {
    let entity = &user.entity;
    [
        entity.path.strip_prefix('/').unwrap_or_default(),
        &entity.name,
    ]
    .concat()
}
