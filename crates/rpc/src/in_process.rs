//! Calls between the roles of one process. They reach the same services as calls over a socket, but without
//! HTTP/2: a service runs on its caller's task, and bodies are handed over without a copy.

use std::convert::Infallible;
use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::Metrics;
use futures::FutureExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use prost::Message;
use tokio::sync::watch;
use tonic::body::Body;
use tonic::codegen::{Body as HttpBody, Bytes, StdError};
use tonic::server::NamedService;
use tonic::service::Interceptor;
use tonic::{ConnectError, Request, Response, Status, TimeoutExpired};
use tower::{Service, ServiceExt};

use crate::batch::BatchResponses;
use crate::bulk::READ_SHARD;
use crate::channel::Channel;
use crate::identity::CallerIdentity;
use crate::metrics::{CallMetrics, MUTATE_PATH, QUERY_PATH};
use crate::proto::meta::meta_server::Meta;
use crate::proto::meta::{MutateRequest, MutateResponse, QueryRequest, QueryResponse};
use crate::proto::raft::raft_server::Raft;
use crate::proto::raft::{AppendEntriesRequest, AppendEntriesResponse};
use crate::proto::storage::{ReadShardRequest, ReadShardResponse};
use crate::server::{MAX_MESSAGE_LEN, too_long};

/// Function that serves the calls of one service or method.
pub(crate) type Handler =
    Box<dyn Fn(http::Request<Body>) -> BoxFuture<'static, http::Response<Body>> + Send + Sync>;

type SharedMeta = Arc<dyn Meta<BatchStream = BatchResponses>>;

/// Responses of `Storage.ReadShard`.
pub type ShardReplies = BoxStream<'static, Result<ReadShardResponse, Status>>;

/// Function that serves `Storage.ReadShard`.
type ReadShard =
    dyn Fn(ReadShardRequest) -> BoxFuture<'static, Result<ShardReplies, Status>> + Send + Sync;

/// Function that serves [`DirectReads::read_cached`].
type ReadCached = dyn Fn(&ReadShardRequest) -> Option<Bytes> + Send + Sync;

struct ShardReader {
    read: Box<ReadShard>,
    read_cached: Box<ReadCached>,
}

/// Client side of an in-process server.
#[derive(Clone)]
pub struct InProcess(watch::Receiver<Option<Arc<Services>>>);

/// Server side of an in-process server. Calls wait until [`Services::serve`] has begun. Once the listener is
/// dropped, they fail as if no connection could be made.
pub struct Listener(watch::Sender<Option<Arc<Services>>>);

/// Services of an in-process server. Their requests are counted in `cairn_rpc_requests_total`.
pub struct Services {
    handlers: Vec<(&'static str, Handler)>,
    metadata: Option<(SharedMeta, Arc<dyn Raft>)>,
    reader: Option<Arc<ShardReader>>,
    counters: CallMetrics,
}

/// Metadata node in this process, whose most frequent messages are handed over without being encoded.
pub struct DirectMetadata {
    service: SharedMeta,
    raft: Arc<dyn Raft>,
    services: Arc<Services>,
}

/// Disks of this process, whose reads are handed over without being encoded.
pub struct DirectReads {
    reader: Arc<ShardReader>,
    services: Arc<Services>,
}

/// Creates the two sides of an in-process server.
pub fn in_process() -> (InProcess, Listener) {
    let (sender, receiver) = watch::channel(None);
    (InProcess(receiver), Listener(sender))
}

impl InProcess {
    /// Creates a channel to the server.
    pub fn channel(&self) -> Channel {
        Channel::in_process(self.clone())
    }

