//! Inputs and results of the list of grants. The results are also the format of `--json`.

use std::collections::BTreeMap;
use std::fmt;

use cairn_identity::{DEFAULT_ACCOUNT, Directory};
use cairn_types::id::BucketId;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::root::BucketEntry;
use serde::{Deserialize, Serialize};

use super::{Field, GrantError, Level};

/// Description of a grant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GrantSpec {
    /// Name of a user of the default account, or ARN of a user or role.
    pub user: String,
    /// Name of the bucket.
    pub bucket: String,
    /// Folder; empty for the whole bucket.
    #[serde(default)]
    pub folder: String,
    /// Level of the grant.
    pub level: Level,
}

impl GrantSpec {
    /// Returns the bucket and the folder.
    ///
    /// # Errors
    /// See [`BucketFolder::new`].
    pub fn location(&self) -> Result<BucketFolder, GrantError> {
        BucketFolder::new(&self.bucket, &self.folder)
    }
}

/// Bucket, or a folder in a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketFolder {
    /// Bucket, which need not exist.
    pub bucket: BucketName,
    /// Folder with its final slash; empty for the whole bucket.
    pub folder: String,
}

/// Selection among the grants of one person.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scope {
    /// All grants.
    All,
    /// Grants for this location, and for the folders within it.
    Within(BucketFolder),
    /// Grants for this location only.
    Exactly(BucketFolder),
}

/// Treatment of a user who gets a grant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Creation {
    /// The user must exist.
    Never,
    /// The user must not exist, and is created with a key.
    Always,
    /// A missing user is created with a key. With the operator as the caller, this is `cairn admin grant`: it also
    /// gives a key to a user who has none, and its grant covers the owner's later buckets of the same name.
    IfMissing,
}

/// Kind of access to objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Right {
    /// Seeing their names.
    List,
    /// Downloading them, or their versions.
    Read,
    /// Creating and overwriting them.
    Write,
    /// Deleting them, and perhaps their versions.
    Delete,
    /// Deleting their versions by id, without the right to a plain deletion.
    #[serde(rename = "delete-versions")]
    DeleteVersions,
}

/// Sender of requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Person {
    /// Kind of the sender.
    pub kind: PersonKind,
    /// Name of a user or role, or number of an account.
    pub name: String,
    /// ARN; empty for everybody.
    pub arn: String,
    /// Number of the account; empty for everybody.
    pub account: String,
    /// Whether the person's requests are rejected at present, whatever the rules allow.
    pub is_suspended: bool,
}

/// User, role, root, or everybody.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PersonKind {
    /// IAM user or standalone user.
    User,
    /// Sessions of a role.
    Role,
    /// Root of an account other than the default one.
    AccountRoot,
    /// The cluster's root user.
    Root,
    /// Anybody, without a key.
    Everybody,
}

/// Row of the list of grants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// User or role that has the grant.
    pub who: Person,
    /// Name of the bucket.
    pub bucket: String,
    /// Folder; empty for the whole bucket. Only an earlier release has stored some without a final slash.
    pub folder: String,
    /// Level that was given.
    pub level: Level,
    /// Rights of that level that the person really has, at least under some conditions.
    pub can: Vec<Right>,
    /// Rule or state that cancels the grant, or a part of it.
    pub obstacle: Option<String>,
}

/// Access that no grant gives.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherAccess {
    /// Sender who has the access.
    pub who: Person,
    /// Name of the bucket.
    pub bucket: String,
    /// Keys, or patterns such as `*` and `reports/*`. A `Deny` may except parts of a pattern.
    pub paths: Vec<String>,
    /// Rights at these paths.
    pub can: Vec<Right>,
    /// Whether only some requests are allowed, such as those from certain addresses.
    pub is_conditional: bool,
    /// Reason why a KMS key refuses ordinary requests, which makes the access conditional.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// Rule that gives the access.
    pub source: AccessSource,
    /// Shell command that ends the access, if there is one.
    pub removal: Option<String>,
    /// Whether that command also removes a `Deny`, and so can give the person other access.
    pub removal_lifts_denial: bool,
}

