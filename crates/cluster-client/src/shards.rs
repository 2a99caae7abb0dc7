//! Client that reads and writes shards on the disks of storage nodes.
//!
//! A read returns bytes together with the hashes that the disk stores for them. The caller must verify the
//! bytes, unless [`FrameStream::is_verified`]: this client never inspects them, and does no erasure coding.

mod compute;
mod digests;
mod disks;
mod error;
mod hangs;
mod health;
mod reader;
mod repair;
mod writer;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::channel::Channel;
use cairn_rpc::identity::CallerIdentity;
use cairn_rpc::proto::storage::storage_client::StorageClient;
use cairn_rpc::proto::storage::{
    AdvanceEpochRequest, DescribeRequest, DiskSummary as DiskSummaryMessage, ListBlobsRequest,
    PinBlobsRequest, RemoveBlobsRequest,
};
use cairn_rpc::server::MAX_MESSAGE_LEN;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Mutex, SharedClock, Tasks};
use cairn_types::cluster::{DiskHealth, StorageNode};
use cairn_types::id::{BlobId, DiskId, Epoch, NodeId, PlacementGroupId};
use futures::future::BoxFuture;
use tonic::Request;
use tonic::service::interceptor::InterceptedService;

use crate::meta::is_connect_error;
use crate::outages::OutageLog;
use crate::peers::{CONNECTIONS_MAX, DESCRIPTION_SLOT, Peers};
use crate::topology::{Layout, TopologyCache};

pub use cairn_rpc::proto::storage::SharedDisk;
pub use compute::{CellRange, DecodedCells, Decoding, EncryptedPiece, ReducedCells, ShardAddress};
pub use disks::{
    AddDiskError, AddedDisk, DiskLatency, Latency, ScrubProgress, slow_among, slow_disks,
};
pub use error::{ShardError, ShardErrorKind};
pub use hangs::{HUNG_GRACE, LATE_GRACE, hang_reason, mark_hung};
use health::KnownDisks;
pub use reader::{FrameCheck, FrameStream, Frames, RequestedFrames, ShardList};
pub use repair::{
    BATCH_LEN_MAX, BATCH_SHARDS_MAX, Rebuild, Rebuilt, RequestedCell, RootedShard,
    SOURCE_CELLS_LEN_MAX, SourceCell, batch_len,
};
pub use writer::{Cell, CellSender, ShardHeader};

type NodeStub = StorageClient<InterceptedService<Channel, CallerIdentity>>;

/// Timeout of a small request to one disk: long enough for a sync on a busy disk.
const SMALL_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of a request for a node's description. The node replies without waiting for stalled disks.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of blobs per request. Longer lists are split.
const BLOBS_PER_REQUEST: usize = 1000;

/// Status and space usage of a disk, as reported by its node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskSummary {
    /// Id from the disk's label.
    pub disk: DiskId,
    /// Directory of the disk on its node.
    pub path: String,
    /// Reason why the disk is out of service; `None` if it is in service.
    pub out_of_service: Option<String>,
    /// Size in bytes.
    pub capacity_bytes: u64,
    /// Free space for shards in bytes.
    pub available_bytes: u64,
    /// Number of bytes in shards that have not been removed.
    pub live_bytes: u64,
    /// Number of bytes in removed shards whose space is not reclaimed yet.
    pub removed_bytes: u64,
    /// Number of stored cells that reads or the scrub have found damaged.
    pub damaged_cells: u64,
    /// Health as the node sees it. A disk that is being opened, or has hung for less than two minutes, is out of
    /// service without being `Failed`.
    pub health: DiskHealth,
    /// Cause of `health`; empty for `In`.
    pub health_reason: String,
    /// Latency in the last few probes; `None` if the disk has not been probed yet.
    pub latency: Option<DiskLatency>,
    /// Age of the oldest operation that has not returned.
    pub delay: Duration,
    /// Longest `delay` of the last 10 to 20 s.
    pub peak_delay: Duration,
    /// Whether the disk is out of service because it hangs, or has yet to recover from a hang.
    pub is_hung: bool,
    /// Position and findings of the periodic verification of all frames.
    pub scrub: ScrubProgress,
}

