//! Audit log: one JSON line per request of any API.

mod entry;
mod output;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fmt, io};

use bytes::Bytes;
use cairn_runtime::{Metrics, Tasks};
use cairn_targets::Target;

use crate::RequestRecord;
use crate::queue::Queue;
use entry::AuditEntry;
use output::Output;

/// Maximum number of deleted objects in one line. A line above 256 KiB could block a target that refuses it.
const OBJECTS_PER_LINE: usize = 20;

/// Outputs of the audit log. Without any, the log is off.
#[derive(Debug, Clone, Default)]
pub struct AuditConfig {
    /// File to append to.
    pub file: Option<PathBuf>,
    /// Whether to write to standard output.
    pub stdout: bool,
    /// Event target to send to.
    pub target: Option<Target>,
    /// Name of this process in the records.
    pub node: String,
}

/// Audit log of a process; off by default. Clones share the log.
#[derive(Clone, Default)]
pub struct AuditLog(Option<Arc<ActiveLog>>);

struct ActiveLog {
    node: String,
    /// Number of the next record. A gap shows readers that records are missing.
    sequence: AtomicU64,
    /// One queue per output, so that a failing output does not affect the others.
    queues: Vec<Arc<Queue<Bytes>>>,
}

impl AuditLog {
    /// Starts the writers. When `tasks` stops, they get two seconds for the queued records.
    ///
    /// # Errors
    /// The file cannot be opened for writing.
    pub fn start(config: AuditConfig, metrics: &Metrics, tasks: &Tasks) -> io::Result<Self> {
        let outputs = [
            config.file.map(Output::file).transpose()?,
            config.stdout.then_some(Output::Stdout),
            config.target.map(Output::Target),
        ];
        let outputs = outputs.into_iter().flatten();
        let log = ActiveLog {
            node: config.node,
            sequence: AtomicU64::new(1),
            queues: outputs.map(|output| output.start(metrics, tasks)).collect(),
        };
        Ok(Self((!log.queues.is_empty()).then(|| Arc::new(log))))
    }

    /// Whether the log has an output.
    pub const fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Queues a record. Never waits: a record that finds no room is counted and dropped.
    pub fn record(&self, record: &RequestRecord) {
        let Some(log) = &self.0 else { return };
        let whole = record.deleted.is_empty().then_some(&[][..]);
        for objects in whole
            .into_iter()
            .chain(record.deleted.chunks(OBJECTS_PER_LINE))
        {
            let entry = AuditEntry {
                record,
                objects,
                node: &log.node,
                sequence: log.sequence.fetch_add(1, Ordering::Relaxed),
            };
            let line = entry.to_json();
            for queue in &log.queues {
                queue.push(line.clone(), line.len());
            }
        }
    }
}

impl fmt::Debug for AuditLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuditLog")
            .field("is_on", &self.is_on())
            .finish()
    }
}
