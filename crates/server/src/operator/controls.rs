//! `cairn admin reset` and `cairn admin faults`, which call the test controls of `cairn dev`.

use std::path::PathBuf;

use anyhow::Result;
use bytes::Bytes;
use cairn_admin::command::AdminClient;
use cairn_admin::console::{FAULTS_PATH, RESET_PATH};
use cairn_runtime::SystemClock;
use clap::Args;
use http::Method;
use serde_json::Value;

use super::{block_on, print};
use crate::testing::{faults_text, read_faults, rules_to_json};

/// Options of `cairn admin faults`. Without any, the command shows the active rules and their hits.
#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct FaultsArguments {
    /// TOML, YAML or JSON file with the rules that replace the active ones [default: only show the rules].
    file: Option<PathBuf>,
    /// Remove all rules.
    #[arg(long, conflicts_with = "file")]
    clear: bool,
}

pub(super) fn reset(target: &AdminClient, json: bool) -> Result<()> {
    let done = call(target, (Method::POST, RESET_PATH), Bytes::new())?;
    print(json, &done, || {
        "deleted all buckets, and restored the initial buckets and fault rules".to_owned()
    })
}

pub(super) fn faults(target: &AdminClient, json: bool, arguments: &FaultsArguments) -> Result<()> {
    let (method, body) = match &arguments.file {
        Some(file) => {
            let rules = read_faults(file)?;
            let body = rules_to_json(rules.iter().map(|rule| (rule, 0)));
            (Method::PUT, Bytes::from(body.to_string()))
        }
        None if arguments.clear => (Method::DELETE, Bytes::new()),
        None => (Method::GET, Bytes::new()),
    };
    let active = call(target, (method, FAULTS_PATH), body)?;
    print(json, &active, || faults_text(&active))
}

fn call(target: &AdminClient, control: (Method, &'static str), body: Bytes) -> Result<Value> {
    let now = SystemClock::shared().now();
    Ok(block_on(target.call_control(control, body, now))??)
}
