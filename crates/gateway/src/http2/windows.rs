//! Flow control windows for request bodies: the bytes that a client may send before the gateway reads them.
//!
//! A client uploads at most one window per round trip, and a full window lies in the gateway's memory. So windows
//! start small, and grow while the gateway reads a good part of one in each round trip. All growth is reserved from
//! one [`WindowMemory`]. HTTP/2 cannot take a connection's window back, so the reservation ends with the connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::{Mutex, timer_now};
use h2::server::Connection;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::MAX_STREAMS;
use crate::listen::ConnectionUse;

/// Window of each stream of a new connection, in bytes.
const INITIAL_STREAM_LEN: u32 = 256 * 1024;

/// Largest window of a stream, in bytes. It carries 5 Gbit/s over 100 ms.
const STREAM_LEN_MAX: u32 = 64 * 1024 * 1024;

/// Factor by which windows grow. A step takes up to two round trips, in each of which TCP doubles its rate.
const GROWTH_FACTOR: u32 = 4;

/// Ratio of a new connection's window to a stream's. It grows with the number of open uploads while memory is free, so
/// that those which wait for the gateway do not block the others.
const CLIENT_STREAMS: u32 = 4;

/// Longest round trip that counts, because a client can delay its replies at will.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// Shortest time over which the rate is measured. Reading bytes that have piled up is no sign of a small window.
const MEASURING_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// Memory for the growth of the windows of all connections. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct WindowMemory {
    /// One permit for each free byte.
    free: Arc<Semaphore>,
    total_len: usize,
}

/// Measurements of one connection.
#[derive(Debug, Default)]
pub(super) struct UploadMeter {
    read_len: AtomicU64,
    /// Number of request bodies that may hold a window.
    open_count: AtomicU32,
    /// Signal that an operation waits for bytes, which other uploads may hold up.
    crowded: Notify,
    /// Shortest round trip so far. Longer ones include the time in queues.
    round_trip: Mutex<Option<Duration>>,
}

/// Counts an upload as open until this value is dropped.
#[derive(Debug)]
pub(super) struct OpenUpload(Arc<UploadMeter>);

/// Windows of one connection.
#[derive(Debug)]
pub(super) struct Windows {
    stream_len: u32,
    /// Number of stream windows in the connection's window.
    stream_count: u32,
    memory: WindowMemory,
    reservations: Vec<OwnedSemaphorePermit>,
    /// Start of the current measurement, and the meter's reading at that time.
    measured_since: (Instant, u64),
    /// Reading of the meter at the last `check_waste`.
    checked_len: u64,
}

impl WindowMemory {
    /// Sets aside a sixteenth of the process's memory beyond the 512 MiB that the smallest server needs.
    pub(crate) fn new(memory_bytes: u64) -> Self {
        let share = usize::try_from(memory_bytes.saturating_sub(512 << 20) / 16);
        let total_len = share.unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS);
        Self {
            free: Arc::new(Semaphore::new(total_len)),
            total_len,
        }
    }

    /// Returns the number of bytes that are not reserved.
    pub(super) fn free_len(&self) -> usize {
        self.free.available_permits()
    }

    /// Reserves `len` bytes if as many stay free, so that the first connections cannot take everything.
    fn reserve(&self, len: u32) -> Option<OwnedSemaphorePermit> {
        if len as usize > self.free_len() / 2 {
            return None;
        }
        Arc::clone(&self.free).try_acquire_many_owned(len).ok()
    }
}

impl UploadMeter {
    /// Returns the number of bytes that operations have read from request bodies.
    pub(super) fn read_len(&self) -> u64 {
        self.read_len.load(Ordering::Relaxed)
    }

    /// Returns when the windows may have to be adjusted although no frame arrives. Cancel safe.
    pub(super) async fn crowded(&self) {
        self.crowded.notified().await;
    }

    pub(super) fn record_round_trip(&self, measured: Duration) {
        let mut shortest = self.round_trip.lock();
        *shortest = Some(shortest.unwrap_or(ROUND_TRIP_MAX).min(measured));
    }
}

impl OpenUpload {
    pub(super) fn new(meter: &Arc<UploadMeter>) -> Self {
        meter.open_count.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(meter))
    }

    pub(super) fn record_wait(&self) {
        if self.0.open_count.load(Ordering::Relaxed) > CLIENT_STREAMS {
            self.0.crowded.notify_one();
        }
    }

    pub(super) fn record_read(&self, len: u64) {
        self.0.read_len.fetch_add(len, Ordering::Relaxed);
    }
}

