//! Verification of chunk signatures. Each one also covers the signature of the previous chunk. The first one
//! covers the signature of the request instead.
//!
//! Source: AWS, "Signature calculations for the Authorization header: transferring payload in multiple
//! chunks".

use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use super::signing_key::SigningKey;

/// State for verifying the chunk signatures of a body. Each signature also covers the preceding signature,
/// which is stored in `previous`.
#[derive(Debug, Clone)]
pub(crate) struct ChunkChain {
    key: SigningKey,
    amz_date: String,
    scope: String,
    previous: [u8; 32],
}

impl ChunkChain {
    /// Starts a chain at the request's signature, `seed`.
    pub(super) const fn new(
        key: SigningKey,
        amz_date: String,
        scope: String,
        seed: [u8; 32],
    ) -> Self {
        Self {
            key,
            amz_date,
            scope,
            previous: seed,
        }
    }

    /// Returns whether `signature` is valid for the next chunk, whose bytes have the hash `sha256`.
    pub(crate) fn accept_chunk(&mut self, sha256: &[u8], signature: [u8; 32]) -> bool {
        let empty = hex::encode(Sha256::digest(b""));
        let content = format!("{empty}\n{}", hex::encode(sha256));
        self.verify("AWS4-HMAC-SHA256-PAYLOAD", &content, signature)
    }

    /// Continues the chain after a chunk with this signature, without verifying it. A clone of the chain must do that.
    pub(crate) const fn skip_chunk(&mut self, signature: [u8; 32]) {
        self.previous = signature;
    }

    /// Returns whether `signature` is valid for the trailers. `lines` contains one line `name:value\n` per
    /// trailer.
    pub(crate) fn accept_trailers(&mut self, lines: &str, signature: [u8; 32]) -> bool {
        let content = hex::encode(Sha256::digest(lines.as_bytes()));
        self.verify("AWS4-HMAC-SHA256-TRAILER", &content, signature)
    }

    fn verify(&mut self, algorithm: &str, content: &str, signature: [u8; 32]) -> bool {
        let expected = self
            .key
            .sign(self.string_to_sign(algorithm, content).as_bytes());
        self.previous = expected;
        bool::from(expected.ct_eq(&signature))
    }

    fn string_to_sign(&self, algorithm: &str, content: &str) -> String {
        let previous = hex::encode(self.previous);
        format!(
            "{algorithm}\n{}\n{}\n{previous}\n{content}",
            self.amz_date, self.scope
        )
    }

    /// Signs the next chunk, as a client does.
    #[cfg(test)]
    pub(crate) fn sign_chunk(&mut self, bytes: &[u8]) -> String {
        let empty = hex::encode(Sha256::digest(b""));
        let content = format!("{empty}\n{}", hex::encode(Sha256::digest(bytes)));
        self.sign("AWS4-HMAC-SHA256-PAYLOAD", &content)
    }

    /// Signs the trailers, as a client does.
    #[cfg(test)]
    pub(crate) fn sign_trailers(&mut self, lines: &str) -> String {
        let content = hex::encode(Sha256::digest(lines.as_bytes()));
        self.sign("AWS4-HMAC-SHA256-TRAILER", &content)
    }

    #[cfg(test)]
    fn sign(&mut self, algorithm: &str, content: &str) -> String {
        self.previous = self
            .key
            .sign(self.string_to_sign(algorithm, content).as_bytes());
        hex::encode(self.previous)
    }
}
