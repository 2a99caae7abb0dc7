//! Boundaries, session policies, standalone users, and the reasons that requesters see.

use proptest::prelude::{prop_assert, proptest};
use proptest::sample::select;

use super::case::{Case, GET, everything, unrelated};
use super::*;

const USER: &str = "arn:aws:iam::111111111111:user/ann";
const ROLE: &str = "arn:aws:iam::111111111111:role/reader";
const SESSION: &str = "arn:aws:sts::111111111111:assumed-role/reader/job";
const FEDERATED: &str = "arn:aws:sts::111111111111:federated-user/job";
const BOB: &str = "arn:aws:iam:::user/bob";

#[test]
fn named_principal_determines_which_policies_limit_a_grant() {
    let federated = || {
        Case::user(OWNER)
            .in_session(SessionKind::Federated)
            .scoped(everything())
    };
    // Whether the request passes without an Allow in the identity policy, the boundary, the session policy.
    let outcomes = |case: Case| {
        let allowed = || case.clone().with(everything());
        assert!(allowed().reads());
        [
            case.reads(),
            allowed().bounded(unrelated()).reads(),
            allowed().scoped(unrelated()).reads(),
        ]
    };
    for (case, principal, expected) in [
        (Case::user(OWNER), USER, [true, true, false]),
        (federated(), USER, [true, false, false]),
        (Case::role(OWNER), ROLE, [true, false, false]),
        (Case::role(OWNER), SESSION, [true; 3]),
        (federated(), FEDERATED, [true; 3]),
        (Case::role(OWNER), "*", [true, false, false]),
        (Case::role(OWNER), OWNER, [false; 3]),
    ] {
        let mut case = case.naming("Allow", principal);
        assert_eq!(outcomes(case.clone()), expected, "{principal}");
        assert!(
            !case
                .clone()
                .with(everything())
                .naming("Deny", principal)
                .reads()
        );
        case.owner = account(OTHER, &id("b"));
        assert_eq!(outcomes(case), [false; 3], "{principal} across accounts");
    }
}

#[test]
fn limits_bind_owners_and_the_cluster_root() {
    let root = || Case::new(Subject::ClusterRoot(id("c")));
    for case in [
        root(),
        root().owned_by(id("c").as_str()),
        Case::standalone().owned_by("bob"),
    ] {
        let scoped = case.clone().scoped(rule("Allow", GET));
        assert!(scoped.reads() && !scoped.identity().is_root);
        assert!(!scoped.decide("s3:PutBucketPolicy").is_allowed());
        assert!(!case.clone().bounded(unrelated()).reads());
        assert!(!case.in_session(SessionKind::Federated).reads());
    }
}

#[test]
fn buckets_of_standalone_users_are_resources_of_the_default_account() {
    for case in [Case::standalone(), Case::user(DEFAULT_ACCOUNT)] {
        assert!(!case.clone().with(everything()).reads());
        let case = case.owned_by("alice");
        assert!(!case.reads() && case.clone().with(everything()).reads());
        assert!(!case.clone().naming("Allow", DEFAULT_ACCOUNT).reads());
        let mut public = case.naming("Allow", "*");
        assert!(public.reads());
        assert_eq!(
            public.decide("s3:PutBucketPolicy"),
            Decision::Deny(DenyReason::ReservedForOwner)
        );
        public.public_access.restrict_public_buckets = true;
        assert!(!public.reads());
        assert!(
            public
                .with(everything())
                .decide("s3:PutBucketPolicy")
                .is_allowed()
        );
    }
    assert!(
        !Case::user(OTHER)
            .with(everything())
            .owned_by("alice")
            .reads()
    );
}

#[test]
fn iam_users_write_as_the_standalone_owner_of_the_bucket() {
    for (case, expected) in [
        (Case::user(DEFAULT_ACCOUNT), "alice"),
        (Case::standalone(), "bob"),
        (Case::user(OTHER), id("b").as_str()),
    ] {
        let writer = case.owned_by("alice").with_request(GET, |request| {
            request
                .bucket
                .unwrap()
                .writer(request.requester.principal().unwrap())
                .clone()
        });
        assert_eq!(writer.as_str(), expected);
    }
}

