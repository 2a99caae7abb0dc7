//! Object ownership: the owner of a bucket's objects, and whether ACLs are in effect.
//!
//! Source: AWS, "Controlling ownership of objects and disabling ACLs for your bucket".

use crate::acl::{Acl, CannedAcl, Grant};
use crate::identity::CanonicalId;

/// Object ownership setting of a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Ownership {
    /// The bucket owner owns all objects, including those that other accounts wrote earlier. ACLs have no
    /// effect.
    BucketOwnerEnforced,
    /// The writer owns an object, unless the canned ACL `bucket-owner-full-control` gives it to the bucket
    /// owner.
    BucketOwnerPreferred,
    /// The writer owns an object.
    ObjectWriter,
}

/// Reason why an ACL is rejected under an ownership setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AclRefusal {
    /// ACLs are disabled for this bucket. The S3 error code is `AccessControlListNotSupported`.
    #[error("The bucket does not allow ACLs")]
    NotSupported,
    /// The setting would disable ACLs, but the bucket's ACL grants access to someone other than the owner.
    /// The S3 error code is `InvalidBucketAclWithObjectOwnership`.
    #[error("Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting")]
    WithOwnership,
}

impl Ownership {
    /// All settings.
    pub const ALL: [Self; 3] = [
        Self::BucketOwnerEnforced,
        Self::BucketOwnerPreferred,
        Self::ObjectWriter,
    ];

