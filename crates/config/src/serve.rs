//! Settings of a single server: the section `[serve]`, and the settings that such a server cannot use.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_types::cluster::Profile;
use serde::{Deserialize, Serialize};

use crate::cluster::parse_profile;
use crate::declaration::section;
use crate::period::Period;
use crate::settings::Setting;
use crate::{Config, ConfigError};

/// Limits of `serve.disk_sleep`. Daily work, such as the census, must not be postponed until it counts as overdue.
const DISK_SLEEPS: RangeInclusive<Duration> = Duration::from_mins(1)..=Duration::from_hours(12);

/// Settings of clusters, each with the one that a single server has for that purpose.
const OF_CLUSTERS: [(&str, &str); 7] = [
    ("storage.directories", "serve.directories"),
    ("meta.directory", "serve.meta_directories"),
    ("pool.profile", "serve.profile"),
    ("cluster.provision_file", "serve.provision_file"),
    (
        "cluster.members",
        "`cairn meta`, `cairn storage` and `cairn gateway`",
    ),
    ("node.address", "s3.address"),
    (
        "tls.certificate_file",
        "s3.tls_certificate_file and s3.tls_key_file",
    ),
];

/// Keys of `[cluster]` that a single server reads too. `[serve]` accepts them as other names of the same settings.
const SHARED_KEYS: [&str; 4] = [
    "abort_uploads_after",
    "away_grace",
    "master_key_file",
    "replace_lost_master_key",
];

/// Returns the setting of `[cluster]` that this key in `[serve]` stands for.
pub(super) fn shared_setting(key: &str) -> Option<&'static Setting> {
    SHARED_KEYS
        .contains(&key)
        .then(|| Setting::named(&format!("cluster.{key}")))
}

section! {
    /// Settings of `cairn serve`, which `cairn dev` reads too. They override those of `[dev]` with the same names.
    #[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct ServeSection {
        /// Data directories, one per disk.
        #[setting(Node, Public)]
        directories: Vec<PathBuf>,
        /// Directories that hold the copies of the metadata, one per disk. If empty, data directories hold them.
        #[setting(Node, Public)]
        pub meta_directories: Vec<PathBuf>,
        /// Directory apart from the disks, for generated root keys and the record of which disks are up to date.
        #[setting(Node, Public)]
        pub state_directory: PathBuf,
        /// Erasure profile such as `4+2`. Empty selects a profile by the number of directories.
        #[setting(Node, Public)]
        profile: String,
        /// TOML or YAML file with users and buckets, which is applied at startup and on SIGHUP.
        #[setting(Node, Public)]
        provision_file: PathBuf,
        /// URL at which clients reach the S3 API.
        #[setting(Node, Public)]
        public_url: String,
        /// Longest time for which an idle server leaves its disks alone; zero if it checks them all the time.
        #[setting(Node, Public)]
        disk_sleep: Period,
    }
}

impl Config {
    /// Copies the settings of `[serve]` over those of `[dev]` with the same names, which then hold the values in
    /// effect. Other crates reach these only through the methods below.
    pub(super) fn apply_serve_section(&mut self) -> Result<(), ConfigError> {
        fn apply<T: Clone + Default + PartialEq>(from: &T, to: &mut T) {
            if *from != T::default() {
                to.clone_from(from);
            }
        }
        let serve = &self.serve;
        let dev = &mut self.dev;
        apply(&serve.directories, &mut dev.directories);
        apply(&serve.profile, &mut dev.profile);
        apply(&serve.provision_file, &mut dev.provision_file);
        apply(&serve.public_url, &mut dev.public_url);
        let sleep = serve.disk_sleep;
        if !sleep.get().is_zero() && !DISK_SLEEPS.contains(&sleep.get()) {
            let reason = format!("must be from 1m to 12h, or 0 for no sleep, not {sleep}");
            return Err(ConfigError::value("serve.disk_sleep", reason));
        }
        parse_profile("serve.profile", &serve.profile).map(drop)
    }

    /// Returns the longest sleep of the disks of an idle server; `None` if they never sleep, or the data is in memory.
    pub fn disk_sleep(&self) -> Option<Duration> {
        let sleep = self.serve.disk_sleep.get();
        (!sleep.is_zero() && !self.dev.in_memory).then_some(sleep)
    }

    /// Returns the data directories of one server: `serve.directories`, or else `dev.directories`.
    pub fn data_directories(&self) -> &[PathBuf] {
        &self.dev.directories
    }

