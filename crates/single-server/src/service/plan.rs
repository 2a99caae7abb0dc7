//! Compares the arguments of `cairn setup` with the machine, and decides what has to change.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use cairn_cli::arguments::SetupArguments;
use cairn_config::Config;
use cairn_config::installed::{CONFIG_FILE, KEYS_FILE};
use cairn_startup::system::paths::canonical;
use cairn_types::mode::Mode;

use super::admin::LocalAdmin;
use super::checks;
use super::settings::ServiceSettings;
use super::system::{self, Unit};
use crate::directories::{Directories, Directory};

/// Directory of the store that the Debian package creates by itself.
const PACKAGE_DIRECTORY: &str = "/var/lib/cairn";

/// Checked changes of one run.
pub(super) struct SetupPlan {
    pub(super) change: Change,
    /// Whether the store does not exist yet, or nobody has used it.
    pub(super) is_new: bool,
    /// Whether systemd has the unit already.
    pub(super) is_installed: bool,
    /// Named directories that belong to no store yet.
    pub(super) new_directories: Vec<PathBuf>,
    /// Settings of the package's unused store, if the new one takes its place. Its files stay.
    pub(super) unused_store: Option<Config>,
    /// Files that differ, each with its new text.
    pub(super) files: Vec<(PathBuf, String)>,
    /// Differences that the command leaves as they are.
    pub(super) notes: Vec<String>,
    /// Description of a disk that several directories of a new store share, which needs the operator's consent.
    pub(super) risk: Option<String>,
}

/// Effect on the directories of the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    /// The service gets a new store in the named directories.
    NewStore,
    /// The service keeps its store, to which the new directories are added.
    SameStore,
}

impl SetupPlan {
    /// Makes all checks, and changes nothing. Waits for a service that is starting. Blocks.
    pub(super) fn make(arguments: &SetupArguments) -> Result<Self> {
        let named = checks::expand(&arguments.directories)?;
        let unit = Unit::find()?;
        let mut settings = ServiceSettings::read()?;
        let config = settings.effective.clone();
        let admin = LocalAdmin::of(&config);
        let responds = system::wait_until_ready(&admin).is_ok() && Path::new(KEYS_FILE).exists();
        let known = known_directories(&config, arguments)?;
        ensure!(
            known.is_empty() || unit != Unit::Missing,
            "{CONFIG_FILE} names a store that no service `cairn` runs: move that file aside if it is no longer used"
        );
        let is_new = known.is_empty()
            || is_unused_store_of_package(&settings, &known, &named, responds.then_some(&admin))?;
        ensure!(
            is_new || !arguments.no_start,
            "the service has a store already: leave out --no-start, or stop the service and rename its directories"
        );
        let (change, new_directories) = compare(&named, &known, is_new)?;
        for path in &new_directories {
            checks::check_place(path)?;
            checks::check_empty(path)?;
            system::check_reachable(path)?;
        }
        let present_text = settings.text.clone();
        set_addresses(
            &mut settings,
            arguments,
            system::is_running()? && !known.is_empty(),
        )?;
        if is_new {
            settings.add_key_paths()?;
        }
        let mut files = unit.files(&new_directories)?;
        let is_replaced = change == Change::NewStore && !known.is_empty();
        if change == Change::NewStore {
            settings.set("serve", "directories", &named)?;
            check_new_store(&config, &named, arguments)?;
        }
        if is_new || settings.text != present_text {
            files.push((CONFIG_FILE.into(), settings.text));
        }
        files
            .retain(|(path, text)| !fs::read_to_string(path).is_ok_and(|present| present == *text));
        Ok(Self {
            change,
            is_new,
            is_installed: unit != Unit::Missing,
            new_directories,
            unused_store: is_replaced.then_some(config),
            files,
            notes: notes(&named, &known, change),
            risk: checks::shared_disk(&named).filter(|_| change == Change::NewStore),
        })
    }
}

/// Returns the directories of the store that a server with these settings finds, also missing and removed ones.
fn known_directories(config: &Config, arguments: &SetupArguments) -> Result<Vec<Directory>> {
    let mut config = config.clone();
    // This mode refuses empty directories that once held a store, which are just what a restore begins with.
    if !arguments.no_start {
        config.set_mode(Mode::Serve)?;
    }
    let mut known = Directories::discover(&config)?.roster.directories;
    known.retain(Directory::has_label);
    Ok(known)
}

/// Whether the service has the store that the package has created, and nobody has set it up or used it. `admin` is
/// `None` unless the server is ready, and its keys are known.
fn is_unused_store_of_package(
    settings: &ServiceSettings,
    known: &[Directory],
    named: &[PathBuf],
    admin: Option<&LocalAdmin>,
) -> Result<bool> {
    let directory = canonical(Path::new(PACKAGE_DIRECTORY));
    // A store without a key file has its master key on its disks, and keeps its settings.
    let is_of_package = matches!(known, [only] if only.path == directory)
        && !settings.are_set_up()
        && settings.effective.is_set("cluster.master_key_file");
    match admin {
        Some(admin) if is_of_package => admin.is_unused(),
        None if is_of_package && !named.contains(&directory) => bail!(
            "the store in {PACKAGE_DIRECTORY} may be in use: run `systemctl start cairn`, so that this can be checked"
        ),
        _ => Ok(false),
    }
}

