//! Temporary file for the bytes that slow clients have sent.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use cairn_crypto::DataKey;
use cairn_crypto::body::{BodyKey, Decryptor, Encryptor, PackageId, PackageRun};
use cairn_runtime::metrics::Counter;
use cairn_runtime::phases::{self, Phase};
use cairn_runtime::{Mutex, threads, timer_now};
use cairn_types::encryption::{PACKAGE_LEN, PACKAGE_OVERHEAD, PACKAGE_PLAIN_LEN};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::Pieces;

/// Maximum number of bytes in a block, which is stored as one package.
pub(super) const BLOCK_LEN: usize = PACKAGE_PLAIN_LEN;

/// Maximum number of threads that use the file at a time, on a small machine.
const THREADS: usize = 4;

/// Bytes that the spool leaves free on its file system. On file systems under 10 GiB, it leaves a tenth free.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// Minimum time between two warnings about failed writes.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// Temporary file that all uploads of an engine share.
///
/// The file has no name and exists only while it holds data. So the spool needs only one file descriptor, and
/// a crash leaves nothing behind. The file is never synced, because none of its data has been acknowledged.
///
/// Each write is encrypted with a key of its own, which exists only in memory. That also detects corruption of
/// the file. The body's checksums cannot, because they are computed before the bytes are spooled.
pub(crate) struct Spool {
    directory: PathBuf,
    file: Mutex<Weak<SpoolFile>>,
    threads: Semaphore,
    written_bytes: Counter,
    warned_at: Mutex<Option<Instant>>,
}

struct SpoolFile {
    file: File,
    space: Mutex<FileSpace>,
}

#[derive(Default)]
struct FileSpace {
    len: u64,
    free_offsets: Vec<u64>,
}

/// Up to `BLOCK_LEN` bytes in the spool. Dropping this value frees their space.
pub(super) struct Block {
    file: Arc<SpoolFile>,
    offset: u64,
    len: usize,
    key: BodyKey,
    package: PackageId,
}

impl Spool {
    /// Creates a spool. Does not access `directory` before the first write.
    pub(crate) fn new(directory: PathBuf, written_bytes: Counter) -> Arc<Self> {
        Arc::new(Self {
            directory,
            file: Mutex::default(),
            threads: Semaphore::new(cairn_runtime::process::scaled(THREADS)),
            written_bytes,
            warned_at: Mutex::default(),
        })
    }

    /// Moves the bytes to the file. If that fails, logs the cause and returns the bytes as the error.
    pub(super) async fn store(self: &Arc<Self>, bytes: Pieces) -> Result<Vec<Block>, Pieces> {
        let spool = Arc::clone(self);
        self.run(move || {
            spool.write(&bytes).map_err(|error| {
                spool.warn(&error);
                bytes
            })
        })
        .await
    }

    /// Reads and verifies blocks, and returns their bytes in pieces of `piece_len`.
    pub(super) async fn load(&self, blocks: Vec<Block>, piece_len: usize) -> io::Result<Pieces> {
        self.run(move || {
            let mut pieces = Pieces::new(piece_len);
            for block in blocks {
                let mut stored = vec![0; block.len + PACKAGE_OVERHEAD];
                block.file.file.read_exact_at(&mut stored, block.offset)?;
                let run = PackageRun {
                    first: block.package,
                    stored_len: stored.len() as u64,
                    wanted: 0..block.len as u64,
                };
                let plain = Decryptor::new(&block.key, [run]).finish([stored.into()]);
                for bytes in plain.map_err(io::Error::other)? {
                    pieces.append(&bytes);
                }
            }
            Ok(pieces)
        })
        .await
    }

    async fn run<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> T {
        let _queued = phases::wait(Phase::Queue);
        let _thread = self.threads.acquire().await;
        match threads::spawn_blocking(job).await {
            Ok(result) => result,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down, and is about to drop this future too.
            Err(_) => std::future::pending().await,
        }
    }

