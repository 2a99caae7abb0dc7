//! Decides the requests that `cairn admin explain` describes, with the functions that decide real ones.

mod caller;
mod conditions;
mod mistakes;
mod rules;
mod sign_on;

use std::sync::Arc;

use cairn_access_admin::grants::Grants;
use cairn_admin::explain::{Explainer, Explanation, Question, Statement};
use cairn_admin_api::ChangeError;
use cairn_cluster_client::{Buckets, MetaClient};
use cairn_config::{S3Section, Toggle};
use cairn_identity::{Directory, IdentityService, ManagedPolicy, Topic};
use cairn_identity_api::{ApiAction, sts};
use cairn_policy::authorization::{Decision, TrustCaller};
use cairn_policy::context::Context;
use cairn_policy::{Action, Arn, Identity, Resource};
use cairn_s3::code::Code;
use cairn_s3::operations::Operation;
use cairn_types::name::{BucketName, ObjectKey};

use caller::Caller;

/// Actions of signed requests that the trust policy of a role decides.
const TRUST_ACTIONS: [Action; 3] = [
    Action::new("sts:AssumeRole"),
    Action::new("sts:TagSession"),
    Action::new("sts:SetSourceIdentity"),
];

/// Sources of everything that a decision depends on.
struct Decider {
    meta: MetaClient,
    identities: IdentityService,
    s3: S3Section,
}

/// Returns the function that serves `cairn admin explain`.
pub(crate) fn explainer(meta: MetaClient, identities: IdentityService, s3: S3Section) -> Explainer {
    let decider = Arc::new(Decider {
        meta,
        identities,
        s3,
    });
    Arc::new(move |question| {
        let decider = Arc::clone(&decider);
        Box::pin(async move { decider.explain(question).await })
    })
}

/// Returns the list of grants, which decides with the same rules and assumptions as `explainer`.
pub(crate) fn grants(meta: MetaClient, identities: IdentityService, s3: S3Section) -> Grants {
    let decider = Decider {
        meta,
        identities: identities.clone(),
        s3,
    };
    Grants::new(identities, Arc::new(decider))
}

impl Decider {
    async fn explain(&self, question: Question) -> Result<Explanation, ChangeError> {
        let action = parse_action(&question.action)?;
        let directory = self.identities.latest().await?;
        let user = question.user.as_str();
        let resource = question.resource.as_str();
        let federated = sign_on::find_user(user, action, resource)?;
        let caller = match federated {
            Some(_) => Caller::UNSIGNED,
            None => Caller::find(&self.identities, &directory, user)?,
        };
        let identity = caller.identity.as_ref();
        let now = self.meta.clock().now();
        let keys =
            conditions::complete(question.context, action, identity.is_some(), &self.s3, now)?;
        let context = conditions::parse(&keys)?;
        let (decision, key_obstacle, resource) = if is_of_s3(action) {
            self.decide_s3(identity, action, resource, &context).await?
        } else {
            let sender = identity
                .map(TrustCaller::Signed)
                .or(federated.as_ref().map(TrustCaller::Web));
            let sender = sender
                .ok_or_else(|| ChangeError::refused(format!("{action} needs a signed request")))?;
            (
                decide_iam(&directory, sender, action, resource, &context)?,
                None,
                resource.to_owned(),
            )
        };
        let usable = self
            .usable_bucket(identity, action, &decision, &context)
            .await?;
        let buckets = Buckets::new(self.meta.clone());
        let request = Explanation {
            mistakes: mistakes::find(&buckets, identity, action, &resource).await,
            principal: identity.map_or(user, Identity::arn).to_owned(),
            action: action.to_string(),
            resource,
            context: keys,
            ..Explanation::default()
        };
        let (reason, cause) = describe(&decision, usable.as_ref());
        let rejection = caller
            .rejection
            .map(|reason| ("credentials", reason.to_string()));
        Ok(
            match rejection.or(key_obstacle.map(|reason| ("kms-key", reason))) {
                Some((layer, reason)) => Explanation {
                    layer: layer.to_owned(),
                    reason: format!("denied: {reason}"),
                    cause: reason,
                    ..request
                },
                None => Explanation {
                    allowed: decision.is_allowed() || usable.is_some(),
                    layer: decision.layer().to_owned(),
                    statement: decision.statement().map(|(policy, name)| Statement {
                        policy: policy.to_owned(),
                        index: name.index,
                        sid: name.sid.clone(),
                    }),
                    reason,
                    cause,
                    ..request
                },
            },
        )
    }

    /// Returns a bucket that `ListBuckets` shows although `decision` lacks the permission to list all buckets.
    async fn usable_bucket(
        &self,
        identity: Option<&Identity>,
        action: Action,
        decision: &Decision,
        context: &Context,
    ) -> Result<Option<BucketName>, ChangeError> {
        let searches = action == Operation::ListBuckets.row().action
            && self.s3.list_usable_buckets != Toggle::Off
            && matches!(decision, Decision::Deny(reason) if !reason.is_final());
        let Some(identity) = identity.filter(|_| searches) else {
            return Ok(None);
        };
        let buckets = Buckets::new(self.meta.clone());
        let found =
            cairn_gateway::first_usable_bucket(&buckets, &self.identities, identity, context);
        found
            .await
            .map_err(|error| ChangeError::Unavailable(error.s3_error.to_string()))
    }

