//! Decisions about reading in the former or in the present location of some files.

use cairn_admin_api::ChangeError;
use cairn_policy::acl::{Acl, Permission};
use cairn_policy::authorization::{BucketFacts, ObjectFacts, Request};
use cairn_policy::policy::{Bound, Policy};
use cairn_policy::{Action, CanonicalId, Identity};
use cairn_types::encryption::KmsParameters;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::settings::ObjectSettings;

use super::FileLocation;
use crate::grants::probe::{Probe, UsualConditions};
use crate::grants::{Holder, RuleSource, Rules, held};

/// Location with its exact rules, and with one bound of them.
pub(super) struct Side {
    bucket: BucketName,
    path: String,
    bound: Bound,
    rules: BoundedRules,
    conditions: UsualConditions,
    /// Whether files may have owners and ACLs of their own.
    pub(super) has_object_acls: bool,
}

/// File on one side.
pub(super) struct File<'a> {
    key: &'a ObjectKey,
    owner: CanonicalId,
    acl: Acl,
    bounded_acl: Acl,
    tags: Vec<(String, String)>,
    /// KMS key that a reader needs too.
    kms: Option<&'a KmsParameters>,
}

/// User or role on one side.
pub(super) struct Reader {
    exact: Identity,
    bounded: Identity,
    /// Whether a grant covers only a part of the location.
    has_inner_grant: bool,
}

/// Rules of a bucket, with a bound in place of its policy.
struct BoundedRules {
    exact: Box<dyn Rules>,
    policy: Option<Policy>,
}

/// Rules of a bucket, with the attributes of one file.
struct FileRules<'a> {
    bucket: &'a dyn Rules,
    object: ObjectFacts<'a>,
}

impl Side {
    pub(super) async fn new(
        source: &dyn RuleSource,
        location: FileLocation<'_>,
        bound: Bound,
    ) -> Result<Self, ChangeError> {
        let exact = source.rules(location.bucket, None).await?;
        let policy = exact.bucket().policy.map(|policy| policy.bounded(bound));
        Ok(Self {
            bucket: location.bucket.bucket.name.clone(),
            path: location.path.to_owned(),
            bound,
            rules: BoundedRules { exact, policy },
            conditions: UsualConditions::new(source)?,
            has_object_acls: location.has_object_acls,
        })
    }

    pub(super) fn reader(&self, holder: Holder<'_>, identity: &Identity) -> Reader {
        let grants = held::entries(holder.permissions());
        Reader {
            exact: identity.clone(),
            bounded: identity.bounded(self.bound),
            has_inner_grant: grants.iter().any(|grant| {
                grant.bucket == self.bucket.as_str()
                    && grant.folder != self.path
                    && grant.folder.starts_with(&self.path)
            }),
        }
    }

