//! `cairn admin user`.

use anyhow::{Context, Result};
use cairn_access_admin::users::{
    Key, NewKey, Subject, Terms, User, UserChangeResult, UserEdit, UserSpec,
};
use cairn_admin::listener::users::{
    ADD_USER, CREATE_USER, EDIT_USER, REMOVE_USER, USERS, UserReference,
};
use cairn_admin_api::printable::operand;
use clap::{Args, Subcommand};
use serde::Serialize;

use super::access_keys::KeyArguments;
use super::quotas::{self, QuotaArguments};
use super::{Cli, request};
use crate::arguments::parse_boolean;
use crate::text::Table;

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Show all users of all accounts (the default).
    List,
    /// Show one user.
    Show {
        /// Name or ARN of the user.
        #[arg(value_name = "USER")]
        id: String,
    },
    /// Create a user with an access key. The secret key is shown only once.
    ///
    /// An ordinary user has no rights until `cairn admin grant` or a policy gives some. `grant` also creates a missing
    /// user. With --standalone, the user can create buckets at once, and store in them until
    /// `cairn admin user quota` sets a limit.
    Create(CreateArguments),
    /// Change a user. Only the given options change.
    Set {
        /// Name or ARN of the user.
        #[arg(value_name = "USER")]
        id: String,
        /// Whether the user is suspended: requests signed with its keys are rejected.
        #[arg(long, value_name = "true|false", value_parser = parse_boolean)]
        suspended: Option<bool>,
        /// New display name of a standalone user.
        #[arg(long, value_name = "NAME")]
        display_name: Option<String>,
        /// E-mail address of a standalone user; an empty one removes the address.
        #[arg(long, value_name = "ADDRESS")]
        email: Option<String>,
    },
    /// Delete a user with its access keys, grants and policies.
    ///
    /// The user must not own any bucket.
    Delete {
        /// Name or ARN of the user.
        #[arg(value_name = "USER")]
        id: String,
    },
    /// Show or change the quota of a standalone user.
    ///
    /// The quota covers all buckets that the user owns. Only the given limits change.
    Quota {
        /// Name of the user.
        #[arg(value_name = "USER")]
        id: String,
        #[command(flatten)]
        limits: QuotaArguments,
    },
}

/// Arguments of `cairn admin user create`.
#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    /// Name of the user.
    #[arg(value_name = "USER")]
    id: String,
    #[command(flatten)]
    key: KeyArguments,
    /// Create a standalone user, who may create buckets and owns them. The name is its canonical id.
    #[arg(long)]
    standalone: bool,
    /// Display name of a standalone user [default: the id].
    #[arg(long, value_name = "NAME", requires = "standalone")]
    display_name: Option<String>,
    /// E-mail address of a standalone user, unique among all users.
    #[arg(long, value_name = "ADDRESS", requires = "standalone")]
    email: Option<String>,
    /// Tenant of a standalone user: the account field of the user's ARN.
    #[arg(long, value_name = "TENANT", requires = "standalone")]
    tenant: Option<String>,
    /// Accept the id of a deleted standalone user, with the objects, grants and KMS keys that still name it.
    #[arg(long, requires = "standalone")]
    inherit: bool,
}

/// Runs a subcommand of `cairn admin user`.
pub(super) fn run(cli: &Cli, command: Option<&UserCommand>) -> Result<()> {
    match command.unwrap_or(&UserCommand::List) {
        UserCommand::List => {
            let users: Vec<User> = request(cli.api.get(USERS))?;
            cli.print(&users, || users_table(&users))
        }
        UserCommand::Show { id } => {
            let user = find(cli, id)?;
            cli.print(&user, || users_table(std::slice::from_ref(&user)))
        }
        UserCommand::Quota { id, limits } => quotas::run(cli, Subject::User, id, limits),
        UserCommand::Create(user) if user.standalone => create_standalone(cli, user),
        UserCommand::Create(user) => create(cli, &user.id, &user.key),
        UserCommand::Set {
            id,
            display_name,
            email,
            suspended,
        } => {
            let body = UserEdit {
                id: id.clone(),
                display_name: display_name.clone(),
                email: email.clone(),
                suspended: *suspended,
            };
            change(cli, EDIT_USER, &body)
        }
        UserCommand::Delete { id } => {
            let body = UserReference { id: id.clone() };
            change(cli, REMOVE_USER, &body)
        }
    }
}

fn create(cli: &Cli, name: &str, key: &KeyArguments) -> Result<()> {
    let body = NewKey {
        id: name.to_owned(),
        access_key: key.access_key.clone(),
        secret_key: key.secret()?,
        terms: Terms::default(),
    };
    let created: UserChangeResult = request(cli.api.post(CREATE_USER, &body))?;
    cli.print(&created, || {
        format!(
            "{}\nThe user may do nothing yet. To give access: cairn admin grant {} BUCKET",
            created.done,
            operand(name)
        )
    })
}

fn create_standalone(cli: &Cli, user: &CreateArguments) -> Result<()> {
    let spec = UserSpec {
        id: Some(user.id.clone()),
        tenant: user.tenant.clone(),
        display_name: user.display_name.clone(),
        email: user.email.clone(),
        access_key: user.key.access_key.clone(),
        secret_key: user.key.secret()?,
        quota: None,
        inherits: user.inherit,
    };
    let created: UserChangeResult = request(cli.api.post(ADD_USER, &spec))?;
    cli.print(&created, || {
        format!(
            "{}\nThis standalone user may create buckets, and store without a limit. To set one: cairn admin user quota --bytes SIZE {}",
            created.done,
            operand(&created.id)
        )
    })
}

pub(super) fn find(cli: &Cli, id: &str) -> Result<User> {
    let users: Vec<User> = request(cli.api.get(USERS))?;
    let user = users.into_iter().find(|user| user.is_named(id));
    user.with_context(|| format!("user {id} does not exist"))
}

/// Changes a user or an account, and prints the result.
pub(super) fn change(cli: &Cli, path: &'static str, body: &impl Serialize) -> Result<()> {
    let done: UserChangeResult = request(cli.api.post(path, body))?;
    cli.print(&done, || done.done.clone())
}

/// Returns the table for `cairn admin user list`.
pub(crate) fn users_table(users: &[User]) -> String {
    Table::of(users)
        .column("USER", |user| &user.id)
        .column("NAME", |user| &user.display_name)
        .column("E-MAIL", |user| &user.email)
        .column("TENANT", |user| &user.tenant)
        .column("STATE", |user| state(user.suspended))
        .column("KEYS", |user| key_ids(&user.keys))
        .finish()
}

/// Returns the text of the column `STATE`.
pub(crate) const fn state(is_suspended: bool) -> &'static str {
    if is_suspended { "suspended" } else { "active" }
}

/// Returns the text of the column `KEYS`.
pub(crate) fn key_ids(keys: &[Key]) -> String {
    let ids: Vec<&str> = keys.iter().map(|key| key.access_key.as_str()).collect();
    ids.join(",")
}
