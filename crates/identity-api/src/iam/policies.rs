//! Actions on managed policies and their versions.

use cairn_identity::{AWS_ACCOUNT, ManagedPolicy, PolicyVersion, Transaction};
use cairn_policy::policy::Attachment;
use cairn_s3::xml::writer::XmlWriter;

use super::attachments::UsageFilter;
use super::entities::{self, DESCRIPTION, Resource, Selector};
use super::pager::Pager;
use super::scope::{Scope, no_such_entity};
use super::{Result, tags};
use crate::document;
use crate::query::{Alphabet, ErrorCode, QueryError, Reply, Rule, write_list};

const VERSION_ID: Rule = Rule::new(2, 32, Alphabet::Word(".-"));

impl Resource for ManagedPolicy {
    const NOUN: &'static str = "Policy";
    const SELECTOR: Selector = Selector::Arn("PolicyArn");

    fn step_before_deletion(&self, scope: &Scope<'_>) -> Option<&'static str> {
        if UsageFilter::Attached.finds(scope, self) {
            Some("detach the policy from all users, groups and roles")
        } else if UsageFilter::Boundary.finds(scope, self) {
            Some("stop using the policy as a permissions boundary")
        } else {
            (self.versions.len() > 1).then_some("delete all versions except the default")
        }
    }

    fn write_own_summary(&self, scope: &Scope<'_>, xml: &mut XmlWriter) {
        let usage = scope
            .directory
            .policy_usage(scope.account(), &self.entity.id);
        xml.text("DefaultVersionId", &version_id(self.default_version));
        xml.value("AttachmentCount", &usage.attachments);
        xml.value("PermissionsBoundaryUsageCount", &usage.boundaries);
        xml.value("IsAttachable", &true);
        if let Some(newest) = self.versions.last() {
            entities::write_time(xml, "UpdateDate", newest.created_ms);
        }
    }

    fn write_own_details(&self, _: &Scope<'_>, xml: &mut XmlWriter) {
        if !self.description.is_empty() {
            xml.text("Description", &self.description);
        }
    }
}

pub(super) fn create(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let document = scope.document("PolicyDocument", Attachment::Identity)?;
    let description = scope.params.optional("Description", DESCRIPTION)?;
    entities::create(scope, transaction, |policy: &mut ManagedPolicy| {
        description
            .unwrap_or_default()
            .clone_into(&mut policy.description);
        policy.add_version(document, policy.entity.created_ms);
        tags::add_requested(scope, policy)
    })
}

pub(super) fn list(scope: &Scope<'_>) -> Result {
    let accounts: &[&str] = match scope.params.choice("Scope", &["All", "AWS", "Local"])? {
        Some("AWS") => &[AWS_ACCOUNT],
        Some("Local") => &[scope.account()],
        _ => &[scope.account(), AWS_ACCOUNT],
    };
    let prefix = entities::path_prefix(scope)?;
    let usage = UsageFilter::of(scope)?;
    let only_used = scope.params.flag("OnlyAttached")? || usage != UsageFilter::Any;
    let keep = |policy: &ManagedPolicy| {
        policy.entity.path.starts_with(prefix) && (!only_used || usage.finds(scope, policy))
    };
    let mut pager = Pager::new(scope.params)?;
    let page = accounts
        .iter()
        .flat_map(|account| pager.records(scope.directory, account, keep))
        .collect();
    Ok(pager.reply(|xml| entities::write_summaries(scope, xml, "Policies", page)))
}

pub(super) fn create_version(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let document = scope.document("PolicyDocument", Attachment::Identity)?;
    let mut policy = scope.existing::<ManagedPolicy>()?.clone();
    scope.require_unchanged(|replaced| replaced.matches_default_of(&policy))?;
    let number = policy.add_version(document, transaction.now().as_millis());
    if scope.params.flag("SetAsDefault")? {
        policy.default_version = number;
    }
    let version = policy.version(number).expect("the version was added above");
    let reply = Reply::new(|xml| {
        xml.open("PolicyVersion");
        write_version_summary(xml, &policy, version);
        xml.close("PolicyVersion");
    });
    transaction.put(policy)?;
    Ok(reply)
}

pub(super) fn get_version(scope: &Scope<'_>) -> Result {
    let policy = scope.existing()?;
    let version = requested_version(scope, policy)?;
    Ok(Reply::new(|xml| {
        xml.open("PolicyVersion");
        write_version(xml, policy, version);
        xml.close("PolicyVersion");
    }))
}

/// Lists the versions of a policy, newest first.
pub(super) fn list_versions(scope: &Scope<'_>) -> Result {
    let policy = scope.existing::<ManagedPolicy>()?;
    let mut pager = Pager::new(scope.params)?;
    let page = pager.items(&policy.versions, |version| {
        format!("{:08x}", u32::MAX - version.number)
    });
    Ok(pager.reply(|xml| {
        write_list(xml, "Versions", page, |xml, version| {
            write_version_summary(xml, policy, version);
        });
    }))
}

pub(super) fn set_default_version(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    entities::edit(scope, transaction, |policy: &mut ManagedPolicy| {
        policy.default_version = requested_version(scope, policy)?.number;
        Ok(())
    })
}

pub(super) fn delete(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    existing(scope, "was not found")?;
    entities::delete::<ManagedPolicy>(scope, transaction)
}

/// Returns the policy that the request selects. `absence` ends the message for a missing one, which AWS words
/// differently for each action.
pub(super) fn existing<'a>(scope: &Scope<'a>, absence: &str) -> Result<&'a ManagedPolicy> {
    let (arn, policy) = scope.select()?;
    policy
        .ok_or_else(|| QueryError::new(ErrorCode::NoSuchEntity, format!("Policy {arn} {absence}.")))
}

pub(super) fn delete_version(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    entities::edit(scope, transaction, |policy: &mut ManagedPolicy| {
        let number = requested_version(scope, policy)?.number;
        if number == policy.default_version {
            let message = "Cannot delete the default version of a policy.";
            return Err(QueryError::new(ErrorCode::DeleteConflict, message));
        }
        policy.versions.retain(|version| version.number != number);
        Ok(())
    })
}

pub(super) fn write_version(xml: &mut XmlWriter, policy: &ManagedPolicy, version: &PolicyVersion) {
    document::write(xml, "Document", &version.effective_document());
    write_version_summary(xml, policy, version);
}

fn write_version_summary(xml: &mut XmlWriter, policy: &ManagedPolicy, version: &PolicyVersion) {
    xml.text("VersionId", &version_id(version.number));
    xml.value(
        "IsDefaultVersion",
        &(version.number == policy.default_version),
    );
    entities::write_time(xml, "CreateDate", version.created_ms);
}

fn requested_version<'a>(
    scope: &Scope<'_>,
    policy: &'a ManagedPolicy,
) -> Result<&'a PolicyVersion> {
    let id = scope.params.required("VersionId", VERSION_ID)?;
    let version = policy
        .versions
        .iter()
        .find(|version| version_id(version.number) == id);
    version.ok_or_else(|| no_such_entity("policy version", id))
}

fn version_id(number: u32) -> String {
    format!("v{number}")
}
