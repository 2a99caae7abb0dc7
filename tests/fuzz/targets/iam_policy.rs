//! ARNs, and identity, session and trust policies. A document keeps its meaning in its stored form, and grants
//! nothing as a boundary or a session policy.

#![no_main]

use cairn_fuzz::NOW;
use cairn_policy::authorization::{TrustCaller, TrustRequest, decide_action, decide_trust};
use cairn_policy::context::Context;
use cairn_policy::policy::{Attachment, Policy, compact};
use cairn_policy::{
    AccountFacts, AccountNumber, Action, Arn, CanonicalId, Convention, Entity, Identity,
    NamedPolicy, Permissions, Session, SessionKind, Subject,
};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let Ok(text) = std::str::from_utf8(input) else {
        return;
    };
    if let Some(arn) = Arn::parse(text) {
        assert!(text == arn.to_string() || text == arn.to_text(Convention::Ceph));
    }
    if let Some(policy) = parse(text, Attachment::LaxIdentity) {
        check_identity_policy(policy);
    }
    if let Some(policy) = parse(text, Attachment::Trust) {
        // No trust policy is enough for a caller from another account.
        let decision = decide_trust(&TrustRequest {
            caller: TrustCaller::Signed(&role_session(&[], None)),
            action: Action::new("sts:AssumeRole"),
            role: &Arn::parse("arn:aws:iam::111122223333:role/target").expect("a valid ARN"),
            policy: &policy,
            context: &Context::new(),
        });
        assert!(!decision.is_allowed());
    }
});

fn parse(text: &str, attachment: Attachment<'_>) -> Option<Policy> {
    let policy = Policy::parse(text.as_bytes(), attachment).ok()?;
    assert_eq!(
        Policy::parse(compact(text).as_bytes(), attachment).as_ref(),
        Ok(&policy)
    );
    Some(policy)
}

fn check_identity_policy(policy: Policy) {
    let named = [NamedPolicy {
        name: "fuzzed".into(),
        policy: policy.into(),
    }];
    let allows = |policies, limit| {
        let identity = role_session(policies, limit);
        let action = Action::new("iam:GetUser");
        decide_action(&identity, action, "arn:aws:iam:::user/red", &Context::new()).is_allowed()
    };
    assert!(!allows(&[], named.first()));
    assert!(allows(&named, None) || !allows(&named, named.first()));
}

fn role_session(policies: &[NamedPolicy], limit: Option<&NamedPolicy>) -> Identity {
    let account = AccountFacts {
        number: AccountNumber::default(),
        owner: CanonicalId::parse("root").expect("a valid id"),
        display_name: String::new(),
    };
    let role = Entity {
        account,
        id: "AROA".into(),
        path: "/".into(),
        name: "reader".into(),
    };
    let permissions = Permissions {
        policies: policies.to_vec(),
        boundary: limit.cloned(),
        tags: vec![("team".into(), "red".into())],
        ..Permissions::default()
    };
    let session = Session {
        kind: SessionKind::Role,
        name: "job".into(),
        issued: NOW,
        policies: limit.map(|policy| vec![policy.clone()]),
        tags: vec![("site".into(), "é*".into()), ("site".into(), "red".into())],
        source_identity: None,
        web: None,
    };
    Identity::new(
        Subject::Role(role),
        permissions,
        Some(session),
        Convention::Aws,
    )
}
