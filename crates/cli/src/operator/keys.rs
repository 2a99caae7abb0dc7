//! `cairn admin key`.

use std::process::ExitCode;

use anyhow::{Context, Result};
use cairn_admin::keys::reseal::{Resealing, STEP_PATH, Tally};
use cairn_admin::keys::secrets::{self, SecretGroup, SecretKind};
use cairn_admin::keys::{
    CHANGE_PATH, Key, KeyAction, KeyChange, LIST_PATH, SAVE_MASTER_PATH, SaveMasterKeys,
    SavedMasterKeys,
};
use cairn_admin_api::printable;
use cairn_admin_api::units::{Time, counted};
use cairn_types::key_names::IDENTITY_KEY;
use clap::{Args, Subcommand};
use serde::Serialize;

use super::progress::{Progress, Unit};
use super::steps::Driver;
use super::{Cli, exit_code, request};
use crate::text::Table;

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Create a key for SSE-KMS. Keys cannot be deleted, only disabled.
    ///
    /// The key belongs to the default account, until the setting `encryption.key_owners` names its owners.
    Create(KeyName),
    /// Show the keys of the cluster (the default).
    ///
    /// The key `default` is created at its first use.
    List,
    /// Add a new version to a key, and use it for all its objects.
    ///
    /// Each object is encrypted with its own data key. This command encrypts those data keys with the new version.
    /// Exits with 2 if some data keys cannot be decrypted.
    ///
    /// Objects stay readable, and their bytes are not rewritten. If the command is interrupted, finish with
    /// `cairn admin key reseal`. Rotating the key `cairn/identity` ends all sessions of STS.
    Rotate(KeyName),
    /// Finish the rotation of a key.
    ///
    /// Each object is encrypted with its own data key. This command encrypts those data keys with the newest
    /// version of the key, for example after a rotation in Vault. Exits with 2 if some data keys cannot be
    /// decrypted.
    Reseal(KeyName),
    /// Block reading and writing of the objects that use a key.
    ///
    /// No object is changed.
    Disable(KeyName),
    /// Make a disabled key usable again.
    Enable(KeyName),
    /// List all secrets that the store keeps now, without their values.
    ///
    /// A master key opens those of its time in every backup and database file. The list also has the secrets that are
    /// newer than the last rotation.
    Secrets,
    /// Write the master key from the server's memory back to its file.
    ///
    /// Use it when the status reports that the configured key file is missing or wrong. Mount the file's medium
    /// first. A file with other keys is kept under a new name. The key is never sent over the network. In a
    /// cluster, name the process with --console-address.
    SaveMaster {
        /// Write master.key.spare in the state directory, or in a metadata node's directory, because the
        /// configured file cannot be written.
        #[arg(long)]
        spare: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct KeyName {
    /// Name of the key: letters, digits, `.`, `_` and `-`. An alias or ARN stands for the name in it.
    name: String,
}

/// Output of `rotate` and `reseal`.
#[derive(Serialize)]
struct ResealReport<'a> {
    name: &'a str,
    /// Number of the version that `rotate` has added.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<usize>,
    #[serde(flatten)]
    tally: Tally,
}

/// Runs a subcommand of `cairn admin key`.
pub(super) fn run(cli: &Cli, command: Option<&KeyCommand>) -> Result<ExitCode> {
    let change = |KeyName { name }: &KeyName, action| -> Result<Key> {
        let name = name.clone();
        let body = KeyChange { name, action };
        request(cli.api.post(CHANGE_PATH, &body))
    };
    let (key, verb) = match command.unwrap_or(&KeyCommand::List) {
        KeyCommand::Create(key) => (change(key, KeyAction::Create)?, "created"),
        KeyCommand::Disable(key) => (change(key, KeyAction::Disable)?, "disabled"),
        KeyCommand::Enable(key) => (change(key, KeyAction::Enable)?, "enabled"),
        KeyCommand::List => {
            let keys: Vec<Key> = request(cli.api.get(LIST_PATH))?;
            cli.print(&keys, || keys_table(&keys))?;
            return Ok(ExitCode::SUCCESS);
        }
        KeyCommand::Secrets => {
            let groups: Vec<SecretGroup> = request(cli.api.get(secrets::PATH))?;
            let lines: Vec<String> = groups.iter().map(secret_line).collect();
            cli.print(&groups, || lines.join("\n"))?;
            return Ok(ExitCode::SUCCESS);
        }
        KeyCommand::Rotate(key) => {
            let Key { name, version, .. } = change(key, KeyAction::Rotate)?;
            return reseal(cli, &name, Some(version)).with_context(|| {
                format!("added version {version}, but `cairn admin key reseal {name}` must finish the rotation")
            });
        }
        KeyCommand::Reseal(key) => return reseal(cli, &key.name, None),
        KeyCommand::SaveMaster { spare } => return save_master(cli, *spare),
    };
    cli.print(&key, || format!("{verb} key {}", key.name))?;
    Ok(ExitCode::SUCCESS)
}

