//! Verification of the tokens of OIDC providers.

mod claims;
mod code_flow;
mod crypto;
mod issuer;
mod key_cache;
mod key_set;
mod key_source;
#[cfg(test)]
mod tests;
mod token;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;

use cairn_remote::AddressGuard;
use cairn_runtime::{SharedClock, Tasks};
use futures::future::BoxFuture;
use quick_cache::sync::Cache;

use crate::{ConfigError, FederationConfig, OidcConfig};
pub use claims::WebIdentity;
pub use code_flow::{Attempt, CodeFlow, CodeFlowError};
pub(crate) use issuer::parse_url;
pub use issuer::{InvalidIssuer, provider_name};
use key_cache::KeyCache;
use key_source::{KeySource, check_ca_file};
pub use token::{TokenError, WebToken};

/// Maximum number of accounts' providers whose keys are kept.
const CACHED_ISSUERS_MAX: usize = 512;

/// Provider that a token must come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Provider<'a> {
    /// URL in the claim `iss`.
    pub issuer: &'a str,
    /// Accepted audiences; `None` accepts all.
    pub audiences: Option<&'a [String]>,
}

/// Verifier of web tokens, with the keys of their providers.
pub struct Oidc {
    /// Providers of the whole cluster, by [`provider_name`].
    configured: BTreeMap<String, (OidcConfig, Arc<KeyCache>)>,
    /// Keys of the providers of accounts, by issuer, and those of single applications.
    registered: Cache<String, Arc<KeyCache>>,
    code_flows: Vec<CodeFlow>,
    guard: AddressGuard,
    ca_file: PathBuf,
    clock: SharedClock,
    tasks: Tasks,
}

impl Oidc {
    pub(crate) fn new(
        config: &FederationConfig,
        clock: SharedClock,
        tasks: Tasks,
    ) -> Result<Self, ConfigError> {
        crypto::install();
        check_ca_file("outbound", &config.ca_file)?;
        let mut oidc = Self {
            configured: BTreeMap::new(),
            registered: Cache::new(CACHED_ISSUERS_MAX),
            code_flows: Vec::new(),
            guard: AddressGuard::new(&config.allowed_networks),
            ca_file: config.ca_file.clone(),
            clock,
            tasks,
        };
        for (name, provider) in &config.oidc {
            oidc.configure(name, provider)?;
        }
        Ok(oidc)
    }

    /// Returns the provider of the whole cluster that has this [`provider_name`].
    pub fn configured(&self, name: &str) -> Option<Provider<'_>> {
        self.configured.get(name).map(|(config, _)| Provider {
            issuer: &config.issuer,
            audiences: Some(&config.audiences),
        })
    }

    /// Returns the providers at which a browser can sign in.
    pub fn code_flows(&self) -> &[CodeFlow] {
        &self.code_flows
    }

    /// Verifies a token's issuer, signature, times and audience. May fetch the provider's keys. Cancel safe.
    ///
    /// # Errors
    /// When the token is not valid now, or the keys are not available.
    pub fn verify<'a>(
        &'a self,
        token: &'a WebToken<'a>,
        provider: Provider<'a>,
    ) -> BoxFuture<'a, Result<WebIdentity, TokenError>> {
        Box::pin(async move {
            if !issuer::is_same(token.issuer(), provider.issuer) {
                return Err(TokenError::Issuer);
            }
            let cache = match self.configured.get(token.provider_name()) {
                Some((config, cache)) if issuer::is_same(&config.issuer, provider.issuer) => {
                    Arc::clone(cache)
                }
                _ => self.registered_keys(provider.issuer),
            };
            // Entra publishes an application's own key only on request. The application's owner may hold that key,
            // so it is valid for no other audience.
            let header = Some(token.header());
            let (keys, audiences) = if let Some((audience, id)) =
                token.entra_application(provider.audiences)
                && cache.keys_for(None).await?.find(token.header()).is_none()
                && let Ok(keys) = self
                    .application_keys(&cache, provider.issuer, id)
                    .keys_for(header)
                    .await
            {
                (keys, Some(std::slice::from_ref(audience)))
            } else {
                (cache.keys_for(header).await?, provider.audiences)
            };
            let key = keys.find(token.header()).ok_or(TokenError::UnknownKey)?;
            let claims = token.verify(key, self.clock.now().as_secs())?;
            WebIdentity::new(claims, audiences)
        })
    }

    pub(crate) fn configured_names(&self) -> impl Iterator<Item = &String> {
        self.configured.keys()
    }

    fn configure(&mut self, label: &str, config: &OidcConfig) -> Result<(), ConfigError> {
        let section = &format!("oidc.{label}");
        let name = provider_name(&config.issuer)
            .map_err(|error| ConfigError::new(section, "issuer", &error))?;
        if self.configured.contains_key(name) {
            return Err(ConfigError::new(
                section,
                "issuer",
                "another provider has the same issuer",
            ));
        }
        if config.audiences.is_empty() || config.audiences.iter().any(String::is_empty) {
            let reason = "must list the client ids or audiences whose tokens are accepted";
            return Err(ConfigError::new(section, "audiences", reason));
        }
        let source = KeySource::configured(section, config, &self.guard)?;
        self.code_flows
            .extend(CodeFlow::new(label, &source, &self.clock)?);
        let keys = self.new_cache(source);
        self.configured
            .insert(name.to_owned(), (config.clone(), keys));
        Ok(())
    }

    fn registered_keys(&self, issuer: &str) -> Arc<KeyCache> {
        let Ok(cache) = self.registered.get_or_insert_with(issuer, || {
            let source = KeySource::registered(issuer, &self.ca_file, &self.guard);
            Ok::<_, Infallible>(self.new_cache(source))
        });
        cache
    }

    fn application_keys(&self, general: &KeyCache, issuer: &str, id: &str) -> Arc<KeyCache> {
        let create = || Ok::<_, Infallible>(general.of_application(id));
        // No issuer has a query.
        let Ok(cache) = self
            .registered
            .get_or_insert_with(&format!("{issuer}?{id}"), create);
        cache
    }

    fn new_cache(&self, source: KeySource) -> Arc<KeyCache> {
        KeyCache::new(source, Arc::clone(&self.clock), self.tasks.clone())
    }
}
