//! Format of sealed bytes.
//!
//! A package consists of:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | format version: 1 |
//! | 8 | id of the master key |
//! | 12 | random nonce |
//! | n | the sealed bytes, encrypted with AES-256-GCM |
//! | 16 | authentication tag |
//!
//! The tag also authenticates version, key id and [`Purpose`]. So if a package is stored in the place of
//! another one, it cannot be opened.
//!
//! Random nonces are safe, because a cluster has at most 80,000 access keys and ten million versions of
//! cluster keys. Even among 2³² packages under one key, the probability that any two share a nonce is at most
//! 2⁻³² (NIST SP 800-38D, 8.3).

use cairn_runtime::Secret;
use cairn_types::account::{AccessKeyId, CanonicalId};

use crate::aead::{Cipher, NONCE_LEN, TAG_LEN};
use crate::{KeyId, MasterKey};

/// Version of the package format.
const VERSION: u8 = 1;

/// Length in bytes of everything before the sealed bytes.
const HEAD_LEN: usize = 1 + 8 + NONCE_LEN;

/// Number of bytes by which a package is longer than its plaintext.
pub const OVERHEAD: usize = HEAD_LEN + TAG_LEN;

/// Intended use of a sealed secret. A package can be opened only with the same purpose that it was sealed
/// with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose<'a> {
    /// Secret that requests are signed with.
    AccessKeySecret {
        /// Account that owns the access key.
        account: &'a CanonicalId,
        /// Access key that the secret belongs to.
        key: &'a AccessKeyId,
    },
    /// Material of one version of a cluster key.
    ClusterKey {
        /// Name of the key.
        name: &'a str,
        /// Number of the version, from 1.
        version: u32,
    },
}

/// Reason why a package cannot be opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The package is too short to contain the format version, the key id and the nonce.
    #[error("the sealed package is too short: {len} bytes")]
    Short {
        /// Length of the package in bytes.
        len: usize,
    },
    /// The package was written by a newer version of Cairn.
    #[error("package format {version} is newer than {VERSION}: use a newer version of cairn")]
    UnknownVersion {
        /// Format version of the package.
        version: u8,
    },
    /// The package was sealed under another master key.
    #[error("the package is sealed under master key {sealed_under}, but this process has {own}")]
    OtherKey {
        /// Id of the key that opens the package.
        sealed_under: KeyId,
        /// Id of the key of this process.
        own: KeyId,
    },
    /// The package was changed, or was sealed for another purpose.
    #[error("the sealed package is damaged or was sealed for another purpose")]
    Damaged,
}

/// Returns the id of the master key that opens a package; `None` if the package has an unknown format.
pub fn sealed_under(package: &[u8]) -> Option<KeyId> {
    let id = package.strip_prefix(&[VERSION])?.first_chunk()?;
    Some(KeyId::from_bytes(*id))
}

impl MasterKey {
    /// Encrypts `plain` into a package that is bound to `purpose`. The package is `OVERHEAD` bytes longer
    /// than `plain`. Sealing a typical secret takes about a microsecond.
    ///
    /// # Panics
    /// The system provides no randomness, or `plain` has 64 GiB or more.
    pub fn seal(&self, purpose: Purpose<'_>, plain: &[u8]) -> Vec<u8> {
        let head = [&[VERSION], self.id().as_bytes().as_slice()].concat();
        Cipher::new(self.bytes()).seal(&head, &self.associated_data(purpose), plain)
    }

