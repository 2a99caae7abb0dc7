//! Handling of the ACLs in requests: resolves their grantees to accounts, and rejects ACLs that the bucket
//! does not allow.

use std::sync::Once;

use cairn_identity::{Directory, User};
use cairn_policy::acl::{Acl, CannedAcl, Grant};
use cairn_policy::ownership::AclRefusal;
use cairn_s3::code::Code;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::error::S3Error;
use cairn_s3::input::{
    AclInput, GrantSource, ObjectSettingsInput, check_retention_is_in_future, resolve_grants,
};
use cairn_s3::replication::ReplicaHeaders;
use cairn_s3::xml::access_control::NamedGrant;
use cairn_types::account::CanonicalId;
use cairn_types::lock::ObjectLock;
use cairn_types::replication::ReplicationState;
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;
use http::HeaderName;

use crate::Gateway;
use crate::api_error::ApiError;
use crate::identities::search_directory;
use crate::rules::BucketRules;

/// ACL in a request, with all grantees resolved to accounts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RequestedAcl {
    /// The request has no ACL.
    Absent,
    /// Predefined ACL, named in `x-amz-acl`.
    Canned(CannedAcl),
    /// Predefined ACL in drop-in mode. As in MinIO, a bucket without ACLs accepts it, and it grants nothing there.
    Optional(CannedAcl),
    /// List of grants, from headers or a document.
    Explicit {
        /// Owner of the bucket or object, as stated in the ACL document; `None` if the grants come from
        /// headers.
        owner: Option<String>,
        acl: Acl,
    },
}

/// ACL, tags and lock that a request specifies for a new object, with all grantees resolved to accounts.
#[derive(Debug, Clone)]
pub(crate) struct RequestedSettings {
    pub(crate) acl: RequestedAcl,
    pub(crate) tags: Tags,
    /// Retention and legal hold.
    pub(crate) lock: ObjectLock,
    /// Identity of a replica; `None` for other objects.
    pub(crate) replication: Option<Box<ReplicationState>>,
}

impl RequestedSettings {
    /// Checks that the retention ends in the future, and resolves the ACL's grantees to accounts.
    ///
    /// # Errors
    /// `InvalidArgument` if the retention ends before `now`; errors of `RequestedAcl::resolve`.
    pub(crate) async fn resolve(
        gateway: &Gateway,
        input: ObjectSettingsInput,
        replica: Option<ReplicaHeaders>,
        now: Timestamp,
    ) -> Result<Self, ApiError> {
        // The retention of a replica may have ended before it arrives.
        if let (Some(retention), None) = (input.lock.retention, &replica) {
            check_retention_is_in_future(retention, now)?;
        }
        Ok(Self {
            acl: RequestedAcl::resolve(gateway, input.acl).await?,
            tags: input.tags,
            lock: input.lock,
            replication: replica.map(|sent| {
                Box::new(ReplicationState::of_replica(
                    sent.replica,
                    sent.settings_changed,
                ))
            }),
        })
    }
}

impl RequestedAcl {
    /// Resolves the grantees in a request's ACL to accounts.
    ///
    /// # Errors
    /// `InvalidArgument` or `UnresolvableGrantByEmailAddress` if an account is unknown. Also fails if the
    /// metadata is unavailable.
    pub(crate) async fn resolve(gateway: &Gateway, input: AclInput) -> Result<Self, ApiError> {
        Ok(match input {
            AclInput::Unspecified => Self::Absent,
            AclInput::Canned(canned) if gateway.config.compatibility.tolerates_canned_acls() => {
                Self::Optional(canned)
            }
            AclInput::Canned(canned) => Self::Canned(canned),
            AclInput::Grants(grants) => Self::Explicit {
                owner: None,
                acl: resolve_acl(gateway, &grants, GrantSource::Headers).await?,
            },
            AclInput::Document(document) => Self::Explicit {
                acl: resolve_acl(gateway, &document.grants, GrantSource::Document).await?,
                owner: Some(document.owner),
            },
        })
    }

