//! Actions of IAM and STS, trust policies and built-in policies.

use super::case::{Case, GET, everything, unrelated};
use super::*;
use crate::{Arn, Provider, WebIdentity, managed};

/// Whether the caller may assume a role of `OWNER` whose trust policy has these elements.
fn assumes(caller: TrustCaller<'_>, elements: &str) -> bool {
    let text = document(&format!(
        "{{'Effect': 'Allow', 'Action': 'sts:AssumeRole', {elements}}}"
    ));
    let request = TrustRequest {
        caller,
        action: Action::new("sts:AssumeRole"),
        role: &Arn::parse("arn:aws:iam::111111111111:role/target").unwrap(),
        policy: &Policy::parse(&text, Attachment::Trust).unwrap(),
        context: &Context::new(),
    };
    decide_trust(&request).is_allowed()
}

#[test]
fn trust_policy_is_always_needed_and_sometimes_enough() {
    let ann = "arn:aws:iam::111111111111:user/ann";
    let foreign = "arn:aws:iam::222222222222:user/ann";
    let role = "arn:aws:iam::111111111111:role/reader";
    let in_ceph = || Case {
        convention: Convention::Ceph,
        ..Case::user(OTHER)
    };
    for (case, principal, expected) in [
        (Case::user(OWNER), ann, true),
        (Case::user(OWNER), OWNER, false),
        (Case::user(OWNER).with(everything()), OWNER, true),
        (Case::user(OWNER).with(everything()), role, false),
        (Case::user(OWNER).with(rule("Deny", "sts:*")), ann, false),
        (Case::user(OWNER).scoped(unrelated()), ann, false),
        (
            Case::user(OWNER)
                .in_session(SessionKind::Federated)
                .scoped(everything()),
            ann,
            false,
        ),
        (Case::role(OWNER), role, true),
        (Case::role(OWNER).bounded(unrelated()), role, false),
        (Case::role(OWNER).scoped(unrelated()), "*", false),
        (Case::user(OTHER), foreign, false),
        (Case::user(OTHER).with(everything()), foreign, true),
        (in_ceph(), foreign, false),
        (in_ceph().with(everything()), foreign, true),
        (in_ceph(), OTHER, false),
        (Case::standalone(), DEFAULT_ACCOUNT, false),
        (Case::new(Subject::ClusterRoot(id("c"))), OWNER, false),
        (
            Case::new(Subject::ClusterRoot(id("c"))),
            DEFAULT_ACCOUNT,
            true,
        ),
    ] {
        let elements = format!("'Principal': {{'AWS': '{principal}'}}");
        assert_eq!(
            assumes(TrustCaller::Signed(&case.identity()), &elements),
            expected,
            "{principal} {case:?}"
        );
    }
}

#[test]
fn external_users_need_their_provider_named_and_supply_only_its_keys() {
    let arn = |name| format!("arn:aws:iam::111111111111:oidc-provider/{name}");
    let oidc = |name| Provider::Oidc(Arn::parse(&arn(name)).unwrap());
    for (provider, principal, key, expected) in [
        (oidc("a.org/R"), arn("a.org/R"), "a.org/R:userid", true),
        (oidc("a.org"), "a.org".to_owned(), "a.org:userid", true),
        (oidc("a.org"), arn("a.org"), "a.org:sub", false),
        (oidc("a.org"), arn("b.org"), "a.org:userid", false),
        (oidc("aws"), arn("aws"), "aws:userid", false),
        (oidc("ldap"), "ldap".to_owned(), "ldap:userid", false),
        (Provider::Ldap, "ldap".to_owned(), "ldap:userid", true),
    ] {
        let user = WebIdentity {
            provider,
            claims: pairs(&[("userid", "x"), ("sub", "y")]),
        };
        let elements = format!(
            "'Principal': {{'Federated': '{principal}'}}, 'Condition': {{'StringEquals': {{'{key}': 'x'}}}}"
        );
        assert_eq!(
            assumes(TrustCaller::Web(&user), &elements),
            expected,
            "{elements}"
        );
        assert!(!assumes(
            TrustCaller::Web(&user),
            "'Principal': {'AWS': '*'}"
        ));
    }
}

#[test]
fn kind_of_credentials_limits_the_actions() {
    let actions = [
        "iam:ListUsers",
        "sts:GetFederationToken",
        "sts:GetSessionToken",
        "kms:Decrypt",
    ];
    let admin = || Case::user(OWNER).with(everything());
    for (case, expected) in [
        (admin(), [true; 4]),
        (Case::new(Subject::ClusterRoot(id("c"))), [true; 4]),
        (
            Case::user(OWNER).with(rule("Deny", "*")),
            [false, false, true, false],
        ),
        (Case::standalone(), [false, false, true, true]),
        (
            admin().in_session(SessionKind::User),
            [false, false, false, true],
        ),
        (
            admin()
                .in_session(SessionKind::Federated)
                .scoped(everything()),
            [false, false, false, true],
        ),
        (
            Case::role(OWNER).with(everything()),
            [true, false, false, true],
        ),
    ] {
        assert_eq!(
            actions.map(|action| case.may(action, "*")),
            expected,
            "{case:?}"
        );
        assert!(case.may("sts:GetCallerIdentity", "*"));
        assert!(!case.may("iam:GetUser", "arn:aws:iam::222222222222:user/ann"));
    }
}

#[test]
fn built_in_policies_allow_what_their_names_promise() {
    for (name, expected) in [
        ("AdministratorAccess", [true; 4]),
        ("PowerUserAccess", [true, true, false, false]),
        ("ReadOnlyAccess", [true, false, true, false]),
        ("SecurityAudit", [false, false, true, false]),
        ("AmazonS3FullAccess", [true, true, false, false]),
        ("AmazonS3ReadOnlyAccess", [true, false, false, false]),
        ("IAMFullAccess", [false, false, true, true]),
        ("IAMReadOnlyAccess", [false, false, true, false]),
        ("AmazonSNSFullAccess", [false; 4]),
        ("AWSDenyAll", [false; 4]),
    ] {
        let policy = managed::by_arn(&format!("arn:aws:iam::aws:policy/{name}")).unwrap();
        let case = Case::user(OWNER).with(policy.policy.clone());
        let actions = [GET, "s3:PutObject", "iam:GetUser", "iam:CreateUser"];
        assert_eq!(
            actions.map(|action| case.may(action, "*")),
            expected,
            "{name}"
        );
    }
}

#[test]
fn ids_of_built_in_policies_are_stable() {
    let mut policies: Vec<_> = managed::all().iter().collect();
    policies.sort_by_key(|policy| &policy.id);
    let names: Vec<&str> = policies.iter().map(|policy| policy.name).collect();
    assert_eq!(policies[12].id, "ANPABUILTIN0000000012");
    assert_eq!(
        names.join(" "),
        "AdministratorAccess PowerUserAccess ReadOnlyAccess SecurityAudit AWSDenyAll \
         AmazonS3FullAccess AmazonS3ReadOnlyAccess IAMFullAccess IAMReadOnlyAccess AmazonSNSFullAccess \
         AmazonSNSReadOnlyAccess AmazonSQSFullAccess AmazonSQSReadOnlyAccess"
    );
}
