//! The configuration file as a process has loaded it, with a way to find out what a restart would make of it now.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use cairn_types::mode::Mode;

use crate::load::Assignment;
use crate::named::NamedAssignment;
use crate::{Aliases, Config, ConfigError, Environment, Role, file, start_files};

/// Settings that only a start uses, or that commands change in the running process. Operators bring them up to date
/// for the next start, which need not be soon.
const FOR_NEXT_START: [&str; 7] = [
    "backup.restore_point",
    "cluster.members",
    "dev.directories",
    "meta.data_groups",
    "serve.directories",
    "serve.meta_directories",
    "storage.replace_lost",
];

/// Sections that only one role of a cluster uses, although its processes may share a file.
const OF_ONE_ROLE: [(&str, Role); 4] = [
    ("alerts.", Role::Meta),
    ("backup.", Role::Meta),
    ("storage.", Role::Storage),
    ("tiers.", Role::Meta),
];

/// Parsed values of a file by the names of their settings, without those that a variable overrides.
type FileValues = BTreeMap<String, String>;

/// Path and settings of the configuration file at the start, with the other sources of that start.
#[derive(Clone, PartialEq, Eq)]
pub struct LoadedFile {
    /// Absolute, but with its links, because Kubernetes replaces them.
    path: PathBuf,
    values: FileValues,
    environment: Environment,
    aliases: Aliases,
}

impl LoadedFile {
    /// Returns `None` for a pipe, whose content can be read only once. Blocks.
    pub(super) fn record(
        path: &Path,
        (assignments, named): (&[Assignment], &[NamedAssignment]),
        environment: &Environment,
        aliases: &Aliases,
    ) -> Option<Self> {
        Some(Self {
            path: std::path::absolute(path)
                .ok()
                .filter(|path| path.is_file())?,
            values: values_of(assignments, named, environment),
            environment: environment.clone(),
            aliases: aliases.clone(),
        })
    }

    /// Returns the absolute path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a number that changes with the file's text; `None` if that cannot be read. Blocks.
    pub fn fingerprint(&self) -> Option<u64> {
        start_files::content_hash(&self.path)
    }

    /// Reads the file again, and returns the names of the settings that a restart would change. `role` is `None` for a
    /// single server. Blocks, also while it resolves host names.
    ///
    /// # Errors
    /// When the process would not start with these settings. Files that they name are not tried.
    pub fn changed_settings(
        &self,
        mode: Mode,
        role: Option<Role>,
    ) -> Result<Vec<String>, ConfigError> {
        let config = Config::merge(Some(&self.path), &self.environment, &self.aliases, |_| mode)?;
        match role {
            Some(role) => config.check_role(role)?,
            None => drop(config.check_one_server()?),
        }
        let (assignments, named) = file::read(&self.path)?;
        let present = values_of(&assignments, &named, &self.environment);
        let settings: BTreeSet<&String> = present.keys().chain(self.values.keys()).collect();
        let is_changed = |name: &&String| {
            present.get(*name) != self.values.get(*name) && needs_restart(name, role)
        };
        Ok(settings.into_iter().filter(is_changed).cloned().collect())
    }
}

/// Leaves out the values, some of which are secrets.
impl fmt::Debug for LoadedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("LoadedFile");
        fields.field("path", &self.path).finish_non_exhaustive()
    }
}

fn values_of(
    assignments: &[Assignment],
    named: &[NamedAssignment],
    environment: &Environment,
) -> FileValues {
    let entry = |assignment: &Assignment| {
        (
            assignment.setting.name.clone(),
            assignment.value.to_string(),
        )
    };
    let named = named.iter().filter_map(NamedAssignment::entry);
    let mut values: FileValues = assignments.iter().map(entry).chain(named).collect();
    for overriding in environment.assignments().unwrap_or_default() {
        values.remove(&overriding.setting.name);
    }
    for (name, _) in environment
        .named_assignments()
        .filter_map(|named| named.entry())
    {
        values.remove(&name);
    }
    values
}

fn needs_restart(setting: &str, role: Option<Role>) -> bool {
    let is_of_other_role = |(section, user): &(&str, Role)| {
        setting.starts_with(section) && role.is_some_and(|role| role != *user)
    };
    !FOR_NEXT_START.contains(&setting) && !OF_ONE_ROLE.iter().any(is_of_other_role)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOADED: &str = "[backup]\nretention = '1d'\n[s3]\nregion = 'eu-1'\n";

    fn changed_by(text: &str) -> Result<Vec<String>, ConfigError> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cairn.toml");
        std::fs::write(&path, LOADED).unwrap();
        let environment = Environment::from_pairs(&[("CAIRN_S3_REGION", "eu-2")]);
        let config = Config::load(Some(&path), &environment).unwrap();
        std::fs::write(&path, text).unwrap();
        config
            .loaded_file
            .unwrap()
            .changed_settings(Mode::Serve, None)
    }

    #[test]
    fn only_a_change_of_meaning_counts() {
        for text in [
            LOADED,
            "# Backups\n[backup]\n\n  retention = \"24h\" # one day\n",
            "[s3]\nregion = 'overridden'\n[backup]\nretention = 1d\n",
            "[backup]\nretention = '1d'\n[serve]\ndirectories = ['/added']\n",
        ] {
            assert_eq!(changed_by(text).unwrap(), [""; 0], "{text}");
        }
        assert_eq!(changed_by("").unwrap(), ["backup.retention"]);
        let text = "[backup]\nretention = '2d'\n[alerts.webhooks.chat]\nurl = 'https://chat.example.com/a'\n";
        assert_eq!(
            changed_by(text).unwrap(),
            ["alerts.webhooks.chat.url", "backup.retention"]
        );
    }

    #[test]
    fn file_that_would_not_start_is_an_error() {
        for text in [
            "[backup",
            "[backup]\nretention = '1M'",
            "[dev]\nin_memory = true",
        ] {
            assert!(changed_by(text).is_err(), "{text}");
        }
    }

    #[test]
    fn process_ignores_the_sections_of_other_roles() {
        assert!(needs_restart("backup.retention", Some(Role::Meta)));
        assert!(!needs_restart("backup.retention", Some(Role::Gateway)));
        assert!(needs_restart("log.filter", Some(Role::Gateway)));
    }
}
