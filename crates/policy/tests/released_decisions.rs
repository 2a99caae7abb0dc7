//! Anonymous callers, standalone users and the root user get the decisions of the last release without IAM.
//!
//! `golden/decisions.txt` was computed by that release's engine. Each line has a letter per request (`A` allowed,
//! `.` denied, `R` reserved for the owner), then the effect, principal and condition of the bucket policy.

#![cfg(test)]

use cairn_policy::acl::CannedAcl;
use cairn_policy::authorization::{
    BucketFacts, Decision, DenyReason, ObjectFacts, Request, decide,
};
use cairn_policy::context::Context;
use cairn_policy::ownership::Ownership;
use cairn_policy::policy::{Attachment, Policy};
use cairn_policy::public_access::PublicAccessBlock;
use cairn_policy::{AccountNumber, Action, CanonicalId, Identity, Resource};
use cairn_types::id::BucketId;
use cairn_types::name::{BucketName, ObjectKey};

const ACTIONS: [&str; 4] = [
    "s3:GetObject",
    "s3:PutObject",
    "s3:AbortMultipartUpload",
    "s3:PutBucketPolicy",
];

fn id(text: &str) -> CanonicalId {
    CanonicalId::parse(text).unwrap()
}

/// Decides each action for each caller.
fn letters(resource: Resource<'_>, bucket: BucketFacts<'_>, object: ObjectFacts<'_>) -> String {
    let user = |name, tenant| Some(Identity::standalone(id(name), tenant, "Name"));
    let callers = [
        None,
        Some(Identity::root(id("f00d"))),
        user("alice", ""),
        user("bob", "lab"),
        user("lab$eve", ""),
    ];
    let mut letters = String::new();
    for caller in &callers {
        for action in ACTIONS.map(Action::new) {
            let requester = &caller.as_ref().into();
            let context = &Context::new();
            let request = Request {
                requester,
                action,
                resource,
                bucket: Some(bucket),
                object: Some(object),
                context,
            };
            letters.push(match decide(&request) {
                Decision::Allow(_) => 'A',
                Decision::Deny(DenyReason::ReservedForOwner) => 'R',
                Decision::Deny(_) => '.',
            });
        }
    }
    letters
}

fn decisions(elements: &str) -> String {
    let name = BucketName::parse("photos").unwrap();
    let key = ObjectKey::parse("key").unwrap();
    let text = format!(
        r#"{{"Version":"2012-10-17","Statement":{{"Action":"*","Resource":"*",{elements}}}}}"#
    );
    let policy = Policy::parse(
        text.as_bytes(),
        Attachment::Bucket {
            name: &name,
            is_lax: true,
        },
    )
    .unwrap();
    let mut all = String::new();
    for owner in &["alice", "f00d"].map(id) {
        for (ownership, canned, is_strict) in [
            (Ownership::BucketOwnerEnforced, CannedAcl::Private, false),
            (Ownership::ObjectWriter, CannedAcl::Private, false),
            (Ownership::ObjectWriter, CannedAcl::AuthenticatedRead, false),
            (Ownership::ObjectWriter, CannedAcl::PublicReadWrite, true),
        ] {
            let bucket = BucketFacts {
                id: BucketId::new(1),
                owner,
                account: &AccountNumber::default(),
                tags: &[],
                tenant: "",
                policy: Some(&policy),
                acl: &canned.for_bucket(owner),
                ownership,
                public_access: PublicAccessBlock {
                    restrict_public_buckets: is_strict,
                    ..PublicAccessBlock::default()
                },
                is_owner_locked_out: is_strict,
            };
            for writer in [owner, &id("bob")] {
                let object = ObjectFacts {
                    owner: writer,
                    acl: &canned.for_object(writer, owner).unwrap(),
                    tags: &[],
                };
                all += &letters(Resource::Object(&name, &key), bucket, object);
            }
        }
    }
    all
}

#[test]
fn released_callers_get_the_released_decisions() {
    for line in include_str!("golden/decisions.txt").lines() {
        let (expected, elements) = line.split_once(' ').unwrap();
        assert_eq!(decisions(elements), expected, "{elements}");
    }
}
