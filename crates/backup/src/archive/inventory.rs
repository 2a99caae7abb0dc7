//! Compares the names and lengths of a history's files with those that a point needs.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use cairn_meta::VersionedFile;
use futures::{Stream, StreamExt, TryStreamExt, stream};

use super::Archive;
use super::layout::VolumeSize;
use super::sealing::file_len;
use super::volume::Volume;
use crate::archive::point::Point;
use crate::error::Error;

/// Number under which a volume's list is entered among its packs.
const LIST: u32 = u32::MAX;

/// Listing of the volumes and packs of a history. Takes 8 bytes for each pack, and about 100 for each volume.
pub(crate) struct Inventory {
    archive: Archive,
    /// Numbers and lengths of the files of each volume, sorted. A file has an entry for each length of its versions.
    files: BTreeMap<String, Vec<(u32, u32)>>,
    len_bytes: u64,
    /// Volumes in which reading has found damage.
    damaged: BTreeSet<String>,
}

/// Sizes of volumes that were read for points of earlier releases. They never change, so each is read once.
#[derive(Default)]
pub(crate) struct KnownSizes(BTreeMap<String, VolumeSize>);

impl Inventory {
    /// Lists the files. Cost: in a bucket one request, and in a directory 1,000 calls, for each 8 GiB.
    ///
    /// # Errors
    /// When the place fails.
    pub(crate) async fn take(archive: &Archive) -> Result<Self, Error> {
        let mut inventory = Self {
            archive: archive.clone(),
            files: BTreeMap::new(),
            len_bytes: 0,
            damaged: BTreeSet::new(),
        };
        // A list is written after its packs, so the packs of each listed volume are found.
        inventory.add("volumes/", |name| Some((name, LIST))).await?;
        inventory.add("packs/", parse_pack).await?;
        for files in inventory.files.values_mut() {
            files.sort_unstable();
            files.dedup();
            files.shrink_to_fit();
        }
        inventory.damaged = match archive.versions().await? {
            Some(versions) => Box::pin(versions.damaged()).await?,
            None => archive.list("damaged/").await?,
        };
        Ok(inventory)
    }

    /// Counts these volumes as damaged, although the place has no mark for them.
    pub(crate) fn add_damaged(&mut self, volumes: &BTreeSet<String>) {
        self.damaged.extend(volumes.iter().cloned());
    }

    /// Returns the bytes of all volumes and packs.
    pub(crate) fn len_bytes(&self) -> u64 {
        self.len_bytes
    }

    /// Checks that all files of a point exist, have their lengths, and are not known to be damaged. Completes a point
    /// of an earlier release with the sizes of its volumes.
    ///
    /// # Errors
    /// `Damaged` with the first file that fails the check, or the failure of the place.
    pub(crate) async fn check(
        &self,
        point: &mut Point,
        known: &mut KnownSizes,
    ) -> Result<(), Error> {
        for id in &point.volumes {
            let size = point.sizes.get(id).copied();
            let size = self.check_volume(id, size, known).await?;
            point.sizes.insert(id.clone(), size);
        }
        Ok(())
    }

    /// Like `check`, for one volume. Returns its size, which is read unless `size` or `known` has it.
    ///
    /// # Errors
    /// As for `check`.
    pub(crate) async fn check_volume(
        &self,
        id: &str,
        size: Option<VolumeSize>,
        known: &mut KnownSizes,
    ) -> Result<VolumeSize, Error> {
        let size = if let Some(size) = size.or_else(|| known.0.get(id).copied()) {
            size
        } else {
            let size = Volume::load(&self.archive, id).await?.size();
            *known.0.entry(id.to_owned()).or_insert(size)
        };
        match self.first_damage(id, size) {
            Some(name) => Err(Error::Damaged(self.archive.path(&name))),
            None => Ok(size),
        }
    }

    /// Returns the ids of all volumes that have a list.
    pub(crate) fn volumes(&self) -> impl Iterator<Item = &String> {
        let has_list = |files: &[(u32, u32)]| files.last().is_some_and(|last| last.0 == LIST);
        let all = self.files.iter();
        all.filter_map(move |(id, files)| has_list(files).then_some(id))
    }

    /// Returns the id and the bytes of each volume that has any file.
    pub(crate) fn volume_lengths(&self) -> impl Iterator<Item = (&String, u64)> {
        let sum = |files: &[(u32, u32)]| files.iter().map(|(_, len)| u64::from(*len)).sum::<u64>();
        self.files.iter().map(move |(id, files)| (id, sum(files)))
    }

    /// Returns the name of the first file of a volume that is missing, has another length, or is marked as damaged.
    pub(crate) fn first_damage(&self, id: &str, size: VolumeSize) -> Option<String> {
        if self.damaged.contains(id) {
            return Some(format!("packs/{id}-*"));
        }
        let files = self.files.get(id).map_or(&[][..], Vec::as_slice);
        let has = |number: u32, len: u64| {
            u32::try_from(len).is_ok_and(|len| files.binary_search(&(number, len)).is_ok())
        };
        if !has(LIST, file_len(size.list_len)) {
            return Some(format!("volumes/{id}"));
        }
        let mut packs = size.packs(id).zip(0..);
        let ((pack, _), _) = packs.find(|((_, len), number)| !has(*number, *len))?;
        Some(format!("packs/{pack}"))
    }

    /// Enters the files of a folder, whose names `parse` turns into a volume and a number.
    async fn add(
        &mut self,
        folder: &str,
        parse: fn(&str) -> Option<(&str, u32)>,
    ) -> Result<(), Error> {
        let path = self.archive.path(folder);
        let mut lengths = match self.archive.versions().await? {
            Some(versions) => {
                let files = versions.place.files(&path);
                files.map_ok(lengths_of).try_flatten().boxed()
            }
            None => self.archive.lengths(&path),
        };
        while let Some((name, len)) = lengths.try_next().await? {
            self.len_bytes += len;
            if let (Some((id, number)), Ok(len)) = (parse(&name), u32::try_from(len)) {
                let files = self.files.entry(id.to_owned()).or_default();
                files.push((number, len));
            }
        }
        Ok(())
    }
}

/// Returns the name of a file with the length of each of its versions.
fn lengths_of(file: VersionedFile) -> impl Stream<Item = io::Result<(String, u64)>> {
    let lengths = file.versions.into_iter().filter_map(|version| version.len);
    stream::iter(lengths.map(move |len| Ok((file.name.clone(), len))))
}

/// Returns the volume and the number of a pack; `None` for any other name.
fn parse_pack(name: &str) -> Option<(&str, u32)> {
    let (id, digits) = name.split_once('-')?;
    let number: u32 = digits.parse().ok()?;
    (number != LIST && number.to_string() == digits).then_some((id, number))
}
