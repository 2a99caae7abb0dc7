mod case;
mod grants;
mod invariants;
mod keys;
mod limits;
mod services;

use cairn_types::name::{BucketName, ObjectKey};

use super::*;
use crate::acl::{CannedAcl, Grant, Grantee, Group, Permission};
use crate::arn::DEFAULT_ACCOUNT;
use crate::policy::{Attachment, StatementName};
use crate::testing::{account, document, entity, named, pairs, root, rule, session, user};
use crate::{AccountFacts, Convention, NamedPolicy, Permissions, Session, SessionKind, Subject};

const OWNER: &str = "111111111111";
const OTHER: &str = "222222222222";

fn id(letter: &str) -> CanonicalId {
    CanonicalId::parse(&letter.repeat(64)).unwrap()
}

fn bucket_name() -> BucketName {
    BucketName::parse("photos").unwrap()
}

/// Parses a bucket policy from statements in JSON with single quotes.
fn bucket_policy(statements: &str) -> Policy {
    let name = bucket_name();
    let attachment = Attachment::Bucket {
        name: &name,
        is_lax: false,
    };
    Policy::parse(&document(statements), attachment).unwrap()
}

fn first_statement() -> PolicyStatement {
    PolicyStatement {
        policy: "P".into(),
        statement: StatementName {
            index: 0,
            sid: None,
        },
    }
}

/// Returns a statement for the bucket and all its objects.
fn statement_for_all(effect: &str, principal: &str) -> String {
    format!(
        "{{'Effect': '{effect}', 'Principal': {principal}, 'Action': 's3:*', 'Resource': ['arn:aws:s3:::photos', 'arn:aws:s3:::photos/*']}}"
    )
}

/// Requester of a scenario. A `User` has no identity policy; an `AllowedUser` has a policy that allows
/// everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sender {
    Anonymous,
    Owner,
    OwnersUser,
    OwnersAllowedUser,
    OwnersDeniedUser,
    Other,
    OthersUser,
    OthersAllowedUser,
    LogDelivery,
    ClusterRoot,
}

const ALL_SENDERS: [Sender; 10] = [
    Sender::Anonymous,
    Sender::Owner,
    Sender::OwnersUser,
    Sender::OwnersAllowedUser,
    Sender::OwnersDeniedUser,
    Sender::Other,
    Sender::OthersUser,
    Sender::OthersAllowedUser,
    Sender::LogDelivery,
    Sender::ClusterRoot,
];

impl Sender {
    fn identity(self) -> Option<Identity> {
        let owner = account(OWNER, &id("a"));
        let other = account(OTHER, &id("b"));
        let allow = || rule("Allow", "s3:*");
        Some(match self {
            Self::Anonymous | Self::LogDelivery => return None,
            Self::Owner => root(&owner),
            Self::OwnersUser => user(&owner, "ann", vec![]),
            Self::OwnersAllowedUser => user(&owner, "ann", vec![allow()]),
            Self::OwnersDeniedUser => user(&owner, "ann", vec![allow(), rule("Deny", "s3:*")]),
            Self::Other => root(&other),
            Self::OthersUser => user(&other, "bob", vec![]),
            Self::OthersAllowedUser => user(&other, "bob", vec![allow()]),
            Self::ClusterRoot => Identity::root(id("c")),
        })
    }
}

/// Request for a bucket of account `OWNER`.
#[derive(Clone)]
struct Scenario {
    sender: Sender,
    action: &'static str,
    policy: Option<Policy>,
    bucket_acl: Acl,
    ownership: Ownership,
    public_access: PublicAccessBlock,
    is_owner_locked_out: bool,
    /// Owner and ACL of the object.
    object: Option<(CanonicalId, Acl)>,
    tags: Vec<(String, String)>,
}

impl Scenario {
    /// Creates a scenario with private ACLs, an object of the bucket owner, and ACLs in effect.
    fn new(sender: Sender, action: &'static str) -> Self {
        let owner = id("a");
        Self {
            sender,
            action,
            policy: None,
            bucket_acl: Acl::private(&owner),
            ownership: Ownership::ObjectWriter,
            public_access: PublicAccessBlock::default(),
            is_owner_locked_out: false,
            object: Some((owner.clone(), Acl::private(&owner))),
            tags: vec![],
        }
    }