/// Names a group of secrets, with the way to replace them.
pub(super) fn secret_line(group: &SecretGroup) -> String {
    let remedy = match group.kind {
        SecretKind::ClusterKeys => "`cairn admin key rotate NAME`",
        SecretKind::RootAccessKeys => "`cairn admin access-key delete KEY`",
        SecretKind::AccessKeys => "`cairn admin access-key create`, then `delete`",
        SecretKind::Settings => {
            "get a new secret from its receiver, then `cairn admin config set NAME=-`"
        }
        SecretKind::Topics => "their owners set new ones",
        SecretKind::Imports => "replace them at the source",
    };
    format!("{} ({remedy})", secret_names(group))
}

/// Returns one line with the kind of the secrets, the listed ones, and the number of the others.
pub(super) fn secret_names(group: &SecretGroup) -> String {
    let title = match group.kind {
        SecretKind::ClusterKeys => "cluster keys",
        SecretKind::RootAccessKeys => "further keys of the root user",
        SecretKind::AccessKeys => "access keys of users and accounts",
        SecretKind::Settings => "settings",
        SecretKind::Topics => "URLs of topics",
        SecretKind::Imports => "keys of the sources of imports",
    };
    let names = printable::line(&group.names.join(", "));
    match group.count.saturating_sub(group.names.len()) {
        0 => format!("{title}: {names}"),
        more => format!("{title}: {names} and {more} more"),
    }
}

fn save_master(cli: &Cli, is_spare: bool) -> Result<ExitCode> {
    let body = SaveMasterKeys { is_spare };
    let saved: SavedMasterKeys = request(cli.api.post(SAVE_MASTER_PATH, &body))?;
    cli.print(&saved, || {
        let next = if is_spare {
            "move it to the configured path, and copy it to a safe place"
        } else {
            "copy it to a safe place"
        };
        let former = saved.former_file.as_ref();
        let former = former.map(|path| format!("\nthe file that was there is now {path}"));
        format!(
            "the master key is in {}: {next}{}",
            saved.path,
            former.unwrap_or_default()
        )
    })?;
    Ok(ExitCode::SUCCESS)
}

fn reseal(cli: &Cli, name: &str, version: Option<usize>) -> Result<ExitCode> {
    let mut state = Resealing {
        name: name.to_owned(),
        ..Resealing::default()
    };
    let step = async || {
        state = cli.api.post(STEP_PATH, &state).await?;
        Ok(state.clone())
    };
    let tally = Driver::new("reseal").run(step, progress)?.last.tally;
    let report = ResealReport {
        name,
        version,
        tally,
    };
    cli.print(&report, || match version {
        Some(version) if name == IDENTITY_KEY => {
            format!("key {name} has version {version}, which ends all sessions")
        }
        Some(version) => format!("key {name} has version {version}: {}", tally_text(tally)),
        None => format!("key {name}: {}", tally_text(tally)),
    })?;
    Ok(exit_code(tally.unreadable == 0))
}

fn progress(state: &Resealing) -> Option<Progress> {
    state.next.is_some().then(|| {
        Progress::left(
            state.buckets_left,
            Unit::Items("buckets"),
            tally_text(state.tally),
        )
    })
}

/// Returns a table with a header line and one line per key.
pub(crate) fn keys_table(keys: &[Key]) -> String {
    let state = |is_enabled| if is_enabled { "enabled" } else { "disabled" };
    Table::of(keys)
        .column("KEY", |key| &key.name)
        .column("STATE", |key| state(key.is_enabled))
        .column("VERSION", |key| key.version)
        .column("CREATED", |key| Time(key.created_ms))
        .optional("ROTATED", |key| key.rotated_ms.map(Time))
        .column("OPEN TO", |key| key.open_to.join(", "))
        .finish()
}

fn tally_text(tally: Tally) -> String {
    let resealed = counted(tally.resealed, "data key");
    let text = format!("resealed {resealed}, {} already current", tally.current);
    match tally.unreadable {
        0 => text,
        count => format!("{text}, {count} under a version that is lost or retired"),
    }
}