/// Checks the addresses that the service is going to have, and sets those that differ.
fn set_addresses(
    settings: &mut ServiceSettings,
    arguments: &SetupArguments,
    is_listening: bool,
) -> Result<()> {
    let present_s3 = settings.effective.s3.address;
    let present_console = settings.effective.console.address;
    let s3 = arguments.address.unwrap_or(present_s3);
    let console = arguments.console_address.unwrap_or(present_console);
    let present_ports = [present_s3.port(), present_console.port()];
    checks::check_ports(s3, console, if is_listening { &present_ports } else { &[] })?;
    if s3 != present_s3 {
        settings.set("s3", "address", &s3)?;
    }
    if console != present_console {
        settings.set("console", "address", &console)?;
    }
    Ok(())
}

/// Checks that a start with the named directories would create a store.
fn check_new_store(config: &Config, named: &[PathBuf], arguments: &SetupArguments) -> Result<()> {
    let mut config = config.clone();
    config.set_data_directories(named.to_vec());
    if let Some(used) = known_directories(&config, arguments)?.first() {
        bail!(
            "these directories have belonged to the store in {}: mount their disks, or name others",
            used.path.display()
        );
    }
    Ok(())
}

/// Decides what becomes of the service's store, and returns the named directories that are not part of it.
fn compare(named: &[PathBuf], known: &[Directory], is_new: bool) -> Result<(Change, Vec<PathBuf>)> {
    let is_known = |path: &&PathBuf| known.iter().any(|directory| directory.path == **path);
    let new: Vec<PathBuf> = named
        .iter()
        .filter(|path| !is_known(path))
        .cloned()
        .collect();
    let mut used = known.iter().filter(|directory| directory.is_expected());
    if new.len() == named.len() {
        if let Some(directory) = used.next().or(known.first()).filter(|_| !is_new) {
            bail!(
                "the service has a store in {}, which may be in use. To add the new directories to it, name that one \
                 too. `cairn admin disk remove` can then move the data off it",
                directory.path.display()
            );
        }
        return Ok((Change::NewStore, new));
    }
    if let (Some(missing), Some(path)) =
        (used.find(|directory| !directory.is_present()), new.first())
    {
        let missing = missing.path.display();
        bail!(
            "{missing} is missing: mount its disk, or run `cairn admin disk replace {missing} --path {}`",
            path.display()
        );
    }
    Ok((Change::SameStore, new))
}

fn notes(named: &[PathBuf], known: &[Directory], change: Change) -> Vec<String> {
    let note = |directory: &Directory| {
        let path = directory.path.display();
        match (change, named.contains(&directory.path)) {
            (Change::NewStore, _) => Some(format!("The empty store in {path} is no longer used.")),
            (_, true) if directory.is_removed => Some(format!(
                "{path} was removed from the store, and stays out. `cairn admin disk add` adds a disk there."
            )),
            (_, false) if directory.is_expected() && !directory.is_for_metadata => Some(format!(
                "{path} stays in the store. `cairn admin disk remove` removes it."
            )),
            _ => None,
        }
    };
    known.iter().filter_map(note).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directories::Presence;

    /// Compares directories with one letter each. In `known`, a capital is a missing disk, and `r` a removed one.
    fn compared(named: &str, known: &str, is_new: bool) -> String {
        let path = |letter: char| PathBuf::from(letter.to_ascii_lowercase().to_string());
        let directory = |letter: char| Directory {
            path: path(letter),
            is_removed: letter == 'r',
            presence: if letter.is_uppercase() {
                Presence::Missing
            } else {
                Presence::Present
            },
            ..Directory::default()
        };
        let named: Vec<PathBuf> = named.chars().map(path).collect();
        let known: Vec<Directory> = known.chars().map(directory).collect();
        match compare(&named, &known, is_new) {
            Ok((change, new)) => format!("{change:?} {new:?}"),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn store_in_use_is_never_replaced_and_only_unknown_directories_are_added() {
        for (named, known, is_new, expected) in [
            ("ab", "", true, r#"NewStore ["a", "b"]"#),
            ("a", "p", true, r#"NewStore ["a"]"#),
            ("a", "p", false, "may be in use"),
            ("a", "r", false, "may be in use"),
            ("ab", "ab", false, "SameStore []"),
            ("a", "ab", false, "SameStore []"),
            ("ab", "aB", false, "SameStore []"),
            ("arc", "ar", false, r#"SameStore ["c"]"#),
            ("ac", "aB", false, "disk replace b --path c"),
        ] {
            let result = compared(named, known, is_new);
            assert!(result.contains(expected), "{named} {known}: {result}");
        }
    }
}
