//! `cairn admin explain` agrees with real requests, and names what decided.

use std::collections::BTreeSet;

use cairn_dev_tests::caller::{Caller, query_request};
use cairn_dev_tests::policy::{allow, document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use serde_json::{Value, json};

use crate::accounts::{ACME, admin, assert_refused};
use crate::fixture::one_disk_server;

const ROLE: &str = "arn:aws:iam::000000000000:role/reader";
const OBJECTS: &str = "arn:aws:s3:::photos/*";

/// Returns the explanation, after checking that the exit code agrees with it.
#[track_caller]
fn explain(server: &Server, question: &str) -> Value {
    let words = ["explain", "--json"].into_iter().chain(question.split(' '));
    let ran = server.admin(&words.collect::<Vec<_>>());
    let explanation: Value = serde_json::from_str(&ran.stdout).expect(&ran.stderr);
    let code = if explanation["allowed"] == true { 0 } else { 2 };
    assert_eq!(ran.status.code(), Some(code), "{question}");
    explanation
}

/// Creates a bucket whose policy, ACLs and tags all matter, and returns its owner.
fn create_bucket(server: &Server) -> Caller {
    let owner = server.add_standalone_user("owner");
    owner
        .send(Request::new("PUT", "/photos").header("x-amz-object-ownership", "ObjectWriter"))
        .ok();
    for (key, header, value) in [
        ("plain", "x-amz-acl", "private"),
        ("public", "x-amz-acl", "public-read"),
        ("tagged", "x-amz-tagging", "class=secret"),
    ] {
        owner
            .send(Request::key("PUT", "photos", key).header(header, value))
            .ok();
    }
    let statements = [
        statement("Allow", "s3:ListBucket", "arn:aws:s3:::photos")
            + ",'Principal':'*','Condition':{'StringEquals':{'s3:prefix':'p'},'IpAddress':{'aws:SourceIp':'127.0.0.0/8'}}",
        statement("Deny", "s3:GetObject", OBJECTS)
            + ",'Sid':'Secret','Principal':'*','Condition':{'StringEquals':{'s3:ExistingObjectTag/class':'secret'}}",
        statement("Allow", "s3:PutObject", OBJECTS)
            + ",'Principal':{'AWS':'111122223333'},'Condition':{'Bool':{'aws:SecureTransport':'false'},\
               'DateGreaterThan':{'aws:CurrentTime':'2020-01-01T00:00:00Z'},'StringEquals':{'s3:authType':'REST-HEADER'}}",
    ];
    owner.put_bucket_policy("photos", &document(&statements));
    owner
}

/// Creates callers of all kinds, and returns each with a way to name it.
fn create_callers(server: &Server) -> Vec<(String, Caller)> {
    let root = server.root();
    let acme = server.add_account("acme", ACME);
    let [alice, bounded, suspended] = ["alice", "bounded", "suspended"].map(|name| {
        let user = root.create_user(name);
        root.put_policy("User", name, &allow("*", "*"));
        user
    });
    let reading = allow("s3:GetObject", OBJECTS);
    let boundary = root.create_policy("reading", &reading);
    let parameters = [("UserName", "bounded"), ("PermissionsBoundary", &boundary)];
    root.iam("PutUserPermissionsBoundary", &parameters).ok();
    admin(server, "user set suspended --suspended true");
    let session = alice.assume_role(&root.create_role("reader", &alice), &[]);
    root.put_policy("Role", "reader", &reading);
    let foreign = acme.create_user("alice");
    vec![
        ("root".to_owned(), root),
        ("owner".to_owned(), create_bucket(server)),
        ("alice".to_owned(), alice),
        (bounded.signer.access_key.clone(), bounded),
        ("suspended".to_owned(), suspended),
        (ROLE.to_owned(), session),
        (acme.arn(), acme),
        (foreign.arn(), foreign),
    ]
}

/// Returns requests, each with its description.
fn requests() -> Vec<(String, Request)> {
    let get = |key| Request::key("GET", "photos", key);
    let list = Request::new("GET", "/photos");
    let assume = [("RoleArn", ROLE), ("RoleSessionName", "test")];
    let requests = [
        ("s3:GetObject photos/plain", get("plain")),
        ("s3:GetObject s3://photos/public", get("public")),
        ("s3:getobject arn:aws:s3:::photos/tagged", get("tagged")),
        (
            "s3:PutObject photos/new",
            Request::key("PUT", "photos", "new"),
        ),
        ("s3:ListBucket photos", list.clone()),
        (
            "s3:ListBucket photos --context s3:prefix=p aws:SourceIp=127.0.0.1",
            list.query("prefix", "p"),
        ),
        (
            "s3:ListAllMyBuckets * --context aws:SourceIp=127.0.0.1",
            Request::new("GET", "/"),
        ),
        ("iam:ListRoles *", query_request("iam", "ListRoles", &[])),
        (
            &format!("sts:AssumeRole {ROLE}"),
            query_request("sts", "AssumeRole", &assume),
        ),
    ];
    requests
        .map(|(question, request)| (question.to_owned(), request))
        .into()
}

#[test]
fn every_kind_of_caller_gets_the_decision_of_the_real_request() {
    let (_scratch, server) = one_disk_server("explain-agrees", &[]);
    let callers = create_callers(&server);
    let mut layers = BTreeSet::new();
    for (question, request) in requests() {
        let signed = callers
            .iter()
            .map(|(name, caller)| (name.as_str(), caller.sign(request.clone())));
        let unsigned = (request.service == "s3").then(|| ("anonymous", request.clone()));
        for (name, request) in signed.chain(unsigned) {
            let explanation = explain(&server, &format!("{name} {question}"));
            let status = if explanation["allowed"] == true {
                200
            } else {
                403
            };
            assert_eq!(
                server.root().send_as_is(request).status,
                status,
                "{explanation}"
            );
            layers.insert(explanation["layer"].as_str().unwrap().to_owned());
        }
    }
    let all =
        "acl boundary bucket-policy credentials default identity-policy owner root trust-policy";
    assert_eq!(Vec::from_iter(layers).join(" "), all);

    let denied = explain(&server, "alice s3:GetObject photos/tagged");
    assert_eq!(
        denied["statement"],
        json!({"policy": "bucket policy", "index": 1, "sid": "Secret"})
    );
    let text = server
        .admin(&["explain", "bounded", "s3:ListBucket", "photos"])
        .stdout;
    assert!(
        text.contains("boundary arn:aws:iam::000000000000:policy/reading"),
        "{text}"
    );
}

#[test]
fn sign_on_is_decided_by_the_provider_and_the_claims() {
    let (_scratch, server) = one_disk_server("explain-sign-on", &[]);
    let oidc = "arn:aws:iam::000000000000:oidc-provider/login.invalid/Corp";
    let ways = [
        (
            oidc,
            "sts:AssumeRoleWithWebIdentity",
            "login.invalid/Corp:groups",
        ),
        ("ldap", "sts:AssumeRoleWithLDAPIdentity", "ldap:groups"),
    ];
    let trust = document(&ways.map(|(provider, action, key)| {
        format!(
            "'Effect':'Allow','Principal':{{'Federated':'{provider}'}},'Action':'{action}',\
         'Condition':{{'ForAnyValue:StringEquals':{{'{key}':'staff'}}}}"
        )
    }));
    let parameters = [("RoleName", "reader"), ("AssumeRolePolicyDocument", &trust)];
    server.root().iam("CreateRole", &parameters).ok();
    for (index, (provider, action, key)) in ways.into_iter().enumerate() {
        let guest = format!("{provider} {action} {ROLE} --context {key}=guests");
        assert_eq!(explain(&server, &guest)["allowed"], false);
        let staff = explain(&server, &format!("{guest} {key}=staff"));
        assert_eq!(staff["allowed"], true);
        assert_eq!(staff["statement"]["index"], index);
    }
}

#[test]
fn mistake_in_the_question_is_an_error_and_not_a_denial() {
    let (_scratch, server) = one_disk_server("explain-mistakes", &[]);
    for (question, reason) in [
        ("nobody s3:ListAllMyBuckets *", "no user"),
        ("root s3:HeadObject photos/a", "did you mean s3:GetObject?"),
        ("root s3:Frobnicate photos/a", "such as s3:GetObject"),
        ("root s3:GetObject photos", "BUCKET/KEY"),
        ("root s3:GetObject photos/a", "photos does not exist"),
        ("root iam:GetUser alice", "an ARN"),
        (&format!("root sts:AssumeRole {ROLE}"), "does not exist"),
        ("root sts:AssumeRoleWithWebIdentity *", "OIDC provider"),
        ("anonymous iam:ListUsers *", "signed"),
        ("root iam:ListUsers * --context aws:SorceIp=1", "SorceIp"),
        ("root iam:ListUsers * --context aws:SourceIp=1", "address"),
    ] {
        assert_refused(&server, &format!("explain {question}"), reason);
    }
}

#[test]
fn misspelt_denial_is_shown_until_it_is_corrected() {
    let (_scratch, server) = one_disk_server("mistakes", &[]);
    drop(server.root().create_user("ann"));
    server.root().send(Request::new("PUT", "/photos")).ok();
    let put = |action: &str| {
        let policy = document(&[statement("Deny", action, OBJECTS) + r",'Sid':'a\u009b\u202e'"]);
        let command = "iam put-user-policy --user-name ann --policy-name keep --policy-document";
        let ran = server.admin(
            &command
                .split(' ')
                .chain([policy.as_str()])
                .collect::<Vec<_>>(),
        );
        assert!(ran.status.success(), "{}", ran.stderr);
        ran.stderr
    };
    let advice = "(a⟨U+009B⟩⟨U+202E⟩): there is no action \"s3:DeleteObjects\"; did you mean s3:DeleteObject?";
    assert!(put("s3:DeleteObjects").contains(advice));
    let question = ["explain", "ann", "s3:DeleteObject", "photos/a"];
    assert!(server.admin(&question).stdout.contains(advice));
    let json = server.admin(&[&question[..], &["--json"]].concat()).stdout;
    assert!(json.contains(r"(a\u009b\u202e)"), "{json}");
    let status = server.admin(&["status"]).stdout;
    assert!(
        status.contains("a Deny in policy keep of user ann"),
        "{status}"
    );
    let misspelt = server.admin(&["explain", "ann", "s3:GetObjects", "photos/a"]);
    assert!(misspelt.stderr.contains("did you mean s3:GetObject?"));

    assert_eq!(put("s3:DeleteObject"), "");
    assert!(!server.admin(&["status"]).stdout.contains("Deny"));
    let void = statement("Deny", "s3:GetObject", "arn:aws:s3:::photos/") + ",'Principal':'*'";
    server
        .root()
        .put_bucket_policy("photos", &document(&[void]));
    let status = server.admin(&["status"]).stdout;
    assert!(
        status.contains("a Deny in the policy of bucket photos"),
        "{status}"
    );
}