impl Drop for OpenUpload {
    fn drop(&mut self) {
        self.0.open_count.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Windows {
    /// Creates the windows of a new connection. The requests of a trusted proxy come from different clients, so
    /// no number of waiting uploads may use up the window of the others.
    pub(super) fn new(is_proxy: bool, memory: WindowMemory) -> Self {
        Self {
            stream_len: INITIAL_STREAM_LEN,
            stream_count: if is_proxy {
                MAX_STREAMS
            } else {
                CLIENT_STREAMS
            },
            memory,
            reservations: Vec::new(),
            measured_since: (timer_now(), 0),
            checked_len: 0,
        }
    }

    /// Returns the window of each stream in bytes.
    pub(super) const fn stream_len(&self) -> u32 {
        self.stream_len
    }

    /// Returns the window in bytes that all streams share.
    pub(super) const fn connection_len(&self) -> u32 {
        self.stream_len * self.stream_count
    }

    /// Adds a window for each open upload that has none, as far as memory is free. Does nothing until a request has shown
    /// a signature or a right.
    pub(super) fn widen<S>(
        &mut self,
        meter: &UploadMeter,
        requests: &ConnectionUse,
        connection: &mut Connection<S, Bytes>,
    ) where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let open_count = meter.open_count.load(Ordering::Relaxed).min(MAX_STREAMS);
        while self.stream_count < open_count
            && requests.has_holder()
            && fits(self.stream_len, self.stream_count + 1)
            && let Some(reservation) = self.memory.reserve(self.stream_len)
        {
            self.stream_count += 1;
            self.reservations.push(reservation);
            connection.set_target_window_size(self.connection_len());
        }
    }

    /// Enlarges the windows of `connection` if they are about to limit its uploads, and memory is free.
    pub(super) fn adjust<S>(&mut self, meter: &UploadMeter, connection: &mut Connection<S, Bytes>)
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        if self.measure_trip_len(meter) < u128::from(self.stream_len / 3) {
            return;
        }
        let stream_len = self.stream_len * GROWTH_FACTOR;
        if fits(stream_len, self.stream_count)
            && stream_len <= STREAM_LEN_MAX
            && let Some(reservation) = self.memory.reserve((GROWTH_FACTOR - 1) * self.connection_len())
            // This fails until the client has acknowledged the previous step.
            && connection.set_initial_window_size(stream_len).is_ok()
        {
            self.stream_len = stream_len;
            self.reservations.push(reservation);
            connection.set_target_window_size(self.connection_len());
        }
    }

    /// Returns whether the windows hold scarce memory, although the uploads since the last call would have fitted
    /// into the initial window.
    pub(super) fn check_waste(&mut self, meter: &UploadMeter) -> bool {
        let earlier_len = std::mem::replace(&mut self.checked_len, meter.read_len());
        self.checked_len - earlier_len < u64::from(INITIAL_STREAM_LEN)
            && !self.reservations.is_empty()
            && self.memory.free_len() < self.memory.total_len / 2
    }

    /// Returns the number of bytes that are currently read per round trip, or less. It is 0 until a round trip has
    /// been measured.
    fn measure_trip_len(&mut self, meter: &UploadMeter) -> u128 {
        let round_trip = meter.round_trip.lock().unwrap_or_default();
        let interval = round_trip.max(MEASURING_INTERVAL_MIN);
        let now = timer_now();
        let read_len = meter.read_len();
        let (started_at, earlier_len) = self.measured_since;
        let elapsed = now.saturating_duration_since(started_at);
        if elapsed >= interval {
            self.measured_since = (now, read_len);
        }
        u128::from(read_len - earlier_len) * round_trip.as_micros()
            / elapsed.max(interval).as_micros()
    }
}

/// Whether a connection's window can hold these. It has 31 bits. Source: RFC 9113, section 6.9.1.
fn fits(stream_len: u32, stream_count: u32) -> bool {
    u64::from(stream_len) * u64::from(stream_count) < 1 << 31
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_for_windows_follows_the_machine() {
        for (memory_mib, share_mib) in [(256, 0), (512, 0), (1024, 32), (512 << 10, 32_736)] {
            let memory = WindowMemory::new(memory_mib << 20);
            assert_eq!(memory.free_len(), share_mib << 20);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn burst_of_a_near_client_does_not_count_as_one_round_trip() {
        for (round_trip_us, trip_len) in [(100, 10_000), (20_000, 1_000_000)] {
            let meter = UploadMeter::default();
            let mut windows = Windows::new(false, WindowMemory::new(0));
            meter.read_len.fetch_add(1_000_000, Ordering::Relaxed);
            assert_eq!(windows.measure_trip_len(&meter), 0);
            meter.record_round_trip(Duration::from_micros(round_trip_us));
            meter.record_round_trip(Duration::from_secs(5));
            assert_eq!(windows.measure_trip_len(&meter), trip_len);
        }
    }
}
