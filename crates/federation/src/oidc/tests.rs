//! Tests with a key set in a file, and a clock that the test moves. `tests/dev` has an issuer with HTTPS.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use cairn_runtime::{ManualClock, SystemClock, Tasks};
use cairn_types::time::Timestamp;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::key_set::KeySet;
use super::{Oidc, TokenError, WebIdentity, WebToken};
use crate::{FederationConfig, OidcConfig};

const NOW: u64 = 1_000_000;

struct Fixture {
    oidc: Oidc,
    clock: Arc<ManualClock>,
    file: NamedTempFile,
}

impl Fixture {
    /// Creates a provider with key 1.
    fn new() -> Self {
        let file = NamedTempFile::new().unwrap();
        std::fs::write(&file, json!({"keys": [jwk(1)]}).to_string()).unwrap();
        let config = config(|provider| provider.jwks_file = file.path().into());
        let clock = ManualClock::new(Timestamp::from_millis(NOW * 1000));
        let oidc = Oidc::new(&config, clock.clone(), Tasks::new()).unwrap();
        Self { oidc, clock, file }
    }

    /// Verifies a token that key `number` has signed, with `changes` to valid claims.
    async fn verify(&self, number: u8, changes: &Value) -> Result<WebIdentity, TokenError> {
        let claims = json!({"iss": "https://idp.test", "sub": "ann", "aud": "app", "exp": 2 * NOW});
        let header = json!({"alg": "EdDSA", "kid": number.to_string()});
        let message = [header, changed(claims, changes)]
            .map(|part| BASE64.encode(part.to_string()))
            .join(".");
        let text = format!(
            "{message}.{}",
            BASE64.encode(key(number).sign(message.as_bytes()))
        );
        let provider = self.oidc.configured("idp.test").unwrap();
        self.oidc.verify(&WebToken::parse(&text)?, provider).await
    }

    async fn error_after(&self, minutes: u64, number: u8) -> Option<TokenError> {
        self.clock.advance(Duration::from_mins(minutes));
        self.verify(number, &json!({})).await.err()
    }

    fn publish(&self, keys: &Value) {
        std::fs::write(&self.file, json!({"keys": keys}).to_string()).unwrap();
    }
}

fn config(change: impl Fn(&mut OidcConfig)) -> FederationConfig {
    let mut config = FederationConfig::default();
    let provider = config.oidc.entry("corp".to_owned()).or_default();
    provider.issuer = "https://idp.test".into();
    provider.audiences = vec!["app".into()];
    change(provider);
    config
}

fn key(number: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[number; 32]).unwrap()
}

fn jwk(number: u8) -> Value {
    let point = BASE64.encode(key(number).public_key());
    json!({"kty": "OKP", "crv": "Ed25519", "kid": number.to_string(), "x": point})
}

/// Sets the members of `changes` in an object. `null` removes a member.
fn changed(mut object: Value, changes: &Value) -> Value {
    let members = object.as_object_mut().unwrap();
    members.extend(changes.as_object().unwrap().clone());
    members.retain(|_, value| !value.is_null());
    object
}

#[tokio::test]
async fn issuer_audience_subject_and_times_are_checked() {
    use TokenError::{Ambiguous, Audience, Claim, Expired, Issuer, Premature};
    let fixture = Fixture::new();
    for (changes, expected) in [
        (
            json!({"iss": "https://idp.test/", "exp": 1_000_000.5}),
            None,
        ),
        (json!({"iss": "http://idp.test"}), Some(Issuer)),
        (json!({"iss": "https://idp.test/other"}), Some(Issuer)),
        (json!({"iss": "idp.test"}), Some(Claim("iss"))),
        (json!({"aud": "account", "azp": "app"}), None),
        (json!({"aud": ["App", "other"]}), Some(Audience)),
        (json!({"aud": null}), Some(Audience)),
        (json!({"sub": ""}), Some(Claim("sub"))),
        (json!({"SUB": "root"}), Some(Ambiguous)),
        (json!({"a.b": 1, "a": {"b": 2}}), Some(Ambiguous)),
        (json!({"exp": NOW - 59, "nbf": NOW + 60}), None),
        (json!({"exp": NOW - 60}), Some(Expired)),
        (json!({"exp": null}), Some(Claim("exp"))),
        (json!({"exp": 1e300}), Some(Claim("exp"))),
        (json!({"nbf": NOW + 61}), Some(Premature)),
        (json!({"iat": NOW + 61}), Some(Premature)),
        (json!({"nbf": "soon"}), Some(Claim("nbf"))),
    ] {
        assert_eq!(
            fixture.verify(1, &changes).await.err(),
            expected,
            "{changes}"
        );
    }
}

