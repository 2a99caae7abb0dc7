//! Versions whose bytes are in a cold tier, which is a bucket of another S3 server.

use crate::time::Timestamp;

/// State of a version that was moved to a cold tier.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Archive {
    /// Object in the tier that holds the version's bytes.
    pub copy: RemoteCopy,
    /// Digest of the copy's bytes, which a restore verifies.
    pub digest: [u8; 32],
    /// State of the temporary copy in the cluster.
    pub restore: RestoreState,
}

/// Object in a cold tier. It holds the bodies of a version in order and as stored, so encrypted if they are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteCopy {
    /// Random id, from which the object's key is made.
    pub id: u128,
    /// Name of the tier, in the format of a node's name.
    pub tier: String,
}

/// State of the temporary copy that `RestoreObject` creates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreState {
    /// The bytes are only in the tier.
    NotRequested,
    /// A restore is in progress. Some bodies may be back, but they are not verified and must not be read.
    Ongoing {
        /// Lifetime of the temporary copy in days, 1 or more.
        days: u32,
    },
    /// The version can be read.
    Restored {
        /// Time from which the temporary copy may be removed.
        until: Timestamp,
    },
}

impl Archive {
    /// Whether the version's bytes can be read from the cluster.
    pub const fn is_restored(&self) -> bool {
        matches!(self.restore, RestoreState::Restored { .. })
    }
}
