//! Opens a metadata node from its directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use cairn_runtime::threads::{self, JoinHandle};
use cairn_runtime::{CpuPool, DedicatedRuntime, Metrics, SharedClock, Tasks, error_chain};
use cairn_types::id::NodeId;

use crate::config::MetaConfig;
use crate::damage;
use crate::database::{AccessError, Database, DatabaseError};
use crate::failure::FailureCell;
use crate::health::Health;
use crate::label::{self, Label, LabelError};
use crate::log::{Writer, WriterCounters};
use crate::node::{Node, NodeParts};
use crate::recovery::open_database;
use crate::service::peers::Peers;
use crate::skew::ClockSkew;
use crate::space::{BALLAST_FILE, Space};
use crate::starter::{GroupStarter, NodeStorage, StarterParts};
use crate::watermark::Watermark;

/// Names that a directory without a label may contain: `lost+found` of a new file system, an unfinished
/// label, the ballast, the position of the scrub, an unfinished trial restore, and the files that a recovery has replaced.
const HARMLESS: [&str; 6] = [
    "lost+found",
    "replaced",
    label::DRAFT,
    BALLAST_FILE,
    crate::scrub::FILE,
    crate::backup::replay::TRIAL_DIRECTORY,
];

/// Failure to start a metadata node.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory could not be created or read.
    #[error("cannot use the directory {}", dir.display())]
    Directory {
        /// The node's directory.
        dir: PathBuf,
        /// Error of the operating system.
        #[source]
        source: std::io::Error,
    },
    /// The directory's label is not usable.
    #[error(transparent)]
    Label(#[from] LabelError),
    /// The directory belongs to another node.
    #[error("{} belongs to node {found}, this is node {expected}", dir.display())]
    OtherNode {
        /// The node's directory.
        dir: PathBuf,
        /// Node that the directory belongs to.
        found: NodeId,
        /// Node id from the configuration.
        expected: NodeId,
    },
    /// The directory holds metadata, but its label is missing, so its node id is unknown.
    #[error("{} holds metadata, but its label NODE is missing", dir.display())]
    Unlabelled {
        /// The node's directory.
        dir: PathBuf,
    },
    /// The directory has no label and contains other files.
    #[error("{}: the directory has no label NODE and contains {entry:?}; specify another directory", dir.display())]
    Foreign {
        /// The node's directory.
        dir: PathBuf,
        /// Name of one of the files.
        entry: String,
    },
    /// RocksDB could not be opened.
    #[error(transparent)]
    Database(#[from] DatabaseError),
    /// The watermark is damaged, so the node cannot check whether log entries were lost.
    #[error(
        "{}/WATERMARK is damaged",
        dir.display()
    )]
    Watermark {
        /// The node's directory.
        dir: PathBuf,
        /// Damage that was detected.
        #[source]
        source: std::io::Error,
    },
    /// The log or the vote on disk is behind the position that the watermark recorded as durable.
    #[error(
        "the metadata in {} is damaged: {cause}; the log of group {group} is older than what this node \
         acknowledged (found {found}, expected {known})", dir.display()
    )]
    ShortenedLog {
        /// The node's directory.
        dir: PathBuf,
        /// Group id.
        group: u16,
        /// Description of the damage that shortened the log, including its location if known.
        cause: String,
        /// Length and vote of the log on disk.
        found: String,
        /// Log length and vote that the watermark recorded as durable.
        known: String,
    },
    /// The stored data of a group cannot be read, but is not known to be damaged.
    #[error("cannot read group {group} of the metadata in {}: {reason}", dir.display())]
    Group {
        /// The node's directory.
        dir: PathBuf,
        /// Group id.
        group: u16,
        /// Cause, on one line.
        reason: String,
    },
    /// The configuration is invalid.
    #[error("invalid metadata configuration: {0}")]
    Config(String),
    /// The operating system refused to start threads.
    #[error("start threads")]
    Threads(#[source] std::io::Error),
}

impl OpenError {
    /// Whether stored data is damaged, so that the node needs to be replaced or salvaged.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Label(error) => matches!(error, LabelError::Damaged { .. }),
            Self::Database(error) => matches!(error, DatabaseError::Damaged { .. }),
            Self::ShortenedLog { .. } | Self::Watermark { .. } | Self::Unlabelled { .. } => true,
            Self::Directory { .. }
            | Self::Group { .. }
            | Self::OtherNode { .. }
            | Self::Foreign { .. }
            | Self::Config(_)
            | Self::Threads(_) => false,
        }
    }

    /// Classifies an error that occurred while a group was read.
    pub(crate) fn group(dir: &Path, group: u16, error: &(dyn std::error::Error + 'static)) -> Self {
        let dir = dir.to_owned();
        let reason = error_chain(error);
        let is_undecodable = matches!(
            error.downcast_ref(),
            Some(AccessError::Row { .. } | AccessError::Entry { .. })
        );
        if is_undecodable || damage::is_corruption(&reason) {
            let reason = format!("group {group}: {reason}");
            return DatabaseError::Damaged { dir, reason }.into();
        }
        Self::Group { dir, group, reason }
    }

    pub(crate) fn watermark(dir: &Path, source: std::io::Error) -> Self {
        let dir = dir.to_owned();
        match source.kind() {
            std::io::ErrorKind::InvalidData => Self::Watermark { dir, source },
            _ => Self::Directory { dir, source },
        }
    }
}

