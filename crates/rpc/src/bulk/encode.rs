//! Body that sends messages without copying their payloads.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{BufMut, Bytes};
use futures::Stream;
use http_body::{Body, Frame};
use prost::encoding::{WireType, encode_key, encode_varint};
use tonic::Status;

use super::{BulkMessage, PREFIX_LEN, SHARED_LEN_MIN};

/// Sender of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Client,
    /// The server, whose body ends with the status of the call.
    Server,
}

/// Body of a stream of messages. Short messages that are ready at the same time share a frame.
pub(super) struct EncodedBody<S> {
    side: Side,
    /// `None` after the last message.
    messages: Option<Pin<Box<S>>>,
    /// Frame that follows the one returned last: a payload, or the trailers.
    next: Option<Frame<Bytes>>,
}

impl<S> EncodedBody<S> {
    pub(super) fn new(side: Side, messages: S) -> Self {
        Self {
            side,
            messages: Some(Box::pin(messages)),
            next: None,
        }
    }

    fn end(&mut self, status: &Status) -> Result<(), Status> {
        self.messages = None;
        if self.side == Side::Server {
            let mut trailers = http::HeaderMap::new();
            status.add_header(&mut trailers)?;
            self.next = Some(Frame::trailers(trailers));
        }
        Ok(())
    }
}

impl<M: BulkMessage, S: Stream<Item = Result<M, Status>>> Body for EncodedBody<S> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = &mut *self;
        let mut copied = Vec::new();
        while this.next.is_none()
            && copied.len() < SHARED_LEN_MIN
            && let Some(messages) = &mut this.messages
        {
            match messages.as_mut().poll_next(cx) {
                Poll::Ready(Some(Ok(message))) => {
                    this.next = encode(message, &mut copied).map(Frame::data);
                }
                Poll::Ready(Some(Err(status))) => this.end(&status)?,
                Poll::Ready(None) => this.end(&Status::ok(""))?,
                Poll::Pending if copied.is_empty() => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        let copied = (!copied.is_empty()).then(|| Frame::data(copied.into()));
        Poll::Ready(copied.or_else(|| this.next.take()).map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.messages.is_none() && self.next.is_none()
    }
}

/// Appends a message to `buffer`. A long payload is left out and returned: it must be sent next.
///
/// Protobuf allows fields in any order, and merges the repetitions of an embedded message. So the payload can
/// follow all other fields, whatever its place in the message.
fn encode<M: BulkMessage>(mut message: M, buffer: &mut Vec<u8>) -> Option<Bytes> {
    let payload = message
        .payload()
        .filter(|payload| payload.len() >= SHARED_LEN_MIN);
    let payload = payload.map(std::mem::take);
    let mut keys = Vec::new();
    let payload_len = payload.as_ref().map_or(0, Bytes::len);
    for field in M::PAYLOAD_FIELDS.iter().rev().filter(|_| payload.is_some()) {
        let inner = std::mem::take(&mut keys);
        encode_key(*field, WireType::LengthDelimited, &mut keys);
        encode_varint((inner.len() + payload_len) as u64, &mut keys);
        keys.extend(inner);
    }
    let copied_len = message.encoded_len() + keys.len();
    buffer.reserve(PREFIX_LEN + copied_len);
    buffer.put_u8(0);
    buffer.put_u32(u32::try_from(copied_len + payload_len).expect("a message has at most a cell"));
    message.encode(buffer).expect("a vector has room");
    buffer.extend(keys);
    payload
}
