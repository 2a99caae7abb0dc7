//! Moves the bytes of versions for the lifecycle worker: to the pool of another storage class, to a cold tier,
//! and back from there.
//!
//! A transfer changes nothing that clients see. The lifecycle worker does that afterwards, with one action. So a
//! transfer can be dropped at any point, and repeated. Bytes move as they are stored, and no key is needed.
//!
//! `sweep` deletes the copies that neither a version nor one of the `holds` needs. `watch` runs the `probe`, which
//! publishes the `health` of the tiers, and has `compare` find lost copies. `losses` has those that restores find.

mod archive;
mod compare;
mod health;
mod holds;
mod losses;
mod probe;
mod recode;
mod restore;
mod sweep;
mod tiers;
mod watch;

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::{MetaClient, MutateError, QueryError, Schedule, TopologyCache};
use cairn_engine::{Engine, ReadError, RecodeError, StageError};
use cairn_runtime::Metrics;
use cairn_s3_client::Bucket;
use cairn_types::id::{BucketId, GroupId, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::KeyAction;
use cairn_types::namespace::{DataQuery, DataView, Refusal};
use cairn_types::object::ObjectVersion;
use cairn_types::storage_class::StorageClass;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;

use crate::backup::RoomCache;
use crate::recoder::Recoder;
pub use compare::compare_tiers;
pub use holds::{BackupPoints, CopyHolder};
use losses::DownloadPauses;
pub use losses::is_wrong_digest;
pub use restore::verified_pieces;
use tiers::{ActiveCopy, TierError, Tiers};
pub use watch::TierWatchSettings;

/// Change of a cold tier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TierAccess {
    /// Upload of a copy.
    Write,
    /// Deletion of copies.
    Delete,
}

/// Returns whether the store may change the tier with this name now. Another copy of the store may use the tier too.
pub type TierGuard =
    Arc<dyn Fn(&str, TierAccess) -> BoxFuture<'static, io::Result<bool>> + Send + Sync>;

/// Mover of bytes between pools and cold tiers. Clones share their state.
#[derive(Clone)]
pub struct Transfers {
    engine: Engine,
    pub(crate) recoder: Recoder,
    meta: MetaClient,
    schedule: Schedule,
    topology: TopologyCache,
    tiers: Arc<Tiers>,
    guard: TierGuard,
    damaged: Arc<DownloadPauses>,
    backup: Arc<RoomCache>,
    metrics: Metrics,
}

/// Version whose bytes are transferred.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VersionRef {
    pub(crate) group: GroupId,
    pub(crate) bucket: BucketId,
    pub(crate) key: ObjectKey,
    pub(crate) version: VersionId,
    pub(crate) is_null: bool,
}

/// Transition whose bytes are in place. Once the value is dropped, a remote copy that the action has not
/// committed counts as abandoned.
pub(crate) struct Prepared {
    /// Action that completes the transition.
    pub(crate) action: KeyAction,
    _copy: Option<ActiveCopy>,
}

/// Failure of a transfer. It is logged already, and has destroyed nothing.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TransferError {
    #[error("the version was removed or changed")]
    Superseded,
    /// The transfer was not attempted, because of a problem that is reported elsewhere.
    #[error("the pool, the tier or the backup is unavailable")]
    Postponed,
    #[error(transparent)]
    Tier(#[from] TierError),
    /// The tier works, but the copy is missing or damaged.
    #[error(transparent)]
    Lost(TierError),
    #[error("read the metadata")]
    Query(#[from] QueryError),
    #[error("change the metadata")]
    Change(#[from] MutateError),
    #[error("read the version")]
    Read(#[from] ReadError),
    #[error("re-encode a blob")]
    Recode(#[from] RecodeError),
    #[error("store the restored bytes")]
    Write(#[source] StageError<io::Error>),
}

impl Transfers {
    /// Creates a mover for the cold tiers with these names.
    pub fn new(
        recoder: Recoder,
        meta: MetaClient,
        topology: TopologyCache,
        tiers: BTreeMap<String, Bucket>,
        guard: TierGuard,
        metrics: Metrics,
    ) -> Self {
        Self {
            tiers: Arc::new(Tiers::new(tiers, metrics.clone())),
            guard,
            damaged: Arc::default(),
            backup: Arc::default(),
            schedule: Schedule::new(meta.clone()),
            engine: recoder.engine.clone(),
            recoder,
            meta,
            topology,
            metrics,
        }
    }

    /// Moves the bytes of a version to the target of `class`. They stay where they are if the class is a label,
    /// or if the version is archived. Cancel safe.
    pub(crate) async fn transition(
        &self,
        target: &VersionRef,
        class: StorageClass,
    ) -> Result<Prepared, TransferError> {
        let moving = async {
            let version = self.load(target).await?;
            let layout = self.topology.current();
            if version.archive.is_none() {
                if let Some(tier) = layout.tier_of(class) {
                    return self.archive(target, &version, class, tier).await;
                }
                if layout.mapped_pool(class).is_some() {
                    self.recode(target, &version, class).await?;
                }
            }
            let version = target.version;
            Ok(Prepared {
                action: KeyAction::SetClass { version, class },
                _copy: None,
            })
        };
        let result = Box::pin(moving).await;
        self.report(target, "transition", result).await
    }

    /// Stores all bodies of an archived version for this attempt of its restore. Success means that they match
    /// the digest. `day` is the length of a day of lifecycle rules. Cancel safe.
    pub(crate) async fn restore(
        &self,
        target: &VersionRef,
        attempt: u64,
        day: Duration,
    ) -> Result<(), TransferError> {
        let result = Box::pin(self.download(target, attempt, day)).await;
        self.report(target, "restore", result).await
    }

    async fn load(&self, target: &VersionRef) -> Result<Box<ObjectVersion>, TransferError> {
        let query = DataQuery::Object {
            bucket: target.bucket,
            key: target.key.clone(),
            version: Some(NamedVersion::of(target.version, target.is_null)),
        };
        let view = self.meta.query_data(target.group, query).await;
        match view.map(|view| view.value) {
            // Another version may have become the null version.
            Ok(DataView::Object(found)) if found.version == target.version => Ok(found),
            Ok(DataView::Object(_))
            | Err(QueryError::Refused(
                Refusal::NoSuchBucket
                | Refusal::NoSuchKey
                | Refusal::NoSuchVersion
                | Refusal::DeleteMarker { .. },
            )) => Err(TransferError::Superseded),
            Ok(_) => Err(QueryError::unexpected_view().into()),
            Err(error) => Err(error.into()),
        }
    }

    /// Logs and counts a failure, unless the removal of the version explains it.
    async fn report<T>(
        &self,
        target: &VersionRef,
        operation: &str,
        result: Result<T, TransferError>,
    ) -> Result<T, TransferError> {
        let error = match result {
            Ok(_) | Err(TransferError::Superseded | TransferError::Postponed) => return result,
            Err(error) => error,
        };
        if matches!(self.load(target).await, Err(TransferError::Superseded)) {
            return Err(TransferError::Superseded);
        }
        if let TransferError::Tier(error) | TransferError::Lost(error) = &error {
            self.tiers.count_failure(error);
        }
        if let TransferError::Tier(error) = &error {
            let now = self.meta.clock().monotonic();
            self.tiers.record_fault(error, now);
        }
        let bucket_id = target.bucket.get();
        let key = target.key.as_str();
        let reason = &error as &dyn Error;
        tracing::warn!(
            operation,
            bucket_id,
            key,
            reason,
            "failed to transfer a version"
        );
        Err(error)
    }
}
