//! Compares the names and lengths of a history's files with those that a point needs.

use std::collections::{BTreeMap, BTreeSet};

use super::volume::{Volume, VolumeSize};
use super::{Archive, file_len};
use crate::error::Error;
use crate::points::Point;

/// Listing of the volumes and packs of a history.
pub(crate) struct Inventory {
    archive: Archive,
    /// Lengths of the files, by name.
    lists: BTreeMap<String, u64>,
    packs: BTreeMap<String, u64>,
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
        Ok(Self {
            archive: archive.clone(),
            // A list is written after its packs, so the packs of each listed volume are found.
            lists: archive.lengths("volumes/").await?,
            packs: archive.lengths("packs/").await?,
            damaged: archive.list("damaged/").await?,
        })
    }

    /// Returns the bytes of all volumes and packs.
    pub(crate) fn len_bytes(&self) -> u64 {
        self.lists.values().chain(self.packs.values()).sum()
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
            let size = if let Some(size) = point.sizes.get(id).or_else(|| known.0.get(id)) {
                *size
            } else {
                let size = Volume::load(&self.archive, id).await?.size();
                *known.0.entry(id.clone()).or_insert(size)
            };
            point.sizes.insert(id.clone(), size);
            if let Some(name) = self.first_damage(id, size) {
                return Err(Error::Damaged(self.archive.path(&name)));
            }
        }
        Ok(())
    }

    /// Returns the ids of all volumes that have a list.
    pub(crate) fn volumes(&self) -> impl Iterator<Item = &String> {
        self.lists.keys()
    }

    /// Returns the name of the first file of a volume that is missing, has another length, or is marked as damaged.
    pub(crate) fn first_damage(&self, id: &str, size: VolumeSize) -> Option<String> {
        if self.damaged.contains(id) {
            return Some(format!("packs/{id}-*"));
        }
        if self.lists.get(id) != Some(&file_len(size.list_len)) {
            return Some(format!("volumes/{id}"));
        }
        let mut packs = size.packs(id);
        let (pack, _) = packs.find(|(pack, len)| self.packs.get(pack) != Some(len))?;
        Some(format!("packs/{pack}"))
    }
}
