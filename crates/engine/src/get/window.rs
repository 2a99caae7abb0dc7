//! Amount that a download reads ahead and at once, which follows its client's speed and the delay of the disks.

use std::time::Duration;

use tokio::time::Instant;

use crate::budget::Shares;

/// Maximum number of adjacent cells that are read from a hard disk together. With cells of 1 MiB, the disk then spends
/// a quarter of its time on seeks, and delays other reads by less than 40 ms.
const JOINED_CELLS_MAX: usize = 4;

/// Longest time that a client should need for the bytes that its download has read.
const HOLDING_TIME_MAX: Duration = Duration::from_secs(1);

/// Bytes and time beyond which earlier measurements of the client's speed lose half of their weight.
const MEASURED_LEN_MAX: usize = 8 * 1024 * 1024;
const MEASURED_TIME_MAX: Duration = Duration::from_secs(2);

/// Number of times that an in-flight limit may be filled before a waiting download has its next turn. Turns are
/// shortened to keep to it, down to a cell. With reads of a tenth of a second, a round then takes a fifth of the
/// download's timeout.
const FILLS_PER_ROUND: usize = 128;

/// Time within which each waiting download should have a turn. Joined reads are shortened to keep to it.
const ROUND_TIME_MAX: Duration = Duration::from_secs(4);

/// Measurements of one download. Times are passed in, so that tests need no clock.
#[derive(Debug)]
pub(super) struct ReadWindow {
    initial_len: usize,
    /// Bytes of all reads that the client has consumed.
    consumed_len: usize,
    /// Length of the read that the client is consuming, and the time at which it began.
    consuming: Option<(usize, Instant)>,
    /// Time at which the client last needed the next read.
    needed_at: Option<Instant>,
    /// Bytes of the latest reads, and the time that it took to decrypt and send them.
    measured_len: usize,
    measured_time: Duration,
    /// Duration of the fastest read. Later ones include the queues that the read-ahead itself causes.
    fastest_read: Option<Duration>,
    latest_read: Duration,
}

/// Lengths in the blob that a download reads next, in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct BlobShape {
    pub(super) cell_len: usize,
    pub(super) stripe_len: usize,
    pub(super) is_on_hard_disks: bool,
}

impl BlobShape {
    /// Returns the length of the stripes whose cells are best read together. Longer requests save seeks only as long as
    /// the memory suffices to keep all disks busy.
    fn joined_len(self, shares: Shares) -> usize {
        if !self.is_on_hard_disks {
            return self.stripe_len;
        }
        let cells = shares.per_disk.div_ceil(2 * self.cell_len);
        self.stripe_len * cells.clamp(1, JOINED_CELLS_MAX)
    }
}

impl ReadWindow {
    /// Creates the window of a download that reads `initial_len` bytes ahead before anything is measured.
    pub(super) const fn new(initial_len: usize) -> Self {
        Self {
            initial_len,
            consumed_len: 0,
            consuming: None,
            needed_at: None,
            measured_len: 0,
            measured_time: Duration::ZERO,
            fastest_read: None,
            latest_read: Duration::ZERO,
        }
    }

    /// Records that the client begins to consume a read of `len` bytes, for which the disks took `read_time`.
    pub(super) fn begin_consuming(&mut self, len: usize, read_time: Duration, now: Instant) {
        self.consuming = Some((len, now));
        self.latest_read = read_time;
        self.fastest_read = Some(read_time.min(self.fastest_read.unwrap_or(read_time)));
    }

    /// Records that the client needs the next read.
    pub(super) fn end_consuming(&mut self, now: Instant) {
        let Some((len, since)) = self.consuming.take() else {
            return;
        };
        if let Some(needed_at) = self.needed_at.replace(now) {
            self.forget(since.saturating_duration_since(needed_at));
        }
        if self.measured_len > MEASURED_LEN_MAX || self.measured_time > MEASURED_TIME_MAX {
            self.measured_len /= 2;
            self.measured_time /= 2;
        }
        self.measured_len += len;
        self.measured_time += now - since;
        self.consumed_len = self.consumed_len.saturating_add(len);
    }

