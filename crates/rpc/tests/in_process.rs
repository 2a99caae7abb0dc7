//! Tests of calls to a server in the same process, which must end like calls over a socket.

#![expect(clippy::unwrap_used, reason = "a test panics in its helpers too")]

use std::convert::Infallible;
use std::task::{Context, Poll};
use std::time::Duration;

use cairn_rpc::in_process::{InProcess, Services, in_process};
use cairn_rpc::proto::storage::DescribeRequest;
use cairn_rpc::proto::storage::storage_client::StorageClient;
use cairn_runtime::Metrics;
use futures::future::BoxFuture;
use tonic::body::Body;
use tonic::{Code, Request};

/// Storage service that panics in every call.
#[derive(Clone)]
struct Panicking;

impl tonic::server::NamedService for Panicking {
    const NAME: &'static str = "cairn.storage.v1.Storage";
}

impl tower::Service<http::Request<Body>> for Panicking {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: http::Request<Body>) -> Self::Future {
        Box::pin(async { unreachable!("provoked by the test") })
    }
}

/// Returns the status code of a call with a timeout of ten seconds.
async fn describe(server: &InProcess) -> Code {
    let mut request = Request::new(DescribeRequest {});
    request.set_timeout(Duration::from_secs(10));
    let reply = StorageClient::new(server.channel()).describe(request).await;
    reply.unwrap_err().code()
}

#[tokio::test(start_paused = true)]
async fn call_waits_for_the_server_until_its_timeout_and_fails_once_the_server_has_stopped() {
    let (server, listener) = in_process();
    assert_eq!(describe(&server).await, Code::Cancelled);
    let serving = async {
        tokio::time::sleep(Duration::from_secs(5)).await;
        Services::new(&Metrics::new()).serve(listener).await;
    };
    tokio::select! {
        code = describe(&server) => assert_eq!(code, Code::Unimplemented),
        () = serving => unreachable!("serves until it is dropped"),
    }
    assert_eq!(describe(&server).await, Code::Unavailable);
}

#[tokio::test]
async fn panic_of_a_service_is_an_error_for_its_caller() {
    let (server, listener) = in_process();
    let services = Services::new(&Metrics::new()).add_service(Panicking);
    tokio::select! {
        code = describe(&server) => assert_eq!(code, Code::Unknown),
        () = services.serve(listener) => unreachable!("serves until it is dropped"),
    }
}
