//! Users as operators manage them through the admin API, which also reaches other accounts.

use cairn_admin::listener::users::{ADD_USER, EDIT_USER, REMOVE_USER, USERS};
use cairn_admin::users::{User, UserChangeResult};
use cairn_identity::DEFAULT_ACCOUNT;
use serde_json::{Value, json};

use super::keys::Secret;
use super::kind::{Entity, Kind};
use crate::{Command, Context, PageError, Response, format, text};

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

pub(super) fn kind_text(user: &User) -> String {
    match user.account.as_deref() {
        None => text::people::standalone_user().to_owned(),
        Some(DEFAULT_ACCOUNT) => text::people::iam_user().to_owned(),
        Some(account) => text::people::foreign_user(account),
    }
}

/// Creates a standalone user, and shows its first access key.
pub(super) async fn create(context: &Context, name: &str) -> Result<Response, PageError> {
    let result = change(context, ADD_USER, json!({"id": name})).await?;
    let command = with_name(Command::admin("user add"), name);
    Secret::of_result(name, result, command).show(context).await
}

pub(super) async fn edit(context: &Context) -> Result<Response, PageError> {
    let name = context.query("name");
    let (display_name, email) = (
        context.field("display_name").trim(),
        context.field("email").trim(),
    );
    let body = json!({"id": name, "display_name": display_name, "email": email});
    change(context, EDIT_USER, body).await?;
    let command = Command::admin("user set")
        .option("--display-name", display_name)
        .option("--email", email);
    Ok(context.done(
        &Kind::User.named(name).page(),
        text::people::saved(name),
        with_name(command, name),
    ))
}

pub(super) async fn suspend(context: &Context) -> Result<Response, PageError> {
    let user = Kind::User.named(context.query("name"));
    let is_suspended = !context.is_checked("resume");
    let body = json!({"id": user.name, "suspended": is_suspended});
    change(context, EDIT_USER, body).await?;
    let notice = if is_suspended {
        text::people::did_suspend(user.label())
    } else {
        text::people::did_resume(user.label())
    };
    let command = Command::admin("user set").option("--suspended", is_suspended);
    Ok(context.done(&user.page(), notice, with_name(command, user.name)))
}

/// Deletes a user with its keys, policies and memberships.
pub(super) async fn delete(context: &Context, name: &str) -> Result<Command, PageError> {
    change(context, REMOVE_USER, json!({"id": name})).await?;
    Ok(with_name(Command::admin("user remove"), name))
}

pub(super) async fn change(
    context: &Context,
    path: &str,
    body: Value,
) -> Result<UserChangeResult, PageError> {
    context.admin(path, &body).await
}

/// Appends the first argument after all options. A name may look like an option.
pub(super) fn with_name(command: Command, name: &str) -> Command {
    if name.starts_with('-') {
        command.flag("--").arg(name)
    } else {
        command.arg(name)
    }
}
