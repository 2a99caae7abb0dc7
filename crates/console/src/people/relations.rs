//! Policies, groups and members of an identity. All are lists to which a form adds, and from which buttons remove.

use cairn_policy::Resource;

use super::call::Call;
use super::kind::{Entity, Kind, action};
use super::results::{Listing, Page, Record};
use super::{may, minio};
use crate::{Context, Document, Link, PageError, Response, text};

/// Maximum number of items that a list shows.
const ITEMS_MAX: usize = 200;

/// Maximum number of entries in a menu. With more, the name is typed.
const CHOICES_MAX: &str = "500";

pub(super) struct Relation {
    pub(super) title: &'static str,
    pub(super) empty: &'static str,
    pub(super) icon: &'static str,
    pub(super) items: Vec<Item>,
    /// Number of items beyond `ITEMS_MAX`.
    pub(super) omitted: usize,
    pub(super) picker: Option<Picker>,
    /// Editor for a new inline policy.
    pub(super) editor: Option<Link>,
}

pub(super) struct Item {
    pub(super) label: String,
    pub(super) value: String,
    pub(super) is_inline: bool,
    /// `None` if the person may not open the item.
    pub(super) link: Option<Link>,
    /// `None` if the person may not remove the item.
    pub(super) removal: Option<Link>,
}

/// Form that adds an item.
pub(super) struct Picker {
    pub(super) route: &'static str,
    pub(super) label: &'static str,
    pub(super) button: &'static str,
    /// Values and labels; empty if the value has to be typed.
    pub(super) choices: Vec<(String, String)>,
}

/// Relation between one identity and the entities of another kind.
struct RelationQuery<'a> {
    context: &'a Context,
    holder: Entity<'a>,
    arn: &'a str,
    other: Kind,
}

/// Returns the relations that the person may list.
pub(super) async fn load(
    context: &Context,
    holder: Entity<'_>,
    arn: &str,
) -> Result<Vec<Relation>, PageError> {
    let query = |other| RelationQuery {
        context,
        holder,
        arn,
        other,
    };
    let memberships = match holder.kind {
        Kind::User => query(Kind::Group).memberships().await?,
        Kind::Group => query(Kind::User).memberships().await?,
        Kind::Role | Kind::Policy => None,
    };
    let policies = query(Kind::Policy).policies().await?;
    Ok(policies.into_iter().chain(memberships).collect())
}

impl RelationQuery<'_> {
    async fn memberships(&self) -> Result<Option<Relation>, PageError> {
        let (action, title, empty, label) = match self.other {
            Kind::Group => (
                "iam:ListGroupsForUser",
                text::people::groups(),
                text::people::no_groups(),
                text::people::group(),
            ),
            _ => (
                "iam:GetGroup",
                text::people::members(),
                text::people::no_members(),
                text::people::user(),
            ),
        };
        let Some(listing) = self.list(action).await? else {
            return Ok(None);
        };
        let members = listing.members(self.other.words().members);
        let choices = self.choices("iam:AddUserToGroup", &members).await?;
        Ok(Some(Relation {
            title,
            empty,
            icon: self.other.words().icon,
            items: self
                .items(&members, "iam:RemoveUserFromGroup", "remove-member")
                .await,
            omitted: members.len().saturating_sub(ITEMS_MAX),
            picker: choices.map(|choices| Picker {
                route: "add-member",
                label,
                button: text::people::add(),
                choices,
            }),
            editor: None,
        }))
    }

    async fn policies(&self) -> Result<Option<Relation>, PageError> {
        let Self {
            context,
            holder,
            arn,
            ..
        } = *self;
        let kind = holder.kind;
        let attached = self.list(action!(kind, "ListAttached", "Policies")).await?;
        let inline = self.list(action!(kind, "List", "Policies")).await?;
        let empty = match (&attached, &inline) {
            (None, None) => return Ok(None),
            (Some(_), Some(_)) => text::people::no_policies(),
            _ => text::people::no_visible_policies(),
        };
        let may_put = inline.is_some() && may(context, action!(kind, "Put", "Policy"), arn).await;
        let may_get = may(context, action!(kind, "Get", "Policy"), arn).await;
        let may_delete = may(context, action!(kind, "Delete", "Policy"), arn).await;
        let attached = attached.map(|listing| listing.members(|page| page.AttachedPolicies));
        let attached = attached.unwrap_or_default();
        let inline = inline.map(|listing| listing.members(|page| page.PolicyNames));
        let mut items = self
            .items(
                &attached,
                action!(kind, "Detach", "Policy"),
                "detach-policy",
            )
            .await;
        items.extend(inline.into_iter().flatten().map(|name| Item {
            link: may_get.then(|| holder.link("policy").with("inline", &name)),
            removal: may_delete.then(|| holder.link("delete-inline-policy")),
            label: name.clone(),
            value: name,
            is_inline: true,
        }));
        let choices = self
            .choices(action!(kind, "Attach", "Policy"), &attached)
            .await?;
        Ok(Some(Relation {
            title: text::people::policies(),
            empty,
            icon: self.other.words().icon,
            items,
            omitted: attached.len().saturating_sub(ITEMS_MAX),
            picker: choices.map(|choices| Picker {
                route: "attach-policy",
                label: if choices.is_empty() {
                    text::people::policy_arn()
                } else {
                    text::people::policy()
                },
                button: text::people::attach(),
                choices,
            }),
            editor: may_put.then(|| holder.link("policy")),
        }))
    }

    /// Returns `None` if the person lacks the permission, without a refused request in the audit log.
    async fn list(&self, action: &'static str) -> Result<Option<Listing>, PageError> {
        if !may(self.context, action, self.arn).await {
            return Ok(None);
        }
        self.holder.call(action).list(self.context).await.map(Some)
    }

    async fn items(
        &self,
        members: &[Record],
        removal: &'static str,
        route: &'static str,
    ) -> Vec<Item> {
        let mut items = Vec::new();
        for member in members.iter().take(ITEMS_MAX) {
            let (entity, arn) = self.read(member);
            let may_get = may(self.context, action!(self.other, "Get"), arn).await;
            items.push(Item {
                label: entity.label().to_owned(),
                value: entity.name.to_owned(),
                is_inline: false,
                link: may_get.then(|| entity.page()),
                removal: self
                    .may_change(removal, arn)
                    .await
                    .then(|| self.holder.link(route)),
            });
        }
        items
    }

    /// Returns the choices of a `Picker`; `None` if the person can add nothing.
    async fn choices(
        &self,
        addition: &'static str,
        present: &[Record],
    ) -> Result<Option<Vec<(String, String)>>, PageError> {
        let context = self.context;
        let words = self.other.words();
        let listing = if may(context, words.list_action, &self.other.arn(context, "")).await {
            let call = Call::new(words.list_action).with("MaxItems", CHOICES_MAX);
            Some(Page::read(&call.send(context).await?))
        } else {
            None
        };
        let Some(listing) = listing.filter(|listing| listing.Marker.is_none()) else {
            return Ok(self
                .may_change(addition, &self.other.arn(context, "*"))
                .await
                .then(Vec::new));
        };
        let present: Vec<_> = present.iter().map(Record::arn).collect();
        let mut choices = Vec::new();
        for member in &(words.members)(listing).0 {
            let (entity, arn) = self.read(member);
            if !present.contains(&arn)
                && !member.is_useless()
                && self.may_change(addition, arn).await
            {
                // An account's policy may have the name of a built-in one.
                let label = if entity.is_built_in() {
                    text::people::built_in_choice(entity.label())
                } else {
                    entity.label().to_owned()
                };
                choices.push((entity.name.to_owned(), label));
            }
        }
        Ok((!choices.is_empty()).then_some(choices))
    }

    /// Returns the entity that a member of a listing describes, and its ARN.
    fn read<'x>(&self, member: &'x Record) -> (Entity<'x>, &'x str) {
        let arn = member.arn();
        let name = match self.other {
            Kind::Policy => arn,
            kind => member.name(kind),
        };
        (self.other.named(name), arn)
    }

    /// Decides an addition or a removal. IAM authorizes a membership on the group, and an attachment on the holder.
    async fn may_change(&self, action: &'static str, other_arn: &str) -> bool {
        match self.other {
            Kind::Policy => may_change_policy(self.context, action, self.arn, other_arn).await,
            Kind::Group => may(self.context, action, other_arn).await,
            Kind::User | Kind::Role => may(self.context, action, self.arn).await,
        }
    }
}

