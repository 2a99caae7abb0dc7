//! Takes all access away from a user. Console sessions, temporary credentials and presigned URLs all end for good
//! with the key that they came from.

use cairn_admin::listener::users::{EDIT_USER, REMOVE_KEY};
use serde_json::json;

use super::kind::{Entity, Kind};
use super::users;
use crate::{Command, Context, PageError, Response, text};

/// Maximum number of listings. A user who is not suspended can create keys while the others are deleted.
const ROUNDS_MAX: usize = 4;

pub(super) async fn submit(context: &Context) -> Result<Response, PageError> {
    let user = Kind::User.named(context.query("name"));
    let commands = if context.is_operator() {
        suspend_and_delete_keys(context, user).await?
    } else {
        delete_keys(context, user).await?
    };
    let command = commands.into_iter().reduce(Command::and);
    Ok(context.done(
        &user.page(),
        text::people::did_revoke(user.label()),
        command,
    ))
}

/// The suspension stops all keys at once, and also those that a provisioning file or an import creates again.
async fn suspend_and_delete_keys(
    context: &Context,
    user: Entity<'_>,
) -> Result<Vec<Command>, PageError> {
    users::change(
        context,
        EDIT_USER,
        json!({"id": user.name, "suspended": true}),
    )
    .await?;
    let suspension = Command::admin("user set").option("--suspended", true);
    let mut commands = vec![users::with_name(suspension, user.name)];
    for key in users::find(context, user.name).await?.keys {
        users::change(context, REMOVE_KEY, json!({"access_key": key.access_key})).await?;
        commands.push(users::with_name(
            Command::admin("user key-remove"),
            &key.access_key,
        ));
    }
    Ok(commands)
}

/// Deletes keys through IAM, which has no suspension, until a listing has none.
async fn delete_keys(context: &Context, user: Entity<'_>) -> Result<Vec<Command>, PageError> {
    let mut commands = Vec::new();
    for _ in 0..ROUNDS_MAX {
        let listing = user.call("iam:ListAccessKeys").list(context).await?;
        let keys = listing.members(|page| page.AccessKeyMetadata);
        if keys.is_empty() {
            return Ok(commands);
        }
        for key in keys {
            let call = user
                .call("iam:DeleteAccessKey")
                .with("AccessKeyId", &key.AccessKeyId);
            call.send(context).await?;
            commands.push(call.command(context));
        }
    }
    Err(PageError::conflict(text::people::new_keys(user.label())))
}
