//! `cairn admin rotate`.
//!
//! The steps of each rotation are written once, in `master_key`, `root_keys` and `certificates`. They work on a
//! [`Site`], which provides the files and the status.
//!
//! A rotation first stores its new key in a file `NAME.next`, and deletes that file last. While the file exists, the
//! command resumes with that key. Every step can be repeated, and no other state is kept.

mod certificates;
mod folders;
mod master_key;
mod program;
mod remains;
mod root_keys;
mod sites;
mod waiting;

use std::process::ExitCode;

use anyhow::{Result, ensure};
use cairn_admin::keys::secrets::SecretGroup;
use cairn_config::Period;
use clap::{Args, ValueEnum};
use serde::Serialize;

use super::{exit_code, print, report_line};
use crate::arguments::TargetArguments;
use crate::target::cluster_path;
use sites::Site;
use sites::cluster_directory::ClusterDirectory;
use sites::kubernetes::Kubernetes;
use sites::one_server::OneServer;
use waiting::{TimedOut, Waiter};

#[derive(Debug, Args)]
pub(crate) struct RotateArguments {
    /// Keys to replace.
    what: Rotated,
    /// Name of the Helm release in Kubernetes.
    #[arg(long, value_name = "RELEASE")]
    kubernetes: Option<String>,
    /// Namespace of that release [default: the current one of kubectl].
    #[arg(long, short, requires = "kubernetes")]
    namespace: Option<String>,
    /// Make no new master key, but remove the old ones that no backup needs any more.
    #[arg(long)]
    finish: bool,
    /// Longest wait, such as 90s or 2h. After it, the command exits with 2, and can be repeated [default: no limit].
    #[arg(long, value_name = "DURATION")]
    timeout: Option<Period>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Rotated {
    /// The key that encrypts all other keys and the backups. Restarts nothing.
    MasterKey,
    /// The administrator's access key and secret key. Restarts all processes, in a cluster one at a time.
    RootKeys,
    /// The certificates between the roles of a cluster. Restarts nothing.
    Certificates,
    /// The CA of those certificates, which locks out all earlier ones. Restarts nothing.
    Authority,
}

/// Result of a rotation.
#[derive(Default, Serialize)]
struct Outcome {
    /// Files with the new keys, of which the operator should keep a copy.
    files: Vec<String>,
    /// Ids of the keys in the file of master keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    master_keys: Vec<String>,
    /// Secrets that the rotation has left valid; `None` if they are not known, or do not matter.
    #[serde(skip_serializing_if = "Option::is_none")]
    secrets: Option<Vec<SecretGroup>>,
    /// Sentences for the operator.
    #[serde(skip)]
    lines: Vec<String>,
}

/// Output of `--json`.
#[derive(Serialize)]
struct RotationReport<'a> {
    rotated: Rotated,
    #[serde(flatten)]
    outcome: &'a Outcome,
}

/// Runs `cairn admin rotate`. Blocks.
pub(super) fn run(
    target: &TargetArguments,
    is_json: bool,
    arguments: &RotateArguments,
) -> Result<ExitCode> {
    let rotated = arguments.what;
    ensure!(
        !arguments.finish || rotated == Rotated::MasterKey,
        "--finish is only for master-key: to resume any rotation, repeat its command"
    );
    let site = open_site(target, arguments)?;
    let site = site.as_ref();
    let waiter = Waiter::new(arguments.timeout.map(Period::get));
    let result = match rotated {
        Rotated::MasterKey => master_key::rotate(site, &waiter, !arguments.finish),
        Rotated::RootKeys => root_keys::rotate(site, &waiter),
        Rotated::Certificates => certificates::renew(site, &waiter),
        Rotated::Authority => certificates::replace_authority(site, &waiter),
    };
    if let Err(error) = &result
        && error.is::<TimedOut>()
    {
        report_line(&format!("cairn: {error}"));
        return Ok(exit_code(false));
    }
    let outcome = &result?;
    let report = RotationReport { rotated, outcome };
    print(is_json, &report, || outcome.lines.join("\n"))?;
    Ok(ExitCode::SUCCESS)
}

fn open_site(target: &TargetArguments, arguments: &RotateArguments) -> Result<Box<dyn Site>> {
    if let Some(release) = &arguments.kubernetes {
        ensure!(
            target.cluster.is_none() && target.console_address.is_none() && target.config.is_none(),
            "--kubernetes cannot be combined with --cluster, --console-address or --config"
        );
        let namespace = arguments.namespace.clone();
        return Ok(Box::new(Kubernetes::open(release, namespace)?));
    }
    Ok(match cluster_path(target)? {
        Some(path) => Box::new(ClusterDirectory::open(&path, target)?),
        None => Box::new(OneServer::open(target)?),
    })
}
