mod iam;

use cairn_types::name::ObjectKey;
use proptest::prelude::{any, prop_assert_eq, proptest};

use super::*;
use crate::context::Context;
use crate::identity::CanonicalId;
use crate::identity::Identity;

const BUCKET: &str = "photos";

fn parse_as(document: &str, attachment: Attachment<'_>) -> Result<Policy, PolicyError> {
    Policy::parse(document.replace('\'', "\"").as_bytes(), attachment)
        .map_err(PolicyError::into_reason)
}

/// Parses a bucket policy that is written with single quotes.
fn parse(document: &str) -> Result<Policy, PolicyError> {
    let name = BucketName::parse(BUCKET).unwrap();
    parse_as(
        document,
        Attachment::Bucket {
            name: &name,
            is_lax: false,
        },
    )
}

fn of_statement(statement: &str) -> Result<Policy, PolicyError> {
    parse(&format!(
        "{{'Version': '2012-10-17', 'Statement': [{statement}]}}"
    ))
}

/// Evaluates a request by an account (`None`: unsigned) for an object, or for the bucket if `key` is `None`.
fn evaluate(
    policy: &Policy,
    account: Option<&str>,
    action: &'static str,
    key: Option<&str>,
    context: &Context,
) -> Evaluation {
    let id = CanonicalId::parse(&"a".repeat(64)).unwrap();
    let identity = account.map(|tenant| Identity::standalone(id, tenant, ""));
    let requester = Requester::from(identity.as_ref());
    let bucket = BucketName::parse(BUCKET).unwrap();
    let key = key.map(|key| ObjectKey::parse(key).unwrap());
    let resource = match &key {
        Some(key) => Resource::Object(&bucket, key),
        None => Resource::Bucket(&bucket),
    };
    policy.evaluate(&PolicyRequest {
        requester: &requester,
        action: Action::new(action),
        resource,
        tenant: "",
        context,
    })
}

fn allows(policy: &Policy, account: Option<&str>, action: &'static str, key: Option<&str>) -> bool {
    matches!(
        evaluate(policy, account, action, key, &Context::new()),
        Evaluation::Allow(_)
    )
}

const READ: &str = "{'Effect': 'Allow', 'Principal': '*', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/*'}";

#[test]
fn document_has_one_statement_or_a_list() {
    for document in [
        format!("{{'Version': '2012-10-17', 'Id': 'mine', 'Statement': [{READ}]}}"),
        format!("{{'Version': '2008-10-17', 'Statement': {READ}}}"),
        format!("{{'Statement': [{READ}, {READ}]}}\n"),
    ] {
        let policy = parse(&document).unwrap_or_else(|error| panic!("{document}: {error}"));
        assert!(allows(&policy, None, "s3:GetObject", Some("a")));
        assert_eq!(policy.principals().next(), Some(&NamedPrincipal::Everyone));
    }
    let named = parse(&format!("{{'Id': 'mine', 'Statement': {READ}}}")).unwrap();
    assert_eq!(named.id(), Some("mine"));
}

#[test]
fn malformed_documents_are_rejected_with_the_messages_of_aws() {
    for (document, message) in [
        (
            String::new(),
            "Policies must be valid JSON and the first byte must be '{'",
        ),
        (
            format!("\n{{'Statement': {READ}}}"),
            "Policies must be valid JSON and the first byte must be '{'",
        ),
        (
            "[]".to_owned(),
            "Policies must be valid JSON and the first byte must be '{'",
        ),
        ("{".to_owned(), "This policy contains invalid Json"),
        (
            format!("{{'Statement': {READ}, 'Statement': {READ}}}"),
            "This policy contains invalid Json",
        ),
        ("{}".to_owned(), "Missing required field Statement"),
        (
            "{'Statement': []}".to_owned(),
            "Could not parse the policy: Statement is empty!",
        ),
        ("{'Statement': 'a'}".to_owned(), "Invalid policy syntax."),
        ("{'Statement': [1]}".to_owned(), "Invalid policy syntax."),
        ("{'Statement': null}".to_owned(), "Invalid policy syntax."),
        (
            format!("{{'Id': 1, 'Statement': {READ}}}"),
            "Invalid policy syntax.",
        ),
        (
            format!("{{'Version': '2012-10-18', 'Statement': {READ}}}"),
            "The policy must contain a valid version string",
        ),
        (
            format!("{{'Version': 2012, 'Statement': {READ}}}"),
            "The policy must contain a valid version string",
        ),
        (
            format!("{{'version': '2012-10-17', 'Statement': {READ}}}"),
            "Unknown field version",
        ),
        (
            format!("{{'Id': '{}', 'Statement': {READ}}}", "x".repeat(20_480)),
            "Policy exceeds the maximum allowed document size.",
        ),
    ] {
        let error = parse(&document).unwrap_err().to_string();
        assert!(error.starts_with(message), "{document}: {error}");
    }
}

