//! `cairn admin ca`: a certificate authority in a directory, for TLS between roles. Needs no server.

pub(crate) mod authority;
pub(crate) mod files;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use cairn_rpc::identity::Role;
use cairn_rpc::tls::Holder;
use cairn_runtime::{SystemClock, random};
use clap::{Args, Subcommand, ValueEnum, value_parser};
use serde::Serialize;

use authority::Authority;

/// Default lifetime of a CA.
pub(crate) const AUTHORITY_DAYS: u64 = 3_650;

/// Arguments of `cairn admin ca`.
#[derive(Debug, Args)]
#[group(id = "ca")]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: CaCommand,
}

#[derive(Debug, Subcommand)]
enum CaCommand {
    /// Create a certificate authority (CA) for a cluster.
    ///
    /// An existing one is kept.
    Init {
        /// Directory for ca.crt and the secret ca.key
        #[arg(long, value_name = "DIR")]
        directory: PathBuf,
        /// Name of the cluster in its certificates: a-z, 0-9, - and . [default: random]
        #[arg(long, value_name = "CLUSTER")]
        name: Option<String>,
        /// Lifetime of the CA
        #[arg(long, value_name = "N", default_value_t = AUTHORITY_DAYS, value_parser = value_parser!(u64).range(1..=36_500))]
        days: u64,
    },
    /// Issue or renew the certificate of a process
    Issue {
        /// Directory with ca.crt and ca.key
        #[arg(long, value_name = "DIR")]
        directory: PathBuf,
        /// Role of the process
        #[arg(long)]
        role: RoleName,
        /// The process's node.name, or a prefix followed by * for processes that share the certificate
        #[arg(long, value_name = "NAME")]
        node: String,
        /// Directory for ca.crt, tls.crt and tls.key [default: DIR/ROLE/NAME]
        #[arg(long, value_name = "OUT")]
        out: Option<PathBuf>,
        /// Lifetime of the certificate; it ends with that of the CA at the latest
        #[arg(long, value_name = "N", default_value_t = 365, value_parser = value_parser!(u64).range(1..=36_500))]
        days: u64,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum RoleName {
    Meta,
    Storage,
    Gateway,
}

/// Result of `cairn admin ca init`.
#[derive(Serialize)]
struct InitReport<'a> {
    cluster: &'a str,
    directory: &'a Path,
    created: bool,
    expires: String,
}

/// Result of `cairn admin ca issue`.
#[derive(Serialize)]
struct IssueReport {
    holder: String,
    ca_file: PathBuf,
    certificate_file: PathBuf,
    key_file: PathBuf,
    expires: String,
}

/// Runs `cairn admin ca`, and prints its result. Blocks.
pub(crate) fn run(arguments: &Arguments, is_json: bool) -> Result<()> {
    let now = now();
    match &arguments.command {
        CaCommand::Init {
            directory,
            name,
            days,
        } => {
            let created = !Authority::exists(directory)?;
            if created {
                let random = || format!("cairn-{:08x}", random::u32());
                let name = name.clone().unwrap_or_else(random);
                Authority::create(directory, &name, period(*days))?;
            }
            let authority = Authority::open(directory, now)?;
            let cluster = &authority.cluster;
            ensure!(
                name.as_ref().is_none_or(|name| name == cluster),
                "{} already holds the CA of cluster {cluster}: use another directory for another cluster",
                directory.display()
            );
            let report = InitReport {
                cluster,
                directory,
                created,
                expires: date(authority.expiry)?,
            };
            print(is_json, &report)
        }
        CaCommand::Issue {
            directory,
            role,
            node,
            out,
            days,
        } => {
            let authority = Authority::open(directory, now)?;
            let role = Role::from(*role);
            let holder = Holder::new(&authority.cluster, role, node)?;
            ensure!(
                out.is_some() || !matches!(node.as_str(), "." | ".."),
                "{node} cannot be the name of a directory: use --out"
            );
            let default = || directory.join(role.name()).join(node);
            let out = out.clone().unwrap_or_else(default);
            let expiry = authority.issue(&holder, period(*days), &out)?;
            let report = IssueReport {
                holder: holder.to_string(),
                ca_file: out.join(files::CA_CERTIFICATE),
                certificate_file: out.join(files::CERTIFICATE),
                key_file: out.join(files::KEY),
                expires: date(expiry)?,
            };
            print(is_json, &report)
        }
    }
}

/// Returns the whole seconds since 1970.
pub(crate) fn now() -> Duration {
    Duration::from_secs(SystemClock::shared().now().as_secs())
}

/// Returns a lifetime that begins now.
pub(crate) fn period(days: u64) -> Range<Duration> {
    let now = now();
    now..now + Duration::from_hours(24 * days)
}

impl From<RoleName> for Role {
    fn from(name: RoleName) -> Self {
        match name {
            RoleName::Meta => Self::Meta,
            RoleName::Storage => Self::Storage,
            RoleName::Gateway => Self::Gateway,
        }
    }
}

impl std::fmt::Display for InitReport<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let action = if self.created { "Created" } else { "Kept" };
        let cluster = self.cluster;
        let directory = self.directory.display();
        let expires = &self.expires;
        write!(
            f,
            "{action} the CA of cluster {cluster} in {directory}, valid until {expires}. Keep ca.key secret.\n\
             Next, for each process: cairn admin ca issue --directory {directory} --role ROLE --node NAME"
        )
    }
}

impl std::fmt::Display for IssueReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "Issued a certificate for {}, valid until {}.\n  tls.ca_file           {}\n  \
             tls.certificate_file  {}\n  tls.key_file          {}",
            self.holder,
            self.expires,
            self.ca_file.display(),
            self.certificate_file.display(),
            self.key_file.display()
        )
    }
}

/// Formats a time since 1970 as in RFC 3339.
fn date(since_1970: Duration) -> Result<String> {
    Ok(jiff::Timestamp::from_second(since_1970.as_secs().try_into()?)?.to_string())
}

fn print(is_json: bool, report: &(impl Serialize + std::fmt::Display)) -> Result<()> {
    crate::operator::print(is_json, report, || report.to_string())
}
