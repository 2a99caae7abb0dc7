//! Stored form of a file. Each write of a file creates a new *edition*, so that pieces of two writes never mix.
//!
//! The file is sealed by `WrappingKey::seal_secret` with its name as the associated data, padded with zeros, and
//! coded as one stripe. The cells are the pieces. A piece is named:
//!
//! ```text
//! <file, with _ for />.<number of the edition>.<id of the master key>.<k>+<m>.<sealed length>.<index>
//! ```

use bytes::Bytes;
use cairn_crypto::{KeyId, MasterKey, WrappingKey};
use cairn_erasure::{Restore, codec};
use cairn_types::cluster::Profile;

/// Description of one write of a file. Later writes sort last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Edition {
    /// Count of writes in the upper half, and random bits in the lower.
    pub(crate) number: u64,
    pub(crate) key: KeyId,
    pub(crate) profile: Profile,
    /// Length of the sealed file.
    pub(crate) len: usize,
}

impl Edition {
    /// Returns a new edition with its pieces. Takes about a millisecond for each MiB.
    pub(crate) fn encode(
        file: &str,
        content: &[u8],
        number: u64,
        key: &MasterKey,
        profile: Profile,
    ) -> (Self, Vec<Bytes>) {
        let mut sealed = WrappingKey::for_backup(key).seal_secret(content, file.as_bytes());
        let edition = Self {
            number,
            key: key.id(),
            profile,
            len: sealed.len(),
        };
        let padded_len = edition.piece_len() * profile.k();
        sealed.reserve_exact(padded_len - edition.len);
        sealed.resize(padded_len, 0);
        let sealed = Bytes::from(sealed);
        let cells = sealed.chunks(edition.piece_len());
        let mut pieces: Vec<_> = cells.map(|cell| sealed.slice_ref(cell)).collect();
        let parity = codec(profile).encode(&pieces);
        pieces.extend(parity.expect("there are k cells of one length"));
        (edition, pieces)
    }

    /// Returns the content of the file; `None` if there are too few pieces, or one is wrong.
    pub(crate) fn decode(
        self,
        file: &str,
        mut pieces: Vec<Option<Bytes>>,
        key: &MasterKey,
    ) -> Option<Bytes> {
        codec(self.profile)
            .reconstruct(&mut pieces, Restore::Data)
            .ok()?;
        let data: Vec<_> = pieces
            .into_iter()
            .take(self.profile.k())
            .flatten()
            .collect();
        let plain = WrappingKey::for_backup(key)
            .open_secret(data.concat().get(..self.len)?, file.as_bytes())?;
        Some(Bytes::copy_from_slice(plain.expose()))
    }

    pub(crate) fn piece_len(self) -> usize {
        self.len.div_ceil(self.profile.k())
    }

    pub(crate) fn piece_name(self, file: &str, index: usize) -> String {
        let Self {
            number,
            key,
            profile,
            len,
        } = self;
        format!(
            "{}.{number:016x}.{key}.{profile}.{len}.{index}",
            file.replace('/', "_")
        )
    }

    /// Returns the file, the edition and the index in the name of a piece; `None` for any other name.
    pub(crate) fn parse(name: &str) -> Option<(String, Self, usize)> {
        let fields: Vec<_> = name.split('.').collect();
        let [file, number, key, profile, len, index] = fields.try_into().ok()?;
        let edition = Self {
            number: u64::from_str_radix(number, 16).ok()?,
            key: KeyId::from_u64(u64::from_str_radix(key, 16).ok()?),
            profile: Profile::parse(profile).ok()?,
            len: len.parse::<u32>().ok()? as usize,
        };
        let index = index.parse().ok()?;
        (index < edition.profile.width()).then(|| (file.replace('_', "/"), edition, index))
    }
}