    /// Returns the decision, any obstacle of a KMS key, and the ARN of the resource.
    async fn decide_s3(
        &self,
        identity: Option<&Identity>,
        action: Action,
        typed: &str,
        context: &Context,
    ) -> Result<(Decision, Option<String>, String), ChangeError> {
        let path = ["arn:aws:s3:::", "s3://"]
            .iter()
            .find_map(|prefix| typed.strip_prefix(prefix))
            .unwrap_or(typed);
        let (name, key) = path.split_once('/').unwrap_or((path, ""));
        let bucket = (path != "*")
            .then(|| BucketName::parse(name))
            .transpose()
            .map_err(ChangeError::refused)?;
        let key = (!key.is_empty())
            .then(|| ObjectKey::parse(key))
            .transpose()
            .map_err(ChangeError::refused)?;
        let resource = match (&bucket, &key) {
            (None, _) => Resource::Service,
            (Some(bucket), None) => Resource::Bucket(bucket),
            (Some(bucket), Some(key)) => Resource::Object(bucket, key),
        };
        if !action.applies_to(resource) {
            return Err(ChangeError::refused(format!(
                "{action} does not apply to {typed}: give BUCKET/KEY for actions on objects, BUCKET for those on buckets, \
                 and * for s3:ListAllMyBuckets"
            )));
        }
        let decided = cairn_gateway::explain(
            &self.identities,
            &self.s3.region,
            identity,
            action,
            resource,
            context,
        )
        .await;
        let (decision, key_obstacle) = decided.map_err(|error| match error.s3_error.code() {
            Code::NoSuchBucket => ChangeError::NoSuch(format!("bucket {name} does not exist")),
            code if code.status().is_client_error() => ChangeError::refused(error.s3_error),
            _ => {
                ChangeError::Unavailable(error.cause.unwrap_or_else(|| error.s3_error.to_string()))
            }
        })?;
        Ok((decision, key_obstacle, resource.to_string()))
    }
}

/// Decides an action of IAM or STS.
fn decide_iam(
    directory: &Directory,
    caller: TrustCaller<'_>,
    action: Action,
    resource: &str,
    context: &Context,
) -> Result<Decision, ChangeError> {
    if resource != "*"
        && Arn::parse(resource).is_none()
        && Topic::parse_arn(resource).is_none()
        && directory.by_arn::<ManagedPolicy>(resource).is_none()
    {
        return Err(ChangeError::refused(format!(
            "the resource must be * or an ARN such as arn:aws:iam::000000000000:role/NAME, not {resource:?}"
        )));
    }
    if let TrustCaller::Signed(identity) = caller
        && !TRUST_ACTIONS.contains(&action)
    {
        return Ok(cairn_identity_api::explain(
            directory, identity, action, resource, context,
        ));
    }
    sts::explain_assume_role(directory, caller, action, resource, context)?
        .ok_or_else(|| ChangeError::NoSuch(format!("role {resource} does not exist")))
}

fn parse_action(typed: &str) -> Result<Action, ChangeError> {
    let mut others = ApiAction::all()
        .map(ApiAction::permission)
        .chain(TRUST_ACTIONS)
        .chain([Topic::PUBLISH]);
    let found = Action::s3(typed)
        .or_else(|| others.find(|action| action.as_str().eq_ignore_ascii_case(typed)));
    if found.is_none()
        && let Some(meant) = cairn_policy::policy::intended_action(typed)
    {
        return Err(ChangeError::refused(format!(
            "cannot explain the action {typed:?}: did you mean {meant}?"
        )));
    }
    found.ok_or_else(|| ChangeError::refused(format!(
        "cannot explain the action {typed:?}: name one of S3, IAM, STS or SNS as policies spell it, such as s3:GetObject, \
         s3:ListBucket, iam:CreateUser or sts:AssumeRole"
    )))
}

fn is_of_s3(action: Action) -> bool {
    action.as_str().starts_with("s3:")
}

/// Returns the `reason` and the `cause` of an explanation. `usable` is a bucket that the caller sees in spite of a denial.
fn describe(decision: &Decision, usable: Option<&BucketName>) -> (String, String) {
    if let Some(bucket) = usable {
        let cause = format!(
            "only for the buckets that the caller may use, such as {bucket} (s3.list_usable_buckets)"
        );
        return (format!("allowed {cause}"), cause);
    }
    let cause = match decision {
        Decision::Allow(reason) => reason.to_string(),
        Decision::Deny(reason) => reason.to_string(),
    };
    (decision.to_string(), cause)
}
