//! Volumes: sequences of items, stored in packs of equal length.

use std::ops::Range;

use bytes::Bytes;
use cairn_engine::{DeclaredChecksums, Source};
use cairn_runtime::random;

use super::Archive;
use super::layout::{ItemPosition, VolumeSize};
use super::sealing::{PACK_LEN, SEALED_PACK_LEN};
use crate::error::Error;

/// Usual length from which a volume takes no further item. An interrupted backup repeats its unfinished volumes.
const VOLUME_LEN: usize = 128 * 1024 * 1024;

/// Number of volumes above which those of a store become longer, because each point lists them all.
const VOLUMES_PER_STORE: u64 = 16 * 1024;

/// Number of items at which a volume ends, because its list is handled in memory.
const ITEMS_MAX: usize = 64 * 1024;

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

impl Volume {
    fn new(archive: &Archive) -> Self {
        Self {
            id: format!("{}{:016x}f", archive.key_id(), random::u64()),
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

    /// Returns each item with its position in the volume.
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
    /// Length from which a volume takes no further item.
    volume_len: usize,
    /// Lower value of `volume_len` for the time being.
    early_len: usize,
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
            volume_len: VOLUME_LEN,
            early_len: usize::MAX,
            len: 0,
            items_len: 0,
            pack: Vec::new(),
            finished: Vec::new(),
        }
    }

    /// Creates a writer for the blobs of a store that has `store_bytes` of them.
    pub(crate) fn for_store(archive: &'a Archive, store_bytes: u64) -> Self {
        let share = usize::try_from(store_bytes / VOLUMES_PER_STORE).unwrap_or(usize::MAX);
        Self {
            volume_len: VOLUME_LEN.max(share),
            ..Self::new(archive)
        }
    }

    /// Ends volumes at this length, if that is less than their usual one.
    pub(crate) fn end_early_at(&mut self, len_bytes: u64) {
        self.early_len = usize::try_from(len_bytes).unwrap_or(usize::MAX);
    }

    /// Adds bytes to the current item.
    pub(crate) async fn append(&mut self, mut bytes: Bytes) -> Result<(), Error> {
        while !bytes.is_empty() {
            let part = bytes.split_to(bytes.len().min(PACK_LEN - self.pack.len()));
            self.pack.reserve_exact(SEALED_PACK_LEN - self.pack.len());
            self.pack.extend_from_slice(&part);
            self.len += part.len();
            if self.pack.len() == PACK_LEN {
                self.store_pack().await?;
            }
        }
        Ok(())
    }

    /// Ends the current item, and returns its position. The item is stored once its volume is finished.
    pub(crate) async fn end_item(&mut self, name: String) -> Result<ItemPosition, Error> {
        let position = ItemPosition {
            volume: self.volume.id.clone(),
            offset: self.items_len,
            len: self.len - self.items_len,
        };
        self.volume.items.push((name, position.len));
        self.items_len = self.len;
        if self.len >= self.volume_len.min(self.early_len) || self.volume.items.len() >= ITEMS_MAX {
            self.end_volume().await?;
        }
        Ok(position)
    }

    /// Returns the volumes that were finished since the last call.
    pub(crate) fn take_finished(&mut self) -> Vec<Volume> {
        std::mem::take(&mut self.finished)
    }

    /// Stores the unfinished volume, and returns the volumes that were not taken yet.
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
        let name = pack_name(&self.volume.id, self.len - 1);
        self.archive
            .put(&name, std::mem::take(&mut self.pack))
            .await
    }
}

impl Archive {
    /// Returns bytes of a volume from the start of `range`, which is not empty. They may go on beyond `range`, and end
    /// before its end only at the end of a pack.
    pub(crate) async fn read_volume(
        &self,
        volume: &str,
        range: Range<usize>,
    ) -> Result<Bytes, Error> {
        let name = pack_name(volume, range.start);
        let start = range.start % PACK_LEN;
        let end = PACK_LEN.min(start + range.len());
        let bytes = self.get_from(&name, start..end).await?;
        if bytes.is_empty() {
            return Err(Error::Damaged(self.path(&name)));
        }
        Ok(bytes)
    }
}

/// Returns the name of the pack that has the byte at `offset`.
fn pack_name(volume: &str, offset: usize) -> String {
    format!("packs/{volume}-{}", offset / PACK_LEN)
}

/// Reads a range of a volume. It keeps its last pack, which the next item usually needs too.
#[derive(Clone)]
pub(crate) struct Reader {
    archive: Archive,
    volume: String,
    range: Range<usize>,
    /// Name and content; the content is empty if the pack is damaged.
    pack: (String, Bytes),
    /// Whether only `range` is transferred, and not whole packs.
    is_selective: bool,
}

impl Reader {
    pub(crate) fn new(archive: &Archive) -> Self {
        Self {
            archive: archive.clone(),
            volume: String::new(),
            range: 0..0,
            pack: Default::default(),
            is_selective: false,
        }
    }

    /// Creates a reader for one item whose neighbors are not needed.
    pub(crate) fn of_item(archive: &Archive, position: ItemPosition) -> Self {
        Self {
            range: position.range(),
            volume: position.volume,
            is_selective: true,
            ..Self::new(archive)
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
}

impl Source for Reader {
    type Error = Error;

    /// Cancel safe.
    async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        if self.range.is_empty() {
            return Ok(None);
        }
        if self.is_selective {
            let reading = self.archive.read_volume(&self.volume, self.range.clone());
            let mut part = reading.await?;
            part.truncate(self.range.len());
            self.range.start += part.len();
            return Ok(Some(part));
        }
        let name = pack_name(&self.volume, self.range.start);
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
