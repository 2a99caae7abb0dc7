//! Client side of a batch.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::Mutex;
use futures::future::BoxFuture;
use prost::Message;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Response, Status};

use super::{ITEMS_MAX, from_failure};
use crate::channel::Channel;
use crate::identity::CallerIdentity;
use crate::proto::meta::meta_client::MetaClient;
use crate::proto::meta::{
    BatchItem, BatchRequest, MutateRequest, MutateResponse, QueryRequest, QueryResponse,
};
use crate::server::MAX_MESSAGE_LEN;

/// Maximum length in bytes of a request in a batch. A full batch takes half of the longest message.
const ITEM_LEN_MAX: usize = MAX_MESSAGE_LEN / ITEMS_MAX / 2;

type Stub = MetaClient<InterceptedService<Channel, CallerIdentity>>;
type ResultSender = oneshot::Sender<Result<Bytes, Status>>;

/// Client for the queries and mutations of one metadata node.
///
/// A request is an ordinary call if no other is in flight. Otherwise it joins a batch, which is sent when the
/// tasks that are ready have run. No timer delays a batch, and neither does an earlier batch.
pub struct BatchingClient {
    stub: Stub,
    is_in_process: bool,
    /// Counter to which each request in flight holds a reference.
    in_flight: Arc<()>,
    newest: Mutex<Weak<Batch>>,
}

/// Batch that its requests own together. Its call is cancelled when the last of them is dropped.
struct Batch {
    /// Queue that is closed when the batch is sent.
    items: mpsc::Sender<(BatchItem, ResultSender)>,
    _call: JoinSet<()>,
}

impl BatchingClient {
    /// Creates a client that calls through `stub`. Calls within the process are never batched.
    pub fn new(stub: Stub, is_in_process: bool) -> Self {
        Self {
            stub,
            is_in_process,
            in_flight: Arc::default(),
            newest: Mutex::default(),
        }
    }

    /// Acts like `Meta.Query`. The node enforces `timeout`; the caller must also limit its own wait.
    ///
    /// # Errors
    /// The status of the query, or of the call that carried it.
    pub fn query(
        &self,
        message: QueryRequest,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Response<QueryResponse>, Status>> {
        Box::pin(async move {
            let _in_flight = Arc::clone(&self.in_flight);
            if let Some(result) = self.send_in_batch(&message, false, timeout).await {
                return decode(result?);
            }
            let mut stub = self.stub.clone();
            // Boxed, so that batched requests do not carry the large future of a call.
            Box::pin(stub.query(with_timeout(message, timeout))).await
        })
    }

    /// Like `query`, for `Meta.Mutate`.
    ///
    /// # Errors
    /// The status of the mutation, or of the call that carried it.
    pub fn mutate(
        &self,
        message: MutateRequest,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Response<MutateResponse>, Status>> {
        Box::pin(async move {
            let _in_flight = Arc::clone(&self.in_flight);
            if let Some(result) = self.send_in_batch(&message, true, timeout).await {
                return decode(result?);
            }
            let mut stub = self.stub.clone();
            Box::pin(stub.mutate(with_timeout(message, timeout))).await
        })
    }

    /// Returns the encoded response, or `None` if the request needs a call of its own.
    async fn send_in_batch<Q: Message>(
        &self,
        message: &Q,
        is_mutation: bool,
        timeout: Duration,
    ) -> Option<Result<Bytes, Status>> {
        if !self.is_batching() || message.encoded_len() > ITEM_LEN_MAX {
            return None;
        }
        let item = BatchItem {
            is_mutation,
            request: message.encode_to_vec().into(),
            timeout_us: u64::try_from(timeout.as_micros()).unwrap_or(u64::MAX),
        };
        let (sender, result) = oneshot::channel();
        let _batch = self.add((item, sender));
        let ended = |_| Err(Status::unknown("the batch ended without a response"));
        Some(result.await.unwrap_or_else(ended))
    }

    fn is_batching(&self) -> bool {
        // Two references are those of the client and of the current request.
        let has_others = Arc::strong_count(&self.in_flight) > 2;
        has_others && !self.is_in_process
    }

    /// Adds an item to the newest batch, or starts another batch if that one is full or sent.
    fn add(&self, mut item: (BatchItem, ResultSender)) -> Arc<Batch> {
        let mut newest = self.newest.lock();
        if let Some(batch) = newest.upgrade() {
            match batch.items.try_send(item) {
                Ok(()) => return batch,
                Err(rejected) => item = rejected.into_inner(),
            }
        }
        let (items, queue) = mpsc::channel(ITEMS_MAX);
        items.try_send(item).expect("a new queue has room");
        let mut call = JoinSet::new();
        call.spawn(send(self.stub.clone(), queue));
        let batch = Arc::new(Batch { items, _call: call });
        *newest = Arc::downgrade(&batch);
        batch
    }
}

/// Sends the queued items as one batch. If the call fails, each item without a response gets its status.
async fn send(stub: Stub, mut queue: mpsc::Receiver<(BatchItem, ResultSender)>) {
    // Lets the other requests that are ready add their items.
    tokio::task::yield_now().await;
    queue.close();
    let mut items = Vec::new();
    let mut senders = Vec::new();
    while let Some((item, sender)) = queue.recv().await {
        if !sender.is_closed() {
            items.push(item);
            senders.push(Some(sender));
        }
    }
    if let Err(status) = exchange(stub, items, &mut senders).await {
        for sender in senders.into_iter().flatten() {
            let _ = sender.send(Err(status.clone()));
        }
    }
}

/// Makes the call, and passes each response to the sender at its position.
async fn exchange(
    mut stub: Stub,
    items: Vec<BatchItem>,
    senders: &mut [Option<ResultSender>],
) -> Result<(), Status> {
    let mut responses = stub.batch(BatchRequest { items }).await?.into_inner();
    while let Some(response) = responses.message().await? {
        let sender = senders.get_mut(response.position as usize);
        let Some(sender) = sender.and_then(Option::take) else {
            return Err(Status::internal("a response matches no item of the batch"));
        };
        // Fails if the request has timed out or was cancelled.
        let _ = sender.send(match response.failure {
            Some(failure) => Err(from_failure(failure)),
            None => Ok(response.response),
        });
    }
    Ok(())
}

fn with_timeout<Q>(message: Q, timeout: Duration) -> Request<Q> {
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    request
}

fn decode<R: Message + Default>(encoded: Bytes) -> Result<Response<R>, Status> {
    let response = R::decode(encoded).map(Response::new);
    response.map_err(|error| Status::internal(error.to_string()))
}