/// Returns a valid statement with one element replaced, or removed if `text` is empty.
fn statement_with(element: &str, text: &str) -> String {
    let elements = [
        ("Sid", "'Sid': 'one'"),
        ("Effect", "'Effect': 'Allow'"),
        ("Principal", "'Principal': '*'"),
        ("Action", "'Action': 's3:GetObject'"),
        ("Resource", "'Resource': 'arn:aws:s3:::photos/*'"),
        ("Condition", "'Condition': {}"),
    ];
    let chosen = elements.map(|(name, good)| if name == element { text } else { good });
    let kept: Vec<&str> = chosen.into_iter().filter(|text| !text.is_empty()).collect();
    format!("{{{}}}", kept.join(", "))
}

#[test]
fn malformed_statements_are_rejected_with_the_messages_of_aws() {
    assert!(of_statement(&statement_with("", "")).is_ok());
    for (element, text, message) in [
        ("Sid", "'Sid': 1", "Invalid policy syntax."),
        ("Sid", "'sid': 'one'", "Unknown field sid"),
        ("Sid", "'Sid': 'a', 'Extra': 1", "Unknown field Extra"),
        ("Effect", "", "Missing required field Effect"),
        ("Effect", "'Effect': 'allow'", "Invalid effect: allow"),
        ("Effect", "'Effect': true", "Invalid policy syntax."),
        ("Principal", "", "Missing required field Principal"),
        (
            "Principal",
            "'Principal': {}",
            "Missing required field Principal cannot be empty!",
        ),
        (
            "Principal",
            "'Principal': 'alice'",
            "Invalid principal in policy",
        ),
        (
            "Principal",
            "'Principal': {'AWS': 'arn:aws:iam::123456789012:user/*'}",
            "Invalid principal in policy",
        ),
        (
            "Principal",
            "'NotPrincipal': {'AWS': '123456789012'}",
            "Allow with NotPrincipal is not allowed.",
        ),
        (
            "Principal",
            "'Principal': '*', 'NotPrincipal': '*'",
            "Invalid policy syntax.",
        ),
        ("Action", "", "Missing required field Action"),
        (
            "Action",
            "'Action': []",
            "Missing required field Action cannot be empty!",
        ),
        ("Action", "'Action': 1", "Invalid policy syntax."),
        (
            "Action",
            "'Action': 's3:GetObjects'",
            "Policy has invalid action",
        ),
        (
            "Action",
            "'Action': 's3:Frobnicate*'",
            "Policy has invalid action",
        ),
        (
            "Action",
            "'Action': 'GetObject'",
            "Policy has invalid action",
        ),
        (
            "Action",
            "'Action': 'ec2:RunInstances'",
            "Policy has invalid action",
        ),
        (
            "Action",
            "'Action': 's*:GetObject'",
            "Policy has invalid action",
        ),
        ("Action", "'Action': ''", "Policy has invalid action"),
        (
            "Action",
            "'Action': ['s3:GetObject', 's3:']",
            "Policy has invalid action",
        ),
        (
            "Action",
            "'Action': 's3:GetObject', 'NotAction': 's3:GetObject'",
            "Invalid policy syntax.",
        ),
        (
            "Action",
            "'Action': 's3:ListBucket'",
            "Action does not apply to any resource(s) in statement",
        ),
        (
            "Action",
            "'Action': ['s3:GetObject', 's3:ListBucket']",
            "Action does not apply to any resource(s) in statement",
        ),
        ("Resource", "", "Missing required field Resource"),
        (
            "Resource",
            "'Resource': []",
            "Missing required field Resource cannot be empty!",
        ),
        ("Resource", "'Resource': [1]", "Invalid policy syntax."),
        ("Resource", "'Resource': '*'", "Policy has invalid resource"),
        (
            "Resource",
            "'Resource': 'arn:aws:s3:::*'",
            "Policy has invalid resource",
        ),
        (
            "Resource",
            "'Resource': 'arn:aws:s3:::other/*'",
            "Policy has invalid resource",
        ),
        (
            "Resource",
            "'Resource': 'photos/*'",
            "Policy has invalid resource",
        ),
        (
            "Resource",
            "'Resource': 'arn:aws:s3:::photos'",
            "Action does not apply to any resource(s) in statement",
        ),
        ("Condition", "'Condition': []", "Invalid policy syntax."),
        (
            "Condition",
            "'Condition': {'Is': {'aws:x': 1}}",
            "Invalid Condition type : Is",
        ),
        (
            "Condition",
            "'Condition': {'StringEquals': {'s3:nothing': 'x'}}",
            "Policy has an invalid condition key",
        ),
        (
            "Condition",
            "'Condition': {'StringEquals': {'ec2:Vpc': 'x'}}",
            "Policy has an invalid condition key",
        ),
        (
            "Condition",
            "'Condition': {'StringEquals': {'s3:prefix': 'x'}}",
            "Conditions do not apply to combination of actions and resources in statement",
        ),
        (
            "Condition",
            "'Condition': {'IpAddress': {'aws:SourceIp': 'here'}}",
            "Invalid IP address in Conditions",
        ),
    ] {
        let statement = statement_with(element, text);
        let error = of_statement(&statement).expect_err(&statement);
        assert!(
            error.to_string().starts_with(message),
            "{statement}: {error}"
        );
    }
}

