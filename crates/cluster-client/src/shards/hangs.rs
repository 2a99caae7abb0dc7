//! Limits by which the delay of a disk is judged: the age of its oldest operation that has not returned.
//!
//! Requests avoid a *late* disk, which costs little and shows nowhere. Only a *hung* disk is out of service, and
//! appears in the status.

use std::time::Duration;

use cairn_runtime::illness::is_late;

use super::{DiskSummary, NodeDescription};

/// Delay from which a disk can be late. Every disk stalls for less now and then, when it has much data to sync.
pub const LATE_GRACE: Duration = Duration::from_secs(2);

/// Delay from which a disk can be hung.
pub const HUNG_GRACE: Duration = Duration::from_secs(5);

/// Returns the reason why a hung disk with this delay is out of service.
pub fn hang_reason(delay: Duration) -> String {
    if delay < LATE_GRACE {
        return "it has hung, and has not worked for long enough since".to_owned();
    }
    format!("an operation has not returned for {} s", delay.as_secs())
}

/// Marks the disks as hung whose delay is far above that of the other disks of the cluster. A node compares only
/// its own disks, so it takes longer to notice that all of them hang.
pub fn mark_hung<'a>(nodes: impl IntoIterator<Item = &'a mut NodeDescription>) {
    mark_hung_disks(nodes.into_iter().flat_map(|node| &mut node.disks));
}

fn mark_hung_disks<'a>(disks: impl Iterator<Item = &'a mut DiskSummary>) {
    let disks: Vec<_> = disks.filter(|disk| disk.is_open()).collect();
    let well = disks.iter().filter(|disk| !disk.is_hung);
    let peaks: Vec<_> = well.map(|disk| (disk.disk, disk.peak_delay)).collect();
    for disk in disks {
        let others = peaks.iter().filter(|(other, _)| *other != disk.disk);
        if is_late(disk.delay, HUNG_GRACE, others.map(|(_, peak)| *peak)) {
            disk.is_hung = true;
            disk.out_of_service = Some(hang_reason(disk.delay));
        }
    }
}

impl DiskSummary {
    /// Whether the node passes requests on to the disk, so that `delay` describes its work.
    pub(super) const fn is_open(&self) -> bool {
        self.out_of_service.is_none() || self.is_hung
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shards::health::tests::delayed;

    #[test]
    fn disks_of_one_node_are_hung_beside_those_of_the_others() {
        let cases: [([u64; 6], &[u128]); 4] = [
            ([4, 4, 0, 0, 0, 0], &[]),
            ([6, 5, 0, 0, 1, 0], &[0, 1]),
            ([9, 7, 6, 8, 3, 0], &[]),
            ([20; 6], &[0, 1, 2, 3, 4, 5]),
        ];
        for (delays, expected) in cases {
            let mut disks: Vec<_> = (0..)
                .zip(delays)
                .map(|(id, secs)| delayed(id, secs))
                .collect();
            mark_hung_disks(disks.iter_mut());
            disks.retain(|disk| disk.is_hung && disk.out_of_service.is_some());
            let hung: Vec<_> = disks.iter().map(|disk| disk.disk.get()).collect();
            assert_eq!(hung, expected, "{delays:?}");
        }
    }
}
