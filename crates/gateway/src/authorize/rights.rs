//! Decisions about the requests that a browser could send, so that the console offers only allowed actions.

use std::sync::Arc;

use cairn_policy::authorization::{BucketFacts, Decision, decide, may_operate};
use cairn_policy::context::{Context, Value};
use cairn_policy::policy::Policy;
use cairn_policy::requester::Requester;
use cairn_policy::{Action, Identity, Resource};
use cairn_s3::operations::Operation;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::BucketSettings;
use futures::future::BoxFuture;

use super::action::versioned_action;
use super::context::{add_usual_signature, environment_conditions};
use super::{PermissionCheck, explain};
use crate::rules::BucketRules;
use crate::{ApiError, Browser, Gateway};

/// Rules of a bucket at one moment, for any number of decisions about the requests of one browser.
pub struct BucketRights {
    entry: Arc<BucketEntry>,
    rules: Arc<BucketRules>,
    environment: Context,
}

impl Gateway {
    /// Decides an action of S3, IAM or SNS with the current policies. `identity` is `None` for an anonymous
    /// caller. `further` has the condition keys of the request itself, such as `s3:prefix`.
    ///
    /// # Errors
    /// Those of [`explain`].
    pub fn decide<'a>(
        &'a self,
        browser: &'a Browser,
        identity: Option<&'a Identity>,
        action: Action,
        resource: Resource<'a>,
        further: &'a Context,
    ) -> BoxFuture<'a, Result<Decision, ApiError>> {
        Box::pin(async move {
            let service = &self.identities.service;
            let mut context = self.browser_conditions(browser);
            if let (Resource::Arn(arn), Some(identity)) = (resource, identity) {
                context.overlay(further);
                let directory = service.current().await?;
                return Ok(cairn_identity_api::explain(
                    &directory, identity, action, arn, &context,
                ));
            }
            let context = s3_conditions(context, identity, action, further);
            let region = &self.config.region;
            let (decision, _) =
                explain(service, region, identity, action, resource, &context).await?;
            Ok(decision)
        })
    }

    /// Fetches the current rules of a bucket.
    ///
    /// # Errors
    /// `NoSuchBucket`, or the metadata is unavailable.
    pub fn bucket_rights<'a>(
        &'a self,
        browser: &'a Browser,
        name: &'a BucketName,
    ) -> BoxFuture<'a, Result<BucketRights, ApiError>> {
        Box::pin(async move {
            let (entry, rules) = self.authorizer.fetch_rules(name, &self.engine).await?;
            Ok(BucketRights {
                entry,
                rules,
                environment: self.browser_conditions(browser),
            })
        })
    }

    /// Whether the policies of `identity` grant an action on the cluster itself: see [`may_operate`].
    pub fn may_operate(&self, browser: &Browser, identity: &Identity, action: Action) -> bool {
        may_operate(identity, action, &self.browser_conditions(browser))
    }

    fn browser_conditions(&self, browser: &Browser) -> Context {
        environment_conditions(&browser.headers, self.environment(browser.origin))
    }
}

impl BucketRights {
    /// Returns the bucket's entry in the cluster's directory of buckets.
    pub const fn entry(&self) -> &Arc<BucketEntry> {
        &self.entry
    }

    /// Whether the bucket's policy or ACL grants anything to everybody, and no block overrides that.
    pub fn is_public(&self) -> bool {
        let facts = self.iam_facts();
        let block = facts.public_access;
        (facts.policy.is_some_and(Policy::is_public) && !block.restrict_public_buckets)
            || (facts.ownership.has_acls() && facts.acl.is_public() && !block.ignore_public_acls)
    }

    /// Returns the settings from which the rules were parsed.
    pub fn settings(&self) -> &BucketSettings {
        &self.rules.settings
    }

    /// Returns the bucket's owner, policy, ACL and block of public access.
    pub fn iam_facts(&self) -> BucketFacts<'_> {
        self.rules.as_iam_bucket()
    }

    /// Decides like `Gateway::decide`, but without the owner, the ACL and the tags of a stored object.
    pub fn decide(
        &self,
        identity: Option<&Identity>,
        action: Action,
        key: Option<&ObjectKey>,
        further: &Context,
    ) -> Decision {
        let names_version = !further.get("s3:VersionId").is_empty();
        let check = PermissionCheck {
            key: key.cloned(),
            ..PermissionCheck::on_bucket(versioned_action(action, names_version))
        };
        let context = s3_conditions(self.environment.clone(), identity, action, further);
        decide(&check.request(
            &Requester::from(identity),
            &self.entry.name,
            &self.rules,
            &context,
        ))
    }
}

/// Adds the condition keys of an ordinary S3 request, and then `further`.
fn s3_conditions(
    mut context: Context,
    identity: Option<&Identity>,
    action: Action,
    further: &Context,
) -> Context {
    let creates_object = action == Operation::PutObject.row().action;
    context.add("s3:ObjectCreationOperation", Value::Flag(creates_object));
    if identity.is_some() {
        add_usual_signature(&mut context);
    }
    context.overlay(further);
    context
}
