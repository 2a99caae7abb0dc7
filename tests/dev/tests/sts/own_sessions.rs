//! Sessions without a role: `GetSessionToken`, `GetFederationToken`, and `AssumeRole` without `RoleArn`.

use cairn_dev_tests::policy::{allow, deny, document, statement};

use super::{Fixture, access, assert_denied, assume, minutes, tag};

#[test]
fn no_session_is_stronger_than_its_user_or_renews_itself() {
    let fixture = Fixture::start(&[]);
    let ann = fixture.user("ann", "s3:Get* iam:Get* sts:*");
    let everything = [("Name", "job"), ("Policy", &allow("*", "*"))];
    let calls = [
        ("GetSessionToken", &everything[..0], 720),
        ("GetFederationToken", &everything[..], 720),
        ("AssumeRole", &everything[1..], 60),
    ];
    ann.iam("GetUser", &[("UserName", "ann")]).ok();
    let sessions = calls.map(|(action, parameters, lifetime)| {
        let issued = ann.sts(action, parameters);
        assert_eq!(minutes(&issued), lifetime);
        ann.with_credentials(&issued)
    });
    for session in &sessions {
        assert_eq!(access(session), [200, 403]);
        assert_denied(&session.iam("GetUser", &[("UserName", "ann")]));
        for (action, parameters, _) in calls {
            assert_denied(&session.sts(action, parameters));
        }
    }
    let key = [("UserName", "ann"), ("AccessKeyId", &ann.signer.access_key)];
    fixture.root.iam("DeleteAccessKey", &key).ok();
    assert_eq!(sessions.each_ref().map(access), [[400, 400]; 3]);
}

#[test]
fn assume_role_without_a_role_only_narrows() {
    let fixture = Fixture::start(&[]);
    let root = &fixture.root;
    let ann = fixture.user("ann", "*");
    let reading = [("Policy", &*allow("s3:GetObject", "*"))];
    let grant = statement("Allow", "s3:*", "arn:aws:s3:::data/*");
    root.put_bucket_policy(
        "data",
        &document(&[format!("{grant},'Principal':{{'AWS':'{}'}}", ann.arn())]),
    );
    for (name, caller) in [("first", &ann), ("second", root)] {
        let session = caller.assume_role("arn:xxx:xxx:xxx:xxxx", &reading);
        assert_eq!(access(&session), [200, 403]);
        assert_denied(&assume(&session, &root.create_role(name, caller), &[]));
    }
    ann.sts("AssumeRole", &tag("admin", "yes"))
        .assert_error(400, "InvalidParameterValue");
    ann.sts("GetSessionToken", &reading)
        .assert_error(400, "InvalidParameterValue");
    root.put_policy("User", "ann", &deny("sts:*", "*"));
    assert_denied(&ann.sts("AssumeRole", &[]));
    assert_eq!(
        ann.sts("GetCallerIdentity", &[]).field("Account"),
        "000000000000"
    );
}

#[test]
fn federation_token_needs_permissions_and_has_no_rights_without_a_policy() {
    let fixture = Fixture::start(&[]);
    let root = &fixture.root;
    let ann = fixture.root.create_user("ann");
    let resource = "arn:aws:sts::000000000000:federated-user/job";
    root.put_policy("User", "ann", &allow("sts:GetFederationToken", resource));
    let job = [("Name", "job"), ("DurationSeconds", "129600")];
    assert_eq!(ann.sts("GetFederationToken", &job).field("Arn"), resource);
    assert_denied(&ann.sts("GetFederationToken", &[("Name", "other")]));
    assert_denied(&ann.sts("GetFederationToken", &[job, tag("admin", "yes")].concat()));

    let issued = root.sts("GetFederationToken", &job);
    assert_eq!(minutes(&issued), 60);
    assert_eq!(access(&root.with_credentials(&issued)), [403, 403]);
}
