//! Versions whose bytes are in a cold tier, which is a bucket of another S3 server.

use crate::encryption::encrypted_len;
use crate::object::{Content, ObjectVersion};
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
    /// Id from which the object's key is made. At least its upper 96 bits are random.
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

impl RemoteCopy {
    /// Returns the name of the copy in its tier: the id in 32 hexadecimal digits.
    pub fn name(&self) -> String {
        format!("{:032x}", self.id)
    }

    /// Returns the id of the copy with this name; `None` if no copy can have the name.
    pub fn id_of(name: &str) -> Option<u128> {
        let id = u128::from_str_radix(name, 16).ok()?;
        (format!("{id:032x}") == name).then_some(id)
    }

    /// Returns the length that a copy of the version has, in bytes.
    pub fn len_for(version: &ObjectVersion) -> u64 {
        let stored_len = |len| match version.headers.encryption {
            Some(_) => encrypted_len(len),
            None => len,
        };
        match &version.content {
            Content::Parts { parts, .. } => parts.iter().map(|part| stored_len(part.len)).sum(),
            Content::Inline(_) | Content::Extents(_) | Content::Archived => stored_len(version.len),
        }
    }
}
