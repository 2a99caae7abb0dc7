//! Public access blocks: restrictions that override a bucket's policy and ACLs.
//!
//! Source: AWS, "Blocking public access to your Amazon S3 storage".

use crate::acl::Acl;
use crate::policy::Policy;

/// Public access block of a bucket or an account. If all fields are `false`, it has no effect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "S3 has four switches")]
pub struct PublicAccessBlock {
    /// `BlockPublicAcls`: new public ACLs are rejected; existing ones remain.
    pub block_public_acls: bool,
    /// `IgnorePublicAcls`: public ACLs grant nothing, but can still be set.
    pub ignore_public_acls: bool,
    /// `BlockPublicPolicy`: a new public policy is rejected; an existing one remains.
    pub block_public_policy: bool,
    /// `RestrictPublicBuckets`: while the policy is public, only services and the owner's account have
    /// access.
    pub restrict_public_buckets: bool,
}

/// Reason why a public ACL or policy is rejected. The S3 error code is `AccessDenied`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PublicRefusal {
    /// `BlockPublicAcls` is set.
    #[error("public access control lists are blocked by the BlockPublicAcls setting")]
    Acl,
    /// `BlockPublicPolicy` is set.
    #[error("public policies are blocked by the BlockPublicPolicy setting")]
    Policy,
}

impl PublicAccessBlock {
    /// Block with all four restrictions.
    pub const ALL: Self = Self {
        block_public_acls: true,
        ignore_public_acls: true,
        block_public_policy: true,
        restrict_public_buckets: true,
    };

    /// Combines the blocks of a bucket and its account: a restriction applies if the bucket or the account
    /// has it.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self {
            block_public_acls: self.block_public_acls || other.block_public_acls,
            ignore_public_acls: self.ignore_public_acls || other.ignore_public_acls,
            block_public_policy: self.block_public_policy || other.block_public_policy,
            restrict_public_buckets: self.restrict_public_buckets || other.restrict_public_buckets,
        }
    }

    /// Checks whether an ACL may be set on the bucket or on one of its objects. Call this for every request
    /// that sets an ACL.
    ///
    /// # Errors
    /// `Acl` if the ACL is public and `BlockPublicAcls` is set.
    pub fn check_acl(self, acl: &Acl) -> Result<(), PublicRefusal> {
        if self.block_public_acls && acl.is_public() {
            return Err(PublicRefusal::Acl);
        }
        Ok(())
    }

    /// Checks whether a bucket policy may be set.
    ///
    /// # Errors
    /// `Policy` if the policy is public and `BlockPublicPolicy` is set.
    pub fn check_policy(self, policy: &Policy) -> Result<(), PublicRefusal> {
        if self.block_public_policy && policy.is_public() {
            return Err(PublicRefusal::Policy);
        }
        Ok(())
    }

    /// Whether an ACL grants nothing because of `IgnorePublicAcls`.
    pub fn ignores(self, acl: &Acl) -> bool {
        self.ignore_public_acls && acl.is_public()
    }

    /// Whether `RestrictPublicBuckets` limits access to services and the owner's account, given the bucket's
    /// policy.
    pub fn restricts(self, policy: Option<&Policy>) -> bool {
        self.restrict_public_buckets && policy.is_some_and(Policy::is_public)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::CannedAcl;
    use crate::identity::CanonicalId;
    use crate::policy::Attachment;
    use cairn_types::name::BucketName;

    /// Creates a block whose four settings are the four lowest bits of `bits`.
    fn switches(bits: u8) -> PublicAccessBlock {
        PublicAccessBlock {
            block_public_acls: bits & 1 != 0,
            ignore_public_acls: bits & 2 != 0,
            block_public_policy: bits & 4 != 0,
            restrict_public_buckets: bits & 8 != 0,
        }
    }

    fn policy(principal: &str) -> Policy {
        let name = BucketName::parse("photos").unwrap();
        let document = format!(
            r#"{{"Statement": {{"Effect": "Allow", "Principal": {{"AWS": "{principal}"}},
            "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}}}}"#
        );
        let attachment = Attachment::Bucket {
            name: &name,
            is_lax: false,
        };
        Policy::parse(document.as_bytes(), attachment).unwrap()
    }

    #[test]
    fn each_setting_restricts_only_its_kind_of_public_access() {
        let owner = CanonicalId::parse(&"a".repeat(64)).unwrap();
        let public_acl = CannedAcl::AuthenticatedRead.for_bucket(&owner);
        let private_acl = CannedAcl::Private.for_bucket(&owner);
        let public = policy("*");
        let private = policy("123456789012");
        for bits in 0..16 {
            let block = switches(bits);
            assert_eq!(block.check_acl(&public_acl).is_err(), bits & 1 != 0);
            assert_eq!(block.ignores(&public_acl), bits & 2 != 0);
            assert_eq!(block.check_policy(&public).is_err(), bits & 4 != 0);
            assert_eq!(block.restricts(Some(&public)), bits & 8 != 0);
            assert_eq!(block.check_acl(&private_acl), Ok(()));
            assert!(!block.ignores(&private_acl));
            assert_eq!(block.check_policy(&private), Ok(()));
            assert!(!block.restricts(Some(&private)) && !block.restricts(None));
        }
    }

    #[test]
    fn combined_blocks_have_the_restrictions_of_both() {
        for left in 0..16 {
            for right in 0..16 {
                assert_eq!(switches(left).and(switches(right)), switches(left | right));
            }
        }
    }
}
