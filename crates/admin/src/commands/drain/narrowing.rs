//! Drains after which a single server has too few disks for its profile, and re-encodes all objects.

use cairn_admin_api::ChangeError;
use cairn_admin_api::units::{Size, counted};
use cairn_census::planning::default_profile;
use cairn_status::inspect::disks::capacity::{free_bytes, storable_bytes};
use cairn_types::id::DiskId;

use crate::commands::Admin;
use crate::manage::outlook::Outlook;

/// Effect of such a drain.
pub(super) struct Narrowing {
    pub(super) warning: String,
    /// Whether objects survive the loss of fewer disks afterwards.
    pub(super) lowers_parity: bool,
}

/// Returns the effect of such a drain; `None` for any other.
///
/// # Errors
/// When the other disks cannot take the objects.
pub(super) async fn check(
    admin: &Admin,
    outlook: &Outlook,
    leaving: &[DiskId],
) -> Result<Option<Narrowing>, ChangeError> {
    let Outlook { layout, usage, .. } = outlook;
    let disks = layout.disks_of_class("").map(|disk| disk.id);
    let is_gone =
        |disk: DiskId| layout.condition(disk).is_draining() || layout.condition(disk).is_replaced();
    let staying: Vec<_> = disks
        .filter(|disk| !leaving.contains(disk) && !is_gone(*disk))
        .collect();
    let follows_disks = admin
        .manager
        .server()
        .is_some_and(|server| !server.has_fixed_profile);
    let Some(old) = layout
        .pool(layout.topology().write_pool)
        .map(|pool| pool.profile)
    else {
        return Ok(None);
    };
    if !follows_disks
        || staying.is_empty()
        || staying.len() >= old.width()
        || layout.written_pools().len() > 1
    {
        return Ok(None);
    }
    let new = default_profile(staying.len(), 1);
    if !staying.iter().all(|disk| usage.disks.contains_key(disk)) {
        return Err(ChangeError::refused(
            "cannot drain while another disk is not in service: bring it back, replace it, or drain it too",
        ));
    }
    let live = || {
        staying
            .iter()
            .filter_map(|disk| usage.disks.get(disk))
            .map(|disk| disk.live_bytes)
    };
    // The old shards make room as the objects are re-encoded.
    let least = live().min().unwrap_or(0);
    let free = free_bytes(&admin.monitor.status().await, leaving);
    let room = storable_bytes(free.iter().map(|free| free + least).collect(), new);
    // Narrow blobs count for more than their length, and at least for the room that they need afterwards.
    let stored = usage
        .disks
        .values()
        .map(|disk| disk.live_bytes)
        .sum::<u64>()
        / usage.disks.len().min(old.width()) as u64
        * old.k() as u64;
    if stored > room / 10 * 9 {
        return Err(ChangeError::Refused(format!(
            "cannot drain, because the other disks hold only {} with the profile {new}, and up to {} are stored: add a disk, or delete objects",
            Size(room),
            Size(stored)
        )));
    }
    Ok(Some(Narrowing {
        warning: format!(
            "all objects are re-encoded from {old} to {new}, which survives the loss of {}",
            counted(new.m() as u64, "disk")
        ),
        lowers_parity: new.m() < old.m(),
    }))
}
