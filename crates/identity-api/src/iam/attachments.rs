//! Actions that use managed policies as permissions or as permissions boundaries.

use cairn_identity::{Group, ManagedPolicy, Permissions, PolicyHolder, Role, Transaction, User};
use cairn_s3::xml::writer::XmlWriter;

use super::entities::{self, Resource};
use super::pager::Pager;
use super::scope::{Scope, no_such_entity};
use super::{Result, policies};
use crate::query::{ErrorCode, QueryError, Rule, write_list};

pub(super) fn attach<R: Resource + PolicyHolder>(
    scope: &Scope<'_>,
    transaction: &mut Transaction<'_>,
) -> Result {
    entities::edit(scope, transaction, |holder: &mut R| {
        let policy = policies::existing(scope, "does not exist or is not attachable")?;
        entities::insert(&mut holder.permissions_mut().attached, &policy.entity.id);
        Ok(())
    })
}

pub(super) fn detach<R: Resource + PolicyHolder>(
    scope: &Scope<'_>,
    transaction: &mut Transaction<'_>,
) -> Result {
    entities::edit(scope, transaction, |holder: &mut R| {
        let policy = &scope.existing::<ManagedPolicy>()?.entity;
        let attached = &mut holder.permissions_mut().attached;
        let index = attached.iter().position(|id| *id == policy.id);
        attached.remove(index.ok_or_else(|| no_such_entity("attached policy", &policy.name))?);
        Ok(())
    })
}

pub(super) fn list<R: Resource + PolicyHolder>(scope: &Scope<'_>) -> Result {
    let prefix = entities::path_prefix(scope)?;
    let mut policies = attached(scope, scope.existing::<R>()?.permissions());
    policies.retain(|policy| policy.entity.path.starts_with(prefix));
    let mut pager = Pager::new(scope.params)?;
    // An account's policy may have the name of a built-in one.
    let page = pager.items(policies, |policy| {
        format!(
            "{}!{}",
            policy.entity.name.to_ascii_lowercase(),
            policy.entity.id
        )
    });
    Ok(pager.reply(|xml| write_attached(scope, xml, "AttachedPolicies", page)))
}

pub(super) fn put_boundary<R: Resource + PolicyHolder>(
    scope: &Scope<'_>,
    transaction: &mut Transaction<'_>,
) -> Result {
    let id =
        requested_boundary(scope)?.ok_or_else(|| QueryError::missing("PermissionsBoundary"))?;
    entities::edit(scope, transaction, |holder: &mut R| {
        holder.permissions_mut().boundary = Some(id);
        Ok(())
    })
}

pub(super) fn delete_boundary<R: Resource + PolicyHolder>(
    scope: &Scope<'_>,
    transaction: &mut Transaction<'_>,
) -> Result {
    entities::edit(scope, transaction, |holder: &mut R| {
        if holder.permissions_mut().boundary.take().is_none() {
            let message = format!(
                "The {} {} has no permissions boundary.",
                R::KIND,
                holder.entity().name
            );
            return Err(QueryError::new(ErrorCode::NoSuchEntity, message));
        }
        Ok(())
    })
}

/// Lists the users, groups and roles that use a policy.
pub(super) fn list_holders(scope: &Scope<'_>) -> Result {
    let mut pager = Pager::new(scope.params)?;
    let groups = holders::<Group>(scope, &mut pager)?;
    let users = holders::<User>(scope, &mut pager)?;
    let roles = holders::<Role>(scope, &mut pager)?;
    Ok(pager.reply(|xml| {
        write_list(xml, "PolicyGroups", groups, entities::write_name_and_id);
        write_list(xml, "PolicyUsers", users, entities::write_name_and_id);
        write_list(xml, "PolicyRoles", roles, entities::write_name_and_id);
    }))
}

fn holders<'a, R: Resource + PolicyHolder>(
    scope: &Scope<'a>,
    pager: &mut Pager<'a>,
) -> Result<Vec<&'a R>> {
    let id = &scope.existing::<ManagedPolicy>()?.entity.id;
    let prefix = entities::path_prefix(scope)?;
    let usage = UsageFilter::of(scope)?;
    let kind = scope
        .params
        .choice("EntityFilter", entities::ENTITY_TYPES)?;
    Ok(
        pager.records(scope.directory, scope.account(), |holder: &R| {
            kind.is_none_or(|kind| kind == R::NOUN)
                && holder.entity().path.starts_with(prefix)
                && usage.accepts(
                    holder.permissions().attached.contains(id),
                    holder.boundary() == Some(id),
                )
        }),
    )
}

/// Value of the parameter `PolicyUsageFilter`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum UsageFilter {
    Any,
    Attached,
    Boundary,
}

impl UsageFilter {
    pub(super) fn of(scope: &Scope<'_>) -> Result<Self> {
        let choices = ["PermissionsPolicy", "PermissionsBoundary"];
        Ok(match scope.params.choice("PolicyUsageFilter", &choices)? {
            None => Self::Any,
            Some("PermissionsPolicy") => Self::Attached,
            Some(_) => Self::Boundary,
        })
    }

    /// Whether the caller's account uses a policy in this way.
    pub(super) fn finds(self, scope: &Scope<'_>, policy: &ManagedPolicy) -> bool {
        let usage = scope
            .directory
            .policy_usage(scope.account(), &policy.entity.id);
        self.accepts(usage.attachments > 0, usage.boundaries > 0)
    }

    const fn accepts(self, is_attached: bool, is_boundary: bool) -> bool {
        match self {
            Self::Any => is_attached || is_boundary,
            Self::Attached => is_attached,
            Self::Boundary => is_boundary,
        }
    }
}

/// Returns the id of the policy in the optional parameter `PermissionsBoundary`.
pub(super) fn requested_boundary(scope: &Scope<'_>) -> Result<Option<String>> {
    let Some(arn) = scope.params.optional("PermissionsBoundary", Rule::ARN)? else {
        return Ok(None);
    };
    let policy = scope
        .by_arn::<ManagedPolicy>(arn)
        .ok_or_else(|| no_such_entity("policy", arn))?;
    Ok(Some(policy.entity.id.clone()))
}

pub(super) fn attached<'a>(scope: &Scope<'a>, permissions: &Permissions) -> Vec<&'a ManagedPolicy> {
    let ids = permissions.attached.iter();
    ids.filter_map(|id| scope.directory.get(id)).collect()
}

pub(super) fn write_attached(
    scope: &Scope<'_>,
    xml: &mut XmlWriter,
    name: &str,
    policies: Vec<&ManagedPolicy>,
) {
    write_list(xml, name, policies, |xml, policy| {
        xml.text("PolicyName", &policy.entity.name);
        xml.text("PolicyArn", &scope.directory.arn(policy));
    });
}

pub(super) fn write_boundary(scope: &Scope<'_>, xml: &mut XmlWriter, policy_id: Option<&str>) {
    if let Some(policy) = policy_id.and_then(|id| scope.directory.get::<ManagedPolicy>(id)) {
        xml.open("PermissionsBoundary");
        xml.text("PermissionsBoundaryType", "Policy");
        xml.text("PermissionsBoundaryArn", &scope.directory.arn(policy));
        xml.close("PermissionsBoundary");
    }
}
