//! Errors of writes and reads.

use std::error::Error;

use cairn_cluster_client::{MutateError, QueryError, ShardError};
use cairn_crypto::body::DecryptError;
use cairn_types::id::BlobId;
use cairn_types::namespace::Refusal;

use crate::budget::BudgetExhausted;

/// Maximum number of attempts of a request to read an object. Each [`ReadError::Superseded`] takes another one.
pub const READ_ATTEMPTS_MAX: usize = 5;

/// Failure to stage a body. Nothing was committed, so no version has changed.
#[derive(Debug, thiserror::Error)]
pub enum StageError<E: Error + Send + Sync + 'static> {
    /// The source failed: for example, the body ended early, or its checksum does not match.
    #[error("read the body")]
    Source(#[source] E),
    /// The body is shorter or longer than declared.
    #[error("{got} bytes of the body were read, but {expected} were declared")]
    Length {
        /// Length in bytes that the client declared.
        expected: u64,
        /// Bytes read so far.
        got: u64,
    },
    /// The MD5 of the body differs from the declared one.
    #[error("the MD5 of the body differs from the declared one")]
    DigestMismatch {
        /// MD5 that the source has declared.
        declared: [u8; 16],
        /// MD5 of the bytes that were read.
        computed: [u8; 16],
    },
    /// No memory became free in time.
    #[error("too many bytes are in flight")]
    Busy(#[from] BudgetExhausted),
    /// The source is slow while memory is scarce, and its bytes cannot be spooled.
    #[error("the body arrives too slowly while memory is scarce")]
    TooSlow,
    /// Spooled bytes cannot be read back.
    #[error("read from engine.spool_directory")]
    Spool(#[source] std::io::Error),
    /// Too few disks are writable, or too many failed during the write.
    #[error("the shards cannot be made durable: {reason}")]
    Unavailable {
        /// Cause, usually the last error of a disk.
        reason: String,
    },
    /// Like `Unavailable`, when the main cause is that disks are full.
    #[error("the disks are full: {reason}")]
    Full {
        /// Cause, usually the last error of a disk.
        reason: String,
    },
    /// Like `Unavailable`, when the cluster has not created its first pool.
    #[error("the new cluster waits for its storage nodes")]
    NoPool,
}

/// Failure of a read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The range reaches beyond the end of the object.
    #[error("range {start}..{end} does not fit an object of {len} bytes")]
    Range {
        /// First requested byte.
        start: u64,
        /// End of the requested range, exclusive.
        end: u64,
        /// Length of the object.
        len: u64,
    },
    /// The version was replaced or removed after its record was read, but before its parts were read or its
    /// placement group was looked up. The caller should look up the key again.
    #[error("the version was replaced while its parts were looked up")]
    Superseded,
    /// The bytes are only in a cold tier.
    #[error("the version is archived and not restored")]
    Archived,
    /// The caller passed no data key for an encrypted version.
    #[error("the version is encrypted, but no key was given")]
    KeyRequired,
    /// The stored bytes match the hashes of their frames, but are not those that the key has encrypted.
    #[error("decrypt the version")]
    Decrypt(#[from] DecryptError),
    /// No memory became free in time.
    #[error("too many bytes are in flight")]
    Busy(#[from] BudgetExhausted),
    /// A metadata query for the object's parts or for the topology failed.
    #[error("query the metadata")]
    Metadata(#[from] QueryError),
    /// Fewer than `k` cells of a stripe can be read.
    #[error("read stripe {stripe} of {blob:?}: too few cells")]
    Stripe {
        /// Blob that the stripe belongs to.
        blob: BlobId,
        /// Number of the stripe in the blob, from 0.
        stripe: u32,
        /// Whether the stripe may be readable once the unavailable disks are back.
        may_recover: bool,
        /// Last error of a disk.
        #[source]
        source: Option<ShardError>,
    },
    /// The version's record is inconsistent with itself or with the topology, or uses a format that this
    /// release does not support.
    #[error("the record of the version is invalid: {reason}")]
    Record {
        /// Problem that was found.
        reason: String,
    },
    /// The process is stopping, or this download has already failed.
    #[error("the download has stopped")]
    Stopping,
}

/// Returns the refusal of a commit that contradicts itself, and is not sent.
pub(crate) fn malformed(reason: &str) -> MutateError {
    let reason = reason.to_owned();
    MutateError::Refused(Refusal::Malformed { reason })
}
