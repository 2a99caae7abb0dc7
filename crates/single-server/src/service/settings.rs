//! Settings of the service, and changes of their file.

use std::path::Path;

use anyhow::{Result, anyhow, ensure};
use cairn_config::installed::{CONFIG_FILE, KEYS_FILE, STATE_DIRECTORY, VARIABLES_FILE};
use cairn_config::{Config, Environment, file_edit, toml_file};
use cairn_runtime::text;
use serde::Serialize;

use crate::directories::ellipsis::expand_all;

/// Settings file of a new installation.
const TEMPLATE: &str = include_str!("../../../../deploy/package/debian/cairn.toml");

/// Settings that the service starts with, and the text that its file is going to have.
pub(crate) struct ServiceSettings {
    /// Result of the present file and the variables, with expanded directories.
    pub(crate) effective: Config,
    /// Result of the present file alone.
    in_file: Config,
    pub(crate) environment: Environment,
    pub(super) text: String,
}

impl ServiceSettings {
    /// Reads the files that the unit names. Missing ones count as empty. Blocks.
    pub(crate) fn read() -> Result<Self> {
        let environment =
            Environment::from_pairs(&[("CAIRN_SERVE_STATE_DIRECTORY", STATE_DIRECTORY)])
                .with_file(Path::new(KEYS_FILE))?
                .with_file(Path::new(VARIABLES_FILE))?;
        Self::of(Path::new(CONFIG_FILE), environment)
    }

    fn of(file: &Path, environment: Environment) -> Result<Self> {
        let file = file.try_exists()?.then_some(file);
        let mut effective = Config::load(file, &environment)?;
        effective.set_data_directories(expand_all(effective.data_directories())?);
        effective.serve.meta_directories = expand_all(&effective.serve.meta_directories)?;
        Ok(Self {
            effective,
            in_file: Config::load(file, &Environment::default())?,
            environment,
            text: match file {
                Some(file) => text::read_file(file, toml_file::LEN_MAX)?,
                None => TEMPLATE.to_owned(),
            },
        })
    }

    /// Whether `add_key_paths` has been applied to the present file.
    pub(super) fn are_set_up(&self) -> bool {
        self.in_file.is_set("serve.state_directory")
    }

    /// Adds the paths of the keys for a new store, except those that the operator has set. With them in the file,
    /// commands such as `cairn restore` need only `--config`.
    pub(super) fn add_key_paths(&mut self) -> Result<()> {
        let state = self.effective.serve.state_directory.clone();
        let mut key_file = self.effective.cluster.master_key_file.clone();
        if key_file.as_os_str().is_empty() {
            key_file = state.join("master.key");
        }
        if !self.in_file.is_set("cluster.master_key_file")
            && self.environment.get("MASTER_KEY").is_none()
        {
            self.write("serve", "master_key_file", &key_file)?;
        }
        self.write("serve", "state_directory", &state)
    }

    /// Changes a setting as the operator has requested.
    pub(super) fn set(&mut self, section: &str, key: &str, value: &impl Serialize) -> Result<()> {
        let name = format!("{section}_{key}").to_uppercase();
        ensure!(
            self.environment.get(&name).is_none(),
            "CAIRN_{name} overrides {CONFIG_FILE}: remove it from {VARIABLES_FILE} or {KEYS_FILE}"
        );
        self.write(section, key, value)
    }

    fn write(&mut self, section: &str, key: &str, value: &impl Serialize) -> Result<()> {
        // JSON strings and lists are valid TOML.
        let value = serde_json::to_string(value)?;
        self.text = file_edit::with_setting(&self.text, section, key, &value)
            .map_err(|mistake| anyhow!("cannot set {section}.{key} in {CONFIG_FILE}: {mistake}"))?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Adds the paths of the keys and a directory to a file, and reads it again.
    fn set_up(file: &Path) -> ServiceSettings {
        let read = || {
            let environment = Environment::from_pairs(&[("CAIRN_SERVE_STATE_DIRECTORY", "/state")]);
            ServiceSettings::of(file, environment).unwrap()
        };
        let mut settings = read();
        settings.add_key_paths().unwrap();
        settings
            .set("serve", "directories", &["/mnt/a \"b\""])
            .unwrap();
        fs::write(file, &settings.text).unwrap();
        read()
    }

    #[test]
    fn new_file_has_the_paths_and_a_repetition_changes_nothing() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join("cairn.toml");
        let first = set_up(&file);
        let config = &first.in_file;
        assert!(first.are_set_up());
        assert_eq!(config.data_directories(), [Path::new("/mnt/a \"b\"")]);
        assert_eq!(
            config.cluster.master_key_file,
            Path::new("/state/master.key")
        );
        assert_eq!(set_up(&file).text, first.text);
    }

    #[test]
    fn choices_of_the_operator_stay() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join("cairn.toml");
        let own = "[cluster]\nmaster_key_file = \"/key\" # on a stick\n[s3]\nlist_usable_buckets = \"off\"\n";
        fs::write(&file, own).unwrap();
        let mut settings = set_up(&file);
        assert!(settings.text.starts_with(own), "{}", settings.text);
        assert!(settings.set("serve", "state_directory", &"/other").is_err());
    }
}
