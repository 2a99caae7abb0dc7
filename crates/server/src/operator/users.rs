//! `cairn admin user`.

use std::io::{self, Write};

use anyhow::{Context, Result, bail};
use cairn_admin::command::{AdminClient, UserChange};
use cairn_admin::users::{Subject, User, UserEdit, UserSpec, users_table};
use cairn_runtime::{Secret, SystemClock, text};

use super::{block_on, print, quotas, request};
use crate::arguments::{KeyArguments, UserCommand};

/// Maximum length of a secret key file in bytes.
const SECRET_LEN_MAX: u64 = 4096;

/// Runs a subcommand of `cairn admin user`.
pub(super) fn run(target: &AdminClient, json: bool, command: &UserCommand) -> Result<()> {
    let change_of = match command {
        UserCommand::List => {
            let users = fetch(target)?;
            return print(json, &users, || users_table(&users));
        }
        UserCommand::Show { id } => {
            let users = fetch(target)?;
            let Some(user) = users.into_iter().find(|user| user.is_named(id)) else {
                bail!("user {id} does not exist");
            };
            return print(json, &user, || users_table(std::slice::from_ref(&user)));
        }
        UserCommand::Quota { id, limits } => {
            return quotas::run(target, json, Subject::User, id, limits);
        }
        UserCommand::Add {
            id,
            display_name,
            email,
            tenant,
            key,
        } => {
            let spec = UserSpec {
                id: id.clone(),
                tenant: tenant.clone(),
                display_name: display_name.clone(),
                email: email.clone(),
                access_key: key.access_key.clone(),
                secret_key: secret(key)?,
                quota: None,
            };
            UserChange::Add(spec)
        }
        UserCommand::Set {
            id,
            display_name,
            email,
            suspended,
        } => UserChange::Edit(UserEdit {
            id: id.clone(),
            display_name: display_name.clone(),
            email: email.clone(),
            suspended: *suspended,
        }),
        UserCommand::Remove { id } => UserChange::Remove { id: id.clone() },
        UserCommand::KeyAdd { id, key } => UserChange::AddKey {
            id: id.clone(),
            access_key: key.access_key.clone(),
            secret_key: secret(key)?.map(Secret::new),
        },
        UserCommand::KeyRemove { access_key } => UserChange::RemoveKey {
            access_key: access_key.clone(),
        },
    };
    change(target, json, Subject::User, &change_of)
}

fn fetch(target: &AdminClient) -> Result<Vec<User>> {
    let now = SystemClock::shared().now();
    Ok(block_on(target.fetch_users(now))??)
}

/// Changes a user or an account, and prints the result.
pub(super) fn change(
    target: &AdminClient,
    json: bool,
    subject: Subject,
    change: &UserChange,
) -> Result<()> {
    let done = request(async |now| target.change_user(subject, change, now).await)?;
    print(json, &done, || done.done.clone())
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
        // A failure to write to stderr cannot be reported.
        let _ = writeln!(
            io::stderr(),
            "cairn: warning: the spaces or quotes around the secret are part of the secret"
        );
    }
    Ok(Some(secret.to_owned()))
}
