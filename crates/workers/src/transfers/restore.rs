//! Download of an archived version from its cold tier.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::{MutateError, RestoreAttempt};
use cairn_engine::{DeclaredChecksums, RestoreError, Source, StageError, stored_bodies};
use cairn_s3_client::ObjectSeries;
use cairn_types::archive::{Archive, RemoteCopy};
use cairn_types::namespace::Refusal;
use cairn_types::object::ObjectVersion;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use sha2::{Digest, Sha256};

use super::losses::WrongDigest;
use super::tiers::{Operation, hash};
use super::{TransferError, Transfers, VersionRef};

/// Reader that cuts a remote copy into bodies.
struct CopyReader<'a> {
    /// Bytes of the copy. The stream keeps a request alive when the engine cancels a call of `next`.
    pieces: BoxStream<'a, io::Result<Bytes>>,
    /// Rest of the latest piece.
    piece: Bytes,
    /// Bytes that are left of the current body.
    body_left: u64,
}

impl Transfers {
    /// Downloads a version, and records whether its copy has turned out to be lost.
    pub(super) async fn download(
        &self,
        target: &VersionRef,
        attempt: u64,
        day: Duration,
    ) -> Result<(), TransferError> {
        let version = self.load(target).await?;
        let archive = version.archive.as_ref().ok_or(TransferError::Superseded)?;
        if self.is_known_damaged(&archive.copy).await? {
            return Err(TransferError::Postponed);
        }
        match self
            .restore_bodies(target, attempt, &version, archive)
            .await
        {
            Ok(()) => Ok(self.forget_loss(&archive.copy).await?),
            Err(TransferError::Tier(error)) => {
                let len = RemoteCopy::len_for(&version);
                Err(self.record_loss(error, len, day).await)
            }
            Err(error) => Err(error),
        }
    }

    async fn restore_bodies(
        &self,
        target: &VersionRef,
        attempt: u64,
        version: &ObjectVersion,
        archive: &Archive,
    ) -> Result<(), TransferError> {
        let failed = |reason| Operation::Restore.failed(&archive.copy, reason);
        let series = self.tiers.series(&archive.copy).map_err(failed)?;
        let len = RemoteCopy::len_for(version);
        let mut reader = CopyReader {
            pieces: verified_pieces(series, len, archive.digest),
            piece: Bytes::new(),
            body_left: 0,
        };
        let attempt = RestoreAttempt {
            bucket: target.bucket,
            key: target.key.clone(),
            version: target.version,
            attempt,
        };
        for body in stored_bodies(version) {
            reader.body_left = body.stored_len;
            // A tier that is away fails here, before the engine reserves memory and opens streams to disks.
            reader.fill().await.map_err(failed)?;
            let storing =
                self.engine
                    .restore_body(target.group, &attempt, version, body, &mut reader);
            storing.await.map_err(|error| match error {
                RestoreError::Stage(StageError::Source(reason)) => failed(reason).into(),
                RestoreError::Stage(error) => TransferError::Write(error),
                RestoreError::Commit(MutateError::Refused(Refusal::InvalidObjectState)) => {
                    TransferError::Superseded
                }
                RestoreError::Commit(error) => error.into(),
            })?;
        }
        self.tiers
            .record_transfer(&archive.copy.tier, Operation::Restore, len);
        Ok(())
    }
}

impl CopyReader<'_> {
    /// Fetches the next piece if the current body needs it. Cancel safe.
    async fn fill(&mut self) -> io::Result<()> {
        if self.piece.is_empty() && self.body_left > 0 {
            let piece = self.pieces.try_next().await?;
            self.piece = piece.ok_or(io::ErrorKind::UnexpectedEof)?;
        }
        Ok(())
    }
}

impl Source for &mut CopyReader<'_> {
    type Error = io::Error;

    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        self.fill().await?;
        let left = usize::try_from(self.body_left).unwrap_or(usize::MAX);
        let len = left.min(self.piece.len());
        self.body_left -= len as u64;
        Ok((len > 0).then(|| self.piece.split_to(len)))
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums::default()
    }
}

/// Returns the `len` bytes of a copy in pieces. If they do not have the digest `expected`, an error takes the
/// place of the last piece. So a damaged copy never yields all bodies.
pub fn verified_pieces(
    series: ObjectSeries<'_>,
    len: u64,
    expected: [u8; 32],
) -> BoxStream<'_, io::Result<Bytes>> {
    let start = (series.reader(len), Sha256::new(), len);
    let pieces = stream::try_unfold(start, move |(mut reader, digest, left)| async move {
        let Some(piece) = reader.next().await? else {
            return Ok(None);
        };
        let digest = hash(digest, piece.clone()).await?;
        let left = left - piece.len() as u64;
        if left == 0 && <[u8; 32]>::from(digest.clone().finalize()) != expected {
            return Err(io::Error::new(io::ErrorKind::InvalidData, WrongDigest));
        }
        Ok(Some((piece, (reader, digest, left))))
    });
    pieces.boxed()
}
