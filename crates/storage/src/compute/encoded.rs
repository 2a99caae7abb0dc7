//! Decoding of an array whose cells lie on this node and on others.

use bytes::Bytes;
use cairn_cluster_client::Decoder;
use cairn_cluster_client::shards::{DecodedCells, Decoding};
use cairn_compute::{DecodeError, Output};
use cairn_crypto::body::Decryptor;
use cairn_erasure::{CELL_LEN_MAX, FRAME_LEN};

use super::plain::giving_way;
use super::reads::{PieceReads, READ_AHEAD, ReadCounts, StoredPiece, unreadable};
use super::{Compute, ComputeError};

impl Compute {
    /// Decodes and reduces the array that consists of `pieces`, after `decryptor` if they are encrypted.
    pub(crate) async fn decode(
        &self,
        decoding: &Decoding,
        pieces: &[StoredPiece],
        decryptor: Option<Decryptor>,
    ) -> Result<DecodedCells, ComputeError> {
        let pieces_len: u64 = pieces.iter().map(|piece| piece.range.len as u64).sum();
        let frames_len = pieces_len + 2 * FRAME_LEN as u64;
        let buffers_len = frames_len.min((READ_AHEAD as u64 + 1) * u64::from(CELL_LEN_MAX));
        let needed = decoding.memory_len().saturating_add(buffers_len);
        let _memory = self.memory.reserve(needed).await?;
        let mut counts = ReadCounts::default();
        let output = match Decoder::start(&self.pool, decoding).await {
            Ok(decoder) => {
                let reads = PieceReads::new(self, pieces, &mut counts);
                self.feed(decoder, reads, decryptor).await?
            }
            Err(error) => Err(error),
        };
        Ok(DecodedCells {
            output,
            read_bytes: counts.all,
            peer_bytes: counts.from_peers,
        })
    }

    /// Passes the pieces to `decoder`, and returns its result.
    async fn feed(
        &self,
        mut decoder: Decoder,
        mut reads: PieceReads<'_>,
        mut decryptor: Option<Decryptor>,
    ) -> Result<Result<Output, DecodeError>, ComputeError> {
        while let Some(mut parts) = reads.next().await? {
            if let Some(lent) = decryptor {
                let (lent, plain) = self.decrypt(lent, parts).await?;
                decryptor = Some(lent);
                parts = plain;
            }
            for part in parts {
                decoder = match decoder.push(part).await {
                    Ok(decoder) => decoder,
                    Err(error) => return Ok(Err(error)),
                };
            }
            if decoder.is_done() {
                break;
            }
        }
        drop(reads);
        Ok(decoder.finish(&self.decode_seconds).await)
    }

    /// Decrypts the next stored bytes at low priority.
    async fn decrypt(
        &self,
        mut decryptor: Decryptor,
        stored: Vec<Bytes>,
    ) -> Result<(Decryptor, Vec<Bytes>), ComputeError> {
        let len = stored.iter().map(|part| part.len() as u64).sum();
        let job = move || {
            let mut plain = Vec::new();
            for part in giving_way(stored) {
                decryptor.push(part, &mut plain).map_err(unreadable)?;
            }
            Ok((decryptor, plain))
        };
        self.pool.run_sized(len, job).await
    }
}
