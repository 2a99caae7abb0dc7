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
use http_body_util::BodyExt;
use hyper::body::Incoming;

use crate::http2::ReceivedBody;
use crate::listen::{DRAIN_IDLE_TIMEOUT, DRAIN_LEN_MAX, DRAIN_TIMEOUT};
use crate::local_call::LocalBody;

/// Request body that, when dropped, starts a background task to read and discard any remaining bytes.
#[derive(Debug)]
pub(crate) struct DrainedBody(Transport);

#[derive(Debug)]
enum Transport {
    Http1(Incoming),
    /// Body, and the spawner for the task that drains it.
    Http2(ReceivedBody, Tasks),
    Local(LocalBody),
}

impl DrainedBody {
    /// Creates a body that is drained in the background (HTTP/2).
    pub(crate) const fn new(body: ReceivedBody, tasks: Tasks) -> Self {
        Self(Transport::Http2(body, tasks))
    }

    /// Creates a body for HTTP/1.1. It is not drained here, because the connection does that.
    pub(crate) const fn without_drain(body: Incoming) -> Self {
        Self(Transport::Http1(body))
    }

    /// Creates a body that has no connection.
    pub(crate) const fn local(body: LocalBody) -> Self {
        Self(Transport::Local(body))
    }
}

impl Drop for DrainedBody {
    fn drop(&mut self) {
        let transport = std::mem::replace(&mut self.0, Transport::Local(LocalBody::default()));
        if let Transport::Http2(body, tasks) = transport
            && !body.is_end_stream()
        {
            tasks.spawn_until_done("drain request body", drain(body));
        }
    }
}

/// Reads and discards the rest of a body. Gives up after `DRAIN_LEN_MAX` bytes or a timeout.
async fn drain(mut body: ReceivedBody) {
    body.stop_counting();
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
        match &mut self.0 {
            Transport::Http1(body) => Pin::new(body).poll_frame(cx).map_err(Into::into),
            Transport::Http2(body, _) => Pin::new(body).poll_frame(cx).map_err(Into::into),
            Transport::Local(body) => Pin::new(body).poll_frame(cx).map_err(Into::into),
        }
    }

    fn is_end_stream(&self) -> bool {
        match &self.0 {
            Transport::Http1(body) => body.is_end_stream(),
            Transport::Http2(body, _) => body.is_end_stream(),
            Transport::Local(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Transport::Http1(body) => body.size_hint(),
            Transport::Http2(body, _) => body.size_hint(),
            Transport::Local(body) => body.size_hint(),
        }
    }
}
