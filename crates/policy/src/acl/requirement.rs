//! ACL permissions that actions require.

use crate::action::Action;
use crate::resource::ResourceKind;

use super::Permission;

/// ACL grant that an action requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct AclRequirement {
    /// Resource whose ACL must have the grant.
    pub(crate) resource: ResourceKind,
    /// Permission that the grant must give. A grant of full control includes it.
    pub(crate) permission: Permission,
}

/// Actions that an ACL can allow, each with the resource whose ACL applies and the required permission.
///
/// Source: AWS, "Access control list (ACL) overview", "Mapping of ACL permissions and access policy
/// permissions"; for attributes and overwriting, the pages of the operations.
const REQUIREMENTS: &[(&str, ResourceKind, Permission)] = &[
    ("s3:ListBucket", ResourceKind::Bucket, Permission::Read),
    (
        "s3:ListBucketVersions",
        ResourceKind::Bucket,
        Permission::Read,
    ),
    (
        "s3:ListBucketMultipartUploads",
        ResourceKind::Bucket,
        Permission::Read,
    ),
    ("s3:PutObject", ResourceKind::Bucket, Permission::Write),
    ("s3:DeleteObject", ResourceKind::Bucket, Permission::Write),
    ("s3:GetBucketAcl", ResourceKind::Bucket, Permission::ReadAcp),
    (
        "s3:PutBucketAcl",
        ResourceKind::Bucket,
        Permission::WriteAcp,
    ),
    ("s3:GetObject", ResourceKind::Object, Permission::Read),
    (
        "s3:GetObjectVersion",
        ResourceKind::Object,
        Permission::Read,
    ),
    (
        "s3:GetObjectAttributes",
        ResourceKind::Object,
        Permission::Read,
    ),
    (
        "s3:GetObjectVersionAttributes",
        ResourceKind::Object,
        Permission::Read,
    ),
    (
        "s3:GetObjectTorrent",
        ResourceKind::Object,
        Permission::Read,
    ),
    (
        "s3:GetObjectVersionTorrent",
        ResourceKind::Object,
        Permission::Read,
    ),
    ("s3:GetObjectAcl", ResourceKind::Object, Permission::ReadAcp),
    (
        "s3:GetObjectVersionAcl",
        ResourceKind::Object,
        Permission::ReadAcp,
    ),
    (
        "s3:PutObjectAcl",
        ResourceKind::Object,
        Permission::WriteAcp,
    ),
    (
        "s3:PutObjectVersionAcl",
        ResourceKind::Object,
        Permission::WriteAcp,
    ),
];

impl AclRequirement {
    /// Returns the ACL grant that `action` requires. Returns `None` if only ownership or a policy can allow
    /// the action.
    pub(crate) fn of(action: Action) -> Option<Self> {
        REQUIREMENTS
            .iter()
            .find(|(name, ..)| *name == action.as_str())
            .map(|&(_, resource, permission)| Self {
                resource,
                permission,
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acls_can_only_grant_reading_writing_and_acl_access() {
        let required = |name| AclRequirement::of(Action::new(name));
        let of = |resource, permission| {
            Some(AclRequirement {
                resource,
                permission,
            })
        };
        assert_eq!(
            required("s3:ListBucket"),
            of(ResourceKind::Bucket, Permission::Read)
        );
        assert_eq!(
            required("s3:PutObject"),
            of(ResourceKind::Bucket, Permission::Write)
        );
        assert_eq!(
            required("s3:GetObjectVersion"),
            of(ResourceKind::Object, Permission::Read)
        );
        assert_eq!(
            required("s3:PutObjectAcl"),
            of(ResourceKind::Object, Permission::WriteAcp)
        );
        for name in [
            "s3:DeleteBucket",
            "s3:DeleteObjectVersion",
            "s3:AbortMultipartUpload",
            "s3:GetObjectTagging",
            "s3:PutBucketPolicy",
            "s3:GetBucketLocation",
            "s3:ListAllMyBuckets",
            "s3:BypassGovernanceRetention",
        ] {
            assert_eq!(required(name), None, "{name}");
        }
    }

    #[test]
    fn each_action_requires_one_grant_and_never_full_control() {
        let mut names: Vec<&str> = REQUIREMENTS.iter().map(|(name, ..)| *name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), REQUIREMENTS.len());
        assert!(
            REQUIREMENTS
                .iter()
                .all(|(_, _, permission)| *permission != Permission::FullControl)
        );
    }
}
