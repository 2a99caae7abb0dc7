//! Keys of a source, as an operator gives them and as they are stored.

use cairn_keys::{KeyError, Keys};
use cairn_policy::SecretKey;
use cairn_remote::{HttpClient, tls_config_from_pem};
use cairn_runtime::threads;
use cairn_s3_client::{Credentials, Endpoint, Keys as SigningKeys};
use http::Uri;
use serde::{Deserialize, Serialize};

use crate::{ImportError, Server, Skips, StoredSource};

/// Maximum length in bytes of a URL, a region or a key.
const FIELD_LEN_MAX: usize = 1024;

/// Address and keys of a source in a request. Has no `Debug`, because the secret is in plain text.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SourceEndpoint {
    /// Scheme, host and port.
    pub url: String,
    /// Region in signatures.
    pub region: String,
    /// Id of the access key.
    pub access_key: String,
    /// Secret of the access key. The audit log omits fields with `secret` in their name.
    pub secret_key: String,
    /// Session token of temporary keys; empty for permanent ones.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub secret_token: String,
    /// Trusted certificates in PEM format; empty for those of the system.
    #[serde(default)]
    pub certificates: String,
    /// Settings and checks to pass over.
    #[serde(default, skip_serializing_if = "Skips::is_empty")]
    pub skips: Skips,
}

impl SourceEndpoint {
    /// Maximum length of `certificates` in bytes. They are stored with each bucket.
    pub const CERTIFICATES_LEN_MAX: usize = 64 * 1024;

    /// Maximum length of `secret_token` in bytes.
    pub const TOKEN_LEN_MAX: usize = 8 * 1024;

    /// Checks all fields, and creates a client. Sends no request.
    pub(crate) async fn connect(&self) -> Result<Server, ImportError> {
        let endpoint = self
            .check()
            .map_err(|reason| ImportError::Refused(reason.to_owned()))?;
        let secret = SecretKey::new(&self.secret_key);
        let keys = SigningKeys::new(&self.access_key, secret, Some(&self.secret_token))
            .filter(|_| self.secret_token.len() <= Self::TOKEN_LEN_MAX)
            .ok_or_else(|| {
                ImportError::Refused(
                    "the session token must be one line of at most 8 KiB".to_owned(),
                )
            })?;
        let certificates = self.certificates.clone();
        let create = move || {
            let tls = (endpoint.scheme_str() == Some("https"))
                .then(|| tls_config_from_pem(&certificates));
            HttpClient::with_tls(endpoint, tls.transpose()?)
        };
        let http = threads::spawn_blocking(create)
            .await
            .map_err(|error| ImportError::unavailable(&error))?;
        let endpoint = Endpoint {
            http: http.map_err(|error| ImportError::Refused(error.to_string()))?,
            region: self.region.clone(),
            credentials: Credentials::of_keys(keys),
        };
        Ok(Server {
            endpoint,
            skips: self.skips.clone(),
        })
    }

    /// Encrypts the secrets with the cluster's identity key, which outlasts a rotation of the master key.
    pub(crate) async fn seal(&self, keys: &Keys) -> Result<StoredSource, ImportError> {
        let key = keys
            .cluster_keys()
            .identity_key()
            .await
            .map_err(|error| key_failure("encrypt", &error))?;
        let url = self.url.trim_end_matches('/').to_ascii_lowercase();
        let associated = associated(&url, &self.access_key);
        let seal = |secret: &str| match secret {
            "" => String::new(),
            secret => hex::encode(key.seal(secret.as_bytes(), &associated)),
        };
        Ok(StoredSource {
            url,
            region: self.region.clone(),
            access_key: self.access_key.clone(),
            sealed_secret: seal(&self.secret_key),
            sealed_token: seal(&self.secret_token),
            certificates: self.certificates.clone(),
            skips: self.skips.clone(),
        })
    }

    /// Returns the parsed URL. An error repeats no field, because any of them may be a misplaced secret.
    fn check(&self) -> Result<Uri, &'static str> {
        let fits = |text: &str| (1..=FIELD_LEN_MAX).contains(&text.len());
        let is_word = |text: &str| fits(text) && text.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_word(&self.access_key) || !is_word(&self.region) {
            return Err(
                "the access key and the region must be ASCII without spaces, and not empty",
            );
        }
        if !fits(&self.secret_key) {
            return Err("the secret key is empty or too long");
        }
        if self.certificates.len() > Self::CERTIFICATES_LEN_MAX
            || self.certificates.contains("PRIVATE KEY")
        {
            return Err("the CA certificates must have at most 64 KiB, and contain no private key");
        }
        let is_plain = |url: &Uri| {
            let has_valid_port = url.port_u16().is_some()
                || url.authority().map(http::uri::Authority::as_str) == url.host();
            matches!(url.scheme_str(), Some("http" | "https"))
                && url.path() == "/"
                && has_valid_port
        };
        let url = self.url.parse().ok().filter(is_plain);
        url.filter(|_| fits(&self.url) && !self.url.contains(['@', '?', '#']))
            .ok_or("the URL must have only a scheme, a host and a port, such as https://minio.example.com:9000")
    }
}

/// Decrypts the secret of a source, and creates a client. Sends no request to the source.
pub(crate) async fn connect(keys: &Keys, source: &StoredSource) -> Result<Server, ImportError> {
    let secret_token = match source.sealed_token.as_str() {
        "" => String::new(),
        sealed => open(keys, source, sealed).await?,
    };
    let opened = SourceEndpoint {
        url: source.url.clone(),
        region: source.region.clone(),
        access_key: source.access_key.clone(),
        secret_key: open(keys, source, &source.sealed_secret).await?,
        secret_token,
        certificates: source.certificates.clone(),
        skips: source.skips.clone(),
    };
    opened.connect().await
}

async fn open(keys: &Keys, source: &StoredSource, sealed: &str) -> Result<String, ImportError> {
    let sealed = hex::decode(sealed).map_err(|error| ImportError::unavailable(&error))?;
    let associated = associated(&source.url, &source.access_key);
    let secret = keys
        .cluster_keys()
        .open_identity_secret(&sealed, &associated)
        .await;
    let secret = secret.map_err(|error| key_failure("decrypt", &error))?;
    Ok(String::from_utf8_lossy(secret.expose()).into_owned())
}

/// Returns the data that binds a sealed secret to its server and access key.
fn associated(url: &str, access_key: &str) -> Vec<u8> {
    format!("import from {url} as {access_key}").into_bytes()
}

fn key_failure(verb: &str, error: &KeyError) -> ImportError {
    ImportError::Unavailable(format!(
        "cannot {verb} the secret key of the source: {error}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_has_only_scheme_host_and_port() {
        let is_valid = |url: &str| {
            let source = SourceEndpoint {
                url: url.to_owned(),
                region: "us-east-1".to_owned(),
                access_key: "key".to_owned(),
                secret_key: "secret".to_owned(),
                secret_token: String::new(),
                certificates: String::new(),
                skips: Skips::new(),
            };
            source.check().is_ok()
        };
        for url in [
            "http://a",
            "https://a:9000/",
            "http://[::1]",
            "http://[::1]:9000",
        ] {
            assert!(is_valid(url), "{url}");
        }
        for url in [
            "",
            "a:9000",
            "ftp://a",
            "http://a/b",
            "http://u:p@a:1",
            "http://a?b",
            "http://a:90000",
        ] {
            assert!(!is_valid(url), "{url}");
        }
    }
}
