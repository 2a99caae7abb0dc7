//! Page of a user, a group or a role.

use askama::Template;
use cairn_admin::users::User;

use super::check::Check;
use super::keys::Keys;
use super::kind::{Entity, Kind, action};
use super::relations::{self, Relation};
use super::results::Record;
use super::{may, users};
use crate::access::meaning::Meaning;
use crate::access::shares::Shares;
use crate::layout::{Layout, Place};
use crate::{Context, PageError, Response, link, text};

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
    shares: Option<Shares<'a>>,
    check: Option<Check<'a>>,
    may_revoke: bool,
    may_delete: bool,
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
    let page = IdentityPage {
        context,
        entity,
        arn,
        user,
        boundary: boundary.map(|policy| Kind::Policy.named(&policy.PermissionsBoundaryArn)),
        trust: trust.as_deref().map(Meaning::of),
        may_revoke: keys.as_ref().is_some_and(Keys::are_revocable),
        keys,
        relations,
        shares: Shares::find(context, arn).await?,
        check: Check::load(context, entity, arn).await,
        may_delete: may(context, action!(entity.kind, "Delete"), arn).await,
    };
    Layout::new(Place::People, entity.label())
        .render(context, &page)
        .await
}

/// Creates a user or a group. Roles and policies need a document, so the editor creates them.
pub(super) async fn create(context: &Context) -> Result<Response, PageError> {
    let entity = Kind::requested(context)?.named(context.field("name").trim());
    if context.field("type") == "standalone" {
        return users::create(context, entity.name).await;
    }
    let call = entity.call(action!(entity.kind, "Create"));
    call.change(
        context,
        &entity.page(),
        text::people::did_create(entity.name),
    )
    .await
}

pub(super) async fn delete(context: &Context) -> Result<Response, PageError> {
    let entity = Entity::requested(context)?;
    let (list, notice) = (
        entity.kind.link("people"),
        text::people::did_delete(entity.label()),
    );
    if users::is_administered(context, entity.kind) {
        let command = users::delete(context, entity.name).await?;
        return Ok(context.done(&list, notice, command));
    }
    // IAM refuses while policies or members remain. Removing them here could fail halfway, after lifting a `Deny`.
    entity
        .call(action!(entity.kind, "Delete"))
        .change(context, &list, notice)
        .await
}
