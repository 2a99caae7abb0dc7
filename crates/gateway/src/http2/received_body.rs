//! Bodies of requests over HTTP/2.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::RecvStream;
use http::Request;
use http::header::CONTENT_LENGTH;
use http_body::{Body, Frame, SizeHint};

use super::windows::{OpenUpload, UploadMeter};

/// Request body that reopens the client's window by the bytes that are read from it.
#[derive(Debug)]
pub(crate) struct ReceivedBody {
    stream: RecvStream,
    /// `None` if the request declares no length. `h2` rejects a body that differs from a declared one.
    unread_len: Option<u64>,
    /// `None` for an empty body, and for that of a rejected request.
    upload: Option<OpenUpload>,
}

impl ReceivedBody {
    /// Wraps the body of `request`, and counts the bytes that are read from it in `meter`.
    pub(super) fn of_request(
        request: Request<RecvStream>,
        meter: &Arc<UploadMeter>,
    ) -> Request<Self> {
        let declared = request.headers().get(CONTENT_LENGTH);
        let declared = declared.and_then(|value| value.to_str().ok()?.parse().ok());
        request.map(|stream| Self {
            unread_len: declared.or(stream.is_end_stream().then_some(0)),
            upload: (!stream.is_end_stream()).then(|| OpenUpload::new(meter)),
            stream,
        })
    }

    /// Keeps further bytes from enlarging the windows, because the request was rejected.
    pub(crate) fn stop_counting(&mut self) {
        self.upload = None;
    }
}

impl Body for ReceivedBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let polled = self.stream.poll_data(cx);
        if polled.is_pending()
            && let Some(upload) = &self.upload
        {
            upload.record_wait();
        }
        let Some(bytes) = ready!(polled).transpose()? else {
            let trailers = ready!(self.stream.poll_trailers(cx))?;
            return Poll::Ready(trailers.map(Frame::trailers).map(Ok));
        };
        let len = bytes.len() as u64;
        self.unread_len = self.unread_len.map(|unread| unread.saturating_sub(len));
        if let Some(upload) = &self.upload {
            upload.record_read(len);
        }
        // A failure means that the stream has ended, which the next poll reports.
        let _ = self.stream.flow_control().release_capacity(bytes.len());
        Poll::Ready(Some(Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        self.stream.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.unread_len
            .map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}
