//! Admission of a caller to a role.

use cairn_identity::{Directory, IdentityError, Role, Tag};
use cairn_policy::authorization::{Decision, TrustCaller, TrustRequest, decide_trust};
use cairn_policy::context::Context;
use cairn_policy::{Action, Arn, ArnKind};

use super::request::SessionRequest;
use crate::Call;
use crate::failure::access_denied;
use crate::query::{ErrorCode, Params, QueryError, Rule};

/// Caller who requests a session of a role.
pub(super) struct Applicant<'a> {
    caller: TrustCaller<'a>,
    /// Action of the call itself.
    action: Action,
    /// All actions that the trust policy must allow.
    actions: Vec<Action>,
    pub(super) context: Context,
}

impl<'a> Applicant<'a> {
    pub(super) fn new(
        caller: TrustCaller<'a>,
        call: &Call<'_>,
        request: &SessionRequest<'_>,
    ) -> Self {
        let mut context = request.context(call);
        context.add_text("sts:RoleSessionName", &request.details.name);
        Self {
            caller,
            action: call.action.permission(),
            actions: request.actions(call),
            context,
        }
    }

    /// Returns the role with this ARN if it admits the caller. A missing role gives the same `AccessDenied`.
    pub(super) fn admit<'d>(
        &self,
        directory: &'d Directory,
        arn: &str,
    ) -> Result<&'d Role, QueryError> {
        let role = directory
            .by_arn(arn)
            .ok_or_else(|| self.denial(self.action, arn))?;
        for &action in &self.actions {
            if !decide(directory, role, self.caller, action, &self.context)?.is_allowed() {
                return Err(self.denial(action, arn));
            }
        }
        Ok(role)
    }

    fn denial(&self, action: Action, arn: &str) -> QueryError {
        match self.caller {
            TrustCaller::Signed(identity) => access_denied(identity, action, arn),
            TrustCaller::Web(_) => QueryError::new(
                ErrorCode::AccessDenied,
                format!("Not authorized to perform {action}"),
            ),
        }
    }
}

/// Decides one action of a call for a role as the call itself does. Returns `None` if the role does not exist.
///
/// # Errors
/// When the role's trust policy cannot be read.
pub fn explain_assume_role(
    directory: &Directory,
    caller: TrustCaller<'_>,
    action: Action,
    role_arn: &str,
    context: &Context,
) -> Result<Option<Decision>, IdentityError> {
    let role = directory.by_arn(role_arn);
    role.map(|role| decide(directory, role, caller, action, context))
        .transpose()
}

/// Returns the parameter `RoleArn`, as text and parsed.
pub(super) fn role_arn(params: &Params) -> Result<(&str, Arn), QueryError> {
    let text = params.required("RoleArn", Rule::ARN)?;
    let arn = Arn::parse(text).filter(|arn| arn.kind == ArnKind::Role);
    let invalid = || QueryError::new(ErrorCode::ValidationError, format!("{text} is invalid"));
    Ok((text, arn.ok_or_else(invalid)?))
}

fn decide(
    directory: &Directory,
    role: &Role,
    caller: TrustCaller<'_>,
    action: Action,
    context: &Context,
) -> Result<Decision, IdentityError> {
    let mut all_keys = Context::new();
    all_keys.add_resource_tags(&Tag::pairs(&role.entity.tags));
    all_keys.overlay(context);
    Ok(decide_trust(&TrustRequest {
        caller,
        action,
        role: &directory.arn_of(role),
        policy: &directory.trust_policy(role)?,
        context: &all_keys,
    }))
}