    /// Returns the ACL to store for a bucket that belongs to `owner`; `None` if the request has no ACL.
    ///
    /// # Errors
    /// `AccessDenied` if the ACL document names a different owner.
    pub(crate) fn for_bucket(&self, owner: &CanonicalId) -> Result<Option<Acl>, S3Error> {
        match self {
            Self::Absent => Ok(None),
            Self::Canned(canned) | Self::Optional(canned) => Ok(Some(canned.for_bucket(owner))),
            Self::Explicit {
                owner: claimed_owner,
                acl,
            } => with_owner(claimed_owner.as_deref(), owner, acl).map(Some),
        }
    }

    /// Returns the ACL to store for an object that belongs to `owner`; `None` if the request has no ACL.
    ///
    /// # Errors
    /// `InvalidArgument` if the canned ACL is for buckets only. `AccessDenied` if the ACL document names a
    /// different owner.
    pub(crate) fn for_object(
        &self,
        owner: &CanonicalId,
        bucket_owner: &CanonicalId,
    ) -> Result<Option<Acl>, S3Error> {
        match self {
            Self::Absent => Ok(None),
            Self::Canned(canned) | Self::Optional(canned) => {
                let acl = canned.for_object(owner, bucket_owner);
                acl.map(Some).ok_or_else(|| {
                    let message = Code::InvalidArgument.message();
                    S3Error::invalid_argument("x-amz-acl", canned.as_str(), message)
                })
            }
            Self::Explicit {
                owner: claimed_owner,
                acl,
            } => with_owner(claimed_owner.as_deref(), owner, acl).map(Some),
        }
    }

    /// Returns the ACL that counts for a new bucket or object. Warns once per process about a dropped grant.
    pub(crate) fn effective(&self, has_acls: bool) -> &Self {
        static WARNING: Once = Once::new();
        let (Self::Optional(canned), false) = (self, has_acls) else {
            return self;
        };
        if !matches!(
            canned,
            CannedAcl::Private | CannedAcl::BucketOwnerFullControl
        ) {
            let acl = canned.as_str();
            WARNING.call_once(|| {
                tracing::warn!(acl, "ignored an ACL, as MinIO does: use a bucket policy");
            });
        }
        &Self::Absent
    }

    /// Returns the canned ACL, if the request names one.
    pub(crate) fn canned(&self) -> Option<CannedAcl> {
        match self {
            Self::Canned(canned) | Self::Optional(canned) => Some(*canned),
            Self::Absent | Self::Explicit { .. } => None,
        }
    }

    /// Returns the explicit grants; empty for a canned ACL.
    pub(crate) fn grants(&self) -> &[Grant] {
        match self {
            Self::Explicit { acl, .. } => acl.grants(),
            Self::Absent | Self::Canned(_) | Self::Optional(_) => &[],
        }
    }
}

impl BucketRules {
    /// Returns the owner and the ACL to store with a new object. `writer` is `None` for an anonymous caller.
    /// The returned owner is `None` if the bucket owner owns the object. The returned ACL is `None` if it
    /// would grant access only to the owner.
    ///
    /// # Errors
    /// `AccessControlListNotSupported` if ACLs are disabled, `InvalidArgument` if the canned ACL is for
    /// buckets only, `AccessDenied` if the ACL is public and the bucket blocks public ACLs.
    pub(crate) fn new_object_owner_and_acl(
        &self,
        writer: Option<&CanonicalId>,
        requested: &RequestedAcl,
    ) -> Result<(Option<CanonicalId>, Option<Acl>), ApiError> {
        let requested = requested.effective(self.ownership.has_acls());
        let canned = match requested.canned() {
            // If the bucket owner is the writer, `private` grants the same as `bucket-owner-full-control`.
            Some(CannedAcl::Private) if writer == Some(&self.owner) => {
                Some(CannedAcl::BucketOwnerFullControl)
            }
            canned => canned,
        };
        let grants = requested.grants();
        let checked = self
            .ownership
            .check_acl_of_new_object(canned, grants, &self.owner);
        checked.map_err(acl_error)?;
        let owner = self.ownership.owner_of_new(writer, &self.owner, canned);
        let acl = requested.for_object(owner, &self.owner)?;
        if let Some(acl) = &acl {
            self.check_public_acl(acl)?;
        }
        let has_acls = self.ownership.has_acls();
        Ok((
            Some(owner.clone()).filter(|owner| *owner != self.owner),
            acl.filter(|acl| has_acls && *acl != Acl::private(owner)),
        ))
    }

