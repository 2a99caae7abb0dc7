//! References to the contents of volumes, in the form in which points and trees store them.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::sealing::{self, PACK_LEN};
use crate::error::Error;

/// Reference to a stored tree.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tree {
    pub(crate) root: ItemPosition,
    /// Height of the root.
    pub(super) height: usize,
}

/// Position of an item. Numbers are bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ItemPosition {
    pub(crate) volume: String,
    pub(crate) offset: usize,
    pub(crate) len: usize,
}

impl ItemPosition {
    /// Returns the volume's id, followed by offset and length (u64, big endian). Part of the format.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let offset = (self.offset as u64).to_be_bytes();
        let len = (self.len as u64).to_be_bytes();
        [self.volume.as_bytes(), &offset, &len].concat()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (rest, len) = bytes.split_last_chunk()?;
        let (volume, offset) = rest.split_last_chunk()?;
        Some(Self {
            volume: str::from_utf8(volume).ok()?.to_owned(),
            offset: u64::from_be_bytes(*offset).try_into().ok()?,
            len: u64::from_be_bytes(*len).try_into().ok()?,
        })
    }

    pub(crate) fn range(&self) -> Range<usize> {
        self.offset..self.offset + self.len
    }

    /// Returns the error for an item whose content is not what its position in a point requires.
    pub(crate) fn damaged(&self) -> Error {
        Error::Damaged(format!("packs/{}-*", self.volume))
    }
}

/// Lengths in bytes from which those of all files of a volume follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VolumeSize {
    pub(crate) items_len: usize,
    pub(crate) list_len: usize,
}

impl VolumeSize {
    /// Returns the names of the packs within their folder, with the lengths of their files.
    pub(crate) fn packs(self, volume: &str) -> impl Iterator<Item = (String, u64)> {
        (0..self.items_len.div_ceil(PACK_LEN)).map(move |number| {
            let len = PACK_LEN.min(self.items_len - number * PACK_LEN);
            (format!("{volume}-{number}"), sealing::pack_len(volume, len))
        })
    }
}

/// Returns the id of the master key of a volume, with which the volume's own id begins.
pub(crate) fn key_of(volume: &str) -> &str {
    volume.get(..16).unwrap_or(volume)
}

/// Returns the id of the volume that a list, a pack or a mark of damage belongs to.
pub(crate) fn volume_of(file: &str) -> &str {
    file.split('-').next().unwrap_or_default()
}
