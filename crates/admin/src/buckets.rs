//! Management of buckets, for operators and for provisioning files.

mod desired;
mod spec;

use std::num::NonZeroU32;
use std::sync::Arc;

use cairn_client::settings::BucketWithSettings;
use cairn_client::{Buckets, MutateError, QueryError};
use cairn_policy::CanonicalId;
use cairn_policy::public_access::PublicAccessBlock;
use cairn_s3::dialect::Dialect;
use cairn_s3::xml::ownership_controls::write_ownership_controls;
use cairn_s3::xml::public_access_block::write_public_access_block;
use cairn_types::name::BucketName;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{IDENTITY_VERSION, Refusal, SettingsGuard};
use cairn_types::settings::{BucketSettings, Document, InitialSettings, Quota, SettingChange};
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

use crate::model::error::{ChangeError, Conflict, ProvisionError};
use crate::principals::Principals;

pub use desired::VersioningSpec;
use desired::{DesiredBucket, DesiredPolicy};
pub use spec::{
    BucketSpec, CorsRule, LockSpec, PolicySpec, QuotaLimits, RetentionSpec, WebsiteSpec,
};

/// Name by which files and tables refer to the root user, whose canonical id differs between clusters.
pub const ROOT_NAME: &str = "root";

/// Maximum number of buckets that are read or deleted at the same time.
const CONCURRENCY: usize = 16;

/// Maximum number of attempts to change a bucket while other clients keep changing it.
pub(crate) const ATTEMPTS: usize = 8;

/// Lists, provisions and deletes the buckets of all users.
#[derive(Clone)]
pub struct BucketAdmin {
    buckets: Buckets,
    options: BucketOptions,
}

/// Settings of the server that determine which buckets can be created, and their initial settings.
#[derive(Debug, Clone)]
pub struct BucketOptions {
    /// Canonical id of the root user, who is the default owner of new buckets.
    pub root_id: CanonicalId,
    /// S3 server whose rules apply where implementations differ.
    pub dialect: Dialect,
    /// Whether new buckets get a public access block.
    pub blocks_public_access: bool,
    /// Function that returns whether the server needs a name for one of its own paths.
    pub is_reserved_name: fn(&str) -> bool,
}

/// Bucket with its usage, in the format of `cairn admin bucket list --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bucket {
    /// Name, which is unique in the cluster.
    pub name: String,
    /// Canonical id of the owner.
    pub owner: String,
    /// Whether the root user is the owner.
    pub owned_by_root: bool,
    /// Number of current objects. The quota limits this number.
    pub objects: u64,
    /// Total size of the current objects.
    pub bytes: u64,
    /// Total size of all versions and of the parts of open uploads. The quota limits this size.
    pub stored_bytes: u64,
    /// Limits on `stored_bytes`, `objects` and the rate of requests.
    pub quota: QuotaLimits,
    /// Number that increases with each change of the bucket's settings.
    pub settings_epoch: u64,
    /// Number of the data group that stores the bucket's metadata; `None` from earlier releases.
    #[serde(default)]
    pub group: Option<u16>,
}

/// Request to change the quota of a bucket. A limit that is `None` keeps its current value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuotaEdit {
    /// Name of the bucket.
    pub bucket: String,
    /// New limit on the stored bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<Limit>,
    /// New limit on the number of objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objects: Option<Limit>,
    /// New limit on the rate of requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests_per_second: Option<Limit<NonZeroU32>>,
}

/// New value for one limit of a quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limit<T = u64> {
    /// Largest value that is allowed; `None` removes the limit.
    pub max: Option<T>,
}

/// Result of provisioning a bucket, in the format of `cairn admin provision --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketChangeResult {
    /// Name of the bucket.
    pub bucket: String,
    /// Whether anything was changed.
    pub changed: bool,
    /// One line that describes the result for humans.
    pub done: String,
}

impl BucketAdmin {
    /// Creates a `BucketAdmin` that sends its requests through `buckets`.
    pub fn new(buckets: Buckets, options: BucketOptions) -> Self {
        Self { buckets, options }
    }

    pub(crate) const fn client(&self) -> &Buckets {
        &self.buckets
    }