/// Running node, together with the resources to release once the node has stopped.
pub(crate) struct Opened {
    pub(crate) node: Arc<Node>,
    pub(crate) database: Arc<Database>,
    pub(crate) runtime: DedicatedRuntime,
    pub(crate) threads: Vec<JoinHandle<()>>,
}

/// Starts a runtime for Raft alone, so that load elsewhere does not cause elections.
fn start_raft_runtime(config: &MetaConfig) -> std::io::Result<DedicatedRuntime> {
    let has_network = config.frontiers.is_none();
    let threads = config.resources.raft_threads(has_network);
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    // A thread that also waits for sockets costs more to wake.
    if has_network {
        builder.enable_io();
    }
    builder.worker_threads(threads).thread_name("meta-raft");
    DedicatedRuntime::start(builder.enable_time())
}

/// Identity and storage that were read from the directory.
struct Recovered {
    label: Label,
    storage: NodeStorage,
    threads: Vec<JoinHandle<()>>,
}

/// Opens and checks the directory, and starts the Raft groups if the node has joined a cluster. Groups
/// in which this node is the only voter stand for election before this returns.
pub(crate) async fn open(
    config: MetaConfig,
    clock: SharedClock,
    tasks: Tasks,
    metrics: &Metrics,
) -> Result<Opened, OpenError> {
    let raft_config = config.raft_settings().config();
    let raft_config = raft_config.map_err(|error| OpenError::Config(error.to_string()))?;
    if !(1..=1_000).contains(&config.data_groups) {
        let reason = "data_groups must be between 1 and 1,000".to_owned();
        return Err(OpenError::Config(reason));
    }
    let long_reads = config.resources.long_reads();
    let pool = start_pool(long_reads)?;
    let failure = FailureCell::new();
    let runtime = start_raft_runtime(&config).map_err(OpenError::Threads)?;
    let recovered = recover_on(&runtime.handle(), &config, metrics, &failure).await?;
    let activated = Arc::new(AtomicU32::new(1));
    let skew = Arc::new(ClockSkew::new(Arc::clone(&clock)));
    let shared = config.frontiers.clone().unwrap_or_default();
    let database = Arc::clone(&recovered.storage.database);
    let has_network = config.frontiers.is_none();
    let health = Health::new(Arc::clone(&clock), config.election_max, has_network);
    database.count_operations_in(health.disk());
    let starter = GroupStarter::new(StarterParts {
        storage: recovered.storage,
        raft_config: Arc::new(raft_config),
        frontiers: config.frontiers,
        heartbeat: config.heartbeat,
        election_max: config.election_max,
        clock: Arc::clone(&clock),
        activated: Arc::clone(&activated),
        metrics: metrics.clone(),
        runtime: runtime.handle(),
        tasks,
    });
    let parts = NodeParts {
        id: recovered.label.node,
        name: config.name,
        allows_purge: config.allows_purge,
        started_without_cluster: recovered.label.cluster.is_none(),
        leases: shared.leases,
        dir: config.dir,
        peers: Peers::new(
            config.dial,
            Arc::clone(&skew),
            Arc::new(health),
            shared.assumed_voters,
            long_reads,
        ),
        clock,
        skew,
        pool,
        space: Arc::clone(database.space()),
        activated,
        failure,
    };
    let node = Arc::new(Node::new(parts, starter));
    let mut result = Ok(());
    if let (Some(cluster), Some(starter)) = (recovered.label.cluster, node.starter()) {
        result = node.start_groups(&starter, cluster).await;
    }
    let opened = Opened {
        node,
        database,
        runtime,
        threads: recovered.threads,
    };
    if let Err(error) = result {
        // Closes everything before returning, because the caller may move the node's files aside next.
        opened.node.stop_groups();
        crate::meta::close_and_wait(opened).await;
        return Err(error);
    }
    Ok(opened)
}

/// Runs `recover` on a blocking thread of the Raft runtime.
async fn recover_on(
    runtime: &tokio::runtime::Handle,
    config: &MetaConfig,
    metrics: &Metrics,
    failure: &FailureCell,
) -> Result<Recovered, OpenError> {
    // The first histogram that openraft creates computes lookup tables of 26 MiB, which takes about as long
    // as opening the database. Creating a histogram here lets both run at the same time.
    let prepare_histograms = || drop(base2histogram::Histogram::<()>::new());
    threads::spawn_blocking_on(runtime, prepare_histograms);
    let config = config.clone();
    let metrics = metrics.clone();
    let failure = failure.clone();
    threads::spawn_blocking_on(runtime, move || recover(&config, &metrics, &failure))
        .await
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()))
}

fn start_pool(threads: usize) -> Result<CpuPool, OpenError> {
    CpuPool::new(threads).map_err(|error| OpenError::Threads(std::io::Error::other(error)))
}

