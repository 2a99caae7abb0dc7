//! Draining of request bodies that the operation has not read to the end.
//!
//! Over HTTP/2, a stream with an unread body is reset after the response (RFC 9113, section 8.1). Some
//! clients, among them curl before version 8.1, treat the reset as a failure and discard the response.
//! Therefore a limited part of the body is read and discarded first, as `listen` does before it closes a
//! connection of HTTP/1.1.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use cairn_runtime::Tasks;
use http_body::{Body, Frame, SizeHint};
use http_body_util::{BodyExt, Either};
use hyper::body::Incoming;

use crate::listen::{DRAIN_IDLE_TIMEOUT, DRAIN_LEN_MAX, DRAIN_TIMEOUT};
use crate::local_call::LocalBody;

/// Request body that, when dropped, starts a background task to read and discard any remaining bytes.
#[derive(Debug)]
pub(crate) struct DrainedBody {
    body: Either<Incoming, LocalBody>,
    /// Spawner for the draining task; `None` if the connection drains the body itself.
    tasks: Option<Tasks>,
}

impl DrainedBody {
    /// Creates a body that is drained in the background (HTTP/2).
    pub(crate) const fn new(body: Incoming, tasks: Tasks) -> Self {
        Self {
            body: Either::Left(body),
            tasks: Some(tasks),
        }
    }

    /// Creates a body for HTTP/1.1. It is not drained here, because the connection does that.
    pub(crate) const fn without_drain(body: Incoming) -> Self {
        Self {
            body: Either::Left(body),
            tasks: None,
        }
    }

    /// Creates a body that has no connection.
    pub(crate) const fn local(body: LocalBody) -> Self {
        Self {
            body: Either::Right(body),
            tasks: None,
        }
    }
}

impl Drop for DrainedBody {
    fn drop(&mut self) {
        let body = std::mem::replace(&mut self.body, Either::Right(LocalBody::default()));
        if let (Either::Left(body), Some(tasks)) = (body, &self.tasks)
            && !body.is_end_stream()
        {
            tasks.spawn_until_done("drain request body", drain(body));
        }
    }
}

/// Reads and discards the rest of a body. Gives up after `DRAIN_LEN_MAX` bytes or a timeout.
async fn drain(mut body: Incoming) {
    let read = async {
        let mut left = DRAIN_LEN_MAX;
        while left > 0 {
            match tokio::time::timeout(DRAIN_IDLE_TIMEOUT, body.frame()).await {
                Ok(Some(Ok(frame))) => {
                    left = left.saturating_sub(frame.data_ref().map_or(0, Bytes::len));
                }
                _ => return,
            }
        }
    };
    // Draining is best effort, so a timeout is ignored.
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, read).await;
}

impl Body for DrainedBody {
    type Data = Bytes;
    type Error = Box<dyn std::error::Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