    /// Returns all buckets, sorted by name.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub(crate) async fn list(&self) -> Result<Vec<Bucket>, ChangeError> {
        let entries = stream::iter(self.entries().await?);
        let mut described = entries
            .map(|entry| self.describe(Arc::new(entry)))
            .buffered(CONCURRENCY);
        let mut buckets = Vec::new();
        while let Some(result) = described.next().await {
            // A bucket that was deleted after the listing is left out.
            buckets.extend(unless_missing(result)?);
        }
        Ok(buckets)
    }

    /// Changes the limits that `edit` contains, and returns the bucket. Without limits, changes nothing.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub(crate) async fn edit_quota(&self, edit: &QuotaEdit) -> Result<Bucket, ChangeError> {
        let name = bucket_name(&edit.bucket)?;
        for _ in 0..ATTEMPTS {
            let current = self.require(&name).await?;
            let before = current.settings.quota;
            let limits = LimitsEdit {
                bytes: edit.bytes,
                objects: edit.objects,
                requests_per_second: edit.requests_per_second,
            };
            let quota = limits.apply(before);
            if quota != before {
                if !self.store(&current, &[SettingChange::Quota(quota)]).await? {
                    continue;
                }
                let Quota {
                    bytes,
                    objects,
                    requests_per_second,
                } = quota;
                tracing::info!(
                    bucket = edit.bucket,
                    bytes,
                    objects,
                    requests_per_second,
                    "changed a quota"
                );
            }
            return unless_missing(self.describe(current.bucket).await)?
                .ok_or_else(|| missing(&name));
        }
        Err(keeps_changing(&name))
    }

    /// Deletes all buckets with everything in them, including locked objects. Returns the number of buckets.
    ///
    /// # Errors
    /// All kinds of `ChangeError`. Some buckets may have been deleted.
    pub fn purge_all(&self) -> BoxFuture<'_, Result<usize, ChangeError>> {
        Box::pin(async move {
            let entries = self.entries().await?;
            let count = entries.len();
            let purges = stream::iter(entries)
                .map(|entry| async move { self.buckets.purge(&entry.name).await })
                .buffer_unordered(CONCURRENCY);
            // All purges run to their end, so that one failure does not leave other buckets half deleted.
            for result in purges.collect::<Vec<_>>().await {
                match result {
                    Ok(()) | Err(MutateError::Refused(Refusal::NoSuchBucket)) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            Ok(count)
        })
    }

    /// Checks that `provision` would succeed if exactly these `users` existed. Changes nothing.
    pub(crate) async fn check(
        &self,
        spec: &BucketSpec,
        users: &Principals,
    ) -> Result<(), ProvisionError> {
        let (desired, owner) = self.resolve(spec, users)?;
        let current = self.find(&desired.name).await?;
        self.changes(&desired, owner, current.as_ref())?;
        Ok(self.check_format(&desired).await?)
    }

    /// Checks that the active metadata format can store the bucket's policy and rate.
    async fn check_format(&self, desired: &DesiredBucket) -> Result<(), ChangeError> {
        if let Some(DesiredPolicy::Some { parsed, .. }) = &desired.policy {
            self.buckets.require_format(parsed.min_format()).await?;
        }
        if desired
            .quota
            .is_some_and(|quota| quota.requests_per_second.is_some())
        {
            self.buckets.require_format(IDENTITY_VERSION).await?;
        }
        Ok(())
    }

    /// Creates a bucket, or changes the settings that differ from `spec`. Writes nothing if all match.
    pub(crate) async fn provision(
        &self,
        spec: &BucketSpec,
        users: &Principals,
    ) -> Result<BucketChangeResult, ProvisionError> {
        let (mut desired, owner) = self.resolve(spec, users)?;
        self.check_format(&desired).await?;
        let name = desired.name.clone();
        let mut is_created = false;
        for _ in 0..ATTEMPTS {
            let current = self.find(&name).await?;
            let changes = self.changes(&desired, owner, current.as_ref())?;
            let Some(current) = current else {
                if self.create(&name, owner).await? {
                    is_created = true;
                    desired.adopt_initial_policy();
                }
                continue;
            };
            if self.store(&current, &changes).await? {
                return Ok(match (is_created, changes.is_empty()) {
                    (true, _) => done(&name, true, format!("created bucket {name}")),
                    (false, false) => done(&name, true, format!("updated bucket {name}")),
                    (false, true) => done(&name, false, format!("bucket {name} is up to date")),
                });
            }
        }
        Err(keeps_changing(&name).into())
    }

    /// Checks that `remove` would succeed. Changes nothing.
    pub(crate) async fn check_removal(&self, name: &str) -> Result<(), ProvisionError> {
        let Some(current) = self.find(&spec::bucket_name(name)?).await? else {
            return Ok(());
        };
        match unless_missing(self.buckets.counters(&current.bucket).await)? {
            Some(counters) if counters.versions > 0 => Err(not_empty().into()),
            _ => Ok(()),
        }
    }

    /// Deletes a bucket if it is empty. Succeeds if the bucket does not exist.
    pub(crate) async fn remove(&self, name: &str) -> Result<BucketChangeResult, ProvisionError> {
        let name = spec::bucket_name(name)?;
        match self.buckets.delete(&name).await {
            Ok(()) => Ok(done(&name, true, format!("deleted bucket {name}"))),
            Err(MutateError::Refused(Refusal::NoSuchBucket)) => {
                Ok(done(&name, false, format!("bucket {name} does not exist")))
            }
            Err(MutateError::Refused(Refusal::BucketNotEmpty)) => Err(not_empty().into()),
            Err(error) => Err(ChangeError::from(error).into()),
        }
    }

    /// Returns the directory entries of all buckets, sorted by name.
    pub(crate) async fn entries(&self) -> Result<Vec<BucketEntry>, ChangeError> {
        let entries = self.buckets.all(None).try_collect();
        entries.await.map_err(unavailable)
    }

    /// Validates `spec`, and checks that the users that it names exist. Also returns the id of the owner, if
    /// `spec` has one.
    fn resolve<'a>(
        &'a self,
        spec: &'a BucketSpec,
        users: &Principals,
    ) -> Result<(DesiredBucket, Option<&'a str>), Conflict> {
        let BucketOptions {
            root_id, dialect, ..
        } = &self.options;
        let desired = spec.validate(*dialect)?;
        if let Some(DesiredPolicy::Some { parsed, .. }) = &desired.policy
            && !dialect.accepts_lax_policies()
        {
            users.check(parsed, root_id)?;
        }
        let owner = match spec.owner.as_deref() {
            None => None,
            Some(id) if users.get(id).is_some() || id == root_id.as_str() => Some(id),
            Some(ROOT_NAME) => Some(root_id.as_str()),
            Some(id) => {
                let reason = format!("user {id} does not exist: add the user to the file");
                return Err(Conflict::of("owner", reason));
            }
        };
        Ok((desired, owner))
    }

    /// Returns the settings that must change. If the bucket does not exist (`current` is `None`), they are
    /// the changes that a new bucket would need.
    fn changes(
        &self,
        desired: &DesiredBucket,
        owner: Option<&str>,
        current: Option<&BucketWithSettings>,
    ) -> Result<Vec<SettingChange>, Conflict> {
        let Some(BucketWithSettings { bucket, settings }) = current else {
            self.check_new_name(&desired.name)?;
            let mut desired = desired.clone();
            desired.adopt_initial_policy();
            return desired.changes(&BucketSettings::from(self.initial_settings()));
        };
        if owner.is_some_and(|owner| owner != bucket.owner) {
            let is_root = bucket.owner == self.options.root_id.as_str();
            let actual = if is_root { ROOT_NAME } else { &bucket.owner };
            let reason = format!("the bucket belongs to {actual}, and its owner cannot be changed");
            return Err(Conflict::of("owner", reason));
        }
        desired.changes(settings)
    }

    fn check_new_name(&self, name: &BucketName) -> Result<(), Conflict> {
        if (self.options.is_reserved_name)(name.as_str()) {
            let reason = "the name is reserved for a health check: choose another name";
            return Err(Conflict::of("name", reason));
        }
        name.check_unreserved()
            .map_err(|error| Conflict::of("name", error))
    }

    /// Returns the settings of a bucket that `CreateBucket` creates for a request without options.
    fn initial_settings(&self) -> InitialSettings {
        let document = |text: String| Document::new(text.into()).expect("the text is a few lines");
        let ownership = self.options.dialect.ownership_of_new_bucket();
        let is_blocked = self.options.blocks_public_access;
        let block = is_blocked.then_some(PublicAccessBlock::ALL);
        InitialSettings {
            ownership_controls: ownership.map(write_ownership_controls).map(document),
            public_access_block: block.map(write_public_access_block).map(document),
            ..InitialSettings::default()
        }
    }

    /// Creates a bucket. Returns `false` if another client has just created it.
    async fn create(&self, name: &BucketName, owner: Option<&str>) -> Result<bool, ChangeError> {
        let owner = owner.unwrap_or(self.options.root_id.as_str());
        let initial = self.initial_settings();
        match self.buckets.create_with(name, owner, &initial).await {
            Ok(_) => Ok(true),
            Err(MutateError::Refused(Refusal::BucketExists)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Stores changes that were derived from `current`, in order. Stops and returns `false` if another client
    /// has changed or deleted the bucket since `current` was read.
    pub(crate) async fn store(
        &self,
        current: &BucketWithSettings,
        changes: &[SettingChange],
    ) -> Result<bool, ChangeError> {
        let mut guard = SettingsGuard {
            bucket: current.bucket.bucket,
            settings: current.settings.epoch,
        };
        for change in changes {
            let buckets = self.buckets.guarded(guard);
            match buckets.change_settings(&current.bucket, change).await {
                Ok(epoch) => guard.settings = epoch.value,
                Err(MutateError::Refused(Refusal::SettingsChanged | Refusal::NoSuchBucket)) => {
                    return Ok(false);
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(true)
    }

    /// Reads the current settings of a bucket; `None` if the bucket does not exist.
    async fn find(&self, name: &BucketName) -> Result<Option<BucketWithSettings>, ChangeError> {
        let reading = async {
            let entry = self.buckets.fetch(name).await?.value;
            Ok(self.buckets.settings(&entry).await?.value)
        };
        unless_missing(reading.await)
    }

    /// Reads the current settings of a bucket that must exist.
    pub(crate) async fn require(
        &self,
        name: &BucketName,
    ) -> Result<BucketWithSettings, ChangeError> {
        self.find(name).await?.ok_or_else(|| missing(name))
    }

    async fn describe(&self, entry: Arc<BucketEntry>) -> Result<Bucket, QueryError> {
        let BucketWithSettings { bucket, settings } = self.buckets.settings(&entry).await?.value;
        let counters = self.buckets.counters(&bucket).await?;
        Ok(Bucket {
            name: bucket.name.to_string(),
            owner: bucket.owner.clone(),
            owned_by_root: bucket.owner == self.options.root_id.as_str(),
            objects: counters.objects,
            bytes: counters.bytes,
            stored_bytes: counters.version_bytes.saturating_add(counters.part_bytes),
            quota: settings.quota.into(),
            settings_epoch: settings.epoch.get(),
            group: Some(bucket.group_of("").get()),
        })
    }
}

/// Converts the result of a query about one bucket. Returns `None` if the bucket does not exist.
fn unless_missing<T>(result: Result<T, QueryError>) -> Result<Option<T>, ChangeError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(QueryError::Refused(Refusal::NoSuchBucket)) => Ok(None),
        Err(error) => Err(unavailable(error)),
    }
}

fn unavailable(error: QueryError) -> ChangeError {
    match error {
        QueryError::Refused(refusal) => ChangeError::Refused(refusal.to_string()),
        error => ChangeError::Unavailable(error.to_string()),
    }
}

fn missing(name: &BucketName) -> ChangeError {
    ChangeError::NoSuch(format!("bucket {name} does not exist"))
}

pub(crate) fn keeps_changing(name: &BucketName) -> ChangeError {
    ChangeError::Incomplete(format!(
        "other clients keep changing bucket {name}: try again"
    ))
}

pub(crate) fn bucket_name(text: &str) -> Result<BucketName, ChangeError> {
    BucketName::parse(text).map_err(ChangeError::refused)
}

fn not_empty() -> Conflict {
    let reason = "the bucket is not empty: delete its objects and their versions first, or remove this entry";
    Conflict::of("absent", reason)
}

fn done(name: &BucketName, changed: bool, text: String) -> BucketChangeResult {
    BucketChangeResult {
        bucket: name.to_string(),
        changed,
        done: text,
    }
}

/// Changes of a quota. A limit that is `None` keeps its current value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LimitsEdit {
    /// New limit on the stored bytes.
    pub bytes: Option<Limit>,
    /// New limit on the number of objects.
    pub objects: Option<Limit>,
    /// New limit on the rate of requests.
    pub requests_per_second: Option<Limit<NonZeroU32>>,
}

impl LimitsEdit {
    pub(crate) fn apply(self, quota: Quota) -> Quota {
        Quota {
            bytes: self.bytes.map_or(quota.bytes, |limit| limit.max),
            objects: self.objects.map_or(quota.objects, |limit| limit.max),
            requests_per_second: (self.requests_per_second)
                .map_or(quota.requests_per_second, |limit| limit.max),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cairn_client::MetaClient;
    use cairn_rpc::identity::{CallerIdentity, Role};
    use cairn_rpc::in_process::{Services, in_process};
    use cairn_rpc::proto::meta::meta_server::MetaServer;
    use cairn_runtime::{Metrics, SystemClock, Tasks};
    use cairn_testkit::metadata_service::{MetadataNode, MetadataService, NodeReply};
    use cairn_types::id::{ClusterId, GroupId, NodeId};
    use cairn_types::namespace::root::ClusterInfo;
    use cairn_types::namespace::{MutationRequest, Query, Reply, RootQuery, RootView, View};
    use cairn_types::time::Timestamp;
    use tonic::Status;

    use super::*;

    const CLUSTER: ClusterId = ClusterId::new(1);

    /// Metadata node of a cluster with this active format and no buckets. It refuses all changes, because its
    /// disk is full.
    struct FullNode(u32);

    #[tonic::async_trait]
    impl MetadataNode for FullNode {
        async fn mutate(&self, _: GroupId, _: MutationRequest) -> Result<NodeReply<Reply>, Status> {
            let result = Err(Refusal::MetadataDiskFull);
            Ok(NodeReply { result, index: 1 })
        }

        async fn query(&self, _: GroupId, query: Query) -> Result<NodeReply<View>, Status> {
            let info = ClusterInfo {
                cluster: CLUSTER,
                data_group_count: 1,
                region: "us-east-1".to_owned(),
                created: Timestamp::default(),
                apply_version: self.0,
            };
            let result = match query {
                Query::Root(RootQuery::Cluster) => Ok(View::Root(RootView::Cluster(Some(info)))),
                _ => Err(Refusal::NoSuchBucket),
            };
            Ok(NodeReply { result, index: 1 })
        }
    }

    fn bucket_admin(node: FullNode, tasks: &Tasks) -> BucketAdmin {
        let (connection, incoming) = in_process();
        let service = MetaServer::new(MetadataService(node));
        let server = Services::new(&Metrics::new()).add_service(service);
        tasks.spawn("serve", async move {
            server.serve(incoming).await;
        });
        let caller = CallerIdentity::new(CLUSTER, NodeId::new(2), Role::Gateway);
        let nodes = vec![(NodeId::new(1), connection.channel())];
        let meta = MetaClient::new(caller, nodes, SystemClock::shared(), Duration::from_mins(1));
        let options = BucketOptions {
            root_id: CanonicalId::parse("owner").unwrap(),
            dialect: Dialect::Aws,
            blocks_public_access: false,
            is_reserved_name: |_| false,
        };
        BucketAdmin::new(Buckets::new(meta), options)
    }

    #[tokio::test]
    async fn policy_that_needs_a_newer_format_is_refused_before_any_change() {
        let tasks = Tasks::new();
        let new_action = "PutBucketDefaultStorageClass";
        for (active_format, action, expected) in [
            (1, new_action, Refusal::UpgradeIncomplete),
            (2, new_action, Refusal::MetadataDiskFull),
            (1, "DeleteBucket", Refusal::MetadataDiskFull),
        ] {
            let policy = serde_json::json!({"Version": "2012-10-17", "Statement": [{
                "Effect": "Deny",
                "Principal": "*",
                "Action": format!("s3:{action}"),
                "Resource": "arn:aws:s3:::photos",
            }]});
            let spec = BucketSpec {
                name: "photos".to_owned(),
                policy: Some(PolicySpec::Json(policy.to_string())),
                ..BucketSpec::default()
            };
            let admin = bucket_admin(FullNode(active_format), &tasks);
            let error = admin
                .provision(&spec, &Principals::default())
                .await
                .unwrap_err();
            let case = format!("{action} in format {active_format}");
            assert_eq!(error.to_string(), expected.to_string(), "{case}");
        }
    }
}
