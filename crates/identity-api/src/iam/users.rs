//! Actions on users.

use cairn_identity::minio::ROOT_STAND_IN;
use cairn_identity::{Transaction, User, UserKind};

use super::entities::{self, Resource, Selector};
use super::scope::Scope;
use super::{Result, attachments, tags};
use crate::query::{Alphabet, ErrorCode, QueryError, Reply, Rule};

impl Resource for User {
    const NOUN: &'static str = "User";
    const SELECTOR: Selector = Selector::Name("UserName");
    const NAME: Rule = Rule::new(1, 64, Alphabet::NAME);

    /// Returns the value of `aws:userid`.
    fn public_id(&self) -> &str {
        match self.kind() {
            UserKind::Iam => &self.entity.id,
            UserKind::Standalone | UserKind::AccountRoot => &self.entity.name,
        }
    }

    fn boundary(&self) -> Option<&str> {
        self.permissions.boundary.as_deref()
    }

    fn step_before_deletion(&self, _: &Scope<'_>) -> Option<&'static str> {
        entities::step_for_policies(&self.permissions)
            .or((!self.keys.is_empty()).then_some("delete access keys"))
            .or((!self.groups.is_empty()).then_some("remove the user from all groups"))
    }
}

pub(super) fn create(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    entities::create(scope, transaction, |user: &mut User| {
        user.permissions.boundary = attachments::requested_boundary(scope)?;
        tags::add_requested(scope, user)
    })
}

pub(super) fn rename(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let user: &User = scope.existing()?;
    let becomes_stand_in =
        user.is_from_minio() && scope.params.get("NewUserName") == Some(ROOT_STAND_IN);
    if user.is_root_stand_in() || becomes_stand_in {
        require_root_for_stand_in(scope)?;
    }
    entities::rename::<User>(scope, transaction)
}

/// Checks a change by which the cluster's root could get a service account.
pub(super) fn require_root_for_stand_in(scope: &Scope<'_>) -> Result<()> {
    if scope.caller.acts_for_cluster_root() {
        return Ok(());
    }
    let message = format!(
        "The keys of {ROOT_STAND_IN} belong to the root user. Only the root user can add one, or change who has this name."
    );
    Err(QueryError::new(ErrorCode::AccessDenied, message))
}

pub(super) fn get(scope: &Scope<'_>) -> Result {
    Ok(match named_or_calling(scope)? {
        Some(user) if user.kind() != UserKind::AccountRoot => entities::describe(scope, user),
        root => Reply::new(|xml| {
            xml.open("User");
            xml.text("UserId", scope.caller.user_id());
            xml.text("Arn", scope.caller.arn());
            entities::write_time(
                xml,
                "CreateDate",
                root.map_or(0, |root| root.entity.created_ms),
            );
            xml.close("User");
        }),
    })
}

/// Returns the user in the optional parameter `UserName`, or else the result of [`calling_user`].
pub(super) fn named_or_calling<'a>(scope: &Scope<'a>) -> Result<Option<&'a User>> {
    match scope.params.get("UserName") {
        Some(_) => scope.existing().map(Some),
        None => calling_user(scope),
    }
}

/// Returns the caller's record; `None` for the cluster's root user, which has none. Fails for a role.
pub(super) fn calling_user<'a>(scope: &Scope<'a>) -> Result<Option<&'a User>> {
    let user = scope
        .signer
        .user_id()
        .and_then(|id| scope.directory.get(id));
    if user.is_none() && !scope.caller.acts_for_cluster_root() {
        let message = "Must specify userName when calling with non-User credentials";
        return Err(QueryError::new(ErrorCode::ValidationError, message));
    }
    Ok(user)
}
