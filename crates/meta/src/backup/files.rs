//! Names and framing of the files of a backup.
//!
//! ```text
//! <cluster>/<history>/snapshots/<time>-<random>     BackupSnapshot
//! <cluster>/<history>/rows/<time>-<random>/<group>-<part>   BackupRows
//! <cluster>/<history>/log/<cut>-<start>-<random>-<end>     BackupSegment
//! ```
//!
//! `history` is the time at which the cluster's history began, or 0: the log indexes of a new history repeat
//! those of another. `cut` is the sum of the log lengths that the writer was shipping up to, and `start`
//! and `end` are their sums before and after the segment. Earlier releases wrote no `end`.
//! Numbers are decimal and padded, so that names sort in the order of writing.
//!
//! A file consists of `cairnbk` and the format digit, the message as an LZ4 block after its length (u32, little
//! endian), and the XXH3-128 (big endian) of the file's name and all preceding bytes.

use std::sync::Arc;

use bytes::Bytes;
use cairn_runtime::random;
use cairn_types::id::ClusterId;
use prost::Message;
use xxhash_rust::xxh3::Xxh3;

use super::{BackupError, BackupStore};
use crate::blocking::blocking;
use crate::service::{BackupSegment, BackupSnapshot};

/// Length of a message at which a segment or a part of a snapshot is closed.
pub(super) const MESSAGE_LEN: usize = 8 * 1024 * 1024;

const MAGIC: &[u8; 7] = b"cairnbk";
const FORMAT: u8 = b'1';

/// Files of one history of a cluster.
#[derive(Clone)]
pub(crate) struct Folder {
    store: Arc<dyn BackupStore>,
    cluster: ClusterId,
    history_ms: u64,
}

impl Folder {
    pub(super) fn new(store: Arc<dyn BackupStore>, cluster: ClusterId, history_ms: u64) -> Self {
        Self {
            store,
            cluster,
            history_ms,
        }
    }

    /// Finds the newest folder with a complete snapshot. `cluster` is needed if the store has several.
    pub(crate) async fn find(
        store: &Arc<dyn BackupStore>,
        cluster: Option<ClusterId>,
    ) -> Result<Self, BackupError> {
        let mut found = Vec::new();
        for name in list(store.as_ref(), "").await? {
            let id = ClusterId::parse(&name).ok();
            let Some(id) = id.filter(|id| cluster.is_none_or(|cluster| cluster == *id)) else {
                continue;
            };
            let histories = list(store.as_ref(), &format!("{id}/")).await?;
            for history_ms in histories.iter().rev().filter_map(|name| name.parse().ok()) {
                let folder = Self::new(Arc::clone(store), id, history_ms);
                if !folder.snapshots().await?.is_empty() {
                    found.push(folder);
                    break;
                }
            }
        }
        let location = store.location();
        match found.as_slice() {
            [only] => Ok(only.clone()),
            [] => Err(BackupError::NotFound(match cluster {
                Some(cluster) => format!("found no backup of cluster {cluster} at {location}"),
                None => format!("found no backup at {location}"),
            })),
            several => {
                let ids: Vec<_> = several.iter().map(|one| one.cluster.to_string()).collect();
                Err(BackupError::NotFound(format!(
                    "{location} has backups of the clusters {}: select one with --cluster-id; the logs of \
                     storage nodes and `cairn admin status` show the id",
                    ids.join(", ")
                )))
            }
        }
    }

    pub(crate) fn cluster(&self) -> ClusterId {
        self.cluster
    }

    pub(crate) fn history_ms(&self) -> u64 {
        self.history_ms
    }

    /// Returns the folder of another history of the cluster, which need not exist.
    pub(crate) fn of_history(&self, history_ms: u64) -> Self {
        Self {
            history_ms,
            ..self.clone()
        }
    }

