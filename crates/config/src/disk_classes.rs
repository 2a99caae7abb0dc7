//! Classes of disks: the settings `storage.disk_class` and `storage.disk_classes`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cairn_types::storage_class::parse_disk_class;

use crate::{Config, ConfigError};

const NAME_FORM: &str = "1 to 63 characters of a-z, 0-9, - and ., such as hdd";

/// Classes of the disks of a process. The name of the default class is empty.
#[derive(Debug, Clone, Default)]
pub struct DiskClasses {
    of_node: String,
    of_directories: BTreeMap<PathBuf, String>,
}

impl DiskClasses {
    /// Returns the class of the disk in a directory, which is spelled as in the configuration.
    pub fn of(&self, directory: &Path) -> &str {
        self.of_directories.get(directory).unwrap_or(&self.of_node)
    }

    /// Returns the classes for other spellings of the directories.
    #[must_use]
    pub fn respelled(self, spell: impl Fn(&Path) -> PathBuf) -> Self {
        let entries = self.of_directories.into_iter();
        Self {
            of_directories: entries.map(|(path, class)| (spell(&path), class)).collect(),
            ..self
        }
    }
}

impl Config {
    /// Returns the classes of the disks in `directories`. An entry for another directory is refused, because a
    /// typo would put a disk into the wrong pools.
    ///
    /// # Errors
    /// When a setting is invalid.
    pub fn disk_classes(&self, directories: &[PathBuf]) -> Result<DiskClasses, ConfigError> {
        let invalid = |setting, reason| self.invalid(setting, reason);
        let typed = &self.storage.disk_class;
        let of_node = parse_disk_class(typed).map(str::to_owned).ok_or_else(|| {
            invalid(
                "storage.disk_class",
                format!("must be {NAME_FORM}, not {typed:?}"),
            )
        })?;
        let mut of_directories = BTreeMap::new();
        for entry in &self.storage.disk_classes {
            let invalid =
                |reason: &str| invalid("storage.disk_classes", format!("has {entry:?}, {reason}"));
            let parts = entry.rsplit_once('=');
            let (path, class) = parts.ok_or_else(|| invalid("which is not directory=class"))?;
            let class = parse_disk_class(class.trim())
                .ok_or_else(|| invalid(&format!("but the class after = must be {NAME_FORM}")))?;
            let path = PathBuf::from(path.trim());
            if !directories.contains(&path) {
                return Err(invalid("but no data directory is spelled like that"));
            }
            if of_directories.insert(path, class.to_owned()).is_some() {
                return Err(invalid("which repeats a directory"));
            }
        }
        Ok(DiskClasses {
            of_node,
            of_directories,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::load;

    fn classes(of_node: &str, of_directories: &str) -> Result<DiskClasses, ConfigError> {
        let variables = [
            ("CAIRN_STORAGE_DISK_CLASS", of_node),
            ("CAIRN_STORAGE_DISK_CLASSES", of_directories),
        ];
        load("", &variables)?.disk_classes(&["/a", "/b", "/c"].map(PathBuf::from))
    }

    #[test]
    fn class_of_a_directory_overrides_that_of_its_node() {
        let found = classes("hdd", "/a/=ssd, /b = default").unwrap();
        let found = ["/a", "/b", "/c", "/added"].map(|path| found.of(Path::new(path)));
        assert_eq!(found, ["ssd", "", "hdd", "hdd"]);
    }

    #[test]
    fn mistakes_are_refused() {
        for (of_node, of_directories, expected) in [
            ("HDD", "", "such as hdd"),
            ("", "hdd", "not directory=class"),
            ("", "hdd=/a", "the class after ="),
            ("", "/d=hdd", "no data directory"),
            ("", "/a=hdd,/a=ssd", "repeats"),
        ] {
            let error = classes(of_node, of_directories).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