    /// Serves a call. Like a channel over a socket, this enforces the call's timeout.
    pub(crate) async fn call(
        mut self,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, StdError> {
        let timeout = timeout_of(request.headers());
        let serving = async {
            let served = self.0.wait_for(Option::is_some).await.ok();
            let services = served.and_then(|services| services.clone());
            let stopped = || io::Error::other("the server of this process has stopped");
            let services = services.ok_or_else(|| ConnectError(stopped().into()))?;
            Ok(catch_panic(services.route(request)).await?)
        };
        match timeout {
            None => serving.await,
            Some(timeout) => tokio::time::timeout(timeout, serving)
                .await
                .map_err(|_| TimeoutExpired(()))?,
        }
    }

    pub(crate) fn direct_reads(&self) -> Option<DirectReads> {
        let services = self.0.borrow().clone()?;
        let reader = services.reader.clone()?;
        Some(DirectReads { reader, services })
    }

    pub(crate) fn direct_metadata(&self) -> Option<DirectMetadata> {
        let services = self.0.borrow().clone()?;
        let (service, raft) = services.metadata.clone()?;
        Some(DirectMetadata {
            service,
            raft,
            services,
        })
    }
}

impl Services {
    /// Creates an empty set of services.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            handlers: Vec::new(),
            metadata: None,
            reader: None,
            counters: CallMetrics::untimed(metrics),
        }
    }

    /// Serves the calls whose path begins with the name of `service`.
    #[must_use]
    pub fn add_service<S, B>(mut self, service: S) -> Self
    where
        S: Service<http::Request<Body>, Response = http::Response<B>, Error = Infallible>,
        S: NamedService + Clone + Send + Sync + 'static,
        S::Future: Send,
        B: HttpBody<Data = Bytes, Error: Into<StdError>> + Send + 'static,
    {
        let handler = move |request| {
            let call = service.clone().oneshot(request);
            call.map(|Ok(response)| response.map(Body::new)).boxed()
        };
        self.handlers.push((S::NAME, Box::new(handler)));
        self
    }

    /// Lets callers reach the services of a metadata node, which must also be added, through [`DirectMetadata`].
    #[must_use]
    pub fn with_direct_metadata(
        mut self,
        (service, raft): (impl Meta<BatchStream = BatchResponses>, impl Raft),
    ) -> Self {
        self.metadata = Some((Arc::new(service), Arc::new(raft)));
        self
    }

    /// Lets every caller in this process read shards through [`DirectReads`].
    #[must_use]
    pub fn with_direct_reads<F>(
        mut self,
        read: impl Fn(ReadShardRequest) -> F + Send + Sync + 'static,
        read_cached: impl Fn(&ReadShardRequest) -> Option<Bytes> + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<ShardReplies, Status>> + Send + 'static,
    {
        self.reader = Some(Arc::new(ShardReader {
            read: Box::new(move |request| read(request).boxed()),
            read_cached: Box::new(read_cached),
        }));
        self
    }

    /// Serves the calls to `listener` until the future is dropped. Calls in flight then continue.
    pub fn serve(self, listener: Listener) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            listener.0.send_replace(Some(Arc::new(self)));
            std::future::pending::<()>().await;
        })
    }

    fn route(&self, request: http::Request<Body>) -> BoxFuture<'static, http::Response<Body>> {
        let path = request.uri().path();
        self.counters.count(path);
        let name = path.split('/').nth(1);
        match self.handlers.iter().find(|(own, _)| Some(*own) == name) {
            Some((_, handler)) => handler(request),
            None => std::future::ready(Status::unimplemented("").into_http()).boxed(),
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.0.send_replace(None);
    }
}

impl DirectMetadata {
    /// Calls `Meta.Query`. Has no timeout.
    ///
    /// # Errors
    /// The status of the service.
    pub async fn query(
        &self,
        caller: &CallerIdentity,
        query: QueryRequest,
    ) -> Result<Response<QueryResponse>, Status> {
        let call = |request| self.service.query(request);
        self.call(QUERY_PATH, caller, Request::new(query), call)
            .await
    }

