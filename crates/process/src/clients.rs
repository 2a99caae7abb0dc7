//! Clients of the metadata and storage roles, and the engine built on them.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cairn_admin::master_key::ClusterKeyList;
use cairn_client::{Buckets, MetaClient, Peers, ShardClient, TopologyCache};
use cairn_config::{BUDGET_BYTES_MIN, Config, RootCredentials};
use cairn_engine::{Dependencies, Engine};
use cairn_policy::SecretKey;
use cairn_runtime::net::TcpListener;
use cairn_runtime::{CpuPool, Metrics, SharedClock, Tasks, process};

/// Timeout for requests in flight to finish after a stop signal.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout for ending the remaining tasks, whose results are no longer needed.
pub(crate) const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout for background tasks to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Resources that the whole process shares: the clock, the metrics and the root of the task tree.
#[derive(Clone)]
pub(crate) struct ProcessContext {
    pub(crate) clock: SharedClock,
    pub(crate) metrics: Metrics,
    pub(crate) tasks: Tasks,
}

/// Clients of the other roles.
#[derive(Clone)]
pub(crate) struct Clients {
    pub(crate) context: ProcessContext,
    pub(crate) meta: MetaClient,
    pub(crate) topology: TopologyCache,
    pub(crate) shards: ShardClient,

    /// Sealed cluster keys, for the checks of the master key. The monitor refreshes them.
    pub(crate) cluster_keys: ClusterKeyList,
}

impl Clients {
    /// Creates the clients, and spawns background tasks in `tasks` that keep the topology and the disk states
    /// up to date.
    pub(crate) fn new(
        meta: MetaClient,
        topology: TopologyCache,
        peers: Peers,
        context: &ProcessContext,
        tasks: &Tasks,
    ) -> Self {
        topology.watch(tasks);
        let shards = ShardClient::new(peers, topology.clone(), Arc::clone(&context.clock));
        shards.watch(tasks);
        Self {
            context: context.clone(),
            cluster_keys: ClusterKeyList::new(meta.clone()),
            meta,
            topology,
            shards,
        }
    }

    /// Returns the maximum number of connections that the clients may open to the current nodes.
    pub(crate) fn connection_count(&self) -> usize {
        self.shards.connection_count() + self.meta.nodes().len()
    }

    /// Creates the engine for object I/O.
    pub(crate) fn engine(&self, config: &Config, tasks: &Tasks) -> Result<Engine> {
        let parts = self.engine_parts(process::cores(), tasks)?;
        Ok(Engine::new(parts, engine_config(config)))
    }

    /// Returns the parts of an engine that encodes and hashes on this number of threads.
    pub(crate) fn engine_parts(&self, threads: usize, tasks: &Tasks) -> Result<Dependencies> {
        Ok(Dependencies {
            buckets: Buckets::new(self.meta.clone()),
            shards: self.shards.clone(),
            topology: self.topology.clone(),
            cpu: CpuPool::new(threads)?,
            clock: Arc::clone(&self.context.clock),
            tasks: tasks.clone(),
            metrics: self.context.metrics.clone(),
        })
    }
}

/// Returns an access key together with its secret key, in the form that verifies signatures.
pub(crate) fn key_pair(credentials: &RootCredentials) -> (String, SecretKey) {
    let secret_key = SecretKey::new(credentials.secret_key.expose());
    (credentials.access_key.clone(), secret_key)
}

/// Binds a listener. The error names the address and its setting.
pub(crate) async fn bind(address: SocketAddr, setting: &str) -> Result<TcpListener> {
    let listening = TcpListener::bind(address).await;
    listening.map_err(|error| cannot_listen(error, &address.to_string(), setting))
}

/// Adds context to an error from binding a listener: the address, and advice on how to fix the error.
pub(crate) fn cannot_listen(error: io::Error, address: &str, setting: &str) -> anyhow::Error {
    let remedy = match error.kind() {
        io::ErrorKind::AddrInUse => "stop the process that uses it, or choose another address",
        io::ErrorKind::PermissionDenied => "choose a port above 1023",
        _ => "choose an address of this machine",
    };
    anyhow::Error::new(error).context(format!("cannot listen on {address}: {remedy} ({setting})"))
}

/// Runs a gRPC server in the background.
pub(crate) fn spawn_service<F>(name: &'static str, tasks: &Tasks, server: F)
where
    F: Future<Output = Result<(), tonic::transport::Error>> + Send + 'static,
{
    tasks.spawn_essential(name, async move {
        if let Err(error) = server.await {
            tracing::error!(%error, name, "a gRPC service has failed");
        }
    });
}

/// Stops the S3 listeners, and waits for their requests. Logs a warning if some take too long.
pub(crate) async fn drain(tasks: &Tasks, config: &Config) {
    let delay = Duration::from_millis(config.s3.drain_delay_ms);
    if !tasks.stop_and_join(DRAIN_TIMEOUT + delay).await {
        tracing::warn!("some requests did not finish in time");
    }
}

/// Stops tasks and waits for them. Logs a warning if some take too long.
pub(crate) async fn stop(tasks: &Tasks) {
    if !tasks.stop_and_join(STOP_TIMEOUT).await {
        tracing::warn!("some background tasks did not stop in time");
    }
}

/// Returns the memory for object data in flight if `engine.budget_bytes` is 0. `memory_bytes` is the memory
/// that the process can use.
pub(crate) fn default_budget_bytes(memory_bytes: u64) -> u64 {
    const BUDGET_BYTES_MAX: u64 = 512 * 1024 * 1024;
    (memory_bytes / 4).clamp(BUDGET_BYTES_MIN, BUDGET_BYTES_MAX)
}

fn engine_config(config: &Config) -> cairn_engine::Config {
    let budget_bytes = match config.engine.budget_bytes {
        0 => default_budget_bytes(process::memory_bytes()),
        bytes => bytes,
    };
    cairn_engine::Config {
        inline_len_max: usize::try_from(config.engine.inline_limit_bytes)
            .expect("checked: at most 65,536"),
        narrow_len_max: config.engine.small_limit_bytes,
        budget_bytes,
        spool_directory: config.engine.spool_directory.clone(),
        // A download pins its blobs after at most a third of the read grace, the time for which removed data
        // stays readable. If the storage nodes report a shorter read grace, the engine uses a third of theirs.
        pin_after: Duration::from_millis(config.storage.read_grace_ms / 3)
            .min(cairn_engine::Config::default().pin_after),
        reduce: config.reduce_limits(),
        ..cairn_engine::Config::default()
    }
}