    /// Returns the name in documents and in the `x-amz-object-ownership` header.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::BucketOwnerEnforced => "BucketOwnerEnforced",
            Self::BucketOwnerPreferred => "BucketOwnerPreferred",
            Self::ObjectWriter => "ObjectWriter",
        }
    }

    /// Returns the setting with this name.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|ownership| ownership.as_str() == text)
    }

    /// Whether ACLs are in effect and can be set.
    pub const fn has_acls(self) -> bool {
        !matches!(self, Self::BucketOwnerEnforced)
    }

    /// Returns the owner of a new object. `writer` is `None` for an unsigned request.
    ///
    /// Objects from unsigned requests belong to the bucket owner. This differs from AWS, which assigns them to
    /// an anonymous account, with the result that even the bucket owner cannot read them.
    pub fn owner_of_new<'a>(
        self,
        writer: Option<&'a CanonicalId>,
        bucket_owner: &'a CanonicalId,
        canned: Option<CannedAcl>,
    ) -> &'a CanonicalId {
        let is_given_away = canned == Some(CannedAcl::BucketOwnerFullControl);
        match (self, writer) {
            (Self::ObjectWriter, Some(writer)) => writer,
            (Self::BucketOwnerPreferred, Some(writer)) if !is_given_away => writer,
            _ => bucket_owner,
        }
    }

    /// Returns the effective owner of an existing object. This is the bucket owner under
    /// `BucketOwnerEnforced`, and otherwise the owner stored with the object (`stored`).
    pub fn owner_of_stored<'a>(
        self,
        stored: &'a CanonicalId,
        bucket_owner: &'a CanonicalId,
    ) -> &'a CanonicalId {
        match self {
            Self::BucketOwnerEnforced => bucket_owner,
            Self::BucketOwnerPreferred | Self::ObjectWriter => stored,
        }
    }

    /// Checks the ACL of a new object. If ACLs are disabled, only full control for the bucket owner is
    /// accepted, as a canned ACL or as explicit grants.
    ///
    /// # Errors
    /// `NotSupported`.
    pub fn check_acl_of_new_object(
        self,
        canned: Option<CannedAcl>,
        grants: &[Grant],
        bucket_owner: &CanonicalId,
    ) -> Result<(), AclRefusal> {
        let is_accepted = matches!(canned, None | Some(CannedAcl::BucketOwnerFullControl));
        let full_control = Grant::full_control(bucket_owner);
        let has_no_effect = is_accepted && grants.iter().all(|grant| *grant == full_control);
        if self.has_acls() || has_no_effect {
            Ok(())
        } else {
            Err(AclRefusal::NotSupported)
        }
    }

    /// Checks the ACL of `PutBucketAcl` and `PutObjectAcl`. If ACLs are disabled, the only accepted ACL is
    /// full control for the bucket owner. That one is accepted because clients send it when they copy an
    /// object's ACL.
    ///
    /// # Errors
    /// `NotSupported`.
    ///
    /// Source: AWS, "Controlling ownership of objects and disabling ACLs for your bucket".
    pub fn check_put_acl(
        self,
        canned: Option<CannedAcl>,
        grants: &[Grant],
        bucket_owner: &CanonicalId,
    ) -> Result<(), AclRefusal> {
        if canned.is_none() && grants.is_empty() && !self.has_acls() {
            return Err(AclRefusal::NotSupported);
        }
        self.check_acl_of_new_object(canned, grants, bucket_owner)
    }

    /// Checks that a bucket's ACL is compatible with this ownership setting. Call this when a bucket is
    /// created and when its setting changes.
    ///
    /// # Errors
    /// `WithOwnership` if the setting disables ACLs and the ACL grants access to anyone but the owner.
    pub fn check_bucket_acl(self, acl: &Acl, owner: &CanonicalId) -> Result<(), AclRefusal> {
        if self.has_acls() || !acl.grants_to_others(owner) {
            Ok(())
        } else {
            Err(AclRefusal::WithOwnership)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::{Group, Permission};

    fn id(letter: &str) -> CanonicalId {
        CanonicalId::parse(&letter.repeat(64)).unwrap()
    }

    #[test]
    fn ownership_names_round_trip() {
        for ownership in Ownership::ALL {
            assert_eq!(Ownership::parse(ownership.as_str()), Some(ownership));
        }
        assert_eq!(Ownership::parse("bucketownerenforced"), None);
    }

    #[test]
    fn new_object_belongs_to_writer_or_bucket_owner() {
        let writer = id("a");
        let bucket = id("b");
        let full_control = Some(CannedAcl::BucketOwnerFullControl);
        for (ownership, canned, expected) in [
            (Ownership::BucketOwnerEnforced, None, &bucket),
            (Ownership::BucketOwnerEnforced, full_control, &bucket),
            (Ownership::BucketOwnerPreferred, None, &writer),
            (
                Ownership::BucketOwnerPreferred,
                Some(CannedAcl::BucketOwnerRead),
                &writer,
            ),
            (Ownership::BucketOwnerPreferred, full_control, &bucket),
            (Ownership::ObjectWriter, None, &writer),
            (Ownership::ObjectWriter, full_control, &writer),
        ] {
            assert_eq!(
                ownership.owner_of_new(Some(&writer), &bucket, canned),
                expected,
                "{ownership:?}"
            );
            assert_eq!(
                ownership.owner_of_new(None, &bucket, canned),
                &bucket,
                "{ownership:?}"
            );
        }
    }

    #[test]
    fn enforced_ownership_gives_stored_objects_to_the_bucket_owner() {
        let writer = id("a");
        let bucket = id("b");
        assert_eq!(
            Ownership::BucketOwnerEnforced.owner_of_stored(&writer, &bucket),
            &bucket
        );
        assert_eq!(
            Ownership::BucketOwnerPreferred.owner_of_stored(&writer, &bucket),
            &writer
        );
        assert_eq!(
            Ownership::ObjectWriter.owner_of_stored(&writer, &bucket),
            &writer
        );
    }

    #[test]
    fn enforced_ownership_accepts_only_full_control_for_the_bucket_owner() {
        let bucket = id("b");
        let full = Grant::full_control(&bucket);
        let public = Grant::to_group(Group::AllUsers, Permission::Read);
        for canned in CannedAcl::ALL {
            let check = |ownership: Ownership| {
                ownership.check_acl_of_new_object(Some(canned), &[], &bucket)
            };
            let is_accepted = canned == CannedAcl::BucketOwnerFullControl;
            assert_eq!(
                check(Ownership::BucketOwnerEnforced).is_ok(),
                is_accepted,
                "{canned:?}"
            );
            assert_eq!(check(Ownership::BucketOwnerPreferred), Ok(()));
            assert_eq!(check(Ownership::ObjectWriter), Ok(()));
        }
        let check = |grants: &[Grant]| {
            Ownership::BucketOwnerEnforced.check_acl_of_new_object(None, grants, &bucket)
        };
        assert_eq!(check(&[]), Ok(()));
        assert_eq!(check(std::slice::from_ref(&full)), Ok(()));
        assert_eq!(check(&[full, public]), Err(AclRefusal::NotSupported));
        assert_eq!(
            check(&[Grant::full_control(&id("a"))]),
            Err(AclRefusal::NotSupported)
        );
    }

    #[test]
    fn put_acl_is_restricted_only_under_enforced_ownership() {
        let owner = id("a");
        let full = Grant::full_control(&owner);
        let public = Grant::to_group(Group::AllUsers, Permission::Read);
        for (canned, grants, is_accepted) in [
            (None, &[][..], false),
            (None, &[full.clone()][..], true),
            (None, &[full, public][..], false),
            (None, &[Grant::full_control(&id("b"))][..], false),
            (Some(CannedAcl::BucketOwnerFullControl), &[][..], true),
            (Some(CannedAcl::Private), &[][..], false),
        ] {
            let check = |ownership: Ownership| ownership.check_put_acl(canned, grants, &owner);
            let enforced = check(Ownership::BucketOwnerEnforced);
            assert_eq!(enforced.is_ok(), is_accepted, "{canned:?} {grants:?}");
            assert_eq!(check(Ownership::BucketOwnerPreferred), Ok(()));
            assert_eq!(check(Ownership::ObjectWriter), Ok(()));
        }
    }

    #[test]
    fn bucket_acl_with_grants_to_others_conflicts_with_enforced_ownership() {
        let owner = id("a");
        let check = |ownership: Ownership, canned: CannedAcl| {
            ownership.check_bucket_acl(&canned.for_bucket(&owner), &owner)
        };
        let refused = Err(AclRefusal::WithOwnership);
        assert_eq!(
            check(Ownership::BucketOwnerEnforced, CannedAcl::PublicRead),
            refused
        );
        assert_eq!(
            check(Ownership::BucketOwnerEnforced, CannedAcl::LogDeliveryWrite),
            refused
        );
        assert_eq!(
            check(Ownership::BucketOwnerEnforced, CannedAcl::Private),
            Ok(())
        );
        assert_eq!(
            check(Ownership::ObjectWriter, CannedAcl::PublicRead),
            Ok(())
        );
        assert_eq!(
            check(Ownership::BucketOwnerPreferred, CannedAcl::PublicRead),
            Ok(())
        );
    }
}
