//! Configuration: a TOML file, overridden by the environment, overridden by the command line.
//! `cairn dev` also reads the variables of other S3 servers (see the module `aliases`).
//!
//! `CAIRN_<SECTION>_<KEY>` overrides `key` of `[section]`: `CAIRN_STORAGE_READ_GRACE_MS=500`.
//! Unknown settings are errors, in the file and in the environment: a failed start is better than a
//! setting that is silently ignored. The module `settings` describes how to add a setting.
//!
//! The settings are plain values, so this crate needs only low crates. `cairn_startup::settings`
//! converts them to the types of the crates that they configure.
//!
//! # Modules
//!
//! Reading and checking:
//!
//! - `load` merges file, aliases and environment, and records the origin of each value.
//! - `file` reads settings from the configuration file.
//! - `file_edit` changes one setting in the text of that file.
//! - `toml_file` parses TOML, with advice for syntax errors and mistyped names.
//! - `environment` reads the variables whose names begin with `CAIRN_`.
//! - `aliases` translates the variables and flags of other S3 servers.
//! - `declaration` has the scope and the secrecy that each field of a section declares.
//! - `settings` looks settings up by name, and converts input to the type of each.
//! - `named` handles sections that the operator names, such as `[tiers.NAME]`.
//! - `values` parses single values, such as booleans, sizes and addresses.
//! - `period` parses durations that need a unit.
//! - `keep` parses the numbers of daily, weekly and monthly backups.
//! - `prefix` warns of prefixes of keys that were probably meant as paths or patterns.
//! - `limits` checks that settings are within their ranges and consistent with each other.
//! - `mode` applies the mode of the process to the settings.
//! - `keys` finds the keys of the root user.
//! - `installed` has the paths of the services of systemd.
//! - `store_wide` converts the settings that the store keeps to and from pairs of name and value.
//! - `start_files` detects changes of the files that a process reads only at its start.
//! - `loaded_file` finds the settings that were edited in the file since the start.
//!
//! The settings with their defaults:
//!
//! - `active_storage` has the section `[active_storage]`.
//! - `alerts` has `[alerts]` and `[alerts.webhooks.NAME]`.
//! - `backup` has `[backup]`.
//! - `cluster` has `[node]`, `[cluster]`, `[pool]` and `[bootstrap]`.
//! - `console` has `[console]`.
//! - `dev` has `[dev]`, and the defaults inside a container.
//! - `disk_classes` has `storage.disk_class` and `storage.disk_classes`.
//! - `encryption` has `[encryption]` and `[vault]`.
//! - `events` has `[events.targets.NAME]`.
//! - `event_target` defines and validates the settings of one such target.
//! - `federation` has `[oidc.NAME]`, `[ldap]` and `[outbound]`.
//! - `frontend` has `[s3]`.
//! - `iam` has `[iam]`.
//! - `lifecycle` has `[lifecycle]`.
//! - `log` has `[log]`.
//! - `remote_bucket` has the settings of a remote bucket, for backups, cold tiers and replication.
//! - `replication` has `[replication.remotes.NAME]`.
//! - `request_logs` has `[access_log]` and `[audit]`.
//! - `serve` has `[serve]`, and rejects the settings that a single server cannot use.
//! - `store` has `[meta]`, `[storage]`, `[engine]` and `[workers]`.
//! - `tiers` has `[tiers.NAME]`.
//! - `tls` has `[tls]`, for the connections between the processes of a cluster.
//! - `website` has `[website]`.

mod active_storage;
pub mod alerts;
mod aliases;
mod backup;
mod cluster;
mod console;
mod declaration;
mod dev;
mod disk_classes;
mod encryption;
mod environment;
pub mod event_target;
mod events;
mod federation;
mod file;
pub mod file_edit;
mod frontend;
mod iam;
pub mod installed;
mod keep;
mod keys;
mod lifecycle;
mod limits;
mod load;
mod loaded_file;
mod log;
mod mode;
mod named;
mod period;
pub mod prefix;
mod remote_bucket;
mod replication;
mod request_logs;
mod serve;
mod settings;
mod start_files;
mod store;
pub mod store_wide;
mod tiers;
mod tls;
pub mod toml_file;
pub mod values;
mod website;

use std::collections::BTreeMap;

use cairn_runtime::Secret;
use cairn_types::mode::Mode;
use serde::{Deserialize, Serialize};

use active_storage::ActiveStorageSection;
use alerts::{AlertsSection, WebhookSection};
pub use aliases::{Aliases, FlagValue, ForeignCommand, foreign_flag};
pub use backup::{BackupLocation, BackupSection};
use cluster::{BootstrapSection, ClusterSection, NodeSection, PoolSection};
pub use cluster::{Member, Role};
use console::ConsoleSection;
pub use console::{BaseUrl, UrlError};
use dev::DevSection;
pub use disk_classes::DiskClasses;
use encryption::{EncryptionSection, VaultSection};
pub use environment::Environment;
use event_target::TargetSettings;
use federation::OutboundSection;
pub use federation::{LdapSection, OidcSection};
pub use frontend::S3Section;
use iam::IamSection;
pub use keep::Keep;
pub use keys::{RootCredentials, RootKeys};
use lifecycle::LifecycleSection;
pub use load::ConfigError;
use load::SettingOrigins;
pub use loaded_file::LoadedFile;
use log::LogSection;
pub use log::{LogFormatName, LogOutputName};
pub use period::Period;
pub use remote_bucket::RemoteBucket;
use replication::RemoteSection;
use request_logs::{AccessLogSection, AuditSection};
use serve::ServeSection;
pub use settings::documented_defaults;
pub use start_files::StartFiles;
use store::{EngineSection, MetaSection, StorageSection, WorkersSection};
pub use tls::TlsSection;
pub use website::WebsiteSection;