    /// Replaces the data directories of one server, whichever section has named them.
    pub fn set_data_directories(&mut self, directories: Vec<PathBuf>) {
        self.dev.directories = directories;
    }

    /// Returns the erasure profile of one server: `serve.profile`, or else `dev.profile`. `None` means that the
    /// profile follows the number of directories.
    ///
    /// # Errors
    /// When the profile is invalid.
    pub fn profile(&self) -> Result<Option<Profile>, ConfigError> {
        parse_profile("dev.profile", &self.dev.profile)
    }

    /// Replaces the erasure profile of one server with an unchecked text, which `profile` parses.
    pub fn set_profile(&mut self, typed: String) {
        self.dev.profile = typed;
    }

    /// Returns `serve.provision_file`, or else `dev.provision_file`; empty if neither is set.
    pub fn server_provision_file(&self) -> &Path {
        &self.dev.provision_file
    }

    /// Replaces the provisioning file of one server, whichever section has named it.
    pub fn set_server_provision_file(&mut self, file: PathBuf) {
        self.dev.provision_file = file;
    }

    /// Returns `serve.public_url`, or else `dev.public_url`; empty if neither is set.
    pub fn server_public_url(&self) -> &str {
        &self.dev.public_url
    }

    /// Returns the mistakes of settings that only a cluster uses, for warnings.
    ///
    /// # Errors
    /// The first mistake, if the mode rejects these settings. Any server refuses `[tls]`, with which it would
    /// speak plain HTTP.
    pub fn check_one_server(&self) -> Result<Vec<ConfigError>, ConfigError> {
        let defaults = Self::default();
        let set = OF_CLUSTERS.iter().filter(|(setting, _)| {
            self.is_set(setting) && self.value(setting) != defaults.value(setting)
        });
        set.map(|(setting, right)| {
            let reason = format!("is for the processes of a cluster: use {right}");
            let mistake = self.invalid(setting, reason);
            if self.mode.rejects_cluster_settings() || setting.starts_with("tls.") {
                Err(mistake)
            } else {
                Ok(mistake)
            }
        })
        .collect()
    }

    /// Returns `serve.state_directory` or its default; `None` if the user has no home directory.
    #[expect(
        clippy::disallowed_methods,
        reason = "this crate reads the environment"
    )]
    pub fn state_directory(&self) -> Option<PathBuf> {
        let configured = &self.serve.state_directory;
        if configured != Path::new("") {
            return Some(configured.clone());
        }
        let base = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
        let base = base.filter(|base| base.is_absolute());
        Some(
            base.or_else(|| Some(std::env::home_dir()?.join(".local/state")))?
                .join("cairn"),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Environment;

    #[test]
    fn disk_sleep_is_off_by_default_and_has_limits() {
        let load = |typed| {
            let environment = Environment::from_pairs(&[("CAIRN_SERVE_DISK_SLEEP", typed)]);
            Config::load(None, &environment).map(|config| config.disk_sleep())
        };
        assert_eq!(Config::default().disk_sleep(), None);
        assert_eq!(load("0").unwrap(), None);
        assert_eq!(load("1h").unwrap(), Some(Duration::from_hours(1)));
        for typed in ["59s", "13h"] {
            let message = load(typed).unwrap_err().to_string();
            assert!(message.contains("from 1m to 12h"), "{message}");
        }
        assert!(load("3600").is_err());
    }

    #[test]
    fn one_server_needs_no_section_of_a_cluster_and_variables_still_win() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "[serve]\nmaster_key_file = \"/a\"\nabort_uploads_after = \"7d\"\n";
        std::fs::write(&file, text).unwrap();
        let load = |pairs: &[(&str, &str)]| {
            let config = Config::load(Some(file.path()), &Environment::from_pairs(pairs));
            config.unwrap().cluster
        };
        assert_eq!(load(&[]).master_key_file, Path::new("/a"));
        assert_eq!(load(&[]).abort_uploads_after.get().as_secs(), 7 * 86_400);
        for name in [
            "CAIRN_SERVE_MASTER_KEY_FILE",
            "CAIRN_CLUSTER_MASTER_KEY_FILE",
        ] {
            assert_eq!(load(&[(name, "/b")]).master_key_file, Path::new("/b"));
        }
        std::fs::write(
            &file,
            format!("{text}[cluster]\nmaster_key_file = \"/b\"\n"),
        )
        .unwrap();
        let twice = Config::load(Some(file.path()), &Environment::from_pairs(&[]));
        assert!(
            twice
                .unwrap_err()
                .to_string()
                .contains("remove one of them")
        );
    }
}