    fn decide(&self) -> Decision {
        let owner = id("a");
        let identity = self.sender.identity();
        let requester = match self.sender {
            Sender::LogDelivery => Requester::Service(Group::LOG_DELIVERY_SERVICE),
            _ => identity.as_ref().into(),
        };
        let bucket = bucket_name();
        let key = ObjectKey::parse("key").unwrap();
        let is_about_object = self.action.contains("Object") || self.action.contains("Multipart");
        decide(&Request {
            requester: &requester,
            action: Action::new(self.action),
            resource: if is_about_object {
                Resource::Object(&bucket, &key)
            } else {
                Resource::Bucket(&bucket)
            },
            bucket: Some(BucketFacts {
                id: BucketId::new(1),
                owner: &owner,
                account: &AccountNumber::parse(OWNER).unwrap(),
                tags: &[],
                tenant: "",
                policy: self.policy.as_ref(),
                acl: &self.bucket_acl,
                ownership: self.ownership,
                public_access: self.public_access,
                is_owner_locked_out: self.is_owner_locked_out,
            }),
            object: self.object.as_ref().map(|(owner, acl)| ObjectFacts {
                owner,
                acl,
                tags: &self.tags,
            }),
            context: &Context::new(),
        })
    }

    fn is_allowed(&self) -> bool {
        self.decide().is_allowed()
    }
}

#[test]
fn private_bucket_is_only_accessible_to_its_owners_account() {
    for sender in ALL_SENDERS {
        for action in [
            "s3:ListBucket",
            "s3:GetObject",
            "s3:PutObject",
            "s3:DeleteBucket",
            "s3:GetObjectTagging",
        ] {
            let expected = match sender {
                Sender::Owner => Decision::Allow(AllowReason::Owner),
                Sender::ClusterRoot => Decision::Allow(AllowReason::ClusterRoot),
                Sender::OwnersAllowedUser => {
                    Decision::Allow(AllowReason::IdentityPolicy(first_statement()))
                }
                Sender::OwnersDeniedUser => {
                    Decision::Deny(DenyReason::ByIdentityPolicy(first_statement()))
                }
                _ => Decision::Deny(DenyReason::NotGranted),
            };
            assert_eq!(
                Scenario::new(sender, action).decide(),
                expected,
                "{sender:?} {action}"
            );
        }
    }
}

#[test]
fn users_need_their_accounts_permission_if_a_policy_allows_the_account() {
    // Each row has the principal that the policy names, and the requesters that gain access through it.
    for (principal, gains_access) in [
        (
            "'*'".to_owned(),
            &[
                Sender::Anonymous,
                Sender::OwnersUser,
                Sender::Other,
                Sender::OthersAllowedUser,
                Sender::LogDelivery,
            ][..],
        ),
        (
            format!("{{'AWS': '{OTHER}'}}"),
            &[Sender::Other, Sender::OthersAllowedUser],
        ),
        (
            format!("{{'CanonicalUser': '{}'}}", id("b")),
            &[Sender::Other, Sender::OthersAllowedUser],
        ),
        (
            format!("{{'AWS': 'arn:aws:iam::{OTHER}:user/bob'}}"),
            &[Sender::OthersAllowedUser],
        ),
        (format!("{{'AWS': '{OWNER}'}}"), &[]),
        (
            format!("{{'AWS': 'arn:aws:iam::{OWNER}:user/ann'}}"),
            &[Sender::OwnersUser],
        ),
        (
            "{'Service': 'logging.s3.amazonaws.com'}".to_owned(),
            &[Sender::LogDelivery],
        ),
    ] {
        let policy = bucket_policy(&statement_for_all("Allow", &principal));
        for sender in ALL_SENDERS {
            let has_access_already = matches!(
                sender,
                Sender::Owner | Sender::OwnersAllowedUser | Sender::ClusterRoot
            );
            let scenario = Scenario {
                policy: Some(policy.clone()),
                ..Scenario::new(sender, "s3:GetObject")
            };
            let expected = has_access_already || gains_access.contains(&sender);
            assert_eq!(scenario.is_allowed(), expected, "{sender:?} {principal}");
        }
    }
}

#[test]
fn user_of_another_account_also_needs_a_grant_from_that_account() {
    let policy = Some(bucket_policy(&statement_for_all(
        "Allow",
        &format!("{{'AWS': 'arn:aws:iam::{OTHER}:user/bob'}}"),
    )));
    let scenario = Scenario {
        policy,
        ..Scenario::new(Sender::OthersUser, "s3:GetObject")
    };
    assert_eq!(
        scenario.decide(),
        Decision::Deny(DenyReason::NotGrantedByOwnAccount)
    );
}

