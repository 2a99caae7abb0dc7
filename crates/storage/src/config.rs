//! Configuration of the storage role.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::disk::Disk;
use crate::disk::posix::PosixDisk;
use crate::disk_list::DiskList;
use crate::memory::Memory;

/// Longest read grace of disks in memory. It is short, so that the memory of deleted data is freed soon.
const MEMORY_READ_GRACE: Duration = Duration::from_secs(3);

/// Maximum number of bytes that disks in memory leave free for the metadata.
const MEMORY_RESERVE_MAX: u64 = 512 << 20;

/// Function that returns the disk to use for a locked and labelled directory.
pub type Mount = fn(&Path, PosixDisk) -> Arc<dyn Disk>;

/// Uses the files in the directory.
pub const MOUNT_FILES: Mount = |_, disk| Arc::new(disk);

/// Check of a directory that an operator adds, for what only its owner can judge.
pub trait Admission: Debug + Send + Sync {
    /// Prepares a directory before its disk is opened, or only checks it if `is_dry_run` is set. Blocks.
    ///
    /// # Errors
    /// When the directory must not be used.
    fn admit(&self, directory: &Path, is_dry_run: bool) -> io::Result<()>;
}

/// Configuration of the storage role, made from validated settings.
#[derive(Debug, Clone)]
pub struct StorageConfig {
    /// Name of the node, for the labels of metrics.
    pub node_name: String,
    /// Directories of the disks, one per disk, without duplicates.
    pub disks: Vec<PathBuf>,
    /// Directories in `disks` that may be initialized as new disks. They are created and labelled if
    /// necessary.
    ///
    /// A directory that is not listed here and has no label is not used. It is probably the mount point of a
    /// disk that is not mounted, and labelling it would hide that.
    pub label_new: BTreeSet<PathBuf>,
    /// Directories in `disks` that hang or must stay untouched. The start does not access them, and treats them
    /// as not mounted.
    pub unresponsive: BTreeSet<PathBuf>,
    /// Name of a subdirectory that holds the disk in each directory that is added; empty for none.
    pub subdirectory: &'static str,
    /// Check of each directory that is added with a `subdirectory`.
    pub admission: Option<Arc<dyn Admission>>,
    /// Disks that were added or removed while the node ran. `disks` may be empty only if this list is not.
    pub disk_list: DiskList,
    /// Time within which each disk is scrubbed once, unless the cluster's controls set another. Zero means
    /// only on request.
    pub scrub_period: Duration,
    /// Whether `Storage::open` returns as soon as the labels are read. Each disk then comes into service once
    /// its index is open. Otherwise `open` also waits for the indexes of all disks that respond, which may
    /// take hours if an index must be rebuilt.
    pub opens_in_background: bool,
    /// Maximum time that `Storage::open` waits for the next disk to return its label. A disk that responds
    /// later still comes into service, once its index is open.
    pub label_timeout: Duration,
    /// Grace period during which removed shards stay readable. It is shortened when a disk is nearly full.
    pub read_grace: Duration,
    /// Number of bytes to keep free, by disk directory. This is for disks that share a file system with other
    /// data.
    pub leave_free: BTreeMap<PathBuf, u64>,
    /// If this is set, all disks are new and keep their contents in this memory. Their directories receive no
    /// files, `leave_free` is ignored, and `read_grace` is at most three seconds.
    pub memory: Option<Memory>,
    /// Existing directory on another medium for the indexes of all disks; empty to keep each index on its disk.
    pub index_directory: PathBuf,
    /// Size of the cache of all indexes; 0 for a sixteenth of the memory.
    pub index_cache_bytes: u64,
    /// Maximum number of open segments and tables per disk; 0 for as many as the process can spare.
    pub open_files: usize,
    /// Number of threads per disk for reads; 0 to follow cores, memory and device.
    pub disk_threads: usize,
    /// [`MOUNT_FILES`], except in a simulation.
    pub mount: Mount,
}

impl StorageConfig {
    /// Creates a configuration with the default timeouts. Any of the directories may be initialized as a new
    /// disk.
    pub fn new(disks: Vec<PathBuf>) -> Self {
        Self {
            node_name: String::new(),
            label_new: disks.iter().cloned().collect(),
            disks,
            unresponsive: BTreeSet::new(),
            subdirectory: "",
            admission: None,
            disk_list: DiskList::default(),
            scrub_period: Duration::from_hours(14 * 24),
            opens_in_background: false,
            label_timeout: Duration::from_secs(10),
            read_grace: Duration::from_secs(30),
            leave_free: BTreeMap::new(),
            memory: None,
            index_directory: PathBuf::new(),
            index_cache_bytes: 0,
            open_files: 0,
            disk_threads: 0,
            mount: MOUNT_FILES,
        }
    }

    /// Returns the configuration with the values that apply to disks in memory, if `memory` is set.
    pub(crate) fn adapted_to_memory(mut self) -> Self {
        if let Some(memory) = &self.memory {
            self.read_grace = self.read_grace.min(MEMORY_READ_GRACE);
            // The metadata uses the same memory, and needs more than a sixteenth of it to accept writes.
            let reserve = (memory.capacity_bytes() / 8).min(MEMORY_RESERVE_MAX);
            let disks = self.disks.iter();
            self.leave_free = disks.map(|disk| (disk.clone(), reserve)).collect();
        }
        self
    }
}
