//! Encryption of cookies, so that any gateway can trust them without a table of sessions.
//!
//! A sealed text is the base64 of a random salt and the AES-256-GCM of the content. Its key is derived from a
//! master key, the purpose and the salt, and is used once. So no number of cookies wears out the master key.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use cairn_crypto::{KeyRing, MasterKey};
use cairn_policy::SecretKey;
use cairn_runtime::{Secret, random};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

const SALT_LEN: usize = 24;

/// Source of the keys for cookies.
pub(crate) enum Sealer {
    MasterKeys(KeyRing),
    /// For a process without a master key, where only root can sign in. A sealed text would allow guessing a
    /// weak secret, so nobody gets one before signing in.
    RootSecret(SecretKey),
}

impl Sealer {
    /// Encrypts under the oldest master key, which all gateways have while a new one is rolled out.
    pub(crate) fn seal(&self, purpose: &str, mut content: Vec<u8>) -> String {
        let secret = self.secrets().pop().expect("a ring has at least one key");
        let salt: [u8; SALT_LEN] = random::bytes();
        let (key, nonce) = derive(&secret, purpose, &salt);
        key.seal_in_place_append_tag(nonce, Aad::empty(), &mut content)
            .expect("a cookie is shorter than 64 GiB");
        BASE64_URL_SAFE_NO_PAD.encode([salt.as_slice(), &content].concat())
    }

    /// Decrypts a text; `None` if it was changed, or sealed for another purpose or under an unknown key.
    pub(crate) fn open(&self, purpose: &str, sealed: &str) -> Option<Vec<u8>> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(sealed).ok()?;
        let (salt, encrypted) = bytes.split_at_checked(SALT_LEN)?;
        self.secrets().iter().find_map(|secret| {
            let (key, nonce) = derive(secret, purpose, salt);
            let mut buffer = encrypted.to_vec();
            Some(
                key.open_in_place(nonce, Aad::empty(), &mut buffer)
                    .ok()?
                    .to_vec(),
            )
        })
    }

    fn secrets(&self) -> Vec<Secret<String>> {
        match self {
            Self::MasterKeys(ring) => ring.keys().iter().map(MasterKey::to_text).collect(),
            Self::RootSecret(secret) => vec![Secret::new(secret.expose().to_owned())],
        }
    }
}

/// Returns the HMAC-SHA256 of a message.
pub(crate) fn mac(key: impl AsRef<[u8]>, message: impl AsRef<[u8]>) -> Vec<u8> {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key.as_ref());
    hmac::sign(&key, message.as_ref()).as_ref().to_vec()
}

/// Returns 128 random bits in hexadecimal.
pub(crate) fn random_token() -> String {
    hex::encode(random::bytes::<16>())
}

fn derive(secret: &Secret<String>, purpose: &str, salt: &[u8]) -> (LessSafeKey, Nonce) {
    let key = mac(
        mac(secret.expose(), format!("cairn console {purpose}")),
        salt,
    );
    let key = UnboundKey::new(&AES_256_GCM, &key).expect("the HMAC has 32 bytes");
    (
        LessSafeKey::new(key),
        Nonce::assume_unique_for_key([0; NONCE_LEN]),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_opens_only_unchanged_for_its_purpose_and_while_its_key_exists() {
        let old = MasterKey::generate();
        let new = MasterKey::generate();
        let [before, during, after] = [vec![old.clone()], vec![new.clone(), old], vec![new]]
            .map(|keys| Sealer::MasterKeys(KeyRing::new(keys)));
        let sealed = during.seal("a", b"content".to_vec());
        assert_ne!(sealed, during.seal("a", b"content".to_vec()));
        assert_eq!(before.open("a", &sealed).unwrap(), b"content");
        assert_eq!(during.open("a", &sealed).unwrap(), b"content");
        assert_eq!(after.open("a", &sealed), None);
        assert_eq!(during.open("b", &sealed), None);
        for index in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed.replace_range(
                index..=index,
                if sealed[index..].starts_with('A') {
                    "B"
                } else {
                    "A"
                },
            );
            assert_eq!(during.open("a", &changed), None);
            assert_eq!(during.open("a", &sealed[..index]), None);
        }
    }
}
