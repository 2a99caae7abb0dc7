//! Encryption of inline bodies, and of blobs one stripe at a time.

use bytes::Bytes;
use cairn_crypto::body::{BodyKey, Encryptor, PackageId};
use cairn_types::encryption::{PACKAGE_OVERHEAD, PACKAGE_PLAIN_LEN};

/// Encrypts the stripes of one attempt to write a blob, in order.
pub(super) struct StripeEncryptor {
    encryptor: Encryptor,
    /// Rest of a package that straddles cells, or stripes.
    overhang: Bytes,
}

impl StripeEncryptor {
    pub(super) fn new(key: &BodyKey, first: PackageId) -> Self {
        Self {
            encryptor: Encryptor::new(key, first),
            overhang: Bytes::new(),
        }
    }

    /// Returns the `k` data cells of the next stripe, padded with zeros. `plain` is the clear text of the
    /// packages that start in the stripe, and no package straddles two of its buffers.
    ///
    /// The cells are a copy, because the clear text is hashed meanwhile, and is needed for a retry.
    pub(super) fn encrypt(&mut self, plain: &[Bytes], k: usize, cell_len: usize) -> Vec<Bytes> {
        let mut packages = plain
            .iter()
            .flat_map(|piece| piece.chunks(PACKAGE_PLAIN_LEN));
        let cells = (0..k)
            .map(|_| self.fill_cell(&mut packages, cell_len))
            .collect();
        assert!(
            packages.next().is_none(),
            "all packages start in the stripe"
        );
        cells
    }

    fn fill_cell<'a>(
        &mut self,
        packages: &mut impl Iterator<Item = &'a [u8]>,
        len: usize,
    ) -> Bytes {
        let mut cell = Vec::with_capacity(len);
        while cell.len() < len {
            let room = len - cell.len();
            if !self.overhang.is_empty() {
                cell.extend_from_slice(&self.overhang.split_to(room.min(self.overhang.len())));
                continue;
            }
            match packages.next() {
                Some(plain) if plain.len() + PACKAGE_OVERHEAD <= room => {
                    self.encryptor.encrypt(plain, &mut cell);
                }
                Some(plain) => {
                    let mut package = Vec::new();
                    self.encryptor.encrypt(plain, &mut package);
                    self.overhang = package.into();
                }
                None => cell.resize(len, 0),
            }
        }
        cell.into()
    }
}

/// Encrypts a whole body that is stored in the metadata record.
pub(super) fn encrypt_inline(key: &BodyKey, part: u16, plain: &[u8]) -> Vec<u8> {
    let mut stored = Vec::new();
    Encryptor::new(key, PackageId::first_of(part)).encrypt(plain, &mut stored);
    stored
}
