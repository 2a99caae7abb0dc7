//! Access control lists (ACLs) of buckets and objects.
//!
//! An ACL only grants, never denies. The owner's rights do not depend on the ACL.
//!
//! Source: AWS, "Access control list (ACL) overview" of the S3 user guide.

use crate::account::CanonicalId;

/// Predefined S3 group that a grant can name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Group {
    /// Everyone, including unsigned requests.
    AllUsers,
    /// Any account, as long as the request is signed.
    AuthenticatedUsers,
    /// S3's log delivery service, which writes access logs.
    LogDelivery,
}

/// Receiver of a grant. A grant by e-mail address is resolved to the account before it is stored, as in S3.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Grantee {
    /// One account, whichever of its access keys signs the request.
    Account(CanonicalId),
    /// All members of a predefined group.
    Group(Group),
}

/// Permission of a grant. The effect depends on whether the ACL belongs to a bucket or an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Permission {
    /// Allows listing a bucket or reading an object.
    Read,
    /// Allows creating, overwriting and deleting the objects of a bucket. Has no effect in an object's ACL.
    Write,
    /// Allows reading the ACL.
    ReadAcp,
    /// Allows writing the ACL.
    WriteAcp,
    /// Includes all other permissions.
    FullControl,
}

/// One permission for one grantee.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Grant {
    /// Receiver of the permission.
    pub grantee: Grantee,
    /// Granted permission.
    pub permission: Permission,
}

/// Access control list: at most [`Acl::MAX_GRANTS`] grants, in the order in which the client sent them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Acl {
    grants: Vec<Grant>,
}

/// Error for an ACL with too many grants. The S3 error code is `MalformedACLError`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("access control list must have at most {} grants", Acl::MAX_GRANTS)]
pub struct TooManyGrants;

impl Group {
    /// All groups.
    pub const ALL: [Self; 3] = [Self::AllUsers, Self::AuthenticatedUsers, Self::LogDelivery];

    /// Returns the URI that names the group in documents and headers.
    pub const fn uri(self) -> &'static str {
        match self {
            Self::AllUsers => "http://acs.amazonaws.com/groups/global/AllUsers",
            Self::AuthenticatedUsers => "http://acs.amazonaws.com/groups/global/AuthenticatedUsers",
            Self::LogDelivery => "http://acs.amazonaws.com/groups/s3/LogDelivery",
        }
    }

    /// Returns the group with this URI.
    pub fn parse(uri: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|group| group.uri() == uri)
    }

    /// Whether the group is open to everyone. S3 treats a grant to such a group as public access.
    pub const fn is_public(self) -> bool {
        matches!(self, Self::AllUsers | Self::AuthenticatedUsers)
    }

    /// Service principal that writes access logs. Policies see it as the requester of those writes.
    pub const LOG_DELIVERY_SERVICE: &'static str = "logging.s3.amazonaws.com";
}

impl Permission {
    /// All permissions.
    pub const ALL: [Self; 5] = [
        Self::Read,
        Self::Write,
        Self::ReadAcp,
        Self::WriteAcp,
        Self::FullControl,
    ];

    /// Returns the name in documents, such as `READ_ACP`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "READ",
            Self::Write => "WRITE",
            Self::ReadAcp => "READ_ACP",
            Self::WriteAcp => "WRITE_ACP",
            Self::FullControl => "FULL_CONTROL",
        }
    }

    /// Returns the permission with this name.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|permission| permission.as_str() == text)
    }

    /// Returns the request header that grants the permission, such as `x-amz-grant-read-acp`.
    pub const fn header(self) -> &'static str {
        match self {
            Self::Read => "x-amz-grant-read",
            Self::Write => "x-amz-grant-write",
            Self::ReadAcp => "x-amz-grant-read-acp",
            Self::WriteAcp => "x-amz-grant-write-acp",
            Self::FullControl => "x-amz-grant-full-control",
        }
    }

    /// Whether a grant of `self` also grants `wanted`.
    pub fn includes(self, wanted: Self) -> bool {
        self == Self::FullControl || self == wanted
    }
}

