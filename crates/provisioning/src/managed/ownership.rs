//! Marks of a manager on its owners, users and roles: see [`cairn_identity::managed`].
//!
//! They are stored in the write that creates their bearer, so no interruption leaves one without them.

use cairn_admin_api::ChangeError;
use cairn_identity::managed::{
    DISPLAY_PREFIX, LABEL_TAG, MANAGER_TAG, manager_of_owner, manager_of_principal,
};
use cairn_identity::{Entity, Tag};
use cairn_types::account::Account;

const NAME_LEN_MAX: usize = 64;

/// Valid name of a manager.
#[derive(Clone, Copy)]
pub(super) struct Manager<'a>(&'a str);

impl<'a> Manager<'a> {
    pub(super) fn parse(name: &'a str) -> Result<Self, ChangeError> {
        let is_allowed =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b".-".contains(&byte);
        if (1..=NAME_LEN_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
            return Ok(Self(name));
        }
        Err(ChangeError::Refused(format!(
            "manager: must have 1 to {NAME_LEN_MAX} lower-case letters, digits, dots and hyphens"
        )))
    }

    pub(super) const fn name(self) -> &'a str {
        self.0
    }

    /// Returns the display name of this manager's owners.
    pub(super) fn display_name(self) -> String {
        format!("{DISPLAY_PREFIX}{}", self.0)
    }

    pub(super) fn has_owner(self, account: &Account) -> bool {
        manager_of_owner(account) == Some(self.0)
    }

    pub(super) fn has_principal(self, entity: &Entity) -> bool {
        manager_of_principal(entity) == Some(self.0)
    }

    /// Tags a user or a role. Its other tags stay, in their order.
    pub(super) fn tag(self, entity: &mut Entity, label: &str) {
        for (key, value) in [(MANAGER_TAG, self.0), (LABEL_TAG, label)] {
            match entity.tags.iter_mut().find(|tag| tag.key == key) {
                Some(tag) => value.clone_into(&mut tag.value),
                None => entity.tags.push(Tag::new(key, value)),
            }
        }
    }
}