#[test]
fn denial_applies_to_everyone_but_leaves_the_policy_to_the_owner() {
    let policy = Some(bucket_policy(&statement_for_all("Deny", "'*'")));
    for sender in ALL_SENDERS {
        for action in [
            "s3:GetObject",
            "s3:ListBucket",
            "s3:DeleteBucket",
            "s3:PutBucketPolicy",
            "s3:GetBucketPolicy",
            "s3:DeleteBucketPolicy",
        ] {
            let mut scenario = Scenario {
                policy: policy.clone(),
                ..Scenario::new(sender, action)
            };
            let is_exempt =
                action.ends_with("Policy") && matches!(sender, Sender::Owner | Sender::ClusterRoot);
            assert_eq!(scenario.is_allowed(), is_exempt, "{sender:?} {action}");
            scenario.is_owner_locked_out = true;
            let is_cluster_root = is_exempt && sender == Sender::ClusterRoot;
            assert_eq!(
                scenario.is_allowed(),
                is_cluster_root,
                "{sender:?} {action}, locked out"
            );
        }
    }
}

#[test]
fn owner_locked_out_of_the_policy_can_delete_the_bucket() {
    let statement = "{'Effect': 'Deny', 'Principal': '*', 'Action': ['s3:PutBucketPolicy', 's3:GetBucketPolicy', 's3:DeleteBucketPolicy'],
        'Resource': ['arn:aws:s3:::photos', 'arn:aws:s3:::photos/*']}";
    let policy = Some(bucket_policy(statement));
    let scenario = |sender, action| Scenario {
        policy: policy.clone(),
        is_owner_locked_out: true,
        ..Scenario::new(sender, action)
    };
    assert!(!scenario(Sender::Owner, "s3:GetBucketPolicy").is_allowed());
    assert!(scenario(Sender::Owner, "s3:DeleteBucket").is_allowed());
    assert!(!scenario(Sender::OwnersAllowedUser, "s3:PutBucketPolicy").is_allowed());
}

#[test]
fn explicit_denial_overrides_acl() {
    let statement = "{'Effect': 'Deny', 'Principal': '*', 'Action': 's3:ListBucket', 'Resource': 'arn:aws:s3:::photos'}";
    let scenario = Scenario {
        policy: Some(bucket_policy(statement)),
        bucket_acl: CannedAcl::AuthenticatedRead.for_bucket(&id("a")),
        ..Scenario::new(Sender::Other, "s3:ListBucket")
    };
    assert_eq!(
        scenario.decide(),
        Decision::Deny(DenyReason::ByBucketPolicy(StatementName {
            index: 0,
            sid: None
        }))
    );
    assert!(
        Scenario {
            policy: None,
            ..scenario
        }
        .is_allowed()
    );
}

/// Access of other accounts to a bucket and an object, for all combinations of four canned ACLs.
#[test]
fn canned_acls_give_other_accounts_the_documented_access() {
    let owner = id("a");
    for sender in [
        Sender::Anonymous,
        Sender::Other,
        Sender::OthersUser,
        Sender::OthersAllowedUser,
    ] {
        for bucket in [
            CannedAcl::Private,
            CannedAcl::PublicRead,
            CannedAcl::PublicReadWrite,
            CannedAcl::AuthenticatedRead,
        ] {
            for object in [
                CannedAcl::Private,
                CannedAcl::PublicRead,
                CannedAcl::PublicReadWrite,
                CannedAcl::AuthenticatedRead,
            ] {
                let may = |action| {
                    let scenario = Scenario {
                        bucket_acl: bucket.for_bucket(&owner),
                        object: Some((owner.clone(), object.for_object(&owner, &owner).unwrap())),
                        ..Scenario::new(sender, action)
                    };
                    scenario.is_allowed()
                };
                let has_account = sender != Sender::OthersUser;
                let reads = |canned| match canned {
                    CannedAcl::PublicRead | CannedAcl::PublicReadWrite => has_account,
                    CannedAcl::AuthenticatedRead => has_account && sender != Sender::Anonymous,
                    _ => false,
                };
                let writes = has_account && bucket == CannedAcl::PublicReadWrite;
                let label = format!("{sender:?} {bucket:?} {object:?}");
                assert_eq!(may("s3:ListBucket"), reads(bucket), "{label}");
                assert_eq!(may("s3:GetObject"), reads(object), "{label}");
                assert_eq!(may("s3:PutObject"), writes, "{label}");
                assert_eq!(may("s3:DeleteObject"), writes, "{label}");
                for action in [
                    "s3:GetBucketAcl",
                    "s3:PutBucketAcl",
                    "s3:GetObjectAcl",
                    "s3:PutObjectAcl",
                    "s3:GetObjectTagging",
                    "s3:DeleteBucket",
                    "s3:DeleteObjectVersion",
                ] {
                    assert!(!may(action), "{label} {action}");
                }
            }
        }
    }
}