impl Acl {
    /// Maximum number of grants in an ACL.
    pub const MAX_GRANTS: usize = 100;

    /// Creates an ACL.
    ///
    /// # Errors
    /// `grants` has more than [`Self::MAX_GRANTS`] entries.
    pub fn new(grants: Vec<Grant>) -> Result<Self, TooManyGrants> {
        if grants.len() > Self::MAX_GRANTS {
            return Err(TooManyGrants);
        }
        Ok(Self { grants })
    }

    /// Returns the default ACL of a new bucket or object: full control for the owner.
    pub fn private(owner: &CanonicalId) -> Self {
        Self {
            grants: vec![Grant::full_control(owner)],
        }
    }

    /// Returns the grants in the order in which the client sent them.
    pub fn grants(&self) -> &[Grant] {
        &self.grants
    }

    /// Whether the ACL has a grant to a group that is open to everyone.
    ///
    /// Source: AWS, "Blocking public access to your Amazon S3 storage", "The meaning of 'public'", ACLs.
    pub fn is_public(&self) -> bool {
        self.grants.iter().any(|grant| match &grant.grantee {
            Grantee::Group(group) => group.is_public(),
            Grantee::Account(_) => false,
        })
    }

    /// Whether the ACL has a grant to anyone other than `owner`.
    pub fn grants_to_others(&self, owner: &CanonicalId) -> bool {
        let is_other = |grant: &Grant| grant.grantee != Grantee::Account(owner.clone());
        self.grants.iter().any(is_other)
    }
}

impl Grant {
    /// Creates a grant of full control for an account.
    pub fn full_control(account: &CanonicalId) -> Self {
        Self::to(account, Permission::FullControl)
    }

    /// Creates a grant for an account.
    pub fn to(account: &CanonicalId, permission: Permission) -> Self {
        Self {
            grantee: Grantee::Account(account.clone()),
            permission,
        }
    }

    /// Creates a grant for a group.
    pub const fn to_group(group: Group, permission: Permission) -> Self {
        Self {
            grantee: Grantee::Group(group),
            permission,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(letter: &str) -> CanonicalId {
        CanonicalId::parse(&letter.repeat(64)).unwrap()
    }

    #[test]
    fn group_and_permission_names_round_trip() {
        for group in Group::ALL {
            assert_eq!(Group::parse(group.uri()), Some(group));
        }
        for permission in Permission::ALL {
            assert_eq!(Permission::parse(permission.as_str()), Some(permission));
            let name = permission.as_str().to_ascii_lowercase().replace('_', "-");
            assert_eq!(permission.header(), format!("x-amz-grant-{name}"));
        }
        assert_eq!(
            Group::parse("http://acs.amazonaws.com/groups/global/Everyone"),
            None
        );
        assert_eq!(Permission::parse("read"), None);
    }

    #[test]
    fn acl_has_at_most_100_grants() {
        let grants = |count| vec![Grant::full_control(&id("a")); count];
        assert!(Acl::new(grants(100)).is_ok());
        assert_eq!(Acl::new(grants(101)), Err(TooManyGrants));
        assert!(TooManyGrants.to_string().contains("100"));
    }

    #[test]
    fn grants_to_all_or_authenticated_users_are_public() {
        let is_public = |grant| {
            Acl::new(vec![Grant::full_control(&id("a")), grant])
                .unwrap()
                .is_public()
        };
        for permission in Permission::ALL {
            assert!(is_public(Grant::to_group(Group::AllUsers, permission)));
            assert!(is_public(Grant::to_group(
                Group::AuthenticatedUsers,
                permission
            )));
            assert!(!is_public(Grant::to_group(Group::LogDelivery, permission)));
            assert!(!is_public(Grant::to(&id("b"), permission)));
        }
        assert!(!Acl::default().is_public());
    }

    #[test]
    fn private_acl_grants_only_to_owner() {
        let acl = Acl::private(&id("a"));
        assert!(!acl.grants_to_others(&id("a")));
        assert!(acl.grants_to_others(&id("b")));
        assert!(!Acl::default().grants_to_others(&id("a")));
    }
}
