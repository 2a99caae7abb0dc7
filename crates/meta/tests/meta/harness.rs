//! Metadata nodes in the test process, connected by in-memory channels, and their clients.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_meta::{DatabaseError, Meta, MetaConfig, OpenError, Resources};
use cairn_rpc::channel::Channel;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::proto::meta;
use cairn_rpc::proto::meta::meta_client::MetaClient;
use cairn_rpc::server;
use cairn_runtime::{Clock, Metrics, SharedClock, SystemClock, Tasks};
use cairn_types::etag::ETag;
use cairn_types::id::{BucketId, ClusterId, NodeId, RequestId};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::WriteCondition;
use cairn_types::namespace::{
    DataMutation, DataQuery, DataView, Mutation, MutationRequest, Query, Refusal, Reply, View,
};
use cairn_types::object::{Content, NewObject, ObjectHeaders};
use cairn_types::settings::InitialSettings;
use cairn_types::time::Timestamp;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::runtime::Runtime;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Endpoint, Uri};

pub(crate) const CLUSTER: ClusterId = ClusterId::new(0xc1);
pub(crate) const BUCKET: BucketId = BucketId::new(1);
/// Data group of `BUCKET`.
pub(crate) const DATA: u16 = 1;

/// gRPC client with the identity of a gateway.
pub(crate) type Client = MetaClient<InterceptedService<Channel, CallerIdentity>>;

type Listener = mpsc::Sender<io::Result<DuplexStream>>;

/// In-memory network: the listeners of all running nodes.
#[derive(Clone, Default)]
pub(crate) struct Net {
    nodes: Arc<Mutex<BTreeMap<u64, Listener>>>,
    pub(crate) weak_link: Arc<Mutex<Option<WeakLink>>>,
    pub(crate) distance: Option<Distance>,
}

/// Delay of the requests between nodes.
#[derive(Clone, Default)]
pub(crate) struct Distance {
    /// Node whose requests are held back, and arrive only when this changes.
    pub(crate) muted: watch::Sender<Option<u64>>,
    /// Like `muted`, for the requests to a node.
    pub(crate) deaf: watch::Sender<Option<u64>>,
}

impl Distance {
    /// Returns the far end of a connection from the node `from` to the node `to`.
    fn relay(&self, from: u64, to: u64, caller: DuplexStream) -> DuplexStream {
        let (node, far) = tokio::io::duplex(1024 * 1024);
        let mut muted = self.muted.subscribe();
        let mut deaf = self.deaf.subscribe();
        tokio::runtime::Handle::current().spawn(async move {
            let (mut requests, mut caller) = tokio::io::split(caller);
            let (mut responses, mut node) = tokio::io::split(node);
            let mut buffer = vec![0; 1024 * 1024];
            tokio::select! {
                _ = tokio::io::copy(&mut responses, &mut caller) => {}
                _ = async {
                    while let len @ 1.. = requests.read(&mut buffer).await? {
                        tokio::time::sleep(Duration::from_millis(10)).await;
                        drop(muted.wait_for(|node| *node != Some(from)).await);
                        drop(deaf.wait_for(|node| *node != Some(to)).await);
                        node.write_all(buffer.split_at(len).0).await?;
                    }
                    io::Result::Ok(())
                } => {}
            }
        });
        far
    }
}

/// Fault of the new connections to one node: each stalls after 3 MiB, and breaks once it gets a permit.
#[derive(Clone)]
pub(crate) struct WeakLink {
    node: u64,
    pub(crate) stalled: Arc<Notify>,
    pub(crate) breaks: Arc<Semaphore>,
    tasks: Tasks,
}

impl WeakLink {
    pub(crate) fn to(node: u64) -> Self {
        Self {
            node,
            stalled: Arc::default(),
            breaks: Arc::new(Semaphore::new(0)),
            tasks: Tasks::new(),
        }
    }

    /// Returns the end of a connection for the node.
    fn relay(&self, caller: DuplexStream) -> DuplexStream {
        let (node, far) = tokio::io::duplex(64 * 1024);
        let link = self.clone();
        self.tasks.spawn("weak link", async move {
            let (requests, mut caller) = tokio::io::split(caller);
            let (mut responses, mut node) = tokio::io::split(node);
            let forwarding = async {
                let mut requests = requests.take(3 << 20);
                let _ = tokio::io::copy(&mut requests, &mut node).await;
                if requests.limit() == 0 {
                    link.stalled.notify_one();
                    link.breaks.acquire().await.unwrap().forget();
                }
            };
            tokio::select! {
                () = forwarding => {}
                _ = tokio::io::copy(&mut responses, &mut caller) => {}
            }
        });
        far
    }
}

