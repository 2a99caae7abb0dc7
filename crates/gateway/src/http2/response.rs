//! Sending of responses over HTTP/2.

use std::future::{pending, poll_fn};
use std::sync::Arc;

use bytes::Bytes;
use cairn_s3::date::format_http_date;
use cairn_types::time::Timestamp;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::header::{CONTENT_LENGTH, DATE};
use http::{HeaderValue, Response};
use http_body::Body;
use http_body_util::BodyExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::WatchedBody;
use crate::slow_reader::{PROGRESS_LEN, PROGRESS_TIMEOUT};

#[expect(clippy::cast_possible_truncation, reason = "it is 64 KiB")]
const PIECE_LEN: usize = PROGRESS_LEN as usize;

/// Size in bytes of a response's queue. It empties into the socket, so it need not grow with the delay.
const QUEUE_LEN: usize = 4 * PIECE_LEN;

/// Headers that only HTTP/1.1 allows. Source: RFC 9113, section 8.2.2.
const CONNECTION_HEADERS: [&str; 6] = [
    "connection",
    "keep-alive",
    "proxy-connection",
    "te",
    "transfer-encoding",
    "upgrade",
];

/// Sends a response with the date `now`. If its body fails, its request is denied, or the client takes less than
/// `PROGRESS_LEN` bytes in `PROGRESS_TIMEOUT`, resets the stream, so that the client does not mistake a part of the
/// body for all of it. The connection's other streams go on.
///
/// # Errors
/// One of these has happened, the client has reset the stream, or the connection has ended.
pub(super) async fn send(
    mut reply: SendResponse<Bytes>,
    response: Response<WatchedBody>,
    now: Timestamp,
) -> Result<(), h2::Error> {
    let (mut head, mut body) = response.into_parts();
    for name in CONNECTION_HEADERS {
        head.headers.remove(name);
    }
    let date = HeaderValue::try_from(format_http_date(now)).expect("a date is ASCII");
    head.headers.entry(DATE).or_insert(date);
    let mut is_complete = body.is_end_stream();
    if !is_complete && let Some(len) = body.size_hint().exact() {
        head.headers.entry(CONTENT_LENGTH).or_insert(len.into());
    }
    let mut queue = SendQueue {
        stream: reply.send_response(Response::from_parts(head, ()), is_complete)?,
        room: Arc::new(Semaphore::new(QUEUE_LEN)),
    };
    let mut denial = body
        .body
        .take_denial()
        .unwrap_or_else(|| Box::pin(pending()));
    while !is_complete {
        let frame = tokio::select! {
            biased;
            reason = poll_fn(|cx| queue.stream.poll_reset(cx)) => return Err(reason?.into()),
            frame = body.frame() => frame,
        };
        let Ok(frame) = frame.transpose() else {
            queue.stream.send_reset(Reason::INTERNAL_ERROR);
            return Err(Reason::INTERNAL_ERROR.into());
        };
        is_complete = frame.is_none() || body.is_end_stream();
        let chunk = frame.and_then(|frame| frame.into_data().ok());
        let chunk = chunk.unwrap_or_default();
        let sent = tokio::select! {
            biased;
            sent = queue.send(chunk, is_complete) => sent,
            () = &mut denial => Err(Reason::CANCEL.into()),
        };
        if let Err(error) = sent {
            body.body.note_abort();
            queue.stream.send_reset(Reason::INTERNAL_ERROR);
            return Err(error);
        }
    }
    Ok(())
}

/// Bytes of a response that `h2` has not written to the socket yet.
struct SendQueue {
    stream: SendStream<Bytes>,
    /// One permit for each byte of `QUEUE_LEN` that is free.
    room: Arc<Semaphore>,
}

/// Piece of a body, which has room in the queue until `h2` drops it.
struct QueuedPiece {
    bytes: Bytes,
    _room: OwnedSemaphorePermit,
}

impl SendQueue {
    /// Queues a chunk in pieces. After the last one, waits until all are written, so that the request keeps its place
    /// and can be revoked until then, and its connection does not count as idle.
    async fn send(&mut self, mut chunk: Bytes, is_last: bool) -> Result<(), h2::Error> {
        if is_last && chunk.is_empty() {
            self.stream.send_data(Bytes::new(), true)?;
        }
        while !chunk.is_empty() {
            self.await_window().await?;
            let bytes = chunk.split_to(chunk.len().min(PIECE_LEN));
            let piece = QueuedPiece {
                _room: self.await_room(bytes.len()).await?,
                bytes,
            };
            let is_end = is_last && chunk.is_empty();
            self.stream.send_data(Bytes::from_owner(piece), is_end)?;
        }
        if is_last {
            for _ in 0..QUEUE_LEN / PIECE_LEN {
                self.await_room(PIECE_LEN).await?.forget();
            }
        }
        Ok(())
    }

    /// Waits at most `PROGRESS_TIMEOUT` until the client's window covers all queued bytes. `h2` serves the claims on the
    /// connection's window in order, so a claim of more than one piece would starve the other streams.
    async fn await_window(&mut self) -> Result<(), h2::Error> {
        self.stream.reserve_capacity(1);
        let window = async {
            while self.stream.capacity() == 0 {
                let grown = poll_fn(|cx| self.stream.poll_capacity(cx)).await;
                grown.ok_or(Reason::STREAM_CLOSED)??;
            }
            Ok(())
        };
        let result = timeout(PROGRESS_TIMEOUT, window).await;
        result.map_err(|_| Reason::CANCEL)?
    }

    /// Takes room for `len` bytes, and waits at most `PROGRESS_TIMEOUT` for it.
    async fn await_room(&mut self, len: usize) -> Result<OwnedSemaphorePermit, h2::Error> {
        let len = u32::try_from(len).expect("a piece has at most 64 KiB");
        let room = Arc::clone(&self.room).acquire_many_owned(len);
        tokio::select! {
            biased;
            room = timeout(PROGRESS_TIMEOUT, room) => {
                Ok(room.map_err(|_| Reason::CANCEL)?.expect("the semaphore is never closed"))
            }
            reason = poll_fn(|cx| self.stream.poll_reset(cx)) => Err(reason?.into()),
        }
    }
}

impl AsRef<[u8]> for QueuedPiece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
