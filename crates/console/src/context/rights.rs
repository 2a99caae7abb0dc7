//! Permissions of the person, as the gateway decides them.

use std::sync::Arc;

use cairn_gateway::BucketRights;
use cairn_policy::context::Context as Conditions;
use cairn_policy::{Action, Resource};
use cairn_types::name::BucketName;
use tokio::sync::OnceCell;

use crate::error::in_time;
use crate::route::Audience;
use crate::{Context, PageError, text};

const VIEW_CLUSTER: Action = Action::new("cairn:ViewCluster");
const CHANGE_CLUSTER: Action = Action::new("cairn:ChangeCluster");

/// Rules of the bucket in the query, which a page needs for each of its buttons.
pub(super) type RightsCache = OnceCell<Result<Arc<BucketRights>, PageError>>;

impl Context {
    /// Fails unless the person belongs to an audience. Needs no metadata.
    pub(crate) fn require_audience(&self, audience: Audience) -> Result<(), PageError> {
        let message = match audience {
            Audience::Observer | Audience::Maintainer if !self.may_view_cluster() => {
                text::error::cluster(VIEW_CLUSTER)
            }
            Audience::Maintainer if !self.may_change_cluster() => {
                text::error::cluster(CHANGE_CLUSTER)
            }
            Audience::Operator if !self.is_operator() => text::error::operator().to_owned(),
            _ => return Ok(()),
        };
        Err(PageError::denied().with_message(message))
    }

    pub(crate) fn may_view_cluster(&self) -> bool {
        self.may_operate(VIEW_CLUSTER)
    }

    pub(crate) fn may_change_cluster(&self) -> bool {
        self.may_operate(CHANGE_CLUSTER)
    }

    /// Whether a page should offer an action. `false` if the decision fails.
    pub(crate) async fn may(&self, action: &'static str, resource: Resource<'_>) -> bool {
        self.require(action, resource).await.is_ok()
    }

    /// Like `may`, with condition keys of the request, such as `s3:VersionId`.
    pub(crate) async fn may_with(
        &self,
        action: &'static str,
        resource: Resource<'_>,
        keys: &[(&str, &str)],
    ) -> bool {
        self.authorize(action, resource, keys).await.is_ok()
    }

    /// Whether the person may list the folder `prefix`.
    pub(crate) async fn may_list(&self, bucket: &BucketName, prefix: &str) -> bool {
        let keys = [("s3:prefix", prefix), ("s3:delimiter", "/")];
        self.may_with("s3:ListBucket", Resource::Bucket(bucket), &keys)
            .await
    }

    /// Fails unless the person may perform an action.
    pub(crate) async fn require(
        &self,
        action: &'static str,
        resource: Resource<'_>,
    ) -> Result<(), PageError> {
        self.authorize(action, resource, &[]).await
    }

    /// Returns the rules of a bucket. Those of the bucket in the query are read once for each request.
    pub(crate) async fn bucket_rights(
        &self,
        bucket: &BucketName,
    ) -> Result<Arc<BucketRights>, PageError> {
        let read = || async {
            let reading = self.services().gateway.bucket_rights(&self.browser, bucket);
            Ok(Arc::new(in_time(reading).await?))
        };
        if bucket.as_str() == self.query("bucket") {
            self.rights.get_or_init(read).await.clone()
        } else {
            read().await
        }
    }

    fn may_operate(&self, action: Action) -> bool {
        let gateway = &self.services().gateway;
        self.is_operator()
            || (self.state().config.has_operator_policies
                && self
                    .identity()
                    .is_ok_and(|identity| gateway.may_operate(&self.browser, identity, action)))
    }

    async fn authorize(
        &self,
        name: &'static str,
        resource: Resource<'_>,
        keys: &[(&str, &str)],
    ) -> Result<(), PageError> {
        let identity = Some(&**self.identity()?);
        let action = Action::new(name);
        let mut conditions = Conditions::new();
        for (key, value) in keys {
            conditions.add_text(key, value);
        }
        let decision = match resource {
            Resource::Bucket(bucket) if name != "s3:CreateBucket" => self
                .bucket_rights(bucket)
                .await?
                .decide(identity, action, None, &conditions),
            _ => {
                let gateway = &self.services().gateway;
                in_time(gateway.decide(&self.browser, identity, action, resource, &conditions))
                    .await?
            }
        };
        decision
            .is_allowed()
            .then_some(())
            .ok_or_else(PageError::denied)
    }
}
