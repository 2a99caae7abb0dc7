//! Work that a response's body leaves unfinished between two chunks.
//!
//! A body is polled only while its client reads. A future that is kept in the body would stop with the client, and
//! keep every lock, turn and reservation that it has or awaits from all other requests.

use cairn_runtime::Tasks;
use futures::FutureExt;
use futures::future::{BoxFuture, RemoteHandle};
use tracing::Instrument;

use crate::api_error::ApiError;
use crate::request_log;

/// Runs `work` for the current request, whether or not its result is awaited. Dropping the handle cancels the work, and
/// so does the stop of `tasks`, which gives an error with an unknown outcome.
pub(crate) fn start<T: Send + 'static>(
    tasks: &Tasks,
    name: &'static str,
    work: BoxFuture<'static, Result<T, ApiError>>,
) -> RemoteHandle<Result<T, ApiError>> {
    let work = request_log::carry(work).in_current_span();
    let stop = tasks.clone();
    let until_stop = async move {
        tokio::select! {
            biased;
            result = work => result,
            () = stop.stopped() => Err(ApiError::unknown_outcome(&"the process is stopping")),
        }
    };
    let (task, result) = until_stop.remote_handle();
    tasks.spawn_until_done(name, task);
    result
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn unfinished_work_does_not_delay_a_stop() {
        let tasks = Tasks::new();
        let result = start::<()>(&tasks, "work", std::future::pending().boxed());
        assert!(tasks.stop_and_join(Duration::from_secs(1)).await);
        assert!(result.await.is_err());
    }
}
