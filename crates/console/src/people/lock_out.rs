//! Locks a user out, and lets them in again. Console sessions, temporary credentials and presigned URLs all stop
//! with the key that they came from. Nothing is deleted, unless the person has no other permission.

use cairn_admin::listener::users::EDIT_USER;
use cairn_identity::{DEFAULT_ACCOUNT, User};
use http::Method;
use serde_json::json;

use super::keys::{self, Keys};
use super::kind::{Entity, Kind};
use super::{may, users};
use crate::{Command, Context, PageError, Response, minio, text};

const SET_STATUS: &str = "set-user-status";

/// Maximum number of listings. A user who is not suspended can create keys while the others are stopped.
const ROUNDS_MAX: usize = 4;

/// State of a user, with the change that the page offers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// The person can lock the user out.
    Admitted,
    Suspended {
        may_restore: bool,
    },
    /// All keys are inactive, which is how people without the right to suspend lock a user out.
    WithoutActiveKey,
    /// The person cannot lock the user out, or the entity is a group or a role.
    Fixed,
}

impl Standing {
    pub(super) async fn of(
        context: &Context,
        entity: Entity<'_>,
        arn: &str,
        is_suspended: bool,
        keys: Option<&Keys<'_>>,
    ) -> Self {
        if entity.kind != Kind::User || keys::own_arn(context) == Some(arn) {
            return Self::Fixed;
        }
        let may_suspend = may_suspend(context, entity).await;
        match keys {
            _ if is_suspended => Self::Suspended {
                may_restore: may_suspend,
            },
            _ if may_suspend => Self::Admitted,
            Some(keys) if keys.are_stoppable() => Self::Admitted,
            Some(keys) if keys.are_all_inactive() => Self::WithoutActiveKey,
            _ => Self::Fixed,
        }
    }
}

pub(super) async fn submit(context: &Context) -> Result<Response, PageError> {
    let user = Kind::User.named(context.query("name"));
    let command = if may_suspend(context, user).await {
        set_suspended(context, user, true).await?
    } else {
        stop_keys(context, user).await?
    };
    let notice = text::lock_out::done(user.label());
    Ok(context.done(&user.page(), notice, command))
}

pub(super) async fn restore(context: &Context) -> Result<Response, PageError> {
    let user = Kind::User.named(context.query("name"));
    if !may_suspend(context, user).await {
        return Err(PageError::denied());
    }
    let command = set_suspended(context, user, false).await?;
    let notice = text::lock_out::restored(user.label());
    Ok(context.done(&user.page(), notice, command))
}

/// Whether the person is the operator, or an administrator from MinIO who may disable this user.
async fn may_suspend(context: &Context, user: Entity<'_>) -> bool {
    if context.is_operator() {
        return true;
    }
    let Ok(directory) = context.services().identities.current().await else {
        return false;
    };
    let stored = directory.find::<User>(DEFAULT_ACCOUNT, user.name);
    let Some(stored) = stored.filter(|stored| stored.is_from_minio()) else {
        return false;
    };
    let arn = directory.arn(stored);
    let effect = ("iam:UpdateAccessKey", arn.as_str());
    context.may_call_minio(SET_STATUS, Some(effect)).await
}

/// A suspension stops all keys at once, and also those that a provisioning file or an import creates later.
async fn set_suspended(
    context: &Context,
    user: Entity<'_>,
    is_suspended: bool,
) -> Result<Option<Command>, PageError> {
    if !context.is_operator() {
        let request = minio::request(Method::PUT, SET_STATUS)
            .query("accessKey", user.name)
            .query("status", if is_suspended { "disabled" } else { "enabled" });
        context.call_minio(request).await?;
        return Ok(None);
    }
    let edit = json!({"id": user.name, "suspended": is_suspended});
    users::change(context, EDIT_USER, edit).await?;
    let command = Command::admin("user set").option("--suspended", is_suspended);
    Ok(Some(users::with_name(command, user.name)))
}

/// Deactivates keys through IAM, which has no suspension, until a listing has no active one. Deletes them if the
/// person may do only that.
async fn stop_keys(context: &Context, user: Entity<'_>) -> Result<Option<Command>, PageError> {
    let listing = user.call("iam:ListAccessKeys");
    // MinIO's API hides the key that has the user's name, which would keep working.
    if listing.needs_minio(context).await {
        return Err(PageError::denied());
    }
    let arn = users::stored_arn(context, user.name).await?;
    let stopping = if may(context, "iam:UpdateAccessKey", &arn).await {
        user.call("iam:UpdateAccessKey").with("Status", "Inactive")
    } else {
        user.call("iam:DeleteAccessKey")
    };
    let mut commands = Vec::new();
    for _ in 0..ROUNDS_MAX {
        let pages = listing.clone().list(context).await?;
        let mut keys = pages.members(|page| page.AccessKeyMetadata);
        keys.retain(|key| key.Status == "Active");
        if keys.is_empty() {
            return Ok(commands.into_iter().reduce(Command::and));
        }
        for key in keys {
            let call = stopping.clone().with("AccessKeyId", &key.AccessKeyId);
            call.send(context).await?;
            commands.push(call.command(context));
        }
    }
    Err(PageError::conflict(text::lock_out::new_keys(user.label())))
}
