//! Work that a response's body leaves unfinished between two chunks.
//!
//! A body is polled only while its client reads. A future that is kept in the body would stop with the client, and
//! keep every lock, turn and reservation that it has or awaits from all other requests.

use cairn_runtime::Tasks;
use futures::FutureExt;
use futures::future::{BoxFuture, RemoteHandle};
use tracing::Instrument;

use crate::request_log;

/// Runs `work` for the current request, whether or not its result is awaited. Dropping the handle cancels the work.
pub(crate) fn start<T: Send + 'static>(
    tasks: &Tasks,
    name: &'static str,
    work: BoxFuture<'static, T>,
) -> RemoteHandle<T> {
    let (task, result) = request_log::carry(work).in_current_span().remote_handle();
    tasks.spawn_until_done(name, task);
    result
}