#[test]
fn errors_name_the_place_the_value_and_the_expected_form() {
    let name = &BucketName::parse(BUCKET).unwrap();
    let message = |document: String| {
        let text = document.replace('\'', "\"");
        let parsed = Policy::parse(
            text.as_bytes(),
            Attachment::Bucket {
                name,
                is_lax: false,
            },
        );
        parsed
            .and_then(|policy| policy.check_keys())
            .unwrap_err()
            .to_string()
    };
    let date = "'Condition': {'DateLessThan': {'aws:CurrentTime': '2031-05-06 07:00:00Z'}}";
    for (element, text, detail) in [
        (
            "Sid",
            "'Sid': null",
            "Sid must be a text in quotes, not null.",
        ),
        ("Sid", "'sid': 'a'", "Did you mean Sid?"),
        (
            "Effect",
            "'Effect': 'allow'",
            r#""Allow" or "Deny", not "allow""#,
        ),
        ("Effect", "", "Missing required field Effect. See"),
        (
            "Principal",
            "'Principal': {'AWS': 'ann'}",
            r#""ann" is not an"#,
        ),
        (
            "Action",
            "'Action': 's3:GetObjects'",
            "did you mean s3:GetObject?",
        ),
        (
            "Action",
            "'Action': 'GetObject'",
            "did you mean s3:GetObject?",
        ),
        ("Action", "'Action': 's3:ListBucket'", "it needs a bucket"),
        (
            "Resource",
            "'Resource': 'photos/*'",
            "arn:aws:s3:::photos/, not",
        ),
        (
            "Condition",
            date,
            r#"2030-01-31, not "2031-05-06 07:00:00Z""#,
        ),
        (
            "Condition",
            "'Condition': {'Boool': {}}",
            "Did you mean Bool?",
        ),
        (
            "Condition",
            "'Condition': {'Null': {'aws:Referrer': true}}",
            "mean aws:Referer? The",
        ),
    ] {
        let statement = statement_with(element, text);
        let found = message(format!("{{'Statement': [{READ}, {statement}]}}"));
        assert!(
            found.contains("Statement[1]") && found.contains(detail),
            "{found}"
        );
    }
    let found = message(format!("{{'Version': '2027-01-01', 'Statement': {READ}}}"));
    assert!(
        found.contains(r#"version string. Version must be "2012-10-17""#),
        "{found}"
    );
}

#[test]
fn statements_that_aws_accepts_are_accepted() {
    for (element, text) in [
        ("Sid", "'Sid': ''"),
        ("Effect", "'Effect': 'Deny'"),
        ("Principal", "'Principal': {'AWS': ['*', '123456789012']}"),
        ("Action", "'Action': '*'"),
        ("Action", "'Action': 's3:*'"),
        ("Action", "'Action': ['s3:getobject', 'S3:Put*']"),
        ("Action", "'Action': 's3:*Object*'"),
        ("Action", "'NotAction': 's3:ListBucket'"),
        (
            "Resource",
            "'Resource': ['arn:aws:s3:::photos', 'arn:aws:s3:::photos/a/*']",
        ),
        ("Resource", "'NotResource': 'arn:aws:s3:::photos/secret/*'"),
        ("Condition", ""),
        (
            "Condition",
            "'Condition': {'StringEquals': {'s3:ExistingObjectTag/security': 'public'}}",
        ),
        (
            "Condition",
            "'Condition': {'Bool': {'aws:SecureTransport': false}, 'Null': {'aws:x': true}}",
        ),
        (
            "Condition",
            "'Condition': {'NumericLessThan': {'s3:TlsVersion': 1.2}}",
        ),
    ] {
        let statement = statement_with(element, text);
        assert!(of_statement(&statement).is_ok(), "{statement}");
    }
    let listing =
        "{'Effect': 'Allow', 'Principal': '*', 'Action': 's3:*', 'Resource': 'arn:aws:s3:::photos',
        'Condition': {'StringLike': {'s3:prefix': 'public/*'}}}";
    assert!(of_statement(listing).is_ok());
    let deny = "{'Effect': 'Deny', 'NotPrincipal': {'AWS': '123456789012'}, 'Action': '*',
        'Resource': ['arn:aws:s3:::photos', 'arn:aws:s3:::photos/*']}";
    assert!(of_statement(deny).is_ok());
}