    /// Returns the time of the newest state in the files; `None` if there is no snapshot.
    pub(crate) async fn until_ms(&self) -> Result<Option<u64>, BackupError> {
        let Some((snapshot_ms, _)) = self.snapshots().await?.pop() else {
            return Ok(None);
        };
        for (_, name) in self.segments().await?.iter().rev() {
            match self.read::<BackupSegment>(name).await {
                Ok((segment, _)) if segment.complete_ms > 0 => {
                    return Ok(Some(segment.complete_ms.max(snapshot_ms)));
                }
                Ok(_) | Err(BackupError::Damaged { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Some(snapshot_ms))
    }

    /// Returns the name of a file or a subfolder.
    pub(super) fn path(&self, rest: &str) -> String {
        format!("{}/{:013}/{rest}", self.cluster, self.history_ms)
    }

    pub(super) fn snapshot(&self, snapshot: &str) -> String {
        self.path(&format!("snapshots/{snapshot}"))
    }

    pub(super) fn rows(&self, snapshot: &str, group: u16, part: u32) -> String {
        self.path(&format!("rows/{snapshot}/{group:04}-{part:08}"))
    }

    pub(super) fn new_segment(&self, cut: u64, start: u64, end: u64) -> String {
        self.path(&format!(
            "log/{cut:020}-{start:020}-{:08x}-{end}",
            random::u32()
        ))
    }

    /// Returns the complete snapshots, oldest first, each with its time.
    pub(crate) async fn snapshots(&self) -> Result<Vec<(u64, String)>, BackupError> {
        self.numbered("snapshots/").await
    }

    /// Returns the cut and the full name of each segment, oldest first.
    pub(super) async fn segments(&self) -> Result<Vec<(u64, String)>, BackupError> {
        let segments = self.numbered("log/").await?.into_iter();
        Ok(segments
            .map(|(cut, name)| (cut, self.path(&format!("log/{name}"))))
            .collect())
    }

    /// Whether all parts of a snapshot exist, and segments that continue it up to the sum `shipped`. Reads only names.
    pub(super) async fn is_complete(
        &self,
        name: &str,
        snapshot: &BackupSnapshot,
        shipped: u64,
    ) -> Result<bool, BackupError> {
        let parts = self.numbered(&format!("rows/{name}/")).await?.len() as u64;
        let expected = snapshot
            .groups
            .iter()
            .map(|group| u64::from(group.part_count));
        let mut reached = snapshot.cut;
        for (_, name) in self.numbered("log/").await? {
            let number = |position| name.split('-').nth(position)?.parse::<u64>().ok();
            if let (Some(start), Some(end)) = (number(1), number(3))
                && start <= reached
            {
                reached = reached.max(end);
            }
        }
        Ok(parts == expected.sum::<u64>() && reached >= shipped)
    }

    /// Returns the other histories of the cluster.
    pub(crate) async fn others(&self) -> Result<Vec<Self>, BackupError> {
        let names = list(self.store.as_ref(), &format!("{}/", self.cluster)).await?;
        let times = names.iter().filter_map(|name| name.parse::<u64>().ok());
        let others = times.filter(|history_ms| *history_ms != self.history_ms);
        Ok(others.map(|other_ms| self.of_history(other_ms)).collect())
    }

    /// Whether a restore would prefer this history to `other`.
    pub(super) async fn supersedes(&self, other: &Self) -> Result<bool, BackupError> {
        Ok(self.history_ms > other.history_ms && !self.snapshots().await?.is_empty())
    }

    /// Deletes all files. The segments are last, so that no snapshot is left to pass for the newest state.
    pub(super) async fn clear(&self) -> Result<(), BackupError> {
        self.delete_all("snapshots/").await?;
        for (_, snapshot) in self.numbered("rows/").await? {
            self.delete_rows(&snapshot).await?;
        }
        self.delete_all("log/").await
    }

    pub(super) async fn delete_rows(&self, snapshot: &str) -> Result<(), BackupError> {
        self.delete_all(&format!("rows/{snapshot}/")).await
    }

    async fn delete_all(&self, subfolder: &str) -> Result<(), BackupError> {
        for (_, name) in self.numbered(subfolder).await? {
            self.delete(&self.path(&format!("{subfolder}{name}")))
                .await?;
        }
        Ok(())
    }

    /// Returns the entries of a subfolder whose names begin with a number, in order, each with that number.
    pub(super) async fn numbered(&self, rest: &str) -> Result<Vec<(u64, String)>, BackupError> {
        let names = list(self.store.as_ref(), &self.path(rest)).await?;
        let numbered = |name: String| Some((name.split_once('-')?.0.parse().ok()?, name));
        Ok(names.into_iter().filter_map(numbered).collect())
    }

    /// Stores a message, and returns the length of its file.
    pub(super) async fn write(
        &self,
        name: &str,
        message: &impl Message,
    ) -> Result<u64, BackupError> {
        let content = blocking(|| encode(name, message));
        let len = content.len() as u64;
        let stored = self.store.put(name, content).await;
        stored.map_err(|error| failed(self.store.as_ref(), "write", name, error))?;
        Ok(len)
    }

    /// Returns a message and the length of its file. A missing file counts as damaged.
    pub(super) async fn read<M: Message + Default>(
        &self,
        name: &str,
    ) -> Result<(M, u64), BackupError> {
        let content = self.store.get(name).await;
        let content = content.map_err(|error| failed(self.store.as_ref(), "read", name, error))?;
        let content = content.ok_or_else(|| damaged(name, "the file is missing"))?;
        Ok((blocking(|| decode(name, &content))?, content.len() as u64))
    }

    pub(super) async fn delete(&self, name: &str) -> Result<(), BackupError> {
        let deleted = self.store.delete(name).await;
        deleted.map_err(|error| failed(self.store.as_ref(), "delete", name, error))
    }
}

/// Returns the name for a new snapshot.
pub(super) fn new_snapshot(time_ms: u64) -> String {
    format!("{time_ms:013}-{:08x}", random::u32())
}

pub(super) fn damaged(name: &str, reason: impl std::fmt::Display) -> BackupError {
    BackupError::Damaged {
        name: name.to_owned(),
        reason: reason.to_string(),
    }
}

async fn list(store: &dyn BackupStore, folder: &str) -> Result<Vec<String>, BackupError> {
    let names = store.list(folder).await;
    let mut names = names.map_err(|error| failed(store, "list", folder, error))?;
    names.sort();
    Ok(names)
}

fn failed(
    store: &dyn BackupStore,
    action: &'static str,
    name: &str,
    source: std::io::Error,
) -> BackupError {
    BackupError::Store {
        action,
        name: match store.disks() {
            Some(_) => "the backup".to_owned(),
            None => format!("{}/{name}", store.location()),
        },
        source,
    }
}

fn encode(name: &str, message: &impl Message) -> Bytes {
    let message = message.encode_to_vec();
    let len = u32::try_from(message.len()).expect("a message is closed near MESSAGE_LEN");
    let header = [MAGIC.as_slice(), &[FORMAT], &len.to_le_bytes()].concat();
    let block_len_max = lz4_flex::block::get_maximum_output_size(message.len());
    let mut file = vec![0; header.len() + block_len_max + size_of::<u128>()];
    let (start, block) = file.split_at_mut(header.len());
    start.copy_from_slice(&header);
    let block_len =
        lz4_flex::block::compress_into(&message, block).expect("sized for the longest block");
    file.truncate(header.len() + block_len);
    file.extend(checksum(name, &file));
    file.shrink_to_fit();
    file.into()
}

fn decode<M: Message + Default>(name: &str, file: &[u8]) -> Result<M, BackupError> {
    let checked = file.split_last_chunk();
    let checked = checked.filter(|(body, stored)| checksum(name, body) == **stored);
    let (body, _) = checked.ok_or_else(|| damaged(name, "the checksum does not match"))?;
    let Some((&FORMAT, block)) = body.strip_prefix(MAGIC).and_then(<[u8]>::split_first) else {
        let reason = format!("{name} has a newer format: use a newer release of cairn");
        return Err(std::io::Error::other(reason).into());
    };
    let message =
        lz4_flex::block::decompress_size_prepended(block).map_err(|error| damaged(name, error))?;
    M::decode(Bytes::from(message)).map_err(|error| damaged(name, error))
}

fn checksum(name: &str, body: &[u8]) -> [u8; 16] {
    let mut hash = Xxh3::new();
    hash.update(name.as_bytes());
    hash.update(body);
    hash.digest128().to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Message in `RELEASED`.
    #[derive(Clone, PartialEq, Message)]
    struct Marker {
        #[prost(fixed64, tag = "1")]
        id: u64,
    }

    /// File of the first format. Later releases must still read it.
    const RELEASED: &str =
        "636169726e626b310900000090090700000000000000b57a8c8738c163f14cf5257b61800305";

    #[test]
    fn released_file_is_read_only_unchanged_and_under_its_own_name() {
        let place = Marker { id: 7 };
        let written = encode("a/place", &place);
        assert_eq!(decode::<Marker>("a/place", &written).unwrap(), place);
        let file = hex::decode(RELEASED).unwrap();
        assert_eq!(decode::<Marker>("a/place", &file).unwrap(), place);
        assert!(decode::<Marker>("b/place", &file).is_err());
        for at in 0..file.len() {
            let mut flipped = file.clone();
            flipped[at] ^= 4;
            for wrong in [&flipped, &file[..at]] {
                let read = decode::<Marker>("a/place", wrong);
                assert!(matches!(read, Err(BackupError::Damaged { .. })), "{at}");
            }
        }
    }
}
