//! Rebuilds each group by applying all readable log entries to its tables, after which the log is no longer
//! needed.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use cairn_catalog::{Store, StoreError, group_founding};
use cairn_runtime::error_chain;
use cairn_runtime::metrics::Counter;
use cairn_types::id::NodeId;
use openraft::{BasicNode, LogIdOptionExt};
use rocksdb::WriteBatch;

use super::SalvageReport;
use crate::consensus::{Membership, StoredMembership, Vote};
use crate::damage::is_corruption;
use crate::database::{Database, GroupRow, row_key};
use crate::growth::founding_position;
use crate::log::{stored_ends, stored_entry};
use crate::service::messages::Stored;
use crate::state::{ReadCounters, StateMachine, Tables};
use crate::watermark::Position;

/// Rebuilds the groups up to `last_group`, and those that the root group has added since. Updates the positions
/// of the watermark, and returns the last group.
pub(super) fn rebuild_all(
    database: &Arc<Database>,
    last_group: u16,
    node: NodeId,
    durable: &mut BTreeMap<u16, Position>,
    report: &mut SalvageReport,
) -> io::Result<u16> {
    let position = durable.entry(0).or_default();
    *position = rebuild(database, 0, node, None, *position, report)?;
    let root = Tables::recover(0, Arc::clone(database), ReadCounters::default())?;
    let address = root
        .applied()
        .membership
        .membership()
        .get_node(&node.get())
        .cloned();
    // Damage in this row is in the report already.
    let (at_genesis, in_use, last_group) = match group_founding(&root.latest()) {
        Ok(Some((in_use, added))) => (added.at_genesis, in_use, added.total.max(last_group)),
        Ok(None) | Err(_) => (last_group, last_group, last_group),
    };
    database.make_groups(last_group)?;
    for group in 1..=last_group {
        let address = address.as_ref().filter(|_| group > at_genesis);
        let position = durable.entry(group).or_default();
        *position = rebuild(database, group, node, address, *position, report)?;
        report.is_loss_unknown |=
            (at_genesis + 1..=in_use).contains(&group) && position.log_len == 1;
    }
    Ok(last_group)
}

/// Rebuilds a group with `node` as its only voter. `durable` is the group's position in the old watermark.
/// Returns the position to store in the new watermark.
///
/// `address` is that of the node, and is set for an added group, of which the node may have nothing yet.
fn rebuild(
    database: &Arc<Database>,
    group: u16,
    node: NodeId,
    address: Option<&BasicNode>,
    durable: Position,
    report: &mut SalvageReport,
) -> io::Result<Position> {
    let tables = Arc::new(Tables::recover(
        group,
        Arc::clone(database),
        ReadCounters::default(),
    )?);
    let applied_len = tables.applied().log_id.next_index();
    if let Err(error) = read_all(&tables) {
        if (0..applied_len).all(|index| matches!(stored_entry(database, group, index), Ok(Some(_))))
        {
            // All applied entries are still in the log, so `replay` can rebuild the tables from scratch.
            tables.clear()?;
            report.has_rebuilt_tables = true;
        } else {
            report
                .remaining_damage
                .push(format!("group {group}: {}", error_chain(&error)));
        }
    }
    replay(&tables)?;

    let applied = tables.applied();
    let members = applied.membership.membership();
    let last = applied.log_id.or(address.map(|_| founding_position()));
    let (Some(last), Some(address)) = (last, members.get_node(&node.get()).or(address)) else {
        return Err(io::Error::other(format!(
            "this copy has no usable data of group {group}"
        )));
    };
    let stored_len = stored_ends(database, group).map_or(0, |ends| ends.log_len());
    let log_len = last.index + 1;
    report.lost_changes += durable.log_len.max(stored_len).saturating_sub(log_len);
    report.had_other_voters |= members.voter_ids().any(|voter| voter != node.get());
    if group == 0 {
        report.voters = members.voter_ids().map(NodeId::new).collect();
    }

    let voters = vec![BTreeSet::from([node.get()])];
    let alone = Membership::new(voters, BTreeMap::from([(node.get(), address.clone())]));
    let alone = StoredMembership::new(Some(last), alone.map_err(io::Error::other)?);
    let voted: Option<Vote> = database.row(group, GroupRow::Vote)?;
    let term = 1 + voted
        .map_or(0, |vote| vote.leader_id.term)
        .max(durable.vote.0);
    let mut batch = WriteBatch::default();
    for (row, value) in [
        (GroupRow::Membership, alone.to_stored()),
        (GroupRow::Applied, last.to_stored()),
        (GroupRow::Purged, last.to_stored()),
        (GroupRow::Vote, Vote::new(term, node.get()).to_stored()),
    ] {
        batch.put_cf(&database.default_family(), row_key(group, row), value);
    }
    database.write(batch)?;
    Ok(Position {
        log_len,
        vote: (term, node.get(), false),
    })
}

/// Reads every row, which verifies its checksum.
fn read_all(tables: &Tables) -> Result<(), StoreError> {
    let view = tables.latest();
    let mut cursor = view.cursor();
    cursor.seek(&[])?;
    while cursor.current().is_some() {
        cursor.next()?;
    }
    Ok(())
}

/// Applies log entries in order. Stops at the first entry that is missing or damaged, or that needs a damaged
/// row.
fn replay(tables: &Arc<Tables>) -> io::Result<()> {
    let machine = StateMachine::new(Arc::clone(tables), None, Counter::default())?;
    let apply_next = || -> io::Result<bool> {
        let index = tables.applied().log_id.next_index();
        match stored_entry(tables.database(), tables.group(), index)? {
            Some(entry) => machine.apply_batch(&[(entry, None)]).map(|_| true),
            None => Ok(false),
        }
    };
    loop {
        match apply_next() {
            Ok(true) => {}
            Err(error) if !is_corruption(&error_chain(&error)) => return Err(error),
            Ok(false) | Err(_) => return Ok(()),
        }
    }
}