    /// Returns the length of the read that the client is consuming, or 0.
    pub(super) fn consuming_len(&self) -> usize {
        self.consuming.map_or(0, |(len, _)| len)
    }

    /// Returns the number of bytes to read ahead, if the download's shares allow it.
    ///
    /// A client stops waiting once these bytes last it as long as a read takes, so the window is twice that. It grows by
    /// at most half of the consumed bytes, which limits the waste if the client closes its connection.
    pub(super) fn depth(&self, blob: BlobShape, shares: Shares) -> usize {
        let delay = self.fastest_read.unwrap_or_default();
        let needed = self.consumed_within(2 * delay).unwrap_or(0);
        let useful = self.consumed_within(HOLDING_TIME_MAX);
        needed
            .max(self.initial_len)
            .max(2 * blob.joined_len(shares))
            .min(self.initial_len.saturating_add(self.consumed_len / 2))
            .min(useful.unwrap_or(usize::MAX))
    }

    /// Returns whether the client is not known to need more than `HOLDING_TIME_MAX` for a stripe.
    pub(super) fn reads_whole_stripes(&self, blob: BlobShape) -> bool {
        self.consumed_within(HOLDING_TIME_MAX)
            .is_none_or(|len| len >= blob.stripe_len)
    }

    /// Returns the number of bytes to request at once while the download reads ahead: one stripe or several.
    pub(super) fn batch_len(&self, blob: BlobShape, shares: Shares) -> usize {
        let stripes = self.depth(blob, shares) / blob.stripe_len;
        (stripes.max(1) * blob.stripe_len).min(blob.joined_len(shares))
    }

    /// Returns the number of bytes to request at once for a client that is waiting.
    ///
    /// That may exceed the download's share of the memory if the client consumes the bytes as fast as the disks read
    /// them. So fast clients take turns with long reads, and slower ones all proceed with short reads.
    pub(super) fn turn_len(&self, blob: BlobShape, shares: Shares) -> usize {
        let timely_fills = ROUND_TIME_MAX.as_millis() / self.latest_read.as_millis().max(1);
        let timely_fills = usize::try_from(timely_fills).expect("a few thousand");
        let timely = shares.in_flight.saturating_mul(timely_fills);
        let fair = shares.in_flight.saturating_mul(FILLS_PER_ROUND);
        let fair = fair.min(timely.max(blob.stripe_len));
        let useful = self.consumed_within(HOLDING_TIME_MAX);
        let limit = fair.min(useful.unwrap_or(usize::MAX)).max(blob.cell_len);
        let soon_consumed = self.consumed_within(self.latest_read);
        soon_consumed
            .unwrap_or(blob.cell_len)
            .max(shares.memory)
            .min(limit)
            .min(self.batch_len(blob, shares))
            // Memory that is lent to connections may never return, but leaves this much.
            .min(shares.limit / 2)
    }

    /// Drops as much of the earlier measurements as the client has since `waited` for the disks. Otherwise a client
    /// that has paused once would get short turns, and these would take many rounds to outweigh the pause.
    fn forget(&mut self, waited: Duration) {
        let kept_time = self.measured_time.saturating_sub(waited);
        self.measured_len = self.consumed_within(kept_time).unwrap_or(0);
        self.measured_time = kept_time;
    }

