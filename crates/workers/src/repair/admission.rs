//! Limits the rebuilds that run on each disk, and admits the most urgent ones first.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use cairn_runtime::Mutex;
use cairn_types::id::{BlobId, DiskId};
use tokio::sync::{Notify, oneshot};

use super::Urgency;

/// Number of small calls that write to one disk at the same time. They share their syncs.
const SLOTS_PER_DISK: u64 = 32;

/// A call takes one more slot for each this many bytes, up to `SLOTS_PER_CALL_MAX`.
const BYTES_PER_SLOT: u64 = 256 * 1024;

/// Slots of a large shard or batch. Four at a time keep a disk busy.
const SLOTS_PER_CALL_MAX: u64 = 8;

/// Admission of rebuilds to disks.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    disks: Mutex<HashMap<DiskId, Arc<Mutex<DiskSlots>>>>,
    /// Shards that are being rebuilt. Repair may find the same shard in several ways at once.
    running: Mutex<HashSet<(BlobId, u8)>>,
    has_ended: Notify,
}

#[derive(Debug, Default)]
struct DiskSlots {
    used: u64,
    /// Rebuilds by urgency and arrival, each with the number of slots that it needs.
    waiting: BTreeMap<(Urgency, u64), (u64, oneshot::Sender<Slots>)>,
    arrivals: u64,
}

/// Slots of a disk, which are freed when this value is dropped.
#[derive(Debug)]
pub(super) struct Slots {
    disk: Arc<Mutex<DiskSlots>>,
    count: u64,
}

/// Exclusive right to rebuild some shards, until this value is dropped.
#[derive(Debug)]
pub(super) struct ShardClaim<'a> {
    admission: &'a Admission,
    shards: Vec<(BlobId, u8)>,
}

impl Admission {
    /// Waits until shards of `len_bytes` may be written to a disk. Cancel safe.
    pub(super) async fn admit(&self, disk: DiskId, urgency: Urgency, len_bytes: u64) -> Slots {
        let disk = Arc::clone(self.disks.lock().entry(disk).or_default());
        let count = (1 + len_bytes / BYTES_PER_SLOT).min(SLOTS_PER_CALL_MAX);
        let (sender, admitted) = oneshot::channel();
        {
            let mut slots = disk.lock();
            slots.arrivals += 1;
            let place = (urgency, slots.arrivals);
            slots.waiting.insert(place, (count, sender));
        }
        admit_waiting(&disk);
        admitted
            .await
            .expect("`disk` keeps the sender until it sends")
    }

    /// Waits until no other rebuild of any of the shards runs. Cancel safe.
    pub(super) async fn claim(&self, shards: Vec<(BlobId, u8)>) -> ShardClaim<'_> {
        loop {
            let has_ended = self.has_ended.notified();
            {
                let mut running = self.running.lock();
                if !shards.iter().any(|shard| running.contains(shard)) {
                    running.extend(&shards);
                    let admission = self;
                    return ShardClaim { admission, shards };
                }
            }
            has_ended.await;
        }
    }
}

impl Drop for Slots {
    fn drop(&mut self) {
        if self.count > 0 {
            self.disk.lock().used -= self.count;
            admit_waiting(&self.disk);
        }
    }
}

impl Drop for ShardClaim<'_> {
    fn drop(&mut self) {
        for shard in &self.shards {
            self.admission.running.lock().remove(shard);
        }
        self.admission.has_ended.notify_waiters();
    }
}

fn admit_waiting(disk: &Arc<Mutex<DiskSlots>>) {
    let mut guard = disk.lock();
    let DiskSlots { used, waiting, .. } = &mut *guard;
    while let Some(first) = waiting.first_entry()
        && *used + first.get().0 <= SLOTS_PER_DISK
    {
        let (count, sender) = first.remove();
        let disk = Arc::clone(disk);
        match sender.send(Slots { disk, count }) {
            Ok(()) => *used += count,
            // The rebuild was cancelled. Freeing its slots would take the lock a second time.
            Err(mut unused) => unused.count = 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;

    use super::*;

    const DISK: DiskId = DiskId::new(1);
    const LARGE: u64 = 1 << 30;

    #[test]
    fn full_disk_admits_the_most_urgent_rebuild_that_still_waits() {
        let admission = Admission::default();
        let admit = |disk, spare| admission.admit(disk, Urgency::Spare(spare), LARGE);
        let mut running: Vec<_> = (0..4).map(|_| admit(DISK, 1).now_or_never()).collect();
        assert!(running.iter().all(Option::is_some));
        assert!(admit(DiskId::new(2), 1).now_or_never().is_some());

        assert!(admit(DISK, 0).now_or_never().is_none(), "cancelled");
        let mut early = pin!(admit(DISK, 1));
        let mut urgent = pin!(admit(DISK, 0));
        assert!(early.as_mut().now_or_never().is_none());
        assert!(urgent.as_mut().now_or_never().is_none());
        running.pop();
        let admitted = urgent.now_or_never().unwrap();
        assert!(early.as_mut().now_or_never().is_none());
        drop(admitted);
        assert!(early.now_or_never().is_some());
    }

    #[test]
    fn shard_is_claimed_once_at_a_time() {
        let admission = Admission::default();
        let blob = BlobId::from_bits(1);
        let first = admission.claim(vec![(blob, 0)]).now_or_never().unwrap();
        assert!(admission.claim(vec![(blob, 1)]).now_or_never().is_some());
        let mut second = pin!(admission.claim(vec![(blob, 1), (blob, 0)]));
        assert!(second.as_mut().now_or_never().is_none());
        drop(first);
        assert!(second.now_or_never().is_some());
    }
}