impl Net {
    /// Registers a node and returns its incoming connections.
    fn listen(&self, node: u64) -> ReceiverStream<io::Result<DuplexStream>> {
        let (listener, incoming) = mpsc::channel(16);
        self.nodes.lock().unwrap().insert(node, listener);
        ReceiverStream::new(incoming)
    }

    /// Makes a running node of another network reachable in this one. Stopping `tasks` cuts the link.
    pub(crate) fn link(&self, target: &Running, tasks: &Tasks) {
        let mut incoming = self.listen(target.id).into_inner();
        let listener = target.net.nodes.lock().unwrap()[&target.id].clone();
        let relays = tasks.clone();
        tasks.spawn("link", async move {
            while let Some(Ok(mut caller)) = incoming.recv().await {
                let (mut near, far) = tokio::io::duplex(64 * 1024);
                drop(listener.send(Ok(far)).await);
                relays.spawn("relay", async move {
                    drop(tokio::io::copy_bidirectional(&mut caller, &mut near).await);
                });
            }
        });
    }

    fn remove(&self, node: u64) {
        self.nodes.lock().unwrap().remove(&node);
    }

    /// Returns a channel that reconnects after the node restarts.
    pub(crate) fn channel(&self, node: u64) -> Channel {
        self.channel_from(None, node)
    }

    /// Like `channel`, for the node `from`, or for a client.
    fn channel_from(&self, from: Option<u64>, node: u64) -> Channel {
        let net = self.clone();
        let connector = tower::service_fn(move |_: Uri| {
            let listener = net.nodes.lock().unwrap().get(&node).cloned();
            let link = net.weak_link.lock().unwrap().clone();
            let distance = net.distance.clone().zip(from);
            async move {
                let down = || io::Error::other("the node is down");
                let (near, mut far) = tokio::io::duplex(1024 * 1024);
                let listener = listener.ok_or_else(down)?;
                if let Some(link) = link.filter(|link| link.node == node) {
                    far = link.relay(far);
                }
                if let Some((distance, from)) = distance {
                    far = distance.relay(from, node, far);
                }
                listener.send(Ok(far)).await.map_err(|_| down())?;
                Ok::<_, io::Error>(TokioIo::new(near))
            }
        });
        Endpoint::from_static("http://node")
            .connect_with_connector_lazy(connector)
            .into()
    }
}

/// Node with its services, on a runtime of its own, as in a separate process.
pub(crate) struct Running {
    pub(crate) id: u64,
    pub(crate) meta: Arc<Meta>,
    pub(crate) metrics: Metrics,
    net: Net,
    runtime: Option<Runtime>,
}

/// Creates a client with the identity of a gateway.
pub(crate) fn introduced(channel: Channel) -> Client {
    let gateway = CallerIdentity::new(CLUSTER, NodeId::new(1_000), Role::Gateway);
    MetaClient::with_interceptor(channel, gateway)
}

/// Returns a configuration with one data group.
pub(crate) fn config(dir: &Path, id: u64) -> MetaConfig {
    MetaConfig {
        data_groups: 1,
        proposed_node: Some(NodeId::new(id)),
        resources: Resources::default().on_cores(4),
        ..MetaConfig::new(dir)
    }
}

impl Running {
    pub(crate) async fn start(config: MetaConfig, net: &Net) -> Result<Self, OpenError> {
        Self::start_with_clock(SystemClock::shared(), config, net).await
    }

    /// Starts a node with the given clock.
    pub(crate) async fn start_with_clock(
        clock: SharedClock,
        mut config: MetaConfig,
        net: &Net,
    ) -> Result<Self, OpenError> {
        let id = config.proposed_node.unwrap().get();
        let peers = net.clone();
        config.dial = Arc::new(move |node, _| Ok(peers.channel_from(Some(id), node.get())));
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let tasks = Tasks::on(runtime.handle().clone());
        let metrics = Metrics::new();
        let opened = Meta::open(config, clock, &tasks, &metrics).await;
        let meta = match opened {
            Ok(meta) => Arc::new(meta),
            Err(error) => {
                runtime.shutdown_background();
                return Err(error);
            }
        };
        let (metadata, raft) = meta.services();
        let router = server::builder(&metrics)
            .add_service(metadata)
            .add_service(raft);
        let incoming = net.listen(id);
        tasks.spawn("server", async move {
            router.serve_with_incoming(incoming).await.unwrap();
        });
        Ok(Self {
            id,
            meta,
            metrics,
            net: net.clone(),
            runtime: Some(runtime),
        })
    }