    /// Returns the number of bytes that the client consumes in `time`, or `None` before the first measurement.
    fn consumed_within(&self, time: Duration) -> Option<usize> {
        let len = self.measured_len as u128 * time.as_nanos();
        let len = len / self.measured_time.as_nanos().max(1);
        (self.measured_len > 0).then(|| usize::try_from(len).unwrap_or(usize::MAX))
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::timer_now;

    use super::*;

    const KIB: usize = 1024;
    const MIB: usize = 1024 * KIB;

    const SSD: BlobShape = BlobShape {
        cell_len: MIB,
        stripe_len: 4 * MIB,
        is_on_hard_disks: false,
    };
    const HDD: BlobShape = BlobShape {
        is_on_hard_disks: true,
        ..SSD
    };

    /// Returns the shares with a budget of 256 MiB.
    fn shares(disks: usize, downloads: usize) -> Shares {
        let limit = 39 * MIB;
        Shares {
            memory: limit / downloads,
            in_flight: limit / downloads,
            limit,
            per_disk: limit / disks,
        }
    }

    /// Returns the window after `consumed_mib` reads of 1 MiB.
    fn window(consumed_mib: u32, client_mib_per_second: u32, read_ms: u64) -> ReadWindow {
        let mut window = ReadWindow::new(8 * MIB);
        let start = timer_now();
        for _ in 0..consumed_mib {
            window.begin_consuming(MIB, Duration::from_millis(read_ms), start);
            window.end_consuming(start + Duration::from_secs(1) / client_mib_per_second);
        }
        window
    }

    #[test]
    fn depth_follows_the_client_and_the_delay() {
        for (blob, consumed_mib, client, read_ms, depth_mib) in [
            (SSD, 0, 1000, 20, 8),
            (SSD, 8, 1000, 20, 12),
            (SSD, 500, 1000, 20, 40),
            (SSD, 500, 1000, 1, 8),
            (SSD, 500, 100, 20, 8),
            (SSD, 500, 1, 20, 1),
            (HDD, 0, 100, 20, 8),
            (HDD, 500, 100, 20, 32),
        ] {
            let depth = window(consumed_mib, client, read_ms).depth(blob, shares(6, 1));
            assert_eq!((depth + KIB) / MIB, depth_mib, "{client} MiB/s");
        }
    }

    #[test]
    fn turn_is_as_long_as_the_client_the_disks_and_the_other_downloads_allow() {
        for (blob, disks, downloads, client, read_ms, turn_kib) in [
            (SSD, 6, 1, 1000, 10, 4096),
            (SSD, 6, 256, 1000, 10, 4096),
            (SSD, 6, 256, 4, 1, 156),
            (SSD, 6, 1, 1, 1, 1024),
            (HDD, 6, 64, 1000, 70, 16_384),
            (HDD, 6, 256, 1000, 70, 8892),
            (HDD, 6, 256, 1000, 500, 4096),
            (HDD, 18, 256, 1000, 70, 8192),
            (HDD, 36, 256, 1000, 70, 4096),
            (HDD, 6, 10_000, 1000, 70, 1024),
            (HDD, 6, 256, 4, 125, 512),
        ] {
            let turn = window(100, client, read_ms).turn_len(blob, shares(disks, downloads));
            assert_eq!(
                turn.div_ceil(KIB),
                turn_kib,
                "{downloads} downloads, {disks} disks"
            );
        }
        assert_eq!(window(0, 1, 0).turn_len(HDD, shares(6, 256)), MIB);
    }

    #[test]
    fn pause_of_a_client_is_forgotten_while_it_waits_for_its_turn() {
        let read_time = Duration::from_millis(50);
        for (waited_ms, turn_mib) in [(0, 0), (2500, 4)] {
            let mut window = ReadWindow::new(8 * MIB);
            let mut now = timer_now();
            window.begin_consuming(4 * MIB, read_time, now);
            now += Duration::from_secs(1);
            window.end_consuming(now);

            now += Duration::from_millis(waited_ms);
            window.begin_consuming(MIB / 4, read_time, now);
            window.end_consuming(now + Duration::from_millis(1));

            assert_eq!(window.turn_len(SSD, shares(6, 256)) / MIB, turn_mib);
        }
    }
}
