//! Retrieval of a provider's keys: from a file, or through its discovery document.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use cairn_remote::{AddressGuard, HttpClient, tls_config};
use cairn_runtime::{error_chain, text, threads};
use http::uri::{PathAndQuery, Scheme};
use http::{HeaderValue, Request, StatusCode, Uri, header};
use serde_json::Value;
use threads::spawn_blocking;

use super::issuer::{is_same, parse_url};
use super::key_set::KeySet;
use crate::{ConfigError, OidcConfig};

/// Maximum length of a discovery document, a key set or a token file, in bytes.
pub(super) const DOCUMENT_LEN_MAX: usize = 256 * 1024;

/// Location of a provider's keys.
#[derive(Clone)]
pub(super) struct KeySource {
    pub(super) config: Arc<OidcConfig>,
    /// End of the URL of the discovery document: empty, or beginning with `?`.
    pub(super) discovery_query: String,
    /// Server that the operator has named. Only this one is exempt from the guard, and gets the bearer token.
    trusted: Option<Uri>,
    guard: AddressGuard,
}

impl KeySource {
    /// Returns the source for a provider in the settings. Blocks while it checks the files.
    pub(super) fn configured(
        section: &str,
        config: &OidcConfig,
        guard: &AddressGuard,
    ) -> Result<Self, ConfigError> {
        let trusted = if config.address.is_empty() {
            config.issuer.parse().ok()
        } else {
            let address = parse_url(&config.address, &["https", "http"]);
            let address = address.filter(|url| url.path() == "/");
            let reason = "must be like https://host:port, without a path";
            Some(address.ok_or_else(|| ConfigError::new(section, "address", reason))?)
        };
        check_ca_file(section, &config.ca_file)?;
        if is_set(&config.token_file) {
            read_bearer(&config.token_file)
                .map_err(|error| ConfigError::new(section, "token_file", &error))?;
        }
        if is_set(&config.jwks_file) {
            let keys = read_keys(&config.jwks_file)
                .map_err(|error| ConfigError::new(section, "jwks_file", &error))?;
            if keys.is_empty() {
                return Err(ConfigError::new(
                    section,
                    "jwks_file",
                    "the file has no supported signing key",
                ));
            }
        }
        Ok(Self {
            config: Arc::new(config.clone()),
            discovery_query: String::new(),
            trusted,
            guard: guard.clone(),
        })
    }

    /// Returns the source for an issuer that a user has named.
    pub(super) fn registered(issuer: &str, ca_file: &Path, guard: &AddressGuard) -> Self {
        let config = OidcConfig {
            issuer: issuer.to_owned(),
            ca_file: PathBuf::from(ca_file),
            ..OidcConfig::default()
        };
        Self {
            config: Arc::new(config),
            discovery_query: String::new(),
            trusted: None,
            guard: guard.clone(),
        }
    }

    pub(super) fn issuer(&self) -> &str {
        self.config.issuer.trim_end_matches('/')
    }

    /// Returns the current keys. Has no timeout. Cancel safe.
    pub(super) async fn fetch(&self) -> io::Result<KeySet> {
        if is_set(&self.config.jwks_file) {
            let file = self.config.jwks_file.clone();
            return spawn_blocking(move || read_keys(&file)).await?;
        }
        let document = self.discover().await;
        let url = document.and_then(|document| self.endpoint(&document, "jwks_uri"));
        let url = url.map_err(|error| context("get the discovery document", &error))?;
        let keys = self.get(url).await;
        KeySet::parse(&keys.map_err(|error| context("get jwks_uri", &error))?)
    }

    /// Returns the discovery document.
    pub(super) async fn discover(&self) -> io::Result<Value> {
        let document = self.get(self.discovery_url()?).await?;
        let issuer = document.get("issuer").and_then(Value::as_str);
        if !issuer.is_some_and(|issuer| is_same(issuer, self.issuer())) {
            return Err(io::Error::other("the document is that of another issuer"));
        }
        Ok(document)
    }

