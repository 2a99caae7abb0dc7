//! Evaluation of access control lists (ACLs).
//!
//! An ACL only grants, never denies. The owner's rights do not depend on the ACL ([`crate::authorization`]).
//!
//! Source: AWS, "Access control list (ACL) overview" of the S3 user guide.

mod canned;
mod requirement;

use crate::identity::Subject;
use crate::requester::{PrincipalMatch, Requester};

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
    acl.grants()
        .iter()
        .filter(|grant| grant.permission.includes(wanted))
        .map(|grant| &grant.grantee)
        .filter(|grantee| matches(grantee, requester).is_some())
        .max_by_key(|grantee| match grantee {
            Grantee::Group(Group::AllUsers) => (2, None),
            Grantee::Group(_) => (1, None),
            Grantee::Account(_) => (0, matches(grantee, requester)),
        })
}

/// Returns how a grantee matches the requester, or `None` if it does not match.
pub(crate) fn matches(grantee: &Grantee, requester: &Requester<'_>) -> Option<PrincipalMatch> {
    match (grantee, requester) {
        (Grantee::Group(Group::AllUsers), _) => Some(PrincipalMatch::of_everyone(requester)),
        (Grantee::Group(Group::LogDelivery), Requester::Service(Group::LOG_DELIVERY_SERVICE)) => {
            Some(PrincipalMatch::Direct)
        }
        (Grantee::Group(Group::AuthenticatedUsers), Requester::Principal(_)) => {
            Some(PrincipalMatch::ThroughSubject)
        }
        (Grantee::Account(id), Requester::Principal(identity)) => match identity.subject() {
            // Ceph also accepts the id of an IAM user as a grantee.
            Subject::User(user) if user.id == id.as_str() => Some(PrincipalMatch::ThroughSubject),
            _ => PrincipalMatch::of_canonical_id(identity, id),
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::CanonicalId;
    use crate::identity::Identity;

    fn id(letter: &str) -> CanonicalId {
        CanonicalId::parse(&letter.repeat(64)).unwrap()
    }

    fn user(letter: &str) -> Identity {
        Identity::standalone(id(letter), "", "")
    }

    #[test]
    fn full_control_includes_all_permissions_and_others_only_themselves() {
        for given in Permission::ALL {
            for wanted in Permission::ALL {
                let expected = given == Permission::FullControl || given == wanted;
                assert_eq!(given.includes(wanted), expected, "{given:?} {wanted:?}");
                let acl = Acl::new(vec![Grant::to(&id("a"), given)]).unwrap();
                assert_eq!(
                    allows(&acl, &Requester::Principal(&user("a")), wanted).is_some(),
                    expected
                );
                assert_eq!(
                    allows(&acl, &Requester::Principal(&user("b")), wanted),
                    None
                );
                assert_eq!(allows(&acl, &Requester::Anonymous, wanted), None);
            }
        }
    }

    #[test]
    fn group_membership_depends_on_the_requester() {
        let someone = user("a");
        let signed = Requester::Principal(&someone);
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
        let someone = user("a");
        let granted = |wanted| allows(&acl, &Requester::Principal(&someone), wanted).cloned();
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
