//! Test harness for one disk without gRPC.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{ManualClock, Metrics};
use cairn_storage::disk::Disk;
use cairn_storage::label::Label;
use cairn_storage::record::Seed;
use cairn_storage::recovery::RecoveryError;
use cairn_storage::shards::{CellFrames, CellSlice, ReadError, Shards, WriteError};
use cairn_types::id::{BlobId, ClusterId, DiskId, Epoch, NodeId};
use cairn_types::time::Timestamp;

use crate::shard::TestShard;
use crate::spacious_disk::SpaciousDisk;

/// Grace period during which removed shards stay readable in all tests.
pub(crate) const GRACE: Duration = Duration::from_secs(30);

/// Open disk with its clock and metrics.
pub(crate) struct Store {
    pub(crate) shards: Arc<Shards>,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) metrics: Metrics,
}

/// Returns the label of the disk in all tests.
pub(crate) fn label() -> Label {
    Label {
        cluster: ClusterId::new(1),
        node: NodeId::new(2),
        disk: DiskId::new(3),
        seed: Seed::new(4 << 64 | 5),
        segment_len_bytes: 8 << 20,
    }
}

impl Store {
    pub(crate) fn open(disk: Arc<dyn Disk>) -> Self {
        Self::open_at(disk, Duration::from_secs(1000))
    }

    /// Opens a disk with a clock that starts at `now`, the time since 1970.
    pub(crate) fn open_at(disk: Arc<dyn Disk>, now: Duration) -> Self {
        Self::try_open_at(disk, now).unwrap()
    }

    /// Like `open`, but returns errors.
    pub(crate) fn try_open(disk: Arc<dyn Disk>) -> Result<Self, RecoveryError> {
        Self::try_open_at(disk, Duration::from_secs(1000))
    }

    fn try_open_at(disk: Arc<dyn Disk>, now: Duration) -> Result<Self, RecoveryError> {
        let now = u64::try_from(now.as_millis()).unwrap();
        let clock = ManualClock::new(Timestamp::from_millis(now));
        let metrics = Metrics::new();
        let (shards, report) = Shards::open(disk, label(), GRACE, clock.clone(), &metrics)?;
        assert!(!report.miscounted);
        Ok(Self {
            shards: Arc::new(shards),
            clock,
            metrics,
        })
    }

    /// Opens a disk in a directory.
    pub(crate) fn open_dir(dir: &Path) -> Self {
        Self::open(SpaciousDisk::open(dir))
    }

    pub(crate) async fn write(&self, shard: &TestShard) -> Result<[u8; 16], WriteError> {
        self.write_at_epoch(shard, 1).await
    }

    pub(crate) async fn write_at_epoch(
        &self,
        shard: &TestShard,
        epoch: u64,
    ) -> Result<[u8; 16], WriteError> {
        let mut writer = self
            .shards
            .begin(shard.blob, shard.shard, Epoch::new(epoch))?;
        for (stripe, cell) in (0..).zip(&shard.cells) {
            let hashes = shard.hashes(stripe);
            writer.write_cell(stripe, cell.clone(), hashes).await?;
        }
        writer.finish().await
    }

    /// Reads one whole cell.
    pub(crate) async fn read(
        &self,
        blob: BlobId,
        shard: u8,
        stripe: u32,
    ) -> Result<CellFrames, ReadError> {
        let located = self.shards.locate(blob, shard).await?;
        let slice = CellSlice {
            stripe,
            first_frame: 0,
            frame_count: 0,
        };
        self.shards.read(located, slice).await
    }

    /// Returns whether the shard is completely readable and listed with the right root.
    pub(crate) async fn has(&self, shard: &TestShard) -> bool {
        for (stripe, cell) in (0..).zip(&shard.cells) {
            match self.read(shard.blob, shard.shard, stripe).await {
                Ok(frames) => assert_eq!(&frames.data, cell, "the store returned wrong bytes"),
                Err(_) => return false,
            }
        }
        let list = self.list().await;
        let found = list
            .iter()
            .find(|one| one.blob == shard.blob && one.shard == shard.shard);
        found
            .is_some_and(|one| one.root == shard.root() && one.stripe_count == shard.stripe_count())
    }

    pub(crate) async fn list(&self) -> Vec<cairn_storage::shards::ShardSummary> {
        self.shards.list(None, None, usize::MAX).await.unwrap()
    }

    pub(crate) async fn collect_all(&self) {
        while self.shards.collect().await.unwrap() > 0 {}
    }

    /// Closes the disk cleanly.
    pub(crate) fn close(self) {
        self.shards.close();
    }
}

/// Copies a directory recursively.
pub(crate) fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_dir(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}