/// Loads the node from its directory, or creates a new node if the directory is empty. Blocks.
fn recover(
    config: &MetaConfig,
    metrics: &Metrics,
    failure: &FailureCell,
) -> Result<Recovered, OpenError> {
    let dir = &config.dir;
    let unusable = |source| OpenError::Directory {
        dir: dir.clone(),
        source,
    };
    std::fs::create_dir_all(dir).map_err(unusable)?;
    let space = match &config.memory {
        Some(measure) => Space::in_memory(dir, Arc::clone(measure)),
        None => Space::open(dir, config.nodes_on_disk).map_err(unusable)?,
    };
    let space = space.within(config.resources.clone());
    let space = Arc::new(space.crowded_above(config.inline_percent));
    let label = labelled(dir, config.proposed_node)?;
    // The database is opened first, because its lock also keeps other processes away from the remaining
    // files.
    let last_group = label.cluster.map(|cluster| cluster.data_groups);
    let database = open_database(dir, last_group, &space)?;
    let (watermark, durable, keeper) = Watermark::open(
        dir,
        label.cluster.is_some(),
        metrics.counter("cairn_watermark_syncs_total", &[]),
        failure.clone(),
    )
    .map_err(|source| OpenError::watermark(dir, source))?;
    let counters = WriterCounters {
        syncs: metrics.counter("cairn_raft_log_syncs_total", &[]),
        bytes: metrics.counter("cairn_raft_log_bytes_total", &[]),
        sync_seconds: metrics.seconds("cairn_raft_log_sync_seconds", &[]),
    };
    let (writer, thread) =
        Writer::start(Arc::clone(&database), watermark, counters, failure.clone())
            .map_err(OpenError::Threads)?;
    let storage = NodeStorage {
        dir: dir.clone(),
        database,
        writer,
        durable,
    };
    Ok(Recovered {
        label,
        storage,
        threads: vec![thread, keeper],
    })
}

/// Returns the label of the directory. An empty directory gets a new label, with the id `proposed` or a
/// random one. The id must never have been used before, because a node that lost its log must not vote under
/// its old id.
fn labelled(dir: &Path, proposed: Option<NodeId>) -> Result<Label, OpenError> {
    if let Some(label) = Label::read(dir)? {
        return match proposed {
            Some(expected) if expected != label.node => Err(OpenError::OtherNode {
                dir: dir.to_owned(),
                found: label.node,
                expected,
            }),
            _ => Ok(label),
        };
    }
    if dir.join("db").join("CURRENT").exists() {
        let dir = dir.to_owned();
        return Err(OpenError::Unlabelled { dir });
    }
    if let Some(entry) = foreign_entry(dir)? {
        let dir = dir.to_owned();
        return Err(OpenError::Foreign { dir, entry });
    }
    let label = Label {
        node: proposed.unwrap_or_else(new_node),
        cluster: None,
    };
    label.write(dir)?;
    Ok(label)
}

/// Returns the name of an unexpected file in a directory that has no label yet. Such a directory may contain
/// only the `HARMLESS` names and damaged files that were moved aside.
fn foreign_entry(dir: &Path) -> Result<Option<String>, OpenError> {
    let unusable = |source| OpenError::Directory {
        dir: dir.to_owned(),
        source,
    };
    for entry in std::fs::read_dir(dir).map_err(unusable)? {
        let name = entry.map_err(unusable)?.file_name();
        let is_set_aside = name.to_string_lossy().starts_with(damage::ASIDE_PREFIX);
        if !is_set_aside && !HARMLESS.iter().any(|harmless| name == *harmless) {
            return Ok(Some(name.to_string_lossy().into_owned()));
        }
    }
    Ok(None)
}

/// Generates a random node id. It has 48 bits: enough to be unique, yet exactly representable in programs
/// that parse numbers as 64-bit floats.
pub(crate) fn new_node() -> NodeId {
    NodeId::new(cairn_runtime::random::u64() >> 17 | 1 << 47)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wiped_directory_gets_a_new_node_id() {
        let dir = tempfile::tempdir().unwrap();
        let first = labelled(dir.path(), None).unwrap();
        assert_eq!(labelled(dir.path(), None).unwrap(), first, "kept");
        std::fs::remove_file(dir.path().join("NODE")).unwrap();
        let second = labelled(dir.path(), None).unwrap();
        assert_ne!(second.node, first.node);
        let other = labelled(dir.path(), Some(first.node));
        assert!(matches!(other, Err(OpenError::OtherNode { .. })));
    }

    #[test]
    fn directory_with_foreign_files_is_refused_and_a_new_file_system_accepted() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("thesis.txt"), "a life's work").unwrap();
        let refused = labelled(dir.path(), None).unwrap_err();
        assert!(refused.to_string().contains("thesis.txt"), "{refused}");
        assert!(!dir.path().join("NODE").exists());

        std::fs::remove_file(dir.path().join("thesis.txt")).unwrap();
        std::fs::create_dir(dir.path().join("lost+found")).unwrap();
        std::fs::write(dir.path().join(label::DRAFT), "cairn-me").unwrap();
        labelled(dir.path(), None).unwrap();
    }
}
