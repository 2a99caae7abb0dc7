//! Estimates the space for further objects. Does no I/O.

use cairn_admin_api::status::{ClusterStatus, DirectoryStatus, MetaRows, ServerStatus};
use cairn_types::cluster::{DiskState, Profile};
use cairn_types::id::DiskId;

use crate::inspect::metadata::room::{INLINE_ROW_BYTES, ROW_BYTES};

/// Bytes before parity that an object of 16 KiB takes on the storage disks, with its share of the metadata's backup.
const SMALL_OBJECT_BYTES: u64 = 20 * 1024;

/// Returns the bytes of further large objects that fit. None do while a metadata disk is full.
pub(crate) fn large_bytes(status: &ClusterStatus, profile: Profile) -> u64 {
    if status.meta_disks.iter().any(|disk| disk.full) {
        return 0;
    }
    room_bytes(status, profile)
}

/// Returns the number of further objects of up to 16 KiB that fit; `None` if no metadata node reports its room.
pub(crate) fn small_objects(status: &ClusterStatus, profile: Profile) -> Option<u64> {
    let (_, rows) = status.fullest_meta_disk()?;
    let on_disks = room_bytes(status, profile.narrow()) / SMALL_OBJECT_BYTES;
    if status.server.as_ref().is_some_and(has_metadata_beside_data) {
        return Some(in_shared_space(rows, on_disks));
    }
    // Small objects stay inline when the storage disks are full.
    let all_inline = rows.room_bytes / INLINE_ROW_BYTES;
    Some(rows.room_objects.min(on_disks).max(all_inline))
}

fn has_metadata_beside_data(server: &ServerStatus) -> bool {
    let all = || server.directories.iter();
    let is_beside_data = |one: &DirectoryStatus| {
        let mut for_data = all().filter(|other| !other.is_for_metadata);
        for_data.any(|other| other == one || other.medium().shares_space_with(&one.medium()))
    };
    all().filter(|one| one.has_metadata).any(is_beside_data)
}

/// Returns the number of small objects that fit if rows and shards take the same space. The shards of `on_disks`
/// objects would fill that space alone.
fn in_shared_space(rows: MetaRows, on_disks: u64) -> u64 {
    // The metadata's backup holds each inline object once more.
    let inline_bytes = rows.inline_room_bytes.min(rows.room_bytes / 2);
    let rest_bytes = rows.room_bytes - 2 * inline_bytes;
    let shard_bytes = rows.room_bytes.checked_div(on_disks);
    let as_blobs = shard_bytes.map_or(0, |bytes| rest_bytes / bytes.saturating_add(ROW_BYTES));
    inline_bytes / INLINE_ROW_BYTES + as_blobs
}

/// Returns the bytes of further objects that fit on the storage disks. Directories on one file system inherit the
/// free space of a missing one, but its shards will need that space.
fn room_bytes(status: &ClusterStatus, profile: Profile) -> u64 {
    let free = free_bytes(status, &[]);
    let with_all_shards = free.iter().sum::<u64>() / profile.width() as u64 * profile.k() as u64;
    let is_shared = status.server.as_ref().is_some_and(|server| {
        let mut directories = server.directories.iter();
        directories.any(|one| !one.is_for_metadata && server.sharing(one) > 1)
    });
    let storable = storable_bytes(free, profile);
    if is_shared {
        storable.min(with_all_shards)
    } else {
        storable
    }
}

/// Returns the free space of each disk of the default class that takes data, except for those in `leaving`.
pub fn free_bytes(status: &ClusterStatus, leaving: &[DiskId]) -> Vec<u64> {
    let disks = status.disks.iter();
    let usable = disks.filter(|disk| {
        disk.is_in_service()
            && disk.class.is_empty()
            && !matches!(
                disk.known_condition(),
                Some(DiskState::Draining | DiskState::ReadOnly)
            )
            && !leaving.contains(&disk.disk)
    });
    usable.map(|disk| status.free_share(disk)).collect()
}

