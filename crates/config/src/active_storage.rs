//! Settings of the active storage API: the section `[active_storage]`.

use std::net::SocketAddr;

use cairn_s3::endpoint::Endpoint;
use serde::{Deserialize, Serialize};

use crate::declaration::section;
use crate::{ConfigError, values};

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct ActiveStorageSection {
        /// Address of a listener for this API alone; empty for none. The S3 address serves the API in any case.
        #[setting(Node, Public)]
        pub address: String,
        /// Whether HTTP Basic authentication, which sends the secret key, and signatures that do not cover the
        /// body are accepted without TLS.
        #[setting(Node, Public)]
        pub allow_basic_without_tls: bool,
        /// Further names of this cluster in the URLs of objects.
        #[setting(Node, Public)]
        endpoints: Vec<String>,
        /// Maximum length of an array after decompression.
        #[setting(Node, Public)]
        pub max_decoded_bytes: u64,
        /// Memory for all reductions of the process. 0 selects it by the memory limit of the process.
        #[setting(Node, Public)]
        pub memory_bytes: u64,
        /// Number of threads that compute reductions; 0 uses one per CPU.
        #[setting(Node, Public)]
        pub threads: usize,
    }
}

impl Default for ActiveStorageSection {
    fn default() -> Self {
        Self {
            address: String::new(),
            allow_basic_without_tls: false,
            endpoints: Vec::new(),
            max_decoded_bytes: 1 << 30,
            memory_bytes: 0,
            threads: 0,
        }
    }
}

impl ActiveStorageSection {
    /// Returns the further hosts that count as this cluster in the URLs of objects.
    pub fn endpoints(&self) -> Vec<Endpoint> {
        // Invalid entries were refused by `check`.
        let typed = self.endpoints.iter();
        typed.filter_map(|typed| Endpoint::parse(typed)).collect()
    }

    /// Returns the address of the API's own listener, if it has one. Blocks while it resolves a host name.
    pub fn address(&self) -> Result<Option<SocketAddr>, ConfigError> {
        values::optional_address("active_storage.address", &self.address)
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        self.address()?;
        let is_invalid = |typed: &&String| Endpoint::parse(typed).is_none();
        match self.endpoints.iter().find(is_invalid) {
            None => Ok(()),
            Some(typed) => Err(ConfigError::value(
                "active_storage.endpoints",
                format!(
                    "must be a list of hosts or URLs such as [\"s3.example.com\", \"http://10.0.0.7:9000\"], \
                     but contains {typed:?}"
                ),
            )),
        }
    }
}
