//! Pieces of the metadata's backup. They are plain files, so that a restore needs neither an index nor a cluster.
//!
//! A file has the content of its piece, and then the XXH3-128 (big endian) of its name and that content. All
//! functions block.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cairn_rpc::bytes::from_u128;
use cairn_runtime::io_fault::is_bad_block;
use cairn_types::id::DiskId;
use xxhash_rust::xxh3::Xxh3;

use crate::disk::Disk;
use crate::disk::posix::{PosixDisk, space_of, sync_dir};
use crate::identity::identify;
use crate::label::{self, Label};
use crate::record::RecordKind;
use crate::scan::{ScanRange, scan};
use crate::service::{Action, PieceReply, PieceRequest};

/// Subdirectory of a disk that has the pieces.
pub const DIRECTORY: &str = "meta-backup";

/// Name of the file that is being written. There is only one, so crashes leave no more than that behind.
const DRAFT: &str = ".draft";

/// Maximum number of names or blobs in a reply.
const PAGE_LEN: usize = 100_000;

/// Seconds by which the clock of a storage node may be behind the times in the ids of blobs.
const CLOCK_MARGIN_SECS: u64 = 600;

/// Disk that is not in service, and is read for a restore.
#[derive(Debug)]
pub struct OfflineDisk {
    dir: PathBuf,
    disk: PosixDisk,
    label: Label,
}

impl OfflineDisk {
    /// Opens the disk in `dir`, but neither locks nor changes it.
    ///
    /// # Errors
    /// The directory cannot be read, or has no valid label.
    pub fn open(dir: &Path) -> io::Result<Self> {
        let disk = PosixDisk::open_unlocked(dir)?;
        let label = disk.read_file(label::FILE_NAME)?;
        let label = label.ok_or_else(|| io::Error::other("the directory has no label"))?;
        Ok(Self {
            dir: dir.to_owned(),
            disk,
            label: Label::decode(&label).map_err(io::Error::other)?,
        })
    }

    /// Returns the id on the label.
    pub fn id(&self) -> DiskId {
        self.label.disk
    }

    /// Answers a request that only reads, and refuses any other.
    pub fn answer(&self, request: &PieceRequest) -> PieceReply {
        reply(match request.action {
            Some(Action::Read(_) | Action::List(_)) => access(&self.dir, self.id(), 0, request),
            Some(Action::BlobsSinceMs(since_ms)) => self.blobs_since(since_ms),
            Some(Action::Write(_) | Action::Remove(_)) | None => {
                Err(io::ErrorKind::Unsupported.into())
            }
        })
    }

    /// Scans the segments that have changed since a time for the complete shards of newer blobs.
    fn blobs_since(&self, since_ms: u64) -> io::Result<PieceReply> {
        let mut blobs = BTreeSet::new();
        for segment in self.disk.segments()? {
            let changed = fs::metadata(self.disk.path(segment))?
                .mtime()
                .unsigned_abs();
            if changed + CLOCK_MARGIN_SECS < since_ms / 1000 {
                continue;
            }
            let range = ScanRange {
                segment,
                from: 0,
                verify_from: u64::MAX,
            };
            scan(&self.disk, self.label.seed, range, |record| {
                let header = record.header;
                if header.kind == RecordKind::LastCell
                    && header.blob.time_ms() >= since_ms
                    && blobs.len() < PAGE_LEN
                {
                    blobs.insert(header.blob);
                }
            })?;
        }
        Ok(PieceReply {
            has_more: blobs.len() == PAGE_LEN,
            blobs: blobs.iter().map(|blob| from_u128(blob.get())).collect(),
            ..PieceReply::default()
        })
    }
}

/// Carries out a request on the disk in `dir`. A write must leave `reserve_bytes` free, and must not overlap another.
pub(crate) fn access(
    dir: &Path,
    disk: DiskId,
    reserve_bytes: u64,
    request: &PieceRequest,
) -> io::Result<PieceReply> {
    // The directory may have become an empty mount point.
    if !matches!(identify(dir), Ok(Some((_, _, found))) if found == disk) {
        return Err(io::Error::other("the label of the disk cannot be read"));
    }
    let folder = dir.join(DIRECTORY);
    let name = request.name.as_str();
    let mut reply = PieceReply::default();
    match &request.action {
        Some(Action::List(_)) => return list(&folder, name),
        _ if !is_valid_name(name) => return Err(io::ErrorKind::InvalidFilename.into()),
        Some(Action::Write(content)) => {
            if space_of(dir)?.available_bytes < reserve_bytes + content.len() as u64 {
                return Err(io::ErrorKind::StorageFull.into());
            }
            if !folder.try_exists()? {
                fs::create_dir(&folder)?;
                sync_dir(dir)?;
            }
            write(&folder, name, content)?;
        }
        Some(Action::Read(_)) => reply.content = read(&folder, name)?,
        Some(Action::Remove(_)) => if_present(fs::remove_file(folder.join(name))).map(drop)?,
        Some(Action::BlobsSinceMs(_)) | None => return Err(io::ErrorKind::Unsupported.into()),
    }
    Ok(reply)
}

