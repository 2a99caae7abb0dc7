//! Label of a metadata directory: a small text file with the id of the node and of its cluster.
//!
//! ```text
//! cairn-meta 1
//! node 140737488355329
//! cluster 0123456789abcdef0123456789abcdef  (`none` before the node has joined a cluster)
//! data-groups 8                             (0 before the node has joined a cluster)
//! check 9f…  (XXH3-128 of the lines above)
//! ```
//!
//! The label is the first file in a new directory. It contains a new node id, so a directory that was wiped
//! becomes another node. This matters because a node that lost its log must never vote under its old id.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use cairn_types::id::{ClusterId, NodeId};
use xxhash_rust::xxh3::xxh3_128;

pub(crate) const FILE: &str = "NODE";

/// Temporary file of a label that is being written.
pub(crate) const DRAFT: &str = "NODE.draft";

const FORMAT: u32 = 1;

/// Contents of the label file. The node id never changes. The cluster is set once, at genesis or when the
/// node joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Label {
    pub(crate) node: NodeId,
    /// `None` before the node has joined a cluster.
    pub(crate) cluster: Option<ClusterIdentity>,
}

/// Cluster id, which is fixed at genesis, and the number of data groups that a node runs, which can grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterIdentity {
    /// Random id, generated at genesis.
    pub id: ClusterId,
    /// Number of data groups, 1 to 1,000.
    pub data_groups: u16,
}

/// Failure to read or write a label.
#[derive(Debug, thiserror::Error)]
pub enum LabelError {
    /// The label cannot be read or written, for example because access is denied or the disk is full.
    #[error("cannot read or write the node's label {}", path.display())]
    Io {
        /// Path of the label.
        path: PathBuf,
        /// Error of the operating system.
        #[source]
        source: io::Error,
    },
    /// The label is malformed, or its checksum does not match.
    #[error("the node's label {} is damaged", path.display())]
    Damaged {
        /// Path of the label.
        path: PathBuf,
    },
    /// A later release wrote the label.
    #[error("{} has format {format}: use a newer version of cairn", path.display())]
    Newer {
        /// Path of the label.
        path: PathBuf,
        /// Format version of the label.
        format: u32,
    },
}

impl Label {
    /// Reads the label of a directory, if it has one.
    ///
    /// # Errors
    /// See `LabelError`.
    pub(crate) fn read(dir: &Path) -> Result<Option<Self>, LabelError> {
        let path = dir.join(FILE);
        let text = match fs::read(&path) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(LabelError::Io { path, source }),
        };
        let format = text
            .lines()
            .next()
            .and_then(|line| line.strip_prefix("cairn-meta "))
            .and_then(|format| format.parse().ok());
        // Distinguishes a newer format from a damaged format number. If the checksum matches with `FORMAT` in
        // place of the stored number, the label was written in this format and the number is damaged.
        let rest = text.split_once('\n').map_or("", |(_, rest)| rest);
        let has_own_format = Self::parse(&format!("cairn-meta {FORMAT}\n{rest}")).is_some();
        match format {
            Some(FORMAT) => {}
            Some(format) if format > FORMAT && !has_own_format => {
                return Err(LabelError::Newer { path, format });
            }
            _ => return Err(LabelError::Damaged { path }),
        }
        let label = Self::parse(&text).ok_or(LabelError::Damaged { path })?;
        Ok(Some(label))
    }

    /// Writes the label of a directory atomically and durably.
    ///
    /// # Errors
    /// `LabelError::Io`.
    pub(crate) fn write(&self, dir: &Path) -> Result<(), LabelError> {
        let path = dir.join(FILE);
        self.write_durably(dir, &path)
            .map_err(|source| LabelError::Io { path, source })
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "followed by a sync of the directory"
    )]
    fn write_durably(&self, dir: &Path, path: &Path) -> io::Result<()> {
        let draft = dir.join(DRAFT);
        let mut file = File::create(&draft)?;
        file.write_all(self.text().as_bytes())?;
        file.sync_all()?;
        fs::rename(&draft, path)?;
        File::open(dir)?.sync_all()
    }

    fn text(&self) -> String {
        let cluster = self.cluster.map(|cluster| cluster.id.to_string());
        let body = format!(
            "cairn-meta {FORMAT}\nnode {}\ncluster {}\ndata-groups {}\n",
            self.node,
            cluster.as_deref().unwrap_or("none"),
            self.cluster.map_or(0, |cluster| cluster.data_groups),
        );
        let check = xxh3_128(body.as_bytes());
        format!("{body}check {check:032x}\n")
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines().skip(1);
        let node = NodeId::new(lines.next()?.strip_prefix("node ")?.parse().ok()?);
        let cluster = lines.next()?.strip_prefix("cluster ")?;
        let data_groups = lines.next()?.strip_prefix("data-groups ")?.parse().ok()?;
        let cluster = match cluster {
            "none" => None,
            id => Some(ClusterIdentity {
                id: ClusterId::parse(id).ok()?,
                data_groups,
            }),
        };
        let label = Self { node, cluster };
        // Encoding the label again must reproduce the file exactly. This one comparison verifies the checksum
        // and every other byte.
        (label.text() == text).then_some(label)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn label() -> Label {
        Label {
            node: NodeId::new(3),
            cluster: Some(ClusterIdentity {
                id: ClusterId::new(0xabc),
                data_groups: 8,
            }),
        }
    }

    #[test]
    fn written_label_is_read_back() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Label::read(dir.path()).unwrap(), None);
        let without_cluster = Label {
            cluster: None,
            ..label()
        };
        for label in [without_cluster, label()] {
            label.write(dir.path()).unwrap();
            assert_eq!(Label::read(dir.path()).unwrap(), Some(label));
        }
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE);
        let text = label().text().into_bytes();
        for at in 0..text.len() * 8 {
            let mut bad = text.clone();
            bad[at / 8] ^= 1 << (at % 8);
            fs::write(&path, bad).unwrap();
            let read = Label::read(dir.path());
            assert!(matches!(read, Err(LabelError::Damaged { .. })), "bit {at}");
        }
    }

    #[test]
    fn newer_format_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), "cairn-meta 2\nwhatever\n").unwrap();
        let read = Label::read(dir.path());
        assert!(matches!(read, Err(LabelError::Newer { format: 2, .. })));
    }
}