#[test]
fn issuer_of_google_needs_no_scheme() {
    let parts = [r#"{"alg":"RS256"}"#, r#"{"iss":"accounts.google.com"}"#, ""];
    let text = parts.map(|part| BASE64.encode(part)).join(".");
    assert_eq!(
        WebToken::parse(&text).unwrap().issuer(),
        "https://accounts.google.com"
    );
}

#[tokio::test]
async fn claims_become_condition_values() {
    let claims = json!({
        "aud": ["other", "app"], "Groups": ["a", "b"], "kubernetes.io": {"pod": {"name": "p"}},
        "email": "boss@idp.test", "email_verified": false, "8443:sub": "root",
    });
    let expected = json!({
        "aud": ["app"], "oaud": ["other", "app"], "groups": ["a", "b"], "kubernetes.io.pod.name": ["p"],
        "email_verified": ["false"], "exp": ["2000000"], "iss": ["https://idp.test"], "sub": ["ann"],
    });
    let identity = Fixture::new().verify(1, &claims).await.unwrap();
    assert_eq!(json!(identity.claims), expected);
}

#[tokio::test]
async fn session_tags_are_nested_listed_or_flattened() {
    let nested = json!({"principal_tags": {"Team": ["a"]}, "transitive_tag_keys": ["Team"]});
    for claims in [
        json!({"https://aws.amazon.com/tags": nested}),
        json!({"https://aws.amazon.com/tags": [nested]}),
        json!({
            "https://aws.amazon.com/tags/principal_tags/Team": "a",
            "https://aws.amazon.com/tags/transitive_tag_keys": ["Team"],
        }),
    ] {
        let identity = Fixture::new().verify(1, &claims).await.unwrap();
        assert_eq!(json!(identity.tags), json!([["Team", ["a"]]]));
        assert_eq!(identity.transitive_tag_keys, ["Team"]);
    }
    let as_text = json!({"https://aws.amazon.com/tags": nested.to_string()});
    assert!(Fixture::new().verify(1, &as_text).await.is_err());
}

#[test]
fn key_must_be_meant_for_the_signature() {
    let finds = |keys: Value, id: Option<&str>| {
        let header = serde_json::from_value(json!({"alg": "EdDSA", "kid": id})).unwrap();
        KeySet::parse(&json!({"keys": keys}))
            .unwrap()
            .find(&header)
            .is_some()
    };
    for changes in [
        json!({"use": "enc"}),
        json!({"key_ops": ["encrypt"]}),
        json!({"alg": "ES256"}),
        json!({"kty": "oct", "k": jwk(1)["x"]}),
        json!({"kty": "unknown"}),
    ] {
        let other = changed(jwk(1), &changes);
        assert!(!finds(json!([other]), Some("1")), "{changes}");
        assert!(finds(json!([other, jwk(1)]), Some("1")), "{changes}");
    }
    assert!(finds(json!([jwk(1)]), None));
    assert!(!finds(json!([jwk(1), jwk(2)]), None));
    assert!(KeySet::parse(&json!({"keys": vec![jwk(1); 101]})).is_err());
}

#[tokio::test]
async fn withdrawn_key_ends_after_five_minutes_and_new_key_works_at_once() {
    let fixture = Fixture::new();
    assert_eq!(fixture.error_after(0, 1).await, None);
    fixture.publish(&json!([]));
    assert_eq!(fixture.error_after(4, 1).await, None);
    assert_eq!(
        fixture.error_after(1, 1).await,
        Some(TokenError::UnknownKey)
    );
    fixture.publish(&json!([jwk(2)]));
    assert_eq!(fixture.error_after(1, 2).await, None);
}

#[tokio::test]
async fn keys_outlast_an_outage_for_one_hour() {
    let fixture = Fixture::new();
    assert_eq!(fixture.error_after(0, 1).await, None);
    fixture.publish(&json!("broken"));
    assert_eq!(
        fixture.error_after(1, 2).await,
        Some(TokenError::Unavailable)
    );
    assert_eq!(fixture.error_after(58, 1).await, None);
    assert_eq!(
        fixture.error_after(1, 1).await,
        Some(TokenError::Unavailable)
    );
    fixture.publish(&json!([jwk(1)]));
    assert_eq!(fixture.error_after(1, 1).await, None);
}

#[tokio::test]
async fn wrong_settings_are_named() {
    let check = |key, change: fn(&mut OidcConfig)| {
        let oidc = Oidc::new(&config(change), SystemClock::shared(), Tasks::new());
        assert_eq!(oidc.err().unwrap().setting, format!("oidc.corp.{key}"));
    };
    check("issuer", |config| config.issuer = "idp.test".into());
    check("audiences", |config| config.audiences.clear());
    check("address", |config| {
        config.address = "https://a.test/b".into();
    });
    check("ca_file", |config| config.ca_file = "missing".into());
    check("token_file", |config| config.token_file = "missing".into());
    check("jwks_file", |config| config.jwks_file = "Cargo.toml".into());
}

#[tokio::test]
async fn client_of_the_console_needs_an_audience_and_roles() {
    let flows = |client_id: &str, role: &str| {
        let config = config(|provider| {
            provider.client_id = client_id.into();
            provider.roles = vec![role.into()];
        });
        Oidc::new(&config, SystemClock::shared(), Tasks::new())
            .map(|oidc| oidc.code_flows().len())
            .map_err(|error| error.setting)
    };
    let role = "arn:aws:iam::000000000000:role/readers";
    assert_eq!(flows("app", role), Ok(1));
    assert_eq!(flows("", role).unwrap_err(), "oidc.corp.client_id");
    assert_eq!(flows("other", role).unwrap_err(), "oidc.corp.client_id");
    assert_eq!(flows("app", "readers").unwrap_err(), "oidc.corp.roles");
    assert!(Fixture::new().oidc.code_flows().is_empty());
}
