//! `cairn admin import`.

mod buckets;
mod ordinary;
mod text;

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use cairn_admin::import::{FINISH_PATH, IDENTITY_PATH, KEYS_PATH};
use cairn_admin_api::printable::operand;
use cairn_minio::import::{
    self, ARCHIVE_LEN_MAX, Export, ImportOptions, Outcome, Report, ReportItem,
};
use cairn_policy::SecretKey;
use cairn_runtime::text::{read_file, trim};
use clap::{Args, Subcommand};

use super::wait::WaitArguments;
use super::{Cli, block_on, exit_code, report_line, request};
use crate::text::Text;

/// Maximum length of a file with a key, in bytes.
const KEY_FILE_LEN_MAX: u64 = 8192;

/// Number of identities between two lines of progress.
const PROGRESS_STEP: usize = 500;

/// Subcommand of `cairn admin import`.
#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Import MinIO's users, groups, policies and service accounts.
    ///
    /// All keep their keys, and policies are translated to decide as they did. The report names every change, and
    /// everything that is left out; then the exit code is 2. Another run continues the import. Nothing is deleted,
    /// and MinIO is only read.
    ///
    /// For a URL, set `IMPORT_ACCESS_KEY` and `IMPORT_SECRET_KEY` to keys of MinIO with the permission
    /// `admin:ExportIAM`. With the suffix `_FILE`, the variables name files with the keys.
    Identities(IdentitiesArguments),
    #[command(flatten)]
    Buckets(buckets::BucketCommand),
    /// Make an imported bucket behave like one that was created in Cairn.
    ///
    /// After its import, a bucket still accepts some requests that only its source accepted, so that clients keep
    /// working. This command ends that, and prints what changes for them. It changes no object and no policy, and
    /// --undo takes it back.
    ///
    /// Needs a finished import. The exit code is 2 if a bucket is refused, or has an obstacle, such as a policy that
    /// allows uploads without a signature.
    MakeOrdinary(ordinary::OrdinaryArguments),
}

