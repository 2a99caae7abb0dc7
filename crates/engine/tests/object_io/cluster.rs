//! In-memory test cluster with one metadata node, one storage node and an engine. Also provides test sources
//! for bodies.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::{Buckets, MetaClient, MutateError, ShardClient, TopologyCache};
use cairn_crypto::DataKey;
use cairn_engine::{
    BodyLength, Config, CopyFrom, DeclaredChecksums, Dependencies, Download, Engine,
    ObjectMetadata, ReadError, Source, StageError, StageOptions, Target, stored_bodies,
};
use cairn_rpc::channel::Channel;
use cairn_rpc::in_process::{Services, in_process};
use cairn_rpc::proto::storage::compute_server::ComputeServer;
use cairn_rpc::proto::storage::storage_server::StorageServer;
use cairn_rpc::socket::{connect, listen};
use cairn_runtime::{CpuPool, Metrics, SystemClock, Tasks};
use cairn_testkit::cluster::{ClusterSetup, add_write_group, shard_client};
use cairn_testkit::metadata_service;
use cairn_testkit::topology::registration;
use cairn_testkit::wait::soon;
use cairn_types::cluster::Profile;
use cairn_types::encryption::{Encryption, EncryptionMode};
use cairn_types::id::{BlobId, DiskId, NodeId};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::{Committed, WriteCondition};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, ObjectHeaders, ObjectVersion};
use cairn_types::outcome::Outcome;

use super::compute_node::ComputeNode;
use super::disks::Disks;
use super::metadata_node::InMemoryMetadata;

/// Options of a test cluster.
#[derive(Clone)]
pub(crate) struct Setup {
    pub(crate) profile: &'static str,
    pub(crate) cell_len: u32,
    pub(crate) config: Config,
    /// Number of disks besides the members of the placement group.
    pub(crate) spare_disks: usize,
    /// Number of storage nodes in the topology, which get the disks in turn. One service stands for all.
    pub(crate) node_count: u64,
    /// Whether the disks are reached over a socket, like those of another process. They then serve no reductions.
    pub(crate) has_remote_disks: bool,
    /// Time for which the disks report that they keep removed data. If it is set, the engine's shard client
    /// polls the disks' status.
    pub(crate) read_grace: Option<Duration>,
    /// Encryption of all writes.
    pub(crate) encryption: Option<EncryptionMode>,
}

impl Default for Setup {
    fn default() -> Self {
        let mut config = Config::default();
        config.stragglers.min_grace = Duration::from_millis(150);
        config.stragglers.grace = Duration::from_millis(500);
        config.stragglers.quorum_timeout = Duration::from_secs(5);
        Self {
            profile: "4+2",
            cell_len: 64 * 1024,
            config,
            spare_disks: 0,
            node_count: 1,
            has_remote_disks: false,
            read_grace: None,
            encryption: None,
        }
    }
}

impl Setup {
    pub(crate) fn encrypted() -> Self {
        Self {
            encryption: Some(EncryptionMode::S3),
            ..Self::default()
        }
    }

    pub(crate) fn remote() -> Self {
        Self {
            has_remote_disks: true,
            ..Self::default()
        }
    }

    fn options(&self) -> StageOptions {
        let sealed_key = Bytes::from_static(b"sealed");
        let with_key = |mode| (DataKey::generate(), Encryption { mode, sealed_key });
        StageOptions {
            encryption: self.encryption.clone().map(with_key),
            ..StageOptions::default()
        }
    }
}

pub(crate) struct Cluster {
    pub(crate) engine: Engine,
    pub(crate) metadata: InMemoryMetadata,
    pub(crate) disks: Disks,
    pub(crate) compute: ComputeNode,
    pub(crate) metrics: Metrics,
    pub(crate) bucket: Arc<BucketEntry>,
    pub(crate) meta: MetaClient,
    pub(crate) shards: ShardClient,
    /// The engine's topology. Nothing refreshes it in the background.
    pub(crate) topology: TopologyCache,
    /// Options of all writes. Reads use the same key.
    pub(crate) options: StageOptions,
}

