//! `AssumeRoleWithWebIdentity`: which tokens are accepted, and the rights that their claims give.

use cairn_dev_tests::policy::allow;
use hmac::{Hmac, KeyInit, Mac};
use serde_json::json;
use sha2::Sha256;

use super::issuer::{Issuer, encode, jwk, new_key, sign};
use super::{access, assert_denied, trust};

#[test]
fn claims_select_the_role_and_its_resources_and_reach_no_log() {
    let issuer = Issuer::start();
    let fixture = issuer.start_server(&[("CAIRN_LOG_FILTER", "trace")]);
    let root = &fixture.root;
    let provider = fixture.register(&issuer.url);
    let name = issuer.url.trim_start_matches("https://");
    let condition = format!("'ForAnyValue:StringEquals':{{'{name}:groups':'group-canary'}}");
    let staff = fixture.role(
        "staff",
        &trust(&provider, "sts:AssumeRoleWithWebIdentity", &condition),
    );
    let token = issuer.token(&json!({"groups": ["other", "group-canary"]}));
    let response = fixture.login(&staff, &token);
    assert_eq!(
        response.field("SubjectFromWebIdentityToken"),
        "subject-canary"
    );
    assert_eq!(response.field("Audience"), "app");
    let session = root.with_credentials(&response);
    assert_eq!(access(&session), [200, 200]);
    assert_denied(&fixture.login(&staff, &issuer.token(&json!({"groups": ["other"]}))));
    assert_denied(&fixture.login(&staff, &issuer.token(&json!({}))));

    let tags = json!({"principal_tags": {"bucket": ["data"]}});
    let tagged = issuer.token(
        &json!({"sub": "file", "groups": "group-canary", "https://aws.amazon.com/tags": tags}),
    );
    assert_denied(&fixture.login(&staff, &tagged));
    let home = fixture.role("home", &trust(&provider, "sts:*", ""));
    let resource = format!("arn:aws:s3:::${{aws:PrincipalTag/bucket}}/${{{name}:sub}}");
    root.put_policy("Role", "home", &allow("s3:*", &resource));
    for (token, status) in [(&tagged, 200), (&token, 403)] {
        assert_eq!(
            access(&root.with_credentials(&fixture.login(&home, token))),
            [status; 2]
        );
    }

    let log = fixture.server.log();
    assert!(log.contains("DEBUG"));
    let secrets = [
        "-canary",
        &session.signer.secret_key,
        session.token.as_ref().unwrap(),
    ];
    for secret in token.split('.').chain(secrets) {
        assert!(!log.contains(secret), "{secret}");
    }
}

#[test]
fn forged_and_foreign_tokens_are_refused() {
    let issuer = Issuer::start();
    let fixture = issuer.start_server(&[]);
    let role = fixture.role("role", &trust(&fixture.register(&issuer.url), "sts:*", ""));
    let valid = issuer.token(&json!({}));
    fixture.login(&role, &valid).ok();

    let payload = valid.split('.').nth(1).unwrap();
    let id = jwk(&issuer.site().key)["kid"].clone();
    let unsigned = |algorithm| {
        format!(
            "{}.{payload}",
            encode(json!({"alg": algorithm, "kid": id}).to_string())
        )
    };
    let mac = Hmac::<Sha256>::new_from_slice(issuer.site().key.public_key_raw()).unwrap();
    let mac = mac.chain_update(unsigned("HS256")).finalize().into_bytes();
    let critical = sign(
        &issuer.site().key,
        &json!({"alg": "EdDSA", "kid": id, "crit": ["x"]}),
        payload,
    );
    let own_key = new_key();
    for token in [
        "abcdef".to_owned(),
        format!("{}.", unsigned("none")),
        format!("{}.", unsigned("EdDSA")),
        format!("{}.{}", unsigned("HS256"), encode(mac)),
        sign(
            &own_key,
            &json!({"alg": "EdDSA", "kid": id, "jwk": jwk(&own_key)}),
            payload,
        ),
        critical,
        issuer.token(&json!({"aud": "other"})),
        issuer.token(&json!({"nbf": 99_999_999_999_u64})),
        issuer.token(&json!({"iss": format!("{}/other", issuer.url)})),
    ] {
        fixture
            .login(&role, &token)
            .assert_error(400, "InvalidIdentityToken");
    }
    fixture
        .login(&role, &issuer.token(&json!({"exp": 1})))
        .assert_error(400, "ExpiredTokenException");
    assert_eq!(issuer.site().requests.len(), 2);

    // Another provider counts only in its own account, and there only for the roles that name it.
    let other = format!("{}/other", issuer.url);
    issuer.site().discovery["issuer"] = json!(other);
    let token = issuer.token(&json!({"iss": other}));
    let partner = fixture.server.add_account("partner", "111122223333");
    partner
        .iam(
            "CreateOpenIDConnectProvider",
            &[("Url", &other), ("ClientIDList.member.1", "app")],
        )
        .ok();
    fixture
        .login(&role, &token)
        .assert_error(400, "InvalidIdentityToken");
    fixture.register(&other);
    assert_denied(&fixture.login(&role, &token));
}

#[test]
fn logins_end_with_the_last_client_id_and_sessions_with_the_provider() {
    let issuer = Issuer::start();
    let fixture = issuer.start_server(&[]);
    let root = &fixture.root;
    let provider = fixture.register(&issuer.url);
    let role = fixture.role("role", &trust(&provider, "sts:*", ""));
    let token = issuer.token(&json!({}));
    let parent = root.with_credentials(&fixture.login(&role, &token));
    let child = parent.assume_role(&fixture.role("next", &trust(&role, "sts:*", "")), &[]);

    let arn = ("OpenIDConnectProviderArn", provider.as_str());
    root.iam(
        "RemoveClientIDFromOpenIDConnectProvider",
        &[arn, ("ClientID", "app")],
    )
    .ok();
    fixture
        .login(&role, &token)
        .assert_error(400, "InvalidIdentityToken");
    assert_eq!([&parent, &child].map(access), [[200, 200]; 2]);
    root.iam("DeleteOpenIDConnectProvider", &[arn]).ok();
    fixture.register(&issuer.url);
    assert_eq!([&parent, &child].map(access), [[400, 400]; 2]);
}
