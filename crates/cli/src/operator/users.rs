//! `cairn admin user`.

use std::io::{self, IsTerminal};

use anyhow::{Context, Result, bail};
use cairn_access_admin::users::{
    Key, NewKey, Subject, Terms, User, UserChangeResult, UserEdit, UserSpec,
};
use cairn_admin::listener::users::{
    ADD_KEY, ADD_USER, EDIT_USER, KeyReference, REMOVE_KEY, REMOVE_USER, USERS, UserReference,
};
use cairn_runtime::text;
use serde::Serialize;

use super::{Cli, key_terms, quotas, report_line, request};
use crate::arguments::{KeyArguments, UserCommand};
use crate::text::Table;

/// Maximum length of a secret key file in bytes.
const SECRET_LEN_MAX: u64 = 4096;

/// Runs a subcommand of `cairn admin user`.
pub(super) fn run(cli: &Cli, command: &UserCommand) -> Result<()> {
    match command {
        UserCommand::List => {
            let users: Vec<User> = request(cli.api.query(USERS))?;
            cli.print(&users, || users_table(&users))
        }
        UserCommand::Show { id } => {
            let user = find(cli, id)?;
            cli.print(&user, || users_table(std::slice::from_ref(&user)))
        }
        UserCommand::Quota { id, limits } => quotas::run(cli, Subject::User, id, limits),
        UserCommand::Add {
            id,
            display_name,
            email,
            tenant,
            inherit,
            key,
        } => {
            if id.is_none() && display_name.is_none() && !cli.json {
                question_missing_name()?;
            }
            let spec = UserSpec {
                id: id.clone(),
                tenant: tenant.clone(),
                display_name: display_name.clone(),
                email: email.clone(),
                access_key: key.access_key.clone(),
                secret_key: secret(key)?,
                quota: None,
                inherits: *inherit,
            };
            change(cli, ADD_USER, &spec)
        }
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
        UserCommand::Remove { id } => {
            let body = UserReference { id: id.clone() };
            change(cli, REMOVE_USER, &body)
        }
        UserCommand::KeyAdd { id, key, terms } => add_key(cli, ADD_KEY, id, key, terms.read()?),
        UserCommand::KeyList { id } => {
            let keys = find(cli, id)?.keys;
            cli.print(&keys, || key_terms::keys_table(&keys))
        }
        UserCommand::KeyRemove { access_key } => remove_key(cli, access_key),
    }
}

/// Refuses a nameless user at a terminal, where a person has forgotten the name. Elsewhere it only warns, because
/// scripts may rely on a random id.
fn question_missing_name() -> Result<()> {
    let advice = "name the user, as in `cairn admin user add alice`; to give a person a bucket, see `cairn admin grant --help`";
    if io::stdout().is_terminal() {
        bail!(advice);
    }
    report_line(&format!(
        "cairn: warning: this user gets a random name; if that was not meant, remove it with `cairn admin user remove`, and {advice}"
    ));
    Ok(())
}

fn find(cli: &Cli, id: &str) -> Result<User> {
    let users: Vec<User> = request(cli.api.query(USERS))?;
    let user = users.into_iter().find(|user| user.is_named(id));
    user.with_context(|| format!("user {id} does not exist"))
}

/// Changes a user or an account, and prints the result.
pub(super) fn change(cli: &Cli, path: &'static str, body: &impl Serialize) -> Result<()> {
    let done: UserChangeResult = request(cli.api.post(path, body))?;
    cli.print(&done, || done.done.clone())
}

/// Gives a user or an account another access key.
pub(super) fn add_key(
    cli: &Cli,
    path: &'static str,
    id: &str,
    key: &KeyArguments,
    terms: Terms,
) -> Result<()> {
    let body = NewKey {
        id: id.to_owned(),
        access_key: key.access_key.clone(),
        secret_key: secret(key)?,
        terms,
    };
    change(cli, path, &body)?;
    if let Some(policy) = &body.terms.policy {
        super::report_mistakes(policy, cairn_policy::policy::Attachment::Identity);
    }
    Ok(())
}

pub(super) fn remove_key(cli: &Cli, access_key: &str) -> Result<()> {
    let access_key = access_key.to_owned();
    change(cli, REMOVE_KEY, &KeyReference { access_key })
}

/// Reads a secret key from a file. Secrets are not accepted as command-line arguments, because other users of
/// the machine could see them in the process list.
pub(super) fn secret(key: &KeyArguments) -> Result<Option<String>> {
    let Some(path) = &key.secret_key_file else {
        return Ok(None);
    };
    let read = if path.as_os_str() == "-" {
        text::read(io::stdin(), SECRET_LEN_MAX)
    } else {
        text::read_file(path, SECRET_LEN_MAX)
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
