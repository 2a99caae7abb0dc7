//! Settings of `cairn dev`: the section `[dev]`, and the defaults inside a container.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use cairn_s3::cors::Pattern;
use serde::{Deserialize, Serialize};

use crate::declaration::section;
use crate::{Config, LogOutputName, RootKeys, Toggle};

/// Host names under which a browser reaches its own machine.
const LOOPBACK_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "[::1]"];

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct DevSection {
        /// Data directories, one per disk.
        #[setting(Node, Public)]
        pub(crate) directories: Vec<PathBuf>,
        /// Erasure profile such as `4+2` (data+parity). Empty selects a profile by the number of directories. A
        /// changed profile applies to new objects only.
        #[setting(Node, Public)]
        pub(crate) profile: String,
        /// Whether the process runs in the container image. This selects other defaults, and drop-in mode for `cairn
        /// dev`.
        #[setting(Node, Public)]
        pub container: bool,
        /// Whether all data is kept in memory and lost when the server stops.
        #[setting(Node, Public)]
        pub in_memory: bool,
        /// Memory in bytes that the process may use with `dev.in_memory`. 0 means the memory limit of the process's
        /// control group, or else the memory of the machine.
        #[setting(Node, Public)]
        pub memory_limit_bytes: u64,
        /// Buckets that are created at startup if they are missing, each as `name` or `name:policy`.
        #[setting(Node, Public)]
        pub default_buckets: Vec<String>,
        /// Whether a missing bucket is created when a request first uses it.
        #[setting(Node, Public)]
        pub auto_create_buckets: bool,
        /// Origins of the web pages that may use buckets without CORS rules. Each may have one `*`. Drop-in mode
        /// defaults to all origins, or with well-known keys to those on loopback.
        #[setting(Node, Public)]
        cors_origins: Vec<String>,
        /// TOML or YAML file with users and buckets, which is applied at startup and on SIGHUP.
        #[setting(Node, Public)]
        pub(crate) provision_file: PathBuf,
        /// Directory with provisioning files and shell scripts, which are applied and run at startup.
        #[setting(Node, Public)]
        pub init_directory: PathBuf,
        /// File with rules that make selected requests fail on purpose.
        #[setting(Node, Public)]
        pub faults_file: PathBuf,
        /// Whether the calls that reset the store and change the fault rules are enabled.
        #[setting(Node, Public)]
        pub(crate) test_controls: Toggle,
        /// Additional ports of the S3 API, on the same interface as `s3.address`.
        #[setting(Node, Public)]
        pub extra_ports: Vec<u16>,
        /// Whether the console listens on the interface in `console.address`. If not, it listens on loopback.
        #[setting(Node, Public)]
        pub expose_console: bool,
        /// URL at which clients reach the S3 API. It is only shown in the startup banner.
        #[setting(Node, Public)]
        pub(crate) public_url: String,
    }
}

impl Default for DevSection {
    fn default() -> Self {
        Self {
            directories: Vec::new(),
            profile: String::new(),
            container: false,
            in_memory: false,
            memory_limit_bytes: 0,
            default_buckets: Vec::new(),
            auto_create_buckets: false,
            cors_origins: Vec::new(),
            provision_file: PathBuf::new(),
            init_directory: PathBuf::new(),
            faults_file: PathBuf::new(),
            test_controls: Toggle::Auto,
            extra_ports: Vec::new(),
            expose_console: true,
            public_url: String::new(),
        }
    }
}

impl DevSection {
    /// Disables the test controls unless `dev.test_controls` enables them.
    pub fn require_explicit_test_controls(&mut self) {
        if self.test_controls == Toggle::Auto {
            self.test_controls = Toggle::Off;
        }
    }

    /// Whether the test controls are enabled. By default, they are enabled only on a server that is evidently
    /// meant for tests, because a reset deletes all objects, even locked ones.
    pub fn has_test_controls(&self, root: &RootKeys) -> bool {
        match self.test_controls {
            Toggle::On => true,
            Toggle::Off => false,
            Toggle::Auto => {
                let has_faults = !self.faults_file.as_os_str().is_empty();
                self.in_memory || has_faults || root.primary.is_well_known()
            }
        }
    }
}

impl Config {
    /// Returns the defaults that apply if `dev.container` is set.
    pub(super) fn container_defaults() -> Self {
        let mut config = Self::default();
        config.s3.address.set_ip(Ipv4Addr::UNSPECIFIED.into());
        config.console.address.set_ip(Ipv4Addr::UNSPECIFIED.into());
        config.log.output = LogOutputName::Stdout;
        config.dev.directories = vec![PathBuf::from("/data")];
        config.serve.state_directory = PathBuf::from("/data/.state");
        config.dev.init_directory = PathBuf::from("/docker-entrypoint-init.d");
        config
    }

    /// Returns the origins that may use buckets without CORS rules, and logs the invalid ones.
    pub fn cors_origins(&self, root: &RootKeys) -> Vec<Pattern> {
        let mut origins = self.dev.cors_origins.clone();
        if self.mode.allows_cors_by_default() && !self.is_set("dev.cors_origins") {
            for host in LOOPBACK_HOSTS {
                for scheme in ["http", "https"] {
                    origins.extend(["", ":*"].map(|port| format!("{scheme}://{host}{port}")));
                }
            }
            // With well-known keys, every site that the developer visits could sign requests.
            if !root.primary.is_well_known() {
                origins.push("*".to_owned());
            }
        }
        let parse = |origin: &String| {
            Pattern::new(origin.clone())
                .inspect_err(|error| tracing::warn!(origin, %error, "ignored an origin"))
                .ok()
        };
        origins.iter().filter_map(parse).collect()
    }
}