    /// Returns the URL at which this process reaches the endpoint `name` of a discovery document.
    pub(super) fn endpoint(&self, document: &Value, name: &str) -> io::Result<Uri> {
        let url = document.get(name).and_then(Value::as_str);
        let url =
            self.locate(url.ok_or_else(|| io::Error::other(format!("{name} is missing")))?)?;
        let has_tls = |url: &Uri| url.scheme() == Some(&Scheme::HTTPS);
        if has_tls(&self.discovery_url()?) && !has_tls(&url) {
            return Err(io::Error::other(format!(
                "{name} does not begin with https://"
            )));
        }
        Ok(url)
    }

    fn discovery_url(&self) -> io::Result<Uri> {
        self.locate(&format!(
            "{}/.well-known/openid-configuration{}",
            self.issuer(),
            self.discovery_query
        ))
    }

    /// Parses a URL of the provider, and applies the setting `address`.
    fn locate(&self, url: &str) -> io::Result<Uri> {
        let url = url.parse().map_err(io::Error::other)?;
        match self.config.address.trim_end_matches('/') {
            "" => Ok(url),
            address if target(&url).starts_with('/') => format!("{address}{}", target(&url))
                .parse()
                .map_err(io::Error::other),
            _ => Err(io::Error::other("the URL has no path")),
        }
    }

    async fn get(&self, url: Uri) -> io::Result<Value> {
        let source = self.clone();
        let (client, request) = spawn_blocking(move || source.prepare(&url)).await??;
        let response = client.send(request, DOCUMENT_LEN_MAX).await?;
        match response.status() {
            StatusCode::OK => Ok(serde_json::from_slice(response.body())?),
            status => {
                let text = String::from_utf8_lossy(response.body()).replace(char::is_control, " ");
                Err(io::Error::other(format!(
                    "the server returned {status} {text:.300}"
                )))
            }
        }
    }

    /// Returns a request and its client. Blocks while it reads certificates and the token, which both rotate.
    pub(super) fn prepare(&self, url: &Uri) -> io::Result<(HttpClient, Request<Bytes>)> {
        let mut client = HttpClient::new(url.clone(), &self.config.ca_file)?;
        let mut request = Request::get(target(url))
            .header(header::ACCEPT, "application/json, application/jwk-set+json")
            .header(header::USER_AGENT, "cairn");
        let is_same_server =
            |other: &Uri| (other.scheme(), other.authority()) == (url.scheme(), url.authority());
        if !self.trusted.as_ref().is_some_and(is_same_server) {
            client = client.guarded(self.guard.clone());
        } else if is_set(&self.config.token_file) {
            request = request.header(header::AUTHORIZATION, read_bearer(&self.config.token_file)?);
        }
        Ok((
            client,
            request.body(Bytes::new()).map_err(io::Error::other)?,
        ))
    }
}

/// Checks that the setting `ca_file` is absent, or names a file with certificates.
pub(super) fn check_ca_file(section: &str, file: &Path) -> Result<(), ConfigError> {
    if is_set(file) {
        tls_config(file).map_err(|error| ConfigError::new(section, "ca_file", &error))?;
    }
    Ok(())
}

pub(super) fn is_set(file: &Path) -> bool {
    !file.as_os_str().is_empty()
}

fn target(url: &Uri) -> &str {
    url.path_and_query().map_or("/", PathAndQuery::as_str)
}

fn read_keys(file: &Path) -> io::Result<KeySet> {
    KeySet::parse(&serde_json::from_str(&read(file)?)?)
}

fn read_bearer(file: &Path) -> io::Result<HeaderValue> {
    let value = HeaderValue::from_bytes(format!("Bearer {}", read(file)?.trim()).as_bytes());
    let mut value = value.map_err(|_| io::Error::other("the token is not one line of text"))?;
    value.set_sensitive(true);
    Ok(value)
}

pub(super) fn read(file: &Path) -> io::Result<String> {
    text::read_file(file, DOCUMENT_LEN_MAX as u64)
        .map_err(|error| context(&format!("read {}", file.display()), &error))
}

fn context(step: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{step}: {}", error_chain(error)))
}