/// Returns the bytes of objects that fit. No disk takes two shards of a stripe, so a very large one is not filled.
pub fn storable_bytes(mut free: Vec<u64>, profile: Profile) -> u64 {
    let (data, width) = match free.len() {
        disks if disks >= profile.write_quorum() => (profile.k(), profile.width().min(disks)),
        // Fallback groups have as much parity as data.
        disks => (1, disks.clamp(1, 2)),
    };
    free.sort_unstable_by(|one, other| other.cmp(one));
    let shard_bytes =
        (0..width).map(|largest| free.iter().skip(largest).sum::<u64>() / (width - largest) as u64);
    shard_bytes.min().unwrap_or(0) * data as u64
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::{DiskStatus, MetaDiskStatus, ServiceState, example};

    use super::*;
    use crate::inspect::metadata::room::tests::rows;

    #[test]
    fn small_objects_are_limited_by_the_fullest_metadata_disk_and_by_the_storage_disks() {
        let profile = Profile::new(1, 0).unwrap();
        let meta_disk = |room, inline_room| MetaDiskStatus {
            node: String::new(),
            path: String::new(),
            capacity_bytes: 0,
            available_bytes: 0,
            reserve_bytes: 0,
            full: room == 0,
            rows: Some(rows(0, room, inline_room, None)),
        };
        for (room, inline_room, on_disks, is_shared, expected) in [
            (1700, 0, 5000, false, 1700),
            (1700, 170, 5000, false, 1540),
            (1700, 0, 500, false, 500),
            (1700, 0, 0, false, 100),
            (0, 0, 5000, false, 0),
            (2100, 0, 105, true, 100),
            (2100, 420, 105, true, 24 + 60),
            (2100, 0, 0, true, 0),
        ] {
            let mut status = example();
            status.disks.truncate(1);
            status.disks[0].state = ServiceState::InService.into();
            status.disks[0].available_bytes = on_disks * SMALL_OBJECT_BYTES;
            status.meta_disks = vec![meta_disk(1 << 30, 0), meta_disk(room, inline_room)];
            status.server = is_shared.then(|| ServerStatus {
                directories: vec![DirectoryStatus {
                    has_metadata: true,
                    ..DirectoryStatus::default()
                }],
                ..ServerStatus::default()
            });
            assert_eq!(small_objects(&status, profile), Some(expected));
            assert_eq!(large_bytes(&status, profile) > 0, room > 0 && on_disks > 0);
        }
    }

    #[test]
    fn missing_directory_does_not_change_the_space() {
        for (file_systems, storable) in
            [(&[1, 1, 1, 1][..], 60), (&[1, 1, 1], 60), (&[1, 2, 3], 240)]
        {
            let mut status = example();
            let mut server = ServerStatus::default();
            let template = std::mem::take(&mut status.disks).remove(0);
            for (file_system, id) in file_systems.iter().zip(1..) {
                let disk = DiskId::new(id);
                server.directories.push(DirectoryStatus {
                    disk: Some(disk),
                    file_system: Some(*file_system),
                    ..DirectoryStatus::default()
                });
                status.disks.push(DiskStatus {
                    disk,
                    state: ServiceState::InService.into(),
                    available_bytes: 120,
                    ..template.clone()
                });
            }
            status.server = Some(server);
            assert_eq!(room_bytes(&status, Profile::new(2, 2).unwrap()), storable);
        }
    }

    #[test]
    fn space_is_counted_after_parity_and_without_what_a_large_disk_cannot_use() {
        for (free, (k, m), storable) in [
            (&[10; 6][..], (4, 2), 40),
            (&[100, 10], (1, 1), 10),
            (&[100, 10, 10], (1, 1), 20),
            (&[10, 10, 10, 10], (4, 2), 20),
            (&[10], (1, 1), 10),
            (&[], (1, 0), 0),
        ] {
            assert_eq!(
                storable_bytes(free.to_vec(), Profile::new(k, m).unwrap()),
                storable,
                "{free:?}"
            );
        }
    }
}
