//! Tracks the state of remote copies. A copy is first *reserved*, then possibly *referenced* by one version,
//! and then *freed*. It never returns to an earlier state, so a freed copy can be deleted from its tier.

use cairn_types::archive::RemoteCopy;
use cairn_types::namespace::data::UnreferencedCopy;

use crate::apply::context::CommandContext;
use crate::apply::limits;
use crate::error::Error;
use crate::key;
use crate::record::lifecycle::CopyRow;
use crate::store::StoreError;

/// Reserves a new copy. Reserving a reserved copy again has no effect.
pub(super) fn reserve(context: &mut CommandContext<'_>, copy: &RemoteCopy) -> Result<(), Error> {
    limits::check_tier_name(&copy.tier)?;
    let is_referenced = context.has_index_row(&key::lifecycle::referenced_copy(copy.id))?;
    match context.get(&key::lifecycle::unreferenced_copy(copy.id))? {
        None if !is_referenced => put_unreferenced(context, copy.clone(), false),
        Some(CopyRow(stored)) if !stored.is_freed && stored.copy == *copy => {}
        _ => return Err(limits::malformed("a copy with this id exists already").into()),
    }
    Ok(())
}

/// Marks a reserved copy as referenced and returns it. Returns `None` if no copy with this id is reserved.
pub(super) fn add_reference(
    context: &mut CommandContext<'_>,
    id: u128,
) -> Result<Option<RemoteCopy>, StoreError> {
    let copy = find_reserved(context, id)?;
    if copy.is_some() {
        context.delete(key::lifecycle::unreferenced_copy(id));
        context.put_index_row(key::lifecycle::referenced_copy(id));
    }
    Ok(copy)
}

/// Frees the copy of a version that is removed.
pub(in crate::apply) fn free_referenced(context: &mut CommandContext<'_>, copy: &RemoteCopy) {
    context.delete(key::lifecycle::referenced_copy(copy.id));
    put_unreferenced(context, copy.clone(), true);
}

/// Frees reserved copies, and skips other ids.
pub(super) fn free_reserved(context: &mut CommandContext<'_>, ids: &[u128]) -> Result<(), Error> {
    limits::check_item_count(ids.len())?;
    for &id in ids {
        if let Some(copy) = find_reserved(context, id)? {
            put_unreferenced(context, copy, true);
        }
    }
    Ok(())
}

/// Deletes the rows of freed copies, and skips other ids.
pub(super) fn forget(context: &mut CommandContext<'_>, ids: &[u128]) -> Result<(), Error> {
    limits::check_item_count(ids.len())?;
    for &id in ids {
        let row_key = key::lifecycle::unreferenced_copy(id);
        if context.get(&row_key)?.is_some_and(|row| row.0.is_freed) {
            context.delete(row_key);
        }
    }
    Ok(())
}

fn find_reserved(context: &CommandContext<'_>, id: u128) -> Result<Option<RemoteCopy>, StoreError> {
    let row = context.get(&key::lifecycle::unreferenced_copy(id))?;
    Ok(row.filter(|row| !row.0.is_freed).map(|row| row.0.copy))
}

fn put_unreferenced(context: &mut CommandContext<'_>, copy: RemoteCopy, is_freed: bool) {
    let row_key = key::lifecycle::unreferenced_copy(copy.id);
    let row = CopyRow(UnreferencedCopy {
        copy,
        is_freed,
        since: context.date(),
    });
    context.put(row_key, &row);
}