/// Shard of a blob as listed by its disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardSummary {
    /// Blob that the shard belongs to.
    pub blob: BlobId,
    /// Number of the shard in the blob, from 0.
    pub shard: u8,
    /// Number of cells.
    pub stripe_count: u32,
    /// Number of bytes that the shard takes up on the disk.
    pub stored_bytes: u64,
    /// Hash of all frame hashes.
    pub root: [u8; 16],
    /// Whether the shard is removed and its space not reclaimed yet.
    pub is_removed: bool,
    /// Stripes whose cells are known to be damaged or missing, ascending.
    pub damaged_stripes: Vec<u32>,
}

/// Client for all disks of a cluster. Clones share the connections and the known state of disks.
#[derive(Clone)]
pub struct ShardClient {
    peers: Peers,
    topology: TopologyCache,
    health: Arc<KnownDisks>,
    read_graces: Arc<Mutex<HashMap<NodeId, Duration>>>,
}

/// Reply of a storage node to a `Describe` request: its disks and their status.
#[derive(Debug)]
pub struct NodeDescription {
    /// Disks whose label the node has read, so that their ids are known.
    pub disks: Vec<DiskSummary>,
    /// Configured directories that have no readable disk label, as pairs of path and reason.
    pub unlabelled: Vec<(String, String)>,
    /// Disks that would fail together with another one of the node.
    pub shared_disks: Vec<SharedDisk>,
    /// Whether all disks are in service, and none is about to be late.
    are_all_prompt: bool,
    /// Whether the node is about to stop, so that writes should avoid it.
    is_stopping: bool,
    /// Time for which removed shards stay readable.
    read_grace: Duration,
}

impl ShardClient {
    /// Creates a client for the disks in `topology`.
    pub fn new(peers: Peers, topology: TopologyCache, clock: SharedClock) -> Self {
        Self {
            peers,
            topology,
            health: Arc::new(KnownDisks::new(clock)),
            read_graces: Arc::default(),
        }
    }

    /// Returns a client with the same connections, whose failures and delays do not make this one avoid a disk.
    #[must_use]
    pub fn detached(&self) -> Self {
        Self {
            health: Arc::new(self.health.empty()),
            ..self.clone()
        }
    }

    /// Replaces the known state of all disks by that of another client.
    pub fn adopt_states(&self, other: &Self) {
        self.health.adopt(&other.health);
    }

    /// Starts the task that queries the state of all disks, so that requests avoid unavailable ones. The
    /// interval is two seconds. It is shorter while a node does not reply or reports a disk out of service, and
    /// longer while this process uses no disk. The task also logs the outages of nodes.
    pub fn watch(&self, tasks: &Tasks) {
        let client = self.clone();
        tasks.spawn_essential("watch disks", async move {
            let outages = OutageLog::new("storage");
            let interval = Interval::Beat(health::REFRESH_INTERVAL);
            let job =
                Job::new("find available disks", interval, NoGroups, DiskNeed::None).at_once();
            job.repeat((client, outages), |(client, outages), run| {
                Box::pin(async move {
                    let are_all_prompt = client.refresh_health(outages).await;
                    if !are_all_prompt {
                        run.wait_next(Interval::Beat(health::UNAVAILABLE_REFRESH_INTERVAL));
                    } else if client.health.is_idle() {
                        run.wait_next(Interval::Beat(health::IDLE_REFRESH_INTERVAL));
                    }
                    Ok(Outcome::Done)
                })
            })
            .await;
        });
    }

