//! Exact counters of requests, errors and bytes: for each metrics configuration and, if the operator turns them on,
//! for each bucket and each owner.
//!
//! A subject gets its series with its first request at this gateway, and loses them soon after its deletion.

mod shares;
mod table;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{AllGroups, TopologyCache};
use cairn_engine::Engine;
use cairn_identity::{DEFAULT_ACCOUNT, managed, owner_name};
use cairn_policy::{CanonicalId, Identity};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, Outcome};
use cairn_runtime::{Metrics, Tasks};
use cairn_s3::code::Code;
use cairn_s3::route::RequestTarget;
use cairn_types::name::{BucketName, ObjectKey};

use self::shares::Claimant;
pub(crate) use self::table::RequestUsage;
use self::table::{SubjectKind, UsageTable};
use crate::api_error::ApiError;
use crate::authorize::Authorizer;
use crate::rules::BucketRules;
use crate::{Gateway, Identities};

/// Pause between two searches for deleted subjects.
const PASS_INTERVAL: Duration = Duration::from_secs(5);

/// Pause before each bucket, which limits the load on the metadata to 20 queries a second.
const BUCKET_INTERVAL: Duration = Duration::from_millis(50);

/// Counters of one gateway.
pub(crate) struct UsageMetrics {
    /// Whether all buckets and owners are counted.
    counts_all: bool,
    /// Id of the root user, which owns the default account.
    root: CanonicalId,
    buckets: UsageTable,
    owners: UsageTable,
    filters: UsageTable,
    authorizer: Arc<Authorizer>,
    engine: Engine,
}

/// Failure to find out whether a subject still exists.
#[derive(Debug, thiserror::Error)]
#[error("look up a bucket or an owner: {}", .0.code().name())]
struct LookupFailed(ApiError);

impl Gateway {
    /// Starts the task that removes the counters of deleted buckets, owners and metrics configurations.
    pub fn watch_usage_metrics(&self, topology: TopologyCache, tasks: &Tasks) {
        let usage = Arc::clone(&self.logs.usage);
        let identities = Arc::clone(&self.identities);
        tasks.spawn_essential("remove usage metrics", async move {
            let job = Job::new(
                "remove usage metrics",
                Interval::ScaledBeat(PASS_INTERVAL),
                AllGroups::new(usage.engine.buckets().meta(), topology),
                DiskNeed::None,
            );
            job.repeat((usage, identities), |(usage, identities), _| {
                Box::pin(async move {
                    usage.remove_deleted(identities).await?;
                    Ok(Outcome::Done)
                })
            })
            .await;
        });
    }
}

impl UsageMetrics {
    pub(crate) fn new(
        counts_all: bool,
        root: CanonicalId,
        authorizer: Arc<Authorizer>,
        engine: Engine,
        metrics: &Metrics,
    ) -> Self {
        Self {
            counts_all,
            root,
            buckets: UsageTable::new(SubjectKind::Bucket, metrics.clone()),
            owners: UsageTable::new(SubjectKind::Owner, metrics.clone()),
            filters: UsageTable::new(SubjectKind::Filter, metrics.clone()),
            authorizer,
            engine,
        }
    }

    /// Counts a signed request for the signer's account, or for the namespace whose access the signer is.
    pub(crate) fn count_for_owner(&self, signer: &Identity, usage: RequestUsage) {
        if self.counts_all {
            let namespace = managed::charged_owner(signer);
            let owner = namespace.as_ref().unwrap_or(&signer.id);
            let labels = [owner_name(owner, &self.root), ""];
            self.owners
                .count(labels, Claimant { owner, user: "" }, usage);
        }
    }

    /// Counts a request for `target`, whose bucket has these rules. `user` is the name of the signer, or empty.
    pub(crate) fn count_for_bucket(
        &self,
        target: &RequestTarget,
        rules: &BucketRules,
        user: &str,
        usage: RequestUsage,
    ) {
        let Some(bucket) = target.bucket().map(BucketName::as_str) else {
            return;
        };
        let owner = &rules.owner;
        let claimant = Claimant { owner, user };
        if self.counts_all {
            self.buckets.count([bucket, ""], claimant, usage);
        }
        let key = target.key().map(ObjectKey::as_str);
        for filter in rules.metrics.iter().filter(|filter| filter.selects(key)) {
            self.filters.count([bucket, &filter.id], claimant, usage);
        }
    }

    /// Returns the rules for a request that was refused before its bucket was looked up. Queries nothing, because
    /// anybody can cause such requests.
    pub(crate) fn cached_rules(&self, target: &RequestTarget) -> Option<Arc<BucketRules>> {
        self.authorizer.cached_rules(target.bucket()?, &self.engine)
    }

    async fn remove_deleted(&self, identities: &Identities) -> Result<(), LookupFailed> {
        let filters = self.filters.labels();
        let buckets = self.buckets.labels();
        let names = filters.iter().chain(&buckets).map(|[bucket, _]| bucket);
        let mut result = Ok(());
        for name in names.collect::<BTreeSet<_>>() {
            tokio::time::sleep(BUCKET_INTERVAL).await;
            let rules = match self.current_rules(name).await {
                Ok(rules) => rules,
                Err(error) => {
                    result = Err(error);
                    continue;
                }
            };
            if rules.is_none() {
                self.buckets.remove([name, ""]);
            }
            let configured = rules.as_ref().map_or(&[][..], |rules| &rules.metrics);
            for [_, id] in filters.iter().filter(|[bucket, _]| bucket == name) {
                if !configured.iter().any(|filter| filter.id == *id) {
                    self.filters.remove([name, id]);
                }
            }
        }
        let of_owners = self.remove_deleted_owners(identities).await;
        result.and(of_owners).map_err(LookupFailed)
    }

    async fn remove_deleted_owners(&self, identities: &Identities) -> Result<(), ApiError> {
        let owners = self.owners.labels();
        if owners.is_empty() {
            return Ok(());
        }
        let directory = identities.service.refresh().await?;
        let exists = |id: CanonicalId| directory.accounts().account(&id).is_some();
        for [owner, _] in &owners {
            if owner != DEFAULT_ACCOUNT && !CanonicalId::parse(owner).is_ok_and(exists) {
                self.owners.remove([owner, ""]);
            }
        }
        Ok(())
    }

    /// Returns `None` if the bucket does not exist.
    async fn current_rules(&self, name: &str) -> Result<Option<Arc<BucketRules>>, ApiError> {
        let Ok(name) = BucketName::parse(name) else {
            return Ok(None);
        };
        match self.authorizer.fetch_rules(&name, &self.engine).await {
            Ok((_, rules)) => Ok(Some(rules)),
            Err(error) if error.code() == Code::NoSuchBucket => Ok(None),
            Err(error) => Err(error),
        }
    }
}