impl Cluster {
    pub(crate) async fn start(setup: Setup) -> Self {
        let clock = SystemClock::shared();
        let metrics = Metrics::new();
        let tasks = Tasks::new();
        let metadata = InMemoryMetadata::new(clock.clone());
        let profile = Profile::parse(setup.profile).unwrap();
        let count = profile.width() + setup.spare_disks;
        let ids: Vec<_> = (1..).take(count).map(DiskId::new).collect();
        let disks = Disks::new(ids.clone());
        let compute = ComputeNode::new(disks.clone());
        let (connection, incoming) = in_process();
        let server = Services::new(&metrics)
            .add_service(ComputeServer::new(compute.clone()))
            .add_service(storage_server(&disks));
        tasks.spawn("serve", server.serve(incoming));
        let cluster = ClusterSetup {
            data_group_count: 2,
            request_timeout: Duration::from_secs(2),
            ..ClusterSetup::default()
        };
        let metadata_channel = metadata_service::serve(metadata.clone(), &tasks);
        let meta = cluster.create(metadata_channel, clock.clone()).await;
        register_nodes(&meta, setup.node_count, &ids).await;
        let members = &ids[..profile.width()];
        let topology = add_write_group(&meta, profile, setup.cell_len, members).await;
        let channel = if setup.has_remote_disks {
            serve_on_socket(&disks, &tasks).await
        } else {
            connection.channel()
        };
        let channels = (1..=setup.node_count).map(|node| (NodeId::new(node), channel.clone()));
        let shards = shard_client(&topology, channels, clock.clone(), &metrics);
        if let Some(read_grace) = setup.read_grace {
            disks.set_read_grace(read_grace);
            shards.watch(&tasks);
            soon("the disks report their grace", async || {
                shards.read_grace() == Some(read_grace)
            })
            .await;
        }
        let buckets = Buckets::new(meta.clone());
        let name = BucketName::parse("bucket").unwrap();
        let bucket = buckets.create(&name, "somebody").await.unwrap();
        let parts = Dependencies {
            buckets,
            shards: shards.clone(),
            topology: topology.clone(),
            cpu: CpuPool::new(2).unwrap(),
            clock,
            tasks,
            metrics: metrics.clone(),
        };
        Self {
            options: setup.options(),
            engine: Engine::new(parts, setup.config),
            shards,
            metadata,
            disks,
            compute,
            metrics,
            bucket,
            meta,
            topology,
        }
    }

    pub(crate) fn key(&self) -> Option<&DataKey> {
        self.options.encryption.as_ref().map(|(key, _)| key)
    }

    /// Returns the headers that match `options`.
    pub(crate) fn headers(&self) -> ObjectHeaders {
        let encryption = self.options.encryption.clone();
        ObjectHeaders {
            storage_class: self.options.storage_class,
            encryption: encryption.map(|(_, sealed)| Box::new(sealed)),
            ..ObjectHeaders::default()
        }
    }

    pub(crate) fn target(&self, key: &str) -> Target {
        Target {
            bucket: Arc::clone(&self.bucket),
            key: ObjectKey::parse(key).unwrap(),
        }
    }

    /// Stages and commits a body of known length, with default metadata.
    pub(crate) async fn put(&self, key: &str, bytes: &[u8]) -> Result<Committed, WriteError<Cut>> {
        let len = u64::try_from(bytes.len()).unwrap();
        self.write(key, len, Pieces::of(bytes)).await
    }

    /// Stages and commits the body of `source`, with default metadata.
    pub(crate) async fn write<S: Source>(
        &self,
        key: &str,
        len: impl Into<BodyLength>,
        source: S,
    ) -> Result<Committed, WriteError<S::Error>> {
        let options = (&self.headers().into(), &WriteCondition::Always);
        self.write_with(key, len, source, options).await
    }

    /// Stages and commits the body of `source`.
    pub(crate) async fn write_with<S: Source>(
        &self,
        key: &str,
        len: impl Into<BodyLength>,
        source: S,
        (metadata, condition): (&ObjectMetadata, &WriteCondition),
    ) -> Result<Committed, WriteError<S::Error>> {
        let target = self.target(key);
        let staged = self.engine.stage(&target, len, source, &self.options).await;
        let mut staged = staged.map_err(WriteError::Stage)?;
        let commit = self
            .engine
            .commit(&target, &mut staged, metadata, condition);
        let committed = Box::pin(commit).await.map_err(WriteError::Commit)?;
        Ok(committed.value)
    }

    /// Copies a version or a range of it to another key, with default metadata.
    pub(crate) async fn copy(
        &self,
        from: &CopyFrom,
        key: &str,
    ) -> Result<Committed, WriteError<ReadError>> {
        let source = self.engine.copy_source(from).await;
        let source = source.map_err(|error| WriteError::Stage(StageError::Source(error)))?;
        self.write(key, source.len(), source).await
    }

    pub(crate) async fn record(&self, key: &str) -> ObjectVersion {
        let key = ObjectKey::parse(key).unwrap();
        let objects = self.engine.objects();
        objects.get(&self.bucket, &key, None).await.unwrap().value
    }

    pub(crate) async fn exists(&self, key: &str) -> bool {
        let key = ObjectKey::parse(key).unwrap();
        let objects = self.engine.objects();
        objects.get(&self.bucket, &key, None).await.is_ok()
    }

    pub(crate) async fn get(&self, key: &str) -> Result<Vec<u8>, ReadError> {
        let record = self.record(key).await;
        let download = self
            .engine
            .get(&self.bucket, &record, 0..record.len, self.key())
            .await?;
        read(download).await
    }

