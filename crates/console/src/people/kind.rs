//! Kinds of entities in IAM, and references to entities.

use cairn_policy::{Arn, ArnKind};

use super::call::Call;
use super::results::{Description, Page, Record};
use crate::{Context, Document, Link, Members, PageError, text};

/// Returns the permission whose name has the noun of a kind between two words.
macro_rules! action {
    ($kind:expr, $before:literal $(, $after:literal)?) => {
        match $kind {
            Kind::User => concat!("iam:", $before, "User" $(, $after)?),
            Kind::Group => concat!("iam:", $before, "Group" $(, $after)?),
            Kind::Role => concat!("iam:", $before, "Role" $(, $after)?),
            Kind::Policy => concat!("iam:", $before, "Policy" $(, $after)?),
        }
    };
}
pub(super) use action;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    User,
    Group,
    Role,
    Policy,
}

/// Names of a kind in the API and on pages.
pub(super) struct Words {
    id: &'static str,
    name_parameter: &'static str,
    pub(super) list_action: &'static str,
    /// Selects the entities in a page of a listing.
    pub(super) members: fn(Page) -> Members<Record>,
    arn_kind: ArnKind,
    pub(super) icon: &'static str,
    pub(super) title: &'static str,
    pub(super) purpose: &'static str,
    pub(super) new: &'static str,
}

impl Kind {
    pub(super) const ALL: [Self; 4] = [Self::User, Self::Group, Self::Role, Self::Policy];

    pub(super) fn requested(context: &Context) -> Result<Self, PageError> {
        let found = Self::ALL
            .into_iter()
            .find(|kind| kind.id() == context.query("kind"));
        found.ok_or_else(|| PageError::invalid(text::people::unknown_kind()))
    }

    pub(super) const fn words(self) -> Words {
        match self {
            Self::User => Words {
                id: "user",
                name_parameter: "UserName",
                list_action: "iam:ListUsers",
                members: |page| page.Users,
                arn_kind: ArnKind::User,
                icon: "user",
                title: text::people::users(),
                purpose: text::people::users_purpose(),
                new: text::add_person::title(),
            },
            Self::Group => Words {
                id: "group",
                name_parameter: "GroupName",
                list_action: "iam:ListGroups",
                members: |page| page.Groups,
                arn_kind: ArnKind::Group,
                icon: "users",
                title: text::people::groups(),
                purpose: text::people::groups_purpose(),
                new: text::people::new_group(),
            },
            Self::Role => Words {
                id: "role",
                name_parameter: "RoleName",
                list_action: "iam:ListRoles",
                members: |page| page.Roles,
                arn_kind: ArnKind::Role,
                icon: "key",
                title: text::people::roles(),
                purpose: text::people::roles_purpose(),
                new: text::people::new_role(),
            },
            Self::Policy => Words {
                id: "policy",
                name_parameter: "PolicyArn",
                list_action: "iam:ListPolicies",
                members: |page| page.Policies,
                arn_kind: ArnKind::Policy,
                icon: "file",
                title: text::people::policies(),
                purpose: text::people::policies_purpose(),
                new: text::people::new_policy(),
            },
        }
    }

    /// Returns the value of `kind` in a query.
    pub(super) const fn id(self) -> &'static str {
        self.words().id
    }

    pub(super) fn link(self, route: &'static str) -> Link {
        Link::to(route).with("kind", self.id())
    }

    /// Refers to an entity by its name, or to a managed policy by its ARN.
    pub(super) const fn named(self, name: &str) -> Entity<'_> {
        Entity { kind: self, name }
    }

    /// Returns the ARN that a name has in the person's account, without a path.
    pub(super) fn arn(self, context: &Context, name: &str) -> String {
        let account = context
            .identity()
            .map(|identity| identity.account().clone());
        Arn::new(
            &account.unwrap_or_default(),
            self.words().arn_kind,
            "/",
            name,
        )
        .to_string()
    }
}

/// Fails for a name that IAM refuses, with a message that gives the cure.
pub(super) fn check_name(kind: Kind, name: &str) -> Result<(), PageError> {
    let kind = match kind {
        Kind::User => cairn_identity::Kind::User,
        Kind::Group => cairn_identity::Kind::Group,
        Kind::Role => cairn_identity::Kind::Role,
        Kind::Policy => cairn_identity::Kind::Policy,
    };
    Ok(cairn_access_admin::grants::check_name(kind, name)?)
}

/// Reference to an entity, which need not exist.
#[derive(Clone, Copy)]
pub(super) struct Entity<'a> {
    pub(super) kind: Kind,
    /// ARN for a managed policy and for a user of another account.
    pub(super) name: &'a str,
}

impl<'a> Entity<'a> {
    pub(super) fn requested(context: &'a Context) -> Result<Self, PageError> {
        Ok(Kind::requested(context)?.named(context.query("name")))
    }

    pub(super) fn link(self, route: &'static str) -> Link {
        self.kind.link(route).with("name", self.name)
    }

    pub(super) fn page(self) -> Link {
        self.link(if self.kind == Kind::Policy {
            "policy"
        } else {
            "identity"
        })
    }

    /// Returns the name without the other parts of an ARN.
    pub(super) fn label(self) -> &'a str {
        let parts = self
            .name
            .strip_prefix("arn:")
            .and_then(|arn| arn.rsplit_once('/'));
        parts.map_or(self.name, |(_, name)| name)
    }

    pub(super) fn is_built_in(self) -> bool {
        self.name.starts_with("arn:aws:iam::aws:policy/")
    }

    /// Starts a call that selects the entity.
    pub(super) fn call(self, action: &'static str) -> Call {
        Call::new(action).with(self.kind.words().name_parameter, self.name)
    }

    /// Returns the stored properties of the entity.
    pub(super) async fn describe(self, context: &Context) -> Result<Record, PageError> {
        let result = self.call(action!(self.kind, "Get")).send(context).await?;
        let result = Description::read(&result);
        Ok(match self.kind {
            Kind::User => result.User,
            Kind::Group => result.Group,
            Kind::Role => result.Role,
            Kind::Policy => result.Policy,
        })
    }
}
