//! `AssumeRole` with the credentials of a session.

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy::{allow, deny};

use super::{Fixture, access, assert_denied, assume, minutes, tag, trust};

/// Returns a user, a role that trusts the user, and a role that trusts that role.
fn chain(fixture: &Fixture) -> (Caller, String, String) {
    let ann = fixture.root.create_user("ann");
    let first = fixture.root.create_role("first", &ann);
    let second = fixture.role("second", &trust(&first, "sts:*", ""));
    (ann, first, second)
}

#[test]
fn chain_lasts_an_hour_and_does_not_escape_a_session_policy() {
    let fixture = Fixture::start(&[]);
    let (ann, first, second) = chain(&fixture);
    let session = ann.assume_role(&first, &[]);
    assert_eq!(minutes(&assume(&session, &second, &[])), 60);
    assume(&session, &second, &[("DurationSeconds", "3601")]).assert_error(400, "ValidationError");
    assert_denied(&assume(&session, &first, &[]));
    for policy in [deny("sts:AssumeRole", "*"), allow("s3:*", "*")] {
        let limited = ann.assume_role(&first, &[("Policy", &policy)]);
        assert_denied(&assume(&limited, &second, &[]));
    }
}

#[test]
fn transitive_tags_and_the_source_identity_pass_on_unchanged() {
    let fixture = Fixture::start(&[]);
    let (ann, first, second) = chain(&fixture);
    let condition = "'StringEquals':{'aws:PrincipalTag/key':'file','aws:SourceIdentity':'ann'}";
    let third = fixture.role("third", &trust(&second, "sts:*", condition));
    fixture.root.put_policy(
        "Role",
        "third",
        &allow("s3:GetObject", "arn:aws:s3:::data/${aws:PrincipalTag/key}"),
    );
    let parameters = [
        tag("key", "file"),
        [
            ("SourceIdentity", "ann"),
            ("TransitiveTagKeys.member.1", "KEY"),
        ],
    ]
    .concat();
    let session = ann.assume_role(&first, &parameters);
    let issued = assume(&session.assume_role(&second, &[]), &third, &[]);
    assert_eq!(issued.field("SourceIdentity"), "ann");
    assert_eq!(access(&ann.with_credentials(&issued)), [200, 403]);

    assume(&session, &second, &tag("Key", "other")).assert_error(400, "InvalidParameterValue");
    assert_denied(&assume(&session, &second, &[("SourceIdentity", "bob")]));
    let only_team = "'ForAllValues:StringEquals':{'aws:TagKeys':'team'}";
    for (name, action, condition) in [
        ("plain", "sts:AssumeRole", ""),
        ("picky", "sts:*", only_team),
    ] {
        let role = fixture.role(name, &trust(&first, action, condition));
        assert_denied(&assume(&session, &role, &[]));
        assume(&ann.assume_role(&first, &[]), &role, &[]).ok();
    }
    let not_transitive = ann.assume_role(&first, &parameters[..3]);
    assert_denied(&assume(
        &not_transitive.assume_role(&second, &[]),
        &third,
        &[],
    ));
}

#[test]
fn session_ends_with_each_link_and_a_namesake_revives_nothing() {
    let fixture = Fixture::start(&[]);
    let root = &fixture.root;
    let (ann, first, second) = chain(&fixture);
    let parent = ann.assume_role(&first, &[]);
    let child = parent.assume_role(&second, &[]);
    for (status, expected) in [("Inactive", 400), ("Active", 200)] {
        root.iam(
            "UpdateAccessKey",
            &[
                ("UserName", "ann"),
                ("AccessKeyId", &ann.signer.access_key),
                ("Status", status),
            ],
        )
        .ok();
        assert_eq!(access(&child), [expected; 2]);
    }
    root.iam("DeleteRole", &[("RoleName", "first")]).ok();
    root.create_role("first", &ann);
    assert_eq!(access(&child), [400, 400]);
    assume(&parent, &second, &[]).assert_error(403, "InvalidClientTokenId");
    assert_denied(&assume(&ann.assume_role(&first, &[]), &second, &[]));
}