    /// If ACLs are disabled in the bucket, rejects all ACLs except full control for the bucket owner.
    ///
    /// # Errors
    /// `AccessControlListNotSupported`.
    pub(crate) fn check_acl_change(
        &self,
        requested: &RequestedAcl,
        compatibility: Compatibility,
    ) -> Result<(), ApiError> {
        if compatibility.accepts_private_acl() && requested.canned() == Some(CannedAcl::Private) {
            return Ok(());
        }
        let canned = requested.canned();
        let grants = requested.grants();
        let checked = self.ownership.check_put_acl(canned, grants, &self.owner);
        checked.map_err(acl_error)
    }

    /// Rejects a public ACL if the bucket blocks public ACLs.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(crate) fn check_public_acl(&self, acl: &Acl) -> Result<(), ApiError> {
        let checked = self.public_access.check_acl(acl);
        checked.map_err(|_| Code::AccessDenied.into())
    }
}

/// Whether a header specifies an ACL or a grant.
pub(crate) fn is_acl_header(name: &HeaderName) -> bool {
    name == "x-amz-acl" || name.as_str().starts_with("x-amz-grant-")
}

/// Returns the error for an ACL that contradicts the bucket's object ownership.
pub(crate) fn acl_error(refusal: AclRefusal) -> ApiError {
    let code = match refusal {
        AclRefusal::NotSupported => Code::AccessControlListNotSupported,
        AclRefusal::WithOwnership => Code::InvalidBucketAclWithObjectOwnership,
    };
    code.into()
}

/// Returns `acl` unless the ACL document claims an owner other than the actual `owner`, which S3 rejects.
fn with_owner(claimed: Option<&str>, owner: &CanonicalId, acl: &Acl) -> Result<Acl, S3Error> {
    match claimed {
        Some(claimed) if claimed != owner.as_str() => Err(Code::AccessDenied.into()),
        Some(_) | None => Ok(acl.clone()),
    }
}

/// Resolves grantees to accounts.
async fn resolve_acl(
    gateway: &Gateway,
    grants: &[NamedGrant],
    source: GrantSource,
) -> Result<Acl, ApiError> {
    let resolve = |directory: &Directory| resolve_acl_among(gateway, directory, grants, source);
    Ok(search_directory(&gateway.identities.service, resolve).await??)
}

/// Resolves the grantees. A grantee with an id must be the root user or be in `directory`.
fn resolve_acl_among(
    gateway: &Gateway,
    directory: &Directory,
    grants: &[NamedGrant],
    source: GrantSource,
) -> Result<Acl, S3Error> {
    let users = directory.accounts();
    let accepts_iam_users = gateway
        .config
        .compatibility
        .dialect()
        .accepts_grants_to_iam_users();
    let exists = |id: &CanonicalId| {
        id == gateway.identities.root_id()
            || users.account(id).is_some()
            || (accepts_iam_users && directory.get::<User>(id.as_str()).is_some())
    };
    let of_email = |text: &str| {
        let lowercase = text.to_ascii_lowercase();
        let mut accounts = users.entries().iter().map(|entry| &entry.account);
        let found = accounts.find(|account| {
            let email = account.email.as_ref();
            email.is_some_and(|email| email.to_lowercase() == lowercase)
        });
        found.map(|account| account.id.clone())
    };
    resolve_grants(grants, source, exists, of_email)
}

