//! Server side of `Storage.ReadShards`.

use std::pin::pin;
use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tonic::{Request, Status};

use super::READS_MAX;
use crate::bulk::READ_SHARD;
use crate::in_process::ShardReplies;
use crate::metrics::CallMetrics;
use crate::proto::storage::{ReadShardRequest, ReadShardResponse, ReadShardsResponse};

/// Time after which further requests of a call are ignored, so that a caller whose certificate is no longer valid
/// cannot go on reading. Callers end their requests much earlier.
pub(super) const INTAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Responses to the reads of a call, in the order of their completion. Dropping the stream cancels the rest.
pub type ReadResponses = BoxStream<'static, Result<ReadShardsResponse, Status>>;

/// Passes each request to `read`, which serves `Storage.ReadShard`, and counts it as a call of that method.
pub fn serve_reads<Q, F>(
    call: Request<Q>,
    read: impl Fn(ReadShardRequest) -> F + Send + 'static,
) -> ReadResponses
where
    Q: Stream<Item = Result<ReadShardRequest, Status>> + Send + 'static,
    F: Future<Output = Result<ShardReplies, Status>> + Send + 'static,
{
    let (_, mut extensions, requests) = call.into_parts();
    let metrics = extensions.remove::<CallMetrics>();
    let (sender, responses) = mpsc::channel(READS_MAX);
    // As tasks, the intake and the reads continue while the caller takes no responses. Otherwise they would keep
    // places in the disk's queue, and HTTP/2 would take the unread requests for a flood.
    let mut intake = JoinSet::new();
    intake.spawn(async move {
        let timeout = tokio::time::sleep(INTAKE_TIMEOUT);
        let mut requests = pin!(requests.take(READS_MAX).take_until(timeout));
        let mut running = JoinSet::new();
        let mut position = 0;
        while let Some(Ok(request)) = requests.next().await {
            let timer = metrics.as_ref().and_then(|all| all.start(READ_SHARD));
            let reading = (request.slices.len() == 1).then(|| Box::pin(read(request)));
            let sender = sender.clone();
            running.spawn(async move {
                let result = match reading {
                    Some(reading) => only_reply(reading.await).await,
                    None => Err(Status::invalid_argument("a read must have one slice")),
                };
                drop(timer);
                // The queue has room for all reads, so this fails only if the call has ended.
                let _ = sender.try_send(to_response(position, result));
            });
            position += 1;
            while running.try_join_next().is_some() {}
        }
        while running.join_next().await.is_some() {}
    });
    let responses = stream::unfold((responses, intake), |(mut responses, intake)| async move {
        let response = responses.recv().await?;
        Some((Ok(response), (responses, intake)))
    });
    responses.fuse().boxed()
}

async fn only_reply(replies: Result<ShardReplies, Status>) -> Result<ReadShardResponse, Status> {
    let mut replies = replies?;
    let reply = replies.next().await;
    reply.unwrap_or_else(|| Err(Status::internal("the disk has returned no frames")))
}

fn to_response(position: u32, result: Result<ReadShardResponse, Status>) -> ReadShardsResponse {
    match result {
        Ok(frames) => ReadShardsResponse {
            position,
            frames: Some(frames),
            ..ReadShardsResponse::default()
        },
        Err(status) => ReadShardsResponse {
            position,
            frames: None,
            code: status.code().into(),
            reason: status.message().to_owned(),
        },
    }
}
