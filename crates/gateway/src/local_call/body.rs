//! Bodies of requests that have no connection.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use cairn_runtime::Mutex;
use cairn_s3_client::ByteStream;
use futures::StreamExt;
use http_body::{Body, Frame, SizeHint};

/// Body of a known length, which behaves like one with `Content-Length` on a connection. The default is empty.
#[derive(Default)]
pub(crate) struct LocalBody {
    /// Bytes that are ready to be read.
    piece: Bytes,
    /// Source of the bytes after `piece`. Boxed, because every request body has room for this type.
    rest: Option<Box<Pieces>>,
    unread_len: u64,
}

struct Pieces {
    /// The lock only makes the body `Sync`.
    stream: Mutex<ByteStream>,
    failure: BodyFailure,
}

/// Error of the stream behind a body, kept for the sender of the request.
#[derive(Clone, Default)]
pub(super) struct BodyFailure(Arc<Mutex<Option<io::Error>>>);

impl LocalBody {
    /// Creates a body of the first `len` bytes of a stream. It fails if the stream fails or ends earlier.
    pub(super) fn streamed(stream: ByteStream, len: u64) -> (Self, BodyFailure) {
        let failure = BodyFailure::default();
        let pieces = Pieces {
            stream: Mutex::new(stream),
            failure: failure.clone(),
        };
        let body = Self {
            piece: Bytes::new(),
            rest: Some(Box::new(pieces)),
            unread_len: len,
        };
        (body, failure)
    }

    /// Returns the number of bytes that are still to be read.
    pub(super) const fn len(&self) -> u64 {
        self.unread_len
    }
}

impl From<Bytes> for LocalBody {
    fn from(piece: Bytes) -> Self {
        Self {
            unread_len: piece.len() as u64,
            piece,
            rest: None,
        }
    }
}

impl Body for LocalBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let this = &mut *self;
        if this.unread_len == 0 {
            return Poll::Ready(None);
        }
        while this.piece.is_empty()
            && let Some(rest) = &this.rest
        {
            let next = ready!(rest.stream.lock().poll_next_unpin(cx));
            match next.unwrap_or_else(|| Err(io::ErrorKind::UnexpectedEof.into())) {
                Ok(piece) => this.piece = piece,
                Err(error) => {
                    *rest.failure.0.lock() = Some(error);
                    this.rest = None;
                }
            }
        }
        let mut piece = std::mem::take(&mut this.piece);
        if piece.is_empty() {
            return Poll::Ready(Some(Err(io::ErrorKind::UnexpectedEof.into())));
        }
        piece.truncate(usize::try_from(this.unread_len).unwrap_or(usize::MAX));
        this.unread_len -= piece.len() as u64;
        if this.unread_len == 0 {
            // The source may hold memory that the rest of the operation needs.
            this.rest = None;
        }
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.unread_len == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.unread_len)
    }
}

impl std::fmt::Debug for LocalBody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "local body with {} unread bytes", self.unread_len)
    }
}

impl BodyFailure {
    /// Returns the error with which the stream has ended, if any.
    pub(super) fn take(&self) -> Option<io::Error> {
        self.0.lock().take()
    }
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn streamed_body_has_exactly_its_declared_length_or_fails() {
        for (len, expected) in [
            (0, Some("")),
            (3, Some("abc")),
            (4, Some("abcd")),
            (5, None),
        ] {
            let pieces = ["ab", "", "cd"].map(|piece| Ok(Bytes::from(piece)));
            let (body, failure) = LocalBody::streamed(stream::iter(pieces).boxed(), len);
            let read = body
                .collect()
                .await
                .ok()
                .map(http_body_util::Collected::to_bytes);
            assert_eq!(read, expected.map(Bytes::from), "{len}");
            assert_eq!(failure.take().is_some(), expected.is_none());
        }
    }
}
