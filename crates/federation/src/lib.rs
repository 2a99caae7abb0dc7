//! Single sign-on: verification of OIDC tokens and LDAP passwords.
//!
//! This crate establishes facts about a person or program. Trust policies turn those facts into
//! rights.
//!
//! # Modules
//!
//! - `oidc` verifies the tokens of OIDC providers, and signs browsers in with them.
//! - `ldap` verifies passwords against an LDAP directory, and limits the logins.
//! - `throttle` limits the rate of attempts for each of many callers, in bounded memory.
//! - `config` defines the settings of single sign-on.

mod config;
mod ldap;
mod oidc;
mod throttle;

use std::sync::Arc;

use cairn_runtime::{SharedClock, Tasks};

pub use config::{ConfigError, FederationConfig, LdapConfig, OidcConfig};
pub use ldap::{Ldap, LdapUser, LoginError};
pub use oidc::{
    Attempt, CodeFlow, CodeFlowError, InvalidIssuer, Oidc, Provider, TokenError, WebIdentity,
    WebToken, provider_name,
};
pub use throttle::Throttle;

/// Name of the directory in trust policies. No OIDC provider can have this name.
pub const LDAP_PROVIDER: &str = "ldap";

/// Clients of all identity providers. Clones share their caches and limits.
#[derive(Clone)]
pub struct Federation {
    oidc: Arc<Oidc>,
    ldap: Option<Arc<Ldap>>,
}

impl Federation {
    /// Checks the settings, and blocks while it reads the files that they name. Contacts no provider.
    ///
    /// # Errors
    /// When a setting is missing or invalid, or a file cannot be used.
    pub fn new(
        config: FederationConfig,
        clock: SharedClock,
        tasks: Tasks,
    ) -> Result<Self, ConfigError> {
        let oidc = Oidc::new(&config, Arc::clone(&clock), tasks)?;
        let ldap = config.ldap.map(|config| Ldap::new(config, clock));
        Ok(Self {
            oidc: Arc::new(oidc),
            ldap: ldap.transpose()?.map(Arc::new),
        })
    }

    /// Returns the names of the providers in the settings, which exist in every account.
    pub fn provider_names(&self) -> Vec<String> {
        let ldap = self.ldap.as_ref().map(|_| LDAP_PROVIDER.to_owned());
        self.oidc.configured_names().cloned().chain(ldap).collect()
    }

    /// Returns the verifier of web tokens.
    pub fn oidc(&self) -> &Oidc {
        &self.oidc
    }

    /// Returns the directory, if the settings have one.
    pub fn ldap(&self) -> Option<&Ldap> {
        self.ldap.as_deref()
    }
}

impl std::fmt::Debug for Federation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Federation").finish_non_exhaustive()
    }
}
