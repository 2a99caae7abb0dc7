//! Display names and tags by which owners, users and roles belong to a manager, such as the controller of Kubernetes.
//!
//! Only the root user can change the display name of an owner, and the IAM API changes no tag that begins with `aws:`.

use cairn_policy::Identity;
use cairn_types::account::{Account, CanonicalId};

use super::Entity;

/// Start of an owner's display name, which the manager's name follows.
pub const DISPLAY_PREFIX: &str = "managed by ";

/// Key of the tag with the name of a user's or role's manager.
pub const MANAGER_TAG: &str = "aws:cairn:manager";

/// Key of the tag with the manager's label, such as a namespace.
pub const LABEL_TAG: &str = "aws:cairn:label";

/// Returns the manager of a standalone user.
pub fn manager_of_owner(account: &Account) -> Option<&str> {
    let manager = account.display_name.strip_prefix(DISPLAY_PREFIX);
    manager.filter(|_| !account.is_account_root)
}

/// Returns the manager of an IAM user or a role.
pub fn manager_of_principal(entity: &Entity) -> Option<&str> {
    tag_value(entity, MANAGER_TAG)
}

/// Returns the label of a manager's user or role; empty if there is none.
pub fn label_of(entity: &Entity) -> &str {
    tag_value(entity, LABEL_TAG).unwrap_or_default()
}

/// Returns the owner that a manager's user or role acts for: `NAME.LABEL` for the manager `NAME.CLUSTER`. Such an owner
/// has no key, so its rates and its suspension apply to these users and roles.
pub(super) fn owner_of(entity: &Entity) -> Option<CanonicalId> {
    owner_id(manager_of_principal(entity)?, tag_value(entity, LABEL_TAG)?)
}

/// Returns the owner that the signer of a request acts for, if the signer is a manager's user or role.
pub fn charged_owner(signer: &Identity) -> Option<CanonicalId> {
    let value = |key: &str| {
        let mut tags = signer.permissions().tags.iter();
        tags.find_map(|(name, value)| (name == key).then_some(value.as_str()))
    };
    owner_id(value(MANAGER_TAG)?, value(LABEL_TAG)?)
}

fn owner_id(manager: &str, label: &str) -> Option<CanonicalId> {
    let (name, _) = manager.split_once('.')?;
    CanonicalId::parse(&format!("{name}.{label}")).ok()
}

fn tag_value<'a>(entity: &'a Entity, key: &str) -> Option<&'a str> {
    let tag = entity.tags.iter().find(|tag| tag.key == key)?;
    Some(&tag.value)
}