#[test]
fn acl_permission_allows_only_its_own_actions() {
    for permission in Permission::ALL {
        let acl = Acl::new(vec![Grant::to(&id("b"), permission)]).unwrap();
        for (action, is_objects, needed) in [
            ("s3:ListBucket", false, Permission::Read),
            ("s3:PutObject", false, Permission::Write),
            ("s3:DeleteObject", false, Permission::Write),
            ("s3:GetBucketAcl", false, Permission::ReadAcp),
            ("s3:PutBucketAcl", false, Permission::WriteAcp),
            ("s3:GetObject", true, Permission::Read),
            ("s3:GetObjectVersion", true, Permission::Read),
            ("s3:GetObjectAcl", true, Permission::ReadAcp),
            ("s3:PutObjectAcl", true, Permission::WriteAcp),
        ] {
            let mut scenario = Scenario::new(Sender::Other, action);
            if is_objects {
                scenario.object = Some((id("a"), acl.clone()));
            } else {
                scenario.bucket_acl = acl.clone();
            }
            assert_eq!(
                scenario.is_allowed(),
                permission.includes(needed),
                "{permission:?} {action}"
            );
            scenario.sender = Sender::OthersUser;
            assert!(
                !scenario.is_allowed(),
                "a grant to an account does not extend to its users"
            );
        }
    }
}

#[test]
fn object_of_another_account_is_controlled_by_that_account() {
    let foreign = (id("b"), Acl::private(&id("b")));
    let scenario = |sender, action| Scenario {
        object: Some(foreign.clone()),
        ..Scenario::new(sender, action)
    };
    for action in [
        "s3:GetObject",
        "s3:GetObjectAcl",
        "s3:PutObjectAcl",
        "s3:GetObjectAttributes",
    ] {
        assert!(scenario(Sender::Other, action).is_allowed(), "{action}");
        assert!(!scenario(Sender::Owner, action).is_allowed(), "{action}");
        let policy = Some(bucket_policy(&statement_for_all("Allow", "'*'")));
        assert!(
            !Scenario {
                policy,
                ..scenario(Sender::Owner, action)
            }
            .is_allowed(),
            "{action}: the bucket owner cannot grant this"
        );
        let enforced = Scenario {
            ownership: Ownership::BucketOwnerEnforced,
            ..scenario(Sender::Owner, action)
        };
        assert!(enforced.is_allowed(), "{action}");
        assert!(
            !Scenario {
                sender: Sender::Other,
                ..enforced
            }
            .is_allowed(),
            "{action}"
        );
    }
    for action in [
        "s3:DeleteObject",
        "s3:DeleteObjectVersion",
        "s3:PutObjectTagging",
        "s3:PutObjectRetention",
        "s3:PutObject",
    ] {
        assert!(scenario(Sender::Owner, action).is_allowed(), "{action}");
        assert!(!scenario(Sender::Other, action).is_allowed(), "{action}");
    }
    let full_control = CannedAcl::BucketOwnerFullControl
        .for_object(&id("b"), &id("a"))
        .unwrap();
    let shared = Scenario {
        object: Some((id("b"), full_control)),
        ..Scenario::new(Sender::Owner, "s3:GetObjectAcl")
    };
    assert!(shared.is_allowed());
}

#[test]
fn creator_of_an_upload_can_list_and_abort_it() {
    for action in ["s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"] {
        let upload = Some((id("b"), Acl::default()));
        let scenario = |sender| Scenario {
            object: upload.clone(),
            ..Scenario::new(sender, action)
        };
        assert!(scenario(Sender::Other).is_allowed());
        assert!(scenario(Sender::Owner).is_allowed());
        assert!(!scenario(Sender::Anonymous).is_allowed());
        assert!(!Scenario::new(Sender::Other, action).is_allowed());
    }
}

#[test]
fn owner_needs_no_acl_grant() {
    for action in [
        "s3:GetBucketAcl",
        "s3:PutBucketAcl",
        "s3:ListBucket",
        "s3:GetObject",
    ] {
        let none = Some((id("a"), Acl::default()));
        let scenario = Scenario {
            bucket_acl: Acl::default(),
            object: none,
            ..Scenario::new(Sender::Owner, action)
        };
        assert!(scenario.is_allowed(), "{action}");
    }
}

