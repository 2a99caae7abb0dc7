//! Authorization of a call, and the condition keys of IAM.
//!
//! Source: AWS, "Actions, resources, and condition keys for AWS Identity and Access Management".

use cairn_identity::{Directory, ManagedPolicy, Tag};
use cairn_policy::Action;
use cairn_policy::authorization::{Decision, DenyReason, decide_action, disclose_action};
use cairn_policy::context::Context;

use super::scope::Scope;
use super::target::Target;
use super::{IamAction, Result, tags};
use crate::failure::access_denied;
use crate::query::{ErrorCode, QueryError, Rule};

const BOUNDARY_KEY: &str = "iam:PermissionsBoundary";

/// Part of the authorization that only some actions have. A parameter becomes a condition key only for the
/// actions that use it: otherwise, a caller could satisfy a condition with a parameter that has no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    /// `iam:PermissionsBoundary` is the boundary that the target has.
    Boundary,
    /// `iam:PermissionsBoundary` is the boundary that the request sets.
    NewBoundary,
    /// `iam:PolicyARN` is the policy that is attached or detached.
    PolicyArn,
    /// `aws:RequestTag/KEY` and `aws:TagKeys` are the tags that the request sets.
    Tags,
    /// Like `Tags`, and a request with tags also needs this permission.
    InitialTags(&'static str),
    /// `aws:TagKeys` has the keys that the request removes.
    TagKeys,
}

/// Checks all permissions that a call needs. Returns the ARN of its target.
pub(super) fn authorize(action: &IamAction, scope: &Scope<'_>) -> Result<String> {
    let target = (action.target)(scope)?;
    let mut context = scope.context.clone();
    context.overlay(&keys_of_target(scope.directory, &target, action.checks));
    let mut permissions = vec![action.permission];
    for check in action.checks {
        permissions.extend(check.apply(scope, &mut context)?);
    }
    for permission in permissions {
        for arn in std::iter::once(&target.arn).chain(&target.new_arn) {
            if let Decision::Deny(reason) = decide_action(&scope.caller, permission, arn, &context)
            {
                return Err(denial(scope, permission, &target.label, &reason));
            }
        }
    }
    Ok(target.arn)
}

/// Creates the error for a denial. The reason can depend on the target's path and tags, so it is hidden from
/// callers who may not simulate their policies.
fn denial(
    scope: &Scope<'_>,
    permission: Action,
    resource: &str,
    reason: &DenyReason,
) -> QueryError {
    let denied_by = disclose_action(&scope.caller, scope.context, reason);
    if denied_by.is_none() && *reason != DenyReason::NotForSession {
        return access_denied(&scope.caller, permission, resource);
    }
    let message = reason.message(&scope.caller, permission, resource);
    QueryError::new(ErrorCode::AccessDenied, message).with_denied_by(denied_by)
}

/// Returns the condition keys that describe a stored entity.
pub(super) fn keys_of_target(
    directory: &Directory,
    target: &Target<'_>,
    checks: &[Check],
) -> Context {
    let mut context = Context::new();
    if let Some(entity) = target.entity {
        context.add_resource_tags(&Tag::pairs(&entity.tags));
    }
    if checks.contains(&Check::Boundary)
        && let Some(policy) = target
            .boundary
            .and_then(|id| directory.get::<ManagedPolicy>(id))
    {
        context.add_text(BOUNDARY_KEY, &directory.arn(policy));
    }
    context
}

impl Check {
    /// Adds the condition keys that come from parameters. Returns a further permission that the call needs.
    fn apply(self, scope: &Scope<'_>, context: &mut Context) -> Result<Option<Action>> {
        match self {
            Self::Boundary => {}
            Self::NewBoundary => add_policy(scope, "PermissionsBoundary", BOUNDARY_KEY, context)?,
            Self::PolicyArn => add_policy(scope, "PolicyArn", "iam:PolicyARN", context)?,
            Self::Tags | Self::InitialTags(_) => {
                let tags = tags::requested(scope)?;
                context.add_request_tags(&Tag::pairs(&tags));
                if let Self::InitialTags(permission) = self
                    && !tags.is_empty()
                {
                    return Ok(Some(Action::new(permission)));
                }
            }
            Self::TagKeys => {
                for key in scope.params.tag_keys()? {
                    context.add_text("aws:TagKeys", key);
                }
            }
        }
        Ok(None)
    }
}

/// Sets a key to the ARN of the policy in a parameter, in the stored spelling if the policy exists.
fn add_policy(scope: &Scope<'_>, parameter: &str, key: &str, context: &mut Context) -> Result<()> {
    if let Some(arn) = scope.params.optional(parameter, Rule::ARN)? {
        let stored = scope
            .by_arn::<ManagedPolicy>(arn)
            .map(|policy| scope.directory.arn(policy));
        context.add_text(key, stored.as_deref().unwrap_or(arn));
    }
    Ok(())
}
