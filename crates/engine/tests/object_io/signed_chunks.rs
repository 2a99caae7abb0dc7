//! Bodies whose source leaves the hashes of its chunks to the engine.

use std::collections::VecDeque;

use bytes::Bytes;
use cairn_engine::{DeclaredChecksums, Source, StageError};
use cairn_hashes::Sha256;

use super::cluster::{Cluster, Cut, Pieces, Setup, WriteError, disk, pattern};
use super::disks::DiskFault;

/// Body that fails unless the engine supplies the right hash of each chunk before the end.
struct SignedBody {
    pieces: Pieces,
    is_deferred: bool,
    /// End and hash of each unverified chunk.
    chunks: VecDeque<(u64, [u8; 32])>,
}

impl SignedBody {
    /// Returns a body with the content `sent`, whose first bytes are signed as `signed`.
    fn new(sent: &[u8], signed: &[u8], chunk_len: usize) -> Self {
        let mut end = 0;
        let chunks = signed.chunks(chunk_len).map(|chunk| {
            let mut sha256 = Sha256::default();
            Sha256::update_all([(&mut sha256, [chunk])]);
            end += chunk.len() as u64;
            (end, sha256.finish())
        });
        Self {
            pieces: Pieces::of(sent),
            is_deferred: false,
            chunks: chunks.collect(),
        }
    }
}

impl Source for SignedBody {
    type Error = Cut;

    async fn next(&mut self) -> Result<Option<Bytes>, Cut> {
        assert!(self.is_deferred);
        let piece = self.pieces.next().await?;
        assert!(piece.is_some() || self.chunks.is_empty());
        Ok(piece)
    }

    fn defer_chunks(&mut self) {
        self.is_deferred = true;
    }

    fn deferred_chunk_ends(&self) -> Vec<u64> {
        self.chunks.iter().map(|(end, _)| *end).collect()
    }

    fn verify_deferred_chunk(&mut self, sha256: &[u8; 32]) -> Result<(), Cut> {
        let (_, signed) = self.chunks.pop_front().unwrap();
        (signed == *sha256).then_some(()).ok_or(Cut)
    }

    fn declared(&self) -> DeclaredChecksums {
        self.pieces.declared()
    }
}

#[tokio::test]
async fn chunks_are_verified_wherever_stripes_and_cells_end() {
    let bytes = pattern(600_000);
    for setup in [Setup::default(), Setup::encrypted()] {
        let cluster = Cluster::start(setup).await;
        for (chunk_len, signed_len) in [
            (16_384, 600_000),
            (10_001, 600_000),
            (590_000, 600_000),
            (65_536, 262_144),
            (30_000, 300_000),
        ] {
            let body = SignedBody::new(&bytes, &bytes[..signed_len], chunk_len);
            cluster.write("key", 600_000_u64, body).await.unwrap();
            assert!(cluster.get("key").await.unwrap() == bytes, "{chunk_len}");
        }
    }
}

#[tokio::test]
async fn changed_byte_in_any_stripe_fails_the_write() {
    let cluster = Cluster::start(Setup::encrypted()).await;
    let signed = pattern(600_000);
    for at in [0, 262_100, 599_999] {
        let mut sent = signed.clone();
        sent[at] ^= 1;
        let body = SignedBody::new(&sent, &signed, 16_384);
        let error = cluster.write("key", 600_000_u64, body).await.unwrap_err();
        let is_rejected = matches!(error, WriteError::Stage(StageError::Source(Cut)));
        assert!(is_rejected, "{at}: {error:?}");
        assert!(!cluster.exists("key").await);
    }
}

#[tokio::test]
async fn retried_blob_verifies_each_chunk_once() {
    for len in [200_000, 600_000] {
        let cluster = Cluster::start(Setup::default()).await;
        for shard in [1, 3] {
            let unavailable = DiskFault {
                is_unavailable: true,
                ..DiskFault::default()
            };
            cluster.disks.set_fault(disk(shard), unavailable);
        }
        let bytes = pattern(len);
        let body = SignedBody::new(&bytes, &bytes, 16_384);
        cluster.write("key", len as u64, body).await.unwrap();
        assert!(cluster.get("key").await.unwrap() == bytes);
    }
}