    /// Queries the nodes of the disks that writes avoid, so that a disk that has just come into service is used
    /// at once. Takes at most half a second.
    pub fn recheck_unwritable(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let layout = self.topology.current();
            let disks = layout.topology().disks.iter();
            let avoided = disks.filter(|disk| !self.is_writable(disk.id));
            let ids: BTreeSet<NodeId> = avoided.map(|disk| disk.node).collect();
            let nodes = layout.topology().nodes.iter();
            let queries = nodes
                .filter(|node| ids.contains(&node.id))
                .map(|node| self.refresh_node(&layout, node));
            let queries = futures::future::join_all(queries);
            // A node that is late keeps its known state.
            drop(tokio::time::timeout(health::UNAVAILABLE_REFRESH_INTERVAL, queries).await);
        })
    }

    /// Returns whether a write to the disk is likely to succeed: it is not known to be unavailable, out of
    /// service, late, full, read-only or on a node that is about to stop.
    pub fn is_writable(&self, disk: DiskId) -> bool {
        self.health.is_writable(disk)
    }

    /// Returns whether the disk may well hang: it was late a short time ago, or another disk of its node has just
    /// become so. Writes should go to it only if that improves their protection.
    pub fn is_doubtful(&self, disk: DiskId) -> bool {
        self.health.is_doubtful(disk)
    }

    /// Returns whether the disk is missing or out of service, rather than only late or full.
    pub fn is_away(&self, disk: DiskId) -> bool {
        self.health.is_away(disk)
    }

    /// Returns whether the disk's latency is far above that of the other disks. Such a disk still takes
    /// writes, but they should go to it only if they need it for a quorum.
    pub fn is_slow(&self, disk: DiskId) -> bool {
        self.health.is_slow(disk)
    }

    /// Returns whether each read costs the disk milliseconds, so that adjacent cells are best requested together.
    pub fn seeks_slowly(&self, disk: DiskId) -> bool {
        self.health.seeks_slowly(disk)
    }

    /// Returns the last reported size of a disk's live shards in bytes, or 0 before the first report.
    pub fn live_bytes(&self, disk: DiskId) -> u64 {
        self.health.live_bytes(disk)
    }

    /// Returns the last reported free space of a disk in bytes, or `None` before the first report.
    pub fn available_bytes(&self, disk: DiskId) -> Option<u64> {
        self.health.available_bytes(disk)
    }

    /// Returns the time for which removed shards stay readable, unless their disk is full. This is the
    /// shortest time that any node has reported, or `None` if no node has reported one.
    pub fn read_grace(&self) -> Option<Duration> {
        let graces = self.read_graces.lock();
        graces.values().min().copied()
    }

    /// Returns the maximum number of open connections: those of each disk, up to a limit for each node.
    pub fn connection_count(&self) -> usize {
        let layout = self.topology.current();
        let topology = layout.topology();
        let per_disk = self.peers.connections_per_disk(&layout);
        let nodes = topology.nodes.iter().map(|node| {
            let disks = topology.disks.iter().filter(|disk| disk.node == node.id);
            // One more connection serves the queries of the node's state.
            (disks.count() * per_disk).min(CONNECTIONS_MAX) + 1
        });
        nodes.sum()
    }

    /// Returns whether the disk's node runs, but takes no new shards because it is about to stop.
    pub fn is_stopping(&self, disk: DiskId) -> bool {
        self.health.is_stopping(disk)
    }

    /// Returns whether the disk is in service, but known to have no room for new shards.
    pub fn is_full(&self, disk: DiskId) -> bool {
        self.health.is_full(disk)
    }

    /// Returns whether a read from the disk is likely to finish soon: it is not known to be unavailable, out
    /// of service, late or slow.
    pub fn is_readable(&self, disk: DiskId) -> bool {
        self.health.is_readable(disk)
    }

    /// Returns whether the disk is known to be late. Writes should then wait less for it.
    pub fn is_late(&self, disk: DiskId) -> bool {
        self.health.is_late(disk)
    }

    /// Records that a write left out the disk because it was late. Requests avoid the disk until its node has
    /// reported it as prompt for a while.
    pub fn report_late_write(&self, disk: DiskId) {
        let layout = self.topology.current();
        let disks = &layout.topology().disks;
        let node = layout.disk(disk).map(|disk| disk.node);
        // The disks of a node often hang together. But writes cannot do without all disks of the only node.
        let is_single = disks.iter().all(|other| Some(other.node) == node);
        let siblings = disks
            .iter()
            .filter(|other| !is_single && other.id != disk && Some(other.node) == node);
        self.health
            .record_late(disk, siblings.map(|other| other.id));
    }

    /// Records whether a read from the disk was late. After several late reads in a row, reads avoid the disk
    /// for a while. Reads that are late at the same time count as one.
    pub fn report_read(&self, disk: DiskId, is_late: bool) {
        self.health.record_read(disk, is_late);
    }

    /// Tombstones the shards of blobs on one disk. Durable when this returns. Unknown blobs are ignored.
    ///
    /// # Errors
    /// When the disk did not confirm all blobs. Some may be removed then.
    pub fn remove_blobs<'a>(
        &'a self,
        disk: DiskId,
        blobs: &'a [BlobId],
    ) -> BoxFuture<'a, Result<(), ShardError>> {
        Box::pin(async move {
            for page in blobs.chunks(BLOBS_PER_REQUEST) {
                let request = small_request(RemoveBlobsRequest {
                    disk: id_bytes(disk),
                    blobs: page.iter().map(blob_bytes).collect(),
                });
                let reply = self.stub_of(disk)?.remove_blobs(request).await;
                self.record_reply(disk, reply)?;
            }
            Ok(())
        })
    }

    /// Pins blobs on a disk: for `lease`, the disk does not reuse their space, even if they are removed.
    ///
    /// # Errors
    /// When the disk did not confirm all blobs.
    pub fn pin_blobs<'a>(
        &'a self,
        disk: DiskId,
        blobs: &'a [BlobId],
        lease: Duration,
    ) -> BoxFuture<'a, Result<(), ShardError>> {
        Box::pin(async move {
            for page in blobs.chunks(BLOBS_PER_REQUEST) {
                let request = small_request(PinBlobsRequest {
                    disk: id_bytes(disk),
                    blobs: page.iter().map(blob_bytes).collect(),
                    lease_ms: u32::try_from(lease.as_millis()).unwrap_or(u32::MAX),
                });
                let reply = self.stub_of(disk)?.pin_blobs(request).await;
                self.record_reply(disk, reply)?;
            }
            Ok(())
        })
    }

    /// Lists the shards on a disk in the order of blob ids, beginning after blob `after`. If
    /// `placement_group` is given, lists only the shards of that group.
    ///
    /// # Errors
    /// When the disk did not reply.
    pub fn list_blobs(
        &self,
        disk: DiskId,
        after: Option<BlobId>,
        placement_group: Option<PlacementGroupId>,
    ) -> BoxFuture<'_, Result<ShardList, ShardError>> {
        let request = ListBlobsRequest {
            disk: id_bytes(disk),
            after: after.as_ref().map_or_default(blob_bytes),
            placement_group: placement_group.map_or(0, PlacementGroupId::get),
            by_placement_group: placement_group.is_some(),
            skipped_groups: Vec::new(),
        };
        self.start_list(disk, request)
    }

    /// Returns the first shards after the blob `after` in placement groups of which the disk is no member; none at
    /// the end of the list.
    ///
    /// # Errors
    /// When the disk did not return its list.
    pub async fn list_other_groups(
        &self,
        layout: &Layout,
        disk: DiskId,
        after: Option<BlobId>,
    ) -> Result<Vec<ShardSummary>, ShardError> {
        let request = ListBlobsRequest {
            disk: id_bytes(disk),
            after: after.as_ref().map_or_default(blob_bytes),
            skipped_groups: layout
                .groups_on(disk)
                .map(|(group, _)| group.id.get())
                .collect(),
            ..ListBlobsRequest::default()
        };
        let mut list = self.start_list(disk, request).await?;
        Ok(list.next().await?.unwrap_or_default())
    }

    fn start_list(
        &self,
        disk: DiskId,
        request: ListBlobsRequest,
    ) -> BoxFuture<'_, Result<ShardList, ShardError>> {
        Box::pin(async move {
            let mut stub = self.stub_of(disk)?;
            let reply = tokio::time::timeout(SMALL_REQUEST_TIMEOUT, stub.list_blobs(request))
                .await
                .map_err(|_| ShardError::late(disk))?;
            Ok(ShardList {
                messages: self.record_reply(disk, reply)?,
                client: self.clone(),
                disk,
            })
        })
    }

    /// Makes a disk refuse new writes to a placement group with an epoch below `epoch`. Durable when this
    /// returns. Returns the number of such writes that began earlier and may still finish.
    ///
    /// # Errors
    /// When the disk did not confirm the epoch.
    pub fn advance_epoch(
        &self,
        disk: DiskId,
        placement_group: PlacementGroupId,
        epoch: Epoch,
    ) -> BoxFuture<'_, Result<u32, ShardError>> {
        Box::pin(async move {
            let request = small_request(AdvanceEpochRequest {
                disk: id_bytes(disk),
                placement_group: placement_group.get(),
                epoch: epoch.get(),
            });
            let reply = self.stub_of(disk)?.advance_epoch(request).await;
            Ok(self.record_reply(disk, reply)?.open_writes)
        })
    }

    /// Returns the disks of a node, except those whose label it cannot read.
    ///
    /// # Errors
    /// When the node did not reply, or reported an invalid disk id.
    pub async fn describe(&self, node: &StorageNode) -> Result<Vec<DiskSummary>, ShardError> {
        Ok(self.query_description(node).await?.disks)
    }

    /// Returns the disks of a node, and its directories that contain no usable disk.
    ///
    /// # Errors
    /// When the node did not reply, or reported an invalid disk id.
    pub fn query_description<'a>(
        &'a self,
        node: &'a StorageNode,
    ) -> BoxFuture<'a, Result<NodeDescription, ShardError>> {
        Box::pin(async move {
            let no_disk = DiskId::new(0);
            let mut stub = self
                .route(node, DESCRIPTION_SLOT)
                .map(storage_stub)
                .ok_or_else(|| ShardError::unavailable(no_disk, "the node has no valid address"))?;
            let mut request = Request::new(DescribeRequest {});
            request.set_timeout(DESCRIBE_TIMEOUT);
            let reply = stub.describe(request).await;
            let reply = reply.map_err(|status| ShardError::from_status(no_disk, &status))?;
            let reply = reply.into_inner();
            let are_all_prompt = reply.disks.iter().all(|disk| {
                disk.in_service && Duration::from_millis(disk.delay_ms.into()) < LATE_GRACE / 2
            });
            let unlabelled = reply.disks.iter().filter(|disk| disk.disk.is_empty());
            let unlabelled = unlabelled
                .map(|disk| {
                    // On the wire, the reason is a whole error, which may begin with the path.
                    let reason = disk.reason.trim_start_matches(&format!("{}: ", disk.path));
                    (disk.path.clone(), reason.to_owned())
                })
                .collect();
            let disks = reply.disks.into_iter();
            let labelled = disks.filter(|disk| !disk.disk.is_empty());
            Ok(NodeDescription {
                disks: labelled.map(disk_summary).collect::<Result<_, _>>()?,
                unlabelled,
                shared_disks: reply.shared_disks,
                are_all_prompt,
                is_stopping: reply.is_stopping,
                read_grace: Duration::from_millis(reply.read_grace_ms),
            })
        })
    }

    /// Returns the gRPC stub through which a disk is reached.
    fn stub_of(&self, disk: DiskId) -> Result<NodeStub, ShardError> {
        self.route_to(disk).map(storage_stub)
    }

    /// Returns the channel through which a disk is reached, and the identity for calls to its node.
    ///
    /// # Errors
    /// When the topology lacks the disk, or a valid address of its node.
    pub fn route_to(&self, disk: DiskId) -> Result<(Channel, CallerIdentity), ShardError> {
        let layout = self.topology.current();
        let place = layout
            .node_of(disk)
            .zip(self.peers.next_slot(&layout, disk));
        let route = place.and_then(|(node, slot)| self.route(node, slot));
        route.ok_or_else(|| ShardError::unavailable(disk, "the topology has no node address"))
    }

    fn route(&self, node: &StorageNode, slot: usize) -> Option<(Channel, CallerIdentity)> {
        Some((self.peers.channel(node, slot)?, self.peers.caller(node.id)))
    }

    /// Unwraps a disk's reply. If it is an error, also records the failure in the disk's health state.
    fn record_reply<T>(
        &self,
        disk: DiskId,
        reply: Result<tonic::Response<T>, tonic::Status>,
    ) -> Result<T, ShardError> {
        reply
            .map(tonic::Response::into_inner)
            .map_err(|status| self.record_failure(disk, &status))
    }

    fn record_failure(&self, disk: DiskId, status: &tonic::Status) -> ShardError {
        let error = ShardError::from_status(disk, status);
        match error.kind {
            ShardErrorKind::Full => self.health.record_full(disk),
            _ if is_connect_error(status) => self.record_unreachable(disk),
            // If the status has a source error, this process created the status because the connection broke.
            _ if std::error::Error::source(status).is_some() => {
                self.health.record_unavailable(disk);
            }
            // Usually the disk is out of service. The node's description will show when it is back.
            ShardErrorKind::Unavailable => self.health.record_unavailable(disk),
            ShardErrorKind::Unknown => self.health.record_failure(disk),
            ShardErrorKind::Missing
            | ShardErrorKind::Damaged
            | ShardErrorKind::Stale
            | ShardErrorKind::Malformed => {}
        }
        error
    }

    /// Records that a disk's node could not be reached, which makes all disks of the node unavailable.
    fn record_unreachable(&self, disk: DiskId) {
        let layout = self.topology.current();
        self.health.record_unavailable(disk);
        if let Some(disk) = layout.disk(disk) {
            self.record_node_unavailable(&layout, disk.node);
        }
    }

    fn record_node_unavailable(&self, layout: &Layout, node: NodeId) {
        let disks = layout.topology().disks.iter();
        for disk in disks.filter(|disk| disk.node == node) {
            self.health.record_unavailable(disk.id);
        }
    }

    /// Queries the state of all disks. Returns whether every node replied and has all its disks in service.
    async fn refresh_health(&self, outages: &OutageLog) -> bool {
        let layout = self.topology.current();
        let queries = layout.topology().nodes.iter().map(|node| async {
            let described = self.refresh_node(&layout, node).await;
            if !node.is_replaced(&layout.topology().nodes) {
                let reason = described.as_ref().err().map(|error| &error.reason);
                outages.record(&node.name, &node.address, reason);
            }
            described.ok()
        });
        // A node that does not reply prolongs the round. Disks of other nodes must not stay avoided for that long.
        let mut queries = std::pin::pin!(futures::future::join_all(queries));
        let descriptions = loop {
            match tokio::time::timeout(health::UNAVAILABLE_REFRESH_INTERVAL, &mut queries).await {
                Ok(descriptions) => break descriptions,
                Err(_) => self.recheck_unwritable().await,
            }
        };
        let disks = descriptions.iter().flatten().flat_map(|node| &node.disks);
        self.health.record_latencies(&disks.collect::<Vec<_>>());
        descriptions
            .iter()
            .all(|node| node.as_ref().is_some_and(|node| node.are_all_prompt))
    }

    /// Queries and records the state of a node's disks. Cancel safe.
    async fn refresh_node(
        &self,
        layout: &Layout,
        node: &StorageNode,
    ) -> Result<NodeDescription, ShardError> {
        let queried_at = self.health.now();
        let description = self.query_description(node).await.inspect_err(|error| {
            tracing::debug!(node = %node.id, %error, "failed to query a storage node");
            self.record_node_unavailable(layout, node.id);
            // A node that refuses connections is down, and is used again as soon as it is back.
            if self.health.now() >= queried_at + LATE_GRACE {
                let disks = layout.topology().disks.iter();
                for disk in disks.filter(|disk| disk.node == node.id) {
                    self.health.record_late(disk.id, []);
                }
            }
        })?;
        let disks = &description.disks;
        self.health.record_description(disks, queried_at);
        self.health.record_stopping(disks, description.is_stopping);
        self.record_missing_disks(layout, node.id, disks);
        self.read_graces
            .lock()
            .insert(node.id, description.read_grace);
        Ok(description)
    }

    /// Marks as unavailable the disks that are registered for `node` but not reported, such as replaced ones.
    fn record_missing_disks(&self, layout: &Layout, node: NodeId, reported: &[DiskSummary]) {
        for disk in &layout.topology().disks {
            if disk.node == node && reported.iter().all(|summary| summary.disk != disk.id) {
                self.health.record_unavailable(disk.id);
            }
        }
    }
}

