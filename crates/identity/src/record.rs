//! Users, groups, roles, policies and providers. The types are also the stored form, as protobuf messages:
//! a tag must never be changed or reused. Times are milliseconds since 1970.

pub(crate) mod id;
mod key_terms;
pub mod managed;
pub mod minio;
mod permissions;
mod stored;

use std::collections::BTreeMap;

use cairn_types::account::CanonicalId;
use prost::Message;

use crate::DEFAULT_ACCOUNT;

pub use key_terms::KeyTerms;
pub use permissions::{Permissions, PolicyHolder, StoredGrant};
pub use stored::{IamRecord, Kind, Record};
pub(crate) use stored::{RecordName, decode};

/// Fields that all users, groups, roles, policies and providers have.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Entity {
    /// Unique id, which never changes and is never reused.
    #[prost(string, tag = "1")]
    pub id: String,
    /// Number of the account; `aws` for a built-in policy.
    #[prost(string, tag = "2")]
    pub account: String,
    /// Name, unique for the kind and the account regardless of case. For a provider, its URL without scheme.
    #[prost(string, tag = "3")]
    pub name: String,
    /// Path, which begins and ends with `/`.
    #[prost(string, tag = "4")]
    pub path: String,
    /// Creation time.
    #[prost(uint64, tag = "5")]
    pub created_ms: u64,
    /// Tags in the order in which they were added.
    #[prost(message, repeated, tag = "6")]
    pub tags: Vec<Tag>,
}

/// Tag of an entity or a session. A key with several values is repeated.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Tag {
    /// Key, as it was written.
    #[prost(string, tag = "1")]
    pub key: String,
    /// Value, which may be empty.
    #[prost(string, tag = "2")]
    pub value: String,
}

/// Holder of access keys.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct User {
    /// Id, name and tags.
    #[prost(message, required, tag = "1")]
    pub entity: Entity,
    /// Policies and permissions boundary.
    #[prost(message, required, tag = "2")]
    pub permissions: Permissions,
    /// Ids of the user's groups.
    #[prost(string, repeated, tag = "3")]
    pub groups: Vec<String>,
    /// Access keys. New ones are added by `Transaction::add_key`.
    #[prost(message, repeated, tag = "4")]
    pub keys: Vec<AccessKey>,
    /// Whether the user's keys and sessions are rejected.
    #[prost(bool, tag = "5")]
    pub is_suspended: bool,
    /// Number of the user's kind, which `kind()` returns.
    #[prost(enumeration = "UserKind", tag = "6")]
    pub(crate) kind: i32,
    /// Terms by access key id. They are apart from `keys`, because the account of a standalone user stores those.
    #[prost(btree_map = "string, message", tag = "7")]
    pub key_terms: BTreeMap<String, KeyTerms>,
}

/// Origin of a user. Except for `Iam`, the name is the canonical id of a stored account, which has the keys
/// and the suspension.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
pub enum UserKind {
    /// User that the IAM API has created.
    Iam = 0,
    /// User that owns buckets. It also counts as a user of the default account.
    Standalone = 1,
    /// Root of an account other than the default one. It has only keys, and is not listed.
    AccountRoot = 2,
}

/// Long-term access key.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AccessKey {
    /// Access key id, unique in the cluster.
    #[prost(string, tag = "1")]
    pub id: String,
    /// Creation time.
    #[prost(uint64, tag = "2")]
    pub created_ms: u64,
    /// Whether the key and its sessions are accepted.
    #[prost(bool, tag = "3")]
    pub is_active: bool,
    /// Secret, sealed under the identity key for an IAM user, and otherwise under a master key.
    #[prost(bytes = "vec", tag = "4")]
    pub(crate) sealed: Vec<u8>,
}

/// Group of users. Memberships are stored with the users.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Group {
    /// Id and name.
    #[prost(message, required, tag = "1")]
    pub entity: Entity,
    /// Policies of the members.
    #[prost(message, required, tag = "2")]
    pub permissions: Permissions,
    /// Whether all requests of the members are denied, as on MinIO.
    #[prost(bool, tag = "3")]
    pub is_disabled: bool,
}

/// Identity without keys, whose permissions are used through sessions.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Role {
    /// Id, name and tags.
    #[prost(message, required, tag = "1")]
    pub entity: Entity,
    /// Policies and permissions boundary.
    #[prost(message, required, tag = "2")]
    pub permissions: Permissions,
    /// Policy that decides who may assume the role.
    #[prost(message, required, tag = "3")]
    pub trust: Trust,
    /// Text for people.
    #[prost(string, tag = "4")]
    pub description: String,
    /// Maximum duration of a session.
    #[prost(uint32, tag = "5")]
    pub max_session_seconds: u32,
}

