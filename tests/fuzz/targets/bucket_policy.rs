//! Policies of buckets and identities. No document causes a panic. A parsed policy must be able to evaluate
//! every request.

#![no_main]

use cairn_fuzz::NOW;
use cairn_policy::context::{Context, Value};
use cairn_policy::policy::{Attachment, Evaluation, Policy, PolicyRequest};
use cairn_policy::requester::Requester;
use cairn_policy::{Action, CanonicalId, Identity, Resource};
use cairn_types::name::{BucketName, ObjectKey};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let Some((flags, document)) = input.split_first() else {
        return;
    };
    let name = BucketName::parse("bucket").expect("a valid bucket name");
    let attachment = match flags % 4 {
        0 | 1 => Attachment::Bucket {
            name: &name,
            is_lax: flags % 4 == 1,
        },
        _ => Attachment::Identity,
    };
    let Ok(policy) = Policy::parse(document, attachment) else {
        return;
    };
    let public = policy.is_public();
    let names = policy.principals().count();
    let again = Policy::parse(document, attachment).expect("the document was parsed before");
    assert_eq!(policy, again);
    assert_eq!(
        (public, names),
        (again.is_public(), again.principals().count())
    );
    let text = String::from_utf8_lossy(document);
    let has_conditions = text.contains("Condition") || text.contains('\\');
    let is_of_identity = matches!(attachment, Attachment::Identity);
    check_evaluations(&policy, &name, public || has_conditions || is_of_identity);
});

fn check_evaluations(policy: &Policy, bucket: &BucketName, may_be_public: bool) {
    let id = CanonicalId::parse("ann").expect("a valid id");
    let identity = Identity::standalone(id, "111122223333", "Ann");
    let user = Requester::Principal(&identity);
    let key = ObjectKey::parse("a/b*?${aws:username}").expect("a key");
    let full = context();
    let empty = Context::new();
    for requester in [
        Requester::Anonymous,
        user,
        Requester::Service("logging.s3.amazonaws.com"),
    ] {
        for (action, resource) in [
            ("s3:GetObject", Resource::Object(bucket, &key)),
            ("s3:ListBucket", Resource::Bucket(bucket)),
            ("s3:PutBucketPolicy", Resource::Bucket(bucket)),
            ("s3:ListAllMyBuckets", Resource::Service),
        ] {
            for context in [&full, &empty] {
                let evaluation = policy.evaluate(&PolicyRequest {
                    requester: &requester,
                    action: Action::new(action),
                    resource,
                    tenant: "",
                    context,
                });
                // A policy without conditions may allow anonymous requests only if it is public.
                let allows_anonymous = matches!(requester, Requester::Anonymous)
                    && matches!(evaluation, Evaluation::Allow(_));
                assert!(!allows_anonymous || may_be_public);
            }
        }
    }
}

fn context() -> Context {
    let mut context = Context::new();
    context.add_text("aws:username", "ann");
    context.add_text("s3:prefix", "a/");
    context.add_text("s3:ExistingObjectTag/team", "one");
    context.add("s3:max-keys", Value::Number(7));
    context.add("aws:SecureTransport", Value::Flag(true));
    context.add("aws:CurrentTime", Value::Time(NOW));
    context.add("aws:SourceIp", Value::Address([192, 0, 2, 7].into()));
    context.add(
        "aws:SourceIp",
        Value::Address([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1].into()),
    );
    context
}
