//! Encryption of object data in packages, each of which can be decrypted alone.
//!
//! | bytes of a package | content |
//! |---|---|
//! | 1 | format: [`AES_256_GCM`] |
//! | 3 | zeros |
//! | 12 | nonce |
//! | 1 to [`PACKAGE_PLAIN_LEN`] | ciphertext |
//! | 16 | tag |
//!
//! The associated data are the first 16 bytes, the part number (2 bytes, 0 without parts) and the index of the
//! package in its body (8 bytes), both big-endian. So a package is valid only at its own position. The length
//! of a body is not in its packages: the reader takes it from the metadata.

use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use cairn_runtime::buffer_pool::Writable;
use cairn_runtime::random;
use cairn_types::encryption::{
    AES_256_GCM, PACKAGE_LEN, PACKAGE_OVERHEAD, PACKAGE_PLAIN_LEN, decrypted_len,
};
use ring::aead::{Aad, Nonce};

use crate::DataKey;
use crate::aead::{Cipher, NONCE_LEN, TAG_LEN};

const HEADER_LEN: usize = PACKAGE_OVERHEAD - TAG_LEN;

/// Expanded data key. Clones are cheap.
#[derive(Clone)]
pub struct BodyKey(Arc<Cipher>);

/// Position of a package in a version.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PackageId {
    /// Part number; 0 if the version has no parts.
    pub part: u16,
    /// Index of the package in its body, from 0.
    pub index: u64,
}

/// Consecutive packages of one body, and the requested bytes in them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackageRun {
    /// Position of the first package.
    pub first: PackageId,
    /// Length of all packages in bytes. Only the last one may be short.
    pub stored_len: u64,
    /// Requested bytes of the packages' clear text.
    pub wanted: Range<u64>,
}

/// Failure to decrypt object data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecryptError {
    /// A package does not match its tag.
    #[error("package {} of part {} is altered, misplaced, or encrypted with another key", .0.index, .0.part)]
    Package(PackageId),
    /// There are more or fewer stored bytes than described.
    #[error("the encrypted bytes have the wrong length")]
    Length,
}

/// Encrypts consecutive packages of a body.
///
/// Each encryptor draws 96 random bits, which it combines with the index of a package to get its nonce. So
/// nonces do not repeat when a part is uploaded again under the same key. It is not `Clone` for that reason.
#[derive(Debug)]
pub struct Encryptor {
    key: BodyKey,
    next: PackageId,
    nonce_base: [u8; NONCE_LEN],
}

/// Decrypts runs of packages that arrive in buffers of any length. Discard it after an error.
#[derive(Debug)]
pub struct Decryptor {
    key: BodyKey,
    /// Runs that are not complete. The first one is shortened as its packages are decrypted.
    runs: VecDeque<PackageRun>,
    /// Start of a package that continues in the next buffer.
    partial: Vec<u8>,
}

impl BodyKey {
    /// Expands a data key.
    pub fn new(key: &DataKey) -> Self {
        Self(Arc::new(Cipher::new(key.expose())))
    }

    /// Decrypts the package that starts at `start` and ends with `buffer`, and leaves its clear text at the
    /// front of `buffer`. Returns the length of the clear text.
    fn decrypt(&self, id: PackageId, buffer: &mut [u8], start: usize) -> Option<usize> {
        let header: [u8; HEADER_LEN] = *buffer.get(start..)?.first_chunk()?;
        let nonce = Nonce::assume_unique_for_key(*header.last_chunk()?);
        let cipher = &self.0.0;
        let text = start + HEADER_LEN..;
        let plain = cipher.open_within(nonce, associated_data(header, id), buffer, text);
        plain.ok().map(|plain| plain.len())
    }
}

impl fmt::Debug for BodyKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BodyKey(***)")
    }
}

impl PackageId {
    /// Returns the position of the first package of a body.
    pub const fn first_of(part: u16) -> Self {
        Self { part, index: 0 }
    }

