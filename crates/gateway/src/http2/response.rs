//! Sending of responses over HTTP/2.

use std::future::poll_fn;

use bytes::Bytes;
use cairn_s3::date::format_http_date;
use cairn_types::time::Timestamp;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::header::{CONTENT_LENGTH, DATE};
use http::{HeaderValue, Response};
use http_body::Body;
use http_body_util::BodyExt;

use super::WatchedBody;

/// Headers that only HTTP/1.1 allows. Source: RFC 9113, section 8.2.2.
const CONNECTION_HEADERS: [&str; 6] = [
    "connection",
    "keep-alive",
    "proxy-connection",
    "te",
    "transfer-encoding",
    "upgrade",
];

/// Sends a response with the date `now`. If its body fails, resets the stream, so that the client does not mistake a
/// part of the body for all of it.
///
/// # Errors
/// The client has reset the stream, or the connection has ended.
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
        send_chunk(&mut stream, chunk.unwrap_or_default(), is_complete).await?;
    }
    Ok(())
}

/// Queues a chunk in pieces for which the client's window and the send buffer have room. `h2` would take more, but the
/// request must last for as long as bytes wait for the window, so that its connection does not count as idle.
async fn send_chunk(
    stream: &mut SendStream<Bytes>,
    mut chunk: Bytes,
    is_last: bool,
) -> Result<(), h2::Error> {
    loop {
        stream.reserve_capacity(chunk.len());
        while stream.capacity() == 0 && !chunk.is_empty() {
            let room = poll_fn(|cx| stream.poll_capacity(cx)).await;
            room.ok_or(Reason::STREAM_CLOSED)??;
        }
        let piece = chunk.split_to(stream.capacity().min(chunk.len()));
        stream.send_data(piece, is_last && chunk.is_empty())?;
        if chunk.is_empty() {
            return Ok(());
        }
    }
}