#[test]
fn not_principal_exempts_only_the_named_requester_without_a_boundary() {
    for (case, principal, expected) in [
        (Case::user(OWNER), USER, true),
        (Case::user(OWNER), OWNER, false),
        (Case::user(OWNER).bounded(everything()), USER, false),
        (Case::role(OWNER), SESSION, true),
        (Case::role(OWNER), ROLE, false),
    ] {
        let statement = statement_for_all("Deny", &format!("{{'AWS': '{principal}'}}"));
        let policy = Some(bucket_policy(
            &statement.replace("Principal", "NotPrincipal"),
        ));
        assert_eq!(
            Case { policy, ..case }.with(everything()).reads(),
            expected,
            "{principal}"
        );
    }
}

#[test]
fn reasons_are_shown_to_those_who_could_look_them_up() {
    let denial = || named("{'Sid': 'Né\\n', 'Effect': 'Deny', 'Action': 's3:*', 'Resource': '*'}");
    let auditor = || Case::role(OWNER).with(rule("Allow", "iam:Simulate*"));
    let root = |number, letter| Case::new(Subject::AccountRoot(account(number, &id(letter))));
    for (case, expected) in [
        (Case::user(OWNER).with(denial()), None),
        (Case::standalone().naming("Deny", "*"), None),
        (auditor().scoped(unrelated()), None),
        (
            auditor().with(denial()),
            Some("identity policy P, statement 0 (N??)"),
        ),
        (
            auditor().with(everything()).bounded(rule("Allow", "iam:*")),
            Some("not allowed by permissions boundary P"),
        ),
        (root(OTHER, "b").naming("Deny", "*"), Some("bucket policy")),
        (
            root(OWNER, "a").naming("Deny", "*"),
            Some("bucket policy, statement 0"),
        ),
    ] {
        let shown = case.with_request(GET, |request| match decide(request) {
            Decision::Deny(reason) => disclose(request, &reason),
            Decision::Allow(reason) => panic!("{reason}"),
        });
        assert_eq!(shown.as_deref(), expected);
    }
}

#[test]
fn policies_that_take_too_many_steps_deny() {
    let policy = |operator: &str| {
        let values = vec!["'*b'"; 1_000].join(",");
        named(&format!(
            "{{'Effect': 'Allow', 'Action': '*', 'Resource': '*', 'Condition': {{'{operator}': {{'aws:Referer': [{values}]}}}}}}"
        ))
    };
    let mut case = Case::user(OWNER).with(policy("StringNotLike"));
    case.context.add_text("aws:Referer", &"a".repeat(100));
    assert!(case.reads());
    case.context.add_text("aws:Referer", &"a".repeat(8_000));
    assert_eq!(case.decide(GET), Decision::Deny(DenyReason::TooCostly));
}

fn requesters() -> Vec<Case> {
    let root = Case::new(Subject::ClusterRoot(id("c")));
    let mut cases = vec![root, Case::standalone()];
    for number in [OWNER, OTHER, DEFAULT_ACCOUNT] {
        cases.extend([Case::user(number), Case::role(number)]);
    }
    cases
        .into_iter()
        .flat_map(|case| {
            [
                case.clone().owned_by("bob"),
                case.clone().owned_by("alice"),
                case,
            ]
        })
        .collect()
}

fn policies() -> Vec<NamedPolicy> {
    vec![
        everything(),
        unrelated(),
        rule("Allow", GET),
        rule("Deny", GET),
    ]
}

proptest! {
    #[test]
    fn limits_never_widen_and_denials_always_hold(
        own in select(policies()),
        limit in select(policies()),
        effect in select(vec!["Allow", "Deny"]),
        principal in select(vec!["*", OWNER, OTHER, DEFAULT_ACCOUNT, USER, ROLE, SESSION, BOB]),
        action in select(vec![GET, "s3:PutBucketPolicy"]),
        is_restricted: bool,
    ) {
        let policy = Case::standalone().naming(effect, principal).policy;
        let denial = NamedPolicy { name: "missing".into(), policy: Policy::deny_all().into() };
        for case in requesters() {
            let mut case = Case { policy: policy.clone(), ..case }.with(own.clone());
            case.public_access.restrict_public_buckets = is_restricted;
            let is_allowed = case.decide(action).is_allowed();
            for add in [Case::bounded, Case::scoped] {
                let limited = add(case.clone(), limit.clone());
                prop_assert!(is_allowed || !limited.decide(action).is_allowed(), "{limited:?}");
            }
            for add in [Case::with, Case::bounded, Case::scoped] {
                prop_assert!(!add(case.clone(), denial.clone()).decide(action).is_allowed());
            }
        }
    }
}
