//! Versions and holders of a managed policy.

use cairn_identity::Limits;

use super::call::Call;
use super::kind::{Entity, Kind};
use super::may;
use super::results::{Page, PolicyVersion, Record, StoredVersion};
use crate::{Command, Context, Document, PageError, Response, link, text};

const LIST_VERSIONS: &str = "iam:ListPolicyVersions";
const LIST_HOLDERS: &str = "iam:ListEntitiesForPolicy";

/// Properties of a managed policy besides its document, as far as the person may read them.
#[derive(Default)]
pub(super) struct Details {
    /// Versions that are not in effect, newest first.
    pub(super) other_versions: Vec<PolicyVersion>,
    /// First page of the users, groups and roles that use the policy.
    pub(super) holders: Option<Page>,
    pub(super) may_delete: bool,
}

impl Details {
    pub(super) async fn load(
        context: &Context,
        policy: Entity<'_>,
        stored: &Record,
    ) -> Result<Self, PageError> {
        let holders = if may(context, LIST_HOLDERS, policy.name).await {
            Some(Page::read(&policy.call(LIST_HOLDERS).send(context).await?))
        } else {
            None
        };
        Ok(Self {
            other_versions: other_versions(context, policy).await?,
            holders,
            may_delete: is_deletable(context, policy, stored).await,
        })
    }

    pub(super) fn holder_entities(&self) -> Vec<Entity<'_>> {
        let mut entities = Vec::new();
        if let Some(page) = &self.holders {
            for (kind, members) in [
                (Kind::Group, &page.PolicyGroups),
                (Kind::Role, &page.PolicyRoles),
                (Kind::User, &page.PolicyUsers),
            ] {
                entities.extend(members.0.iter().map(|member| kind.named(member.name(kind))));
            }
        }
        entities
    }

    /// Returns the version that has to go before another one can be saved.
    pub(super) fn displaced_version(&self) -> Option<&str> {
        let oldest = self.other_versions.get(Limits::POLICY_VERSIONS - 2)?;
        Some(&oldest.VersionId)
    }
}

pub(super) async fn document(
    context: &Context,
    policy: Entity<'_>,
    version: &str,
) -> Result<String, PageError> {
    let call = policy
        .call("iam:GetPolicyVersion")
        .with("VersionId", version);
    let stored = StoredVersion::read(&call.send(context).await?);
    link::decode(&stored.PolicyVersion.Document)
}

pub(super) async fn delete(context: &Context) -> Result<Response, PageError> {
    let policy = Kind::Policy.named(context.query("name"));
    let mut versions = Vec::new();
    // Otherwise IAM refuses the deletion with its reason, and the versions stay.
    if is_deletable(context, policy, &policy.describe(context).await?).await {
        versions = other_versions(context, policy).await?;
    }
    let ids: Vec<_> = versions.iter().map(|version| &*version.VersionId).collect();
    let command =
        send_after_deleting(context, policy, &ids, policy.call("iam:DeletePolicy")).await?;
    Ok(context.done(
        &Kind::Policy.link("people"),
        text::people::did_delete(policy.label()),
        command,
    ))
}

/// Deletes versions of a policy, and then sends `call`. Returns the command line for all of it.
pub(super) async fn send_after_deleting(
    context: &Context,
    policy: Entity<'_>,
    versions: &[&str],
    call: Call,
) -> Result<Option<Command>, PageError> {
    let mut command = call.usable_command(context).await;
    for version in versions {
        let deletion = policy
            .call("iam:DeletePolicyVersion")
            .with("VersionId", version);
        deletion.send(context).await?;
        command = command.map(|last| deletion.command(context).and(last));
    }
    call.send(context).await?;
    Ok(command)
}

async fn is_deletable(context: &Context, policy: Entity<'_>, stored: &Record) -> bool {
    [stored.AttachmentCount, stored.PermissionsBoundaryUsageCount] == [Some(0); 2]
        && !policy.is_built_in()
        && may(context, "iam:DeletePolicy", policy.name).await
}

async fn other_versions(
    context: &Context,
    policy: Entity<'_>,
) -> Result<Vec<PolicyVersion>, PageError> {
    if !may(context, LIST_VERSIONS, policy.name).await {
        return Ok(Vec::new());
    }
    let listing = policy.call(LIST_VERSIONS).list(context).await?;
    let mut versions = listing.members(|page| page.Versions);
    versions.retain(|version| !version.IsDefaultVersion);
    Ok(versions)
}
