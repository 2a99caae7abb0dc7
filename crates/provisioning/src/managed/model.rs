//! Requests and responses of the endpoints for managers. Their JSON is the wire format of the admin API.

use std::fmt;

use cairn_access_admin::buckets::QuotaLimits;
use cairn_access_admin::grants::Level;
use serde::{Deserialize, Serialize};

use crate::declaration::bucket::BucketSpec;

/// Body of a POST to `INVENTORY_PATH`, which returns an [`Inventory`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InventoryRequest {
    /// Name of the manager: 1 to 64 lower-case letters, digits, dots and hyphens.
    pub manager: String,
}

/// Body of a POST to `MANAGE_PATH`, which returns an [`Outcome`]. The request can be repeated safely.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangeRequest {
    /// Name of the manager.
    pub manager: String,
    /// State that must hold afterwards.
    pub change: Change,
}

/// Required state of one thing that a manager holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// The owner must exist with this quota.
    Owner(Owner),
    /// The bucket must exist with these settings. Its `owner` must be one of the manager's. The
    /// rates in its quota and the denials in its policy stay as they are.
    Bucket(Box<BucketSpec>),
    /// The user or role must exist, and have nothing else. The change is atomic, and holds on all gateways.
    Principal(PrincipalSpec),
    /// The manager must have no user and no role of this name.
    AbsentPrincipal(String),
}

/// Standalone user that owns buckets, and gets no key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Owner {
    /// Canonical id.
    pub id: String,
    /// Limits on all buckets of the owner together.
    pub quota: QuotaLimits,
    /// In a change, the quota that the manager has read. Only the limits that differ from it are written, so that an
    /// administrator's change since then stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_quota: Option<QuotaLimits>,
}

/// Required state of an IAM user or a role of the default account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PrincipalSpec {
    /// Name, by the rules of IAM.
    pub name: String,
    /// Text of at most 256 bytes that the inventory returns, such as a namespace. It also selects the owner whose
    /// rates and suspension apply: see [`cairn_identity::Entity::owner`].
    pub label: String,
    /// All grants. Of several for one place, the highest level counts.
    pub grants: Vec<BucketGrant>,
    /// Means of authentication, which decides between a user and a role.
    pub login: Login,
}

/// Grant that is given only if the bucket has the expected owner.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BucketGrant {
    /// Name of the bucket.
    pub bucket: String,
    /// Folder; empty for the whole bucket. The inventory has it in the form of `BucketFolder::new`, with a final slash.
    pub folder: String,
    /// Level of the grant.
    pub level: Level,
    /// Canonical id of the bucket's owner, or `root`.
    pub owner: String,
}

/// Means by which a principal authenticates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Login {
    /// The principal is a user. All its keys that are not named here are deleted.
    Keys {
        /// Id of a key that is created if it is missing. The outcome has its secret.
        current: Option<String>,
        /// Ids of further keys that stay if they exist.
        kept: Vec<String>,
    },
    /// The principal is a role, which the holder of such a token may assume.
    Token(TokenTrust),
}

/// Claims that an OIDC token must have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenTrust {
    /// URL of the issuer without its scheme and a final slash.
    pub provider: String,
    /// Value of `sub`, such as `system:serviceaccount:web:app`.
    pub subject: String,
    /// Value of `aud`, such as `sts.amazonaws.com`.
    pub audience: String,
}

/// Result of a [`ChangeRequest`]. Invalid values and failures are errors of the request instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The required state holds.
    Applied(Applied),
    /// Nothing was changed, because the owner, the user or the role is not this manager's.
    NameInUse {
        /// Manager that has the name; `None` if no manager has it.
        manager: Option<String>,
    },
    /// Nothing was changed, because the bucket belongs to another owner.
    BucketTaken,
}

/// Details of a change that holds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// Whether anything was changed.
    pub changed: bool,
    /// ARN of the principal; `None` for other changes.
    pub arn: Option<String>,
    /// Secret of the user's current key.
    pub secret_key: Option<SecretText>,
    /// Buckets whose grants were left out, because they do not exist or have another owner.
    pub missing_buckets: Vec<String>,
}

/// Secret of an access key. `Debug` does not print it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretText(pub String);

/// All that one manager holds. It is never partial.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// Owners, sorted by id.
    pub owners: Vec<Owner>,
    /// Ids of the owners that the administrator has suspended.
    #[serde(default)]
    pub suspended_owners: Vec<String>,
    /// Buckets of these owners, sorted by name.
    pub buckets: Vec<HeldBucket>,
    /// Users and roles.
    pub principals: Vec<HeldPrincipal>,
}

/// Bucket of one of a manager's owners.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldBucket {
    /// Name, unique in the cluster.
    pub name: String,
    /// Canonical id of the owner.
    pub owner: String,
    /// Number that a later bucket of the same name does not have.
    pub id: u64,
    /// Number that increases with each change of the bucket's settings.
    pub settings_epoch: u64,
    /// Whether the bucket has a policy that does not only deny, such as the one for public reading.
    pub has_policy: bool,
    /// Whether the bucket has a lifecycle rule that a declaration has made.
    #[serde(default)]
    pub has_expiry: bool,
}

/// User or role of a manager.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldPrincipal {
    /// Name, unique among the users or among the roles.
    pub name: String,
    /// ARN by which a client assumes a role.
    pub arn: String,
    /// Label of the last [`PrincipalSpec`].
    pub label: String,
    /// Grants for buckets that exist, sorted.
    pub grants: Vec<BucketGrant>,
    /// Access keys of a user, oldest first.
    pub keys: Vec<HeldKey>,
    /// Tokens that a role accepts; `None` for a user, and for a trust policy that was edited by hand.
    pub trust: Option<TokenTrust>,
    /// Whether somebody has added policies, groups or grants that outlast their bucket. The next
    /// [`Change::Principal`] removes them.
    pub is_edited: bool,
}

/// Access key of a manager's user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldKey {
    /// Access key id.
    pub id: String,
    /// Creation time. A key that is created again has another time, and another secret.
    pub created_ms: u64,
}

impl TokenTrust {
    /// Creates the trust in tokens of the issuer with this URL.
    pub fn new(issuer: &str, subject: &str, audience: &str) -> Self {
        let provider = issuer.split_once("://").map_or(issuer, |(_, rest)| rest);
        Self {
            provider: provider.trim_end_matches('/').to_owned(),
            subject: subject.to_owned(),
            audience: audience.to_owned(),
        }
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

impl Outcome {
    /// Creates `Applied` without details.
    pub(super) fn applied(changed: bool) -> Self {
        Self::Applied(Applied {
            changed,
            ..Applied::default()
        })
    }

    /// Creates `NameInUse`.
    pub(super) fn in_use_by(manager: Option<&str>) -> Self {
        Self::NameInUse {
            manager: manager.map(str::to_owned),
        }
    }
}
