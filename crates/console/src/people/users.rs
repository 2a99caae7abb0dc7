//! Users as operators manage them through the admin API, which also reaches other accounts.

use cairn_access_admin::users::{User, UserChangeResult};
use cairn_admin::listener::users::{EDIT_USER, REMOVE_USER, USERS};
use cairn_identity::{DEFAULT_ACCOUNT, Directory};
use serde_json::{Value, json};

use super::kind::{Entity, Kind};
use crate::{Command, Context, PageError, Response, edit, format, text};

/// Whether the person manages this kind through the admin API.
pub(super) fn is_administered(context: &Context, kind: Kind) -> bool {
    kind == Kind::User && context.is_operator()
}

pub(super) async fn all(context: &Context) -> Result<Vec<User>, PageError> {
    context.admin_get(USERS).await
}

pub(super) async fn find(context: &Context, name: &str) -> Result<User, PageError> {
    let found = all(context)
        .await?
        .into_iter()
        .find(|user| user.is_named(name));
    found.ok_or_else(|| PageError::not_found(text::people::no_such_user(format::name(name))))
}

pub(super) fn entity(user: &User) -> Entity<'_> {
    Kind::User.named(match user.account.as_deref() {
        Some(DEFAULT_ACCOUNT) => &user.display_name,
        _ => &user.id,
    })
}

/// Whether the user is in another account, which the operator's calls of IAM cannot reach.
pub(super) fn is_foreign(user: &User) -> bool {
    user.account
        .as_deref()
        .is_some_and(|account| account != DEFAULT_ACCOUNT)
}

/// Whether `arn` is that of a suspended user, which no reply of IAM shows.
pub(super) fn is_suspended(directory: &Directory, arn: &str) -> bool {
    let stored = directory.by_arn::<cairn_identity::User>(arn);
    stored.is_some_and(|user| user.is_suspended)
}

/// Returns the ARN of a user of the person's account, with its path; empty if there is no such user.
pub(super) async fn stored_arn(context: &Context, name: &str) -> Result<String, PageError> {
    let directory = context.services().identities.current().await?;
    let account = context.identity()?.account().as_str();
    let stored = directory.find::<cairn_identity::User>(account, name);
    Ok(stored.map_or_default(|user| directory.arn(user)))
}

pub(super) fn kind_text(user: &User) -> String {
    match user.account.as_deref() {
        None => text::people::standalone_user().to_owned(),
        Some(DEFAULT_ACCOUNT) => text::people::iam_user().to_owned(),
        Some(account) => text::people::foreign_user(account),
    }
}

/// Returns the field `base` of the form that edits a user.
pub(super) fn base(context: &Context, user: &User) -> String {
    edit::base_of(
        context,
        "edit-user",
        &details(&user.display_name, &user.email),
    )
}

fn details(display_name: &str, email: &str) -> Value {
    json!({text::people::display_name(): display_name, text::people::email(): email})
}

pub(super) async fn edit(context: &Context) -> Result<Response, PageError> {
    let name = context.query("name");
    let user = find(context, name).await?;
    let present = details(&user.display_name, &user.email);
    let [display_name, email] = ["display_name", "email"].map(|field| context.field(field).trim());
    let wanted = edit::apply(context, &details(display_name, email), &present)?;
    let changed = |label: &str| {
        let value = wanted.get(label);
        value.filter(|_| value != present.get(label))?.as_str()
    };
    let display_name = changed(text::people::display_name());
    let email = changed(text::people::email());
    let mut command = None;
    for (option, value) in [("--display-name", display_name), ("--email", email)] {
        if let Some(value) = value {
            let start = command.unwrap_or_else(|| Command::admin("user set"));
            command = Some(start.option(option, value));
        }
    }
    if command.is_some() {
        let body = json!({"id": name, "display_name": display_name, "email": email});
        change(context, EDIT_USER, body).await?;
    }
    Ok(context.done(
        &Kind::User.named(name).page(),
        text::people::saved(name),
        command.map(|command| with_name(command, name)),
    ))
}

/// Deletes a user with its keys, policies and memberships.
pub(super) async fn delete(context: &Context, name: &str) -> Result<Command, PageError> {
    change(context, REMOVE_USER, json!({"id": name})).await?;
    Ok(with_name(Command::admin("user delete"), name))
}

pub(super) async fn change(
    context: &Context,
    path: &str,
    body: Value,
) -> Result<UserChangeResult, PageError> {
    context.admin(path, &body).await
}

/// Appends the first argument after all options. A name may look like an option.
pub(crate) fn with_name(command: Command, name: &str) -> Command {
    command.flag(&cairn_admin_api::printable::operand(name))
}