    /// Starts a killed node again, once its directory is unlocked.
    pub(crate) async fn restart(config: MetaConfig, net: &Net) -> Self {
        let starting = async {
            loop {
                match Self::start(config.clone(), net).await {
                    Err(OpenError::Database(DatabaseError::Locked { .. })) => {
                        tokio::time::sleep(Duration::from_millis(5)).await;
                    }
                    started => break started.unwrap(),
                }
            }
        };
        let limit = Duration::from_secs(20);
        tokio::time::timeout(limit, starting)
            .await
            .expect("the directory is unlocked in time")
    }

    pub(crate) fn client(&self) -> Client {
        introduced(self.net.channel(self.id))
    }

    pub(crate) fn count(&self, counter: &str) -> u64 {
        self.metrics.counter(counter, &[]).get()
    }

    /// Shuts the node down gracefully.
    pub(crate) async fn stop(self) {
        self.meta.shutdown().await;
    }

    /// Simulates a failure by dropping the node, which breaks its connections without handing over
    /// leadership. Its writer threads still finish. This therefore tests how the other nodes react, not the
    /// state of a disk after a crash.
    pub(crate) fn kill(self) {
        drop(self);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.net.remove(self.id);
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Creates a cluster of one node with a bucket.
pub(crate) async fn single(dir: &Path) -> Running {
    let node = Running::start(config(dir, 1), &Net::default())
        .await
        .unwrap();
    node.meta
        .genesis(CLUSTER, "eu".to_owned(), members(&[1]))
        .await
        .unwrap();
    open_bucket(&mut node.client()).await;
    node
}

pub(crate) fn members(nodes: &[u64]) -> BTreeMap<NodeId, String> {
    nodes
        .iter()
        .map(|node| (NodeId::new(*node), format!("node-{node}")))
        .collect()
}

pub(crate) fn data(mutation: DataMutation) -> MutationRequest {
    MutationRequest {
        request: RequestId::new(cairn_runtime::random::u128()),
        id_created_at: now(),
        guard: None,
        origin: None,
        mutation: Mutation::Data(mutation),
    }
}

pub(crate) fn now() -> Timestamp {
    SystemClock::shared().now()
}

pub(crate) async fn mutate(
    client: &mut Client,
    group: u16,
    request: &MutationRequest,
) -> Result<(u64, Result<Reply, Refusal>), Status> {
    let message = meta::MutateRequest {
        is_unapplied: false,
        group: u32::from(group),
        request: Some(request.into()),
    };
    let response = client.mutate(message).await?.into_inner();
    let result = match response.result.expect("a result") {
        meta::mutate_response::Result::Reply(reply) => Ok(reply.try_into().unwrap()),
        meta::mutate_response::Result::Refusal(refusal) => Err(refusal.try_into().unwrap()),
    };
    Ok((response.index, result))
}

pub(crate) async fn query(
    client: &mut Client,
    group: u16,
    query: &Query,
) -> Result<Result<View, Refusal>, Status> {
    let mut resume = Bytes::new();
    loop {
        let message = meta::QueryRequest {
            resume: Some(resume),
            checks_votes: false,
            guard: None,
            group: u32::from(group),
            query: Some(query.into()),
        };
        let response = client.query(message).await?.into_inner();
        resume = match response.result.expect("a result") {
            meta::query_response::Result::View(view) => return Ok(Ok(view.try_into().unwrap())),
            meta::query_response::Result::Refusal(refusal) => {
                return Ok(Err(refusal.try_into().unwrap()));
            }
            meta::query_response::Result::Resume(position) => position,
        };
    }
}

pub(crate) async fn open_bucket(client: &mut Client) {
    let open = data(DataMutation::OpenBucket {
        bucket: BUCKET,
        name: BucketName::parse("bucket").unwrap(),
        epoch: cairn_types::id::Epoch::new(1),
        initial: InitialSettings::default(),
    });
    mutate(client, DATA, &open).await.unwrap().1.unwrap();
}

pub(crate) fn key(name: &str) -> ObjectKey {
    ObjectKey::parse(name).unwrap()
}

pub(crate) fn put_request(name: &str, content: &str) -> MutationRequest {
    data(DataMutation::PutObject {
        bucket: BUCKET,
        key: key(name),
        object: NewObject {
            settings: cairn_types::settings::ObjectSettings::default(),
            len: u64::try_from(content.len()).unwrap(),
            etag: ETag::parse(&"0".repeat(32)).unwrap(),
            checksum: None,
            headers: ObjectHeaders::default(),
            content: Content::Inline(Bytes::from(content.to_owned())),
            announced_id: None,
        },
        condition: WriteCondition::Always,
    })
}

pub(crate) async fn put(client: &mut Client, name: &str, content: &str) -> Result<(), Status> {
    let (_, result) = mutate(client, DATA, &put_request(name, content)).await?;
    result.expect("the bucket is open");
    Ok(())
}

/// Returns the inline content of a key, if the key exists.
pub(crate) async fn get(client: &mut Client, name: &str) -> Result<Option<String>, Status> {
    let wanted = Query::Data(DataQuery::Object {
        bucket: BUCKET,
        key: key(name),
        version: None,
    });
    Ok(match query(client, DATA, &wanted).await? {
        Ok(View::Data(DataView::Object(object))) => match object.content {
            Content::Inline(bytes) => Some(String::from_utf8(bytes.to_vec()).unwrap()),
            other => panic!("inline was put, not {other:?}"),
        },
        Err(Refusal::NoSuchKey) => None,
        other => panic!("unexpected {other:?}"),
    })
}

/// Client that tries all nodes until the leader responds.
#[derive(Clone)]
pub(crate) struct RetryingClient {
    clients: Vec<(u64, Client)>,
}

impl RetryingClient {
    pub(crate) fn new(net: &Net, nodes: &[u64]) -> Self {
        Self::with_role(Role::Gateway, net, nodes)
    }

    pub(crate) fn with_role(role: Role, net: &Net, nodes: &[u64]) -> Self {
        let caller = || CallerIdentity::new(CLUSTER, NodeId::new(1_000), role);
        let client = |node: &u64| {
            let client = MetaClient::with_interceptor(net.channel(*node), caller());
            (*node, client)
        };
        Self {
            clients: nodes.iter().map(client).collect(),
        }
    }

    /// Puts an object. Repeats the same request until it succeeds, so that it is applied once.
    pub(crate) async fn put(&mut self, name: &str, content: &str) {
        let (_, result) = self.mutate(&put_request(name, content)).await;
        result.expect("the bucket is open");
    }

    pub(crate) async fn mutate(
        &mut self,
        request: &MutationRequest,
    ) -> (u64, Result<Reply, Refusal>) {
        self.retry(async |client| mutate(client, DATA, request).await)
            .await
    }

    pub(crate) async fn get(&mut self, name: &str) -> Option<String> {
        self.retry(async |client| get(client, name).await).await
    }

    pub(crate) async fn open_bucket(&mut self) {
        let request = data(DataMutation::OpenBucket {
            bucket: BUCKET,
            name: BucketName::parse("bucket").unwrap(),
            epoch: cairn_types::id::Epoch::new(1),
            initial: InitialSettings::default(),
        });
        self.mutate(&request).await.1.unwrap();
    }

    /// Tries the nodes in turn for at most 30 seconds, with a timeout of one second per call.
    pub(crate) async fn retry<T>(
        &mut self,
        call: impl AsyncFn(&mut Client) -> Result<T, Status>,
    ) -> T {
        let calling = async {
            loop {
                for (_, client) in &mut self.clients {
                    let limit = Duration::from_secs(1);
                    if let Ok(Ok(answer)) = tokio::time::timeout(limit, call(client)).await {
                        return answer;
                    }
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let limit = Duration::from_secs(30);
        tokio::time::timeout(limit, calling)
            .await
            .expect("a leader responds")
    }
}

pub(crate) struct HourAhead(pub(crate) SharedClock);

impl Clock for HourAhead {
    fn now(&self) -> Timestamp {
        self.0.now().plus_millis(3_600_000)
    }

    fn monotonic(&self) -> Duration {
        self.0.monotonic()
    }
}

/// Measures elapsed time.
pub(crate) struct Stopwatch(SharedClock);

impl Stopwatch {
    pub(crate) fn start() -> Self {
        Self(SystemClock::shared())
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.0.monotonic()
    }
}

/// Waits for a condition, for 20 seconds at most.
pub(crate) async fn eventually<F, Fut>(what: &str, mut holds: F)
where
    F: FnMut() -> Fut,
    Fut: Future<Output = bool>,
{
    let all = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let limit = Duration::from_secs(20);
    assert!(
        tokio::time::timeout(limit, all).await.is_ok(),
        "never: {what}"
    );
}
