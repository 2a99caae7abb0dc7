//! gRPC calls whose messages carry object data, without the copies of tonic's codec.
//!
//! tonic copies each message into a send buffer and into a growing receive buffer. Here the *payload* of a
//! message, its field `data`, becomes a frame of the body as it is. The receiver shares that frame, or joins
//! the frames that HTTP/2 has made of it in one buffer of the exact size.
//!
//! On the wire this is plain gRPC, so either side may use tonic instead.

mod decode;
mod encode;
mod reads;

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::future::{BoxFuture, Either, Map};
use futures::{FutureExt, Stream, StreamExt, stream};
use http::header::{CONTENT_TYPE, HeaderValue, TE};
use prost::Message;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};
use tower::{Service, ServiceExt};

use crate::channel::Channel;
use crate::identity::CallerIdentity;
use crate::in_process::Handler;
use crate::proto::storage::{
    ReadShardRequest, ReadShardResponse, ReadShardsResponse, WriteShardRequest, WriteShardResponse,
    write_shard_request,
};
pub use decode::Messages;
use encode::{EncodedBody, Side};
pub use reads::{ReadResponses, SharedReads, serve_reads};

/// Path of `Storage.WriteShard`.
pub const WRITE_SHARD: &str = "/cairn.storage.v1.Storage/WriteShard";
/// Path of `Storage.ReadShard`.
pub const READ_SHARD: &str = "/cairn.storage.v1.Storage/ReadShard";
/// Path of `Storage.ReadShards`.
pub const READ_SHARDS: &str = "/cairn.storage.v1.Storage/ReadShards";
/// Path of `PeerReads.ReadPeerShard`.
pub const READ_PEER_SHARD: &str = "/cairn.storage.v1.PeerReads/ReadPeerShard";

const GRPC: HeaderValue = HeaderValue::from_static("application/grpc");

/// Length in bytes of the prefix of a gRPC message: a flag for compression, and the length in 32 bits.
const PREFIX_LEN: usize = 5;

/// Length in bytes from which a payload is shared. Shorter ones are copied, which costs less than a frame of
/// their own, and does not keep a large receive buffer alive.
const SHARED_LEN_MIN: usize = 16 * 1024;

/// Message of a bulk call.
pub trait BulkMessage: Message + Default + 'static {
    /// Field numbers that lead from the message to its payload, outermost first.
    const PAYLOAD_FIELDS: &[u32] = &[];

    /// Returns the payload, if the message has one.
    fn payload(&mut self) -> Option<&mut Bytes> {
        None
    }
}

impl BulkMessage for ReadShardRequest {}
impl BulkMessage for WriteShardResponse {}

impl BulkMessage for ReadShardResponse {
    const PAYLOAD_FIELDS: &[u32] = &[3];

    fn payload(&mut self) -> Option<&mut Bytes> {
        Some(&mut self.data)
    }
}

impl BulkMessage for ReadShardsResponse {
    const PAYLOAD_FIELDS: &[u32] = &[2, 3];

    fn payload(&mut self) -> Option<&mut Bytes> {
        self.frames.as_mut()?.payload()
    }
}

impl BulkMessage for WriteShardRequest {
    const PAYLOAD_FIELDS: &[u32] = &[2, 2];

    fn payload(&mut self) -> Option<&mut Bytes> {
        match &mut self.message {
            Some(write_shard_request::Message::Cell(cell)) => Some(&mut cell.data),
            _ => None,
        }
    }
}

/// Calls the method at `path`, and returns its responses once they begin. Has no timeout.
///
/// # Errors
/// The call could not be sent, or the server has refused it.
pub async fn call<Q: BulkMessage, R: BulkMessage>(
    (channel, caller): (Channel, CallerIdentity),
    path: &'static str,
    requests: impl Stream<Item = Q> + Send + 'static,
) -> Result<Messages<R>, Status> {
    let mut request =
        http::Request::new(Body::new(EncodedBody::new(Side::Client, requests.map(Ok))));
    *request.method_mut() = http::Method::POST;
    *request.version_mut() = http::Version::HTTP_2;
    *request.uri_mut() = http::Uri::from_static(path);
    let headers = request.headers_mut();
    headers.insert(CONTENT_TYPE, GRPC);
    headers.insert(TE, HeaderValue::from_static("trailers"));
    let response = InterceptedService::new(channel, caller)
        .oneshot(request)
        .await;
    Messages::of_response(response.map_err(Status::from_error)?.map(Body::new))
}

