//! Entries of provisioning files as values. Their JSON is the wire format of the admin API, which all releases
//! must understand: a new field is left out while it has its default.
//!
//! Users, keys and grants are described by the types that `cairn admin user` and `cairn admin grant` send.

pub mod bucket;

use cairn_access_admin::grants::GrantSpec;
use cairn_access_admin::users::{NewKey, UserSpec};
use serde::{Deserialize, Serialize};

use bucket::BucketSpec;

/// Entry of a provisioning file: an account, user, access key, bucket or grant that must exist, or must
/// not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Declaration {
    /// The bucket with this name must not exist. It is deleted only if it is empty.
    AbsentBucket(String),
    /// The user with this id must not exist.
    AbsentUser(String),
    /// The account with this number must not exist.
    AbsentAccount(String),
    /// The account must exist with these attributes, and its root with this access key.
    Account(UserSpec),
    /// The user must exist with these attributes and this access key.
    User(UserSpec),
    /// The access key with this id must not exist. If a user is named, nobody else may have the key.
    AbsentKey(String, Option<String>),
    /// The access key must exist with this user, this secret and these terms.
    Key(NewKey),
    /// The bucket must exist with these settings.
    Bucket(Box<BucketSpec>),
    /// The user must have no grant for this place, of any level.
    AbsentGrant(GrantSpec),
    /// The user must have this grant.
    Grant(GrantSpec),
}

impl Declaration {
    /// Returns the key by which entries must be sorted before they are checked and applied.
    ///
    /// Deletions come first, which frees their access keys and e-mail addresses. A bucket is deleted before
    /// its owner, and created after its owner.
    pub(crate) fn order(&self) -> u8 {
        match self {
            Self::AbsentBucket(_) => 0,
            Self::AbsentUser(_)
            | Self::AbsentAccount(_)
            | Self::AbsentKey(..)
            | Self::AbsentGrant(_) => 1,
            Self::User(_) | Self::Account(_) => 2,
            Self::Key(_) | Self::Bucket(_) => 3,
            Self::Grant(_) => 4,
        }
    }

    /// Returns the kind and the name of the entry for messages, such as `bucket photos`.
    pub fn subject(&self) -> String {
        match self {
            Self::AbsentBucket(name) => format!("bucket {name}"),
            Self::AbsentUser(id) => format!("user {id}"),
            Self::AbsentAccount(id) => format!("account {id}"),
            Self::Account(spec) => format!("account {}", spec.id.as_deref().unwrap_or_default()),
            Self::User(spec) => format!("user {}", spec.id.as_deref().unwrap_or_default()),
            Self::AbsentKey(key, _) => format!("access key {key}"),
            Self::Key(new) => format!("an access key of user {}", new.id),
            Self::Bucket(spec) => format!("bucket {}", spec.name),
            Self::AbsentGrant(spec) | Self::Grant(spec) => {
                format!(
                    "the grant of {} for {}/{}",
                    spec.user, spec.bucket, spec.folder
                )
            }
        }
    }
}
