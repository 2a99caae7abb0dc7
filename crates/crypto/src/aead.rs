//! AES-256-GCM for texts that are in memory as a whole.

use cairn_runtime::{Secret, random};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

/// Length of a nonce in bytes.
pub(crate) const NONCE_LEN: usize = 12;

/// Length of an authentication tag in bytes.
pub(crate) const TAG_LEN: usize = 16;

/// Expanded AES-256-GCM key.
pub(crate) struct Cipher(pub(crate) LessSafeKey);

impl Cipher {
    pub(crate) fn new(key: &[u8; 32]) -> Self {
        let key = UnboundKey::new(&AES_256_GCM, key).expect("an AES-256 key has 32 bytes");
        Self(LessSafeKey::new(key))
    }

    /// Returns `head`, followed by a random nonce, the ciphertext of `plain` and the tag.
    pub(crate) fn seal(&self, head: &[u8], associated: &[u8], plain: &[u8]) -> Vec<u8> {
        let nonce: [u8; NONCE_LEN] = random::bytes();
        let mut sealed = [head, &nonce, plain, &[0; TAG_LEN]].concat();
        let (_, rest) = sealed.split_at_mut(head.len() + NONCE_LEN);
        let (text, tag_place) = rest.split_at_mut(plain.len());
        let unique = Nonce::assume_unique_for_key(nonce);
        let tag = self
            .0
            .seal_in_place_separate_tag(unique, Aad::from(associated), text)
            .expect("AES-GCM seals anything below 64 GiB");
        tag_place.copy_from_slice(tag.as_ref());
        sealed
    }

    /// Decrypts what follows the head in the result of `seal`. Returns `None` if the key, the associated data or any byte differs.
    pub(crate) fn open(&self, associated: &[u8], sealed: &[u8]) -> Option<Secret<Vec<u8>>> {
        let (nonce, text) = sealed.split_first_chunk()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let mut text = text.to_vec();
        let plain = self
            .0
            .open_in_place(nonce, Aad::from(associated), &mut text);
        let len = plain.ok()?.len();
        text.truncate(len);
        Some(Secret::new(text))
    }
}