/// Arguments of `cairn admin import identities`.
#[derive(Debug, Args)]
pub(crate) struct IdentitiesArguments {
    /// URL of MinIO's S3 port, or the file from `mc admin cluster iam export`.
    source: PathBuf,
    /// Print the report, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Overwrite identities from an earlier import that differ from the source.
    #[arg(long)]
    replace: bool,
    /// Name of MinIO's root user, whose service accounts are otherwise left out [default: the access key for
    /// the URL, if that is the root's].
    #[arg(long, value_name = "NAME")]
    root_user: Option<String>,
    /// PEM file with the CA certificates for the URL [default: those of the system].
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

pub(super) fn run(cli: &Cli, command: Option<&ImportCommand>) -> Result<ExitCode> {
    match command {
        None => buckets::status(
            cli,
            &buckets::Selection::default(),
            WaitArguments::default(),
        ),
        Some(ImportCommand::Identities(arguments)) => identities(cli, arguments),
        Some(ImportCommand::Buckets(command)) => buckets::run(cli, command),
        Some(ImportCommand::MakeOrdinary(arguments)) => ordinary::run(cli, arguments),
    }
}

fn identities(cli: &Cli, arguments: &IdentitiesArguments) -> Result<ExitCode> {
    let (export, root_user) = read_source(arguments)?;
    let options = ImportOptions {
        root_user: arguments.root_user.clone().or(root_user),
        may_replace: arguments.replace,
        is_dry_run: arguments.dry_run,
    };
    let mut sent = 0;
    let active_keys = request(cli.api.get(KEYS_PATH))?;
    let report = import::run(&export, &options, active_keys, |step| {
        sent += 1;
        if sent % PROGRESS_STEP == 0 {
            report_line(&format!("{sent} identities so far"));
        }
        request(cli.api.post(IDENTITY_PATH, step)).with_context(|| {
            format!(
                "the import has stopped at {:?}; another run continues it",
                step.name
            )
        })
    })?;
    cli.print(&report, || report.text())?;
    if !arguments.dry_run && !report.items.iter().all(is_left_out) {
        request::<()>(cli.api.post(FINISH_PATH, &()))
            .context("cannot turn on MinIO's admin API")?;
    }
    Ok(exit_code(
        report.keys_only_on_cairn.is_empty() && !report.items.iter().any(is_left_out),
    ))
}

/// Returns the export, and the name of the root user if the source proves it.
fn read_source(arguments: &IdentitiesArguments) -> Result<(Export, Option<String>)> {
    let source = &arguments.source;
    let Some(url) = source.to_str().filter(|text| text.contains("://")) else {
        let mut archive = Vec::new();
        File::open(source)
            .and_then(|file| file.take(ARCHIVE_LEN_MAX + 1).read_to_end(&mut archive))
            .with_context(|| {
                format!(
                    "cannot read the file {} (a server needs http:// or https://)",
                    source.display()
                )
            })?;
        return Ok((Export::parse(&archive)?, None));
    };
    let access_key = source_key("IMPORT_ACCESS_KEY")?;
    let secret_key = SecretKey::new(&source_key("IMPORT_SECRET_KEY")?);
    let ca_file = arguments.ca_file.clone().unwrap_or_default();
    let archive = block_on(import::download(url, &ca_file, &access_key, secret_key))?;
    let export = Export::parse(&archive.context("cannot get the export from MinIO")?)?;
    let is_root = !export.has_key(&access_key);
    Ok((export, is_root.then_some(access_key)))
}

fn source_key(name: &str) -> Result<String> {
    optional_source_key(name)?
        .with_context(|| format!("to read from the source, set either {name} or {name}_FILE"))
}

/// Returns the value of the variable `name`, or the content of the file that `<name>_FILE` names.
#[expect(
    clippy::disallowed_methods,
    reason = "the keys are arguments of one command, not configuration"
)]
fn optional_source_key(name: &str) -> Result<Option<String>> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    match (variable(name), variable(&format!("{name}_FILE"))) {
        (value, None) => Ok(value),
        (None, Some(file)) => read_file(Path::new(&file), KEY_FILE_LEN_MAX)
            .map(|content| Some(trim(&content).to_owned()))
            .with_context(|| format!("cannot read the file in {name}_FILE")),
        _ => bail!("to read from the source, set either {name} or {name}_FILE"),
    }
}

const fn is_left_out(item: &ReportItem) -> bool {
    matches!(item.outcome, Outcome::LeftOut(_))
}

impl Text for Report {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = |text: String| writeln!(f, "{}", cairn_admin_api::printable::line(&text));
        let (left_out, imported): (Vec<_>, Vec<_>) =
            self.items.iter().partition(|item| is_left_out(item));
        for item in imported.iter().chain(&left_out) {
            let outcome = match &item.outcome {
                Outcome::Created => "created",
                Outcome::Replaced => "replaced",
                Outcome::Unchanged => "unchanged",
                Outcome::LeftOut(reason) => &format!("left out: {reason}"),
            };
            line(format!("{} {}: {outcome}", item.kind, item.name))?;
            if item.outcome == Outcome::Unchanged {
                continue;
            }
            for change in &item.changes {
                line(format!("  {change}"))?;
            }
        }
        for key in &self.keys_only_on_cairn {
            line(format!(
                "access key {key}: only on Cairn; if it was revoked, run `cairn admin access-key delete {}`",
                operand(key)
            ))?;
        }
        let [created, replaced, unchanged] =
            [Outcome::Created, Outcome::Replaced, Outcome::Unchanged].map(|outcome| {
                imported
                    .iter()
                    .filter(|item| item.outcome == outcome)
                    .count()
            });
        let left_out = left_out.len();
        writeln!(
            f,
            "\n{created} created, {replaced} replaced, {unchanged} unchanged, {left_out} left out"
        )?;
        if self.is_dry_run {
            writeln!(f, "This was a dry run: nothing was changed.")?;
        }
        Ok(())
    }
}
