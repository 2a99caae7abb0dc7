//! SHA-256 of the signed chunks of a body, computed on the CPU pool for all chunks of a stripe at once.
//!
//! Each chunk has a hash of its own, so the chunks of one body fill the SIMD lanes without waiting for other bodies.
//! They are read from the stripe, which is in reserved memory anyway.

use std::ops::Range;

use bytes::Bytes;
use cairn_hashes::Sha256;
use cairn_runtime::CpuPool;

use crate::error::StageError;
use crate::source::{Body, Source};

/// Progress in hashing the chunks that a source has deferred: see `Source::defer_chunks`.
///
/// Only `verify` advances the progress. So a job may be dropped, and the retry of a blob skips what is hashed.
#[derive(Debug, Clone, Default)]
pub(super) struct ChunkHasher {
    /// Position in the body up to which the chunks are hashed.
    position: u64,
    /// Hash of the bytes between the start of the first unverified chunk and `position`.
    open: Sha256,
}

/// Work of hashing the chunks in one stripe.
pub(super) struct ChunkJob {
    hasher: ChunkHasher,
    /// Positions of the stripe's bytes in the body.
    range: Range<u64>,
    pieces: Vec<Bytes>,
    /// Positions at which the unverified chunks end, ascending.
    ends: Vec<u64>,
}

/// Result of a `ChunkJob`.
pub(super) struct HashedChunks {
    hasher: ChunkHasher,
    /// SHA-256 of each chunk that ends in the stripe.
    digests: Vec<[u8; 32]>,
}

impl ChunkHasher {
    /// Returns the job for `pieces`, the bytes that were read last from `body`. `None` if nothing is left to hash.
    pub(super) fn job<S: Source>(&self, body: &Body<S>, pieces: &[Bytes]) -> Option<ChunkJob> {
        let ends = body.source().deferred_chunk_ends();
        let end = body.read_len();
        if ends.is_empty() || end <= self.position {
            return None;
        }
        let len: u64 = pieces.iter().map(|piece| piece.len() as u64).sum();
        Some(ChunkJob {
            hasher: self.clone(),
            range: end - len..end,
            pieces: pieces.to_vec(),
            ends,
        })
    }

    /// Lets the source verify the chunks of the latest job.
    pub(super) fn verify<S: Source>(
        &mut self,
        body: &mut Body<S>,
        hashed: HashedChunks,
    ) -> Result<(), StageError<S::Error>> {
        for digest in &hashed.digests {
            let verified = body.source_mut().verify_deferred_chunk(digest);
            verified.map_err(StageError::Source)?;
        }
        *self = hashed.hasher;
        Ok(())
    }
}

impl ChunkJob {
    /// Hashes the chunks on the CPU pool, and then releases the stripe.
    pub(super) async fn run(self, cpu: &CpuPool) -> HashedChunks {
        cpu.run(move || self.hash()).await
    }

    fn hash(mut self) -> HashedChunks {
        let mut hasher = std::mem::take(&mut self.hasher);
        let mut states = Vec::new();
        let mut ranges = Vec::new();
        for &end in &self.ends {
            if hasher.position == self.range.end {
                break;
            }
            let range = hasher.position..end.min(self.range.end);
            hasher.position = range.end;
            states.push(std::mem::take(&mut hasher.open));
            ranges.push(range);
        }
        let contents = ranges.into_iter().map(|range| self.slices(range));
        Sha256::update_all(states.iter_mut().zip(contents));
        let ended_count = self.ends.partition_point(|end| *end <= self.range.end);
        let digests = states.drain(..ended_count).map(Sha256::finish).collect();
        hasher.open = states.pop().unwrap_or_default();
        HashedChunks { hasher, digests }
    }

    /// Returns the stripe's bytes at these positions of the body.
    fn slices(&self, range: Range<u64>) -> impl Iterator<Item = &[u8]> {
        let mut next_start = self.range.start;
        self.pieces.iter().filter_map(move |piece| {
            let start = next_start;
            next_start += piece.len() as u64;
            let offset = |position: u64| usize::try_from(position.clamp(start, next_start) - start);
            piece.get(offset(range.start).ok()?..offset(range.end).ok()?)
        })
    }
}
