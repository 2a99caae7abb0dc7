//! Condition keys and variables of requesters and buckets.

use super::case::Case;
use super::*;

/// Returns whether a condition holds in an identity policy, and in a bucket policy.
fn holds(case: &Case, operator: &str, key: &str, value: &str) -> [bool; 2] {
    let elements = format!(
        "'Effect': 'Allow', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/*',
        'Condition': {{'{operator}': {{'{key}': '{value}'}}}}"
    );
    let policy = Some(bucket_policy(&format!("{{'Principal': '*', {elements}}}")));
    [
        case.clone().with(named(&format!("{{{elements}}}"))).reads(),
        Case {
            policy,
            ..case.clone()
        }
        .reads(),
    ]
}

#[test]
fn keys_describe_users_and_sessions() {
    let user = Case::user(OWNER);
    let role = Case::role(OWNER);
    for (case, key, value) in [
        (&user, "aws:username", "ann"),
        (&user, "aws:userid", "ID-ann"),
        (&user, "aws:PrincipalType", "User"),
        (&user, "aws:ResourceAccount", "${aws:PrincipalAccount}"),
        (&role, "aws:userid", "ID-reader:job"),
        (&role, "aws:PrincipalType", "AssumedRole"),
        (
            &role,
            "aws:PrincipalArn",
            "arn:aws:iam::111111111111:role/reader",
        ),
        (&role, "aws:TokenIssueTime", "1970-01-01T00:16:40Z"),
    ] {
        assert_eq!(holds(case, "StringEquals", key, value), [true; 2], "{key}");
    }
    assert_eq!(holds(&role, "Null", "aws:username", "true"), [true; 2]);
    assert_eq!(
        holds(&user, "Null", "aws:TokenIssueTime", "true"),
        [true; 2]
    );
}

#[test]
fn standalone_users_keep_their_values_in_bucket_policies() {
    let bob = Case::standalone().owned_by("alice");
    for (key, in_iam, in_bucket) in [
        ("aws:username", "bob", "Robert"),
        ("aws:PrincipalType", "User", "Account"),
        ("aws:PrincipalAccount", DEFAULT_ACCOUNT, "bob"),
        ("aws:ResourceAccount", DEFAULT_ACCOUNT, "alice"),
    ] {
        assert_eq!(holds(&bob, "StringEquals", key, in_iam), [true, false]);
        assert_eq!(holds(&bob, "StringEquals", key, in_bucket), [false, true]);
    }
}

#[test]
fn both_spellings_of_the_default_account_match() {
    for convention in [Convention::Aws, Convention::Ceph] {
        for (case, name) in [
            (Case::standalone(), "user/bob"),
            (Case::role(DEFAULT_ACCOUNT), "role/reader"),
        ] {
            let case = Case { convention, ..case }.owned_by("alice");
            for (field, expected) in [("", true), (DEFAULT_ACCOUNT, true), (OTHER, false)] {
                let arn = format!("arn:aws:iam::{field}:{name}");
                assert_eq!(
                    holds(&case, "ArnEquals", "aws:PrincipalArn", &arn),
                    [expected; 2]
                );
                assert_eq!(
                    holds(&case, "StringNotLike", "aws:PrincipalArn", &arn),
                    [!expected; 2]
                );
                assert_eq!(case.clone().naming("Allow", &arn).reads(), expected);
                let policy = named(&format!(
                    "{{'Effect': 'Allow', 'Action': '*', 'Resource': '{arn}'}}"
                ));
                let own = case.identity().subject_arn().to_text(convention);
                assert_eq!(case.clone().with(policy).may("iam:GetUser", &own), expected);
            }
        }
    }
}

#[test]
fn session_tags_replace_those_of_the_role_and_may_have_several_values() {
    let mut case = Case::role(OWNER);
    case.permissions.tags = pairs(&[("Team", "green"), ("Site", "north")]);
    case.session.as_mut().unwrap().tags = pairs(&[("team", "blue"), ("team", "red")]);
    case.tags = pairs(&[("Team", "red")]);
    for (key, value, expected) in [
        ("aws:PrincipalTag/Team", "green", false),
        ("aws:PrincipalTag/TEAM", "red", true),
        ("aws:PrincipalTag/Site", "north", true),
        ("aws:ResourceTag/team", "${aws:PrincipalTag/Team}", true),
        ("s3:BucketTag/Team", "${aws:PrincipalTag/Site}", false),
        ("s3:BucketTag/Team", "red", true),
        ("s3:BucketTag/None", "${aws:PrincipalTag/None}", false),
    ] {
        assert_eq!(
            holds(&case, "StringEquals", key, value),
            [expected; 2],
            "{key}"
        );
    }
}

#[test]
fn variables_work_in_all_fields_of_an_arn() {
    let own = "arn:aws:iam::${aws:PrincipalAccount}:user/${aws:username}";
    let mut case = Case::user(OWNER);
    assert!(holds(&case, "ArnLike", "aws:PrincipalArn", own)[0]);
    case = case.with(named(&format!(
        "{{'Effect': 'Allow', 'Action': '*',
        'Resource': ['{own}', 'arn:aws:s3:::photos/${{aws:PrincipalTag/team}}/*']}}"
    )));
    assert!(case.identity().needs_context());
    assert!(case.may("iam:GetUser", "arn:aws:iam::111111111111:user/ann"));
    assert!(!case.may("iam:GetUser", "arn:aws:iam::111111111111:user/bob"));
    for (team, expected) in [("red", true), ("blue", false), ("*", false)] {
        case.permissions.tags = pairs(&[("team", team)]);
        assert_eq!(case.reads(), expected, "{team}");
    }
}
