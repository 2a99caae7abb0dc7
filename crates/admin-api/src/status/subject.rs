//! Parts of a store that findings are about.

use std::fmt;

use cairn_types::id::{DiskId, GroupId};
use cairn_types::namespace::feed::ConsumerKind;

/// Part of a store that a finding is about. JSON has the text that `Display` writes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Subject {
    /// The whole cluster or server. Its text is empty.
    Store,
    /// Registered disk of a storage node.
    Disk(DiskId),
    /// Directory without a disk, written as `NODE:PATH`.
    Directory {
        /// Name of the storage node.
        node: String,
        /// Path as the node reports it.
        path: String,
    },
    /// Replica of a group, written as `NODE:GROUP`.
    Replica {
        /// Name of the metadata node.
        node: String,
        /// Raft group that the replica belongs to.
        group: GroupId,
    },
    /// Consumer of a bucket's feed.
    Consumer {
        /// Work that the consumer does.
        kind: ConsumerKind,
        /// Text for people, whose first word is the name of `kind`.
        description: String,
    },
    /// Gateway, by its name. In JSON, it looks like any other name.
    Gateway(String),
    /// Directory of a single server, or the place of a backup.
    Place(String),
    /// Anything else, by its name: a node, a group, a pool, a master key or a policy.
    Named(String),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Store => Ok(()),
            Self::Disk(disk) => write!(f, "{disk}"),
            Self::Directory { node, path } => write!(f, "{node}:{path}"),
            Self::Replica { node, group } => write!(f, "{node}:{group}"),
            Self::Consumer { description, .. } => f.write_str(description),
            Self::Gateway(name) | Self::Place(name) | Self::Named(name) => f.write_str(name),
        }
    }
}

impl From<DiskId> for Subject {
    fn from(disk: DiskId) -> Self {
        Self::Disk(disk)
    }
}

impl From<&str> for Subject {
    fn from(name: &str) -> Self {
        if name.is_empty() {
            Self::Store
        } else {
            Self::Named(name.to_owned())
        }
    }
}

impl From<&String> for Subject {
    fn from(name: &String) -> Self {
        name.as_str().into()
    }
}

impl From<String> for Subject {
    fn from(name: String) -> Self {
        name.as_str().into()
    }
}
