//! Invariants, checked for all combinations of requester, action, policy, ACL, object and ownership.

use super::*;

/// Returns all combinations of the inputs that the other tests check separately.
fn all_scenarios() -> Vec<Scenario> {
    let owner = id("a");
    let policies: Vec<Option<Policy>> = [
        vec![],
        vec![statement_for_all("Allow", "'*'")],
        vec![statement_for_all("Allow", &format!("{{'AWS': '{OTHER}'}}"))],
        vec![statement_for_all("Deny", "'*'")],
        vec![
            statement_for_all("Allow", "'*'"),
            statement_for_all("Deny", &format!("{{'AWS': '{OTHER}'}}")),
        ],
    ]
    .into_iter()
    .map(|statements| (!statements.is_empty()).then(|| bucket_policy(&statements.join(", "))))
    .collect();
    let objects = || {
        let mut objects = vec![None];
        for object_owner in [id("a"), id("b")] {
            for canned in [
                CannedAcl::Private,
                CannedAcl::PublicRead,
                CannedAcl::BucketOwnerRead,
            ] {
                let acl = canned.for_object(&object_owner, &id("a")).unwrap();
                objects.push(Some((object_owner.clone(), acl)));
            }
        }
        objects
    };
    let mut scenarios = Vec::new();
    for sender in ALL_SENDERS {
        for action in [
            "s3:ListBucket",
            "s3:PutObject",
            "s3:GetObject",
            "s3:PutObjectAcl",
            "s3:DeleteBucket",
            "s3:PutBucketPolicy",
            "s3:ListMultipartUploadParts",
        ] {
            for policy in &policies {
                for canned in [
                    CannedAcl::Private,
                    CannedAcl::PublicReadWrite,
                    CannedAcl::AuthenticatedRead,
                ] {
                    for ownership in Ownership::ALL {
                        for object in objects() {
                            scenarios.push(Scenario {
                                policy: policy.clone(),
                                bucket_acl: canned.for_bucket(&owner),
                                ownership,
                                object,
                                ..Scenario::new(sender, action)
                            });
                        }
                    }
                }
            }
        }
    }
    scenarios
}

#[test]
fn invariants_hold_in_all_scenarios() {
    let deny_everyone = bucket_policy(&statement_for_all("Deny", "'*'"));
    for scenario in all_scenarios() {
        let decision = scenario.decide();
        let is_allowed = decision.is_allowed();
        let label = || {
            format!(
                "{:?} {} {:?} {:?}: {decision}",
                scenario.sender, scenario.action, scenario.ownership, scenario.object
            )
        };
        // Public access blocks never add access.
        for (ignore, restrict) in [(true, false), (false, true), (true, true)] {
            let mut strict = scenario.clone();
            strict.public_access.ignore_public_acls = ignore;
            strict.public_access.restrict_public_buckets = restrict;
            assert!(is_allowed || !strict.is_allowed(), "{}", label());
        }
        // If the bucket's ownership setting disables ACLs, even a public ACL does not change the decision.
        if scenario.ownership == Ownership::BucketOwnerEnforced {
            let mut open = scenario.clone();
            open.bucket_acl = CannedAcl::PublicReadWrite.for_bucket(&id("a"));
            assert_eq!(open.decide(), decision, "{}", label());
        }
        // Anonymous requests are only allowed by a public policy or ACL.
        if scenario.sender == Sender::Anonymous && is_allowed {
            let by_acl = matches!(
                &decision,
                Decision::Allow(AllowReason::Acl(Grantee::Group(Group::AllUsers)))
            );
            assert!(
                by_acl || scenario.policy.as_ref().is_some_and(Policy::is_public),
                "{}",
                label()
            );
        }
        // If the policy denies everyone, the only allowed request is `PutBucketPolicy` from the owner or the
        // cluster's root.
        let denied = Scenario {
            policy: Some(deny_everyone.clone()),
            ..scenario.clone()
        };
        let can_repair_policy = matches!(scenario.sender, Sender::Owner | Sender::ClusterRoot)
            && scenario.action == "s3:PutBucketPolicy";
        assert_eq!(denied.is_allowed(), can_repair_policy, "{}", label());
        // A user never has more access than the user's account.
        let account = match scenario.sender {
            Sender::OwnersUser | Sender::OwnersAllowedUser | Sender::OwnersDeniedUser => {
                Some(Sender::Owner)
            }
            Sender::OthersUser | Sender::OthersAllowedUser => Some(Sender::Other),
            _ => None,
        };
        if let (Some(sender), true) = (account, is_allowed) {
            assert!(
                Scenario {
                    sender,
                    ..scenario.clone()
                }
                .is_allowed(),
                "{}",
                label()
            );
        }
    }
}
