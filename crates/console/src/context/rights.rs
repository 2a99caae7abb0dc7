//! Permissions of the person, as the gateway decides them.

use std::sync::Arc;

use cairn_gateway::BucketRights;
use cairn_policy::context::Context as Conditions;
use cairn_policy::{Action, Resource};
use cairn_types::name::BucketName;
use tokio::sync::OnceCell;

use crate::error::in_time;
use crate::{Context, PageError};

/// Rules of the bucket in the query, which a page needs for each of its buttons.
pub(super) type RightsCache = OnceCell<Result<Arc<BucketRights>, PageError>>;

impl Context {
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

    async fn authorize(
        &self,
        name: &'static str,
        resource: Resource<'_>,
        keys: &[(&str, &str)],
    ) -> Result<(), PageError> {
        let (identity, action) = (Some(&**self.identity()?), Action::new(name));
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
