//! Registers and retires metadata nodes, and records which of them are voters.

use cairn_types::cluster::MetaNode;
use cairn_types::id::NodeId;
use cairn_types::namespace::{Refusal, RootReply};

use super::context::CommandContext;
use super::limits;
use super::topology::{advance_epoch, check_node, cluster, conflict};
use crate::error::Error;
use crate::key;
use crate::record;
use crate::record::cluster::MetaNodeRow;
use crate::store::StoreError;

/// Maximum number of metadata nodes of a cluster, including learners.
const MAX_META_NODES: usize = 256;

/// Registers the first metadata nodes of a new cluster, all as voters.
pub(super) fn register_initial(
    context: &mut CommandContext<'_>,
    members: &[MetaNode],
) -> Result<(), Error> {
    if members.len() > MAX_META_NODES {
        return Err(too_many_nodes().into());
    }
    for (index, node) in members.iter().enumerate() {
        check_node(&node.name, &node.address, &node.admin_address)?;
        let mut others = members.iter().take(index);
        if others.any(|other| other.id == node.id || other.name == node.name) {
            return Err(limits::malformed("two members have the same id or name").into());
        }
        let is_voter = true;
        put(
            context,
            MetaNode {
                is_voter,
                ..node.clone()
            },
        );
    }
    Ok(())
}

/// Adds a node as a learner, or updates the node. If another node has the same name, the new node replaces
/// it: the old id is retired, and the new node is a voter if the old one was. The topology epoch is
/// incremented only if a row changed.
pub(super) fn register(
    context: &mut CommandContext<'_>,
    node: &MetaNode,
) -> Result<RootReply, Error> {
    let mut cluster = cluster(context)?;
    check_node(&node.name, &node.address, &node.admin_address)?;
    if is_retired(context, node.id)? {
        return Err(conflict("the node id is retired").into());
    }
    let mut is_voter = false;
    let mut replaced = None;
    let nodes = all_nodes(context)?;
    let count = nodes.len();
    let is_same_node = |other: &MetaNode| other.id == node.id || other.name == node.name;
    for existing in nodes.into_iter().filter(is_same_node) {
        if existing.incarnation > node.incarnation {
            return Err(conflict("the node has been restarted since this registration").into());
        }
        is_voter |= existing.is_voter;
        if existing.id != node.id {
            replaced = Some(existing.id);
        }
    }
    let row = MetaNode {
        is_voter,
        ..node.clone()
    };
    let existing = context.get(&key::root::meta_node(node.id))?;
    if replaced.is_none() && existing.is_none() && count >= MAX_META_NODES {
        return Err(too_many_nodes().into());
    }
    if let Some(replaced) = replaced {
        remove(context, replaced);
    }
    if replaced.is_some() || existing.is_none_or(|existing| existing.0 != row) {
        put(context, row);
        advance_epoch(context, &mut cluster);
    }
    Ok(RootReply::Done)
}

/// Makes a node a voter or a learner.
pub(super) fn set_voter(
    context: &mut CommandContext<'_>,
    node: NodeId,
    is_voter: bool,
) -> Result<RootReply, Error> {
    let mut cluster = cluster(context)?;
    let row = context
        .get(&key::root::meta_node(node))?
        .ok_or_else(no_such_node)?;
    if row.0.is_voter == is_voter {
        return Ok(RootReply::Done);
    }
    if !is_voter {
        check_other_voters(context, &row.0)?;
    }
    put(context, MetaNode { is_voter, ..row.0 });
    advance_epoch(context, &mut cluster);
    Ok(RootReply::Done)
}

/// Removes a node and retires its id: Raft node ids are never reused.
pub(super) fn retire(context: &mut CommandContext<'_>, node: NodeId) -> Result<RootReply, Error> {
    let mut cluster = cluster(context)?;
    if is_retired(context, node)? {
        return Ok(RootReply::Done);
    }
    let row = context
        .get(&key::root::meta_node(node))?
        .ok_or_else(no_such_node)?;
    check_other_voters(context, &row.0)?;
    remove(context, node);
    advance_epoch(context, &mut cluster);
    Ok(RootReply::Done)
}

/// Refuses to remove or demote `node` if it is the last voter, because every Raft group needs at least one.
fn check_other_voters(context: &CommandContext<'_>, node: &MetaNode) -> Result<(), Error> {
    let voters = all_nodes(context)?;
    let mut others = voters.iter().filter(|other| other.id != node.id);
    if node.is_voter && !others.any(|other| other.is_voter) {
        return Err(conflict("the last voter cannot be removed").into());
    }
    Ok(())
}

fn is_retired(context: &CommandContext<'_>, node: NodeId) -> Result<bool, StoreError> {
    context.has_index_row(&key::root::retired_meta_node(node))
}

fn all_nodes(context: &CommandContext<'_>) -> Result<Vec<MetaNode>, StoreError> {
    let prefix = key::root::meta_nodes();
    let rows: Vec<(_, MetaNodeRow)> = record::scan(context.rows(), &prefix, &prefix, usize::MAX)?;
    Ok(rows.into_iter().map(|(_, row)| row.0).collect())
}

fn put(context: &mut CommandContext<'_>, node: MetaNode) {
    context.put(key::root::meta_node(node.id), &MetaNodeRow(node));
}

/// Deletes the row of a node and records that its id is retired.
fn remove(context: &mut CommandContext<'_>, node: NodeId) {
    context.delete(key::root::meta_node(node));
    context.put_index_row(key::root::retired_meta_node(node));
}

fn no_such_node() -> Refusal {
    conflict("the metadata node does not exist")
}

fn too_many_nodes() -> Refusal {
    conflict("a cluster can have at most 256 metadata nodes")
}