impl std::fmt::Debug for ShardClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShardClient").finish_non_exhaustive()
    }
}

fn storage_stub((channel, caller): (Channel, CallerIdentity)) -> NodeStub {
    StorageClient::with_interceptor(channel, caller)
        .max_decoding_message_size(MAX_MESSAGE_LEN)
        .max_encoding_message_size(MAX_MESSAGE_LEN)
}

fn small_request<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(SMALL_REQUEST_TIMEOUT);
    request
}

fn id_bytes(disk: DiskId) -> bytes::Bytes {
    cairn_rpc::bytes::from_u128(disk.get())
}

fn blob_bytes(blob: &BlobId) -> bytes::Bytes {
    cairn_rpc::bytes::from_u128(blob.get())
}

fn disk_summary(message: DiskSummaryMessage) -> Result<DiskSummary, ShardError> {
    let disk = cairn_rpc::bytes::disk(&message.disk)
        .map_err(|status| ShardError::from_status(DiskId::new(0), &status))?;
    Ok(DiskSummary {
        disk,
        health: disks::health_of(&message),
        health_reason: message.health_reason,
        latency: message.latency.map(Into::into),
        delay: Duration::from_millis(message.delay_ms.into()),
        peak_delay: Duration::from_millis(message.peak_delay_ms.into()),
        is_hung: message.is_hung,
        scrub: message.scrub.map_or_default(Into::into),
        path: message.path,
        out_of_service: (!message.in_service).then_some(message.reason),
        capacity_bytes: message.capacity_bytes,
        available_bytes: message.available_bytes,
        live_bytes: message.live_bytes,
        removed_bytes: message.removed_bytes,
        damaged_cells: message.damaged_cells,
    })
}
