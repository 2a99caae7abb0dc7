//! Actions on roles and their trust policies.

use std::ops::RangeInclusive;

use cairn_identity::{Role, Transaction, Trust};
use cairn_policy::Convention;
use cairn_policy::policy::Attachment;
use cairn_s3::xml::writer::XmlWriter;

use super::entities::{self, DESCRIPTION, Resource, Selector};
use super::scope::Scope;
use super::{Result, attachments, tags};
use crate::document;
use crate::query::{Alphabet, Reply, Rule};

/// Allowed values of `MaxSessionDuration`. The lowest is the default.
const MAX_SESSION_SECONDS: RangeInclusive<u32> = 3_600..=43_200;

impl Resource for Role {
    const NOUN: &'static str = "Role";
    const SELECTOR: Selector = Selector::Name("RoleName");
    const NAME: Rule = Rule::new(1, 64, Alphabet::NAME);

    fn boundary(&self) -> Option<&str> {
        self.permissions.boundary.as_deref()
    }

    fn step_before_deletion(&self, _: &Scope<'_>) -> Option<&'static str> {
        entities::step_for_policies(&self.permissions)
    }

    fn write_own_summary(&self, scope: &Scope<'_>, xml: &mut XmlWriter) {
        document::write(
            xml,
            "AssumeRolePolicyDocument",
            &scope.directory.trust_document(self),
        );
        if !self.description.is_empty() {
            xml.text("Description", &self.description);
        }
        if has_session_fields(scope, self) {
            xml.value("MaxSessionDuration", &self.max_session_seconds);
        }
    }

    fn write_own_details(&self, scope: &Scope<'_>, xml: &mut XmlWriter) {
        if !has_session_fields(scope, self) {
            return;
        }
        xml.open("RoleLastUsed");
        if let Some(last_use) = scope.directory.role_last_use(self) {
            entities::write_time(xml, "LastUsedDate", last_use.time_ms);
            xml.optional_text("Region", scope.region);
        }
        xml.close("RoleLastUsed");
    }
}

/// Whether a reply has `MaxSessionDuration` and `RoleLastUsed`. AWS omits both for a role that is being created.
fn has_session_fields(scope: &Scope<'_>, role: &Role) -> bool {
    scope.dialect.convention() == Convention::Ceph
        || scope.directory.get::<Role>(&role.entity.id).is_some()
}

pub(super) fn create(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    entities::create(scope, transaction, |role: &mut Role| {
        role.trust = requested_trust(scope, "AssumeRolePolicyDocument")?;
        role.permissions.boundary = attachments::requested_boundary(scope)?;
        role.max_session_seconds = *MAX_SESSION_SECONDS.start();
        apply_settings(scope, role)?;
        tags::add_requested(scope, role)
    })
}

pub(super) fn update(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    entities::edit(scope, transaction, |role| apply_settings(scope, role))?;
    // SDKs require an empty `Result` element from this action.
    Ok(Reply::new(|_| {}))
}

pub(super) fn update_description(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let role = Role {
        description: scope
            .params
            .required("Description", DESCRIPTION)?
            .to_owned(),
        ..scope.existing::<Role>()?.clone()
    };
    let reply = entities::describe(scope, &role);
    transaction.put(role)?;
    Ok(reply)
}

pub(super) fn update_trust(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    entities::edit(scope, transaction, |role: &mut Role| {
        scope.require_unchanged(|replaced| {
            replaced.matches(&scope.directory.trust_document(role))
        })?;
        role.trust = requested_trust(scope, "PolicyDocument")?;
        Ok(())
    })
}

fn requested_trust(scope: &Scope<'_>, parameter: &str) -> Result<Trust> {
    let document = scope.document(parameter, Attachment::Trust)?;
    Ok(scope.directory.bind_trust(document)?)
}

fn apply_settings(scope: &Scope<'_>, role: &mut Role) -> Result<()> {
    if let Some(description) = scope.params.optional("Description", DESCRIPTION)? {
        description.clone_into(&mut role.description);
    }
    if let Some(seconds) = scope
        .params
        .number("MaxSessionDuration", MAX_SESSION_SECONDS)?
    {
        role.max_session_seconds = seconds;
    }
    Ok(())
}
