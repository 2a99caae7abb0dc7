//! `AssumeRole` with an access key.

use cairn_dev_tests::policy::{allow, deny};

use super::{ACCOUNT, Fixture, access, assert_denied, assume, minutes, tag, trust};

#[test]
fn session_has_only_the_rights_that_its_role_and_its_policies_share() {
    let fixture = Fixture::start(&[]);
    let root = &fixture.root;
    let admin = fixture.user("admin", "*");
    let role = root.create_role("role", &admin);
    let issued = assume(&admin, &role, &[]);
    let session = admin.with_credentials(&issued);
    assert_eq!(
        session.arn(),
        "arn:aws:sts::000000000000:assumed-role/role/session"
    );
    assert_eq!(
        session.sts("GetCallerIdentity", &[]).field("UserId"),
        issued.field("AssumedRoleId")
    );
    assert_eq!(access(&session), [403, 403]);
    assert_denied(&session.iam("ListUsers", &[]));
    assert_eq!(
        access(&admin.assume_role(&role, &[("Policy", &allow("*", "*"))])),
        [403, 403]
    );

    root.put_policy("Role", "role", &allow("s3:*", "*"));
    assert_eq!(access(&session), [200, 200]);
    let reading = root.create_policy("reading", &allow("s3:GetObject", "*"));
    let policies = [
        ("PolicyArns.member.1.arn", reading.as_str()),
        ("Policy", &allow("s3:PutObject", "*")),
    ];
    let reader = admin.assume_role(&role, &policies[..1]);
    assert_eq!(access(&reader), [200, 403]);
    assert_eq!(
        access(&admin.assume_role(&role, &policies[1..])),
        [403, 200]
    );
    assert_eq!(access(&admin.assume_role(&role, &policies)), [200, 200]);

    root.iam("DeletePolicy", &[("PolicyArn", &reading)]).ok();
    root.create_policy("reading", &allow("*", "*"));
    assert_eq!(access(&reader), [403, 403]);
}

#[test]
fn trust_policy_and_identity_policies_both_count() {
    let fixture = Fixture::start(&[]);
    let ann = fixture.root.create_user("ann");
    let admin = fixture.user("admin", "*");
    let named = fixture.role("named", &trust(&ann.arn(), "sts:AssumeRole", ""));
    let shared = fixture.role("shared", &trust(&format!("{ACCOUNT}:root"), "sts:*", ""));
    assume(&ann, &named, &[]).ok();
    assume(&admin, &shared, &[]).ok();
    assert_denied(&assume(&ann, &shared, &[]));
    assert_denied(&assume(&ann, &named, &tag("team", "a")));
    assert_denied(&assume(&ann, &named, &[("SourceIdentity", "ann")]));
    fixture
        .root
        .put_policy("User", "ann", &deny("sts:AssumeRole", &named));
    assert_denied(&assume(&ann, &named, &[]));
    assert_denied(&assume(&ann, &named.replace("named", "NAMED"), &[]));

    let messages = [named, format!("{ACCOUNT}:role/missing")].map(|role| {
        let refused = assume(&admin, &role, &[("DurationSeconds", "43200")]);
        assert_denied(&refused);
        let message = cairn_dev_tests::xml::text(&refused.body, "Message");
        message.unwrap().replace(&role, "")
    });
    assert_eq!(
        messages[0], messages[1],
        "a refusal must not reveal whether the role exists"
    );
}

#[test]
fn other_account_needs_its_own_permission_and_the_external_id() {
    let fixture = Fixture::start(&[]);
    let partner = fixture.server.add_account("partner", "111122223333");
    let bob = partner.create_user("bob");
    let condition = "'StringEquals':{'sts:ExternalId':'id-7','sts:RoleSessionName':'session'}";
    let role = fixture.role("role", &trust(&bob.arn(), "sts:AssumeRole", condition));
    let id = ("ExternalId", "id-7");
    assert_denied(&assume(&bob, &role, &[id]));
    partner.put_policy("User", "bob", &allow("sts:AssumeRole", &role));
    assert_denied(&assume(&bob, &role, &[]));
    assert_denied(&assume(&bob, &role, &[("ExternalId", "id-8")]));
    assert_eq!(access(&bob.assume_role(&role, &[id])), [200, 200]);

    let foreign = partner.create_policy("all", &allow("*", "*"));
    assume(&bob, &role, &[id, ("PolicyArns.member.1.arn", &foreign)])
        .assert_error(400, "MalformedPolicyDocument");
}

#[test]
fn parameters_are_checked_and_none_is_ignored() {
    let fixture = Fixture::start(&[]);
    let ann = fixture.root.create_user("ann");
    let role = fixture.role("role", &trust(&ann.arn(), "sts:*", ""));
    assert_eq!(minutes(&assume(&ann, &role, &[])), 60);
    assert_eq!(
        minutes(&assume(&ann, &role, &[("DurationSeconds", "7200")])),
        120
    );
    let long = allow("s3:*", &format!("arn:aws:s3:::{}", "a".repeat(2048)));
    for (name, value, code) in [
        ("DurationSeconds", "899", "ValidationError"),
        ("DurationSeconds", "7201", "ValidationError"),
        ("Policy", "", "ValidationError"),
        ("Policy", "{}", "MalformedPolicyDocument"),
        ("Policy", &long, "PackedPolicyTooLarge"),
        ("PolicyArns.member.1.Arn", &role, "ValidationError"),
        ("PolicyArns.member.1.arn", &role, "MalformedPolicyDocument"),
        ("SourceIdentity", "aws:me", "ValidationError"),
        (
            "TransitiveTagKeys.member.1",
            "team",
            "InvalidParameterValue",
        ),
        ("TokenCode", "123456", "InvalidParameterValue"),
    ] {
        assume(&ann, &role, &[(name, value)]).assert_error(400, code);
    }
    let again = [("Tags.member.2.Key", "TEAM"), ("Tags.member.2.Value", "b")];
    assume(&ann, &role, &[tag("team", "a"), again].concat())
        .assert_error(400, "InvalidParameterValue");
    for (arn, name) in [("", "name"), (&ann.arn(), "name"), (&role, "a/b")] {
        ann.sts("AssumeRole", &[("RoleArn", arn), ("RoleSessionName", name)])
            .assert_error(400, "ValidationError");
    }
    let named = |name| {
        ann.sts(
            "AssumeRole",
            &[("RoleArn", &role), ("RoleSessionName", name)],
        )
    };
    for (refused, end) in [
        (
            assume(&ann, "not-the-arn-of-a-role", &[]),
            "not-the-arn-of-a-role is invalid",
        ),
        (named("a:b"), r"regular expression pattern: [\w+=,.@-]*"),
        (
            assume(&ann, &role, &[tag("team", "a"), again].concat()),
            "Please note that Tag keys are case insensitive.",
        ),
        (
            assume(&ann, &role, &[("TransitiveTagKeys.member.1", "a")]),
            "must be included in the requested tags.",
        ),
    ] {
        assert!(
            refused.field("Message").ends_with(end),
            "{}",
            refused.text()
        );
    }
}
