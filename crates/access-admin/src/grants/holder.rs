//! Users and roles, which can have grants.

use cairn_identity::{
    Directory, Entity, IdentityError, IdentityService, Permissions, Role, User, UserKind,
};
use cairn_policy::user_names::split_tenant;
use cairn_policy::{Identity, Resource};

use super::caller::{account_of, is_allowed};
use super::{Caller, Person, PersonKind};

/// User, root of an account, or role.
#[derive(Clone, Copy)]
pub enum Holder<'a> {
    /// User of any kind, or the root of an account.
    User(&'a User),
    /// Role, which stands for its sessions.
    Role(&'a Role),
}

/// Use of a holder's inline policies. Whoever has that permission may do the same with the holder's grants.
#[derive(Clone, Copy)]
pub(super) enum PolicyUse {
    Get,
    Put,
    Delete,
}

impl<'a> Holder<'a> {
    /// Finds a user or role by its ARN, or a user of `account` by name.
    pub fn find(directory: &'a Directory, account: &str, who: &str) -> Option<Self> {
        Self::by_arn(directory, who).or_else(|| directory.find(account, who).map(Self::User))
    }

    pub(super) fn by_arn(directory: &'a Directory, arn: &str) -> Option<Self> {
        let user = directory.by_arn(arn).map(Self::User);
        user.or_else(|| directory.by_arn(arn).map(Self::Role))
    }

    pub(super) fn by_id(directory: &'a Directory, id: &str) -> Option<Self> {
        let user = directory.get(id).map(Self::User);
        user.or_else(|| directory.get(id).map(Self::Role))
    }

    /// Returns the users, the roots of accounts, and the roles.
    pub fn all(directory: &'a Directory) -> Vec<Self> {
        let stored = directory.accounts().entries().iter();
        let roots = stored.filter_map(|entry| directory.account_root(entry.account.id.as_str()));
        let users = directory.all::<User>().chain(roots).map(Self::User);
        users.chain(directory.all().map(Self::Role)).collect()
    }

    /// Returns the id, the name and the account.
    pub const fn entity(self) -> &'a Entity {
        match self {
            Self::User(user) => &user.entity,
            Self::Role(role) => &role.entity,
        }
    }

    /// Returns the policies and grants of the holder itself, without those of groups.
    pub const fn permissions(self) -> &'a Permissions {
        match self {
            Self::User(user) => &user.permissions,
            Self::Role(role) => &role.permissions,
        }
    }

    pub(super) fn identity(
        self,
        service: &IdentityService,
        directory: &Directory,
    ) -> Result<Identity, IdentityError> {
        match self {
            Self::User(user) => service.user_identity(directory, user),
            Self::Role(role) => service.role_identity(directory, role),
        }
    }

    /// Describes the holder as listings do.
    pub fn person(self, directory: &Directory) -> Person {
        let Entity { name, account, .. } = self.entity();
        let kind = match self {
            Self::User(user) if user.kind() == UserKind::AccountRoot => PersonKind::AccountRoot,
            Self::User(_) => PersonKind::User,
            Self::Role(_) => PersonKind::Role,
        };
        Person {
            kind,
            name: name.clone(),
            arn: self.arn(directory),
            account: account.clone(),
            is_suspended: matches!(self, Self::User(user) if user.is_suspended)
                || directory.has_suspended_owner(self.entity()),
        }
    }

    /// Returns the ARN for a bucket policy, in the spelling that gateways of all releases match.
    pub(super) fn principal(self, directory: &Directory) -> String {
        match self {
            Self::User(user) if user.kind() == UserKind::Standalone => {
                let (tenant, name) = split_tenant(&user.entity.name);
                format!("arn:aws:iam::{tenant}:user/{name}")
            }
            _ => self.arn(directory),
        }
    }

    /// Whether an ARN stands for this holder, in any spelling.
    pub(crate) fn has_arn(self, directory: &Directory, arn: &str) -> bool {
        Holder::by_arn(directory, arn).is_some_and(|named| named.entity().id == self.entity().id)
    }

    pub(super) fn is_caller(self, caller: &dyn Caller, directory: &Directory) -> bool {
        let own = caller
            .identity()
            .map(|identity| identity.subject_arn().to_string());
        own.is_some_and(|arn| self.has_arn(directory, &arn))
    }

    pub(super) const fn permission(self, to: PolicyUse) -> &'static str {
        match (self, to) {
            (Self::User(_), PolicyUse::Get) => "iam:GetUserPolicy",
            (Self::User(_), PolicyUse::Put) => "iam:PutUserPolicy",
            (Self::User(_), PolicyUse::Delete) => "iam:DeleteUserPolicy",
            (Self::Role(_), PolicyUse::Get) => "iam:GetRolePolicy",
            (Self::Role(_), PolicyUse::Put) => "iam:PutRolePolicy",
            (Self::Role(_), PolicyUse::Delete) => "iam:DeleteRolePolicy",
        }
    }

    /// Whether the caller may use the inline policies of this holder in this way.
    pub(super) async fn admits(
        self,
        caller: &dyn Caller,
        directory: &Directory,
        to: PolicyUse,
    ) -> bool {
        let is_in_reach =
            caller.identity().is_none() || self.entity().account == account_of(caller);
        let arn = self.arn(directory);
        is_in_reach && is_allowed(caller, self.permission(to), Resource::Arn(&arn)).await
    }

    fn arn(self, directory: &Directory) -> String {
        match self {
            Self::User(user) => directory.arn(user),
            Self::Role(role) => directory.arn(role),
        }
    }
}
