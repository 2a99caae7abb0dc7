//! Findings about the free space of disks.

use cairn_admin_api::status::{Finding, FindingKind, MetaDiskStatus};
use cairn_admin_api::units::{Roughly, Size, span};
use cairn_cluster_client::shards::DiskSummary;

/// Free space below which a disk is reported as full.
///
/// This is higher than the 16 MiB at which writers skip a disk. Large writes fail earlier and then release
/// their space, so a disk can be unusable with more than 16 MiB free.
const FULL_BYTES: u64 = 32 << 20;

/// Percentage of free space below which a disk is reported as nearly full.
const NEARLY_FULL_PERCENT: u64 = 15;

/// Time left at the recent rate below which a metadata disk is reported.
const FILLING_SECONDS: u64 = 6 * 3600;

/// Checks a storage disk that is in service.
pub(crate) fn check_disk(name: &str, summary: &DiskSummary) -> Option<Finding> {
    let id = summary.disk;
    let free = summary.available_bytes;
    let size = summary.capacity_bytes;
    // A single server names a disk by its directory.
    let left = if summary.path.starts_with(name) {
        format!("{} of {} left", Size(free), Size(size))
    } else {
        space_left(&summary.path, free, size)
    };
    let action = "delete objects or add disks";
    if free < FULL_BYTES {
        let message = format!("{name} is full ({left}), so large writes to it fail");
        return Some(FindingKind::DiskFull.about(id, message).cure(action));
    }
    is_nearly_full(free, size).then(|| {
        let message = format!("{name} is nearly full ({left})");
        FindingKind::DiskNearlyFull.about(id, message).cure(action)
    })
}

/// Checks the disk of a metadata node.
pub(crate) fn check_meta_disk(disk: &MetaDiskStatus, is_one_server: bool) -> Option<Finding> {
    let node = &disk.node;
    let name = if is_one_server {
        "a disk with metadata".to_owned()
    } else {
        format!("the metadata disk of {node}")
    };
    let left = space_left(&disk.path, disk.available_bytes, disk.capacity_bytes);
    let action = "delete objects, or make room on its file system";
    if disk.full {
        let message = format!("{name} is full ({left}), so writes that add data are refused");
        return Some(FindingKind::MetaDiskFull.about(node, message).cure(action));
    }
    let usable = disk.available_bytes.saturating_sub(disk.reserve_bytes);
    let warning = |message: String| FindingKind::DiskNearlyFull.about(node, message);
    let outlook = outlook(disk);
    if is_nearly_full(usable, disk.capacity_bytes) {
        return Some(warning(format!("{name} is nearly full ({left}){outlook}")).cure(action));
    }
    let rows = disk.rows?;
    // A trial restore takes as much as the rows, and leaves twice the reserve free. The warning comes a little earlier.
    let trial_bytes = (rows.used_bytes / 4 * 5).saturating_add(disk.reserve_bytes);
    // With `meta.inline_percent` at 100, a cluster keeps all small objects in the metadata, which grows much faster.
    let keeps_small_objects =
        !is_one_server && !rows.is_crowded && rows.inline_room_bytes == rows.room_bytes;
    let message = if (rows.is_crowded || keeps_small_objects) && usable < trial_bytes {
        format!(
            "{name} has little room ({left}) for the trial restore that verifies the backup of {} of metadata{outlook}",
            Size(rows.used_bytes)
        )
    } else if rows.seconds_left? < FILLING_SECONDS {
        format!("{name} is filling fast ({left}){outlook}")
    } else {
        return None;
    };
    Some(warning(message).cure(if keeps_small_objects {
        "enlarge its volume or file system, or send small objects to the storage disks with meta.inline_percent"
    } else {
        "enlarge its volume or file system, or delete objects"
    }))
}

/// Returns a clause on the objects and the time that are left; empty if the node does not report them.
fn outlook(disk: &MetaDiskStatus) -> String {
    let Some(rows) = disk.rows else {
        return String::new();
    };
    let objects = Roughly(rows.room_objects);
    match rows.seconds_left {
        Some(seconds) => format!(
            "; all writes stop after about {objects} more objects, in {} at the recent rate",
            span(seconds.saturating_mul(1000))
        ),
        None => format!("; all writes stop after about {objects} more objects"),
    }
}

fn is_nearly_full(free_bytes: u64, size_bytes: u64) -> bool {
    free_bytes < size_bytes / 100 * NEARLY_FULL_PERCENT
}

fn space_left(path: &str, free_bytes: u64, size_bytes: u64) -> String {
    format!(
        "{} of {} left in {path}",
        Size(free_bytes),
        Size(size_bytes)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspect::metadata::room::tests::rows;

    #[test]
    fn metadata_disk_is_reported_before_its_backup_or_writes_fail() {
        // Sizes are in MiB, on a disk of 10,000 with a reserve of 500.
        for (used, free, inline_room, per_hour, expected) in [
            (2000, 7500, 0, Some(1000), None),
            (2000, 7500, 0, Some(2000), Some("in 3 h at the recent rate")),
            (3800, 5800, 0, None, None),
            (4000, 5600, 0, None, Some("for the trial restore")),
            (3800, 5800, 5300, None, None),
            (4000, 5600, 5100, None, Some("with meta.inline_percent")),
            (8000, 1500, 0, None, Some("nearly full")),
            (
                8000,
                1500,
                0,
                None,
                Some("after about 1 million more objects"),
            ),
        ] {
            let per_hour = per_hour.map(|growth: u64| growth << 10);
            let disk = MetaDiskStatus {
                node: "meta-1".to_owned(),
                path: "/meta".to_owned(),
                capacity_bytes: 10_000 << 20,
                available_bytes: free << 20,
                reserve_bytes: 500 << 20,
                full: false,
                rows: Some(rows(
                    used << 10,
                    (free - 500) << 10,
                    inline_room << 10,
                    per_hour,
                )),
            };
            let message = check_meta_disk(&disk, false).map(|finding| finding.message);
            let is_expected = match (&message, expected) {
                (Some(message), Some(part)) => message.contains(part),
                (message, part) => message.is_none() && part.is_none(),
            };
            assert!(is_expected, "{used} MiB: {message:?}");
        }
    }
}
