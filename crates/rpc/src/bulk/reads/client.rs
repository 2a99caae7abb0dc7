//! Client side of `Storage.ReadShards`.

use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::Mutex;
use futures::future::BoxFuture;
use futures::{Stream, TryStreamExt, stream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tonic::{Code, Status};

use super::READS_MAX;
use crate::bulk::{self, READ_SHARDS};
use crate::channel::Channel;
use crate::identity::CallerIdentity;
use crate::proto::storage::{ReadShardRequest, ReadShardResponse, ReadShardsResponse};

/// Time for which a call takes reads. It is short, because certificates are checked only when a call begins.
const INTAKE_TIMEOUT: Duration = Duration::from_secs(1);

type ReadResult = Result<ReadShardResponse, Status>;

/// Client whose reads share calls. No timer delays a read, and nothing runs while there are no reads.
pub struct SharedReads {
    route: (Channel, CallerIdentity),
    newest: Mutex<Option<Arc<Call>>>,
}

/// Call that is cancelled once it is no longer the newest and none of its reads waits any more.
struct Call {
    reads: Arc<Mutex<CallReads>>,
    _task: JoinSet<()>,
}

struct CallReads {
    /// Queue of the unsent requests; `None` once the call takes no more.
    requests: Option<mpsc::Sender<ReadShardRequest>>,
    /// Recipients of the results by position; `None` where the result has arrived.
    recipients: Vec<Option<oneshot::Sender<ReadResult>>>,
}

/// Read that waits for its result. A single read cannot be cancelled, so an abandoned one closes its call to further
/// reads. The call is then cancelled after its other reads, and the node keeps no queue of cells that nobody needs.
struct WaitingRead<'a> {
    reads: &'a SharedReads,
    call: Arc<Call>,
    has_result: bool,
}

/// Guard that releases the waiting reads when the task of a call ends, in whatever way.
struct RunningCall(Arc<Mutex<CallReads>>);

impl SharedReads {
    /// Creates a client that calls through `route`.
    pub fn new(route: (Channel, CallerIdentity)) -> Self {
        Self {
            route,
            newest: Mutex::default(),
        }
    }

    /// Acts like `Storage.ReadShard` for a request with one slice. Has no timeout. After the future is dropped, the node
    /// may still send the frames until the other reads of the call have ended.
    ///
    /// Returns the frames, or the status of the read or of its call. Returns `None` if the node has not served the
    /// read, which then needs a call of its own.
    pub fn read<'a>(&'a self, request: &'a ReadShardRequest) -> BoxFuture<'a, Option<ReadResult>> {
        Box::pin(async move {
            let (call, result) = self.add(request);
            let mut waiting = WaitingRead {
                reads: self,
                call,
                has_result: false,
            };
            let result = result.await;
            waiting.has_result = true;
            result.ok()
        })
    }

    /// Adds a read to the newest call, or starts another call if that one takes no more.
    fn add(&self, request: &ReadShardRequest) -> (Arc<Call>, oneshot::Receiver<ReadResult>) {
        let mut newest = self.newest.lock();
        if let Some(call) = &*newest
            && let Some(result) = call.reads.lock().add(request)
        {
            return (Arc::clone(call), result);
        }
        let (requests, queue) = mpsc::channel(READS_MAX);
        let mut reads = CallReads {
            requests: Some(requests),
            recipients: Vec::new(),
        };
        let result = reads.add(request).expect("a new call has room");
        let reads = Arc::new(Mutex::new(reads));
        let mut task = JoinSet::new();
        task.spawn(RunningCall(Arc::clone(&reads)).run(self.route.clone(), queue));
        let call = Arc::new(Call { reads, _task: task });
        *newest = Some(Arc::clone(&call));
        (call, result)
    }
}

impl std::fmt::Debug for SharedReads {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SharedReads").finish_non_exhaustive()
    }
}

impl Drop for WaitingRead<'_> {
    fn drop(&mut self) {
        if !self.has_result {
            let mut newest = self.reads.newest.lock();
            newest.take_if(|call| Arc::ptr_eq(call, &self.call));
        }
    }
}

impl CallReads {
    /// Queues a request, unless the call takes no more.
    fn add(&mut self, request: &ReadShardRequest) -> Option<oneshot::Receiver<ReadResult>> {
        self.requests.as_ref()?.try_send(request.clone()).ok()?;
        let (recipient, result) = oneshot::channel();
        self.recipients.push(Some(recipient));
        if self.recipients.len() == READS_MAX {
            self.requests = None;
        }
        Some(result)
    }
}

impl RunningCall {
    /// Makes the call. If it fails, each read without a result gets its status.
    async fn run(self, route: (Channel, CallerIdentity), queue: mpsc::Receiver<ReadShardRequest>) {
        let closing = async {
            tokio::time::sleep(INTAKE_TIMEOUT).await;
            self.0.lock().requests = None;
            std::future::pending::<Result<(), Status>>().await
        };
        let ended = tokio::select! {
            biased;
            ended = closing => ended,
            ended = self.exchange(route, queue) => ended,
        };
        if let Err(status) = ended {
            for recipient in self.close().into_iter().flatten() {
                let _ = recipient.send(Err(status.clone()));
            }
        }
    }

    /// Sends the requests, and passes each response to the recipient at its position.
    async fn exchange(
        &self,
        route: (Channel, CallerIdentity),
        queue: mpsc::Receiver<ReadShardRequest>,
    ) -> Result<(), Status> {
        let call = bulk::call::<_, ReadShardsResponse>(route, READ_SHARDS, in_bursts(queue));
        let mut responses = call.await?;
        while let Some(response) = responses.try_next().await? {
            let recipient = self.take_recipient(response.position);
            let recipient = recipient
                .ok_or_else(|| Status::internal("a response matches no read of the call"))?;
            let failure = || Status::new(Code::from(response.code), response.reason);
            // Fails if the read was cancelled.
            let _ = recipient.send(response.frames.ok_or_else(failure));
        }
        Ok(())
    }

    fn take_recipient(&self, position: u32) -> Option<oneshot::Sender<ReadResult>> {
        self.0.lock().recipients.get_mut(position as usize)?.take()
    }

    /// Makes the call take no more reads, and returns the recipients.
    fn close(&self) -> Vec<Option<oneshot::Sender<ReadResult>>> {
        let mut reads = self.0.lock();
        reads.requests = None;
        std::mem::take(&mut reads.recipients)
    }
}

impl Drop for RunningCall {
    fn drop(&mut self) {
        self.close();
    }
}

/// Returns the queued requests. After a pause, the tasks that are ready add theirs first, so that they share a frame.
fn in_bursts(
    queue: mpsc::Receiver<ReadShardRequest>,
) -> impl Stream<Item = ReadShardRequest> + Send + 'static {
    stream::unfold(queue, |mut queue| async move {
        let has_paused = queue.is_empty();
        let request = queue.recv().await?;
        if has_paused {
            tokio::task::yield_now().await;
        }
        Some((request, queue))
    })
}