/// Puts an error into a reply.
pub(crate) fn reply(result: io::Result<PieceReply>) -> PieceReply {
    result.unwrap_or_else(|error| PieceReply {
        error: error.to_string(),
        ..PieceReply::default()
    })
}

fn is_valid_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_+.".contains(&byte);
    (1..=255).contains(&name.len()) && !name.starts_with('.') && name.bytes().all(is_allowed)
}

#[expect(
    clippy::disallowed_methods,
    reason = "followed by a sync of the directory"
)]
fn write(folder: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    let mut file = File::create(folder.join(DRAFT))?;
    file.write_all(content)?;
    file.write_all(&checksum(name, content))?;
    file.sync_data()?;
    // A trial restore must read what the medium has. The call is only advice, so its failure is harmless.
    let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
    fs::rename(folder.join(DRAFT), folder.join(name))?;
    sync_dir(folder)
}

/// Returns the content of a piece; `None` if it is missing or damaged.
fn read(folder: &Path, name: &str) -> io::Result<Option<Bytes>> {
    let file = match if_present(fs::read(folder.join(name))) {
        Err(error) if is_bad_block(&error) => Bytes::new(),
        file => Bytes::from(file?.unwrap_or_default()),
    };
    let parts = file.split_last_chunk();
    let intact = parts.filter(|(content, stored)| checksum(name, content) == **stored);
    Ok(intact.map(|(content, _)| file.slice_ref(content)))
}

fn list(folder: &Path, after: &str) -> io::Result<PieceReply> {
    let mut reply = PieceReply::default();
    for entry in if_present(fs::read_dir(folder))?.into_iter().flatten() {
        let name = entry?.file_name().into_string().ok();
        reply
            .names
            .extend(name.filter(|name| name.as_str() > after && is_valid_name(name)));
    }
    reply.names.sort_unstable();
    reply.has_more = reply.names.len() > PAGE_LEN;
    reply.names.truncate(PAGE_LEN);
    Ok(reply)
}

fn checksum(name: &str, content: &[u8]) -> [u8; 16] {
    let mut hash = Xxh3::new();
    hash.update(name.as_bytes());
    hash.update(content);
    hash.digest128().to_be_bytes()
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::id::{ClusterId, NodeId};

    use super::*;
    use crate::record::Seed;

    #[test]
    fn pieces_are_written_only_into_their_folder_on_the_right_disk_with_room() {
        let scratch = tempfile::tempdir().unwrap();
        let dir = scratch.path();
        let disk = DiskId::new(3);
        let request = |name: &str| PieceRequest {
            name: name.to_owned(),
            action: Some(Action::Write("content".into())),
            ..PieceRequest::default()
        };
        assert!(access(dir, disk, 0, &request("unmounted")).is_err());
        let label = Label {
            cluster: ClusterId::new(1),
            node: NodeId::new(2),
            disk,
            seed: Seed::new(4),
            segment_len_bytes: 4 << 20,
        };
        fs::write(dir.join(label::FILE_NAME), label.encode()).unwrap();
        assert!(access(dir, DiskId::new(9), 0, &request("other")).is_err());
        assert!(access(dir, disk, u64::MAX / 2, &request("full")).is_err());
        for name in ["", "..", "../label", "a/b", DRAFT] {
            assert!(access(dir, disk, 0, &request(name)).is_err(), "{name}");
        }
        assert_ne!(
            OfflineDisk::open(dir)
                .unwrap()
                .answer(&request("offline"))
                .error,
            ""
        );
        for name in ["b", "a"] {
            access(dir, disk, 0, &request(name)).unwrap();
        }
        let folder = dir.join(DIRECTORY);
        assert_eq!(list(&folder, "").unwrap().names, ["a", "b"]);
        assert_eq!(list(&folder, "a").unwrap().names, ["b"]);
        fs::copy(folder.join("a"), folder.join("b")).unwrap();
        assert_eq!(read(&folder, "a").unwrap().unwrap(), "content");
        assert_eq!(read(&folder, "b").unwrap(), None);
    }
}
