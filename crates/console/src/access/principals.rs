//! Users and roles of the directory, and the person's right to see their names.

use cairn_identity::{
    DEFAULT_ACCOUNT, Directory, Entity, Group, ManagedPolicy, Permissions, Role, User, UserKind,
};
use cairn_policy::user_names::split_tenant;
use serde_json::Value;

use super::policy::named_in;
use crate::{Context, PageError, people, text};

/// User, root of an account, or role.
#[derive(Clone, Copy)]
pub(super) enum Principal<'a> {
    User(&'a User),
    Role(&'a Role),
}

/// Rights of the person to list principals.
pub(super) struct Visibility {
    is_operator: bool,
    account: String,
    lists_users: bool,
    lists_roles: bool,
}

impl<'a> Principal<'a> {
    /// Returns all users and roles that are not suspended.
    pub(super) fn all(directory: &'a Directory) -> Vec<Self> {
        let users = directory.all().map(Self::User);
        let all = users.chain(directory.all().map(Self::Role));
        all.filter(|principal| !principal.is_account_root() && principal.is_active(directory))
            .collect()
    }

    /// Finds a user or role by its ARN, or a user of `account` by name.
    pub(super) fn find(directory: &'a Directory, account: &str, typed: &str) -> Option<Self> {
        let user = directory
            .by_arn(typed)
            .or_else(|| directory.find(account, typed));
        user.map(Self::User)
            .or_else(|| directory.by_arn(typed).map(Self::Role))
    }

    const fn entity(self) -> &'a Entity {
        match self {
            Self::User(user) => &user.entity,
            Self::Role(role) => &role.entity,
        }
    }

    /// Whether a statement of a bucket policy names this principal, in any spelling.
    pub(super) fn is_named_in(self, statement: &Value, directory: &Directory) -> bool {
        named_in(statement)
            .iter()
            .any(|name| self.has_name(name, directory))
    }

    /// Whether an ARN or a canonical id in a bucket policy stands for this principal.
    pub(super) fn has_name(self, name: &str, directory: &Directory) -> bool {
        Principal::find(directory, DEFAULT_ACCOUNT, name)
            .is_some_and(|named| named.entity().id == self.entity().id)
    }

    fn is_account_root(self) -> bool {
        matches!(self, Self::User(user) if user.kind() == UserKind::AccountRoot)
    }

    fn is_active(self, directory: &Directory) -> bool {
        let root = directory.account_root(&self.entity().account);
        root.is_none_or(|root| !root.is_suspended)
            && !matches!(self, Self::User(user) if user.is_suspended)
    }

    pub(super) fn label(self) -> String {
        let Entity { name, account, .. } = self.entity();
        let name = match self {
            _ if self.is_account_root() => return text::give::account_root(account),
            Self::User(_) => name.clone(),
            Self::Role(_) => text::give::role(name),
        };
        if account == DEFAULT_ACCOUNT {
            name
        } else {
            text::meaning::of_account(name, account)
        }
    }

    /// Returns the ARN for a bucket policy.
    pub(super) fn arn(self, directory: &Directory) -> String {
        match self {
            // Gateways of all releases match this spelling.
            Self::User(user) if user.kind() == UserKind::Standalone => {
                let (tenant, name) = split_tenant(&user.entity.name);
                format!("arn:aws:iam::{tenant}:user/{name}")
            }
            Self::User(user) => directory.arn(user),
            Self::Role(role) => directory.arn(role),
        }
    }

    pub(super) const fn permissions(self) -> &'a Permissions {
        match self {
            Self::User(user) => &user.permissions,
            Self::Role(role) => &role.permissions,
        }
    }

    /// Returns the documents of the identity policies, also those of groups, and of the boundary.
    pub(super) fn policies(self, directory: &Directory) -> Vec<String> {
        let groups = match self {
            Self::User(user) => user.groups.as_slice(),
            Self::Role(_) => &[],
        };
        let groups = groups.iter().filter_map(|id| directory.get::<Group>(id));
        let mut documents = Vec::new();
        for permissions in groups
            .map(|group| &group.permissions)
            .chain([self.permissions()])
        {
            documents.extend(permissions.inline().into_values());
            documents.extend(
                permissions
                    .attached
                    .iter()
                    .chain(&permissions.boundary)
                    .filter_map(|id| {
                        let policy = directory.get::<ManagedPolicy>(id)?;
                        Some(policy.version(policy.default_version)?.document.clone())
                    }),
            );
        }
        documents
    }
}

impl Visibility {
    pub(super) async fn of(context: &Context, directory: &Directory) -> Result<Self, PageError> {
        let account = context.identity()?.account().as_str();
        let [users, roles] = ["user", "role"].map(|kind| {
            format!(
                "arn:aws:iam::{}:{kind}/",
                directory.printed_account(account)
            )
        });
        Ok(Self {
            is_operator: context.is_operator(),
            account: account.to_owned(),
            lists_users: people::may(context, "iam:ListUsers", &users).await,
            lists_roles: people::may(context, "iam:ListRoles", &roles).await,
        })
    }

    pub(super) fn includes(&self, principal: Principal<'_>) -> bool {
        let lists_kind = match principal {
            Principal::User(_) => self.lists_users,
            Principal::Role(_) => self.lists_roles,
        };
        self.is_operator || (lists_kind && principal.entity().account == self.account)
    }
}
