//! Pools on the new disks. The write pool is planned as for a new store, and storage classes get their pools back.

use std::time::Duration;

use anyhow::Result;
use cairn_admin_api::units::{Size, counted};
use cairn_census::planning::{of_class, present_disks};
use cairn_census::restore::{FormerClass, RestorePlan, RestoreState};
use cairn_census::storage_classes::{MappingError, map_to_pool};
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::Profile;
use cairn_types::storage_class::{StorageClass, disk_class_name};

use super::meter::Meter;
use super::{POLL_INTERVAL, RestoreJob};

/// Time after the last new disk in which more are awaited, so that nodes that are started together all get blobs.
const SETTLING_GRACE: Duration = Duration::from_secs(2);

/// Like `SETTLING_GRACE`, while the disks do not suffice for a storage class of the original.
const CLASS_GRACE: Duration = Duration::from_secs(15);

/// Waits until a cluster has a write pool, and before the first blob also until its disks have stopped changing.
pub(super) async fn await_disks(job: &RestoreJob, state: &RestoreState, meter: &Meter) {
    let clock = job.meta.clock();
    let mut disk_count = 0;
    let mut changed_at = clock.monotonic();
    let mut published = None;
    loop {
        let layout = job.topology.current();
        if layout.topology().disks.len() != disk_count {
            disk_count = layout.topology().disks.len();
            changed_at = clock.monotonic();
        }
        let mut classes = state.plan.former_classes.iter();
        let grace = if classes.all(|class| fits(job, &layout, class)) {
            SETTLING_GRACE
        } else {
            CLASS_GRACE
        };
        let has_pool = layout.pool(layout.topology().write_pool).is_some();
        if has_pool && (state.progress.done_bytes > 0 || clock.monotonic() >= changed_at + grace) {
            break;
        }
        let obstacle = (!has_pool).then(|| lack_of_disks(&layout));
        if let Some(obstacle) = obstacle.filter(|new| published.as_ref() != Some(new)) {
            job.publish(&meter.stalled(obstacle.clone())).await;
            published = Some(obstacle);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if published.is_some() {
        meter.clear_obstacle();
    }
}

/// Maps the storage classes of the original to pools, unless an operator has mapped them. Returns a note for each class
/// that the disks do not suffice for.
pub(super) async fn map_classes(job: &RestoreJob, plan: &RestorePlan) -> Result<Vec<String>> {
    let mut notes = Vec::new();
    for former in &plan.former_classes {
        let layout = job.topology.refresh().await?;
        let Some(class) = StorageClass::parse(&former.name) else {
            continue;
        };
        if layout.topology().storage_classes.contains_key(&class) {
            continue;
        }
        let profile = Profile::parse(&former.profile)?;
        let disks = &former.disk_class;
        match map_to_pool(&job.meta, &job.topology, &job.shards, class, profile, disks).await {
            Ok(_) => {}
            Err(MappingError::Invalid(_)) => notes.push(format!(
                "The class {} is stored like STANDARD, because {profile} needs {} of class {}; `cairn admin \
                 storage-class set` maps it again.",
                former.name,
                counted(profile.width() as u64, "disk"),
                disk_class_name(disks)
            )),
            Err(error) => return Err(error.into()),
        }
    }
    job.topology.refresh().await?;
    Ok(notes)
}

/// Returns a warning if the disks may be too small for the rest. `left_bytes` includes blobs that the point does not need.
pub(super) fn lack_of_space(job: &RestoreJob, left_bytes: u64) -> Option<String> {
    let layout = job.topology.current();
    let profile = layout.pool(layout.topology().write_pool)?.profile;
    let disks = layout.topology().disks.iter();
    let free: Option<u64> = disks.map(|disk| job.shards.available_bytes(disk.id)).sum();
    let needed = (left_bytes / profile.k() as u64).saturating_mul(profile.width() as u64);
    free.filter(|free| *free < needed).map(|free| {
        format!(
            "the rest needs up to {} with the profile {profile}, but the disks have {} free: add disks",
            Size(needed),
            Size(free)
        )
    })
}

/// Whether the cluster has the disks for the former pool of a storage class.
fn fits(job: &RestoreJob, layout: &Layout, class: &FormerClass) -> bool {
    let present = present_disks(layout, &job.shards);
    let count = of_class(layout, &present, &class.disk_class).len();
    Profile::parse(&class.profile).is_ok_and(|profile| count >= profile.width())
}

fn lack_of_disks(layout: &Layout) -> String {
    let nodes = layout.topology().nodes.len() as u64;
    let disks = layout.disks_of_class("").count() as u64;
    format!(
        "waiting for disks, with {} of the default class on {} so far. That is normal during a start; if it \
         lasts for minutes, check that all storage nodes run and that pool.profile fits them",
        counted(disks, "disk"),
        counted(nodes, "storage node")
    )
}
