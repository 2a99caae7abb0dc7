//! The form that creates a user with a key, and usually with a grant. If a step fails, no user remains.

use askama::Template;
use cairn_access_admin::grants::{BucketFolder, Creation};
use cairn_admin::listener::users::ADD_USER;
use cairn_identity::{DEFAULT_ACCOUNT, KeyPair, User};
use cairn_types::name::BucketName;
use http::Method;
use serde_json::json;

use super::keys::Secret;
use super::kind::{Entity, Kind, check_name};
use super::results::CreatedKey;
use super::{may, may_grant_to_users, users};
use crate::access::grants;
use crate::layout::{Layout, MenuItem};
use crate::{Command, Context, Document, PageError, Response, buckets, minio, text};

const ADD_MINIO_USER: &str = "add-user";

#[derive(Template)]
#[template(path = "people/add.html")]
struct AddPage<'a> {
    context: &'a Context,
    may_grant: bool,
    /// Empty if the bucket's name has to be typed.
    choices: Vec<BucketName>,
}

/// Kind of the new user, which follows from the form and from the person's rights.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NewUserKind {
    Iam,
    /// IAM user, added by a person who may not create keys.
    IamWithoutKey,
    Standalone,
    /// User of MinIO's admin API, whom administrators from MinIO can later lock out and delete.
    Minio,
}

/// Whether the person may create users.
pub(crate) async fn may_add(context: &Context) -> bool {
    user_kind(context).await.is_ok()
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let may_grant = user_kind(context).await? != NewUserKind::IamWithoutKey
        && may_grant_to_users(context).await;
    let page = AddPage {
        context,
        may_grant,
        choices: buckets::choices(context).await?,
    };
    Layout::new(MenuItem::People, text::add_person::title())
        .render(context, &page)
        .await
}

pub(super) async fn submit(context: &Context) -> Result<Response, PageError> {
    let user_kind = match user_kind(context).await? {
        usual if !context.is_checked("standalone") => usual,
        _ if context.is_operator() => NewUserKind::Standalone,
        _ => return Err(PageError::denied()),
    };
    let user = Kind::User.named(context.field("name").trim());
    // A standalone user's name may have a tenant and other punctuation, which the admin API checks.
    if user_kind != NewUserKind::Standalone || user.name.is_empty() || user.name.contains(' ') {
        check_name(Kind::User, user.name)?;
    }
    let secret = match (user_kind, typed_folder(context)?) {
        (NewUserKind::IamWithoutKey, Some(_)) => return Err(PageError::denied()),
        (NewUserKind::IamWithoutKey, None) => {
            let notice = text::people::did_create(user.name);
            let creation = user.call("iam:CreateUser");
            return creation.change(context, &user.page(), notice).await;
        }
        (NewUserKind::Iam, Some(folder)) => create_with_grant(context, user, &folder).await?,
        (NewUserKind::Iam, None) => create_in_iam(context, user).await?,
        (NewUserKind::Standalone, folder) => {
            let secret = create_standalone(context, user).await?;
            with_grant(context, secret, folder.as_ref()).await?
        }
        (NewUserKind::Minio, folder) => {
            let secret = create_in_minio(context, user).await?;
            with_grant(context, secret, folder.as_ref()).await?
        }
    };
    secret.show(context).await
}

async fn user_kind(context: &Context) -> Result<NewUserKind, PageError> {
    let any_user = Kind::User.arn(context, "*");
    let may_create = may(context, "iam:CreateUser", &any_user).await;
    let effect = ("iam:CreateUser", any_user.as_str());
    if may_create && may(context, "iam:CreateAccessKey", &any_user).await {
        Ok(NewUserKind::Iam)
    } else if context.may_call_minio(ADD_MINIO_USER, Some(effect)).await {
        Ok(NewUserKind::Minio)
    } else if may_create {
        Ok(NewUserKind::IamWithoutKey)
    } else {
        Err(PageError::denied())
    }
}