/// Minimum of `engine.budget_bytes`, enough for the bodies of a few requests with the widest erasure profile.
pub const BUDGET_BYTES_MIN: u64 = 32 * 1024 * 1024;

declaration::sections! {
    /// All settings, by section. `Default` has the default values.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default)]
    #[serde(deny_unknown_fields, default)]
    pub struct Config {
        /// Logging.
        pub log: LogSection,
        /// The S3 API.
        pub s3: S3Section,
        /// The active storage API, and the reductions that it computes.
        pub active_storage: ActiveStorageSection,
        /// Console: web pages, health checks, metrics and the admin API.
        pub console: ConsoleSection,
        /// Static websites.
        pub website: WebsiteSection,
        /// Metadata nodes.
        pub meta: MetaSection,
        /// Backups of everything, and of the metadata.
        pub backup: BackupSection,
        /// Storage nodes and their disks.
        pub storage: StorageSection,
        /// Object I/O.
        pub engine: EngineSection,
        /// Background removal of data.
        pub workers: WorkersSection,
        /// Settings of a single server.
        pub serve: ServeSection,
        /// Settings of `cairn dev`.
        pub dev: DevSection,
        /// Identity and addresses of this process in a cluster.
        pub node: NodeSection,
        /// Settings that all processes of a cluster share.
        pub cluster: ClusterSection,
        /// TLS between the processes of a cluster.
        pub tls: TlsSection,
        /// Pool for new objects of a cluster.
        pub pool: PoolSection,
        /// First start of a cluster.
        pub bootstrap: BootstrapSection,
        /// Encryption of objects.
        pub encryption: EncryptionSection,
        /// Provider of keys outside the cluster.
        pub vault: VaultSection,
        /// Lifecycle rules.
        pub lifecycle: LifecycleSection,
        /// Limits of IAM.
        pub iam: IamSection,
        /// Directory for logins with a password.
        pub ldap: LdapSection,
        /// Requests to URLs that users have given.
        pub outbound: OutboundSection,
        /// Server access logs of buckets.
        pub access_log: AccessLogSection,
        /// Audit log.
        pub audit: AuditSection,
        /// Delivery of alerts.
        pub alerts: AlertsSection,
    }
    with {
        /// Webhooks for alerts by name, which the module `alerts` reads.
        #[serde(skip)]
        pub webhooks: BTreeMap<String, WebhookSection>,
        /// Receivers of events by name, which the module `events` reads.
        #[serde(skip)]
        pub targets: BTreeMap<String, TargetSettings>,
        /// Servers for replicas by name, which the module `replication` reads.
        #[serde(skip)]
        pub remotes: BTreeMap<String, RemoteSection>,
        /// OIDC providers by name, which the module `federation` reads.
        #[serde(skip)]
        pub oidc: BTreeMap<String, OidcSection>,
        /// Cold tiers by name, which the module `tiers` reads.
        #[serde(skip)]
        pub tiers: BTreeMap<String, RemoteBucket>,
        /// Files from which these settings and the root keys were read.
        #[serde(skip)]
        pub start_files: StartFiles,
        /// Configuration file; `None` if there is none that could be read again.
        #[serde(skip)]
        pub loaded_file: Option<LoadedFile>,
        #[serde(skip)]
        origins: SettingOrigins,
        /// Typed values of the settings in named sections, by their full names.
        #[serde(skip)]
        named_values: BTreeMap<String, Secret<String>>,
        /// Problems that were found before logging started, and that do not stop the start.
        #[serde(skip)]
        warnings: Vec<String>,
        #[serde(skip)]
        mode: Mode,
    }
}

/// Value of a setting that can be forced on or off, or be left to the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Toggle {
    /// The server decides.
    Auto,
    /// Always on.
    On,
    /// Always off.
    Off,
}

impl Config {
    /// Whether the file or a variable sets a setting, given as `section.key`.
    pub fn is_set(&self, setting: &str) -> bool {
        self.origins.contains_key(setting)
    }

