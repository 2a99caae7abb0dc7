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

/// Length of a pack's content in bytes. Part of the format.
pub(super) const PACK_LEN: usize = 8 * 1024 * 1024;

/// Length of the content of each frame but a pack's last, in bytes. Part of the format.
pub(super) const FRAME_LEN: usize = 64 * 1024;

const MAGIC: &[u8] = b"cairnfb1";

/// Bytes that a sealed text has beyond its content: magic, key id, salt, nonce and tag.
const OVERHEAD: usize = MAGIC.len() + 8 + 16 + 12 + 16;

/// Length of the id of a volume whose packs have frames.
const FRAMED_ID_LEN: usize = 33;

/// Length of the file of a whole pack, in bytes.
pub(super) const SEALED_PACK_LEN: usize = PACK_LEN + PACK_LEN / FRAME_LEN * OVERHEAD;

/// Returns the file with this path and content. A pack is sealed within its buffer, which should have room for that.
pub(super) fn seal(key: &MasterKey, path: &str, mut content: Vec<u8>) -> Vec<u8> {
    let wrapping = WrappingKey::for_backup(key);
    let id = key.id().to_u64().to_be_bytes();
    let sealed_text = |plain: &[u8], associated: &str| {
        let secret = wrapping.seal_secret(plain, associated.as_bytes());
        [MAGIC, &id, &secret].concat()
    };
    if !has_frames(path) {
        return sealed_text(&content, path);
    }
    let len = content.len();
    let frame_count = len.div_ceil(FRAME_LEN);
    content.resize(len + frame_count * OVERHEAD, 0);
    // From the last frame on, because each text is longer than its content and covers the start of the next one.
    for number in (0..frame_count).rev() {
        let start = number * FRAME_LEN;
        let plain = content.get(start..len.min(start + FRAME_LEN));
        let text = sealed_text(
            plain.expect("the frame is counted"),
            &frame_name(path, number),
        );
        overwrite(&mut content, start + number * OVERHEAD, &text);
    }
    content
}

/// Returns the content of a file, or that of the frames from `first_frame` on. A pack is opened within its buffer,
/// unless that is shared.
///
/// # Errors
/// `Key` if a point needs another master key, and otherwise `Damaged`.
pub(super) fn open(
    keys: &KeyRing,
    path: &str,
    first_frame: usize,
    sealed: Bytes,
) -> Result<Bytes, Error> {
    let damaged = || Error::Damaged(path.to_owned());
    let (id, _) = split_header(&sealed).ok_or_else(damaged)?;
    // Only a point can show that a key is lacking: its volumes have the same one.
    let key = keys.get(id).ok_or_else(|| {
        if path.contains("/points/") {
            Error::Key(id)
        } else {
            damaged()
        }
    })?;
    let wrapping = WrappingKey::for_backup(&key);
    let open_text = |text: &[u8], associated: &str| {
        let (_, rest) = split_header(text).filter(|(own, _)| *own == id)?;
        wrapping.open_secret(rest, associated.as_bytes())
    };
    if !has_frames(path) {
        let content = open_text(&sealed, path).ok_or_else(damaged)?;
        return Ok(Bytes::copy_from_slice(content.expose()));
    }
    let mut buffer = Vec::from(sealed);
    let mut len = 0;
    for (number, start) in (first_frame..).zip((0..buffer.len()).step_by(FRAME_LEN + OVERHEAD)) {
        let text = buffer.get(start..buffer.len().min(start + FRAME_LEN + OVERHEAD));
        let frame = text.and_then(|text| open_text(text, &frame_name(path, number)));
        let frame = frame.ok_or_else(damaged)?;
        overwrite(&mut buffer, len, frame.expose());
        len += frame.expose().len();
    }
    buffer.truncate(len);
    Ok(buffer.into())
}

fn overwrite(buffer: &mut [u8], start: usize, bytes: &[u8]) {
    let place = buffer.get_mut(start..start + bytes.len());
    let place = place.expect("the buffer has the length of the sealed file");
    place.copy_from_slice(bytes);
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
        let file = seal(&key, &path, content.clone());
        let open = |keys: &KeyRing, path: &str, first_frame, sealed: &[u8]| {
            open(keys, path, first_frame, Bytes::copy_from_slice(sealed))
        };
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

    #[test]
    fn whole_pack_is_sealed_and_opened_without_a_second_buffer() {
        let key = MasterKey::generate();
        let keys = KeyRing::new(vec![key.clone()]);
        let path = format!("folder/packs/{}-0", "f".repeat(FRAMED_ID_LEN));
        let content = (0..251).collect::<Vec<u8>>().repeat(PACK_LEN / 250);
        let content = &content[..PACK_LEN];
        let mut pack = Vec::with_capacity(SEALED_PACK_LEN);
        pack.extend_from_slice(content);
        let address = pack.as_ptr();

        let opened = open(&keys, &path, 0, seal(&key, &path, pack).into()).unwrap();

        assert!(opened == content);
        assert_eq!(opened.as_ptr(), address);
    }
}