#[test]
fn lax_bucket_policy_can_name_other_buckets() {
    let name = BucketName::parse(BUCKET).unwrap();
    let lax = Attachment::Bucket {
        name: &name,
        is_lax: true,
    };
    let document = |resource: &str| {
        format!(
            "{{'Statement': {{'Effect': 'Allow', 'Principal': '*', 'Action': 's3:ListBucket', 'Resource': '{resource}'}}}}"
        )
    };
    for resource in [
        "arn:aws:s3:::*",
        "arn:aws:s3::*:photos",
        "*",
        "arn:aws:s3:::other",
    ] {
        assert!(parse_as(&document(resource), lax).is_ok(), "{resource}");
        assert_eq!(
            parse(&document(resource)),
            Err(PolicyError::Resource),
            "{resource}"
        );
    }
    let policy = parse_as(&document("arn:aws:s3:::*"), lax).unwrap();
    assert!(allows(&policy, Some("1"), "s3:ListBucket", None));
}

#[test]
fn identity_policy_names_no_principals_and_any_resources() {
    let parse = |statements: &str| {
        parse_as(
            &format!("{{'Version': '2012-10-17', 'Statement': [{statements}]}}"),
            Attachment::Identity,
        )
    };
    let good = "{'Sid': 'a', 'Effect': 'Allow', 'Action': 'ec2:*', 'Resource': '*'}";
    assert!(parse(good).is_ok());
    assert!(parse("{'Effect': 'Allow', 'Action': ['s3:Foo', 'iam:*'], 'Resource': 'arn:aws:iam::1:user/x'}").is_ok());
    assert_eq!(parse(READ), Err(PolicyError::PrincipalInIdentityPolicy));
    assert_eq!(
        parse(&format!("{good}, {good}")),
        Err(PolicyError::DuplicateSid)
    );
    let policy = parse("{'Effect': 'Allow', 'Action': 's3:Get*', 'Resource': '*'}").unwrap();
    assert!(allows(&policy, Some("1"), "s3:GetObject", Some("a")));
    assert!(!policy.is_public());
}

