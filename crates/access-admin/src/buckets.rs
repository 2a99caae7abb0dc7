//! Listing, creation and deletion of the buckets of all users, and guarded changes of their settings.

pub mod due;
pub mod public;
mod quota;

use std::sync::Arc;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_cluster_client::{Buckets, MutateError, QueryError};
use cairn_lifecycle::Day;
use cairn_policy::CanonicalId;
use cairn_policy::public_access::PublicAccessBlock;
use cairn_s3::dialect::Dialect;
use cairn_s3::xml::ownership_controls::write_ownership_controls;
use cairn_s3::xml::public_access_block::write_public_access_block;
use cairn_types::name::BucketName;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{Refusal, SettingsGuard};
use cairn_types::settings::{Document, InitialSettings, SettingChange};
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

pub use quota::{Limit, LimitsEdit, QuotaEdit, QuotaLimits};

/// Name by which files and tables refer to the root user, whose canonical id differs between clusters.
pub const ROOT_NAME: &str = "root";

/// Maximum number of buckets that are read or deleted at the same time.
const CONCURRENCY: usize = 16;

/// Maximum number of attempts to change a bucket while other clients keep changing it.
pub const ATTEMPTS: usize = 8;

/// Lists, creates, changes and deletes the buckets of all users.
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
    /// Length of the day by which lifecycle rules count.
    pub lifecycle_day: Day,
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
    /// Number of the data group that stores the bucket's metadata.
    pub group: u16,
}

impl BucketAdmin {
    /// Creates a `BucketAdmin` that sends its requests through `buckets`.
    pub fn new(buckets: Buckets, options: BucketOptions) -> Self {
        Self { buckets, options }
    }

    /// Returns the client of the metadata, for requests that need no more than one call.
    pub const fn client(&self) -> &Buckets {
        &self.buckets
    }

    /// Returns the server's rules for new buckets.
    pub const fn options(&self) -> &BucketOptions {
        &self.options
    }

    /// Returns all buckets, sorted by name.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub fn list(&self) -> BoxFuture<'_, Result<Vec<Bucket>, ChangeError>> {
        Box::pin(async move {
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
        })
    }

    /// Returns the row of [`Self::list`] for one bucket.
    ///
    /// # Errors
    /// `Refused` if the bucket was deleted, or `Unavailable`.
    pub fn row(&self, entry: Arc<BucketEntry>) -> BoxFuture<'_, Result<Bucket, ChangeError>> {
        Box::pin(async move { self.describe(entry).await.map_err(unavailable) })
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

    /// Returns the directory entries of all buckets, sorted by name.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub fn entries(&self) -> BoxFuture<'_, Result<Vec<BucketEntry>, ChangeError>> {
        Box::pin(self.buckets.all(None).map_err(unavailable).try_collect())
    }

    /// Returns whether a bucket has no versions, or no longer exists.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub async fn is_empty(&self, bucket: &BucketEntry) -> Result<bool, ChangeError> {
        let counters = unless_missing(self.buckets.counters(bucket).await)?;
        Ok(counters.is_none_or(|counters| counters.versions == 0))
    }

    /// Returns the settings of a bucket that `CreateBucket` creates for a request without options.
    pub fn initial_settings(&self) -> InitialSettings {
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

    /// Creates a bucket, by default for the root user. Returns `false` if another client has just created it.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn create<'a>(
        &'a self,
        name: &'a BucketName,
        owner: Option<&'a str>,
    ) -> BoxFuture<'a, Result<bool, ChangeError>> {
        Box::pin(async move {
            let owner = owner.unwrap_or(self.options.root_id.as_str());
            let initial = self.initial_settings();
            match self.buckets.create_with(name, owner, &initial).await {
                Ok(_) => Ok(true),
                Err(MutateError::Refused(Refusal::BucketExists)) => Ok(false),
                Err(error) => Err(error.into()),
            }
        })
    }

    /// Stores changes that were derived from `current`, in order. Stops and returns `false` if another client
    /// has changed or deleted the bucket since `current` was read.
    ///
    /// # Errors
    /// All kinds of `ChangeError`. The earlier changes stay.
    pub fn store<'a>(
        &'a self,
        current: &'a BucketWithSettings,
        changes: &'a [SettingChange],
    ) -> BoxFuture<'a, Result<bool, ChangeError>> {
        Box::pin(async move {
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
        })
    }

    /// Reads the current settings of a bucket; `None` if the bucket does not exist.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub fn find<'a>(
        &'a self,
        name: &'a BucketName,
    ) -> BoxFuture<'a, Result<Option<BucketWithSettings>, ChangeError>> {
        Box::pin(async move {
            let reading = async {
                let entry = self.buckets.fetch(name).await?.value;
                Ok(self.buckets.settings(&entry).await?.value)
            };
            unless_missing(reading.await)
        })
    }

    /// Reads the current settings of a bucket that must exist.
    ///
    /// # Errors
    /// `NoSuch` or `Unavailable`.
    pub fn require<'a>(
        &'a self,
        name: &'a BucketName,
    ) -> BoxFuture<'a, Result<BucketWithSettings, ChangeError>> {
        Box::pin(async move { self.find(name).await?.ok_or_else(|| missing(name)) })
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
            group: bucket.group_of("").get(),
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

/// Returns the error after [`ATTEMPTS`] changes of a bucket that other clients have overtaken.
pub fn keeps_changing(name: &BucketName) -> ChangeError {
    ChangeError::Incomplete(format!(
        "other clients keep changing bucket {name}: try again"
    ))
}

/// Parses the name of a bucket in a request.
///
/// # Errors
/// `Refused` for an invalid name.
pub fn bucket_name(text: &str) -> Result<BucketName, ChangeError> {
    BucketName::parse(text).map_err(ChangeError::refused)
}
