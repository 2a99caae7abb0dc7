//! Encryption of the files of a backup of everything.
//!
//! A *sealed text* consists of `cairnfb1`, the id of the master key (u64, big endian), and the result of
//! `WrappingKey::seal_secret`. Most files are one sealed text, with the file's name as the associated data.
//!
//! A pack of a volume whose id has 33 characters is a series of sealed texts, one for each *frame* of 64 KiB, so that a
//! part can be read alone. Their associated data is the file's name, `#` and the frame's decimal number.

use std::ops::Range;

use bytes::Bytes;
use cairn_crypto::{KeyId, KeyRing, MasterKey, WrappingKey};

use crate::error::Error;

/// Length of the content of each frame but a pack's last, in bytes. Part of the format.
pub(super) const FRAME_LEN: usize = 64 * 1024;

const MAGIC: &[u8] = b"cairnfb1";

/// Bytes that a sealed text has beyond its content: magic, key id, salt, nonce and tag.
const OVERHEAD: usize = MAGIC.len() + 8 + 16 + 12 + 16;

/// Length of the id of a volume whose packs have frames.
const FRAMED_ID_LEN: usize = 33;

/// Returns the file with this path and content.
pub(super) fn seal(key: &MasterKey, path: &str, content: &[u8]) -> Vec<u8> {
    let wrapping = WrappingKey::for_backup(key);
    let frame_count = content.len().div_ceil(FRAME_LEN).max(1);
    let mut file = Vec::with_capacity(content.len() + frame_count * OVERHEAD);
    let mut append = |plain: &[u8], associated: &str| {
        file.extend_from_slice(MAGIC);
        file.extend_from_slice(&key.id().to_u64().to_be_bytes());
        file.extend_from_slice(&wrapping.seal_secret(plain, associated.as_bytes()));
    };
    if has_frames(path) {
        for (number, frame) in content.chunks(FRAME_LEN).enumerate() {
            append(frame, &frame_name(path, number));
        }
    } else {
        append(content, path);
    }
    file
}

/// Returns the content of a file, or that of the frames from `first_frame` on.
///
/// # Errors
/// `Key` if a point needs another master key, and otherwise `Damaged`.
pub(super) fn open(
    keys: &KeyRing,
    path: &str,
    first_frame: usize,
    sealed: &[u8],
) -> Result<Bytes, Error> {
    let damaged = || Error::Damaged(path.to_owned());
    let (id, _) = split_header(sealed).ok_or_else(damaged)?;
    // Only a point can show that a key is lacking: its volumes have the same one.
    let key = keys.get(id).ok_or_else(|| {
        if path.contains("/points/") {
            Error::Key(id)
        } else {
            damaged()
        }
    })?;
    let wrapping = WrappingKey::for_backup(&key);
    let mut content = Vec::with_capacity(sealed.len());
    let mut append = |text: &[u8], associated: &str| {
        let (_, rest) = split_header(text).filter(|(own, _)| *own == id)?;
        content.extend_from_slice(wrapping.open_secret(rest, associated.as_bytes())?.expose());
        Some(())
    };
    if has_frames(path) {
        for (number, text) in (first_frame..).zip(sealed.chunks(FRAME_LEN + OVERHEAD)) {
            append(text, &frame_name(path, number)).ok_or_else(damaged)?;
        }
    } else {
        append(sealed, path).ok_or_else(damaged)?;
    }
    Ok(content.into())
}

/// Returns the numbers of the frames that contain a range of a file's content; `None` if the file has no frames.
pub(super) fn frames(path: &str, range: Range<usize>) -> Option<Range<usize>> {
    has_frames(path).then(|| range.start / FRAME_LEN..range.end.div_ceil(FRAME_LEN))
}

/// Returns the bytes of a file in which these frames are stored. The file may end earlier.
pub(super) fn stored_range(frames: &Range<usize>) -> Range<u64> {
    let offset = |frame: usize| (frame * (FRAME_LEN + OVERHEAD)) as u64;
    offset(frames.start)..offset(frames.end)
}

/// Returns the length of a file without frames whose content has this length.
pub(super) fn file_len(content_len: usize) -> u64 {
    (content_len + OVERHEAD) as u64
}

/// Returns the length of the file of a pack whose content has this length.
pub(super) fn pack_len(volume: &str, content_len: usize) -> u64 {
    if volume.len() == FRAMED_ID_LEN {
        (content_len + content_len.div_ceil(FRAME_LEN) * OVERHEAD) as u64
    } else {
        file_len(content_len)
    }
}

fn has_frames(path: &str) -> bool {
    let pack = path.split_once("/packs/").map(|(_, pack)| pack);
    pack.is_some_and(|pack| pack.find('-') == Some(FRAMED_ID_LEN))
}

fn frame_name(path: &str, number: usize) -> String {
    format!("{path}#{number}")
}

fn split_header(text: &[u8]) -> Option<(KeyId, &[u8])> {
    let (id, rest) = text.strip_prefix(MAGIC)?.split_first_chunk()?;
    Some((KeyId::from_u64(u64::from_be_bytes(*id)), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_opens_only_unchanged_and_at_its_own_position() {
        let key = MasterKey::generate();
        let keys = KeyRing::new(vec![key.clone()]);
        let volume = "f".repeat(FRAMED_ID_LEN);
        let path = format!("folder/packs/{volume}-0");
        let content: Vec<u8> = (0..251).cycle().take(2 * FRAME_LEN + 5).collect();
        let file = seal(&key, &path, &content);
        assert_eq!(file.len() as u64, pack_len(&volume, content.len()));
        assert_eq!(open(&keys, &path, 0, &file).unwrap(), content);

        let last = &file[2 * (FRAME_LEN + OVERHEAD)..];
        assert_eq!(
            open(&keys, &path, 2, last).unwrap(),
            content[2 * FRAME_LEN..]
        );
        assert!(open(&keys, &path, 1, last).is_err());
        assert!(open(&keys, &format!("folder/packs/{volume}-1"), 2, last).is_err());
        assert!(open(&keys, &path, 0, &[]).is_err());
        for at in 0..last.len() {
            let mut flipped = file.clone();
            flipped[file.len() - 1 - at] ^= 1;
            assert!(open(&keys, &path, 0, &flipped).is_err(), "{at}");
        }
    }
}
