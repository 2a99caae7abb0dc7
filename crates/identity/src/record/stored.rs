//! Kinds of records, and their names in the root group.

use std::fmt;

use cairn_policy::ArnKind;
use cairn_types::account::CanonicalId;
use cairn_types::namespace::identity::RecordKey;
use prost::Message;

use super::{Entity, Group, ManagedPolicy, OidcProvider, Permissions, PolicyHolder, Role, User};
use crate::Topic;
use crate::directory::{Directory, Table};
use crate::limits::Limited;

/// Kind of an entity. `Display` prints the word that its ARNs have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// See [`User`].
    User,
    /// See [`Group`].
    Group,
    /// See [`Role`].
    Role,
    /// See [`ManagedPolicy`].
    Policy,
    /// See [`OidcProvider`].
    Provider,
    /// See [`Topic`].
    Topic,
}

/// User, group, role, managed policy, provider or topic.
#[expect(private_bounds, reason = "only this crate can store a kind of record")]
pub trait Record: Indexed + Limited + Message + Default + Clone + PartialEq + 'static {
    /// Kind of all records of the type.
    const KIND: Kind;

    /// Returns the id, the name and the tags.
    fn entity(&self) -> &Entity;

    /// Returns the name and the tags for a change. The id and the account must stay.
    fn entity_mut(&mut self) -> &mut Entity;
}

/// Record with an ARN of IAM, unlike a topic.
pub trait IamRecord: Record {
    /// Kind of resource in the ARN.
    const ARN_KIND: ArnKind;
}

/// Access to the parts of a record that a directory indexes.
pub(crate) trait Indexed: Sized + 'static {
    fn table(directory: &Directory) -> &Table<Self>;

    fn table_mut(directory: &mut Directory) -> &mut Table<Self>;

    fn held_policies(&self) -> Option<&Permissions> {
        None
    }

    fn as_user(&self) -> Option<&User> {
        <dyn std::any::Any>::downcast_ref(self)
    }
}

macro_rules! record {
    ($record:ty, $kind:ident $(as $arn:ident)?, $table:ident $(, $permissions:ident)?) => {
        $(impl IamRecord for $record {
            const ARN_KIND: ArnKind = ArnKind::$arn;
        })?

        impl Record for $record {
            const KIND: Kind = Kind::$kind;

            fn entity(&self) -> &Entity {
                &self.entity
            }

            fn entity_mut(&mut self) -> &mut Entity {
                &mut self.entity
            }
        }

        impl Indexed for $record {
            fn table(directory: &Directory) -> &Table<Self> {
                &directory.tables.$table
            }

            fn table_mut(directory: &mut Directory) -> &mut Table<Self> {
                &mut directory.tables.$table
            }

            $(fn held_policies(&self) -> Option<&Permissions> {
                Some(&self.$permissions)
            })?
        }

        $(impl PolicyHolder for $record {
            fn permissions(&self) -> &Permissions {
                &self.$permissions
            }

            fn permissions_mut(&mut self) -> &mut Permissions {
                &mut self.$permissions
            }
        })?
    };
}

record!(User, User as User, users, permissions);
record!(Group, Group as Group, groups, permissions);
record!(Role, Role as Role, roles, permissions);
record!(ManagedPolicy, Policy as Policy, policies);
record!(OidcProvider, Provider as OidcProvider, providers);
record!(Topic, Topic, topics);

/// Name of a record. Its owner is the root of its account, or the standalone user that it is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecordName<'a> {
    /// `account`: an `AccountHead`.
    Head,
    /// `standalone`: a `User` without keys, with all that the IAM API has added to a standalone user.
    Additions,
    /// `KIND/ID`: the entity with this id.
    Entity(Kind, &'a str),
    /// `used/ID`: the `LastUses` of the user or role with this id.
    LastUses(&'a str),
    /// `retired/ID`, of the cluster's root user: the time at which the stored account with this id was deleted, if
    /// something may still name the id.
    Retired(&'a str),
}

impl<'a> RecordName<'a> {
    pub(crate) fn parse(name: &'a str) -> Option<Self> {
        match name.split_once('/').unwrap_or((name, "")) {
            ("account", "") => Some(Self::Head),
            ("standalone", "") => Some(Self::Additions),
            ("used", id) => Some(Self::LastUses(id)),
            ("retired", id) => Some(Self::Retired(id)),
            (word, id) => {
                let kind = Kind::ALL.into_iter().find(|kind| kind.word() == word)?;
                Some(Self::Entity(kind, id))
            }
        }
    }

    pub(crate) fn key(self, owner: CanonicalId) -> RecordKey {
        let name = match self {
            Self::Head => "account".into(),
            Self::Additions => "standalone".into(),
            Self::Entity(kind, id) => format!("{kind}/{id}").into(),
            Self::LastUses(id) => format!("used/{id}").into(),
            Self::Retired(id) => format!("retired/{id}").into(),
        };
        RecordKey { owner, name }
    }
}

impl Kind {
    const ALL: [Self; 6] = [
        Self::User,
        Self::Group,
        Self::Role,
        Self::Policy,
        Self::Provider,
        Self::Topic,
    ];

    const fn word(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Group => "group",
            Self::Role => "role",
            Self::Policy => "policy",
            Self::Provider => "oidc-provider",
            Self::Topic => "topic",
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

/// Decodes a record, without keeping a reference to `value`. Returns `None` if any part is unreadable.
pub(crate) fn decode<R: Record>(value: &[u8]) -> Option<R> {
    let record = R::decode(value).ok()?;
    if let Some(permissions) = record.held_policies() {
        permissions.unpack()?;
    }
    Some(record)
}
