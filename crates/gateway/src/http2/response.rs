//! Sending of responses over HTTP/2.

use std::future::{pending, poll_fn};

use bytes::Bytes;
use cairn_s3::date::format_http_date;
use cairn_types::time::Timestamp;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::header::{CONTENT_LENGTH, DATE};
use http::{HeaderValue, Response};
use http_body::Body;
use http_body_util::BodyExt;
use tokio::time::timeout;

use super::WatchedBody;
use crate::slow_reader::{PROGRESS_LEN, PROGRESS_TIMEOUT};

#[expect(clippy::cast_possible_truncation, reason = "it is 64 KiB")]
const PIECE_LEN: usize = PROGRESS_LEN as usize;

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
/// The client has reset the stream, stopped reading it or lost its right, or the connection has ended.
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
    let mut stream = reply.send_response(Response::from_parts(head, ()), is_complete)?;
    let mut denial = body
        .body
        .take_denial()
        .unwrap_or_else(|| Box::pin(pending()));
    while !is_complete {
        let frame = tokio::select! {
            biased;
            reason = poll_fn(|cx| stream.poll_reset(cx)) => return Err(reason?.into()),
            frame = body.frame() => frame,
        };
        let Ok(frame) = frame.transpose() else {
            stream.send_reset(Reason::INTERNAL_ERROR);
            return Ok(());
        };
        is_complete = frame.is_none() || body.is_end_stream();
        let chunk = frame.and_then(|frame| frame.into_data().ok());
        let chunk = chunk.unwrap_or_default();
        let sent = tokio::select! {
            biased;
            sent = send_chunk(&mut stream, chunk, is_complete) => sent,
            () = &mut denial => Err(Reason::CANCEL.into()),
        };
        if let Err(error) = sent {
            stream.send_reset(Reason::INTERNAL_ERROR);
            return Err(error);
        }
    }
    Ok(())
}

/// Queues a chunk in pieces, each of which has `PROGRESS_TIMEOUT` to find room.
async fn send_chunk(
    stream: &mut SendStream<Bytes>,
    mut chunk: Bytes,
    is_last: bool,
) -> Result<(), h2::Error> {
    while !chunk.is_empty() {
        // A larger claim would keep the connection's window from the other streams.
        in_time(await_room(stream, 1)).await?;
        if is_last && chunk.len() <= PIECE_LEN {
            break;
        }
        stream.send_data(chunk.split_to(chunk.len().min(PIECE_LEN)), false)?;
    }
    if is_last {
        in_time(send_end(stream, chunk)).await?;
    }
    Ok(())
}

/// Queues the end of a body as far as the client's window has room. `h2` would take more, but the request must last
/// for as long as bytes wait for the window, so that its connection does not count as idle.
async fn send_end(stream: &mut SendStream<Bytes>, mut end: Bytes) -> Result<(), h2::Error> {
    loop {
        if !end.is_empty() {
            await_room(stream, end.len()).await?;
        }
        let piece = end.split_to(stream.capacity().min(end.len()));
        stream.send_data(piece, end.is_empty())?;
        if end.is_empty() {
            return Ok(());
        }
    }
}

/// Applies `PROGRESS_TIMEOUT`.
async fn in_time(step: impl Future<Output = Result<(), h2::Error>>) -> Result<(), h2::Error> {
    let result = timeout(PROGRESS_TIMEOUT, step).await;
    result.map_err(|_| Reason::CANCEL)?
}

/// Claims `len` bytes, and waits until the client's window and the send buffer both have room for some.
async fn await_room(stream: &mut SendStream<Bytes>, len: usize) -> Result<(), h2::Error> {
    stream.reserve_capacity(len);
    while stream.capacity() == 0 {
        let room = poll_fn(|cx| stream.poll_capacity(cx)).await;
        room.ok_or(Reason::STREAM_CLOSED)??;
    }
    Ok(())
}
