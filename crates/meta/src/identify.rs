//! Reads the identity of a metadata directory without opening the database.

use std::path::Path;

use cairn_types::id::{ClusterId, NodeId};

use crate::label::{Label, LabelError};

/// Returns the ids of the cluster and the node that a directory belongs to. Returns `None` if the directory
/// is new, or if its node has not joined a cluster yet. Blocks for one small read.
///
/// # Errors
/// When the directory has a label that cannot be read.
pub fn identify(dir: &Path) -> Result<Option<(ClusterId, NodeId)>, LabelError> {
    let Some(label) = Label::read(dir)? else {
        return Ok(None);
    };
    Ok(label.cluster.map(|cluster| (cluster.id, label.node)))
}

/// Returns the id of the node that a directory belongs to, even if the node has not joined a cluster. Blocks
/// for one small read.
///
/// # Errors
/// When the directory has a label that cannot be read.
pub fn node_of(dir: &Path) -> Result<Option<NodeId>, LabelError> {
    Ok(Label::read(dir)?.map(|label| label.node))
}
