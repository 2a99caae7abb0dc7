//! `cairn setup`: installs a single server as a service of systemd, or changes what differs in an installed one.
//!
//! `plan` makes all checks before anything is changed. Then the service is stopped if its files change, the
//! directories and files are written, and the service starts. After an interruption, the same command goes on.

pub(crate) mod admin;
pub(crate) mod checks;
mod plan;
pub(crate) mod settings;
pub(crate) mod system;

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use cairn_admin_api::printable;
use cairn_admin_api::status::ClusterStatus;
use cairn_cli::arguments::SetupArguments;
use cairn_cli::local_server::{console_url, s3_url};
use cairn_cli::operator::{require_consent, safety_lines};
use cairn_config::installed::{CONFIG_FILE, KEYS_FILE, STATE_DIRECTORY};
use cairn_config::{Config, RootCredentials};
use cairn_runtime::atomic_file;
use cairn_startup::system::paths::canonical;
use rustix::fs::Mode;

use self::admin::LocalAdmin;
use self::plan::{Change, SetupPlan};
use self::settings::ServiceSettings;
use self::system::{ServiceUser, systemctl};
use crate::directories::Directories;

/// Runs `cairn setup`. Blocks.
///
/// # Errors
/// When a check fails, which changes nothing, or the service does not become ready.
pub fn set_up(arguments: &SetupArguments) -> Result<()> {
    system::check_machine()?;
    let plan = SetupPlan::make(arguments).context("nothing was changed")?;
    if let Some(risk) = &plan.risk {
        require_consent(arguments.yes, risk)?;
    }
    for note in &plan.notes {
        show(note);
    }
    let keys = install(&plan)?;
    if arguments.no_start {
        show(
            "Started nothing. To restore a backup, run `sudo cairn recover --from PLACE --master-key-file FILE`.",
        );
        return Ok(());
    }
    let config = ServiceSettings::read()?.effective;
    let admin = LocalAdmin::of(&config);
    system::start()?;
    system::wait_until_ready(&admin)?;
    if plan.change == Change::NewStore {
        check_in_use(&plan, &admin.status()?)?;
    } else {
        for directory in &plan.new_directories {
            admin.add_disk(directory)?;
        }
    }
    show(&summary(&config, &keys, &admin.status()?));
    Ok(())
}

/// Creates the user, the directories and the files, and enables the service. Returns the root keys.
fn install(plan: &SetupPlan) -> Result<RootCredentials> {
    // The service must be able to read the files, whatever root's umask is.
    rustix::process::umask(Mode::WGRP | Mode::WOTH);
    let user = ServiceUser::find_or_create()?;
    // A server that went on with its former settings would look up to date after an interruption.
    let has_changes = plan.is_new || !plan.files.is_empty() || !Path::new(KEYS_FILE).exists();
    if plan.is_installed && has_changes {
        systemctl(&["stop", "cairn"])?;
    }
    if let Some(former) = &plan.unused_store {
        // The witness would make the new store look like a mistake.
        let state = former.state_directory().unwrap_or_default();
        let removed = Directories::discover(former)?.roster.remove_witness(&state);
        removed.with_context(|| format!("cannot change {}", state.display()))?;
    }
    user.give_directory(Path::new(STATE_DIRECTORY))?;
    for directory in &plan.new_directories {
        user.give_directory(directory)?;
    }
    for (path, text) in &plan.files {
        write_file(path, text).with_context(|| format!("cannot write {}", path.display()))?;
        show(&format!("Wrote {}", path.display()));
    }
    let keys = RootCredentials::read_or_generate(Path::new(KEYS_FILE));
    let keys = keys.with_context(|| format!("cannot use {KEYS_FILE}"))?;
    systemctl(&["daemon-reload"])?;
    systemctl(&["enable", "cairn"])?;
    Ok(keys)
}

/// Creates or replaces a file. A replaced one keeps its owner and its mode, because it may have secrets.
fn write_file(path: &Path, text: &str) -> io::Result<()> {
    let path = canonical(path);
    fs::create_dir_all(path.with_file_name(""))?;
    let mode = fs::metadata(&path).map_or(0o644, |old| old.mode() & 0o777);
    atomic_file::write(&path, mode, text)?;
    fs::set_permissions(&path, fs::Permissions::from_mode(mode))
}

/// Checks that the service uses the directories. A drop-in of its unit may name others.
fn check_in_use(plan: &SetupPlan, status: &ClusterStatus) -> Result<()> {
    for path in &plan.new_directories {
        let mut used = status.server.iter().flat_map(|server| &server.directories);
        ensure!(
            used.any(|directory| Path::new(&directory.path) == path),
            "the service runs, but does not use {}: see `systemctl cat cairn` for what overrides {CONFIG_FILE}",
            path.display()
        );
    }
    Ok(())
}

fn summary(config: &Config, keys: &RootCredentials, status: &ClusterStatus) -> String {
    let mut lines = vec![
        format!("API: {}", s3_url(config, config.s3.address)),
        format!("Console: {}", console_url(config, config.console.address)),
        format!("Access key: {}", keys.access_key),
        format!("Secret key: {}", keys.secret_key.expose()),
    ];
    lines.extend(
        safety_lines(status)
            .iter()
            .map(|line| format!("Store: {line}")),
    );
    let key_file = status
        .server
        .as_ref()
        .and_then(|server| server.master_key_source.as_ref());
    lines
        .extend(key_file.map(|file| {
            format!("Back up: {file}; without this master key, no object can be read")
        }));
    lines.push(if status.problems.is_empty() {
        "Ready.".to_owned()
    } else {
        "Running, but with problems: see `cairn admin status`.".to_owned()
    });
    lines.join("\n")
}

fn show(text: &str) {
    // The work goes on even if the output is closed.
    let _ = writeln!(io::stdout(), "{}", printable::text(text));
}