    /// Whether both sides have the same keys under the same rules. The ids of the buckets may differ, because a grant
    /// for a later bucket changes its holder.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let own = self.rules.exact.bucket();
        let others = other.rules.exact.bucket();
        (&self.bucket, &self.path) == (&other.bucket, &other.path)
            && self.has_object_acls == other.has_object_acls
            && (own.owner, own.tenant, own.tags) == (others.owner, others.tenant, others.tags)
            && (own.policy, own.acl) == (others.policy, others.acl)
            && (own.ownership, own.public_access) == (others.ownership, others.public_access)
    }

    /// Returns a file with the owner and the ACL that count for it, also if its settings name none.
    pub(super) fn file<'a>(&self, key: &'a ObjectKey, settings: &ObjectSettings) -> File<'a> {
        let bucket_owner = self.rules.exact.bucket().owner;
        let owner = settings.owning_account().unwrap_or(bucket_owner);
        let acl = settings.acl.clone().unwrap_or_else(|| Acl::private(owner));
        let tags = settings.tags.iter();
        File {
            key,
            owner: owner.clone(),
            bounded_acl: bounded_acl(&acl, self.bound),
            acl,
            tags: tags
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            kms: None,
        }
    }

    /// Returns the key that a file of the `former` side has here.
    pub(super) fn counterpart(&self, former: &Self, key: &ObjectKey) -> Option<ObjectKey> {
        let rest = key.as_str().strip_prefix(&former.path)?;
        ObjectKey::parse(&format!("{}{rest}", self.path)).ok()
    }

    /// Whether the exact rules allow an ordinary request to read a file.
    pub(super) fn allows(&self, reader: Option<&Reader>, file: &File<'_>) -> bool {
        let identity = reader.map(|reader| &reader.exact);
        let rules = file.rules(&*self.rules.exact, &file.acl);
        self.probe(&rules, identity).may_read(file.key, file.kms)
    }

    /// Whether the bound allows reading a file.
    pub(super) fn bound_allows(&self, reader: Option<&Reader>, file: &File<'_>) -> bool {
        let identity = reader.map(|reader| &reader.bounded);
        let rules = file.rules(&self.rules, &file.bounded_acl);
        self.probe(&rules, identity).may_read(file.key, file.kms)
    }

    /// Returns the decision of the bound for all files without an owner, an ACL or a KMS key of their own; `None` if a
    /// policy or a grant distinguishes between keys.
    pub(super) fn bound_for_all(&self, reader: Option<&Reader>) -> Option<bool> {
        let probe = self.probe(&self.rules, reader.map(|reader| &reader.bounded));
        let keys = probe.keys();
        let is_uniform = keys.len() == 1 && !reader.is_some_and(|reader| reader.has_inner_grant);
        let key = keys.first().filter(|_| is_uniform)?;
        Some(probe.may_read(key, None))
    }

    fn probe<'a>(&'a self, rules: &'a dyn Rules, identity: Option<&'a Identity>) -> Probe<'a> {
        Probe {
            bucket: &self.bucket,
            path: &self.path,
            rules,
            conditions: &self.conditions,
            identity,
            with_own: true,
        }
    }
}

impl<'a> File<'a> {
    /// Returns the same file, sealed with this KMS key, if any.
    pub(super) fn sealed_with(mut self, kms: Option<&'a KmsParameters>) -> Self {
        self.kms = kms;
        self
    }

    fn rules<'r>(&'r self, bucket: &'r dyn Rules, acl: &'r Acl) -> FileRules<'r> {
        let object = ObjectFacts {
            owner: &self.owner,
            acl,
            tags: &self.tags,
        };
        FileRules { bucket, object }
    }
}

/// Returns one bound of an ACL. A grantee who may change the ACL might add the right to read.
fn bounded_acl(acl: &Acl, bound: Bound) -> Acl {
    let mut grants = acl.grants().to_vec();
    for grant in &mut grants {
        if bound == Bound::Upper && grant.permission == Permission::WriteAcp {
            grant.permission = Permission::FullControl;
        }
    }
    Acl::new(grants).expect("as many grants as in a valid ACL")
}

impl Rules for FileRules<'_> {
    fn bucket(&self) -> BucketFacts<'_> {
        self.bucket.bucket()
    }

    fn object(&self, _: Action) -> Option<ObjectFacts<'_>> {
        Some(self.object)
    }

    fn key_obstacle(&self, request: &Request<'_>) -> Option<String> {
        self.bucket.key_obstacle(request)
    }

    fn may_decrypt(&self, request: &Request<'_>, kms: &KmsParameters) -> bool {
        self.bucket.may_decrypt(request, kms)
    }
}

impl Rules for BoundedRules {
    fn bucket(&self) -> BucketFacts<'_> {
        let mut facts = self.exact.bucket();
        // The restriction applies only to a public policy, and a bound may be public although the policy is not.
        facts.public_access.restrict_public_buckets &= facts.policy.is_some_and(Policy::is_public);
        facts.policy = self.policy.as_ref();
        facts
    }

    fn object(&self, action: Action) -> Option<ObjectFacts<'_>> {
        self.exact.object(action)
    }

    fn key_obstacle(&self, request: &Request<'_>) -> Option<String> {
        self.exact.key_obstacle(request)
    }

    fn may_decrypt(&self, request: &Request<'_>, kms: &KmsParameters) -> bool {
        self.exact.may_decrypt(request, kms)
    }
}