#[cfg(test)]
mod tests {
    use cairn_policy::acl::{Group, Permission};
    use cairn_policy::ownership::Ownership;
    use cairn_types::id::{BucketId, Epoch};
    use cairn_types::name::BucketName;
    use cairn_types::namespace::root::{BucketEntry, BucketState};
    use cairn_types::settings::{BucketSettings, InitialSettings};

    use super::*;

    fn id(text: &str) -> CanonicalId {
        CanonicalId::parse(text).unwrap()
    }

    fn rules(ownership: Ownership) -> BucketRules {
        let bucket = BucketEntry {
            bucket: BucketId::new(1),
            name: BucketName::parse("bucket").unwrap(),
            owner: "owner".to_owned(),
            created: cairn_types::time::Timestamp::default(),
            state: BucketState::Active,
            epoch: Epoch::new(2),
            initial: InitialSettings::default(),
            ranges: Vec::new(),
        };
        let settings = BucketSettings::from(InitialSettings::default());
        BucketRules::parse(
            &bucket,
            cairn_policy::AccountNumber::default(),
            settings,
            ownership,
        )
        .unwrap()
    }

    fn code<T>(result: Result<T, ApiError>) -> Code {
        result.err().map(|error| error.code()).unwrap()
    }

    #[test]
    fn default_owner_and_acl_are_not_stored() {
        let owner = id("owner");
        for ownership in Ownership::ALL {
            let rules = rules(ownership);
            let plain = rules.new_object_owner_and_acl(Some(&owner), &RequestedAcl::Absent);
            assert_eq!(plain.unwrap(), (None, None));
            let anonymous = rules.new_object_owner_and_acl(None, &RequestedAcl::Absent);
            assert_eq!(anonymous.unwrap(), (None, None));
            let given = RequestedAcl::Canned(CannedAcl::BucketOwnerFullControl);
            let given = rules.new_object_owner_and_acl(Some(&owner), &given);
            assert_eq!(given.unwrap(), (None, None));
        }
    }

    #[test]
    fn object_belongs_to_writer_if_ownership_allows() {
        let writer = id("writer");
        let public = RequestedAcl::Canned(CannedAcl::PublicRead);
        let enforced = rules(Ownership::BucketOwnerEnforced);
        let refused = enforced.new_object_owner_and_acl(Some(&writer), &public);
        assert_eq!(code(refused), Code::AccessControlListNotSupported);
        let (owner, acl) = rules(Ownership::ObjectWriter)
            .new_object_owner_and_acl(Some(&writer), &public)
            .unwrap();
        assert_eq!(owner, Some(writer.clone()));
        let grants = vec![
            Grant::full_control(&writer),
            Grant::to_group(Group::AllUsers, Permission::Read),
        ];
        assert_eq!(acl.unwrap().grants(), grants);
        let mut closed = rules(Ownership::ObjectWriter);
        closed.public_access.block_public_acls = true;
        let refused = closed.new_object_owner_and_acl(Some(&writer), &public);
        assert_eq!(code(refused), Code::AccessDenied);
        let logs = RequestedAcl::Canned(CannedAcl::LogDeliveryWrite);
        let refused = rules(Ownership::ObjectWriter).new_object_owner_and_acl(Some(&writer), &logs);
        assert_eq!(code(refused), Code::InvalidArgument);
    }

    #[test]
    fn acl_document_with_other_owner_is_rejected() {
        let acl = Acl::private(&id("a"));
        let requested = |owner: Option<&str>| RequestedAcl::Explicit {
            owner: owner.map(str::to_owned),
            acl: acl.clone(),
        };
        for claimed in [None, Some("owner")] {
            let accepted = requested(claimed).for_bucket(&id("owner"));
            assert_eq!(accepted.unwrap(), Some(acl.clone()));
        }
        let refused = requested(Some("a")).for_bucket(&id("owner")).unwrap_err();
        assert_eq!(refused.code(), Code::AccessDenied);
        let refused = requested(Some("a")).for_object(&id("owner"), &id("b"));
        assert_eq!(refused.unwrap_err().code(), Code::AccessDenied);
    }
}
