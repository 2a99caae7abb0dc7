//! Estimates the space for further objects. Does no I/O.

use cairn_types::cluster::{DiskState, Profile};
use cairn_types::id::DiskId;

use crate::model::status::ClusterStatus;

/// Returns the bytes of further objects that fit. Directories on one file system inherit the free space of a
/// missing one, but its shards will need that space.
pub(crate) fn room_bytes(status: &ClusterStatus, profile: Profile) -> u64 {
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
pub(crate) fn free_bytes(status: &ClusterStatus, leaving: &[DiskId]) -> Vec<u64> {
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
pub(crate) fn storable_bytes(mut free: Vec<u64>, profile: Profile) -> u64 {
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
    use super::*;
    use crate::model::status::{DirectoryStatus, DiskStatus, ServerStatus, ServiceState, example};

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
