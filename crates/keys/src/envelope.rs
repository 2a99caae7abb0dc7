//! Stored form of a data key.

use bytes::Bytes;
use cairn_crypto::{DataKey, WrappingKey};

use crate::provider::IssuedKey;

/// Origin of a wrapping key. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum KeyOrigin {
    Cluster = 1,
    Vault = 2,
    Customer = 3,
}

/// Sealed data key, with what is needed to find its wrapping key.
///
/// | bytes | content |
/// |---|---|
/// | 1 | [`KeyOrigin`] |
/// | 2 + n | length (big-endian) and text of the key's name; empty for a customer's key |
/// | 2 + n | length and bytes of the provider's reference; empty for a customer's key |
/// | 76 | result of [`WrappingKey::seal`], bound to all bytes above and to the encryption context |
pub(crate) struct Envelope<'a> {
    pub(crate) origin: KeyOrigin,
    pub(crate) name: &'a str,
    pub(crate) reference: &'a [u8],
    /// All bytes before `sealed`.
    head: &'a [u8],
    sealed: &'a [u8],
}

impl<'a> Envelope<'a> {
    /// Seals a data key and returns the bytes of its envelope.
    pub(crate) fn seal(
        origin: KeyOrigin,
        name: &str,
        issued: &IssuedKey,
        key: &DataKey,
        context: &str,
    ) -> Bytes {
        let mut bytes = vec![origin as u8];
        for field in [name.as_bytes(), &issued.reference] {
            let len = u16::try_from(field.len()).expect("names and references are limited");
            bytes.extend(len.to_be_bytes());
            bytes.extend(field);
        }
        let associated = [&bytes, context.as_bytes()].concat();
        bytes.extend(issued.key.seal(key, &associated));
        bytes.into()
    }

    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (&number, rest) = bytes.split_first()?;
        let origins = [KeyOrigin::Cluster, KeyOrigin::Vault, KeyOrigin::Customer];
        let (name, rest) = split_field(rest)?;
        let (reference, sealed) = split_field(rest)?;
        Some(Self {
            origin: origins.into_iter().find(|origin| *origin as u8 == number)?,
            name: str::from_utf8(name).ok()?,
            reference,
            head: bytes.strip_suffix(sealed)?,
            sealed,
        })
    }

    /// Returns the data key; `None` if the wrapping key, the context or any byte of the envelope differs.
    pub(crate) fn open(&self, wrapping: &WrappingKey, context: &str) -> Option<DataKey> {
        wrapping.open(self.sealed, &[self.head, context.as_bytes()].concat())
    }
}

fn split_field(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u16::from_be_bytes(*len).into())
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::prelude::BASE64_STANDARD;

    use super::*;

    const WRAPPING: WrappingKey = WrappingKey::from_bytes([1; 32]);

    fn open(bytes: &[u8], context: &str) -> Option<DataKey> {
        Envelope::parse(bytes)?.open(&WRAPPING, context)
    }

    /// The bytes were computed from the documented format with OpenSSL's primitives.
    #[test]
    fn stored_envelope_opens() {
        let stored = "AQADcGF5AAQAAAAHAwMDAwMDAwMDAwMDAwMDAwQEBAQEBAQEBAQEBBEknvap\
            es1mo0RXpgRthvXMZcJc3MgZXJLHeXiCD1UEzRRT/Gyt9TO5clmgGKwtCw==";
        let stored = BASE64_STANDARD.decode(stored).unwrap();
        let envelope = Envelope::parse(&stored).unwrap();
        assert_eq!(
            (envelope.origin, envelope.name),
            (KeyOrigin::Cluster, "pay")
        );
        assert_eq!(envelope.reference, [0, 0, 0, 7]);
        assert_eq!(open(&stored, "e30="), Some(DataKey::from_bytes([2; 32])));
    }

    #[test]
    fn changed_envelope_or_context_gives_no_key() {
        let issued = IssuedKey {
            key: WRAPPING,
            reference: b"vault:v1:x".to_vec(),
        };
        let key = DataKey::generate();
        let bytes = Envelope::seal(KeyOrigin::Vault, "pay", &issued, &key, "e30=");

        assert_eq!(open(&bytes, "e30="), Some(key));
        assert_eq!(open(&bytes, ""), None);
        for at in 0..bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[at] ^= 1;
            assert_eq!(open(&flipped, "e30="), None);
            assert_eq!(open(&bytes[..at], "e30="), None);
        }
    }
}
