//! Encrypted bodies, whose password is the caller's secret key.
//!
//! Layout: 32 bytes of salt, 1 byte for the algorithm, 8 bytes of nonce, and sealed fragments. The nonce of a
//! fragment ends with its number, from 1, in little-endian order. Its associated data is a flag that marks the last
//! fragment, followed by the tag of an empty message with the number 0.

use std::num::NonZeroU32;

use argon2::{Argon2, Block, Params, Version};
use bytes::Bytes;
use cairn_identity::Signer;
use cairn_policy::SecretKey;
use cairn_runtime::slots::Slots;
use cairn_runtime::{random, threads};
use ring::aead::{AES_256_GCM, Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::pbkdf2::{self, PBKDF2_HMAC_SHA256};

const FRAGMENT_LEN: usize = 16 * 1024;
const TAG_LEN: usize = 16;

/// Algorithm of responses, because every client has it.
const ARGON2_AES: u8 = 0;
const ARGON2_CHACHA: u8 = 1;
const PBKDF2_AES: u8 = 2;

const ARGON2_MEMORY_KIB: u32 = 64 * 1024;
const PBKDF2_ROUNDS: NonZeroU32 = NonZeroU32::new(8192).expect("not zero");

/// Encryption on a blocking thread. Users take turns with one body at a time: Argon2 takes a core and 64 MiB.
pub(super) struct Envelopes(Slots);

struct Cipher {
    key: LessSafeKey,
    nonce: [u8; 8],
}

impl Envelopes {
    pub(super) fn new() -> Self {
        Self(Slots::new(1, 1))
    }

    /// Returns `None` if the body is damaged or has another password.
    pub(super) async fn open(&self, caller: &Signer, sealed: Bytes) -> Option<Vec<u8>> {
        self.run(caller, move |password| open(password, &sealed))
            .await
    }

    /// Encrypts a document that is not empty.
    pub(super) async fn seal(&self, caller: &Signer, document: String) -> Vec<u8> {
        let sealing = self.run(caller, move |password| seal(password, document.as_bytes()));
        sealing
            .await
            .expect("the algorithm and all lengths are valid")
    }

    async fn run(
        &self,
        caller: &Signer,
        job: impl FnOnce(&SecretKey) -> Option<Vec<u8>> + Send + 'static,
    ) -> Option<Vec<u8>> {
        let slot = self.0.take(&caller.claimant()).await;
        let password = caller.credential.secret.clone();
        let running = threads::spawn_blocking(move || {
            // The job holds the slot, because it goes on after the client has disconnected.
            let _slot = slot;
            job(&password)
        });
        running.await.ok()?
    }
}

impl Cipher {
    fn derive(password: &SecretKey, salt: &[u8], algorithm: u8, nonce: [u8; 8]) -> Option<Self> {
        let cipher = match algorithm {
            ARGON2_AES | PBKDF2_AES => &AES_256_GCM,
            ARGON2_CHACHA => &CHACHA20_POLY1305,
            _ => return None,
        };
        let password = password.expose().as_bytes();
        let mut key = [0; 32];
        if algorithm == PBKDF2_AES {
            pbkdf2::derive(PBKDF2_HMAC_SHA256, PBKDF2_ROUNDS, salt, password, &mut key);
        } else {
            let params = Params::new(ARGON2_MEMORY_KIB, 1, 4, None).ok()?;
            let memory = vec![Block::new(); params.block_count()];
            Argon2::new(argon2::Algorithm::Argon2id, Version::V0x13, params)
                .hash_password_into_with_memory(password, salt, &mut key, memory)
                .ok()?;
        }
        let key = LessSafeKey::new(UnboundKey::new(cipher, &key).ok()?);
        Some(Self { key, nonce })
    }

    fn nonce(&self, number: usize) -> Option<Nonce> {
        let number = u32::try_from(number).ok()?.to_le_bytes();
        Nonce::try_assume_unique_for_key(&[self.nonce.as_slice(), &number].concat()).ok()
    }

    fn associated(&self, is_last: bool) -> Option<Aad<Vec<u8>>> {
        let tag = (self.key).seal_in_place_separate_tag(self.nonce(0)?, Aad::empty(), &mut []);
        let flag = if is_last { 0x80 } else { 0 };
        Some(Aad::from([&[flag], tag.ok()?.as_ref()].concat()))
    }
}

fn open(password: &SecretKey, sealed: &[u8]) -> Option<Vec<u8>> {
    let (salt, rest) = sealed.split_at_checked(32)?;
    let (algorithm, rest) = rest.split_first()?;
    let (nonce, rest) = rest.split_first_chunk()?;
    if rest.len() < TAG_LEN {
        return None;
    }
    let cipher = Cipher::derive(password, salt, *algorithm, *nonce)?;
    let fragments = rest.chunks(FRAGMENT_LEN + TAG_LEN);
    let count = fragments.len();
    let mut plain = Vec::new();
    for (number, fragment) in (1..).zip(fragments) {
        let nonce = cipher.nonce(number)?;
        let associated = cipher.associated(number == count)?;
        let mut fragment = fragment.to_vec();
        let opened = cipher.key.open_in_place(nonce, associated, &mut fragment);
        plain.extend_from_slice(opened.ok()?);
    }
    Some(plain)
}

fn seal(password: &SecretKey, plain: &[u8]) -> Option<Vec<u8>> {
    let salt = random::bytes::<32>();
    let nonce = random::bytes::<8>();
    let cipher = Cipher::derive(password, &salt, ARGON2_AES, nonce)?;
    let mut sealed = [salt.as_slice(), &[ARGON2_AES], &nonce].concat();
    let fragments = plain.chunks(FRAGMENT_LEN);
    let count = fragments.len();
    for (number, fragment) in (1..).zip(fragments) {
        let nonce = cipher.nonce(number)?;
        let associated = cipher.associated(number == count)?;
        let mut fragment = fragment.to_vec();
        (cipher
            .key
            .seal_in_place_append_tag(nonce, associated, &mut fragment))
        .ok()?;
        sealed.append(&mut fragment);
    }
    Some(sealed)
}
