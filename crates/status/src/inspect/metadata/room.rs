//! Estimates the objects that the disks of the metadata have room for. Does no I/O.

use cairn_admin_api::status::MetaRows;
use cairn_cluster_client::meta::MetaDisk;

/// Bytes of rows for an object on the storage disks, or for one so small that it always stays inline. Very long keys
/// and many headers or tags take more.
pub(crate) const ROW_BYTES: u64 = 1024;

/// Bytes of rows for the largest inline object, with the default of `engine.inline_limit_bytes`.
pub(crate) const INLINE_ROW_BYTES: u64 = 16 * 1024 + ROW_BYTES;

/// Returns the use and the room of a node's rows; `None` if the node did not report them.
pub(crate) fn of_disk(disk: &MetaDisk) -> Option<MetaRows> {
    let rows = disk.rows?;
    let room_bytes = rows.room_bytes;
    let inline_room_bytes = rows.inline_room_bytes.min(room_bytes);
    // The rate falls when small objects leave the metadata, so an earlier one predicts nothing.
    let is_rate_final = rows.is_crowded || inline_room_bytes == room_bytes;
    let per_hour = rows.growth_bytes_per_hour.filter(|_| is_rate_final);
    Some(MetaRows {
        used_bytes: rows.used_bytes,
        room_bytes,
        inline_room_bytes,
        is_crowded: rows.is_crowded,
        room_objects: inline_room_bytes / INLINE_ROW_BYTES
            + (room_bytes - inline_room_bytes) / ROW_BYTES,
        seconds_left: per_hour.and_then(|bytes| room_bytes.saturating_mul(3600).checked_div(bytes)),
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns the rows of a node that reports these sizes in KiB. Without room for inline objects, it is crowded.
    pub(crate) fn rows(used: u64, room: u64, inline_room: u64, per_hour: Option<u64>) -> MetaRows {
        let mut disk = MetaDisk::default();
        let rows = disk.rows.get_or_insert_default();
        rows.used_bytes = used << 10;
        rows.room_bytes = room << 10;
        rows.inline_room_bytes = inline_room << 10;
        rows.is_crowded = inline_room == 0;
        rows.growth_bytes_per_hour = per_hour.map(|growth| growth << 10);
        of_disk(&disk).unwrap()
    }

    #[test]
    fn room_counts_inline_objects_up_to_the_threshold_and_only_a_final_rate_gives_a_time() {
        assert_eq!(of_disk(&MetaDisk::default()), None);
        for (room, inline_room, per_hour, expected) in [
            (1700, 170, Some(850), (10 + 1530, None)),
            (1700, 1700, Some(850), (100, Some(7200))),
            (1700, 0, Some(850), (1700, Some(7200))),
            (1700, 0, Some(0), (1700, None)),
            (1700, 0, None, (1700, None)),
            (0, 0, Some(1), (0, Some(0))),
        ] {
            let rows = rows(5, room, inline_room, per_hour);
            assert_eq!((rows.room_objects, rows.seconds_left), expected);
        }
    }
}
