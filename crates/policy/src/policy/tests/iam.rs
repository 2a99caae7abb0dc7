//! Documents of IAM, and the principals and keys of IAM in bucket policies.

use super::*;
use crate::testing::document;

#[test]
fn trust_policy_has_principals_and_actions_of_sts_only() {
    for (elements, expected) in [
        ("'Principal': {'Service': 'a.b'}, 'Action': 'sts:*'", Ok(())),
        ("'Action': 'sts:*'", Err(PolicyError::Missing("Principal"))),
        (
            "'NotPrincipal': '*', 'Action': 'sts:*'",
            Err(PolicyError::Prohibited("NotPrincipal")),
        ),
        (
            "'Principal': '*', 'Action': 'sts:*', 'Resource': '*'",
            Err(PolicyError::Prohibited("Resource")),
        ),
        (
            "'Principal': '*', 'Action': 's3:*'",
            Err(PolicyError::ActionInTrustPolicy),
        ),
    ] {
        let parsed = Policy::parse(
            &document(&format!("{{'Effect': 'Allow', {elements}}}")),
            Attachment::Trust,
        );
        assert_eq!(
            parsed
                .map_err(PolicyError::into_reason)
                .and_then(|policy| policy.check_principals([])),
            expected
        );
    }
}

#[test]
fn lax_identity_policy_ignores_only_the_wildcard_principal() {
    for (principal, expected) in [("'*'", true), ("{'AWS': '111111111111'}", false)] {
        let text = document(&format!(
            "{{'Effect': 'Allow', 'Principal': {principal}, 'Action': '*', 'Resource': '*'}}"
        ));
        assert_eq!(
            Policy::parse(&text, Attachment::LaxIdentity).is_ok(),
            expected
        );
    }
}

#[test]
fn compact_document_keeps_its_texts_and_their_order() {
    assert_eq!(
        compact(r#" { "z" : "é \" \\" , "a" : [ 1 ] } "#),
        r#"{"z":"é \" \\","a":[1]}"#
    );
}

fn denial(principal: &str, key: &str) -> Policy {
    of_statement(&format!(
        "{{'Effect': 'Deny', 'Principal': {{'AWS': '{principal}'}}, 'Action': 's3:*',
        'Resource': 'arn:aws:s3:::photos', 'Condition': {{'Null': {{'{key}': true}}}}}}"
    ))
    .unwrap()
}

#[test]
fn new_bucket_policy_names_only_principals_that_exist() {
    let bob = CanonicalId::parse("bob").unwrap();
    for (principal, exists) in [
        ("000000000000", true),
        ("arn:aws:iam:::root", true),
        ("arn:aws:iam:::user/bob", true),
        ("arn:aws:iam::000000000000:user/bob", true),
        ("arn:aws:iam:::user/eve", false),
        ("arn:aws:iam::111111111111:role/reader", true),
        ("arn:aws:sts::111111111111:federated-user/job", true),
        ("222222222222", false),
    ] {
        let policy = denial(principal, "aws:userid");
        let checked = policy
            .check_principals_with([(&bob, "")], |arn| arn.account.as_str() == "111111111111");
        assert_eq!(checked.is_ok(), exists, "{principal}");
    }
}

#[test]
fn keys_of_tags_and_sessions_are_supported() {
    for key in ["aws:PrincipalTag/a", "s3:BucketTag/a", "aws:tokenissuetime"] {
        let policy = denial("*", key);
        assert_eq!(policy.check_keys(), Ok(()));
    }
    for key in ["aws:PrincipalTag", "aws:PrincipalTag/", "aws:TagKeys/a"] {
        assert!(denial("*", key).check_keys().is_err(), "{key}");
        assert!(Context::new().add_checked(key, "").is_err(), "{key}");
    }
}