    /// Decrypts a package. `purpose` must be the one that it was sealed with. Success proves that the package
    /// was sealed by a process that had the master key.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open(&self, purpose: Purpose<'_>, package: &[u8]) -> Result<Secret<Vec<u8>>, OpenError> {
        let short = OpenError::Short { len: package.len() };
        let (version, rest) = package.split_first().ok_or(short)?;
        if *version != VERSION {
            return Err(OpenError::UnknownVersion { version: *version });
        }
        let (id, sealed) = rest.split_first_chunk::<8>().ok_or(short)?;
        if sealed.len() < NONCE_LEN {
            return Err(short);
        }
        let sealed_under = KeyId::from_bytes(*id);
        if sealed_under != self.id() {
            return Err(OpenError::OtherKey {
                sealed_under,
                own: self.id(),
            });
        }
        let plain = Cipher::new(self.bytes()).open(&self.associated_data(purpose), sealed);
        plain.ok_or(OpenError::Damaged)
    }

    fn associated_data(&self, purpose: Purpose<'_>) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend(self.id().as_bytes());
        match purpose {
            Purpose::AccessKeySecret { account, key } => {
                // Neither id can contain a zero byte, so different pairs never produce the same bytes.
                for text in ["access key secret", account.as_str(), key.as_str()] {
                    bytes.extend(text.as_bytes());
                    bytes.push(0);
                }
            }
            Purpose::ClusterKey { name, version } => {
                bytes.extend(b"cluster key\0");
                bytes.extend(version.to_be_bytes());
                bytes.extend(name.as_bytes());
            }
        }
        bytes
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, proptest};

    use super::*;

    fn ids(account: &str, key: &str) -> (CanonicalId, AccessKeyId) {
        let account = CanonicalId::parse(account).unwrap();
        (account, AccessKeyId::parse(key).unwrap())
    }

    fn secret_of((account, key): &(CanonicalId, AccessKeyId)) -> Purpose<'_> {
        Purpose::AccessKeySecret { account, key }
    }

    #[test]
    fn package_hides_its_content_and_is_different_each_time() {
        let master = MasterKey::generate();
        let ids = ids("testid", "AKIAEXAMPLE");
        let plain = b"wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
        let package = master.seal(secret_of(&ids), plain);
        assert_eq!(package.len(), plain.len() + OVERHEAD);
        assert!(!package.windows(4).any(|window| window == &plain[..4]));
        assert_ne!(package, master.seal(secret_of(&ids), plain));
        assert_eq!(
            *master.open(secret_of(&ids), &package).unwrap().expose(),
            plain
        );
    }

    #[test]
    fn other_master_key_is_rejected_with_both_key_ids() {
        let master = MasterKey::generate();
        let other = MasterKey::generate();
        let ids = ids("testid", "AKIAEXAMPLE");
        let package = master.seal(secret_of(&ids), b"secret");
        let refused = OpenError::OtherKey {
            sealed_under: master.id(),
            own: other.id(),
        };
        assert_eq!(other.open(secret_of(&ids), &package), Err(refused));
        let text = refused.to_string();
        assert!(text.contains(&master.id().to_string()), "{text}");
    }

    #[test]
    fn package_opens_only_for_its_purpose() {
        let master = MasterKey::generate();
        let package = master.seal(secret_of(&ids("testid", "AKIAEXAMPLE")), b"secret");
        for other in [
            ids("testid", "AKIAEXAMPLE2"),
            ids("testid2", "AKIAEXAMPLE"),
            ids("testidA", "KIAEXAMPLE"),
        ] {
            assert_eq!(
                master.open(secret_of(&other), &package),
                Err(OpenError::Damaged)
            );
        }
    }

    #[test]
    fn change_of_any_byte_is_detected() {
        let master = MasterKey::generate();
        let ids = ids("testid", "AKIAEXAMPLE");
        let package = master.seal(secret_of(&ids), b"secret");
        for at in 0..package.len() {
            let mut damaged = package.clone();
            damaged[at] ^= 1;
            let error = master.open(secret_of(&ids), &damaged).unwrap_err();
            let expected = match at {
                0 => matches!(error, OpenError::UnknownVersion { version: 0 }),
                1..9 => matches!(error, OpenError::OtherKey { .. }),
                _ => error == OpenError::Damaged,
            };
            assert!(expected, "byte {at}: {error:?}");
            assert!(
                master.open(secret_of(&ids), &package[..at]).is_err(),
                "{at} bytes"
            );
        }
        let longer = [&*package, &[0]].concat();
        assert_eq!(
            master.open(secret_of(&ids), &longer),
            Err(OpenError::Damaged)
        );
    }

    proptest! {
        #[test]
        fn opening_random_bytes_never_panics(bytes in any::<Vec<u8>>()) {
            let master = MasterKey::parse(&"07".repeat(32)).unwrap();
            assert!(master.open(secret_of(&ids("testid", "AKIAEXAMPLE")), &bytes).is_err());
        }
    }
}
