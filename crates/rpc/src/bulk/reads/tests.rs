use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::{Metrics, Tasks};
use cairn_types::id::{ClusterId, NodeId};
use futures::future::join_all;
use futures::{FutureExt, StreamExt, stream};
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::{Code, Request, Status};
use tower::Service;

use super::server::INTAKE_TIMEOUT;
use super::{READS_MAX, SharedReads, serve_reads};
use crate::bulk::{BulkServer, Messages, READ_SHARDS};
use crate::identity::{CallerIdentity, Role};
use crate::in_process::ShardReplies;
use crate::proto::storage::{CellSlice, ReadShardRequest, ReadShardResponse};
use crate::socket::{connect, listen};

/// Stripes whose reads never end, and fail.
const STALLED: u32 = 10_000;
const DAMAGED: u32 = 10_001;

/// Storage service that counts its calls, and rejects them with a code.
#[derive(Clone)]
struct Rejecting(Code, Arc<AtomicUsize>);

impl NamedService for Rejecting {
    const NAME: &'static str = "cairn.storage.v1.Storage";
}

impl Service<http::Request<Body>> for Rejecting {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = std::future::Ready<Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: http::Request<Body>) -> Self::Future {
        self.1.fetch_add(1, Ordering::SeqCst);
        std::future::ready(Ok(Status::new(self.0, "rejected").into_http()))
    }
}

struct Node {
    reads: SharedReads,
    calls: Arc<AtomicUsize>,
    /// Has a weak reference for each read that the node is serving.
    running: Arc<()>,
    metrics: Metrics,
    _tasks: Tasks,
}

impl Node {
    /// Starts a node that serves reads, unless it rejects all calls with `rejection`.
    async fn start(rejection: Option<Code>) -> Self {
        let calls = Arc::new(AtomicUsize::new(0));
        let running = Arc::new(());
        let code = rejection.unwrap_or(Code::Unimplemented);
        let mut service = BulkServer::new(Rejecting(code, Arc::clone(&calls)));
        if rejection.is_none() {
            let calls = Arc::clone(&calls);
            let running = Arc::clone(&running);
            service = service.with_exchange(
                READ_SHARDS,
                move |call: Request<Messages<ReadShardRequest>>| {
                    calls.fetch_add(1, Ordering::SeqCst);
                    let running = Arc::clone(&running);
                    serve_reads(call, move |request| {
                        let counted = Arc::downgrade(&running);
                        read_disk(request).inspect(move |_| drop(counted))
                    })
                },
            );
        }
        let metrics = Metrics::new();
        let (address, incoming) = listen("127.0.0.1:0", &metrics).await.unwrap();
        let router = crate::server::builder(&metrics).add_service(service);
        let serving = crate::server::serve(router, incoming);
        let tasks = Tasks::new();
        tasks.spawn("serve", async move { serving.await.unwrap() });
        let caller = CallerIdentity::new(ClusterId::new(1), NodeId::new(1), Role::Gateway);
        Self {
            reads: SharedReads::new((connect(&address.to_string()).unwrap(), caller)),
            calls,
            running,
            metrics,
            _tasks: tasks,
        }
    }

    async fn read(&self, stripe: u32) -> Option<Result<ReadShardResponse, Code>> {
        let result = self.reads.read(&request(stripe)).await;
        result.map(|result| result.map_err(|status| status.code()))
    }

    async fn await_stalled_reads(&self, count: usize) {
        let polling = async {
            while Arc::weak_count(&self.running) != count {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(INTAKE_TIMEOUT, polling).await.unwrap();
    }

    fn call_count(&self) -> usize {
        self.calls.load(Ordering::SeqCst)
    }
}

fn request(stripe: u32) -> ReadShardRequest {
    let slice = CellSlice {
        stripe,
        ..CellSlice::default()
    };
    ReadShardRequest {
        slices: vec![slice],
        ..ReadShardRequest::default()
    }
}

/// Returns frames whose length is on either side of the limit for a shared payload.
fn frames(stripe: u32) -> ReadShardResponse {
    let len = if stripe < 8 { 40_000 } else { 100 };
    ReadShardResponse {
        stripe,
        data: Bytes::from(vec![stripe.to_le_bytes()[0]; len]),
        ..ReadShardResponse::default()
    }
}

async fn read_disk(request: ReadShardRequest) -> Result<ShardReplies, Status> {
    let reply = match request.slices[0].stripe {
        STALLED => std::future::pending().await,
        DAMAGED => Err(Status::data_loss("damaged")),
        stripe => Ok(frames(stripe)),
    };
    Ok(stream::iter([reply]).boxed())
}

#[tokio::test]
async fn reads_share_calls_and_each_gets_its_own_frames() {
    let node = Node::start(None).await;
    let count = u32::try_from(READS_MAX).unwrap() + 1;
    let results = join_all((0..count).map(|stripe| node.read(stripe))).await;
    for (stripe, result) in (0..).zip(results) {
        assert_eq!(result, Some(Ok(frames(stripe))));
    }
    // On a slow machine, the time of a call may end before the call is full.
    assert!((2..10).contains(&node.call_count()));
    let labels = [("service", "storage"), ("method", "ReadShard")];
    let counted = node.metrics.counter("cairn_rpc_requests_total", &labels);
    assert_eq!(counted.get(), u64::from(count));
}

#[tokio::test]
async fn stalled_failed_or_cancelled_read_does_not_affect_the_others() {
    let node = Node::start(None).await;
    let mut stalled = node.read(STALLED).boxed();
    assert_eq!((&mut stalled).now_or_never(), None);
    assert_eq!(node.read(1).now_or_never(), None);
    assert_eq!(node.read(DAMAGED).await, Some(Err(Code::DataLoss)));
    assert_eq!(node.read(2).await, Some(Ok(frames(2))));
    let without_slices = node.reads.read(&ReadShardRequest::default()).await;
    let status = without_slices.unwrap().unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument);
    assert_eq!(stalled.now_or_never(), None);
}

#[tokio::test]
async fn abandoned_read_cancels_its_call_after_the_other_reads() {
    let node = Node::start(None).await;
    let mut stalled = node.read(STALLED).boxed();
    let mut other = node.read(1).boxed();
    assert_eq!((&mut stalled).now_or_never(), None);
    assert_eq!((&mut other).now_or_never(), None);
    node.await_stalled_reads(1).await;

    drop(stalled);

    assert_eq!(other.await, Some(Ok(frames(1))));
    node.await_stalled_reads(0).await;
    assert_eq!(node.read(2).await, Some(Ok(frames(2))));
    assert_eq!(node.call_count(), 2);
}

#[tokio::test]
async fn failure_of_a_call_reaches_its_reads_and_the_next_read_calls_again() {
    let node = Node::start(Some(Code::Unavailable)).await;
    for call_count in 1..=2 {
        let results = join_all((0..3).map(|stripe| node.read(stripe))).await;
        assert_eq!(results, vec![Some(Err(Code::Unavailable)); 3]);
        assert_eq!(node.call_count(), call_count);
    }
}

#[tokio::test(start_paused = true)]
async fn node_ends_a_call_that_its_caller_keeps_open() {
    let requests = stream::iter([Ok(request(1))]).chain(stream::pending());
    let responses = serve_reads(Request::new(requests), read_disk).count();
    let count = tokio::time::timeout(2 * INTAKE_TIMEOUT, responses).await;
    assert_eq!(count.unwrap(), 1);
}
