//! Page of a user, a group or a role.

use askama::Template;
use cairn_access_admin::users::User;
use cairn_types::name::BucketName;

use super::check::Check;
use super::keys::{self, Keys};
use super::kind::{Entity, Kind, action};
use super::lock_out::Standing;
use super::relations::{self, Relation};
use super::results::Record;
use super::{may, users};
use crate::access::grants;
use crate::access::list::{AccessList, View};
use crate::access::meaning::Meaning;
use crate::layout::{Layout, MenuItem};
use crate::{Command, Context, PageError, Response, buckets, link, text};

#[derive(Template)]
#[template(path = "people/identity.html")]
struct IdentityPage<'a> {
    context: &'a Context,
    entity: Entity<'a>,
    arn: &'a str,
    /// Record of the admin API, which only operators get.
    user: Option<&'a User>,
    boundary: Option<Entity<'a>>,
    trust: Option<Meaning>,
    keys: Option<Keys<'a>>,
    relations: Vec<Relation>,
    access: Option<AccessCard<'a>>,
    check: Option<Check<'a>>,
    standing: Standing,
    may_delete: bool,
}

/// Access of a user or a role to all buckets.
#[derive(Template)]
#[template(path = "people/access.html")]
struct AccessCard<'a> {
    arn: &'a str,
    /// A failure must not take the rest of the page with it, such as the button that locks the user out.
    list: Result<AccessList<'a>, PageError>,
    may_grant: bool,
    /// Empty if the bucket's name has to be typed.
    buckets: Vec<BucketName>,
}

impl<'a> AccessCard<'a> {
    /// Returns `None` for a group, and if the person may not see the list.
    async fn load(context: &'a Context, entity: Entity<'_>, arn: &'a str) -> Option<Self> {
        if entity.kind == Kind::Group {
            return None;
        }
        let list = match grants::of_person(context, arn).await {
            Ok(access) => AccessList::new(context, &access, View::Person, entity.page()).await,
            Err(error) if error.status().is_client_error() => return None,
            Err(error) => Err(error),
        };
        Some(Self {
            arn,
            list,
            may_grant: grants::may(context, action!(entity.kind, "Put", "Policy"), arn).await,
            buckets: buckets::choices(context).await.unwrap_or_default(),
        })
    }
}

pub(super) async fn show(context: &Context) -> Result<Response, PageError> {
    let requested = Entity::requested(context)?;
    let user = if users::is_administered(context, requested.kind) {
        Some(users::find(context, requested.name).await?)
    } else {
        None
    };
    let user = user.as_ref();
    let entity = user.map_or(requested, users::entity);
    let foreign = user.filter(|user| users::is_foreign(user));
    let stored = match foreign {
        Some(_) => Record::default(),
        None => entity.describe(context).await?,
    };
    let arn = stored.Arn.as_deref().unwrap_or(entity.name);
    let (keys, relations) = match foreign {
        Some(user) => (Some(Keys::of_foreign(context, user)), Vec::new()),
        None => (
            Keys::load(context, entity, arn).await?,
            relations::load(context, entity, arn).await?,
        ),
    };
    let trust = stored.AssumeRolePolicyDocument.as_deref();
    let trust = trust.map(link::decode).transpose()?;
    let boundary = stored.PermissionsBoundary.as_ref();
    let directory = context.services().identities.current().await?;
    let is_suspended = user.map_or_else(
        || users::is_suspended(&directory, arn),
        |user| user.suspended,
    );
    let standing = Standing::of(context, entity, arn, is_suspended, keys.as_ref()).await;
    let page = IdentityPage {
        context,
        entity,
        arn,
        user,
        boundary: boundary.map(|policy| Kind::Policy.named(&policy.PermissionsBoundaryArn)),
        trust: trust.as_deref().map(Meaning::of),
        standing,
        keys,
        relations,
        access: AccessCard::load(context, entity, arn).await,
        check: Check::load(context, entity, arn).await,
        may_delete: may(context, action!(entity.kind, "Delete"), arn).await,
    };
    Layout::new(MenuItem::People, entity.label())
        .render(context, &page)
        .await
}

pub(super) async fn create_group(context: &Context) -> Result<Response, PageError> {
    let entity = Kind::Group.named(context.field("name").trim());
    let call = entity.call("iam:CreateGroup");
    call.change(
        context,
        &entity.page(),
        text::people::did_create(entity.name),
    )
    .await
}

pub(super) async fn delete(context: &Context) -> Result<Response, PageError> {
    let entity = Entity::requested(context)?;
    let list = entity.kind.link("people");
    let notice = text::people::did_delete(entity.label());
    if users::is_administered(context, entity.kind) {
        let command = users::delete(context, entity.name).await?;
        return Ok(context.done(&list, notice, command));
    }
    let deletion = entity.call(action!(entity.kind, "Delete"));
    if entity.kind != Kind::User || deletion.needs_minio(context).await {
        return deletion.change(context, &list, notice).await;
    }
    // IAM refuses while policies or memberships remain. Removing them here could fail halfway, after lifting a `Deny`.
    let mut commands = delete_keys(context, entity).await?;
    deletion.send(context).await?;
    commands.push(deletion.command(context));
    Ok(context.done(&list, notice, commands.into_iter().reduce(Command::and)))
}

/// Deletes the keys of a user, which locking out has kept, if the person may delete them and the user.
async fn delete_keys(context: &Context, user: Entity<'_>) -> Result<Vec<Command>, PageError> {
    let arn = users::stored_arn(context, user.name).await?;
    for action in [
        "iam:DeleteUser",
        "iam:ListAccessKeys",
        "iam:DeleteAccessKey",
    ] {
        if !may(context, action, &arn).await {
            return Ok(Vec::new());
        }
    }
    keys::delete_all(context, user.name).await
}
