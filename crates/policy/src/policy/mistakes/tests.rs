use super::*;
use crate::testing::named;

/// Returns the mistakes of a denial with these elements.
fn of_denial(elements: &str) -> Vec<Mistake> {
    let statement = format!("{{'Effect': 'Deny', {elements}}}");
    named(&statement).policy.mistakes()
}

fn on(action: &str, resource: &str) -> String {
    format!("'Action': '{action}', 'Resource': '{resource}'")
}

fn testing(operator: &str, key: &str) -> String {
    on("s3:GetObject", "*") + &format!(", 'Condition': {{'{operator}': {{'{key}': 'x'}}}}")
}

#[test]
fn denial_that_never_matches_is_reported_with_the_cure() {
    for (elements, cure) in [
        (on("s3:DeleteObjects", "*"), "did you mean s3:DeleteObject?"),
        (on("S3:deleteobjcet*", "*"), "did you mean s3:DeleteObject?"),
        (on("s3:ListBuckets", "*"), "mean s3:ListAllMyBuckets?"),
        (on("s3:CopyObject", "*"), "did you mean s3:PutObject?"),
        (on("s4:GetObject", "*"), "did you mean s3:GetObject?"),
        (on("iam:CreateUsers", "*"), "did you mean iam:CreateUser?"),
        (on("admin:DeleteUsr", "*"), "did you mean admin:DeleteUser?"),
        (on("s3:Frobnicate", "*"), "no action \"s3:Frobnicate\"."),
        (on("s3:DeleteObject*", "arn:aws:s3:::b"), ":::BUCKET/*"),
        (on("s3:DeleteObject", "arn:aws:s3:::b/"), ":::BUCKET/*"),
        (on("s3:GetObject", "arn:aws:s3:eu::b/*"), ":::BUCKET/*"),
        (on("s3:ListBucket", "arn:aws:s3:::b/*"), ":::BUCKET."),
        (on("s3:ListAllMyBuckets", "arn:aws:s3:::b"), "\"*\""),
        (on("kms:Decrypt", "arn:aws:s3:::*"), "\"*\""),
        (on("s3:*", "arn:aws:s3:::b/${aws:usrname}"), "aws:username?"),
        (testing("StringLike", "aws:SourceIps"), "mean aws:SourceIp?"),
        (testing("StringLike", "asw:Referer"), "mean aws:Referer?"),
        (testing("StringLike", "s3:SourceIp"), "mean aws:SourceIp?"),
        (testing("StringLike", "Referer"), "mean aws:Referer?"),
        (
            testing("StringLike", "aws:PrincipalTags/a"),
            "PrincipalTag/a?",
        ),
        (testing("StringLike", "aws:SourceVpc"), "\"aws:SourceVpc\"."),
        (testing("StringLike", "s3:prefix"), "BUCKET/FOLDER/*"),
    ] {
        let mistakes = of_denial(&elements);
        assert_eq!(mistakes.len(), 1, "{elements}: {mistakes:?}");
        let text = mistakes[0].to_string();
        assert!(mistakes[0].is_void_denial, "{text}");
        assert!(text.starts_with("Statement[0]: "), "{text}");
        assert!(text.contains(cure), "{text}");
    }
}

#[test]
fn mistake_that_leaves_the_denial_in_force_is_no_void_denial() {
    for elements in [
        testing("StringNotLike", "aws:Refferer"),
        testing("StringLikeIfExists", "aws:Refferer"),
        "'NotAction': 's3:GetObjects', 'Resource': '*'".to_owned(),
        "'Action': ['s3:PutObject', 's3:ListBucket'], 'Resource': 'arn:aws:s3:::b/*'".to_owned(),
    ] {
        let mistakes = of_denial(&elements);
        assert_eq!(mistakes.len(), 1, "{elements}: {mistakes:?}");
        assert!(!mistakes[0].is_void_denial, "{elements}");
    }
}

#[test]
fn names_of_aws_minio_and_identity_providers_are_no_mistakes() {
    let actions = "* s3:* s3:getobject s3:Describe* s3:CreateAccessPoint s3:ForceDeleteBucket kms:Encrypt \
        iam:ChangePassword admin:Heal admin:SomethingNew ec2:RunInstances sqs:AddPermission";
    let keys = "aws:MultiFactorAuthPresent s3:ExistingObjectTag/a kms:EncryptionContext:a jwt:username \
        id.example.com/realms/a:sub localhost:8080/a:aud iam:AWSServiceName sts:ExternalId ec2:Region";
    let resources = [
        on("s3:ListBucket", "arn:aws:s3:::${aws:PrincipalTag/team}"),
        on("s3:GetObject", "arn:aws:s3:::b*"),
        on("s3:GetObject", "arn:*:*:*:*:*"),
        on("s3:ListAllMyBuckets", "arn:aws:s3:::*"),
        on("s3:*", "arn:aws:s3::tenant:b"),
        on("s3:*", "arn:aws:s3:::b/${$}{aws:x}/*"),
        on("iam:*", "arn:aws:iam:::user/${aws:username}"),
    ];
    let actions = actions.split(' ').map(|action| on(action, "*"));
    let keys = keys.split(' ').map(|key| testing("StringLike", key));
    for elements in actions.chain(keys).chain(resources) {
        assert_eq!(of_denial(&elements), [], "{elements}");
    }
}

#[test]
fn variable_without_the_version_is_reported() {
    let text = r#"{"Statement": {"Effect": "Deny", "Action": "*", "Resource": "arn:aws:s3:::${aws:username}"}}"#;
    let policy = Policy::parse(text.as_bytes(), Attachment::Identity).unwrap();
    assert!(policy.mistakes()[0].to_string().contains("2012-10-17"));
}

#[test]
fn search_ends_with_its_budget_and_invents_nothing() {
    let actions = |action: &str| {
        let list = vec![action; 5_000].join(", ");
        format!("'Action': [{list}, 's3:Unseen'], 'Resource': '*'")
    };
    assert_eq!(of_denial(&actions("'s3:*?*?*?*Object'")), []);
    assert_eq!(of_denial(&actions("'s3:GetObjcet'")).len(), 1);
}
