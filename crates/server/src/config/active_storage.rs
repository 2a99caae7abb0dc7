//! Settings of the active storage API: the section `[active_storage]`.

use std::net::SocketAddr;

use cairn_engine::ReduceLimits;
use cairn_gateway::{ActiveStorageConfig, Endpoint};
use cairn_runtime::process;
use serde::{Deserialize, Serialize};

use super::{BUDGET_BYTES_MIN, Config, ConfigError, values};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ActiveStorageSection {
    /// Address of a listener for this API alone; empty for none. The S3 address serves the API in any case.
    address: String,
    /// Whether HTTP Basic authentication, which sends the secret key, and signatures that do not cover the
    /// body are accepted without TLS.
    pub(crate) allow_basic_without_tls: bool,
    /// Further names of this cluster in the URLs of objects.
    endpoints: Vec<String>,
    /// Maximum length of an array after decompression.
    pub(crate) max_decoded_bytes: u64,
    /// Memory for all reductions of the process. 0 selects it by the memory limit of the process.
    pub(crate) memory_bytes: u64,
    /// Number of threads that compute reductions; 0 uses one per CPU.
    pub(crate) threads: usize,
}

impl Default for ActiveStorageSection {
    fn default() -> Self {
        Self {
            address: String::new(),
            allow_basic_without_tls: false,
            endpoints: Vec::new(),
            max_decoded_bytes: ReduceLimits::default().decoded_len_max,
            memory_bytes: 0,
            threads: 0,
        }
    }
}

impl ActiveStorageSection {
    /// Returns the address of the API's own listener, if it has one. Blocks while it resolves a host name.
    pub(crate) fn address(&self) -> Result<Option<SocketAddr>, ConfigError> {
        let typed = Some(self.address.as_str()).filter(|typed| !typed.is_empty());
        let address = typed.map(values::address).transpose();
        address.map_err(|expected| ConfigError::Value {
            setting: "active_storage.address",
            reason: format!("must be {expected}, not {:?}", self.address),
        })
    }

    /// Returns the settings for a gateway that serves S3 on `s3_addresses`.
    pub(crate) fn for_gateway(&self, s3_addresses: Vec<SocketAddr>) -> ActiveStorageConfig {
        // Invalid entries were refused by `check`.
        let endpoints = self
            .endpoints
            .iter()
            .filter_map(|typed| Endpoint::parse(typed));
        ActiveStorageConfig {
            allows_basic_without_tls: self.allow_basic_without_tls,
            s3_addresses,
            endpoints: endpoints.collect(),
        }
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        self.address()?;
        let is_invalid = |typed: &&String| Endpoint::parse(typed).is_none();
        match self.endpoints.iter().find(is_invalid) {
            None => Ok(()),
            Some(typed) => Err(ConfigError::Value {
                setting: "active_storage.endpoints",
                reason: format!(
                    "must be a list of hosts or URLs such as [\"s3.example.com\", \"http://10.0.0.7:9000\"], \
                     but contains {typed:?}"
                ),
            }),
        }
    }
}

impl Config {
    /// Returns the limits of the reductions in this process.
    pub(crate) fn reduce_limits(&self) -> ReduceLimits {
        let section = &self.active_storage;
        let memory_max = ReduceLimits::default().memory_bytes;
        let share = |limit: u64| (limit / 4).clamp(BUDGET_BYTES_MIN, memory_max);
        ReduceLimits {
            decoded_len_max: section.max_decoded_bytes,
            memory_bytes: match section.memory_bytes {
                0 => process::memory_limit_bytes().map_or(memory_max, share),
                bytes => bytes,
            },
            threads: section.threads,
        }
    }
}
