//! Fetching of a provider's keys. Every URL leads to an issuer that the test has started.

use std::time::{Duration, Instant};

use cairn_dev_tests::server::Server;
use cairn_dev_tests::wait;
use serde_json::json;
use tempfile::NamedTempFile;

use super::issuer::{Issuer, new_key};
use super::{ACCOUNT, Fixture, access, trust};

/// Starts a server that has a provider in its settings. Also returns a role that trusts the provider.
fn configured(issuer: &Issuer, url: &str, further: &[(&str, &str)]) -> (Fixture, String) {
    let settings = [
        ("CAIRN_OIDC_CORP_ISSUER", url),
        ("CAIRN_OIDC_CORP_AUDIENCES", "app"),
        ("CAIRN_OIDC_CORP_CA_FILE", issuer.ca_file()),
    ];
    let fixture = Fixture::start(&[&settings, further].concat());
    let provider = format!(
        "{ACCOUNT}:oidc-provider/{}",
        url.trim_start_matches("https://")
    );
    let role = fixture.role("role", &trust(&provider, "sts:*", ""));
    (fixture, role)
}

/// Checks that a login with the issuer `url` fails, and that the log has the reason.
#[track_caller]
fn assert_unavailable(fixture: &Fixture, issuer: &Issuer, url: &str, reason: &str) {
    let response = fixture.login(
        &format!("{ACCOUNT}:role/role"),
        &issuer.token(&json!({"iss": url})),
    );
    response.assert_error(400, "IDPCommunicationError");
    let is_logged = || {
        fixture
            .server
            .log()
            .lines()
            .any(|line| line.contains(url) && line.contains(reason))
    };
    assert!(
        wait::until(Duration::from_secs(10), is_logged),
        "{}",
        fixture.server.log_tail()
    );
}

#[test]
fn new_key_works_at_once_and_unknown_keys_cause_few_fetches() {
    let issuer = Issuer::start();
    let (fixture, role) = configured(&issuer, &issuer.url, &[]);
    let login_together = |token: &str, status| {
        std::thread::scope(|scope| {
            for _ in 0..16 {
                scope.spawn(|| assert_eq!(fixture.login(&role, token).status, status));
            }
        });
        std::mem::take(&mut issuer.site().requests).len() as u64 / 2
    };
    let old = issuer.token(&json!({}));
    assert_eq!(
        [login_together(&old, 200), login_together(&old, 200)],
        [1, 0]
    );
    issuer.site().key = new_key();
    let start = Instant::now();
    assert_eq!(login_together(&issuer.token(&json!({})), 200), 1);
    assert!(login_together(&old, 400) <= start.elapsed().as_secs() / 2);
}

#[test]
fn internal_addresses_are_reached_only_if_the_operator_has_named_them() {
    let issuer = Issuer::start();
    let internal = Issuer::start();
    let (fixture, _) = configured(
        &issuer,
        &issuer.url,
        &[("CAIRN_OUTBOUND_CA_FILE", internal.ca_file())],
    );
    for host in ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]"] {
        let url = internal.url.replace("127.0.0.1", host);
        fixture.register(&url);
        assert_unavailable(&fixture, &internal, &url, "outbound.allowed_networks");
    }
    issuer.site().discovery["jwks_uri"] = json!(format!("{}/keys", internal.url));
    assert_unavailable(
        &fixture,
        &issuer,
        &issuer.url,
        "jwks_uri: internal addresses",
    );
    assert_eq!(internal.site().connections, 0);
}

