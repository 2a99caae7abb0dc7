//! The gateway's rules, for the listings of `cairn admin access`.

use cairn_access_admin::grants::{RuleSource, Rules};
use cairn_admin::explain::ConditionKeys;
use cairn_admin_api::ChangeError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_gateway::StoredRules;
use cairn_policy::Action;
use cairn_policy::authorization::{BucketFacts, ObjectFacts, Request};
use cairn_policy::context::Context;
use cairn_types::encryption::KmsParameters;
use cairn_types::name::ObjectKey;
use futures::future::BoxFuture;

use super::{Decider, conditions};

struct GatewayRules(StoredRules);

impl RuleSource for Decider {
    fn rules<'a>(
        &'a self,
        bucket: &'a BucketWithSettings,
        key: Option<&'a ObjectKey>,
    ) -> BoxFuture<'a, Result<Box<dyn Rules>, ChangeError>> {
        Box::pin(async move {
            let loaded =
                StoredRules::load(&self.identities, &self.s3.region, bucket, key, None).await;
            let rules = loaded.map_err(|error| {
                ChangeError::Unavailable(error.cause.unwrap_or_else(|| error.s3_error.to_string()))
            })?;
            let rules: Box<dyn Rules> = Box::new(GatewayRules(rules));
            Ok(rules)
        })
    }

    fn usual_conditions(&self, action: Action, is_signed: bool) -> Result<Context, ChangeError> {
        let now = self.meta.clock().now();
        conditions::parse(&conditions::complete(
            ConditionKeys::new(),
            action,
            is_signed,
            &self.s3,
            now,
        )?)
    }
}

impl Rules for GatewayRules {
    fn bucket(&self) -> BucketFacts<'_> {
        self.0.bucket()
    }

    fn object(&self, action: Action) -> Option<ObjectFacts<'_>> {
        self.0.object(action)
    }

    fn key_obstacle(&self, request: &Request<'_>) -> Option<String> {
        self.0.key_obstacle(request)
    }

    fn may_decrypt(&self, request: &Request<'_>, kms: &KmsParameters) -> bool {
        self.0.may_decrypt(request, kms)
    }
}
