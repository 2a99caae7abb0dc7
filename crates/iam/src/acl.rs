//! Evaluation of access control lists (ACLs).
//!
//! An ACL only grants, never denies. The owner's rights do not depend on the ACL ([`crate::authorization`]).
//!
//! Source: AWS, "Access control list (ACL) overview" of the S3 user guide.

mod canned;
mod requirement;

use crate::requester::Requester;

pub use cairn_types::acl::{Acl, Grant, Grantee, Group, Permission, TooManyGrants};
pub use canned::CannedAcl;
pub(crate) use requirement::AclRequirement;

/// Returns the grantee through which an ACL gives the requester a permission, or `None` if no grant matches.
/// If several grants match, `AllUsers` is preferred over other groups, and groups are preferred over
/// accounts.
///
/// Cost: one pass over the grants.
pub fn allows<'a>(
    acl: &'a Acl,
    requester: &Requester<'_>,
    wanted: Permission,
) -> Option<&'a Grantee> {
    let is_for = |grant: &&Grant| match &grant.grantee {
        Grantee::Account(id) => requester.is_of(id),
        Grantee::Group(group) => is_member(*group, requester),
    };
    acl.grants()
        .iter()
        .filter(|grant| grant.permission.includes(wanted))
        .filter(is_for)
        .map(|grant| &grant.grantee)
        .max_by_key(|grantee| match grantee {
            Grantee::Group(Group::AllUsers) => 2,
            Grantee::Group(_) => 1,
            Grantee::Account(_) => 0,
        })
}

fn is_member(group: Group, requester: &Requester<'_>) -> bool {
    match group {
        Group::AllUsers => true,
        Group::AuthenticatedUsers => requester.principal().is_some(),
        Group::LogDelivery => {
            matches!(requester, Requester::Service(name) if *name == Group::LOG_DELIVERY_SERVICE)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::CanonicalId;
    use crate::requester::{IdentityPermissions, Principal};

    fn id(letter: &str) -> CanonicalId {
        CanonicalId::parse(&letter.repeat(64)).unwrap()
    }

    fn account(id: &CanonicalId) -> Requester<'_> {
        Requester::Principal(Principal {
            owner: id,
            account: "",
            arns: &[],
            permissions: IdentityPermissions::Account,
        })
    }

    #[test]
    fn full_control_includes_all_permissions_and_others_only_themselves() {
        for given in Permission::ALL {
            for wanted in Permission::ALL {
                let expected = given == Permission::FullControl || given == wanted;
                assert_eq!(given.includes(wanted), expected, "{given:?} {wanted:?}");
                let acl = Acl::new(vec![Grant::to(&id("a"), given)]).unwrap();
                assert_eq!(allows(&acl, &account(&id("a")), wanted).is_some(), expected);
                assert_eq!(allows(&acl, &account(&id("b")), wanted), None);
                assert_eq!(allows(&acl, &Requester::Anonymous, wanted), None);
            }
        }
    }

    #[test]
    fn group_membership_depends_on_the_requester() {
        let someone = id("a");
        let signed = account(&someone);
        let logger = Requester::Service(Group::LOG_DELIVERY_SERVICE);
        let other = Requester::Service("other.amazonaws.com");
        let expected = |group, requester: &Requester<'_>| {
            let acl = Acl::new(vec![Grant::to_group(group, Permission::Read)]).unwrap();
            allows(&acl, requester, Permission::Read).is_some()
        };
        let of = |group| {
            [&signed, &Requester::Anonymous, &logger, &other].map(|who| expected(group, who))
        };
        assert_eq!(of(Group::AllUsers), [true, true, true, true]);
        assert_eq!(of(Group::AuthenticatedUsers), [true, false, false, false]);
        assert_eq!(of(Group::LogDelivery), [false, false, true, false]);
    }

    #[test]
    fn widest_matching_grantee_is_returned() {
        let grants = vec![
            Grant::to(&id("a"), Permission::Read),
            Grant::to_group(Group::AllUsers, Permission::Read),
            Grant::to_group(Group::AuthenticatedUsers, Permission::FullControl),
        ];
        let acl = Acl::new(grants).unwrap();
        let someone = id("a");
        let granted = |wanted| allows(&acl, &account(&someone), wanted).cloned();
        assert_eq!(
            granted(Permission::Read),
            Some(Grantee::Group(Group::AllUsers))
        );
        assert_eq!(
            granted(Permission::Write),
            Some(Grantee::Group(Group::AuthenticatedUsers))
        );
    }
}
