//! `cairn admin account`.

use anyhow::Result;
use cairn_access_admin::users::{Subject, UserEdit, UserSpec};
use cairn_admin::accounts::{Account, LIST_PATH};
use cairn_admin::listener::users::{ADD_ACCOUNT, EDIT_ACCOUNT, REMOVE_ACCOUNT, UserReference};
use clap::Subcommand;

use super::access_keys::KeyArguments;
use super::quotas::{self, QuotaArguments};
use super::users::{change, key_ids, state};
use super::{Cli, request};
use crate::arguments::parse_boolean;
use crate::text::Table;

#[derive(Debug, Subcommand)]
pub(crate) enum AccountCommand {
    /// Create an account with an access key for its root user.
    ///
    /// The secret key is shown only once.
    Create {
        /// Name of the account, unique in the cluster.
        name: String,
        /// Number of the account in ARNs: 12 digits, or RGW and 17 digits [default: random].
        #[arg(long, value_name = "NUMBER")]
        id: Option<String>,
        /// E-mail address, unique among all accounts and users.
        #[arg(long, value_name = "ADDRESS")]
        email: Option<String>,
        /// Accept the id of a deleted account, with the objects, grants and KMS keys that still name it.
        #[arg(long)]
        inherit: bool,
        #[command(flatten)]
        key: KeyArguments,
    },
    /// Show the accounts (the default).
    ///
    /// Leaves out the account 000000000000, which belongs to the root user.
    List,
    /// Change an account. Only the given options change.
    Set {
        /// Name or number of the account.
        account: String,
        /// New name.
        #[arg(long)]
        name: Option<String>,
        /// E-mail address; an empty one removes the address.
        #[arg(long, value_name = "ADDRESS")]
        email: Option<String>,
        /// Whether the requests of the account's root, users and sessions are rejected.
        #[arg(long, value_name = "true|false", value_parser = parse_boolean)]
        suspended: Option<bool>,
    },
    /// Delete an account with all its users, groups, roles and policies.
    ///
    /// The account must not own any bucket.
    Delete {
        /// Name or number of the account.
        account: String,
    },
    /// Show or change the quota of an account.
    ///
    /// The quota covers all buckets of the account. Only the given limits change.
    Quota {
        /// Name or number of the account; 000000000000 for the default account.
        account: String,
        #[command(flatten)]
        limits: QuotaArguments,
    },
}

/// Runs a subcommand of `cairn admin account`.
pub(super) fn run(cli: &Cli, command: Option<&AccountCommand>) -> Result<()> {
    match command.unwrap_or(&AccountCommand::List) {
        AccountCommand::List => {
            let accounts: Vec<Account> = request(cli.api.get(LIST_PATH))?;
            cli.print(&accounts, || accounts_table(&accounts))
        }
        AccountCommand::Quota { account, limits } => {
            quotas::run(cli, Subject::Account, account, limits)
        }
        AccountCommand::Create {
            name,
            id,
            email,
            inherit,
            key,
        } => {
            let body = UserSpec {
                id: id.clone(),
                display_name: Some(name.clone()),
                email: email.clone(),
                access_key: key.access_key.clone(),
                secret_key: key.secret()?,
                inherits: *inherit,
                ..UserSpec::default()
            };
            change(cli, ADD_ACCOUNT, &body)
        }
        AccountCommand::Set {
            account,
            name,
            email,
            suspended,
        } => {
            let body = UserEdit {
                id: account.clone(),
                display_name: name.clone(),
                email: email.clone(),
                suspended: *suspended,
            };
            change(cli, EDIT_ACCOUNT, &body)
        }
        AccountCommand::Delete { account } => {
            let body = UserReference {
                id: account.clone(),
            };
            change(cli, REMOVE_ACCOUNT, &body)
        }
    }
}

/// Returns the table for `cairn admin account list`.
pub(crate) fn accounts_table(accounts: &[Account]) -> String {
    Table::of(accounts)
        .column("ACCOUNT", |account| &account.id)
        .column("NAME", |account| &account.name)
        .column("E-MAIL", |account| &account.email)
        .column("STATE", |account| state(account.suspended))
        .column("ROOT-KEYS", |account| key_ids(&account.keys))
        .finish()
}
