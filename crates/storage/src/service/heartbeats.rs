//! Responses of calls that take long: empty messages show that the node is alive until the result is ready.

use std::time::Duration;

use cairn_runtime::Tasks;
use futures::stream;
use tokio::sync::oneshot;
use tonic::{Response, Status};

use super::ResponseStream;

/// Starts `work`, and returns a stream that has an empty message at each `interval` and ends with the result.
/// Dropping the stream stops the work.
///
/// The work has a task of its own. Otherwise a caller that stops reading could suspend it while it holds
/// memory that other calls need.
pub(super) fn respond<M: Default + Send + 'static>(
    tasks: &Tasks,
    name: &'static str,
    interval: Duration,
    work: impl Future<Output = Result<M, Status>> + Send + 'static,
) -> Response<ResponseStream<M>> {
    let (mut sender, result) = oneshot::channel();
    tasks.spawn(name, async move {
        tokio::select! {
            // Sending fails if the call was cancelled.
            result = work => drop(sender.send(result)),
            () = sender.closed() => {}
        }
    });
    let messages = stream::unfold(Some(result), move |result| async move {
        let mut result = result?;
        Some(match tokio::time::timeout(interval, &mut result).await {
            Ok(Ok(last)) => (last, None),
            Ok(Err(_)) => (Err(Status::aborted("the work has stopped")), None),
            Err(_) => (Ok(M::default()), Some(result)),
        })
    });
    Response::new(Box::pin(messages))
}
