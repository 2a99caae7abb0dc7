//! Keeps more work than the store can take out of it: requests wait for a turn here, and get `SlowDown` if that lasts.
//!
//! Requests of one operation on one bucket share a queue (`queues`), and uploads have one for small and one for large
//! bodies. Two rules apply to each queue:
//!
//! - `limit` starts only as many requests at once as the store finishes promptly. So the queues inside the store stay
//!   short: what has started meets no timeout, and the requests of other queues, which start at once, are not delayed.
//! - `backlog` decides when the waiting requests are rejected.
//!
//! Both use only the times that this gateway measures, so gateways share a store as TCP connections share a link.

mod backlog;
mod limit;
mod meter;
mod queues;
#[cfg(test)]
mod tests;

use std::time::Duration;

use http::header::EXPECT;
use http_body::Body;
use http_body_util::BodyExt;

pub(crate) use self::meter::Progress;
pub(crate) use self::queues::Queues;
use self::queues::{QueueKey, Turn};
use crate::Gateway;
use crate::api_error::ApiError;
use crate::local_call::is_local;
use crate::ops::{OperationContext, OperationResult};
use crate::rate_limit::RateClass;
use crate::request_body::RequestBody;
use crate::request_log;

/// Length up to which a body counts as small. It fits into the buffer of a socket.
const SMALL_BODY_LEN: u64 = 64 * 1024;

/// Time for which a rejection waits for the rest of a small body.
const DISCARD_TIMEOUT: Duration = Duration::from_millis(100);

impl Gateway {
    /// Waits for the turn of an authenticated request. Returns `None` for requests that need none: those for settings,
    /// and those of the console and of the operator's commands.
    ///
    /// # Errors
    /// `SlowDown`, or the request is denied meanwhile.
    pub(crate) async fn take_turn(
        &self,
        context: OperationContext<'_>,
        body: Option<&mut RequestBody>,
    ) -> Result<Option<Turn>, ApiError> {
        let operation = context.route.operation;
        let Some(access) = &context.authorized.bucket else {
            return Ok(None);
        };
        if RateClass::of(operation) == RateClass::Administration || is_local(context.parts) {
            return Ok(None);
        }
        let len = body
            .as_ref()
            .map_or(Some(0), |body| body.size_hint().upper());
        let is_large = len.is_none_or(|len| len > SMALL_BODY_LEN);
        let key = QueueKey {
            bucket: access.entry().bucket,
            operation,
            is_large,
            is_signed: context.authorized.caller.identity().is_some(),
        };
        if let Some(turn) = self.queues.try_take(key) {
            return Ok(Some(turn));
        }
        // Boxed to keep the futures of requests small.
        Box::pin(async move {
            let turn = std::pin::pin!(self.queues.take(key));
            let turn = context.recheck().during(turn).await;
            if turn.is_err()
                && !is_large
                && !context.parts.headers.contains_key(EXPECT)
                && let Some(body) = body
            {
                discard(body).await;
            }
            turn.map(Some)
        })
        .await
    }
}

/// Runs the operation of the current request in its turn.
pub(crate) async fn run_in_turn(
    turn: Option<Turn>,
    operation: impl Future<Output = OperationResult> + Unpin,
) -> OperationResult {
    match turn {
        Some(turn) => turn.run(operation, request_log::progress).await,
        None => operation.await,
    }
}

/// Discards a body that has arrived during the wait. Its connection can then stay open: a new one, with its handshake,
/// would cost more than serving the request.
async fn discard(body: &mut RequestBody) {
    let read = async { while let Some(Ok(_)) = body.frame().await {} };
    // A connection with an unread body is closed after the response.
    let _ = tokio::time::timeout(DISCARD_TIMEOUT, read).await;
}