    fn write(&self, bytes: &Pieces) -> io::Result<Vec<Block>> {
        let file = self.open()?;
        let space = rustix::fs::fstatvfs(&file.file)?;
        let may_grow = space.f_bavail >= space.f_blocks / 10
            || space.f_bavail.saturating_mul(space.f_frsize) >= FREE_BYTES_MIN;
        let key = BodyKey::new(&DataKey::generate());
        let mut package = PackageId::default();
        let mut encryptor = Encryptor::new(&key, package);
        let mut blocks = Vec::new();
        let mut stored = Vec::new();
        for bytes in bytes.iter().flat_map(|piece| piece.chunks(BLOCK_LEN)) {
            let offset = file.space.lock().allocate(may_grow)?;
            blocks.push(Block {
                file: Arc::clone(&file),
                offset,
                len: bytes.len(),
                key: key.clone(),
                package,
            });
            package.index += 1;
            stored.clear();
            encryptor.encrypt(bytes, &mut stored);
            file.file.write_all_at(&stored, offset)?;
            self.written_bytes.inc_by(bytes.len() as u64);
        }
        Ok(blocks)
    }

    fn open(&self) -> io::Result<Arc<SpoolFile>> {
        let mut current = self.file.lock();
        if let Some(file) = current.upgrade() {
            return Ok(file);
        }
        let file = Arc::new(SpoolFile {
            file: tempfile::tempfile_in(&self.directory)?,
            space: Mutex::default(),
        });
        *current = Arc::downgrade(&file);
        Ok(file)
    }

    fn warn(&self, error: &io::Error) {
        let mut warned_at = self.warned_at.lock();
        let now = timer_now();
        if warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL) {
            *warned_at = Some(now);
            tracing::warn!(
                directory = %self.directory.display(),
                %error,
                "failed to write to engine.spool_directory: slow uploads are rejected while memory is scarce"
            );
        }
    }
}

impl FileSpace {
    /// Returns the offset of an unused block.
    fn allocate(&mut self, may_grow: bool) -> io::Result<u64> {
        if let Some(offset) = self.free_offsets.pop() {
            return Ok(offset);
        }
        if !may_grow {
            return Err(io::Error::other("the file system is nearly full"));
        }
        let offset = self.len;
        self.len += PACKAGE_LEN as u64;
        Ok(offset)
    }
}

impl Drop for Block {
    fn drop(&mut self) {
        self.file.space.lock().free_offsets.push(self.offset);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn space_is_reused_damage_is_detected_and_an_empty_file_is_closed() {
        let directory = tempfile::tempdir().unwrap();
        let spool = Spool::new(directory.path().to_owned(), Counter::default());
        let store = async |bytes: &[u8]| {
            let mut pieces = Pieces::new(100);
            pieces.append(bytes);
            spool.store(pieces).await.unwrap()
        };
        let first = store(b"first").await;
        let second = store(b"second").await;
        drop(first);
        let third = store(b"third").await;
        assert_eq!(third[0].offset, 0);

        third[0].file.file.write_all_at(b"T", 0).unwrap();
        assert!(spool.load(third, 3).await.is_err());
        let loaded = spool.load(second, 3).await.unwrap();
        assert_eq!(loaded.into_buffers(), [b"sec", b"ond"]);
        assert_eq!(spool.file.lock().strong_count(), 0);
    }

    #[tokio::test]
    async fn file_holds_no_clear_text() {
        let directory = tempfile::tempdir().unwrap();
        let spool = Spool::new(directory.path().to_owned(), Counter::default());
        let mut pieces = Pieces::new(1 << 20);
        pieces.append(&b"clear text".repeat(20_000));
        let blocks = spool.store(pieces).await.unwrap();
        let mut stored = vec![0; 200_000];
        blocks[0].file.file.read_exact_at(&mut stored, 0).unwrap();
        assert!(!stored.windows(10).any(|bytes| bytes == b"clear text"));
    }
}