/// Whether the person may attach or detach one policy.
pub(super) async fn may_change_policy(
    context: &Context,
    action: &'static str,
    holder_arn: &str,
    policy_arn: &str,
) -> bool {
    let keys = [("iam:PolicyARN", policy_arn)];
    context
        .may_with(action, Resource::Arn(holder_arn), &keys)
        .await
        || minio::permits(context, action, holder_arn).await
}

pub(super) async fn add_member(context: &Context) -> Result<Response, PageError> {
    change_membership(context, "iam:AddUserToGroup", text::people::did_add).await
}

pub(super) async fn remove_member(context: &Context) -> Result<Response, PageError> {
    change_membership(context, "iam:RemoveUserFromGroup", text::people::did_remove).await
}

pub(super) async fn attach(context: &Context) -> Result<Response, PageError> {
    let action = action!(Kind::requested(context)?, "Attach", "Policy");
    change_policies(context, action, "PolicyArn", text::people::did_attach).await
}

pub(super) async fn detach(context: &Context) -> Result<Response, PageError> {
    let action = action!(Kind::requested(context)?, "Detach", "Policy");
    change_policies(context, action, "PolicyArn", text::people::did_remove).await
}

pub(super) async fn delete_inline(context: &Context) -> Result<Response, PageError> {
    let action = action!(Kind::requested(context)?, "Delete", "Policy");
    change_policies(context, action, "PolicyName", text::people::did_remove).await
}

async fn change_membership<'a>(
    context: &'a Context,
    action: &'static str,
    notice: fn(&'a str, &'a str) -> String,
) -> Result<Response, PageError> {
    let holder = Entity::requested(context)?;
    let item = context.field("item").trim();
    let (user, group) = match holder.kind {
        Kind::Group => (item, holder.name),
        _ => (holder.name, item),
    };
    let call = Kind::Group.named(group).call(action).with("UserName", user);
    call.change(
        context,
        &context.back_or(holder.page()),
        notice(user, group),
    )
    .await
}

async fn change_policies<'a>(
    context: &'a Context,
    action: &'static str,
    parameter: &'static str,
    notice: fn(&'a str, &'a str) -> String,
) -> Result<Response, PageError> {
    let holder = Entity::requested(context)?;
    let policy = Kind::Policy.named(context.field("item").trim());
    let call = holder.call(action).with(parameter, policy.name);
    call.change(
        context,
        &context.back_or(holder.page()),
        notice(policy.label(), holder.name),
    )
    .await
}
