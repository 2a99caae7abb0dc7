//! Decoding of messages straight from the frames of a body.

use std::collections::VecDeque;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes};
use futures::{Stream, TryStreamExt};
use http_body::Body as _;
use tonic::body::Body;
use tonic::{Code, Status};

use super::{BulkMessage, PREFIX_LEN, SHARED_LEN_MIN};
use crate::server::{MAX_MESSAGE_LEN, too_long};

/// Stream of the messages of a request or a response. It ends after an error. Reading is cancel safe.
#[derive(Debug)]
pub struct Messages<M> {
    /// `None` after the end.
    body: Option<Body>,
    /// Whether the body has yet to report the status of the call.
    lacks_status: bool,
    received: Frames,
    /// Length of the next message, once its prefix has been read.
    next_len: Option<usize>,
    message: PhantomData<fn() -> M>,
}

/// Received bytes that are not decoded yet. No frame is empty.
#[derive(Debug, Default)]
struct Frames {
    frames: VecDeque<Bytes>,
    len: usize,
}

impl<M: BulkMessage> Messages<M> {
    pub(super) fn of_request(body: Body) -> Self {
        Self {
            body: Some(body),
            lacks_status: false,
            received: Frames::default(),
            next_len: None,
            message: PhantomData,
        }
    }

    /// Fails if the headers already carry an error.
    pub(super) fn of_response(response: http::Response<Body>) -> Result<Self, Status> {
        let (head, body) = response.into_parts();
        let mut messages = Self::of_request(body);
        messages.lacks_status = true;
        messages.read_status(&head.headers)?;
        if head.status != http::StatusCode::OK {
            return Err(Status::unknown(format!(
                "the response has the HTTP status {}",
                head.status
            )));
        }
        Ok(messages)
    }

    /// Returns the only message.
    ///
    /// # Errors
    /// The call has failed, or there is not exactly one message.
    pub async fn single(mut self) -> Result<M, Status> {
        let message = self.try_next().await?;
        match (message, self.try_next().await?) {
            (Some(message), None) => Ok(message),
            _ => Err(Status::internal("the call must have exactly one message")),
        }
    }

    fn read_status(&mut self, headers: &http::HeaderMap) -> Result<(), Status> {
        match Status::from_header_map(headers) {
            Some(status) if status.code() != Code::Ok => return Err(status),
            Some(_) => self.lacks_status = false,
            None => {}
        }
        Ok(())
    }

    /// Decodes the next message if it has arrived completely.
    fn decode(&mut self) -> Result<Option<M>, Status> {
        if self.next_len.is_none() && self.received.len >= PREFIX_LEN {
            if self.received.get_u8() != 0 {
                return Err(Status::internal("compressed messages are not supported"));
            }
            let len = usize::try_from(self.received.get_u32()).unwrap_or(usize::MAX);
            if len > MAX_MESSAGE_LEN {
                return Err(too_long(len));
            }
            self.next_len = Some(len);
        }
        let Some(len) = self.next_len.take_if(|len| *len <= self.received.len) else {
            return Ok(None);
        };
        let message = M::decode((&mut self.received).take(len));
        message
            .map(Some)
            .map_err(|error| Status::internal(error.to_string()))
    }

    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<M>, Status>> {
        loop {
            if let Some(message) = self.decode()? {
                return Poll::Ready(Ok(Some(message)));
            }
            let Some(body) = &mut self.body else {
                return Poll::Ready(Ok(None));
            };
            match ready!(Pin::new(body).poll_frame(cx)).transpose()? {
                Some(frame) => match frame.into_data() {
                    Ok(data) => self.received.push(data),
                    Err(frame) => self.read_status(&frame.into_trailers().unwrap_or_default())?,
                },
                None if self.next_len.is_some() || self.received.len > 0 => {
                    return Poll::Ready(Err(Status::internal("the stream ended within a message")));
                }
                None if self.lacks_status => {
                    return Poll::Ready(Err(Status::unknown(
                        "the response ended without a status",
                    )));
                }
                None => self.body = None,
            }
        }
    }
}

impl<M: BulkMessage> Stream for Messages<M> {
    type Item = Result<M, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let next = ready!(self.poll_message(cx));
        if next.is_err() {
            self.body = None;
            self.received = Frames::default();
            self.next_len = None;
        }
        Poll::Ready(next.transpose())
    }
}

impl Frames {
    fn push(&mut self, frame: Bytes) {
        if !frame.is_empty() {
            self.len += frame.len();
            self.frames.push_back(frame);
        }
    }
}

impl Buf for Frames {
    fn remaining(&self) -> usize {
        self.len
    }

    fn chunk(&self) -> &[u8] {
        self.frames.front().map_or(&[], Bytes::as_ref)
    }

    fn advance(&mut self, mut count: usize) {
        self.len -= count;
        while let Some(first) = self.frames.front_mut() {
            if count < first.len() {
                return first.advance(count);
            }
            count -= first.len();
            self.frames.pop_front();
        }
    }

    /// prost decodes each field of the type `bytes` through this method.
    fn copy_to_bytes(&mut self, len: usize) -> Bytes {
        let whole = self
            .frames
            .front()
            .filter(|first| (SHARED_LEN_MIN..=first.len()).contains(&len));
        if let Some(shared) = whole.map(|first| first.slice(..len)) {
            self.advance(len);
            return shared;
        }
        let mut joined = Vec::with_capacity(len);
        joined.put(Buf::take(self, len));
        joined.into()
    }
}
