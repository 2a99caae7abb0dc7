//! Settings of static websites: the section `[website]`.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::declaration::section;
use crate::{ConfigError, values};

section! {
    /// Listeners and host names of websites.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct WebsiteSection {
        /// Address of the listener for HTTP; empty for none.
        #[setting(Node, Public)]
        pub address: String,
        /// Address of the listener for HTTPS; empty for none.
        #[setting(Node, Public)]
        pub tls_address: String,
        /// Directory with one folder for each certificate.
        #[setting(Node, Public)]
        pub certificate_directory: PathBuf,
        /// Domains whose subdomains name buckets.
        #[setting(Node, Public)]
        pub domains: Vec<String>,
        /// `http` or `https` if visitors use the default port of that protocol at a proxy; empty without a proxy.
        #[setting(Node, Public)]
        public_protocol: String,
        /// Whether plain requests are redirected to HTTPS.
        #[setting(Node, Public)]
        pub redirect_to_https: bool,
    }
}

impl Default for WebsiteSection {
    fn default() -> Self {
        Self {
            address: String::new(),
            tls_address: String::new(),
            certificate_directory: PathBuf::new(),
            domains: vec!["localhost".to_owned()],
            public_protocol: String::new(),
            redirect_to_https: false,
        }
    }
}

impl WebsiteSection {
    /// Returns the addresses for HTTP and for HTTPS. Blocks while it resolves a host name.
    ///
    /// # Errors
    /// An address is malformed.
    pub fn addresses(&self) -> Result<[Option<SocketAddr>; 2], ConfigError> {
        Ok([
            values::optional_address("website.address", &self.address)?,
            values::optional_address("website.tls_address", &self.tls_address)?,
        ])
    }

    /// Returns the protocol and the port that visitors use; `None` if websites are off.
    pub fn entrance(&self) -> Option<(&'static str, u16)> {
        match (self.public_protocol.as_str(), self.addresses().ok()?) {
            (_, [None, None]) => None,
            ("https", _) => Some(("https", 443)),
            ("http", _) => Some(("http", 80)),
            (_, [_, Some(secure)]) => Some(("https", secure.port())),
            (_, [Some(plain), None]) => Some(("http", plain.port())),
        }
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let [_, secure] = self.addresses()?;
        let has_certificates = !self.certificate_directory.as_os_str().is_empty();
        let (setting, reason) = if secure.is_some() && !has_certificates {
            (
                "website.tls_address",
                "is set, but website.certificate_directory is missing: HTTPS needs both",
            )
        } else if secure.is_none() && has_certificates {
            (
                "website.certificate_directory",
                "is set, but website.tls_address is missing: HTTPS needs both",
            )
        } else if !matches!(self.public_protocol.as_str(), "" | "http" | "https") {
            ("website.public_protocol", "must be http or https")
        } else if self.redirect_to_https && secure.is_none() {
            (
                "website.redirect_to_https",
                "needs website.tls_address; a proxy that ends TLS has to redirect by itself",
            )
        } else if self.redirect_to_https && self.public_protocol == "http" {
            (
                "website.redirect_to_https",
                "contradicts website.public_protocol",
            )
        } else {
            return Ok(());
        };
        Err(ConfigError::value(setting, reason))
    }
}