#[test]
fn wrong_documents_redirects_and_unknown_certificates_give_no_keys() {
    let issuer = Issuer::start();
    let other = Issuer::start();
    let fixture = issuer.start_server(&[]);
    let check = |path, field: &str, value: &str, reason| {
        let url = format!("{}/{path}", issuer.url);
        fixture.register(&url);
        issuer.site().discovery = json!({"issuer": url, "jwks_uri": format!("{url}/keys")});
        issuer.site().discovery[field] = json!(value);
        assert_unavailable(&fixture, &issuer, &url, reason);
    };
    check("foreign", "issuer", &other.url, "another issuer");
    check(
        "plain",
        "jwks_uri",
        &other.url.replace("https", "http"),
        "does not begin with https",
    );
    check("long", "padding", &"x".repeat(256 * 1024), "length limit");
    check("untrusted", "jwks_uri", &other.url, "certificate");
    issuer.site().status = format!("302 Found\r\nlocation: {}", other.url);
    check("moved", "padding", "", "302 Found");
    assert_eq!(other.site().connections, 1);
}

#[test]
fn provider_like_kubernetes_has_its_own_address_and_a_rotating_bearer_token() {
    let issuer = Issuer::start();
    let file = NamedTempFile::new().unwrap();
    // The certificate of this server is not trusted, so only `address` leads to keys.
    let url = Issuer::start().url;
    issuer.site().discovery = json!({"issuer": url, "jwks_uri": format!("{url}/openid/v1/jwks")});
    std::fs::write(&file, "first").unwrap();
    let settings = [
        ("CAIRN_OIDC_CORP_ADDRESS", issuer.url.as_str()),
        ("CAIRN_OIDC_CORP_TOKEN_FILE", file.path().to_str().unwrap()),
    ];
    let (fixture, role) = configured(&issuer, &url, &settings);
    std::fs::write(&file, "second\n").unwrap();
    let session = fixture
        .root
        .with_credentials(&fixture.login(&role, &issuer.token(&json!({"iss": url}))));
    let requests = issuer.site().requests.clone();
    assert!(requests[1].starts_with("GET /openid/v1/jwks "));
    assert!(
        requests
            .iter()
            .all(|head| head.contains("Bearer second\r\n"))
    );

    // The session outlasts a restart, but not the removal of its provider from the settings.
    let mut options = fixture.server.options().clone();
    fixture.server.kill();
    for status in [200, 400] {
        let _server = Server::start(&options);
        assert_eq!(access(&session), [status; 2]);
        options.environment.clear();
    }
}

#[test]
fn bearer_token_is_not_sent_to_another_host() {
    let issuer = Issuer::start();
    let file = NamedTempFile::new().unwrap();
    issuer.site().discovery["jwks_uri"] = json!(issuer.url.replace("127.0.0.1", "localhost"));
    std::fs::write(&file, "secret").unwrap();
    let settings = [
        ("CAIRN_OUTBOUND_ALLOWED_NETWORKS", "127.0.0.1/32"),
        ("CAIRN_OIDC_CORP_TOKEN_FILE", file.path().to_str().unwrap()),
    ];
    let (fixture, role) = configured(&issuer, &issuer.url, &settings);
    fixture.login(&role, &issuer.token(&json!({}))).ok();
    assert!(
        issuer
            .site()
            .requests
            .iter()
            .map(|head| head.contains("secret"))
            .eq([true, false])
    );
}

#[test]
fn own_key_of_an_entra_application_signs_only_for_that_application() {
    const OWN: &str = "aaaaaaaa-0000-0000-0000-000000000000";
    const OTHER: &str = "bbbbbbbb-0000-0000-0000-000000000000";
    let issuer = Issuer::start();
    let url = format!("{}/cccccccc-0000-0000-0000-000000000000/v2.0", issuer.url);
    issuer.site().discovery["issuer"] = json!(url);
    let token = |audience| issuer.token(&json!({"iss": url, "aud": audience}));
    let [own, forged] = [OWN, OTHER].map(token);
    let key = std::mem::replace(&mut issuer.site().key, new_key());
    issuer.site().application = Some((OWN, key));
    let audiences = format!("{OWN},{OTHER}");
    let (fixture, role) = configured(&issuer, &url, &[("CAIRN_OIDC_CORP_AUDIENCES", &audiences)]);
    let statuses = [own, token(OTHER), forged].map(|token| fixture.login(&role, &token).status);
    assert_eq!(statuses, [200, 200, 400]);
}
