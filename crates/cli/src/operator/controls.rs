//! `cairn admin reset` and `cairn admin faults`, which call the test controls of `cairn dev`.

use std::path::PathBuf;

use anyhow::Result;
use bytes::Bytes;
use cairn_admin::listener::{FAULTS_PATH, RESET_PATH};
use clap::Args;
use http::Method;
use serde_json::Value;

use super::{Cli, ServerCommands, request};

/// Options of `cairn admin faults`. Without any, the command shows the active rules and their hits.
#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct FaultsArguments {
    /// TOML, YAML or JSON file with the rules that replace the active ones [default: only show the rules].
    file: Option<PathBuf>,
    /// Remove all rules.
    #[arg(long, conflicts_with = "file")]
    clear: bool,
}

pub(super) fn reset(cli: &Cli) -> Result<()> {
    let done: Value = request(cli.api.call(Method::POST, RESET_PATH, Bytes::new()))?;
    cli.print(&done, || {
        "deleted all buckets, and restored the initial buckets and fault rules".to_owned()
    })
}

pub(super) fn faults(
    cli: &Cli,
    arguments: &FaultsArguments,
    server: &ServerCommands,
) -> Result<()> {
    let (method, body) = match &arguments.file {
        Some(file) => (
            Method::PUT,
            Bytes::from((server.read_faults)(file)?.to_string()),
        ),
        None if arguments.clear => (Method::DELETE, Bytes::new()),
        None => (Method::GET, Bytes::new()),
    };
    let active = request(cli.api.call(method, FAULTS_PATH, body))?;
    cli.print(&active, || (server.faults_text)(&active))
}
