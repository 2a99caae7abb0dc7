//! Tests of calls that share a TCP connection, when many are cancelled and when the host is unreachable.

#![expect(clippy::unwrap_used, reason = "a test panics in its helpers too")]

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cairn_rpc::channel::Channel;
use cairn_rpc::proto::storage::DescribeRequest;
use cairn_rpc::proto::storage::storage_client::StorageClient;
use cairn_rpc::socket::{connect, listen};
use cairn_runtime::{Metrics, Tasks};
use futures::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Mutex;
use tonic::{Code, Status};

/// gRPC server without services, behind a proxy that holds back requests or replies while the corresponding
/// mutex is locked.
#[derive(Default)]
struct DelayedServer {
    requests: Mutex<()>,
    replies: Mutex<()>,
    connections: AtomicUsize,
}

impl DelayedServer {
    async fn start() -> (Arc<Self>, Channel) {
        let metrics = Metrics::new();
        let tasks = Tasks::new();
        let (address, incoming) = listen("127.0.0.1:0", &metrics).await.unwrap();
        let routes = tonic::service::Routes::default();
        let serving = cairn_rpc::server::builder(&metrics).add_routes(routes);
        tasks.spawn("serve", async move {
            serving.serve_with_incoming(incoming).await.unwrap();
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let channel = connect(&listener.local_addr().unwrap().to_string()).unwrap();
        let server = Arc::new(Self::default());
        let proxy = Arc::clone(&server);
        tasks.spawn("proxy", async move {
            loop {
                let near = listener.accept().await.unwrap().0.into_split();
                let far = TcpStream::connect(address).await.unwrap().into_split();
                proxy.connections.fetch_add(1, Ordering::SeqCst);
                tokio::join!(
                    forward(near.0, far.1, &proxy.requests),
                    forward(far.0, near.1, &proxy.replies),
                );
            }
        });
        (server, channel)
    }
}

async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: &Mutex<()>) {
    while from.peek(&mut [0]).await.is_ok_and(|len| len > 0) {
        drop(delay.lock().await);
        let mut bytes = Vec::with_capacity(1 << 20);
        if from.read_buf(&mut bytes).await.is_err() || to.write_all(&bytes).await.is_err() {
            return;
        }
    }
}

/// Returns the failure of a call, or `None` if the call was cancelled after `timeout`.
async fn call(channel: &Channel, timeout: Duration) -> Option<Status> {
    let mut client = StorageClient::new(channel.clone());
    let reply = tokio::time::timeout(timeout, client.describe(DescribeRequest {})).await;
    reply.ok().map(Result::unwrap_err)
}

async fn assert_connection_survives_cancelled_calls(direction: fn(&DelayedServer) -> &Mutex<()>) {
    const SHORT_TIMEOUT: Duration = Duration::from_millis(150);
    let (server, channel) = DelayedServer::start().await;
    for _ in 0..10 {
        let delay = direction(&server).lock().await;
        join_all((0..250).map(|_| call(&channel, SHORT_TIMEOUT))).await;
        // One more call gives the client time to send the cancellations of the others.
        call(&channel, SHORT_TIMEOUT).await;
        drop(delay);
        let status = call(&channel, Duration::from_mins(1)).await.unwrap();
        assert_eq!(status.code(), Code::Unimplemented, "{status}");
    }
    assert_eq!(server.connections.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn calls_cancelled_before_the_server_reads_them_leave_the_connection_open() {
    assert_connection_survives_cancelled_calls(|server| &server.requests).await;
}

#[tokio::test]
async fn late_replies_to_cancelled_calls_leave_the_connection_open() {
    assert_connection_survives_cancelled_calls(|server| &server.replies).await;
}

#[tokio::test]
async fn host_that_is_gone_is_reported_to_all_waiting_calls() {
    // A listener with a full backlog ignores connection attempts, like a host that is gone.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = socket.listen(0).unwrap();
    let address = listener.local_addr().unwrap();
    let _backlog = TcpStream::connect(address).await.unwrap();

    let channel = connect(&address.to_string()).unwrap();
    let calls = (0..50).map(|_| call(&channel, Duration::from_secs(15)));
    for status in join_all(calls).await {
        let status = status.expect("no call waits for a connection attempt of its own");
        let mut causes = std::iter::successors(status.source(), |&cause| cause.source());
        assert!(
            causes.any(<dyn Error>::is::<tonic::ConnectError>),
            "{status}"
        );
    }
}
