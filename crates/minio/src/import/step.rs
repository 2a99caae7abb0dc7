//! Messages between the command line and the server. Types with secrets have no `Debug`.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

/// Request to import one identity.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// Name, or the access key of a service account.
    pub name: String,
    /// State that the identity has on MinIO.
    pub definition: Definition,
    /// Whether to overwrite an identity from an earlier import that differs.
    pub may_replace: bool,
    /// Whether to change nothing.
    pub is_dry_run: bool,
    /// Number of identities of this kind that the dry run would have created so far.
    pub planned: usize,
}

/// Attributes of an identity. The audit log omits fields that have `secret` in their names.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Definition {
    /// Policy in MinIO's dialect.
    Policy(String),
    /// Group without its members.
    Group(GroupDefinition),
    /// User without its service accounts.
    User(UserDefinition),
    /// Further access key of a user or of the root.
    ServiceAccount(KeyDefinition),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GroupDefinition {
    pub(super) is_enabled: bool,
    pub(super) policies: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserDefinition {
    pub(super) secret_key: String,
    pub(super) is_enabled: bool,
    pub(super) policies: BTreeSet<String>,
    pub(super) groups: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyDefinition {
    /// Name of the user; `None` for the root.
    pub(super) parent: Option<String>,
    pub(super) secret_key: String,
    pub(super) is_enabled: bool,
    pub(super) name: String,
    pub(super) description: String,
    pub(super) expiration: Option<String>,
    pub(super) policy: Option<String>,
}

/// Kind of an entry of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum IdentityKind {
    /// Named policy.
    Policy,
    /// Group of users.
    Group,
    /// User with a secret.
    User,
    /// Further access key.
    ServiceAccount,
    /// Policies of a user or group that the export does not define.
    Mapping,
}

/// Result for one identity; in a dry run, the expected result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "outcome", content = "reason")]
pub enum Outcome {
    /// The identity is new.
    Created,
    /// The identity from an earlier import is overwritten.
    Replaced,
    /// Cairn has an equal identity.
    Unchanged,
    /// Nothing is stored, for this reason.
    LeftOut(String),
}

impl fmt::Display for IdentityKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Policy => "policy",
            Self::Group => "group",
            Self::User => "user",
            Self::ServiceAccount => "service account",
            Self::Mapping => "mapping",
        })
    }
}
