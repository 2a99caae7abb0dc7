//! Spreads the re-encoding of blobs over all metadata nodes.
//!
//! The worker that finds a blob keeps the progress, and passes only the copying to the node to which it has given
//! the least. If that node fails, the worker copies the blob itself. Of two copies, only
//! one can be committed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::TopologyCache;
use cairn_engine::{Engine, RecodeError, Recoded};
use cairn_runtime::{Metrics, Mutex, error_chain};
use cairn_types::id::{Epoch, NodeId, VersionId};
use cairn_types::object::Extent;
use cairn_types::storage_class::StorageClass;
use futures::future::BoxFuture;
use tokio::sync::Semaphore;

/// Number of blobs that a worker has each node re-encode at a time.
pub(crate) const BLOBS_PER_NODE: usize = 4;

/// Time for which a node gets no blobs after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Timeout for another node to re-encode a blob, which has up to 1 GiB.
const CALL_TIMEOUT: Duration = Duration::from_mins(10);

/// Function that runs [`Recoder::serve`] on another metadata node.
pub type CallRecoder = Arc<
    dyn Fn(
            NodeId,
            &Extent,
            StorageClass,
            Option<VersionId>,
            Epoch,
        ) -> BoxFuture<'static, Result<bool, String>>
        + Send
        + Sync,
>;

/// Re-encoder of blobs. Clones share their state.
#[derive(Clone)]
pub struct Recoder {
    pub(crate) engine: Engine,
    topology: TopologyCache,
    metrics: Metrics,
    /// Id of this node, and the way to the others; `None` on a single server.
    peers: Option<(NodeId, CallRecoder)>,
    loads: Arc<Mutex<BTreeMap<NodeId, NodeLoad>>>,
    /// Limit on the blobs that this node re-encodes for others.
    serving: Arc<Semaphore>,
}

#[derive(Default)]
struct NodeLoad {
    /// Each blob that the node is working on holds a clone.
    running: Arc<()>,
    /// Monotonic time at which the node got its last blob, so that idle nodes take turns.
    used_at: Duration,
    /// Monotonic time before which the node gets no blobs.
    resume_at: Duration,
}

impl Recoder {
    /// Creates a re-encoder that does all work in this process.
    pub fn new(engine: Engine, topology: TopologyCache, metrics: Metrics) -> Self {
        Self {
            engine,
            topology,
            metrics,
            peers: None,
            loads: Arc::default(),
            serving: Arc::new(Semaphore::new(BLOBS_PER_NODE)),
        }
    }

    /// Makes the node `own` share its work with the other metadata nodes of the topology.
    #[must_use]
    pub fn with_peers(mut self, own: NodeId, call: CallRecoder) -> Self {
        self.peers = Some((own, call));
        self
    }

    /// Re-encodes a blob for another node, whose topology has this epoch. Returns whether the blob was replaced.
    ///
    /// # Errors
    /// The cause on one line.
    pub fn serve(
        self,
        extent: Extent,
        class: StorageClass,
        only: Option<VersionId>,
        epoch: Epoch,
    ) -> BoxFuture<'static, Result<bool, String>> {
        Box::pin(async move {
            let _permit = self
                .serving
                .acquire()
                .await
                .map_err(|error| error_chain(&error))?;
            if self.topology.current().topology().epoch < epoch {
                self.topology
                    .refresh()
                    .await
                    .map_err(|error| error_chain(&error))?;
            }
            let recoded = self.recode_here(&extent, class, only).await;
            Ok(recoded.map_err(|error| error_chain(&error))? == Recoded::Replaced)
        })
    }

    /// Returns the number of nodes that take blobs now, at least 1.
    pub(crate) fn node_count(&self) -> usize {
        self.available(&self.loads.lock()).len().max(1)
    }

    /// Like `Engine::recode`, on any node. An error is always that of an attempt in this process.
    pub(crate) async fn recode(
        &self,
        extent: &Extent,
        class: StorageClass,
        only: Option<VersionId>,
    ) -> Result<Recoded, RecodeError> {
        let assigned = self.assign();
        if let (Some((node, _)), Some((own, call))) = (&assigned, &self.peers)
            && node != own
        {
            let calling = call(
                *node,
                extent,
                class,
                only,
                self.topology.current().topology().epoch,
            );
            let error = match tokio::time::timeout(CALL_TIMEOUT, calling).await {
                Ok(Ok(true)) => return Ok(Recoded::Replaced),
                Ok(Ok(false)) => return Ok(Recoded::Superseded),
                Ok(Err(error)) => error,
                Err(elapsed) => elapsed.to_string(),
            };
            self.record_failure(*node, &error);
        }
        self.recode_here(extent, class, only).await
    }

    /// Pauses a node. Of the blobs that fail together, only the first is logged.
    fn record_failure(&self, node: NodeId, error: &str) {
        let mut loads = self.loads.lock();
        let now = self.now();
        let load = loads.entry(node).or_default();
        if load.resume_at <= now {
            tracing::warn!(%node, %error, "another node failed to re-encode an object");
        }
        load.resume_at = now + RETRY_INTERVAL;
    }

    async fn recode_here(
        &self,
        extent: &Extent,
        class: StorageClass,
        only: Option<VersionId>,
    ) -> Result<Recoded, RecodeError> {
        let recoded = self.engine.recode(extent, class, only).await?;
        self.metrics
            .counter("cairn_worker_recoded_blobs_total", &[])
            .inc();
        Ok(recoded)
    }

    /// Chooses the node for a blob. The blob counts as its load until the result is dropped.
    fn assign(&self) -> Option<(NodeId, Arc<()>)> {
        let mut loads = self.loads.lock();
        let node = self.available(&loads).into_iter().min_by_key(|node| {
            loads
                .get(node)
                .map(|load| (Arc::strong_count(&load.running), load.used_at))
        })?;
        let load = loads.entry(node).or_default();
        load.used_at = self.now();
        Some((node, Arc::clone(&load.running)))
    }

    fn available(&self, loads: &BTreeMap<NodeId, NodeLoad>) -> Vec<NodeId> {
        let layout = self.topology.current();
        let now = self.now();
        let nodes = layout.topology().meta_nodes.iter().map(|node| node.id);
        nodes
            .filter(|node| loads.get(node).is_none_or(|load| load.resume_at <= now))
            .collect()
    }

    fn now(&self) -> Duration {
        self.engine.buckets().meta().clock().monotonic()
    }
}
