//! Verification of the signatures in an aws-chunked body.
//!
//! A chunk is normally hashed as its bytes arrive. A reader that collects the content anyway can take that over, and
//! hash many chunks side by side. The verification of those chunks is *deferred* until it supplies their hashes.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use super::verified::BodyError;
use crate::auth::ChunkChain;
use crate::checksum::Sha256;

/// Lengths of the chunks that are deferred. The lower limit bounds the signatures that are kept per byte of content.
/// With longer chunks, too few would be in memory at a time.
const DEFERRED_CHUNK_LENS: RangeInclusive<u64> = 16 * 1024..=256 * 1024;

/// Minimum number of chunks in a body for deferring. With fewer, most SIMD lanes would be empty.
const DEFERRED_CHUNKS_MIN: u64 = 4;

/// State for verifying the signatures of one body.
#[derive(Debug)]
pub(super) struct ChunkSignatures {
    /// Chain after the chunks that have ended. It takes the signatures of deferred chunks on trust.
    chain: ChunkChain,
    /// Hash and signature of the current chunk, unless that is deferred.
    current: Option<(Sha256, [u8; 32])>,
    deferred: Option<DeferredChunks>,
}

/// Chunks whose hashes the reader computes. They are the first chunks of the body.
#[derive(Debug)]
struct DeferredChunks {
    /// Chain before the first unverified chunk.
    chain: ChunkChain,
    /// Position in the content at which each unverified chunk ends, and its signature.
    unverified: VecDeque<(u64, [u8; 32])>,
    /// Maximum length of a deferred chunk, so that the body has enough of them.
    chunk_len_max: u64,
    /// Whether all chunks so far were deferred.
    is_open: bool,
}

impl ChunkSignatures {
    pub(super) const fn new(chain: ChunkChain) -> Self {
        Self {
            chain,
            current: None,
            deferred: None,
        }
    }

    /// Defers the chunks of a body of `body_len` bytes, up to the first one of an unsuitable length. No chunk may
    /// have begun.
    pub(super) fn defer(&mut self, body_len: u64) {
        self.deferred = Some(DeferredChunks {
            chain: self.chain.clone(),
            unverified: VecDeque::new(),
            chunk_len_max: body_len / DEFERRED_CHUNKS_MIN,
            is_open: true,
        });
    }

    /// Begins a chunk of `len` bytes at `position` of the content.
    pub(super) fn begin_chunk(&mut self, position: u64, len: u64, signature: [u8; 32]) {
        if let Some(deferred) = &mut self.deferred {
            deferred.is_open &= DEFERRED_CHUNK_LENS.contains(&len) && len <= deferred.chunk_len_max;
            if deferred.is_open {
                deferred.unverified.push_back((position + len, signature));
                self.chain.skip_chunk(signature);
                return;
            }
        }
        self.current = Some((Sha256::new(), signature));
    }

    /// Adds bytes to the current chunk.
    pub(super) fn update(&mut self, bytes: &[u8]) {
        if let Some((sha256, _)) = &mut self.current {
            sha256.update(bytes);
        }
    }

    /// Verifies the current chunk, unless it is deferred.
    pub(super) fn end_chunk(&mut self) -> Result<(), BodyError> {
        match self.current.take() {
            Some((sha256, signature)) => {
                require(self.chain.accept_chunk(&sha256.finish(), signature))
            }
            None => Ok(()),
        }
    }

    pub(super) fn verify_trailers(
        &mut self,
        trailers: &[(String, String)],
        signature: [u8; 32],
    ) -> Result<(), BodyError> {
        let lines: Vec<String> = trailers
            .iter()
            .map(|(name, value)| format!("{name}:{value}\n"))
            .collect();
        require(self.chain.accept_trailers(&lines.concat(), signature))
    }

    /// Returns the positions at which the unverified deferred chunks end.
    pub(super) fn deferred_ends(&self) -> impl Iterator<Item = u64> {
        let unverified = self
            .deferred
            .iter()
            .flat_map(|deferred| &deferred.unverified);
        unverified.map(|(end, _)| *end)
    }

    /// Verifies the first unverified deferred chunk. A chunk with a wrong signature stays unverified.
    pub(super) fn verify_deferred(&mut self, sha256: &[u8; 32]) -> Result<(), BodyError> {
        let deferred = self.deferred.as_mut().ok_or(BodyError::Signature)?;
        let (_, signature) = deferred.unverified.front().ok_or(BodyError::Signature)?;
        require(deferred.chain.accept_chunk(sha256, *signature))?;
        deferred.unverified.pop_front();
        Ok(())
    }

    /// Checks at the end of the body that no chunk is unverified.
    pub(super) fn finish(&self) -> Result<(), BodyError> {
        require(self.deferred_ends().next().is_none())
    }
}

const fn require(is_valid: bool) -> Result<(), BodyError> {
    if is_valid {
        Ok(())
    } else {
        Err(BodyError::Signature)
    }
}
