//! Detection of requests with both `Content-Length` and `Transfer-Encoding`.
//!
//! Such a request is rejected, because a proxy and the gateway may disagree about the end of its body
//! (request smuggling). The HTTP library silently drops the `Content-Length`, in whatever order the two
//! headers come. Therefore this module searches the received request heads for these two headers, and
//! `listen` restores the dropped `Content-Length`.

use std::collections::VecDeque;
use std::sync::Arc;

use cairn_runtime::Mutex;
use http::HeaderValue;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::io::InspectReader;

/// Maximum number of bytes parsed per line. This is enough for `Content-Length` or `Transfer-Encoding` with
/// any valid value.
const LINE_LEN_MAX: usize = 64;

/// Queue of the `Content-Length` values that the HTTP library dropped on one connection. It has one entry per
/// request, which is `None` if nothing was dropped. Clones share the queue.
#[derive(Debug, Clone, Default)]
pub(crate) struct DroppedLengths(Arc<Mutex<VecDeque<Option<HeaderValue>>>>);

impl DroppedLengths {
    /// Removes and returns the dropped `Content-Length` of the next request, if any. Call this exactly once
    /// per request.
    pub(crate) fn next(&self) -> Option<HeaderValue> {
        self.0.lock().pop_front()?
    }

    fn push(&self, length: Option<HeaderValue>) {
        let mut lengths = self.0.lock();
        lengths.push_back(length);
    }
}

/// Wraps a connection so that its request heads are inspected as they are read. Also returns the queue that
/// receives the dropped `Content-Length` values.
pub(crate) fn watch<S>(stream: S) -> (impl AsyncRead + AsyncWrite + Unpin, DroppedLengths)
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let lengths = DroppedLengths::default();
    let mut parser = HeadParser {
        lengths: lengths.clone(),
        position: Position::Head,
        head: ParsedHead::default(),
        line: Vec::with_capacity(LINE_LEN_MAX),
    };
    let watched = InspectReader::new(stream, move |bytes| parser.parse(bytes));
    (watched, lengths)
}

/// Parser that skips from one request head to the next. It ignores invalid requests, because the HTTP library
/// rejects them and closes the connection.
#[derive(Debug)]
struct HeadParser {
    lengths: DroppedLengths,
    position: Position,
    head: ParsedHead,
    /// The beginning of the current line.
    line: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Position {
    Head,
    /// Within a body. Contains the number of bytes that are left before the next head.
    Body(u64),
    /// After the last request of the connection.
    End,
}

/// Information collected so far from the current request head.
#[derive(Debug, Default)]
struct ParsedHead {
    has_request_line: bool,
    length: Option<HeaderValue>,
    is_encoded: bool,
}

impl HeadParser {
    fn parse(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            match self.position {
                Position::End => return,
                Position::Body(left) => {
                    let len = usize::try_from(left).unwrap_or(usize::MAX);
                    let (skipped, rest) = bytes.split_at(len.min(bytes.len()));
                    self.skip(left, skipped.len());
                    bytes = rest;
                }
                Position::Head => match bytes.iter().position(|byte| *byte == b'\n') {
                    Some(end) => {
                        self.append_to_line(bytes.get(..end).unwrap_or_default());
                        bytes = bytes.get(end + 1..).unwrap_or_default();
                        self.end_line();
                    }
                    None => return self.append_to_line(bytes),
                },
            }
        }
    }

    fn skip(&mut self, left: u64, skipped: usize) {
        let skipped = u64::try_from(skipped).unwrap_or(u64::MAX);
        self.position = match left.saturating_sub(skipped) {
            0 => Position::Head,
            left => Position::Body(left),
        };
    }

    fn append_to_line(&mut self, bytes: &[u8]) {
        let len = bytes.len().min(LINE_LEN_MAX - self.line.len());
        self.line.extend_from_slice(bytes.split_at(len).0);
    }

    fn end_line(&mut self) {
        let line = self.line.strip_suffix(b"\r").unwrap_or(&self.line);
        match (line.is_empty(), self.head.has_request_line) {
            // Empty lines before a request line are ignored.
            (true, false) => {}
            (true, true) => self.end_head(),
            (false, false) => self.head.has_request_line = true,
            (false, true) => self.head.parse_header(line),
        }
        self.line.clear();
    }

