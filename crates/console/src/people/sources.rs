//! Pages and forms for the people and the policies that a list of access names.

use cairn_access_admin::grants::{AccessSource, Person, PersonKind};

use super::kind::{Entity, Kind, action};
use super::{may, relations};
use crate::access::list::Removal;
use crate::{Context, Link, text};

/// Returns the page of a user or a role, if the person may open it.
pub(crate) async fn page_of(context: &Context, who: &Person) -> Option<Link> {
    let entity = match entity(context, who) {
        None if who.kind == PersonKind::User && context.is_operator() => Kind::User.named(&who.arn),
        entity => entity?,
    };
    let may_open = may(context, action!(entity.kind, "Get"), &who.arn).await;
    may_open.then(|| entity.page())
}

/// Returns the page of the identity policy that lets somebody in, if the person may open it.
pub(crate) async fn page_of_policy(
    context: &Context,
    who: &Person,
    source: &AccessSource,
) -> Option<Link> {
    let entity = entity(context, who)?;
    match source {
        AccessSource::ManagedPolicy { arn, .. } => {
            let may_open = may(context, "iam:GetPolicy", arn).await;
            may_open.then(|| Kind::Policy.named(arn).page())
        }
        AccessSource::InlinePolicy { name, group } => {
            let holder = group
                .as_ref()
                .map_or(entity, |name| Kind::Group.named(name));
            let arn = holder.kind.arn(context, holder.name);
            let may_open = may(context, action!(holder.kind, "Get", "Policy"), &arn).await;
            may_open.then(|| holder.link("policy").with("inline", name))
        }
        _ => None,
    }
}

/// Returns the form that takes an identity policy away from one user or role, if the person may send it.
pub(crate) async fn removal_of_policy(
    context: &Context,
    who: &Person,
    source: &AccessSource,
) -> Option<Removal> {
    let holder = entity(context, who)?;
    let removal = |route, item: &str, question| Removal {
        action: holder.link(route),
        item: item.to_owned(),
        question,
    };
    match source {
        AccessSource::InlinePolicy {
            group: Some(group), ..
        }
        | AccessSource::ManagedPolicy {
            group: Some(group), ..
        } => {
            let arn = Kind::Group.arn(context, group);
            let question = text::access_list::confirm_leave(who, group);
            let may_remove = may(context, "iam:RemoveUserFromGroup", &arn).await;
            may_remove.then(|| removal("remove-member", group, question))
        }
        AccessSource::InlinePolicy { name, .. } => {
            let question = text::access_list::confirm_delete(name, who);
            let may_delete = may(context, action!(holder.kind, "Delete", "Policy"), &who.arn).await;
            may_delete.then(|| removal("delete-inline-policy", name, question))
        }
        AccessSource::ManagedPolicy { arn, .. } => {
            let question = text::access_list::confirm_detach(Kind::Policy.named(arn).label(), who);
            let action = action!(holder.kind, "Detach", "Policy");
            let may_detach = relations::may_change_policy(context, action, &who.arn, arn).await;
            may_detach.then(|| removal("detach-policy", arn, question))
        }
        _ => None,
    }
}

/// Returns a user or role that the person's calls of IAM can reach.
fn entity<'a>(context: &Context, who: &'a Person) -> Option<Entity<'a>> {
    let kind = match who.kind {
        PersonKind::User => Kind::User,
        PersonKind::Role => Kind::Role,
        _ => return None,
    };
    let is_in_account = context.identity().ok()?.account().as_str() == who.account;
    is_in_account.then(|| kind.named(&who.name))
}
