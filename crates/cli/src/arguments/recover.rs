//! Arguments of `cairn recover`.

use std::path::PathBuf;

use clap::{Arg, Args};

use super::ServerArguments;

/// Options of `cairn serve` that the help shows. The others are accepted, so that a server's command line fits.
const SHOWN: [(&str, &str); 6] = [
    (
        "directories",
        "Data directories of a server that you start yourself [default: those of the service]",
    ),
    ("config", "Configuration file of that server"),
    (
        "meta_directory",
        "Directory of its metadata, if it has this option",
    ),
    ("profile", "Its erasure profile, if it has this option"),
    ("console_address", "Address of its console, while it runs"),
    (
        "master_key_file",
        "Your copy of the master key, which is put in place for the service. For another server, its key file",
    ),
];

/// Arguments of `cairn recover`.
#[derive(Debug, Args)]
#[command(mut_args = describe_server_option)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct RecoverArguments {
    /// Arguments that `cairn serve` has too.
    #[command(flatten)]
    pub server: ServerArguments,
    /// Directory of a running cluster, for the last question only. `cairn-cluster recover` does the rest.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["directories", "config", "console_address"])]
    pub cluster: Option<PathBuf>,
    /// Show what has happened and what would be done, and change nothing.
    #[arg(long, help_heading = ANSWERS)]
    pub dry_run: bool,
    /// Agree to what is proposed. This does not decide whether the store is the real one.
    #[arg(long, help_heading = ANSWERS)]
    pub yes: bool,
    /// Declare the store to be the real one. Never give this to a copy that shares places with an original in use.
    #[arg(long, help_heading = ANSWERS)]
    pub real: bool,
    /// Print the result as JSON, and wait for no answer.
    #[arg(long, help_heading = ANSWERS)]
    pub json: bool,
    /// Go on with the store in this directory, rather than with another history or a backup.
    #[arg(long, value_name = "DIR", conflicts_with = "point", help_heading = ANSWERS)]
    pub keep: Option<PathBuf>,
    /// Use this empty directory in place of a lost disk, although no disk of its own is mounted there.
    #[arg(long, value_name = "DIR", help_heading = ANSWERS)]
    pub new_disk: Vec<PathBuf>,
    /// Go on with a new master key, and give up all that the lost one has encrypted.
    #[arg(long, help_heading = ANSWERS)]
    pub key_is_lost: bool,
    /// Place of the backup: a path or `s3://bucket/prefix` [default: the store's backup.destination].
    #[arg(long, value_name = "PLACE", help_heading = BACKUP)]
    pub from: Option<String>,
    /// Restore this backup, even in place of a store that works: a number or a time from --list, or `latest`.
    #[arg(long, value_name = "POINT", help_heading = BACKUP)]
    pub point: Option<String>,
    /// Only list the backups, one on each line, oldest first.
    #[arg(long, conflicts_with_all = ["json", "cluster"], help_heading = BACKUP)]
    pub list: bool,
    /// URL of the S3 server, for a backup in a bucket.
    #[arg(long, value_name = "URL", help_heading = BACKUP)]
    pub endpoint: Option<String>,
    /// Region of that bucket.
    #[arg(long, value_name = "NAME", help_heading = BACKUP)]
    pub region: Option<String>,
    /// Access key for that bucket.
    #[arg(long, value_name = "KEY", help_heading = BACKUP)]
    pub access_key: Option<String>,
    /// File with the secret key for that bucket.
    #[arg(long, value_name = "FILE", help_heading = BACKUP)]
    pub secret_key_file: Option<PathBuf>,
    /// PEM file with the CA of that server, if it is a private one. The restored store goes on using it.
    #[arg(long, value_name = "FILE", help_heading = BACKUP)]
    pub ca_file: Option<PathBuf>,
}

const ANSWERS: &str = "Answers and output";

const BACKUP: &str = "Backup";

/// Gives an option of `cairn serve` its help for this command, or hides it.
fn describe_server_option(argument: Arg) -> Arg {
    let id = argument.get_id().as_str();
    let is_own = argument.get_help_heading().is_some() || id == "cluster";
    match SHOWN.iter().find(|(shown, _)| *shown == id) {
        Some((_, help)) => argument.help(*help).long_help(None),
        None => argument.hide(!is_own),
    }
}
