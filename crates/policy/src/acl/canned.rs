//! Canned ACLs: named, predefined sets of grants.

use crate::identity::CanonicalId;

use super::{Acl, Grant, Group, Permission};

/// Canned ACL of the `x-amz-acl` header. Each one also grants full control to the owner.
///
/// Source: AWS, "Access control list (ACL) overview", "Canned ACL".
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CannedAcl {
    /// The ACL gives access only to the owner.
    Private,
    /// Everyone can read.
    PublicRead,
    /// Everyone can read and write.
    PublicReadWrite,
    /// Everyone who signs requests can read.
    AuthenticatedRead,
    /// Amazon EC2 can read, to fetch machine images.
    AwsExecRead,
    /// The bucket owner can read the object.
    BucketOwnerRead,
    /// The bucket owner has full control of the object.
    BucketOwnerFullControl,
    /// The log delivery service can write objects and read the ACL.
    LogDeliveryWrite,
}

/// Canonical id of EC2, the grantee of `aws-exec-read`. No account of the cluster has this id.
const EC2_CANONICAL_ID: &str = "6aa5a366c34c1cbe25dc49211496e913e0351eb0e8c37aa3477e40942ec6b93e";

impl CannedAcl {
    /// All canned ACLs.
    pub const ALL: [Self; 8] = [
        Self::Private,
        Self::PublicRead,
        Self::PublicReadWrite,
        Self::AuthenticatedRead,
        Self::AwsExecRead,
        Self::BucketOwnerRead,
        Self::BucketOwnerFullControl,
        Self::LogDeliveryWrite,
    ];

    /// Returns the name in the `x-amz-acl` header.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Private => "private",
            Self::PublicRead => "public-read",
            Self::PublicReadWrite => "public-read-write",
            Self::AuthenticatedRead => "authenticated-read",
            Self::AwsExecRead => "aws-exec-read",
            Self::BucketOwnerRead => "bucket-owner-read",
            Self::BucketOwnerFullControl => "bucket-owner-full-control",
            Self::LogDeliveryWrite => "log-delivery-write",
        }
    }

    /// Returns the canned ACL with this name. Names are case-sensitive.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|canned| canned.as_str() == text)
    }

    /// Returns the ACL of a bucket. Canned ACLs that only matter for objects, such as `bucket-owner-read`,
    /// act like `private`.
    pub fn for_bucket(self, owner: &CanonicalId) -> Acl {
        let grants = match self {
            Self::Private | Self::BucketOwnerRead | Self::BucketOwnerFullControl => vec![],
            Self::LogDeliveryWrite => vec![
                Grant::to_group(Group::LogDelivery, Permission::Write),
                Grant::to_group(Group::LogDelivery, Permission::ReadAcp),
            ],
            Self::PublicRead
            | Self::PublicReadWrite
            | Self::AuthenticatedRead
            | Self::AwsExecRead => self.common_grants(),
        };
        with_owner(owner, grants)
    }

    /// Returns the ACL of an object. Returns `None` for `LogDeliveryWrite`, which is only valid for buckets;
    /// S3 rejects such a request with `InvalidArgument`.
    pub fn for_object(self, owner: &CanonicalId, bucket_owner: &CanonicalId) -> Option<Acl> {
        let to_bucket_owner = |permission| {
            if owner == bucket_owner {
                vec![]
            } else {
                vec![Grant::to(bucket_owner, permission)]
            }
        };
        let grants = match self {
            Self::Private => vec![],
            Self::BucketOwnerRead => to_bucket_owner(Permission::Read),
            Self::BucketOwnerFullControl => to_bucket_owner(Permission::FullControl),
            Self::LogDeliveryWrite => return None,
            Self::PublicRead
            | Self::PublicReadWrite
            | Self::AuthenticatedRead
            | Self::AwsExecRead => self.common_grants(),
        };
        Some(with_owner(owner, grants))
    }

    /// Returns the grants that this canned ACL gives on both buckets and objects. The owner's grant is not
    /// included.
    fn common_grants(self) -> Vec<Grant> {
        match self {
            Self::PublicRead => vec![Grant::to_group(Group::AllUsers, Permission::Read)],
            Self::PublicReadWrite => vec![
                Grant::to_group(Group::AllUsers, Permission::Read),
                Grant::to_group(Group::AllUsers, Permission::Write),
            ],
            Self::AuthenticatedRead => {
                vec![Grant::to_group(Group::AuthenticatedUsers, Permission::Read)]
            }
            Self::AwsExecRead => {
                let ec2 = CanonicalId::parse(EC2_CANONICAL_ID).expect("64 hexadecimal digits");
                vec![Grant::to(&ec2, Permission::Read)]
            }
            Self::Private
            | Self::BucketOwnerRead
            | Self::BucketOwnerFullControl
            | Self::LogDeliveryWrite => vec![],
        }
    }
}

