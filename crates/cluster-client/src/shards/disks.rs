//! Latency and scrub progress of disks as their nodes report them, and the calls that add a disk to a node.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_rpc::channel::Channel;
use cairn_rpc::identity::CallerIdentity;
use cairn_rpc::proto::disks::AddDiskRequest;
use cairn_rpc::proto::disks::disks_client::DisksClient;
use cairn_rpc::proto::storage as proto;
use cairn_runtime::millis;
use cairn_types::cluster::{DiskHealth, StorageNode};
use cairn_types::id::DiskId;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use tonic::service::interceptor::InterceptedService;
use tonic::{Code, Request, Status};

use super::{DiskSummary, ShardClient};

/// Latency up to which a disk never becomes slow.
const SLOW_MIN: Duration = Duration::from_millis(30);

/// Like `SLOW_MIN`, for a hard disk. Its probe may wait for a dozen seeks while the other disks are idle, or are SSDs.
const HARD_DISK_SLOW_MIN: Duration = Duration::from_millis(300);

/// Factor by which a disk's latency must exceed the median of the other disks for the disk to become slow.
const SLOW_FACTOR: u32 = 5;

/// Like `SLOW_FACTOR`, for a slow disk to stay slow.
const STILL_SLOW_FACTOR: u32 = 3;

/// Time that the fastest hard disks take to reach a block.
const SEEK_TIME_MIN: Duration = Duration::from_millis(4);

/// Timeout for labelling and opening a disk.
const ADD_TIMEOUT: Duration = Duration::from_mins(1);

type DisksStub = DisksClient<InterceptedService<Channel, CallerIdentity>>;

/// Time that one operation took in the last few probes of a disk. All disks get the same operations, so the times
/// are comparable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Latency {
    /// Time in the fastest probe.
    pub lowest: Duration,
    /// Time in the slowest probe.
    pub highest: Duration,
}

/// Results of the recent probes of a disk, for syncs and for reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskLatency {
    /// Latency of writing and syncing one block.
    pub sync: Latency,
    /// Latency of reading one block from the medium.
    pub read: Latency,
    /// Whether even the fastest sync took as long as on a hard disk.
    pub is_hard_disk: bool,
}

impl DiskLatency {
    /// Returns whether the disk is a hard disk, or has taken as long as one for a block in all recent probes.
    pub(super) fn seeks_slowly(&self) -> bool {
        self.is_hard_disk || self.read.lowest >= SEEK_TIME_MIN
    }
}

/// Progress of the scrub of one disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ScrubProgress {
    /// Time within which the disk is scrubbed once; `None` if the disk is not scrubbed.
    pub period: Option<Duration>,
    /// Whether a pass has begun and not finished.
    pub is_running: bool,
    /// Whether damage has called for a pass that has not ended, so that the disk may have more.
    pub is_unconfirmed: bool,
    /// Bytes that the running or the last pass has verified.
    pub verified_bytes: u64,
    /// Damaged cells that the running or the last pass has found.
    pub damaged_cells: u64,
    /// End of the last complete pass, by the node's clock.
    pub finished: Option<Timestamp>,
    /// Value of `Controls::scrub_requested` when the last complete pass began.
    pub served_request: Option<Timestamp>,
    /// Recent rate of the scrub without its pauses; 0 until it is measured.
    pub read_bytes_per_second: u64,
}

/// Disk that a node has brought into service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddedDisk {
    /// Id from the disk's label.
    pub disk: DiskId,
    /// Whether the directory was labelled by this request.
    pub is_new: bool,
}

/// Reason why a disk was not added.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AddDiskError {
    /// The node cannot use the directory.
    #[error("{0}")]
    Refused(String),
    /// The node did not reply, and may still add the disk.
    #[error("{0}")]
    Unknown(String),
}

impl Latency {
    /// Returns the latency below which a slow disk is healthy again, whatever the latency of the other disks.
    pub const fn recovered(is_hard_disk: bool) -> Duration {
        Duration::from_millis(if is_hard_disk { 200 } else { 20 })
    }

    /// Returns whether the latency is far above `usual`. A disk becomes slow only if all its recent probes
    /// were, and recovers only if none was.
    fn is_slow(self, usual: Duration, was_slow: bool, is_hard_disk: bool) -> bool {
        if was_slow {
            self.highest >= Self::recovered(is_hard_disk).max(usual * STILL_SLOW_FACTOR)
        } else {
            let min = if is_hard_disk {
                HARD_DISK_SLOW_MIN
            } else {
                SLOW_MIN
            };
            self.lowest > min.max(usual * SLOW_FACTOR)
        }
    }
}