    fn end_head(&mut self) {
        let head = std::mem::take(&mut self.head);
        if head.is_encoded {
            self.lengths.push(head.length);
            // The connection is closed after this request, see `listen::is_last`.
            self.position = Position::End;
            return;
        }
        self.lengths.push(None);
        let length = head.length.map_or(Some(0), |length| {
            let text = length.to_str().ok()?;
            text.parse().ok()
        });
        self.position = match length {
            Some(0) => Position::Head,
            Some(length) => Position::Body(length),
            None => Position::End,
        };
    }
}

impl ParsedHead {
    fn parse_header(&mut self, line: &[u8]) {
        let Some(colon) = line.iter().position(|byte| *byte == b':') else {
            return;
        };
        let (name, value) = line.split_at(colon);
        if name.eq_ignore_ascii_case(b"transfer-encoding") {
            self.is_encoded = true;
        } else if name.eq_ignore_ascii_case(b"content-length") {
            let value = value.strip_prefix(b":").unwrap_or(value).trim_ascii();
            self.length = HeaderValue::from_bytes(value).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    /// Returns the entries of `DroppedLengths` after `text` was received in chunks of `chunk_len` bytes.
    async fn lengths_in(text: &str, chunk_len: usize) -> Vec<Option<String>> {
        let (mut client, server) = duplex(text.len().max(1));
        client.write_all(text.as_bytes()).await.unwrap();
        drop(client);
        let (mut watched, lengths) = watch(server);
        let mut buffer = vec![0; chunk_len];
        let mut received = String::new();
        loop {
            let len = watched.read(&mut buffer).await.unwrap();
            if len == 0 {
                break;
            }
            received.push_str(std::str::from_utf8(&buffer[..len]).unwrap());
        }
        assert_eq!(received, text);
        let lengths = lengths.0.lock();
        let text = |value: &HeaderValue| value.to_str().unwrap().to_owned();
        lengths
            .iter()
            .map(|value| value.as_ref().map(text))
            .collect()
    }

    #[tokio::test]
    async fn content_length_beside_transfer_encoding_is_detected() {
        let get = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
        let put = "PUT /a HTTP/1.1\r\nHost: a\r\ncontent-LENGTH:  35 \r\n\r\n";
        // Text in a body that looks like a request head is ignored.
        let body = "GET / HTTP/1.1\r\nTransfer-Encoding:\r\n\r\n";
        let body = &body[body.len() - 35..];
        for both in [
            "Content-Length: 7\r\nTransfer-Encoding: chunked\r\n",
            "transfer-encoding: chunked\r\nX: y\r\ncontent-length:7\r\n",
            "TRANSFER-ENCODING: identity\nCONTENT-LENGTH: 7\n",
        ] {
            let last = format!("\r\nPOST /x HTTP/1.1\r\n{both}\r\n0\r\n\r\n{get}");
            let text = format!("{get}{put}{body}{get}{last}");
            for chunk_len in [1, 2, 7, 1000] {
                let lengths = lengths_in(&text, chunk_len).await;
                let expected = [None, None, None, Some("7".to_owned())];
                assert_eq!(lengths, expected, "{both} in chunks of {chunk_len}");
            }
        }
    }

    #[tokio::test]
    async fn single_header_is_not_reported() {
        let encoded = "PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nabcde\r\n0\r\n\r\n";
        assert_eq!(lengths_in(encoded, 9).await, [None]);
        let measured = "PUT / HTTP/1.1\r\nContent-Length: 5\r\n\r\nabcde";
        assert_eq!(lengths_in(&measured.repeat(3), 9).await, [None, None, None]);
        let malformed = "PUT / HTTP/1.1\r\nContent-Length: five\r\n\r\nabcde";
        assert_eq!(lengths_in(&malformed.repeat(3), 9).await, [None]);
        let long = format!("GET / HTTP/1.1\r\nX: {}\r\n\r\n", "y".repeat(1000));
        assert_eq!(lengths_in(&long.repeat(2), 100).await, [None, None]);
    }
}