    /// Returns the position of the package that holds the byte `offset` of the clear text, counted from the
    /// start of this package.
    #[must_use]
    pub const fn at_offset(self, offset: u64) -> Self {
        let index = self.index.saturating_add(offset / PACKAGE_PLAIN_LEN as u64);
        Self { index, ..self }
    }
}

impl PackageRun {
    /// Returns the number of requested bytes.
    pub const fn requested_len(&self) -> u64 {
        self.wanted.end.saturating_sub(self.wanted.start)
    }

    /// Whether some bytes are requested, and the packages hold all of them.
    pub fn is_valid(&self) -> bool {
        let plain_len = decrypted_len(self.stored_len);
        !self.wanted.is_empty() && plain_len.is_some_and(|len| self.wanted.end <= len)
    }
}

impl Encryptor {
    /// Starts to encrypt at the package `first`.
    pub fn new(key: &BodyKey, first: PackageId) -> Self {
        Self {
            key: key.clone(),
            next: first,
            nonce_base: random::bytes(),
        }
    }

    /// Appends the packages of `plain` to `stored`. The length of `plain` must be a multiple of
    /// [`PACKAGE_PLAIN_LEN`], unless the body ends with it.
    ///
    /// Cost: each package is copied, and encrypted while it is in the cache.
    pub fn encrypt(&mut self, plain: &[u8], stored: &mut Vec<u8>) {
        stored.reserve(plain.len() + plain.len().div_ceil(PACKAGE_PLAIN_LEN) * PACKAGE_OVERHEAD);
        for plain in plain.chunks(PACKAGE_PLAIN_LEN) {
            let mut nonce = self.nonce_base;
            for (byte, index) in nonce.iter_mut().rev().zip(self.next.index.to_le_bytes()) {
                *byte ^= index;
            }
            let mut header = [0; HEADER_LEN];
            header[0] = AES_256_GCM;
            header[HEADER_LEN - NONCE_LEN..].copy_from_slice(&nonce);
            stored.extend_from_slice(&header);
            let start = stored.len();
            stored.extend_from_slice(plain);
            let tag = self.key.0.0.seal_in_place_separate_tag(
                Nonce::assume_unique_for_key(nonce),
                associated_data(header, self.next),
                stored.split_at_mut(start).1,
            );
            stored.extend_from_slice(tag.expect("AES-GCM seals anything below 64 GiB").as_ref());
            self.next.index += 1;
        }
    }
}

impl Decryptor {
    /// Starts to decrypt `runs`, in this order.
    pub fn new(key: &BodyKey, runs: impl IntoIterator<Item = PackageRun>) -> Self {
        Self {
            key: key.clone(),
            runs: runs.into_iter().collect(),
            partial: Vec::new(),
        }
    }

    /// Takes the next stored bytes, which must be within one run. Appends the requested bytes of the packages
    /// that are now complete to `plain`, as up to two buffers.
    ///
    /// Cost: a buffer that is not shared is decrypted in place. Packages that straddle buffers are copied.
    ///
    /// # Errors
    /// See `DecryptError`. No byte of a package is returned before its tag is verified.
    pub fn push(&mut self, mut stored: Bytes, plain: &mut Vec<Bytes>) -> Result<(), DecryptError> {
        let run = self.runs.front().filter(|run| run.stored_len > 0);
        let run_len = run.and_then(|run| usize::try_from(run.stored_len).ok());
        let run_len = run_len.ok_or(DecryptError::Length)?;
        let later_len = run_len.checked_sub(self.partial.len() + stored.len());
        let later_len = later_len.ok_or(DecryptError::Length)?;
        if !self.partial.is_empty() {
            let package_len = run_len.min(PACKAGE_LEN);
            let len = stored.len().min(package_len - self.partial.len());
            self.partial.extend_from_slice(stored.split_at(len).0);
            stored.advance(len);
            if self.partial.len() == package_len {
                let package = std::mem::take(&mut self.partial);
                plain.extend(self.decrypt_packages(package.into())?);
            }
        }
        let tail_len = stored.len() % PACKAGE_LEN;
        if later_len > 0 && tail_len > 0 {
            self.partial = Vec::with_capacity(PACKAGE_LEN.min(tail_len + later_len));
            self.partial
                .extend_from_slice(&stored.split_off(stored.len() - tail_len));
        }
        if !stored.is_empty() {
            plain.extend(self.decrypt_packages(stored)?);
        }
        Ok(())
    }