#[test]
fn denial_overrides_allow_in_any_order() {
    let deny = "{'Sid': 'no', 'Effect': 'Deny', 'Principal': '*', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/secret/*'}";
    for statements in [format!("{READ}, {deny}"), format!("{deny}, {READ}")] {
        let policy = of_statement(&statements).unwrap();
        assert!(allows(&policy, None, "s3:GetObject", Some("open")));
        let denied = evaluate(
            &policy,
            None,
            "s3:GetObject",
            Some("secret/x"),
            &Context::new(),
        );
        let Evaluation::ExplicitDeny(name) = denied else {
            panic!("{denied:?}");
        };
        assert_eq!(name.sid.as_deref(), Some("no"));
        assert_eq!(
            evaluate(&policy, None, "s3:PutObject", Some("open"), &Context::new()),
            Evaluation::Implicit
        );
    }
}

#[test]
fn negated_elements_match_everything_else() {
    let policy = of_statement("{'Effect': 'Allow', 'Principal': '*', 'NotAction': 's3:Delete*', 'NotResource': 'arn:aws:s3:::photos/secret/*'}").unwrap();
    assert!(allows(&policy, None, "s3:GetObject", Some("a")));
    assert!(!allows(&policy, None, "s3:DeleteObject", Some("a")));
    assert!(!allows(&policy, None, "s3:GetObject", Some("secret/a")));
    let deny = of_statement("{'Effect': 'Deny', 'NotPrincipal': {'AWS': '123456789012'}, 'Action': '*', 'Resource': 'arn:aws:s3:::photos/*'}").unwrap();
    let denies = |account| {
        matches!(
            evaluate(&deny, account, "s3:GetObject", Some("a"), &Context::new()),
            Evaluation::ExplicitDeny(_)
        )
    };
    assert!(!denies(Some("123456789012")));
    assert!(denies(Some("210987654321")));
    assert!(denies(None));
}

#[test]
fn undefined_exception_applies_to_deny_but_not_to_allow() {
    let policy = |effect| {
        of_statement(&format!("{{'Effect': '{effect}', 'Principal': '*', 'Action': '*', 'NotResource': 'arn:aws:s3:::photos/${{aws:username}}/*'}}")).unwrap()
    };
    let anonymous = Context::new();
    let mut alice = Context::new();
    alice.add_text("aws:username", "alice");
    let evaluate_as = |effect, key, context: &Context| {
        evaluate(
            &policy(effect),
            Some("1"),
            "s3:GetObject",
            Some(key),
            context,
        )
    };
    assert_eq!(evaluate_as("Allow", "x", &anonymous), Evaluation::Implicit);
    assert!(matches!(
        evaluate_as("Deny", "x", &anonymous),
        Evaluation::ExplicitDeny(_)
    ));
    assert!(matches!(
        evaluate_as("Allow", "bob/x", &alice),
        Evaluation::Allow(_)
    ));
    assert_eq!(evaluate_as("Deny", "alice/x", &alice), Evaluation::Implicit);
}

#[test]
fn variables_require_the_newer_policy_version() {
    let document = |version: &str| {
        format!(
            "{{{version} 'Statement': {{'Effect': 'Allow', 'Principal': '*', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/${{aws:username}}/*'}}}}"
        )
    };
    let mut context = Context::new();
    context.add_text("aws:username", "alice");
    let reads = |version, key| {
        let policy = parse(&document(version)).unwrap();
        matches!(
            evaluate(&policy, Some("1"), "s3:GetObject", Some(key), &context),
            Evaluation::Allow(_)
        )
    };
    assert!(reads("'Version': '2012-10-17',", "alice/x"));
    assert!(!reads("'Version': '2012-10-17',", "bob/x"));
    for old in ["", "'Version': '2008-10-17',"] {
        assert!(!reads(old, "alice/x"), "{old}");
        assert!(reads(old, "${aws:username}/x"), "{old}");
    }
}