/// Returns the folder of the form; `None` if no bucket is chosen.
fn typed_folder(context: &Context) -> Result<Option<BucketFolder>, PageError> {
    let bucket = context.field("bucket").trim();
    let folder = context.field("folder");
    match (bucket, folder.trim()) {
        ("", "") => Ok(None),
        ("", _) => Err(PageError::invalid(text::add_person::folder_without_bucket())),
        _ => grants::typed_location(bucket, folder, context.query("folder")).map(Some),
    }
}

/// Stores user, grant and key in one transaction.
async fn create_with_grant<'a>(
    context: &Context,
    user: Entity<'a>,
    folder: &BucketFolder,
) -> Result<Secret<'a>, PageError> {
    let level = grants::typed_level(context);
    let granted = grants::give(context, user.name, folder, level, Creation::Always).await?;
    let key = granted
        .key
        .ok_or_else(|| PageError::internal("a new user has no key"))?;
    Ok(Secret {
        holder: user,
        access_key: key.access_key,
        value: key.secret_key,
        command: grants::grant_command(context, &granted.grant),
        grant: Some(granted.grant),
    })
}

async fn create_in_iam<'a>(context: &Context, user: Entity<'a>) -> Result<Secret<'a>, PageError> {
    let creation = user.call("iam:CreateUser");
    let issue = user.call("iam:CreateAccessKey");
    creation.send(context).await?;
    let key = match issue.send(context).await {
        Ok(result) => CreatedKey::read(&result).AccessKey,
        Err(error) => return Err(undo(context, user, error).await),
    };
    Ok(Secret {
        holder: user,
        access_key: key.AccessKeyId,
        value: key.SecretAccessKey,
        command: Some(creation.command(context).and(issue.command(context))),
        grant: None,
    })
}

async fn create_standalone<'a>(
    context: &Context,
    user: Entity<'a>,
) -> Result<Secret<'a>, PageError> {
    let result = users::change(context, ADD_USER, json!({"id": user.name})).await?;
    let command = users::with_name(Command::admin("user create --standalone"), user.name);
    Ok(Secret::of_result(user.name, result, command))
}

/// Creates a user whose access key is its name.
async fn create_in_minio<'a>(context: &Context, user: Entity<'a>) -> Result<Secret<'a>, PageError> {
    // The call would give an existing user a new secret.
    let directory = context.services().identities.latest().await?;
    if directory.find::<User>(DEFAULT_ACCOUNT, user.name).is_some() {
        return Err(PageError::conflict(text::people::taken(user.name)));
    }
    let secret = KeyPair::generate().secret.expose().to_owned();
    let request = minio::request(Method::PUT, ADD_MINIO_USER)
        .query("accessKey", user.name)
        .body(json!({"secretKey": secret}).to_string());
    context.call_minio(request).await?;
    Ok(Secret {
        holder: user,
        access_key: user.name.to_owned(),
        value: secret,
        command: None,
        grant: None,
    })
}

/// Gives a user who has just been created the grant of the form, if it has one.
async fn with_grant<'a>(
    context: &Context,
    mut secret: Secret<'a>,
    folder: Option<&BucketFolder>,
) -> Result<Secret<'a>, PageError> {
    let Some(folder) = folder else {
        return Ok(secret);
    };
    let user = secret.holder;
    let level = grants::typed_level(context);
    let grant = match grants::give(context, user.name, folder, level, Creation::Never).await {
        Ok(granted) => granted.grant,
        Err(error) => return Err(undo(context, user, error).await),
    };
    let commands = secret
        .command
        .take()
        .zip(grants::grant_command(context, &grant));
    secret.command = commands.map(|(first, second)| first.and(second));
    secret.grant = Some(grant);
    Ok(secret)
}

/// Deletes the new user, so that the form can be sent again. Returns the error to show.
async fn undo(context: &Context, user: Entity<'_>, error: PageError) -> PageError {
    let is_deleted = if context.is_operator() {
        users::delete(context, user.name).await.is_ok()
    } else {
        user.call("iam:DeleteUser").send(context).await.is_ok()
    };
    if is_deleted {
        return error;
    }
    let message = text::add_person::unfinished(user.name, &error);
    error.with_message(message)
}