/// Generated gRPC server, some of whose methods are served as bulk calls.
#[derive(Clone)]
pub struct BulkServer<S> {
    generated: S,
    methods: Vec<(&'static str, Arc<Handler>)>,
}

impl<S> BulkServer<S> {
    /// Wraps a server, which keeps all its methods for now.
    pub fn new(generated: S) -> Self {
        let methods = Vec::new();
        Self { generated, methods }
    }

    /// Serves the method at `path`, which receives a stream and returns one message.
    #[must_use]
    pub fn with_upload<Q, R, F>(
        self,
        path: &'static str,
        method: impl Fn(Messages<Q>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        Q: BulkMessage,
        R: BulkMessage,
        F: Future<Output = Result<R, Status>> + Send + 'static,
    {
        self.with_method(path, move |call: Request<Messages<Q>>| {
            method(call.into_inner()).map(|reply| reply.map(|reply| stream::iter([Ok(reply)])))
        })
    }

    /// Serves the method at `path`, which receives one message and returns a stream.
    #[must_use]
    pub fn with_download<Q, R, F, T>(
        self,
        path: &'static str,
        method: impl Fn(Q) -> F + Clone + Send + Sync + 'static,
    ) -> Self
    where
        Q: BulkMessage,
        R: BulkMessage,
        F: Future<Output = Result<T, Status>> + Send + 'static,
        T: Stream<Item = Result<R, Status>> + Send + 'static,
    {
        self.with_method(path, move |call: Request<Messages<Q>>| {
            let method = method.clone();
            async move { method(call.into_inner().single().await?).await }
        })
    }

    /// Serves the method at `path`, which receives a stream and returns a stream.
    #[must_use]
    pub fn with_exchange<Q, R, T>(
        self,
        path: &'static str,
        method: impl Fn(Request<Messages<Q>>) -> T + Send + Sync + 'static,
    ) -> Self
    where
        Q: BulkMessage,
        R: BulkMessage,
        T: Stream<Item = Result<R, Status>> + Send + 'static,
    {
        self.with_method(path, move |call: Request<Messages<Q>>| {
            std::future::ready(Ok::<T, Status>(method(call)))
        })
    }

    fn with_method<Q, R, F, T>(
        mut self,
        path: &'static str,
        method: impl Fn(Request<Messages<Q>>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        Q: BulkMessage,
        R: BulkMessage,
        F: Future<Output = Result<T, Status>> + Send + 'static,
        T: Stream<Item = Result<R, Status>> + Send + 'static,
    {
        let respond = |replies: Result<T, Status>| match replies {
            Ok(replies) => {
                let mut response =
                    http::Response::new(Body::new(EncodedBody::new(Side::Server, replies)));
                response.headers_mut().insert(CONTENT_TYPE, GRPC);
                response
            }
            Err(status) => status.into_http(),
        };
        let handler = move |request: http::Request<Body>| {
            method(Request::from_http(request.map(Messages::of_request)))
                .map(respond)
                .boxed()
        };
        self.methods.push((path, Arc::new(Box::new(handler))));
        self
    }
}

type Served = Result<http::Response<Body>, Infallible>;

impl<S> Service<http::Request<Body>> for BulkServer<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future =
        Either<Map<BoxFuture<'static, Self::Response>, fn(Self::Response) -> Served>, S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.generated.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        match self
            .methods
            .iter()
            .find(|(path, _)| *path == request.uri().path())
        {
            Some((_, handler)) => Either::Left(handler(request).map(Ok)),
            None => Either::Right(self.generated.call(request)),
        }
    }
}

impl<S: NamedService> NamedService for BulkServer<S> {
    const NAME: &'static str = S::NAME;
}

#[cfg(test)]
mod tests;