#[test]
fn policy_for_everyone_is_public_unless_a_trusted_key_is_limited() {
    let is_public = |principal: &str, condition: &str| {
        let statement = format!(
            "{{'Effect': 'Allow', 'Principal': {principal}, 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/*', 'Condition': {{{condition}}}}}"
        );
        of_statement(&statement)
            .unwrap_or_else(|error| panic!("{statement}: {error}"))
            .is_public()
    };
    for condition in [
        "",
        "'StringEquals': {'aws:Referer': 'x'}",
        "'StringEquals': {'s3:ExistingObjectTag/a': 'b'}",
        "'StringLike': {'aws:SourceVpc': 'vpc-*'}",
        "'StringEquals': {'aws:SourceVpc': ['vpc-1', 'vpc-*']}",
        "'StringEquals': {'aws:SourceVpc': '${aws:x}'}",
        "'StringNotEquals': {'aws:SourceVpc': 'vpc-1'}",
        "'StringEqualsIfExists': {'aws:SourceVpc': 'vpc-1'}",
        "'ForAllValues:StringEquals': {'aws:SourceVpc': 'vpc-1'}",
        "'IpAddress': {'aws:SourceIp': '0.0.0.0/0'}",
        "'IpAddress': {'aws:SourceIp': ['10.0.0.0/8', '0.0.0.0/1']}",
        "'IpAddress': {'aws:SourceIp': '::/16'}",
        "'NotIpAddress': {'aws:SourceIp': '10.0.0.0/8'}",
        "'ArnLike': {'aws:SourceArn': 'arn:aws:s3:::*'}",
        "'StringLike': {'aws:userid': 'AROLEID:*'}",
        "'StringEquals': {'aws:userid': 'AROLEID:session'}",
        "'ArnLike': {'s3:DataAccessPointArn': 'arn:aws:s3:*:*:accesspoint/*'}",
        "'StringEquals': {'aws:PrincipalOrgID': '*'}",
        "'Null': {'aws:SourceVpc': 'false'}",
    ] {
        assert!(is_public("'*'", condition), "{condition}");
        assert!(
            is_public("{'AWS': ['123456789012', '*']}", condition),
            "{condition}"
        );
        assert!(
            !is_public("{'AWS': '123456789012'}", condition),
            "{condition}"
        );
        assert!(
            !is_public("{'AWS': 'arn:aws:iam::s3tenant1:root'}", condition),
            "{condition}"
        );
    }
    for condition in [
        "'IpAddress': {'aws:SourceIp': '10.0.0.0/32'}",
        "'IpAddress': {'aws:SourceIp': ['10.0.0.0/8', '2001:db8::/32']}",
        "'StringEquals': {'aws:SourceVpc': 'vpc-1'}",
        "'StringLike': {'aws:SourceVpc': 'vpc-1'}",
        "'StringEquals': {'aws:SourceVpce': ['vpce-1', 'vpce-2']}",
        "'ArnEquals': {'aws:SourceArn': 'arn:aws:s3:::bucket'}",
        "'StringEquals': {'aws:SourceAccount': '123456789012'}",
        "'StringEquals': {'aws:PrincipalOrgID': 'o-1'}",
        "'StringEquals': {'aws:userid': 'AIDA1'}",
        "'ArnLike': {'s3:DataAccessPointArn': 'arn:aws:s3:eu:123456789012:accesspoint/*'}",
        "'StringLike': {'s3:DataAccessPointArn': 'arn:aws:s3:*:123456789012:accesspoint/*'}",
        "'StringEquals': {'s3:DataAccessPointAccount': '123456789012'}",
        "'StringLike': {'aws:Referer': '*'}, 'StringEquals': {'aws:SourceVpc': 'vpc-1'}",
    ] {
        assert!(!is_public("'*'", condition), "{condition}");
    }
}

#[test]
fn policy_is_public_if_any_statement_is_regardless_of_denials() {
    let bound = "{'Effect': 'Allow', 'Principal': {'AWS': '123456789012'}, 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/*'}";
    let deny = "{'Effect': 'Deny', 'Principal': '*', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/*'}";
    assert!(!of_statement(bound).unwrap().is_public());
    assert!(!of_statement(deny).unwrap().is_public());
    assert!(
        of_statement(&format!("{bound}, {READ}"))
            .unwrap()
            .is_public()
    );
    assert!(
        of_statement(&format!("{READ}, {deny}"))
            .unwrap()
            .is_public()
    );
}

#[test]
fn statement_name_has_index_and_sid() {
    let name = |sid: Option<&str>| {
        StatementName {
            index: 2,
            sid: sid.map(str::to_owned),
        }
        .to_string()
    };
    assert_eq!(name(None), "statement 2");
    assert_eq!(name(Some("mine")), "statement 2 (mine)");
}