    /// Takes all remaining stored bytes like `push`, and returns the requested bytes in them.
    ///
    /// # Errors
    /// See `DecryptError`.
    pub fn finish(
        mut self,
        stored: impl IntoIterator<Item = Bytes>,
    ) -> Result<Vec<Bytes>, DecryptError> {
        let mut plain = Vec::new();
        for buffer in stored {
            self.push(buffer, &mut plain)?;
        }
        self.check_complete().map(|()| plain)
    }

    /// Checks that all runs are decrypted.
    ///
    /// # Errors
    /// `Length` if stored bytes are missing.
    pub fn check_complete(&self) -> Result<(), DecryptError> {
        let is_complete = self.runs.is_empty();
        is_complete.then_some(()).ok_or(DecryptError::Length)
    }

    /// Decrypts whole packages of the current run, and returns the requested bytes in them, if any. The cipher
    /// closes the gaps of headers and tags as it writes, so the result is contiguous without a copy.
    fn decrypt_packages(&mut self, stored: Bytes) -> Result<Option<Bytes>, DecryptError> {
        let run = self.runs.front_mut().ok_or(DecryptError::Length)?;
        let mut writable = Writable::new(stored);
        let buffer = writable.as_mut();
        let mut plain_len = 0;
        for start in (0..buffer.len()).step_by(PACKAGE_LEN) {
            let end = buffer.len().min(start + PACKAGE_LEN);
            let window = buffer.get_mut(plain_len..end);
            let len =
                window.and_then(|window| self.key.decrypt(run.first, window, start - plain_len));
            plain_len += len.ok_or(DecryptError::Package(run.first))?;
            run.first.index = run.first.index.saturating_add(1);
        }
        let within = |at: u64| usize::try_from(at).map_or(plain_len, |at| at.min(plain_len));
        let after = |at: u64| at.saturating_sub(plain_len as u64);
        let wanted = within(run.wanted.start)..within(run.wanted.end);
        run.wanted = after(run.wanted.start)..after(run.wanted.end);
        run.stored_len -= buffer.len() as u64;
        if run.stored_len == 0 && run.wanted.is_empty() {
            self.runs.pop_front();
        }
        Ok((!wanted.is_empty()).then(|| writable.freeze().slice(wanted)))
    }
}

