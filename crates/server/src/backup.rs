//! Places for the backup of the metadata: a directory or an S3 bucket.

mod bucket;
mod directory;

use std::sync::Arc;

use anyhow::Result;
use cairn_config::{BackupLocation, BackupSection};
use cairn_meta::{BackupConfig, BackupStore};

use crate::remotes;

use bucket::BucketStore;
use directory::DirectoryStore;

/// Returns the backup that the settings describe; `None` if there is none. Reads the files of keys and
/// certificates, but does not access the place, which may be away. Blocks.
pub(crate) fn config(section: &BackupSection) -> Result<Option<BackupConfig>> {
    let store: Arc<dyn BackupStore> = match section.location()? {
        None => return Ok(None),
        Some(BackupLocation::Directory(path)) => Arc::new(DirectoryStore::new(path)),
        Some(BackupLocation::Bucket(bucket)) => Arc::new(BucketStore(remotes::bucket(&bucket)?)),
    };
    Ok(Some(BackupConfig {
        store,
        interval: section.interval.get(),
        snapshot_interval: section.snapshot_interval.get(),
        retention: section.retention.get(),
        max_held_bytes: section.max_held_bytes,
    }))
}
