//! Clients of the running store, which all steps of a restore use.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_admin_api::ChangeError;
use cairn_census::Surveyor;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::{QueryError, TopologyCache};
use cairn_engine::Engine;
use cairn_identity::IdentityService;
use cairn_runtime::SharedClock;
use cairn_s3_client::Bucket;
use cairn_types::name::BucketName;
use cairn_types::namespace::Refusal;

/// Clients of the store that is restored into.
#[derive(Clone)]
pub(super) struct RunningStore {
    pub(super) engine: Engine,
    pub(super) identities: IdentityService,
    pub(super) topology: TopologyCache,
    pub(super) surveyor: Surveyor,
    pub(super) tiers: Arc<BTreeMap<String, Bucket>>,
}

impl RunningStore {
    pub(super) fn clock(&self) -> &SharedClock {
        self.engine.buckets().meta().clock()
    }

    /// Returns the present settings of a bucket; `None` if the bucket does not exist.
    pub(super) async fn bucket(
        &self,
        name: &BucketName,
    ) -> Result<Option<BucketWithSettings>, QueryError> {
        let buckets = self.engine.buckets();
        let reading = async { buckets.settings(&buckets.fetch(name).await?.value).await };
        match reading.await {
            Err(QueryError::Refused(Refusal::NoSuchBucket)) => Ok(None),
            read => Ok(Some(read?.value)),
        }
    }
}

pub(super) fn bucket_name(text: &str) -> Result<BucketName, ChangeError> {
    BucketName::parse(text).map_err(|error| ChangeError::Refused(format!("{text:?}: {error}")))
}