#[test]
fn largest_policy_can_be_evaluated_for_the_longest_key() {
    let statement = |count: usize| {
        format!(
            "{{'Effect':'Deny','Principal':'*','Action':'s3:*','Resource':'arn:aws:s3:::photos/{}b'}}",
            "*a".repeat(count)
        )
    };
    let policy = of_statement(&statement(10_000)).unwrap();
    let key = "a".repeat(1024);
    assert_eq!(
        evaluate(&policy, None, "s3:GetObject", Some(&key), &Context::new()),
        Evaluation::Implicit
    );
}

proptest! {
    #[test]
    fn parsing_random_bytes_does_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let name = BucketName::parse(BUCKET).unwrap();
        let _ = Policy::parse(&bytes, Attachment::Bucket { name: &name, is_lax: false });
        let _ = Policy::parse(&bytes, Attachment::Identity);
    }

    #[test]
    fn parsing_a_damaged_document_does_not_panic(at in 0_usize..200, byte in any::<u8>()) {
        let mut document = format!("{{'Statement': [{READ}]}}").replace('\'', "\"").into_bytes();
        let at = at % document.len();
        document[at] = byte;
        let name = BucketName::parse(BUCKET).unwrap();
        let _ = Policy::parse(&document, Attachment::Bucket { name: &name, is_lax: false });
    }

    #[test]
    fn evaluation_does_not_depend_on_statement_order(order in proptest::sample::subsequence(vec![0_usize, 1, 2, 3], 0..=4), key in "(a|b|secret)/[a-c]") {
        let statements = [
            READ,
            "{'Effect': 'Deny', 'Principal': '*', 'Action': 's3:*', 'Resource': 'arn:aws:s3:::photos/secret/*'}",
            "{'Effect': 'Allow', 'Principal': {'AWS': '123456789012'}, 'Action': 's3:*', 'Resource': 'arn:aws:s3:::photos/a/*'}",
            "{'Effect': 'Deny', 'Principal': '*', 'Action': 's3:GetObject', 'Resource': 'arn:aws:s3:::photos/*/b'}",
        ];
        let kind = |order: &[usize]| {
            let chosen: Vec<&str> = order.iter().map(|index| statements[*index]).collect();
            if chosen.is_empty() {
                return 0;
            }
            let policy = of_statement(&chosen.join(", ")).unwrap();
            match evaluate(&policy, None, "s3:GetObject", Some(&key), &Context::new()) {
                Evaluation::Implicit => 0,
                Evaluation::AllowAccount(_) | Evaluation::AllowSubject(_) => 1,
                Evaluation::Allow(_) => 2,
                Evaluation::ExplicitDeny(_) => 3,
            }
        };
        let mut reversed = order.clone();
        reversed.reverse();
        prop_assert_eq!(kind(&order), kind(&reversed));
    }
}

#[test]
fn only_a_lax_grant_can_name_an_action_of_minio() {
    let name = &BucketName::parse("bucket").unwrap();
    let is_valid = |effect: &str, is_lax| {
        let rest = r#""Principal":"*","Action":"s3:HeadBucket","Resource":"arn:aws:s3:::bucket""#;
        let text = format!(r#"{{"Statement":{{"Effect":"{effect}",{rest}}}}}"#);
        let parsed = Policy::parse(text.as_bytes(), Attachment::Bucket { name, is_lax });
        parsed.is_ok()
    };
    assert!(is_valid("Allow", true));
    assert!(!is_valid("Allow", false));
    assert!(!is_valid("Deny", true));
}

#[test]
fn lax_grant_without_a_resource_grants_nothing() {
    let name = &BucketName::parse("bucket").unwrap();
    let lax = |effect| {
        let statement = format!(r#"{{"Effect":"{effect}","Principal":"*","Action":"s3:*"}}"#);
        let text = format!(r#"{{"Statement":{statement}}}"#);
        Policy::parse(text.as_bytes(), Attachment::Bucket { name, is_lax: true })
    };
    assert_eq!(
        lax("Deny").unwrap_err().into_reason(),
        PolicyError::Missing("Resource")
    );
    let policy = lax("Allow").unwrap();
    let request = PolicyRequest {
        requester: &Requester::Anonymous,
        action: Action::new("s3:ListBucket"),
        resource: Resource::Bucket(name),
        tenant: "",
        context: &Context::new(),
    };
    assert_eq!(policy.evaluate(&request), Evaluation::Implicit);
}