#[test]
fn restricted_public_bucket_is_accessible_to_owners_account_and_services() {
    let policy = Some(bucket_policy(&statement_for_all("Allow", "'*'")));
    for sender in ALL_SENDERS {
        let mut scenario = Scenario {
            policy: policy.clone(),
            ..Scenario::new(sender, "s3:GetObject")
        };
        let was_allowed = scenario.is_allowed();
        scenario.public_access.restrict_public_buckets = true;
        let is_exempt = !matches!(
            sender,
            Sender::Anonymous | Sender::Other | Sender::OthersUser | Sender::OthersAllowedUser
        );
        assert_eq!(
            scenario.is_allowed(),
            was_allowed && is_exempt,
            "{sender:?}"
        );
        if !is_exempt {
            assert_eq!(
                scenario.decide(),
                Decision::Deny(DenyReason::PublicAccessRestricted),
                "{sender:?}"
            );
        }
    }
}

#[test]
fn conditions_on_object_tags_use_the_stored_tags() {
    let statement = "{'Effect': 'Allow', 'Principal': '*', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/*',
        'Condition': {'StringEquals': {'s3:ExistingObjectTag/security': 'public'}}}";
    let policy = Some(bucket_policy(statement));
    let reads = |tags: &[(&str, &str)]| {
        let tags = tags
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        Scenario {
            policy: policy.clone(),
            tags,
            ..Scenario::new(Sender::Other, "s3:GetObject")
        }
        .is_allowed()
    };
    assert!(reads(&[("security", "public")]));
    assert!(reads(&[("a", "b"), ("security", "public")]));
    assert!(!reads(&[("security", "private")]));
    assert!(!reads(&[("Security", "public")]));
    assert!(!reads(&[]));
}

#[test]
fn policy_can_limit_listings_to_a_prefix() {
    let statement = "{'Effect': 'Allow', 'Principal': {'AWS': '*'}, 'Action': 's3:ListBucket', 'Resource': 'arn:aws:s3:::photos',
        'Condition': {'StringLike': {'s3:prefix': 'public/*'}}}";
    let policy = bucket_policy(statement);
    let owner = id("a");
    let other = id("b");
    let name = bucket_name();
    let other = root(&account(OTHER, &other));
    let requester = Requester::Principal(&other);
    let lists = |prefix| {
        let mut context = Context::new();
        context.add_text("s3:prefix", prefix);
        let request = Request {
            requester: &requester,
            action: Action::new("s3:ListBucket"),
            resource: Resource::Bucket(&name),
            bucket: Some(BucketFacts {
                id: BucketId::new(1),
                owner: &owner,
                account: &AccountNumber::parse(OWNER).unwrap(),
                tags: &[],
                tenant: "",
                policy: Some(&policy),
                acl: &Acl::private(&owner),
                ownership: Ownership::BucketOwnerEnforced,
                public_access: PublicAccessBlock::default(),
                is_owner_locked_out: false,
            }),
            object: None,
            context: &context,
        };
        decide(&request).is_allowed()
    };
    assert!(lists("public/object"));
    assert!(!lists("private/object"));
}

#[test]
fn own_account_decides_actions_without_a_bucket() {
    let name = bucket_name();
    for (sender, expected) in [
        (Sender::Owner, true),
        (Sender::ClusterRoot, true),
        (Sender::OwnersUser, false),
        (Sender::OwnersAllowedUser, true),
        (Sender::OwnersDeniedUser, false),
        (Sender::Anonymous, false),
    ] {
        let identity = sender.identity();
        let requester = Requester::from(identity.as_ref());
        for (action, resource) in [
            ("s3:ListAllMyBuckets", Resource::Service),
            ("s3:CreateBucket", Resource::Bucket(&name)),
        ] {
            let request = Request {
                requester: &requester,
                action: Action::new(action),
                resource,
                bucket: None,
                object: None,
                context: &Context::new(),
            };
            assert_eq!(
                decide(&request).is_allowed(),
                expected,
                "{sender:?} {action}"
            );
        }
    }
}

#[test]
fn decisions_display_their_reason() {
    let scenario = Scenario::new(Sender::Anonymous, "s3:GetObject");
    assert_eq!(
        scenario.decide().to_string(),
        "denied: not granted by ownership, policy or access control list"
    );
    let object = Some((
        id("a"),
        CannedAcl::PublicRead
            .for_object(&id("a"), &id("a"))
            .unwrap(),
    ));
    let public = Scenario { object, ..scenario };
    assert_eq!(
        public.decide().to_string(),
        "allowed: access control list, grant to AllUsers"
    );
    let policy = Some(bucket_policy(&statement_for_all("Deny", "'*'")));
    assert_eq!(
        Scenario { policy, ..public }.decide().to_string(),
        "denied: bucket policy, statement 0"
    );
}
