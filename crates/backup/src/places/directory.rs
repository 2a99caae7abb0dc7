//! Backup in a directory, usually of a network file system.

use std::fs::{self, File, ReadDir};
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_meta::BackupStore;
use cairn_runtime::{atomic_file, threads};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use rustix::fs::{Advice, fadvise};
use tokio::sync::Semaphore;

/// Time after which a call gives up, so that a network file system that hangs shows as a failure.
const OPERATION_TIMEOUT: Duration = Duration::from_mins(1);

/// Maximum number of threads that a hanging file system can hold. Each file that is on its way takes one.
const THREADS_MAX: usize = 16;

/// Number of files whose lengths are read within one timeout.
const LENGTHS_PER_CALL: usize = 1_000;

/// Length from which a file is read from the medium, and not from the page cache, so that reading it back proves
/// something. Smaller files include those that are polled, which would keep the disk awake.
const UNCACHED_LEN_MIN: u64 = 4 * 1024 * 1024;

/// Permissions of the files, which contain small objects and the names of all.
const FILE_MODE: u32 = 0o600;

/// Names and lengths of files.
type Lengths = Vec<(String, u64)>;

pub(super) struct DirectoryStore {
    root: PathBuf,
    threads: Arc<Semaphore>,
}

impl DirectoryStore {
    pub(super) fn new(root: PathBuf) -> Self {
        let threads = Arc::new(Semaphore::new(THREADS_MAX));
        Self { root, threads }
    }

    /// Runs `work` with the root and the path of `name` on another thread. The root is never created, because
    /// its absence may mean that a file system is not mounted.
    async fn run<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Path, &Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let root = self.root.clone();
        let path = self.root.join(name);
        let running = async {
            let permit = Arc::clone(&self.threads).acquire_owned().await;
            let work = move || {
                let _permit = permit;
                if !root.try_exists()? {
                    let reason = format!("{} does not exist: create or mount it", root.display());
                    return Err(io::Error::other(reason));
                }
                work(&root, &path)
            };
            threads::spawn_blocking(work).await?
        };
        tokio::time::timeout(OPERATION_TIMEOUT, running).await?
    }
}

#[tonic::async_trait]
impl BackupStore for DirectoryStore {
    fn location(&self) -> String {
        self.root.display().to_string()
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.run(name, move |root, path| {
            let folder = path.parent().unwrap_or(root);
            if !folder.try_exists()? {
                fs::create_dir_all(folder)?;
                for above in folder
                    .ancestors()
                    .skip(1)
                    .take_while(|above| above.starts_with(root))
                {
                    File::open(above)?.sync_all()?;
                }
            }
            atomic_file::write(path, FILE_MODE, &content)
        })
        .await
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        let content = self.run(name, |_, path| if_present(read(path))).await?;
        Ok(content.map(Bytes::from))
    }

    async fn get_range(&self, name: &str, range: Range<u64>) -> io::Result<Option<Bytes>> {
        let reading = self.run(name, |_, path| if_present(read_range(path, range)));
        Ok(reading.await?.map(Bytes::from))
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.run(folder, |_, path| {
            let entries = if_present(fs::read_dir(path))?.into_iter().flatten();
            entries
                .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
                .collect()
        })
        .await
    }

    fn lengths<'a>(&'a self, folder: &'a str) -> BoxStream<'a, io::Result<(String, u64)>> {
        let next = move |entries: Option<ReadDir>| async move {
            match entries {
                Some(entries) => self.run(folder, |_, _| measure(entries)).await.map(Some),
                None => Ok(None),
            }
        };
        stream::once(self.run(folder, |_, path| if_present(fs::read_dir(path))))
            .map_ok(move |entries| stream::try_unfold(entries, next))
            .try_flatten()
            .map_ok(|lengths| stream::iter(lengths).map(Ok))
            .try_flatten()
            .boxed()
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.run(name, |root, path| {
            if_present(fs::remove_file(path))?;
            // As in a bucket, a folder ends with its last file. The removal fails while the folder has others.
            if let Some(folder) = path.parent().filter(|folder| *folder != root) {
                let _ = fs::remove_dir(folder);
            }
            Ok(())
        })
        .await
    }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    if file.metadata()?.len() >= UNCACHED_LEN_MIN {
        // Not all file systems take the advice.
        let _ = fadvise(&file, 0, None, Advice::DontNeed);
    }
    let mut content = Vec::new();
    file.read_to_end(&mut content)?;
    Ok(content)
}

fn read_range(path: &Path, range: Range<u64>) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let end = range.end.min(file.metadata()?.len());
    let len = end.saturating_sub(range.start);
    let mut content = Vec::with_capacity(usize::try_from(len).unwrap_or(0));
    file.seek(SeekFrom::Start(range.start))?;
    file.take(len).read_to_end(&mut content)?;
    Ok(content)
}

/// Returns the lengths of the next files, and the rest of the entries unless they have ended.
fn measure(mut entries: ReadDir) -> io::Result<(Lengths, Option<ReadDir>)> {
    let mut lengths = Vec::new();
    for _ in 0..LENGTHS_PER_CALL {
        // The folder may have been removed with its last file.
        let Some(entry) = if_present(entries.next().transpose())?.flatten() else {
            return Ok((lengths, None));
        };
        let name = entry.file_name().to_string_lossy().into_owned();
        let metadata = if_present(fs::metadata(entry.path()))?;
        lengths.extend(metadata.map(|metadata| (name, metadata.len())));
    }
    Ok((lengths, Some(entries)))
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
