//! Decisions about requests that are not made.

use cairn_identity::{Directory, Role, Topic, User};
use cairn_policy::authorization::{AllowReason, Decision, decide_action};
use cairn_policy::context::Context;
use cairn_policy::grants::inline::POLICY_NAME;
use cairn_policy::{Action, Identity, Subject};
use cairn_s3::xml::writer::XmlWriter;

use super::authorize::keys_of_target;
use super::pager::Pager;
use super::scope::{Scope, no_such_entity};
use super::{ACTIONS, Result, target};
use crate::ApiAction;
use crate::query::{Alphabet, ErrorCode, Params, QueryError, Rule, write_list};

const TEXT: Rule = Rule::new(0, 2_048, Alphabet::Printable);

/// Maximum length of each list in a request.
const LIST_LEN_MAX: usize = 64;

/// Maximum number of decisions in a page. Each costs as much as the authorization of a request.
const DECISIONS_PER_PAGE: u32 = 25;

/// Parameters that would change the results, and so must not be ignored.
const UNSUPPORTED: [&str; 7] = [
    "CallerArn",
    "PermissionsBoundaryPolicyInputList",
    "PolicyExclusionList",
    "PolicyInputList",
    "ResourceHandlingOption",
    "ResourceOwner",
    "ResourcePolicy",
];

/// Decides an action by the identity's own policies, as a call to IAM would. If `resource` is the ARN of a
/// stored entity, its tags and its boundary are condition keys, unless `context` has other values for them.
/// For a topic, its policy counts too.
pub fn explain(
    directory: &Directory,
    identity: &Identity,
    action: Action,
    resource: &str,
    context: &Context,
) -> Decision {
    if action.as_str().starts_with("sns:") && Topic::parse_arn(resource).is_some() {
        return directory.decide_on_topic(&Some(identity).into(), action, resource, context);
    }
    let target = target::by_arn(directory, identity.account().as_str(), resource);
    let row = ACTIONS.iter().find(|row| row.permission == action);
    let mut keys = keys_of_target(directory, &target, row.map_or(&[], |row| row.checks));
    keys.overlay(context);
    decide_action(identity, action, &target.arn, &keys)
}

pub(super) fn principal_policy(scope: &Scope<'_>) -> Result {
    let params = scope.params;
    for name in UNSUPPORTED {
        // Only an absent or empty value passes as a list without members.
        if params.members(name, 0).is_err() {
            return Err(invalid_input(format!(
                "The parameter {name} is not supported."
            )));
        }
    }
    let identity = principal(scope)?;
    let context = requested_context(params)?;
    let mut resources = params.list("ResourceArns", LIST_LEN_MAX, TEXT)?;
    if resources.is_empty() {
        resources.push("*");
    }
    params.require_list("ActionNames")?;
    let mut requests = Vec::new();
    for name in params.list("ActionNames", LIST_LEN_MAX, TEXT)? {
        let action =
            Action::s3(name).or_else(|| ApiAction::by_permission(name).map(ApiAction::permission));
        let action = action
            .ok_or_else(|| invalid_input(format!("{name} is not an action of S3, IAM or STS.")))?;
        requests.extend(resources.iter().map(|resource| (action, *resource)));
    }
    let mut pager = Pager::new(params)?.at_most(DECISIONS_PER_PAGE);
    let page = pager.items(requests.into_iter().enumerate(), |(index, _)| {
        format!("{index:08}")
    });
    Ok(pager.reply(|xml| {
        write_list(
            xml,
            "EvaluationResults",
            page,
            |xml, (_, (action, resource))| {
                xml.text("EvalActionName", action.as_str());
                xml.text("EvalResourceName", resource);
                write_decision(
                    xml,
                    &identity,
                    &explain(scope.directory, &identity, action, resource, &context),
                );
            },
        );
    }))
}

fn principal(scope: &Scope<'_>) -> Result<Identity> {
    let arn = scope.params.required("PolicySourceArn", Rule::ARN)?;
    if let Some(user) = scope.by_arn::<User>(arn) {
        return Ok(scope.identities.user_identity(scope.directory, user)?);
    }
    let role = scope
        .by_arn::<Role>(arn)
        .ok_or_else(|| no_such_entity("user or role", arn))?;
    Ok(scope.identities.role_identity(scope.directory, role)?)
}

/// Returns the keys in `ContextEntries`. Their types are not needed, because each operator converts text.
fn requested_context(params: &Params) -> Result<Context> {
    let mut context = Context::new();
    for entry in params.members("ContextEntries", LIST_LEN_MAX)? {
        let key = params.required(&format!("{entry}.ContextKeyName"), TEXT)?;
        for value in params.list(&format!("{entry}.ContextKeyValues"), LIST_LEN_MAX, TEXT)? {
            context
                .add_checked(key, value)
                .map_err(|error| invalid_input(error.to_string()))?;
        }
    }
    Ok(context)
}

fn write_decision(xml: &mut XmlWriter, identity: &Identity, decision: &Decision) {
    let word = match decision {
        Decision::Allow(_) => "allowed",
        Decision::Deny(reason) if reason.is_explicit() => "explicitDeny",
        Decision::Deny(_) => "implicitDeny",
    };
    xml.text("EvalDecision", word);
    let source = match decision {
        Decision::Allow(AllowReason::Grant(_)) => source_of_grants(identity),
        _ => decision.statement().map(|(policy, _)| policy.to_owned()),
    };
    write_list(xml, "MatchedStatements", source, |xml, policy| {
        xml.text("SourcePolicyId", &policy);
    });
}

/// Names the policy with the grants as decisions name other inline policies.
fn source_of_grants(identity: &Identity) -> Option<String> {
    let (kind, name) = match identity.subject() {
        Subject::User(user) => ("user", user.name.as_str()),
        Subject::Standalone { id, .. } => ("user", id.as_str()),
        Subject::Role(role) => ("role", role.name.as_str()),
        Subject::ClusterRoot(_) | Subject::AccountRoot(_) => return None,
    };
    Some(format!("{POLICY_NAME} of {kind} {name}"))
}

fn invalid_input(message: String) -> QueryError {
    QueryError::new(ErrorCode::InvalidInput, message)
}