/// Returns the disks that are much slower than the others, each with the reason. `was_slow` reports the last
/// verdict about a disk, which changes only if the latency is clearly on the other side.
///
/// A disk is compared with the slowest recent probes of the others. So if all disks slow down together, as on
/// an overloaded machine, none counts as slow. Cost: sorts the disks twice.
pub fn slow_disks(
    disks: &[(DiskId, DiskLatency)],
    was_slow: impl Fn(DiskId) -> bool,
) -> BTreeMap<DiskId, String> {
    let reads: Vec<_> = disks
        .iter()
        .map(|(id, one)| (*id, one.read, one.is_hard_disk))
        .collect();
    let syncs: Vec<_> = disks
        .iter()
        .map(|(id, one)| (*id, one.sync, one.is_hard_disk))
        .collect();
    let mut slow = BTreeMap::new();
    for (operation, mut latencies) in [("read", reads), ("sync", syncs)] {
        latencies.sort_by_key(|(_, latency, _)| latency.highest);
        for (rank, (disk, latency, is_hard_disk)) in latencies.iter().enumerate() {
            // Position of the upper median among the other disks.
            let middle = (latencies.len() - 1) / 2;
            let Some((_, median, _)) = latencies.get(middle + usize::from(rank <= middle)) else {
                continue;
            };
            if latency.is_slow(median.highest, was_slow(*disk), *is_hard_disk) {
                let own = latency.highest.as_millis();
                let usual = median.highest.as_millis() + 1;
                let reason = format!(
                    "a {operation} takes up to {own} ms, but less than {usual} ms on most other disks"
                );
                slow.insert(*disk, reason);
            }
        }
    }
    slow
}

/// Like [`slow_disks`], for the summaries of all disks of a cluster.
pub fn slow_among<'a>(
    summaries: impl IntoIterator<Item = &'a DiskSummary>,
    was_slow: impl Fn(DiskId) -> bool,
) -> BTreeMap<DiskId, String> {
    let summaries = summaries.into_iter();
    let probed = summaries.filter_map(|summary| Some((summary.disk, summary.latency?)));
    slow_disks(&probed.collect::<Vec<_>>(), was_slow)
}

impl ShardClient {
    /// Makes a node use the directory `path` as a disk. The node registers the disk shortly afterwards.
    /// `replaces` is a failed or missing disk of that node, which the node then stops reporting.
    ///
    /// # Errors
    /// See [`AddDiskError`].
    pub fn add_disk<'a>(
        &'a self,
        node: &'a StorageNode,
        path: &'a str,
        replaces: Option<DiskId>,
    ) -> BoxFuture<'a, Result<AddedDisk, AddDiskError>> {
        Box::pin(async move {
            let (mut stub, request) = self.disk_request(node, path, replaces)?;
            let reply = stub.add_disk(request).await?.into_inner();
            Ok(AddedDisk {
                disk: cairn_rpc::bytes::disk(&reply.disk)?,
                is_new: reply.is_new,
            })
        })
    }

    /// Makes a node check what `add_disk` would. Returns the disk that the directory holds already.
    ///
    /// # Errors
    /// See [`AddDiskError`], but nothing is ever changed.
    pub fn check_disk<'a>(
        &'a self,
        node: &'a StorageNode,
        path: &'a str,
        replaces: Option<DiskId>,
    ) -> BoxFuture<'a, Result<Option<DiskId>, AddDiskError>> {
        Box::pin(async move {
            let (mut stub, request) = self.disk_request(node, path, replaces)?;
            let held = stub.check_disk(request).await?.into_inner().disk;
            let held = (!held.is_empty()).then(|| cairn_rpc::bytes::disk(&held));
            Ok(held.transpose()?)
        })
    }

    fn disk_request(
        &self,
        node: &StorageNode,
        path: &str,
        replaces: Option<DiskId>,
    ) -> Result<(DisksStub, Request<AddDiskRequest>), AddDiskError> {
        let route = self.route(node, 0);
        let (channel, caller) =
            route.ok_or_else(|| AddDiskError::Refused("the node has no valid address".into()))?;
        let mut request = Request::new(AddDiskRequest {
            path: path.to_owned(),
            replaces: replaces.map_or_default(super::id_bytes),
        });
        request.set_timeout(ADD_TIMEOUT);
        Ok((DisksClient::with_interceptor(channel, caller), request))
    }
}

impl From<Status> for AddDiskError {
    fn from(status: Status) -> Self {
        match status.code() {
            Code::FailedPrecondition => Self::Refused(status.message().to_owned()),
            _ => Self::Unknown(status.message().to_owned()),
        }
    }
}

/// Returns the health in a summary.
pub(super) fn health_of(summary: &proto::DiskSummary) -> DiskHealth {
    match summary.health() {
        proto::DiskHealth::In => DiskHealth::In,
        proto::DiskHealth::Slow => DiskHealth::Slow,
        proto::DiskHealth::Full => DiskHealth::Full,
        proto::DiskHealth::ReadOnly => DiskHealth::ReadOnly,
        proto::DiskHealth::Unspecified | proto::DiskHealth::Failed => DiskHealth::Failed,
        proto::DiskHealth::Gone => DiskHealth::Gone,
    }
}