fn associated_data(header: [u8; HEADER_LEN], id: PackageId) -> Aad<[u8; HEADER_LEN + 10]> {
    let mut data = [0; HEADER_LEN + 10];
    data[..HEADER_LEN].copy_from_slice(&header);
    data[HEADER_LEN..HEADER_LEN + 2].copy_from_slice(&id.part.to_be_bytes());
    data[HEADER_LEN + 2..].copy_from_slice(&id.index.to_be_bytes());
    Aad::from(data)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use cairn_types::encryption::encrypted_len;
    use proptest::prelude::{any, prop_assert, prop_assert_eq, proptest};

    use super::*;

    const FIRST: PackageId = PackageId {
        part: 3,
        index: 258,
    };

    fn key(byte: u8) -> BodyKey {
        BodyKey::new(&DataKey::from_bytes([byte; 32]))
    }

    /// Returns a clear text, its packages, and the run that requests all of it.
    fn body(len: usize) -> (Vec<u8>, Vec<u8>, PackageRun) {
        let plain: Vec<u8> = (0..251).cycle().take(len).collect();
        let mut stored = Vec::new();
        Encryptor::new(&key(7), FIRST).encrypt(&plain, &mut stored);
        let run = PackageRun {
            first: FIRST,
            stored_len: stored.len() as u64,
            wanted: 0..len as u64,
        };
        (plain, stored, run)
    }

    fn decrypt(run: &PackageRun, stored: &[u8]) -> Result<Vec<Bytes>, DecryptError> {
        Decryptor::new(&key(7), [run.clone()]).finish([Bytes::copy_from_slice(stored)])
    }

    #[test]
    fn package_equals_the_one_that_openssl_computes() {
        let expected = "01000000101010101010101010101112c35cfcb4365b02d8210bfbf9767dfd41e5908e00d6";
        let mut encryptor = Encryptor::new(&key(7), FIRST);
        let mut stored = Vec::new();
        encryptor.nonce_base = [0x10; NONCE_LEN];
        encryptor.encrypt(b"cairn", &mut stored);
        assert_eq!(hex::encode(&stored), expected);
        assert_eq!(decrypt(&body(5).2, &stored).unwrap().concat(), b"cairn");
    }

    #[test]
    fn nonces_differ_between_packages_and_between_writes() {
        let stored = [(); 2].map(|()| body(3 * PACKAGE_PLAIN_LEN).1).concat();
        let nonces: HashSet<_> = stored
            .chunks(PACKAGE_LEN)
            .map(|package| &package[4..16])
            .collect();
        assert_eq!(nonces.len(), 6);
    }

    #[test]
    fn every_changed_byte_is_detected() {
        let (_, stored, run) = body(40);
        for at in 0..stored.len() {
            let mut changed = stored.clone();
            changed[at] ^= 1;
            assert_eq!(
                decrypt(&run, &changed),
                Err(DecryptError::Package(FIRST)),
                "{at}"
            );
        }
    }

    #[test]
    fn package_needs_its_own_key_part_and_index() {
        let (_, mut stored, run) = body(2 * PACKAGE_PLAIN_LEN);
        assert!(
            Decryptor::new(&key(8), [run.clone()])
                .finish([stored.clone().into()])
                .is_err()
        );
        let mut other_part = run.clone();
        other_part.first.part += 1;
        assert!(decrypt(&other_part, &stored).is_err());
        stored.rotate_left(PACKAGE_LEN);
        assert_eq!(decrypt(&run, &stored), Err(DecryptError::Package(FIRST)));
    }

    #[test]
    fn cut_and_extended_bodies_are_rejected() {
        let (_, mut stored, run) = body(PACKAGE_PLAIN_LEN + 10);
        stored.push(0);
        for len in [0, 5, 20, PACKAGE_LEN, PACKAGE_LEN + 41, PACKAGE_LEN + 43] {
            assert_eq!(
                decrypt(&run, &stored[..len]),
                Err(DecryptError::Length),
                "{len}"
            );
            let adjusted = PackageRun {
                stored_len: len as u64,
                ..run.clone()
            };
            assert!(decrypt(&adjusted, &stored[..len]).is_err(), "{len}");
        }
    }

    #[test]
    fn unshared_buffer_is_decrypted_in_place() {
        let (plain, stored, run) = body(3 * PACKAGE_PLAIN_LEN);
        let stored = Bytes::from([&[0; 100], stored.as_slice()].concat()).slice(100..);
        let address = stored.as_ptr();
        let buffers = Decryptor::new(&key(7), [run]).finish([stored]).unwrap();
        assert!(buffers == [plain] && buffers[0].as_ptr() == address);
    }

    proptest! {
        #[test]
        fn any_range_is_decrypted_from_buffers_of_any_length(
            len in 1_usize..300_000, buffer_len in 1_usize..200_000, ends in any::<[usize; 2]>(),
        ) {
            let (plain, stored, mut run) = body(len);
            prop_assert_eq!(run.stored_len, encrypted_len(len as u64));
            let [one, other] = ends.map(|end| end % len);
            let wanted = one.min(other)..one.max(other) + 1;
            run.wanted = wanted.start as u64..wanted.end as u64;
            let buffers = stored.chunks(buffer_len).map(Bytes::copy_from_slice);
            let twice = Decryptor::new(&key(7), [run.clone(), run]).finish(buffers.clone().chain(buffers));
            prop_assert!(twice.unwrap().concat() == plain[wanted].repeat(2));
        }
    }
}
