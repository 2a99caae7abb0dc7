//! Volumes: sequences of items, stored in packs of equal length.

use std::ops::Range;

use bytes::Bytes;
use cairn_engine::{DeclaredChecksums, Source};
use cairn_runtime::random;
use serde::{Deserialize, Serialize};

use super::Archive;
use crate::error::Error;

/// Length of a pack's content in bytes. Part of the format.
const PACK_LEN: usize = 8 * 1024 * 1024;

/// Length from which a volume takes no further item. An interrupted backup repeats at most one volume.
const VOLUME_LEN: usize = 128 * 1024 * 1024;

/// Length up to which an item is handled in memory, together with others.
pub(crate) const SMALL_ITEM_LEN: usize = 2 * 1024 * 1024;

/// Number of small items that are read from the disks or written to them at the same time.
pub(crate) const CONCURRENCY: usize = 16;

pub(crate) struct Volume {
    pub(crate) id: String,
    /// Names and lengths. An item whose source has failed has no name.
    pub(crate) items: Vec<(String, usize)>,
    /// Length of `items` in JSON, once they are stored.
    list_len: usize,
}

/// Lengths in bytes from which those of all files of a volume follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VolumeSize {
    pub(crate) items_len: usize,
    pub(crate) list_len: usize,
}

impl VolumeSize {
    /// Returns the names of the packs within their folder, with the lengths of their contents.
    pub(crate) fn packs(self, volume: &str) -> impl Iterator<Item = (String, usize)> {
        (0..self.items_len.div_ceil(PACK_LEN)).map(move |number| {
            let len = PACK_LEN.min(self.items_len - number * PACK_LEN);
            (format!("{volume}-{number}"), len)
        })
    }
}

/// Returns the id of the master key of a volume, with which the volume's own id begins.
pub(crate) fn key_of(volume: &str) -> &str {
    volume.get(..16).unwrap_or(volume)
}

impl Volume {
    fn new(archive: &Archive) -> Self {
        Self {
            id: format!("{}{:016x}", archive.key_id(), random::u64()),
            items: Vec::new(),
            list_len: 0,
        }
    }

    pub(crate) async fn load(archive: &Archive, id: &str) -> Result<Self, Error> {
        let name = format!("volumes/{id}");
        let list = archive.get(&name).await?;
        let items = serde_json::from_slice(&list);
        Ok(Self {
            id: id.to_owned(),
            items: items.map_err(|_| Error::Damaged(archive.path(&name)))?,
            list_len: list.len(),
        })
    }

    pub(crate) fn size(&self) -> VolumeSize {
        VolumeSize {
            items_len: self.items.iter().map(|(_, len)| len).sum(),
            list_len: self.list_len,
        }
    }

    /// Returns each item with its place in the volume.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (&str, Range<usize>)> {
        self.items.iter().scan(0, |end, (name, len)| {
            *end += len;
            Some((name.as_str(), *end - len..*end))
        })
    }
}

/// Appends items to new volumes.
pub(crate) struct Writer<'a> {
    archive: &'a Archive,
    volume: Volume,
    /// Bytes of the volume so far.
    len: usize,
    /// Bytes of the finished items of the volume.
    items_len: usize,
    pack: Vec<u8>,
    finished: Vec<Volume>,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(archive: &'a Archive) -> Self {
        Self {
            archive,
            volume: Volume::new(archive),
            len: 0,
            items_len: 0,
            pack: Vec::new(),
            finished: Vec::new(),
        }
    }

    /// Adds bytes to the current item.
    pub(crate) async fn append(&mut self, mut bytes: Bytes) -> Result<(), Error> {
        while !bytes.is_empty() {
            let part = bytes.split_to(bytes.len().min(PACK_LEN - self.pack.len()));
            self.pack.extend_from_slice(&part);
            self.len += part.len();
            if self.pack.len() == PACK_LEN {
                self.store_pack().await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn end_item(&mut self, name: String) -> Result<(), Error> {
        self.volume.items.push((name, self.len - self.items_len));
        self.items_len = self.len;
        if self.len >= VOLUME_LEN {
            self.end_volume().await?;
        }
        Ok(())
    }

    /// Stores the unfinished volume, and returns all volumes of this writer.
    pub(crate) async fn finish(mut self) -> Result<Vec<Volume>, Error> {
        if self.len > 0 {
            self.end_volume().await?;
        }
        Ok(self.finished)
    }

    async fn end_volume(&mut self) -> Result<(), Error> {
        if !self.pack.is_empty() {
            self.store_pack().await?;
        }
        let mut volume = std::mem::replace(&mut self.volume, Volume::new(self.archive));
        volume.list_len = self
            .archive
            .put_json(&format!("volumes/{}", volume.id), &volume.items)
            .await?;
        self.finished.push(volume);
        self.len = 0;
        self.items_len = 0;
        Ok(())
    }

    async fn store_pack(&mut self) -> Result<(), Error> {
        let name = format!("packs/{}-{}", self.volume.id, (self.len - 1) / PACK_LEN);
        self.archive
            .put(&name, std::mem::take(&mut self.pack))
            .await
    }
}

/// Reads a range of a volume. It keeps its last pack, which the next item usually needs too.
#[derive(Clone)]
pub(crate) struct Reader {
    archive: Archive,
    volume: String,
    range: Range<usize>,
    /// Name and content; the content is empty if the pack is damaged.
    pack: (String, Bytes),
    /// Bytes before `range` that `prefetch` has read, last first.
    ahead: Vec<Bytes>,
}

impl Reader {
    pub(crate) fn new(archive: &Archive) -> Self {
        Self {
            archive: archive.clone(),
            volume: String::new(),
            range: 0..0,
            pack: Default::default(),
            ahead: Vec::new(),
        }
    }

    pub(crate) fn seek(&mut self, volume: &Volume, range: Range<usize>) {
        self.volume.clone_from(&volume.id);
        self.range = range;
    }

    /// Returns the rest of the range.
    pub(crate) async fn read_all(&mut self) -> Result<Vec<Bytes>, Error> {
        let mut parts = Vec::new();
        while let Some(part) = self.next().await? {
            parts.push(part);
        }
        Ok(parts)
    }

    /// Returns a second reader for the rest of the range. A small rest is read now, and handed to that reader.
    pub(crate) async fn prefetch(&mut self) -> Result<Self, Error> {
        let mut ahead = if self.range.len() <= SMALL_ITEM_LEN {
            self.read_all().await?
        } else {
            Vec::new()
        };
        ahead.reverse();
        Ok(Self {
            ahead,
            ..self.clone()
        })
    }
}

impl Source for Reader {
    type Error = Error;

    /// Cancel safe.
    async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        if self.range.is_empty() {
            return Ok(self.ahead.pop());
        }
        let name = format!("packs/{}-{}", self.volume, self.range.start / PACK_LEN);
        if self.pack.0 != name {
            let content = match self.archive.get(&name).await {
                Err(Error::Damaged(_)) => Bytes::new(),
                content => content?,
            };
            self.pack = (name.clone(), content);
        }
        let start = self.range.start % PACK_LEN;
        let end = PACK_LEN.min(start + self.range.len());
        let part = self.pack.1.get(start..end).ok_or(Error::Damaged(name))?;
        self.range.start += part.len();
        Ok(Some(self.pack.1.slice_ref(part)))
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums::default()
    }
}
