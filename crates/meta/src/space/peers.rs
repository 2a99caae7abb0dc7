//! Free space of other metadata nodes. A node reports its free space in each response to a Raft message.

use std::collections::HashMap;
use std::time::Duration;

use cairn_runtime::Mutex;
use tonic::metadata::MetadataMap;

use super::Room;

/// Header with the available bytes, the reserve, the floor, and 1 for a crowded disk or else 0, separated by commas.
const HEADER: &str = "cairn-disk-room";

/// Age after which a report no longer counts, so that a stopped node does not block writes.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Last report of each peer, with the monotonic time of its arrival.
#[derive(Default)]
pub(crate) struct PeerRooms(Mutex<HashMap<u64, (Room, Duration)>>);

impl PeerRooms {
    /// Records the report in a response of `node`.
    pub(crate) fn observe(&self, node: u64, metadata: &MetadataMap, now: Duration) {
        if let Some(room) = Room::read(metadata) {
            let mut reports = self.0.lock();
            reports.insert(node, (room, now));
        }
    }

    /// Returns the free space of `node`, if it was reported recently.
    pub(super) fn get(&self, node: u64, now: Duration) -> Option<Room> {
        let reports = self.0.lock();
        let (room, reported_at) = reports.get(&node)?;
        (now.saturating_sub(*reported_at) <= REPORT_TIMEOUT).then_some(*room)
    }

    /// Returns whether the disk of `node` was crowded at its last report. The age does not matter, because a stopped
    /// node will need room for all that is written meanwhile.
    pub(super) fn is_crowded(&self, node: u64) -> bool {
        let reports = self.0.lock();
        reports.get(&node).is_some_and(|(room, _)| room.is_crowded)
    }
}

impl Room {
    /// Adds the free space to the metadata of a response.
    pub(crate) fn attach(self, metadata: &mut MetadataMap) {
        let text = format!(
            "{},{},{},{}",
            self.available,
            self.reserve,
            self.floor,
            u8::from(self.is_crowded)
        );
        metadata.insert(HEADER, text.parse().expect("digits and commas are ASCII"));
    }

    fn read(metadata: &MetadataMap) -> Option<Self> {
        let mut numbers = metadata.get(HEADER)?.to_str().ok()?.split(',');
        let mut next = || numbers.next()?.parse::<u64>().ok();
        Some(Self {
            available: next()?,
            reserve: next()?,
            floor: next()?,
            is_crowded: next()? == 1,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_optional_and_expire() {
        let rooms = PeerRooms::default();
        let mut metadata = MetadataMap::new();
        rooms.observe(1, &metadata, Duration::ZERO);
        assert_eq!(rooms.get(1, Duration::ZERO), None);
        let room = Room {
            available: 7,
            reserve: 8,
            floor: 4,
            is_crowded: true,
        };
        room.attach(&mut metadata);
        rooms.observe(1, &metadata, Duration::ZERO);
        assert_eq!(rooms.get(1, REPORT_TIMEOUT), Some(room));
        assert_eq!(rooms.get(1, REPORT_TIMEOUT * 2), None);
        assert!(rooms.is_crowded(1) && !rooms.is_crowded(2));
    }
}