    /// Calls `Meta.Mutate`. Has no timeout.
    ///
    /// # Errors
    /// The status of the service.
    pub async fn mutate(
        &self,
        caller: &CallerIdentity,
        mutation: MutateRequest,
    ) -> Result<Response<MutateResponse>, Status> {
        let call = |request| self.service.mutate(request);
        self.call(MUTATE_PATH, caller, Request::new(mutation), call)
            .await
    }

    /// Calls `Raft.AppendEntries`. Has no timeout.
    ///
    /// # Errors
    /// The status of the service.
    pub async fn append_entries(
        &self,
        caller: &CallerIdentity,
        request: Request<AppendEntriesRequest>,
    ) -> Result<Response<AppendEntriesResponse>, Status> {
        let call = |request| self.raft.append_entries(request);
        self.call("/cairn.raft.v1.Raft/AppendEntries", caller, request, call)
            .await
    }

    /// Applies the size limit of a cluster too, so that tests of a single process find messages that exceed it.
    async fn call<'a, Q: Message, R: Message>(
        &self,
        path: &str,
        caller: &CallerIdentity,
        request: Request<Q>,
        call: impl FnOnce(Request<Q>) -> BoxFuture<'a, Result<Response<R>, Status>>,
    ) -> Result<Response<R>, Status> {
        let check_len = |len| {
            if len > MAX_MESSAGE_LEN {
                Err(too_long(len))
            } else {
                Ok(())
            }
        };
        let (metadata, extensions, message) = request.into_parts();
        check_len(message.encoded_len())?;
        self.services.counters.count(path);
        let request = caller
            .clone()
            .call(Request::from_parts(metadata, extensions, ()))?
            .map(|()| message);
        // A service that never waits would let a loop of calls occupy the thread.
        tokio::task::consume_budget().await;
        let response = catch_panic(call(request)).await??;
        check_len(response.get_ref().encoded_len())?;
        Ok(response)
    }
}

impl DirectReads {
    /// Returns the data of a request's only slice if it is in the page cache, and `None` if it needs `read_shard`. The
    /// disk verifies the hashes unless the caller verifies tags. Does not block, and counts as no request.
    pub fn read_cached(&self, request: &ReadShardRequest) -> Option<Bytes> {
        (self.reader.read_cached)(request)
    }

    /// Calls `Storage.ReadShard`. Has no timeout.
    ///
    /// # Errors
    /// The status of the service.
    pub fn read_shard(
        &self,
        request: ReadShardRequest,
    ) -> BoxFuture<'static, Result<ShardReplies, Status>> {
        self.services.counters.count(READ_SHARD);
        let call = AssertUnwindSafe((self.reader.read)(request)).catch_unwind();
        call.map(|caught| caught.unwrap_or_else(|_| Err(panicked())))
            .boxed()
    }
}

fn panicked() -> Status {
    Status::unknown("the service panicked")
}

/// Keeps the panic of a service from ending its caller.
async fn catch_panic<T>(call: BoxFuture<'_, T>) -> Result<T, Status> {
    let caught = AssertUnwindSafe(call).catch_unwind().await;
    caught.map_err(|_| panicked())
}

/// Parses the header `grpc-timeout`, such as `1500m`.
fn timeout_of(headers: &http::HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_hours(1),
        "M" => Duration::from_mins(1),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(digits.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn direct_reads_are_offered_only_while_the_server_runs() {
        let (client, listener) = in_process();
        let read = |_| std::future::ready(Err(Status::not_found("no shard")));
        let mut serving = Services::new(&Metrics::new())
            .with_direct_reads(read, |_| None)
            .serve(listener);
        assert!(client.direct_reads().is_none());
        assert!((&mut serving).now_or_never().is_none());
        let disks = client.direct_reads().unwrap();
        let reply = disks.read_shard(ReadShardRequest::default()).await;
        assert_eq!(
            reply.err().map(|status| status.code()),
            Some(tonic::Code::NotFound)
        );
        drop(serving);
        assert!(client.direct_reads().is_none());
    }
}
