//! `cairn admin key`.

use std::process::ExitCode;

use anyhow::{Context, Result};
use cairn_admin::command::AdminClient;
use cairn_admin::keys::reseal::{Resealing, STEP_PATH, Tally};
use cairn_admin::keys::{CHANGE_PATH, Key, KeyAction, KeyChange, LIST_PATH, keys_table};
use cairn_keys::IDENTITY_KEY;
use clap::{Args, Subcommand};
use serde::Serialize;

use super::progress::{Progress, Unit, WaitArguments};
use super::{EXIT_PROBLEMS, print, request};

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Create a key for SSE-KMS. Keys cannot be deleted, only disabled.
    Create(KeyName),
    /// Show the keys of the cluster. The key `default` is created at its first use.
    List,
    /// Add a version to a key, and seal the data keys of its objects with that version.
    ///
    /// Objects stay readable, and their bytes are not rewritten. If the command is interrupted, finish with
    /// `cairn admin key reseal`. Rotating the key `cairn/identity` ends all sessions of STS.
    Rotate(KeyName),
    /// Seal the data keys of a key's objects with its newest version, for example after a rotation in Vault.
    ///
    /// Exits with 2 if some data keys cannot be opened.
    Reseal(KeyName),
    /// Make requests fail that read or write objects with a key. No object is changed.
    Disable(KeyName),
    /// Make a disabled key usable again.
    Enable(KeyName),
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
pub(super) fn run(target: &AdminClient, json: bool, command: &KeyCommand) -> Result<ExitCode> {
    let change = |KeyName { name }: &KeyName, action| -> Result<Key> {
        let name = name.clone();
        let body = KeyChange { name, action };
        request(async |now| target.post(CHANGE_PATH, &body, now).await)
    };
    let (key, verb) = match command {
        KeyCommand::Create(key) => (change(key, KeyAction::Create)?, "created"),
        KeyCommand::Disable(key) => (change(key, KeyAction::Disable)?, "disabled"),
        KeyCommand::Enable(key) => (change(key, KeyAction::Enable)?, "enabled"),
        KeyCommand::List => {
            let keys: Vec<Key> = request(async |now| target.get(LIST_PATH, now).await)?;
            print(json, &keys, || keys_table(&keys))?;
            return Ok(ExitCode::SUCCESS);
        }
        KeyCommand::Rotate(key) => {
            let Key { name, version, .. } = change(key, KeyAction::Rotate)?;
            return reseal(target, json, &name, Some(version)).with_context(|| {
                format!("added version {version}, but `cairn admin key reseal {name}` must finish the rotation")
            });
        }
        KeyCommand::Reseal(key) => return reseal(target, json, &key.name, None),
    };
    print(json, &key, || format!("{verb} key {}", key.name))?;
    Ok(ExitCode::SUCCESS)
}

fn reseal(
    target: &AdminClient,
    json: bool,
    name: &str,
    version: Option<usize>,
) -> Result<ExitCode> {
    let mut state = Resealing {
        name: name.to_owned(),
        ..Resealing::default()
    };
    let step = async |now| {
        state = target.post(STEP_PATH, &state, now).await?;
        Ok(state.clone())
    };
    let wait = WaitArguments::UNLIMITED;
    let tally = wait.follow("reseal", step, progress)?.last.tally;
    let report = ResealReport {
        name,
        version,
        tally,
    };
    print(json, &report, || match version {
        Some(version) if name == IDENTITY_KEY => {
            format!("key {name} has version {version}, which ends all sessions")
        }
        Some(version) => format!("key {name} has version {version}: {tally}"),
        None => format!("key {name}: {tally}"),
    })?;
    Ok(match tally.unreadable {
        0 => ExitCode::SUCCESS,
        _ => ExitCode::from(EXIT_PROBLEMS),
    })
}

fn progress(state: &Resealing) -> Option<Progress> {
    state.next.is_some().then(|| Progress {
        left: state.buckets_left,
        total: 0,
        unit: Unit::Items("buckets"),
        note: state.tally.to_string(),
    })
}