/// Rule that gives access.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum AccessSource {
    /// The root user may use all buckets.
    Root,
    /// The person owns the bucket or the object.
    Owner,
    /// Inline policy of the person, or of a group.
    InlinePolicy {
        /// Name of the policy.
        name: String,
        /// Name of the group that has the policy.
        group: Option<String>,
    },
    /// Managed policy that is attached to the person, or to a group.
    ManagedPolicy {
        /// ARN of the policy.
        arn: String,
        /// Name of the group that has the policy.
        group: Option<String>,
    },
    /// Statement of the bucket policy.
    BucketPolicy {
        /// Position in the policy, from 0.
        statement: usize,
        /// `Sid` of the statement, if it has one.
        sid: Option<String>,
    },
    /// ACL of the bucket or, for reading, of the object.
    Acl,
}

/// All that lets people in.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// Rows of the list of grants.
    pub grants: Vec<Grant>,
    /// Access by policies, ACLs and ownership.
    pub others: Vec<OtherAccess>,
    /// Whether there is further access, which the caller may not see.
    pub has_hidden: bool,
    /// Whether rows may be missing, because of a limit or of unavailable metadata.
    pub is_incomplete: bool,
    /// Whether ACLs, which are read only for a single key, can open objects in this bucket or folder.
    pub has_object_acls: bool,
}

/// Access key that was created together with a grant.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewKey {
    /// Access key id.
    pub access_key: String,
    /// Secret, which cannot be read again later.
    pub secret_key: String,
}

/// Result of giving a grant.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Granted {
    /// New row of the list.
    pub grant: Grant,
    /// Whether the user was created together with the grant.
    pub is_new_user: bool,
    /// Level of the grant that the new one has replaced.
    pub previous: Option<Level>,
    /// Key of a user who had none.
    pub key: Option<NewKey>,
    /// All that lets the person into this location now.
    pub access: Access,
    /// Levels of the grants that are stored with the person, by `BUCKET/FOLDER`. Only the operator gets them.
    pub held: BTreeMap<String, Level>,
    /// URL at which clients reach S3. Only the operator gets it, and only from a gateway.
    pub endpoint: Option<String>,
}

/// Result of revoking grants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revoked {
    /// User or role that had the grants.
    pub who: Person,
    /// Grants that have ended; empty if there was none.
    pub removed: Vec<Grant>,
    /// Places of those that provisioning has given through this process, and may give again.
    pub provisioned: Vec<String>,
    /// Manager of the person, which gives its grants again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manager: Option<String>,
    /// All that still lets the person into the locations concerned.
    pub remaining: Access,
    /// See [`Granted::held`].
    pub held: BTreeMap<String, Level>,
}

/// Grant of a known person, in any stored form.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) bucket: String,
    pub(super) folder: String,
    pub(super) level: Level,
    /// `None` in a policy, which names its bucket only.
    pub(super) bucket_id: Option<BucketId>,
    /// See `StoredGrant::owner`.
    pub(super) owner: Option<String>,
}

impl BucketFolder {
    /// Checks the names, and adds the slash that keeps the folder `al` from covering `alice`.
    ///
    /// # Errors
    /// `Invalid` for a name that S3 does not allow.
    pub fn new(bucket: &str, folder: &str) -> Result<Self, GrantError> {
        let bucket = BucketName::parse(bucket).map_err(|error| {
            GrantError::invalid(
                Field::Bucket,
                format!("{bucket:?} is not the name of a bucket: {error}"),
            )
        })?;
        let folder = with_slash(folder);
        if !folder.is_empty() {
            ObjectKey::parse(&folder).map_err(|error| {
                GrantError::invalid(
                    Field::Folder,
                    format!("no object can be in this folder: {error}"),
                )
            })?;
        }
        Ok(Self { bucket, folder })
    }
}

impl Scope {
    pub(super) const fn location(&self) -> Option<&BucketFolder> {
        match self {
            Self::All => None,
            Self::Within(location) | Self::Exactly(location) => Some(location),
        }
    }

