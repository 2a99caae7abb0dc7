//! Configuration: a TOML file, overridden by the environment, overridden by the command line.
//!
//! `CAIRN_<SECTION>_<KEY>` overrides `key` of `[section]`: `CAIRN_STORAGE_READ_GRACE_MS=500`. Unknown
//! settings are errors, in the file and in the environment: a failed start is better than a setting that is
//! silently ignored. The module `settings` describes how to add a setting.

mod cluster;
mod environment;
mod file;
mod load;
mod settings;
pub(crate) mod values;

use std::net::SocketAddr;
use std::path::PathBuf;

use cairn_gateway::Signatures;
use cairn_runtime::Secret;
use cairn_runtime::trace::LogFormat;
use cairn_s3::dialect::Dialect;
use cairn_types::cluster::Profile;
use serde::{Deserialize, Serialize};

pub(crate) use cluster::Member;
use cluster::{ClusterSection, NodeSection, PoolSection, parse_profile};
pub(crate) use environment::Environment;
pub(crate) use load::ConfigError;
use load::Origins;

/// Minimum of `engine.budget_bytes`, enough for the bodies of a few requests with the widest erasure profile.
pub(crate) const BUDGET_BYTES_MIN: u64 = 32 * 1024 * 1024;

/// All settings, by section. `Default` has the default values.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Config {
    /// Logging.
    pub(crate) log: LogSection,
    /// The S3 API.
    pub(crate) s3: S3Section,
    /// Console: health checks, metrics and the admin API.
    pub(crate) console: ConsoleSection,
    /// Metadata nodes.
    pub(crate) meta: MetaSection,
    /// Storage nodes and their disks.
    pub(crate) storage: StorageSection,
    /// Object I/O.
    pub(crate) engine: EngineSection,
    /// Background removal of data.
    pub(crate) workers: WorkersSection,
    /// Settings of `cairn dev`.
    pub(crate) dev: DevSection,
    /// Identity and addresses of this process in a cluster.
    pub(crate) node: NodeSection,
    /// Settings that all processes of a cluster share.
    pub(crate) cluster: ClusterSection,
    /// Pool for new objects of a cluster.
    pub(crate) pool: PoolSection,
    #[serde(skip)]
    origins: Origins,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct LogSection {
    /// Format of log lines: `text` or `json`.
    pub(crate) format: LogFormatName,
    /// Log filter in the syntax of the `tracing` crate, such as `info` or `warn,cairn_engine=debug`.
    pub(crate) filter: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormatName {
    Text,
    Json,
}

impl From<LogFormatName> for LogFormat {
    fn from(name: LogFormatName) -> Self {
        match name {
            LogFormatName::Text => Self::Text,
            LogFormatName::Json => Self::Json,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum DialectName {
    Aws,
    Ceph,
}

impl From<DialectName> for Dialect {
    fn from(name: DialectName) -> Self {
        match name {
            DialectName::Aws => Self::Aws,
            DialectName::Ceph => Self::Ceph,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct S3Section {
    /// Address on which the S3 API listens.
    pub(crate) address: SocketAddr,
    /// Region reported for all buckets. Fixed when the cluster is created.
    pub(crate) region: String,
    /// S3 implementation to imitate where implementations differ: `aws` or `ceph`. Must be the same for all
    /// gateways of a cluster.
    pub(crate) dialect: DialectName,
    /// Domains for virtual-hosted-style requests, in which `bucket.domain` addresses a bucket.
    pub(crate) domains: Vec<String>,
    /// Whether requests with AWS Signature Version 2 are accepted: `on`, `off`, or `auto`, which is the same
    /// as `on`.
    pub(crate) signature_v2: SignatureV2,
    /// Whether new buckets block public access, as on AWS. If so, a bucket policy or an ACL can grant access to
    /// everybody only after `DeletePublicAccessBlock`.
    pub(crate) block_public_access: bool,
    /// PEM file with the certificate of the server, followed by its intermediate certificates. Together with
    /// `s3.tls_key_file`, it enables HTTPS instead of HTTP. Changed files are reloaded.
    pub(crate) tls_certificate_file: PathBuf,
    /// PEM file with the private key of `s3.tls_certificate_file`.
    pub(crate) tls_key_file: PathBuf,
    /// Maximum number of open client connections, 1 or more. A low limit of open files may reduce it.
    pub(crate) max_connections: usize,
    /// Idle timeout for request bodies in milliseconds, 100 or more. A request is aborted if less than 4 KiB
    /// of its body arrive in this time.
    pub(crate) idle_timeout_ms: u64,
    /// Time in milliseconds for which new connections are still accepted after SIGTERM. Meanwhile `/-/ready`
    /// returns 503, so that load balancers stop sending requests to this process.
    pub(crate) drain_delay_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum SignatureV2 {
    /// Same as `On`, because boto3 and the AWS CLI presign with Version 2 in `us-east-1`.
    Auto,
    On,
    Off,
}

impl S3Section {
    fn check_tls(&self) -> Result<(), ConfigError> {
        let has_certificate = !self.tls_certificate_file.as_os_str().is_empty();
        let has_key = !self.tls_key_file.as_os_str().is_empty();
        let (setting, missing) = match (has_certificate, has_key) {
            (true, false) => ("s3.tls_certificate_file", "s3.tls_key_file"),
            (false, true) => ("s3.tls_key_file", "s3.tls_certificate_file"),
            _ => return Ok(()),
        };
        Err(ConfigError::Value {
            setting,
            reason: format!("is set, but {missing} is missing: HTTPS needs both"),
        })
    }

    /// Returns the URL of the S3 API.
    pub(crate) fn url(&self, address: SocketAddr) -> String {
        let is_plain = self.tls_certificate_file.as_os_str().is_empty();
        let scheme = if is_plain { "http" } else { "https" };
        format!("{scheme}://{address}")
    }

    /// Returns the accepted signature versions.
    pub(crate) fn signatures(&self) -> Signatures {
        let dialect = Dialect::from(self.dialect);
        Signatures {
            accepts_version_two: self.signature_v2 != SignatureV2::Off,
            expires_code: dialect.presigned_expiry_out_of_range(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ConsoleSection {
    /// Address on which health checks, metrics and the admin API listen.
    pub(crate) address: SocketAddr,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct MetaSection {
    /// Data directory of `cairn meta`.
    pub(crate) directory: PathBuf,
    /// Number of data groups over which buckets are spread, 1 to 1,000. Fixed when the cluster is created.
    pub(crate) data_groups: u16,
    /// Number of log entries after which a group takes a snapshot, 10 or more.
    pub(crate) snapshot_entries: u64,
    /// Bytes of log that a metadata node keeps for nodes that have fallen behind. Nodes that need older
    /// entries receive snapshots instead.
    pub(crate) log_bytes: u64,
    /// Election timeout in milliseconds, 600 to 4,000. A node that has no leader starts an election after
    /// this time at the latest.
    pub(crate) election_timeout_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct StorageSection {
    /// Data directories of `cairn storage`, one per disk.
    pub(crate) directories: Vec<PathBuf>,
    /// Whether an empty directory becomes a new disk even if a disk of this node is missing. Set it to
    /// replace a lost disk.
    pub(crate) replace_lost: bool,
    /// Time in milliseconds for which removed data stays readable, so that reads in progress can finish.
    pub(crate) read_grace_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct EngineSection {
    /// Maximum size in bytes of objects that are stored inside their metadata record, 0 to 65,536.
    pub(crate) inline_limit_bytes: u32,
    /// Memory in bytes for object data in flight, 33,554,432 (32 MiB) or more. 0 means a quarter of the
    /// process's memory limit, but at least 32 MiB and at most 512 MiB.
    pub(crate) budget_bytes: u64,
    /// Directory of the spool: a temporary file that buffers slow uploads when the memory for object data
    /// runs low.
    pub(crate) spool_directory: PathBuf,
}

#[expect(clippy::struct_field_names, reason = "units stand last")]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct WorkersSection {
    /// Interval in milliseconds at which data of deleted objects is removed, 10 or more.
    pub(crate) reclaim_interval_ms: u64,
    /// Interval in milliseconds at which disks are searched for orphaned data, 10 or more.
    pub(crate) collect_interval_ms: u64,
    /// Minimum age in milliseconds of orphaned data before removal. Must exceed the duration of any upload.
    pub(crate) collect_age_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct DevSection {
    /// Data directories of `cairn dev`, one per disk. Depending on their number, one, three or five of them
    /// also hold a metadata replica.
    pub(crate) directories: Vec<PathBuf>,
    /// Erasure profile such as `4+2` (data+parity). Empty selects a profile by the number of directories. A
    /// changed profile applies to new objects only.
    pub(crate) profile: String,
}

impl Default for LogSection {
    fn default() -> Self {
        Self {
            format: LogFormatName::Text,
            // `cairn_meta` logs failures of Raft groups itself; openraft's own messages only help to debug
            // Raft.
            filter: "info,openraft=off".to_owned(),
        }
    }
}

impl Default for S3Section {
    fn default() -> Self {
        Self {
            address: SocketAddr::from(([127, 0, 0, 1], 9000)),
            region: "us-east-1".to_owned(),
            dialect: DialectName::Aws,
            domains: vec!["localhost".to_owned(), "s3.localhost".to_owned()],
            signature_v2: SignatureV2::Auto,
            block_public_access: false,
            tls_certificate_file: PathBuf::new(),
            tls_key_file: PathBuf::new(),
            max_connections: 10_000,
            idle_timeout_ms: 30_000,
            drain_delay_ms: 0,
        }
    }
}

impl Default for ConsoleSection {
    fn default() -> Self {
        Self {
            address: SocketAddr::from(([127, 0, 0, 1], 9001)),
        }
    }
}

impl Default for MetaSection {
    fn default() -> Self {
        Self {
            directory: PathBuf::new(),
            data_groups: 8,
            snapshot_entries: 10_000,
            log_bytes: 256 * 1024 * 1024,
            election_timeout_ms: 600,
        }
    }
}

impl Default for StorageSection {
    fn default() -> Self {
        Self {
            directories: Vec::new(),
            replace_lost: false,
            read_grace_ms: 30_000,
        }
    }
}

impl Default for EngineSection {
    fn default() -> Self {
        Self {
            inline_limit_bytes: 16 * 1024,
            budget_bytes: 0,
            spool_directory: cairn_engine::Config::default().spool_directory,
        }
    }
}

impl Default for WorkersSection {
    fn default() -> Self {
        Self {
            reclaim_interval_ms: 5_000,
            collect_interval_ms: 3_600_000,
            collect_age_ms: 24 * 3_600_000,
        }
    }
}

/// Access key of the root user.
#[derive(Debug, Clone)]
pub(crate) struct RootCredentials {
    pub(crate) access_key: String,
    pub(crate) secret_key: Secret<String>,
    /// Whether these are the well-known default keys of `cairn dev`.
    pub(crate) are_default: bool,
}

impl Config {
    /// Returns the configured erasure profile of `cairn dev`.
    pub(crate) fn profile(&self) -> Result<Option<Profile>, ConfigError> {
        parse_profile("dev.profile", &self.dev.profile)
    }

    /// Returns one tuple for each setting that has a limited range: whether the current value is in range,
    /// the setting's name, and a description of the range.
    fn ranges(&self) -> impl IntoIterator<Item = (bool, &'static str, &'static str)> + use<> {
        [
            (
                self.node.worker_threads <= 1_024,
                "node.worker_threads",
                "0 to 1024",
            ),
            (
                self.engine.inline_limit_bytes <= 65_536,
                "engine.inline_limit_bytes",
                "0 to 65536",
            ),
            (
                self.engine.budget_bytes == 0 || self.engine.budget_bytes >= BUDGET_BYTES_MIN,
                "engine.budget_bytes",
                "0, or 33554432 (32 MiB) or more",
            ),
            (
                self.meta.snapshot_entries >= 10,
                "meta.snapshot_entries",
                "10 or more",
            ),
            (
                (1..=1_000).contains(&self.meta.data_groups),
                "meta.data_groups",
                "1 to 1000",
            ),
            (
                (600..=4_000).contains(&self.meta.election_timeout_ms),
                "meta.election_timeout_ms",
                "600 to 4000",
            ),
            (
                self.s3.max_connections >= 1,
                "s3.max_connections",
                "1 or more",
            ),
            (
                self.s3.idle_timeout_ms >= 100,
                "s3.idle_timeout_ms",
                "100 or more",
            ),
            (
                self.workers.reclaim_interval_ms >= 10,
                "workers.reclaim_interval_ms",
                "10 or more",
            ),
            (
                self.workers.collect_interval_ms >= 10,
                "workers.collect_interval_ms",
                "10 or more",
            ),
        ]
    }

    /// Describes the range of a setting, given as `section.key`.
    fn allowed_range(setting: &str) -> Option<&'static str> {
        let mut ranges = Self::default().ranges().into_iter();
        ranges.find_map(|(_, name, allowed)| (name == setting).then_some(allowed))
    }

    fn check(&self) -> Result<(), ConfigError> {
        self.profile()?;
        self.s3.check_tls()?;
        match self.ranges().into_iter().find(|(holds, _, _)| !holds) {
            None => Ok(()),
            Some((_, setting, allowed)) => {
                let value = self.value(setting);
                let value = value.map_or_else(String::new, |value| format!(", not {value}"));
                Err(ConfigError::Value {
                    setting,
                    reason: format!("must be {allowed}{value}"),
                })
            }
        }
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
    use super::*;

    fn load(file: &str, variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cairn.toml");
        std::fs::write(&path, file).unwrap();
        Config::load(Some(&path), &Environment::from_pairs(variables))
    }

    #[test]
    fn empty_file_means_the_defaults() {
        assert_eq!(load("", &[]).unwrap(), Config::default());
    }

    /// Returns the name and the documented default of each setting in the manual's tables.
    fn manual() -> Vec<(String, String)> {
        let page = include_str!("../../../docs/configuration.md");
        let rows = page.lines().filter_map(|line| line.strip_prefix("| `"));
        let rows = rows.filter_map(|row| {
            let (setting, rest) = row.split_once("` | ")?;
            let (default, _) = rest.split_once('|')?;
            Some((setting.to_owned(), default.trim().to_owned()))
        });
        rows.filter(|(setting, _)| setting.contains('.')).collect()
    }

    #[test]
    fn manual_lists_every_setting_with_its_default() {
        let toml::Value::Table(sections) = toml::Value::try_from(Config::default()).unwrap() else {
            panic!("the configuration must be a table");
        };
        let mut settings = Vec::new();
        for (section, values) in &sections {
            for (key, value) in values.as_table().unwrap() {
                settings.push((format!("{section}.{key}"), value.clone()));
            }
        }
        let manual = manual();
        for (setting, value) in &settings {
            let rows: Vec<_> = manual.iter().filter(|(name, _)| name == setting).collect();
            let [(_, default)] = rows.as_slice() else {
                panic!("{setting} must have one row, not {}", rows.len());
            };
            let values = match value {
                toml::Value::Array(items) => items.clone(),
                value => vec![value.clone()],
            };
            let texts = values.iter().map(|value| match value {
                toml::Value::String(text) => text.clone(),
                value => value.to_string(),
            });
            let texts: Vec<String> = texts.filter(|text| !text.is_empty()).collect();
            // Empty defaults are not compared: they mean that the setting is unset, or is determined at
            // startup.
            if !texts.is_empty() {
                assert_eq!(*default, format!("`{}`", texts.join("`, `")), "{setting}");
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
            ("[s3]\ndialect = 'minio'", &[], "minio"),
            ("[s3]\ntls_key_file = 'k'", &[], "s3.tls_key_file"),
            ("[engine]\ninline_limit_bytes = 65537", &[], "65536"),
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