impl From<proto::DiskLatency> for DiskLatency {
    fn from(message: proto::DiskLatency) -> Self {
        let latency = |lowest: u32, highest: u32| Latency {
            lowest: Duration::from_micros(lowest.into()),
            highest: Duration::from_micros(highest.into()),
        };
        Self {
            sync: latency(message.lowest_sync_us, message.highest_sync_us),
            read: latency(message.lowest_read_us, message.highest_read_us),
            is_hard_disk: message.is_hard_disk,
        }
    }
}

impl From<DiskLatency> for proto::DiskLatency {
    fn from(latency: DiskLatency) -> Self {
        let micros = |time: Duration| u32::try_from(time.as_micros()).unwrap_or(u32::MAX);
        Self {
            lowest_sync_us: micros(latency.sync.lowest),
            highest_sync_us: micros(latency.sync.highest),
            lowest_read_us: micros(latency.read.lowest),
            highest_read_us: micros(latency.read.highest),
            is_hard_disk: latency.is_hard_disk,
        }
    }
}

impl From<proto::ScrubProgress> for ScrubProgress {
    fn from(message: proto::ScrubProgress) -> Self {
        Self {
            period: message.period_ms.map(Duration::from_millis),
            is_running: message.is_running,
            is_unconfirmed: message.is_unconfirmed,
            verified_bytes: message.verified_bytes,
            damaged_cells: message.damaged_cells,
            read_bytes_per_second: message.read_bytes_per_second,
            finished: message.finished_ms.map(Timestamp::from_millis),
            served_request: message.served_request_ms.map(Timestamp::from_millis),
        }
    }
}

impl From<ScrubProgress> for proto::ScrubProgress {
    fn from(progress: ScrubProgress) -> Self {
        Self {
            period_ms: progress.period.map(millis),
            is_running: progress.is_running,
            is_unconfirmed: progress.is_unconfirmed,
            verified_bytes: progress.verified_bytes,
            damaged_cells: progress.damaged_cells,
            read_bytes_per_second: progress.read_bytes_per_second,
            finished_ms: progress.finished.map(Timestamp::as_millis),
            served_request_ms: progress.served_request.map(Timestamp::as_millis),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lowest and highest latency of a sync, in milliseconds.
    type Millis = (u64, u64);

    #[test]
    fn only_a_disk_far_from_the_others_is_slow() {
        const FAST: Millis = (1, 2);
        let cases: [(&str, &[Millis], bool, &[u128]); 14] = [
            ("HDD, busy", &[(90, 400), FAST, FAST], false, &[]),
            ("HDD, failing", &[(400, 900), FAST, FAST], false, &[0]),
            ("HDD, recovered", &[(25, 90), FAST, FAST], true, &[]),
            ("20 IOPS", &[(50, 60), FAST, FAST], false, &[0]),
            ("two disks", &[FAST, (50, 60)], false, &[1]),
            (
                "a minority",
                &[(50, 60), (90, 90), FAST, FAST, FAST],
                false,
                &[0, 1],
            ),
            ("no peer", &[(900, 900)], false, &[]),
            (
                "a hard disk among SSDs",
                &[(12, 25), FAST, FAST],
                false,
                &[],
            ),
            ("one stall", &[(1, 5_000), FAST, FAST], false, &[]),
            ("overload", &[(400, 900), (90, 300), (200, 500)], false, &[]),
            (
                "start of an overload",
                &[(200, 300), (1, 250), (1, 90)],
                false,
                &[],
            ),
            ("between the limits", &[(22, 28), FAST, FAST], false, &[]),
            ("not yet recovered", &[(1, 28), FAST, FAST], true, &[0]),
            ("recovered", &[(1, 15), FAST, FAST], true, &[]),
        ];
        let latency = |(lowest, highest): Millis| Latency {
            lowest: Duration::from_millis(lowest),
            highest: Duration::from_millis(highest),
        };
        for (name, syncs, was_slow, expected) in cases {
            let disks = (0..).zip(syncs).map(|(id, sync)| {
                let sync = latency(*sync);
                let read = latency(FAST);
                let is_hard_disk = id == 0 && name.starts_with("HDD");
                (
                    DiskId::new(id),
                    DiskLatency {
                        sync,
                        read,
                        is_hard_disk,
                    },
                )
            });
            let slow = slow_disks(&disks.collect::<Vec<_>>(), |_| was_slow);
            let slow: Vec<u128> = slow.keys().map(|disk| disk.get()).collect();
            assert_eq!(slow, expected, "{name}");
        }
    }
}
