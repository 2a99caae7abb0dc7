//! Bodies of responses.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use cairn_runtime::phases::Phase;
use futures::Stream;
use http_body::{Body, Frame, SizeHint};

use crate::rate_limit::Pace;
use crate::recheck::{Denial, Recheck};
use crate::request_log::Recording;
use crate::request_metrics::RequestMetrics;

/// Body of a response: either a buffer in memory or a stream.
pub struct ResponseBody {
    content: Content,
    denial: Option<Denial>,
    metrics: Option<RequestMetrics>,
    recording: Option<Arc<Recording>>,
    /// Phase of the request while the content has no bytes ready. At other times, the request waits for the client.
    pending_phase: Phase,
    /// Whether the last poll has found no bytes ready.
    is_pending: bool,
}

type ByteStream = Pin<Box<dyn Stream<Item = Result<Bytes, StreamError>> + Send>>;

enum Content {
    /// Complete body; `None` after it was sent.
    Full(Option<Bytes>),
    /// Stream of exactly `left` more bytes. If the stream fails, the response is aborted, so that no client
    /// mistakes a part of the body for all of it.
    Sized { stream: ByteStream, left: u64 },
    /// Stream of unknown length; `None` after its end.
    Unsized(Option<ByteStream>),
}

/// Failure of the stream that produces a response body.
#[derive(Debug, thiserror::Error)]
#[error("send the response body")]
pub struct StreamError(#[source] pub Box<dyn std::error::Error + Send + Sync>);

impl ResponseBody {
    /// Creates a body from a buffer in memory.
    pub fn full(bytes: impl Into<Bytes>) -> Self {
        let bytes = bytes.into();
        Content::Full((!bytes.is_empty()).then_some(bytes)).into()
    }

    /// Creates an empty body.
    pub fn empty() -> Self {
        Content::Full(None).into()
    }

    /// Creates a body from a stream of exactly `len` bytes.
    pub fn sized(
        stream: impl Stream<Item = Result<Bytes, StreamError>> + Send + 'static,
        len: u64,
    ) -> Self {
        let stream = Box::pin(stream);
        Content::Sized { stream, left: len }.into()
    }

    /// Creates a body from a stream of unknown length, such as one of events. Its pauses count as idle time.
    pub fn of_unknown_len(
        stream: impl Stream<Item = Result<Bytes, StreamError>> + Send + 'static,
    ) -> Self {
        Self {
            pending_phase: Phase::Idle,
            ..Self::of_work(stream)
        }
    }

    /// Creates a body from a stream of unknown length that pauses while the operation is at work.
    pub(crate) fn of_work(
        stream: impl Stream<Item = Result<Bytes, StreamError>> + Send + 'static,
    ) -> Self {
        Content::Unsized(Some(Box::pin(stream))).into()
    }

    /// Whether the body is a stream such as one of events, which lasts until its client leaves.
    pub(crate) fn is_open_ended(&self) -> bool {
        self.pending_phase == Phase::Idle
    }

    /// Slows a body of known length down. Does not call `pace` for an empty body. Call this before `guarded`, so that
    /// a denial ends the download after the current slice.
    #[must_use]
    pub(crate) fn paced(mut self, pace: impl FnOnce() -> Option<Pace>) -> Self {
        let Some(left @ 1..) = self.content.remaining_len() else {
            return self;
        };
        let Some(pace) = pace() else {
            return self;
        };
        let mut content = self.content;
        let source = futures::stream::poll_fn(move |cx| content.poll_bytes(cx));
        self.content = Content::Sized {
            stream: Box::pin(pace.apply(source)),
            left,
        };
        self
    }

    /// Lets a download fail once its request is denied. Streams of unknown length recheck their requests themselves.
    #[must_use]
    pub(crate) fn guarded(mut self, recheck: impl FnOnce() -> Recheck) -> Self {
        self.content = match self.content {
            Content::Sized { stream, left } => {
                let recheck = recheck();
                self.denial = Some(recheck.denial());
                let stream = Box::pin(recheck.guard(stream));
                Content::Sized { stream, left }
            }
            other => other,
        };
        self
    }

    /// Replaces the wait for the denial.
    #[cfg(test)]
    pub(crate) fn with_denial(mut self, denial: Denial) -> Self {
        self.denial = Some(denial);
        self
    }

    /// Takes the wait for the denial of a `guarded` download.
    pub(crate) fn take_denial(&mut self) -> Option<Denial> {
        self.denial.take()
    }

    /// Records that the client has not got all chunks that this body has produced.
    pub(crate) fn note_abort(&self) {
        if let Some(recording) = &self.recording {
            recording.note_abort();
        }
    }

    /// Attaches the request's metrics, so that the bytes of this body are counted as they are sent.
    #[must_use]
    pub(crate) fn with_metrics(self, metrics: RequestMetrics) -> Self {
        Self {
            metrics: Some(metrics),
            ..self
        }
    }

    /// Attaches the request's recording, so that the request is logged when this body is dropped.
    #[must_use]
    pub(crate) fn with_recording(mut self, recording: Arc<Recording>) -> Self {
        self.recording = Some(recording);
        self
    }
}

impl From<Content> for ResponseBody {
    fn from(content: Content) -> Self {
        Self {
            content,
            denial: None,
            metrics: None,
            recording: None,
            pending_phase: Phase::Processing,
            is_pending: false,
        }
    }
}

impl Content {
    fn poll_bytes(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, StreamError>>> {
        let next = match self {
            Self::Full(bytes) => bytes.take().map(Ok),
            Self::Sized { stream, left } => {
                let next = ready!(stream.as_mut().poll_next(cx));
                if let Some(Ok(bytes)) = &next {
                    *left = left.saturating_sub(len_of(bytes));
                }
                next
            }
            Self::Unsized(stream) => {
                let next = match stream {
                    Some(stream) => ready!(stream.as_mut().poll_next(cx)),
                    None => None,
                };
                if next.is_none() {
                    *stream = None;
                }
                next
            }
        };
        Poll::Ready(next)
    }

    /// Returns the number of bytes still to send; `None` if it is unknown.
    fn remaining_len(&self) -> Option<u64> {
        match self {
            Self::Full(bytes) => Some(bytes.as_ref().map_or(0, len_of)),
            Self::Sized { left, .. } => Some(*left),
            Self::Unsized(Some(_)) => None,
            Self::Unsized(None) => Some(0),
        }
    }
}

fn len_of(bytes: &Bytes) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = StreamError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StreamError>>> {
        let Self {
            content,
            metrics,
            recording,
            pending_phase,
            is_pending,
            ..
        } = &mut *self;
        let polled = {
            // Log lines written while the body is produced belong to the request's span.
            let _entered = metrics.as_ref().map(RequestMetrics::enter);
            match recording {
                Some(recording) => recording.in_scope(|| content.poll_bytes(cx)),
                None => content.poll_bytes(cx),
            }
        };
        if let Some(recording) = recording
            && *is_pending != polled.is_pending()
        {
            *is_pending = polled.is_pending();
            recording.enter(if *is_pending {
                *pending_phase
            } else {
                Phase::Client
            });
        }
        let next = ready!(polled);
        if let Some(recording) = recording {
            let len = next.iter().flatten().map(len_of).sum();
            recording.add_sent(len, content.remaining_len() == Some(0));
        }
        if let (Some(Ok(bytes)), Some(metrics)) = (&next, metrics) {
            metrics.add_sent(len_of(bytes));
        }
        Poll::Ready(next.map(|next| next.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.content.remaining_len() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.content
            .remaining_len()
            .map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}
