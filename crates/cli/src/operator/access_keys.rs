//! `cairn admin access-key`.

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use anyhow::{Context, Result};
use cairn_access_admin::users::{Key, NewKey, User};
use cairn_admin::accounts::{self, Account};
use cairn_admin::listener::users::{ADD_ACCOUNT_KEY, ADD_KEY, KeyReference, REMOVE_KEY, USERS};
use cairn_policy::policy::Attachment;
use cairn_runtime::{SystemClock, text};
use cairn_s3::date::format_iso8601_seconds;
use cairn_types::time::Timestamp;
use clap::{Args, Subcommand};
use serde::Serialize;

use super::key_terms::TermsArguments;
use super::{Cli, report_line, report_mistakes, request, secret_input, users};
use crate::text::Table;

/// Maximum length of a secret key file in bytes.
const SECRET_LEN_MAX: u64 = 4096;

#[derive(Debug, Subcommand)]
pub(crate) enum AccessKeyCommand {
    /// Show access keys, with their names, expiries and policies (the default).
    List {
        /// Name or ARN of a user [default: all users and accounts].
        user: Option<String>,
    },
    /// Create another access key for a user. The secret key is shown only once.
    Create {
        /// Name or ARN of the user; with --account, name or number of the account.
        user: String,
        /// Create the key for the root user of an account.
        #[arg(long, conflicts_with_all = ["name", "expires", "policy_file"])]
        account: bool,
        #[command(flatten)]
        key: KeyArguments,
        #[command(flatten)]
        terms: TermsArguments,
    },
    /// Delete an access key. All gateways reject it when the command ends.
    Delete {
        /// Access key to delete.
        access_key: String,
    },
}

/// Options of a new access key.
#[derive(Debug, Args)]
pub(crate) struct KeyArguments {
    /// Access key [default: random].
    #[arg(long, value_name = "KEY")]
    pub(super) access_key: Option<String>,
    /// File with the secret key, `-` for standard input [default: a random secret key].
    #[arg(long, value_name = "FILE")]
    secret_key_file: Option<PathBuf>,
}

/// Row of the list of keys, in the format of `--json`.
#[derive(Serialize)]
struct HeldKey {
    /// Id of the user, or number of the account; `None` in the list of one user.
    #[serde(skip_serializing_if = "Option::is_none")]
    holder: Option<String>,
    #[serde(flatten)]
    key: Key,
}

/// Runs a subcommand of `cairn admin access-key`.
pub(super) fn run(cli: &Cli, command: Option<&AccessKeyCommand>) -> Result<()> {
    match command.unwrap_or(&AccessKeyCommand::List { user: None }) {
        AccessKeyCommand::List { user } => {
            let keys = match user {
                Some(user) => rows(None, users::find(cli, user)?.keys),
                None => all_keys(cli)?,
            };
            cli.print(&keys, || keys_table(&keys, user.is_none()))
        }
        AccessKeyCommand::Create {
            user,
            account,
            key,
            terms,
        } => {
            let body = NewKey {
                id: user.clone(),
                terms: terms.read()?,
                access_key: key.access_key.clone(),
                secret_key: key.secret()?,
            };
            users::change(cli, if *account { ADD_ACCOUNT_KEY } else { ADD_KEY }, &body)?;
            if let Some(policy) = &body.terms.policy {
                report_mistakes(policy, Attachment::Identity);
            }
            Ok(())
        }
        AccessKeyCommand::Delete { access_key } => {
            let access_key = access_key.clone();
            users::change(cli, REMOVE_KEY, &KeyReference { access_key })
        }
    }
}

impl KeyArguments {
    /// Reads a secret key from a file. Secrets are not accepted as command-line arguments, because other users of
    /// the machine could see them in the process list.
    pub(super) fn secret(&self) -> Result<Option<String>> {
        let Some(path) = &self.secret_key_file else {
            return Ok(None);
        };
        let read = if path.as_os_str() != "-" {
            text::read_file(path, SECRET_LEN_MAX)
        } else if io::stdin().is_terminal() {
            secret_input::read_line("the secret key")
        } else {
            text::read(io::stdin(), SECRET_LEN_MAX)
        };
        let content =
            read.with_context(|| format!("cannot read the secret from {}", path.display()))?;
        let secret = content.trim_end_matches('\n');
        if text::unquote(secret) != secret {
            report_line(
                "cairn: warning: the spaces or quotes around the secret are part of the secret",
            );
        }
        Ok(Some(secret.to_owned()))
    }
}

fn all_keys(cli: &Cli) -> Result<Vec<HeldKey>> {
    let users: Vec<User> = request(cli.api.get(USERS))?;
    let accounts: Vec<Account> = request(cli.api.get(accounts::LIST_PATH))?;
    let of_users = users.into_iter().map(|user| (user.id, user.keys));
    let of_accounts = accounts
        .into_iter()
        .map(|account| (account.id, account.keys));
    let all = of_users.chain(of_accounts);
    Ok(all.flat_map(|(id, keys)| rows(Some(&id), keys)).collect())
}

fn rows(holder: Option<&str>, keys: Vec<Key>) -> Vec<HeldKey> {
    let row = |key| HeldKey {
        holder: holder.map(str::to_owned),
        key,
    };
    keys.into_iter().map(row).collect()
}

fn keys_table(keys: &[HeldKey], has_holders: bool) -> String {
    let now_ms = SystemClock::shared().now().as_millis();
    let time = |end| format_iso8601_seconds(Timestamp::from_millis(end));
    Table::of(keys)
        .column("ACCESS KEY", |row| &row.key.access_key)
        .column_if(has_holders, "HOLDER", |row| {
            row.holder.as_deref().unwrap_or_default()
        })
        .column("NAME", |row| &row.key.terms.name)
        .column("STATE", |row| match row.key.terms.expires_ms {
            Some(end) if end <= now_ms => "expired",
            _ if row.key.active => "active",
            _ => "inactive",
        })
        .column("EXPIRES", |row| {
            row.key.terms.expires_ms.map_or("never".to_owned(), time)
        })
        .column("POLICY", |row| {
            row.key.terms.policy.as_deref().unwrap_or("none")
        })
        .finish()
}