    pub(super) fn includes(&self, entry: &Entry) -> bool {
        let folder = with_slash(&entry.folder);
        let has_folder = match self {
            Self::All => true,
            Self::Within(location) => folder.starts_with(&location.folder),
            Self::Exactly(location) => folder == location.folder,
        };
        has_folder
            && self
                .location()
                .is_none_or(|location| location.bucket.as_str() == entry.bucket)
    }
}

impl Entry {
    pub(super) fn by_name(bucket: &str, folder: &str, level: Level) -> Self {
        Self {
            bucket: bucket.to_owned(),
            folder: folder.to_owned(),
            level,
            bucket_id: None,
            owner: None,
        }
    }

    /// Whether the grant is for this bucket, and not only for another one of the same name.
    pub(super) fn covers(&self, bucket: &BucketEntry, directory: &Directory) -> bool {
        self.bucket == bucket.name.as_str()
            && match &self.owner {
                Some(owner) => directory.owner_id(&bucket.owner) == Some(owner.as_str()),
                None => self.bucket_id.is_none_or(|id| id == bucket.bucket),
            }
    }

    /// Whether the grant can cover a bucket that is created later.
    pub(super) fn outlasts_bucket(&self, directory: &Directory) -> bool {
        let owner = self.owner.as_deref();
        self.bucket_id.is_none() || owner.is_some_and(|owner| directory.has_owner(owner))
    }

    /// Returns the row, with the rights that the grant gives if nothing is in its way.
    pub(super) fn row(&self, who: &Person) -> Grant {
        let can = match self.level {
            Level::Read => vec![Right::List, Right::Read],
            Level::Write => vec![Right::List, Right::Read, Right::Write, Right::Delete],
        };
        Grant {
            who: who.clone(),
            bucket: self.bucket.clone(),
            folder: self.folder.clone(),
            level: self.level,
            can,
            obstacle: None,
        }
    }

    /// Sorts grants, and keeps the highest for each location.
    pub(super) fn merge(mut entries: Vec<Self>) -> Vec<Self> {
        entries
            .sort_by(|a, b| (&a.bucket, &a.folder, b.level).cmp(&(&b.bucket, &b.folder, a.level)));
        entries.dedup_by(|a, b| a.bucket == b.bucket && a.folder == b.folder);
        entries
    }
}

impl Person {
    /// Returns the shortest text by which the operator can name a user or a role. It never looks like an option.
    pub fn reference(&self) -> &str {
        let has_plain_name = self.kind == PersonKind::User
            && self.account == DEFAULT_ACCOUNT
            && !self.name.starts_with('-');
        if has_plain_name {
            &self.name
        } else {
            &self.arn
        }
    }
}

impl Grant {
    /// Returns `BUCKET/FOLDER`. A `*` follows a folder that lacks its slash, since that covers longer names too.
    pub fn path(&self) -> String {
        let is_open = with_slash(&self.folder) != self.folder;
        format!(
            "{}/{}{}",
            self.bucket,
            self.folder,
            if is_open { "*" } else { "" }
        )
    }
}

impl fmt::Display for BucketFolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.bucket, self.folder)
    }
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::List => "list",
            Self::Read => "read",
            Self::Write => "write",
            Self::Delete => "delete",
            Self::DeleteVersions => "delete-versions",
        })
    }
}

impl fmt::Display for Person {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, account, .. } = self;
        match self.kind {
            PersonKind::Everybody => return f.write_str("everybody"),
            PersonKind::Root => return f.write_str("root"),
            PersonKind::AccountRoot => f.write_str("root")?,
            PersonKind::Role => write!(f, "role {name}")?,
            PersonKind::User if matches!(name.as_str(), "root" | "everybody") => {
                write!(f, "user {name}")?;
            }
            PersonKind::User => f.write_str(name)?,
        }
        if account != DEFAULT_ACCOUNT {
            write!(f, " of account {account}")?;
        }
        Ok(())
    }
}

fn with_slash(folder: &str) -> String {
    if folder.is_empty() || folder.ends_with('/') {
        folder.to_owned()
    } else {
        format!("{folder}/")
    }
}
