//! Writers of the audit log. Each repeats a failed write until it succeeds.

use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::{Metrics, Tasks, threads};
use cairn_targets::{Delivery, Message, Target};

use crate::queue::{Queue, RETRY_INTERVAL};

/// Pause after a write, in which further records gather.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);

/// Maximum number of records per write.
const BATCH_LEN: usize = 1000;

/// Mode of a new file. The group may read it, so that a log collector can.
const FILE_MODE: u32 = 0o640;

pub(super) enum Output {
    /// File that is opened for each write, so that rotation needs no signal.
    File(Arc<Path>),
    Stdout,
    Target(Target),
}

impl Output {
    /// Checks that a file can be written.
    pub(super) fn file(path: PathBuf) -> io::Result<Self> {
        open(&path)?;
        Ok(Self::File(path.into()))
    }

    /// Starts the writer, and returns its queue.
    pub(super) fn start(self, metrics: &Metrics, tasks: &Tasks) -> Arc<Queue<Bytes>> {
        let name = match self {
            Self::File(_) => "audit-file",
            Self::Stdout => "audit-stdout",
            Self::Target(_) => "audit-target",
        };
        let queue = Arc::new(Queue::new(name, metrics));
        let lines = Arc::clone(&queue);
        let stop = tasks.clone();
        tasks.spawn_essential_until_done("audit log", async move {
            lines.drain_with(self.run(&lines, &stop), &stop).await;
        });
        queue
    }

    async fn run(&self, queue: &Queue<Bytes>, tasks: &Tasks) {
        let mut is_failing = false;
        while let Some(mut pending) = queue.take(tasks).await {
            while !pending.is_empty() {
                let lines = pending.iter().take(BATCH_LEN).map(|line| line.item.clone());
                let Delivery {
                    acknowledged,
                    error,
                } = self.write(lines.collect()).await;
                pending.drain(..acknowledged);
                queue.count_written(acknowledged);
                match (&error, is_failing) {
                    (Some(error), false) => {
                        tracing::warn!(
                            log = queue.name,
                            error,
                            "failed to write the audit log; retrying"
                        );
                    }
                    (None, true) => tracing::info!(log = queue.name, "the audit log has resumed"),
                    _ => {}
                }
                is_failing = error.is_some();
                if is_failing {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
            }
            tokio::time::sleep(WRITE_INTERVAL).await;
        }
    }

    async fn write(&self, lines: Vec<Bytes>) -> Delivery {
        let path = match self {
            Self::File(path) => Some(Arc::clone(path)),
            Self::Stdout => None,
            Self::Target(target) => {
                let message = |body| Message {
                    key: String::new(),
                    body,
                };
                let messages: Vec<_> = lines.into_iter().map(message).collect();
                return target.send(&messages).await;
            }
        };
        let writing = threads::spawn_blocking(move || {
            let file = match path {
                Some(path) => open(&path)?,
                // With the lock of `Stdout`, a stalled reader would also block the exit of the process.
                None => io::stdout().as_fd().try_clone_to_owned()?.into(),
            };
            io::Result::Ok(write_lines(file, &lines))
        });
        let written = writing.await.unwrap_or_else(|error| Err(error.into()));
        written.unwrap_or_else(|error| Delivery {
            acknowledged: 0,
            error: Some(error.to_string()),
        })
    }
}

/// Opens a file for appending, and ends a line that a crash or a full disk has left incomplete.
fn open(path: &Path) -> io::Result<File> {
    let is_new = !path.exists();
    let mut file = File::options()
        .read(true)
        .append(true)
        .create(true)
        .mode(FILE_MODE)
        .open(path)?;
    if is_new {
        // The umask of a server excludes the group. A file system without modes is no reason to lose records.
        let _ = file.set_permissions(Permissions::from_mode(FILE_MODE));
    }
    let mut last = *b"\n";
    if let Some(offset) = file.metadata()?.len().checked_sub(1) {
        file.read_at(&mut last, offset)?;
    }
    if last != *b"\n" {
        file.write_all(b"\n")?;
    }
    Ok(file)
}

/// Writes each line with one call, so that the lines of several processes do not mix.
fn write_lines(mut output: File, lines: &[Bytes]) -> Delivery {
    let mut acknowledged = 0;
    let written = lines.iter().try_for_each(|line| {
        output
            .write_all(&[line, &b"\n"[..]].concat())
            .map(|()| acknowledged += 1)
    });
    Delivery {
        acknowledged,
        error: written.err().map(|error| error.to_string()),
    }
}