/// Creates an ACL that grants full control to the owner, followed by the grants in `further`. S3 uses the
/// same order.
fn with_owner(owner: &CanonicalId, further: Vec<Grant>) -> Acl {
    let mut grants = vec![Grant::full_control(owner)];
    grants.extend(further);
    Acl::new(grants).expect("a canned ACL has at most 3 grants")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::Grantee;

    fn id(letter: &str) -> CanonicalId {
        CanonicalId::parse(&letter.repeat(64)).unwrap()
    }

    /// Asserts that the first grant gives the owner full control, and returns the remaining grants.
    fn beside_owner(acl: &Acl) -> Vec<(Grantee, Permission)> {
        let (first, more) = acl.grants().split_first().unwrap();
        assert_eq!(*first, Grant::full_control(&id("a")));
        more.iter()
            .map(|grant| (grant.grantee.clone(), grant.permission))
            .collect()
    }

    #[test]
    fn canned_acl_names_round_trip_and_are_case_sensitive() {
        for canned in CannedAcl::ALL {
            assert_eq!(CannedAcl::parse(canned.as_str()), Some(canned));
        }
        for bad in ["", "Private", "public", "public-write"] {
            assert_eq!(CannedAcl::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn canned_acls_expand_to_the_documented_grants() {
        let owner = id("a");
        let other = id("b");
        let group = |group, permission| (Grantee::Group(group), permission);
        let all = |permission| group(Group::AllUsers, permission);
        let signed = group(Group::AuthenticatedUsers, Permission::Read);
        let ec2 = Grantee::Account(CanonicalId::parse(EC2_CANONICAL_ID).unwrap());
        let logs = vec![
            group(Group::LogDelivery, Permission::Write),
            group(Group::LogDelivery, Permission::ReadAcp),
        ];
        let to_other = |permission| vec![(Grantee::Account(id("b")), permission)];
        let read_write = vec![all(Permission::Read), all(Permission::Write)];
        let read = vec![all(Permission::Read)];
        let exec = vec![(ec2, Permission::Read)];
        // Each row has a canned ACL and the grants expected on a bucket, on an object in another account's
        // bucket, and on an object in its owner's bucket.
        for (canned, bucket, foreign, own) in [
            (CannedAcl::Private, vec![], Some(vec![]), Some(vec![])),
            (
                CannedAcl::PublicRead,
                read.clone(),
                Some(read.clone()),
                Some(read),
            ),
            (
                CannedAcl::PublicReadWrite,
                read_write.clone(),
                Some(read_write.clone()),
                Some(read_write),
            ),
            (
                CannedAcl::AuthenticatedRead,
                vec![signed.clone()],
                Some(vec![signed.clone()]),
                Some(vec![signed]),
            ),
            (
                CannedAcl::AwsExecRead,
                exec.clone(),
                Some(exec.clone()),
                Some(exec),
            ),
            (
                CannedAcl::BucketOwnerRead,
                vec![],
                Some(to_other(Permission::Read)),
                Some(vec![]),
            ),
            (
                CannedAcl::BucketOwnerFullControl,
                vec![],
                Some(to_other(Permission::FullControl)),
                Some(vec![]),
            ),
            (CannedAcl::LogDeliveryWrite, logs, None, None),
        ] {
            assert_eq!(
                beside_owner(&canned.for_bucket(&owner)),
                bucket,
                "{canned:?}"
            );
            let object = |bucket_owner| {
                canned
                    .for_object(&owner, bucket_owner)
                    .map(|acl| beside_owner(&acl))
            };
            assert_eq!(object(&other), foreign, "{canned:?}");
            assert_eq!(object(&owner), own, "{canned:?}");
        }
    }
}