    /// Returns the value of a setting, given as `section.key`.
    fn value(&self, setting: &str) -> Option<toml::Value> {
        let (section, key) = setting.split_once('.')?;
        let config = toml::Value::try_from(self).ok()?;
        config.get(section)?.get(key).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::frontend::DialectName;
    use super::*;

    pub(super) fn load(file: &str, variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cairn.toml");
        std::fs::write(&path, file).unwrap();
        Config::load(Some(&path), &Environment::from_pairs(variables))
    }

    #[test]
    fn empty_file_means_the_defaults() {
        let mut config = load("", &[]).unwrap();
        config.start_files = StartFiles::default();
        config.loaded_file = None;
        assert_eq!(config, Config::default());
    }

    /// Returns the name, the default and the meaning of each setting in the manual's tables.
    fn manual() -> Vec<(&'static str, &'static str, &'static str)> {
        let page = include_str!("../../../docs/reference/settings.md");
        let rows = page.lines().filter_map(|line| line.strip_prefix("| `"));
        let rows = rows.filter_map(|row| {
            let (setting, rest) = row.split_once("` | ")?;
            let (default, meaning) = rest.split_once('|')?;
            Some((setting, default.trim(), meaning.trim_matches([' ', '|'])))
        });
        rows.filter(|(setting, ..)| setting.contains('.')).collect()
    }

    #[test]
    fn manual_lists_every_setting_with_its_default() {
        let settings = documented_defaults();
        let manual = manual();
        for (setting, expected) in &settings {
            let rows: Vec<_> = manual.iter().filter(|(name, ..)| name == setting).collect();
            let [(_, default, meaning)] = rows.as_slice() else {
                panic!("{setting} has {} rows: run `make docs`", rows.len());
            };
            assert!(!meaning.is_empty(), "{setting} needs a meaning");
            // In place of an empty default, the page may have a word such as "required".
            if !expected.is_empty() {
                assert_eq!(*default, expected.as_str(), "{setting}: run `make docs`");
            }
        }
        assert_eq!(manual.len(), settings.len());
    }

    #[test]
    fn environment_overrides_the_file() {
        let file = "[storage]\nread_grace_ms = 7\n[s3]\nregion = 'eu-1'\n";
        let config = load(
            file,
            &[
                ("CAIRN_STORAGE_READ_GRACE_MS", "500"),
                ("CAIRN_S3_DOMAINS", "a.test, b.test"),
                ("CAIRN_LOG_FORMAT", "json"),
                ("CAIRN_S3_DIALECT", "ceph"),
            ],
        )
        .unwrap();
        assert_eq!(config.storage.read_grace_ms, 500);
        assert_eq!(config.s3.region, "eu-1");
        assert_eq!(config.s3.domains, ["a.test", "b.test"]);
        assert_eq!(config.log.format, LogFormatName::Json);
        assert_eq!(config.s3.dialect, DialectName::Ceph);
    }

    #[test]
    fn unknown_and_invalid_settings_are_refused_in_one_line() {
        for (file, variables, names) in [
            ("[storage]\nread_grace = 7", &[][..], "read_grace"),
            ("[storag]\nread_grace_ms = 7", &[], "storag"),
            ("[storage\n", &[], "line 1"),
            (
                "",
                &[("CAIRN_STORAGE_READ_GRACE", "7")],
                "CAIRN_STORAGE_READ_GRACE",
            ),
            (
                "",
                &[("CAIRN_STORAGE_READ_GRACE_MS", "soon")],
                "CAIRN_STORAGE_READ_GRACE_MS",
            ),
            ("[dev]\nprofile = '5+3'", &[], "dev.profile"),
            ("[lifecycle]\nday = '2d'", &[], "100ms to 1d"),
            ("[s3]\ndialect = 'minio'", &[], "minio"),
            ("[s3]\ntls_key_file = 'k'", &[], "s3.tls_key_file"),
            ("[tls]\nkey_file = 'k'", &[], "tls.ca_file is missing"),
            ("[s3]\ntrusted_proxies = 'lb'", &[], "10.0.0.0/8"),
            ("[s3]\nproxy_protocol = true", &[], "s3.trusted_proxies"),
            ("[website]\ntls_address = ':443'", &[], "HTTPS needs both"),
            ("[website]\ndomains = ['a!b']", &[], "website.domains"),
            (
                "[website]\nredirect_to_https = true",
                &[],
                "website.tls_address",
            ),
            ("[active_storage]\naddress = '8080'", &[], "HOST:PORT"),
            (
                "[active_storage]\nendpoints = 'a/b'",
                &[],
                "active_storage.endpoints",
            ),
            ("[active_storage]\nmemory_bytes = 1000", &[], "32 MiB"),
            ("[engine]\ninline_limit_bytes = 65537", &[], "65536"),
            ("[engine]\nsmall_limit_bytes = 1048577", &[], "1048576"),
            ("[engine]\nbudget_bytes = 1000", &[], "engine.budget_bytes"),
            (
                "[s3]\nidle_timeout_ms = 5",
                &[],
                "must be 100 or more, not 5",
            ),
            (
                "[s3]\nregion = 'eu-1'",
                &[("CAIRN_S3_ADDRESS", "nowhere")],
                "CAIRN_S3_ADDRESS",
            ),
            (
                "[s3]\naddress = 'nowhere'",
                &[("CAIRN_S3_REGION", "eu-1")],
                "cairn.toml",
            ),
        ] {
            let error = load(file, variables).unwrap_err().to_string();
            assert!(error.contains(names), "{error}");
            assert!(!error.contains('\n'), "{error}");
        }
    }
}
