//! Errors of requests to disks.

use cairn_types::id::DiskId;
use tonic::{Code, Status};

/// Category of a failure, by how the caller should react.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ShardErrorKind {
    /// The disk has no such shard.
    Missing,
    /// The disk has the shard, but its bytes do not match their hashes.
    Damaged,
    /// The disk has no space left.
    Full,
    /// The disk has recorded a newer epoch of the placement group: the caller should refresh the topology.
    Stale,
    /// The disk or its node does not reply, or is out of service.
    Unavailable,
    /// The request may or may not have had an effect.
    Unknown,
    /// The disk rejected the request as invalid, or the reply is malformed.
    Malformed,
}

/// Failure of a request to a disk.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{disk:?}: {kind:?}: {reason}")]
pub struct ShardError {
    /// Disk that the request was for; 0 if it was addressed to a whole node.
    pub disk: DiskId,
    /// Category of the failure.
    pub kind: ShardErrorKind,
    /// Error message from the node, or a description of the failure if it was detected locally.
    pub reason: String,
}

impl ShardError {
    /// Creates the error for a request that `disk` did not answer in time.
    pub fn late(disk: DiskId) -> Self {
        Self {
            disk,
            kind: ShardErrorKind::Unknown,
            reason: "no reply in time".to_owned(),
        }
    }

    pub(crate) fn unavailable(disk: DiskId, reason: &str) -> Self {
        Self {
            disk,
            kind: ShardErrorKind::Unavailable,
            reason: reason.to_owned(),
        }
    }

    pub(crate) fn malformed(disk: DiskId, what: &str) -> Self {
        Self {
            disk,
            kind: ShardErrorKind::Malformed,
            reason: format!("malformed reply: {what}"),
        }
    }

    pub(crate) fn from_status(disk: DiskId, status: &Status) -> Self {
        let kind = match status.code() {
            // A status with a source error was created locally, not sent by the node, so its code does not
            // describe the disk. For example, HTTP/2's ENHANCE_YOUR_CALM maps to the same code as a full
            // disk.
            code if std::error::Error::source(status).is_some() => match code {
                Code::Unavailable => ShardErrorKind::Unavailable,
                _ => ShardErrorKind::Unknown,
            },
            // The request reached a different node, which now listens at the address of the disk's node.
            Code::FailedPrecondition if cairn_rpc::status::is_misdirected(status) => {
                ShardErrorKind::Unavailable
            }
            Code::NotFound => ShardErrorKind::Missing,
            Code::DataLoss => ShardErrorKind::Damaged,
            Code::ResourceExhausted => ShardErrorKind::Full,
            Code::FailedPrecondition => ShardErrorKind::Stale,
            Code::Unavailable => ShardErrorKind::Unavailable,
            // `AlreadyExists` counts as an invalid request: shards are written only once, so sending
            // different content for an existing shard is the writer's mistake.
            Code::InvalidArgument
            | Code::OutOfRange
            | Code::Unimplemented
            | Code::AlreadyExists => ShardErrorKind::Malformed,
            Code::Ok
            | Code::Cancelled
            | Code::Unknown
            | Code::DeadlineExceeded
            | Code::PermissionDenied
            | Code::Aborted
            | Code::Internal
            | Code::Unauthenticated => ShardErrorKind::Unknown,
        };
        Self {
            disk,
            kind,
            reason: format!("{}: {}", status.code(), status.message()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn misdirected_request_means_that_the_disk_is_unavailable() {
        let disk = DiskId::new(1);
        let stale = Status::failed_precondition("a newer epoch is known");
        let kind = |status: &Status| ShardError::from_status(disk, status).kind;
        assert_eq!(kind(&stale), ShardErrorKind::Stale);
        let misdirected = cairn_rpc::status::misdirected(stale);
        assert_eq!(kind(&misdirected), ShardErrorKind::Unavailable);
    }

    #[test]
    fn status_created_without_a_reply_is_not_taken_for_the_state_of_the_disk() {
        let kind = |status: &Status| ShardError::from_status(DiskId::new(1), status).kind;
        let broken = || Arc::new(std::io::Error::other("too much of it"));
        let mut calmed = Status::resource_exhausted("h2 protocol error: enhance your calm");
        assert_eq!(kind(&calmed), ShardErrorKind::Full);
        calmed.set_source(broken());
        assert_eq!(kind(&calmed), ShardErrorKind::Unknown);
        let mut gone = Status::unavailable("gone");
        gone.set_source(broken());
        assert_eq!(kind(&gone), ShardErrorKind::Unavailable);
        let twice = Status::already_exists("another content");
        assert_eq!(kind(&twice), ShardErrorKind::Malformed);
    }
}
