//! Request body in signed chunks, as MinIO's clients and the Java SDK send it without TLS.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame};

use crate::request::Request;
use crate::sign::{STREAMING, Signer, SigningTime};

const CHUNK_LEN: usize = 64 * 1024;
const SIGNATURE_LEN: usize = 64;
const LINE_END: &[u8] = b"\r\n";

/// Body that signs each chunk just before it is sent.
#[derive(Debug)]
pub(crate) struct SignedChunks {
    signer: Signer,
    time: SigningTime,
    previous_signature: String,
    /// Content that is not signed yet; `None` after the final, empty chunk.
    unsigned: Option<Bytes>,
    frames: VecDeque<Bytes>,
}

impl SignedChunks {
    /// Signs the head of a request. Returns the head, and the body that belongs to it.
    pub(crate) fn sign(request: Request, signer: &Signer, host: &str) -> (Request, Self) {
        let content = request.body.clone();
        let chunks = content.chunks(CHUNK_LEN).map(<[u8]>::len).chain([0]);
        let encoded_len: usize = chunks.map(encoded_chunk_len).sum();
        let time = SigningTime::now();
        let (head, signature) = request
            .payload(STREAMING)
            .header("x-amz-decoded-content-length", content.len().to_string())
            .header("content-length", encoded_len.to_string())
            .signed_at(signer, host, time);
        let body = Self {
            signer: signer.clone(),
            time,
            previous_signature: signature,
            unsigned: Some(content),
            frames: VecDeque::new(),
        };
        (head, body)
    }

    fn sign_next_chunk(&mut self) {
        let Some(mut rest) = self.unsigned.take() else {
            return;
        };
        let chunk = rest.split_to(rest.len().min(CHUNK_LEN));
        let previous = &self.previous_signature;
        self.previous_signature = self.signer.chunk_signature(self.time, previous, &chunk);
        let header = chunk_header(chunk.len(), &self.previous_signature);
        self.frames.push_back(header.into());
        if !chunk.is_empty() {
            self.frames.push_back(chunk);
            self.unsigned = Some(rest);
        }
        self.frames.push_back(Bytes::from_static(LINE_END));
    }
}

impl Body for SignedChunks {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if self.frames.is_empty() {
            self.sign_next_chunk();
        }
        Poll::Ready(self.frames.pop_front().map(Frame::data).map(Ok))
    }
}

fn chunk_header(len: usize, signature: &str) -> String {
    format!("{len:x};chunk-signature={signature}\r\n")
}

fn encoded_chunk_len(len: usize) -> usize {
    chunk_header(len, "").len() + SIGNATURE_LEN + len + LINE_END.len()
}