/// Trust policy, bound by `Directory::bind_trust` to the users and roles that it names.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Trust {
    #[prost(string, tag = "1")]
    pub(crate) document: String,
    /// Unique id for each ARN among the principals.
    #[prost(btree_map = "string, string", tag = "2")]
    pub(crate) principal_ids: BTreeMap<String, String>,
}

/// Policy that can be attached to users, groups and roles.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ManagedPolicy {
    /// Id, name and tags.
    #[prost(message, required, tag = "1")]
    pub entity: Entity,
    /// Text for people.
    #[prost(string, tag = "2")]
    pub description: String,
    /// Versions, oldest first.
    #[prost(message, repeated, tag = "3")]
    pub versions: Vec<PolicyVersion>,
    /// Number of the version that is in effect.
    #[prost(uint32, tag = "4")]
    pub default_version: u32,
    /// Highest number that a version has ever had.
    #[prost(uint32, tag = "5")]
    pub last_version: u32,
}

/// Version of a managed policy.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PolicyVersion {
    /// Number, from 1.
    #[prost(uint32, tag = "1")]
    pub number: u32,
    /// JSON without white space between its tokens.
    #[prost(string, tag = "2")]
    pub document: String,
    /// Creation time.
    #[prost(uint64, tag = "3")]
    pub created_ms: u64,
    /// Text in MinIO's dialect from which `document` was translated.
    #[prost(string, optional, tag = "4")]
    pub original: Option<String>,
}

/// OIDC provider of an account.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct OidcProvider {
    /// Id, name and tags.
    #[prost(message, required, tag = "1")]
    pub entity: Entity,
    /// URL of the issuer, with its scheme.
    #[prost(string, tag = "2")]
    pub url: String,
    /// Accepted audiences.
    #[prost(string, repeated, tag = "3")]
    pub client_ids: Vec<String>,
    /// Thumbprints of certificates, as they were given.
    #[prost(string, repeated, tag = "4")]
    pub thumbprints: Vec<String>,
}

/// Record of a whole account. Its revision orders the changes that depend on several records.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct AccountHead {
    #[prost(string, optional, tag = "1")]
    pub(crate) alias: Option<String>,
}

/// Latest recorded use of an access key or a role.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LastUse {
    /// Time of the request.
    #[prost(uint64, tag = "1")]
    pub time_ms: u64,
    /// Service of the request: `s3`, `iam`, `sts` or `sns`.
    #[prost(string, tag = "2")]
    pub service: String,
}

/// Last uses of a user's keys by access key id, or of a role by its id.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct LastUses {
    #[prost(btree_map = "string, message", tag = "1")]
    pub(crate) by_id: BTreeMap<String, LastUse>,
}

impl Entity {
    /// Returns the owner whose suspension ends the keys and sessions of this entity: the root of its account, or the
    /// owner that its manager has given it. `None` for the other entities of the default account.
    pub fn owner(&self) -> Option<CanonicalId> {
        if self.account == DEFAULT_ACCOUNT {
            return managed::owner_of(self);
        }
        CanonicalId::parse(&self.account).ok()
    }
}

impl Tag {
    /// Creates a tag, without checking it.
    pub fn new(key: &str, value: &str) -> Self {
        Self {
            key: key.to_owned(),
            value: value.to_owned(),
        }
    }

    /// Returns keys and values in the form that `cairn_policy` takes.
    pub fn pairs(tags: &[Self]) -> Vec<(String, String)> {
        tags.iter()
            .map(|tag| (tag.key.clone(), tag.value.clone()))
            .collect()
    }
}

impl User {
    /// Returns the user's access key with this id.
    pub fn key(&self, id: &str) -> Option<&AccessKey> {
        self.keys.iter().find(|key| key.id == id)
    }
}

impl ManagedPolicy {
    /// Returns the version with this number.
    pub fn version(&self, number: u32) -> Option<&PolicyVersion> {
        let mut versions = self.versions.iter();
        versions.find(|version| version.number == number)
    }

    /// Adds a version, and returns its number. The first version becomes the default.
    pub fn add_version(&mut self, document: String, created_ms: u64) -> u32 {
        self.last_version = self.last_version.saturating_add(1);
        if self.versions.is_empty() {
            self.default_version = self.last_version;
        }
        self.versions.push(PolicyVersion {
            number: self.last_version,
            document,
            created_ms,
            original: None,
        });
        self.last_version
    }
}