    pub(crate) async fn get_range(
        &self,
        key: &str,
        start: u64,
        end: u64,
    ) -> Result<Vec<u8>, ReadError> {
        let record = self.record(key).await;
        let download = self
            .engine
            .get(&self.bucket, &record, start..end, self.key())
            .await?;
        assert_eq!(download.len(), end - start);
        read(download).await
    }

    pub(crate) async fn get_stored(&self, record: &ObjectVersion) -> Result<Vec<u8>, ReadError> {
        let group = self.bucket.group_of(record.key.as_str());
        let bucket = self.bucket.bucket;
        let len = stored_bodies(record)
            .iter()
            .map(|body| body.stored_len)
            .sum();
        read(
            self.engine
                .get_stored(group, bucket, record, 0..len)
                .await?,
        )
        .await
    }

    /// Returns the only blob of an object, and the shards that its record lists as missing.
    pub(crate) async fn blob_of(&self, key: &str) -> (BlobId, Vec<u8>) {
        let Content::Extents(extents) = self.record(key).await.content else {
            panic!("the object is inline");
        };
        assert_eq!(extents.len(), 1);
        (extents[0].blob, extents[0].missing_shards.clone())
    }

    pub(crate) fn counter(&self, name: &str) -> u64 {
        self.metrics.counter(name, &[]).get()
    }
}

/// Error from either the staging or the commit of a write.
#[derive(Debug)]
pub(crate) enum WriteError<E: std::error::Error + Send + Sync + 'static> {
    Stage(StageError<E>),
    Commit(MutateError),
}

impl<E: std::error::Error + Send + Sync + 'static> WriteError<E> {
    pub(crate) fn outcome(&self) -> Outcome {
        match self {
            Self::Stage(_) => Outcome::Refused,
            Self::Commit(error) => error.outcome(),
        }
    }
}

/// Returns the disk that stores a shard. The mapping is fixed, because the topology has a single placement
/// group.
pub(crate) fn disk(shard: u8) -> DiskId {
    DiskId::new(u128::from(shard) + 1)
}

/// Registers the nodes 1, 2, …, which get the disks in turn.
async fn register_nodes(meta: &MetaClient, node_count: u64, disks: &[DiskId]) {
    for node in 1..=node_count {
        let owners = (1..=node_count).cycle();
        let own = disks.iter().zip(owners).filter(|(_, owner)| *owner == node);
        let own: Vec<_> = own.map(|(disk, _)| *disk).collect();
        let mutation = registration(NodeId::new(node), &own, 1 << 40);
        meta.mutate_root(mutation).await.unwrap();
    }
}

pub(crate) async fn read(mut download: Download) -> Result<Vec<u8>, ReadError> {
    let mut bytes = Vec::new();
    while let Some(piece) = download.next().await? {
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes)
}

/// Returns bytes that differ from their neighbours, so that a comparison detects misplaced bytes.
pub(crate) fn pattern(len: usize) -> Vec<u8> {
    (0_u32..)
        .map(|at| at.wrapping_mul(2_654_435_761).to_be_bytes()[1])
        .take(len)
        .collect()
}

/// Failure of a source whose body was cut off.
#[derive(Debug, thiserror::Error)]
#[error("cut")]
pub(crate) struct Cut;

/// Behaviour of a source after its last piece.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Complete,
    Cut,
    Stalled,
}

/// Source of a body in pieces of 10,000 bytes.
pub(crate) struct Pieces {
    rest: VecDeque<Bytes>,
    end: End,
    pub(crate) declared: DeclaredChecksums,
}

impl Pieces {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        Self::ending(bytes, End::Complete)
    }

    pub(crate) fn ending(bytes: &[u8], end: End) -> Self {
        Self {
            rest: bytes.chunks(10_000).map(Bytes::copy_from_slice).collect(),
            end,
            declared: DeclaredChecksums::default(),
        }
    }
}

impl Source for Pieces {
    type Error = Cut;

    async fn next(&mut self) -> Result<Option<Bytes>, Cut> {
        match (self.rest.pop_front(), self.end) {
            (Some(piece), _) => Ok(Some(piece)),
            (None, End::Complete) => Ok(None),
            (None, End::Cut) => Err(Cut),
            (None, End::Stalled) => std::future::pending().await,
        }
    }

    fn declared(&self) -> DeclaredChecksums {
        self.declared.clone()
    }
}

fn storage_server(disks: &Disks) -> StorageServer<Disks> {
    StorageServer::new(disks.clone()).max_decoding_message_size(cairn_rpc::server::MAX_MESSAGE_LEN)
}

async fn serve_on_socket(disks: &Disks, tasks: &Tasks) -> Channel {
    let metrics = Metrics::new();
    let (address, incoming) = listen("127.0.0.1:0", &metrics).await.unwrap();
    let router = cairn_rpc::server::builder(&metrics).add_service(storage_server(disks));
    tasks.spawn("serve disks", async move {
        cairn_rpc::server::serve(router, incoming).await.unwrap();
    });
    connect(&address.to_string()).unwrap()
}
