//! Reader of a JSON response of any length, which holds only one of its objects at a time.

use std::mem;
use std::time::Duration;

use bytes::{Buf, Bytes};
use cairn_remote::ByteStream;
use futures::TryStreamExt;
use serde::de::DeserializeOwned;

use super::{ApiError, OBJECT_LEN_MAX, in_time};

/// Objects that begin at one depth of a response: 0 for the events of a watch, 2 for the items of a list.
pub(super) struct Objects {
    body: ByteStream,
    /// Timeout for the next bytes. The whole response has none, so that no size can make it fail.
    idle_timeout: Duration,
    unread: Bytes,
    splitter: Splitter,
}

/// Scanner that follows only strings and brackets. It leaves all validation to the parser.
#[derive(Default)]
struct Splitter {
    object_depth: usize,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
    /// Start of the current object; empty between two objects.
    object: Vec<u8>,
    /// Text around the objects, with a `0` in place of each.
    frame: Vec<u8>,
}

impl Objects {
    pub(super) fn new(body: ByteStream, object_depth: usize, idle_timeout: Duration) -> Self {
        Self {
            body,
            idle_timeout,
            unread: Bytes::new(),
            splitter: Splitter {
                object_depth,
                ..Splitter::default()
            },
        }
    }

    /// Parses the next object; `None` at the end of the response. Fields that `T` lacks take no further memory.
    pub(super) async fn next<T: DeserializeOwned>(&mut self) -> Result<Option<T>, ApiError> {
        let splitter = &mut self.splitter;
        loop {
            if let Some(last) = self.unread.iter().position(|byte| splitter.push(*byte)) {
                self.unread.advance(last + 1);
                let text = mem::take(&mut splitter.object);
                return Ok(Some(serde_json::from_slice(&text)?));
            }
            self.unread.clear();
            if splitter.object.len() + splitter.frame.len() > OBJECT_LEN_MAX {
                let reason = format!("an object has more than {OBJECT_LEN_MAX} bytes");
                return Err(ApiError::Invalid(reason));
            }
            match in_time(self.idle_timeout, self.body.try_next()).await? {
                Some(piece) => self.unread = piece,
                None if splitter.depth == 0 => return Ok(None),
                None => return Err(ApiError::Invalid("it ends within an object".to_owned())),
            }
        }
    }

    /// Parses the text around the objects, which has the number 0 in place of each.
    pub(super) fn frame<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        Ok(serde_json::from_slice(&self.splitter.frame)?)
    }
}

impl Splitter {
    /// Stores a byte, and returns whether it ends an object.
    fn push(&mut self, byte: u8) -> bool {
        let is_syntax = !self.is_in_string;
        let begins_object = is_syntax && byte == b'{' && self.depth == self.object_depth;
        let is_in_object = begins_object || !self.object.is_empty();
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' => self.is_escaped = self.is_in_string,
            b'"' => self.is_in_string = !self.is_in_string,
            b'{' | b'[' if is_syntax => self.depth += 1,
            b'}' | b']' if is_syntax => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        if !is_in_object {
            self.frame.push(byte);
            return false;
        }
        self.object.push(byte);
        let ends_object = self.depth == self.object_depth;
        if ends_object {
            self.frame.push(b'0');
        }
        ends_object
    }
}

#[cfg(test)]
pub(super) mod tests {
    use futures::{StreamExt, stream};
    use serde_json::{Value, json};

    use super::*;

    /// Returns the objects of a response that arrives in pieces of this length.
    pub(in crate::kubernetes) fn objects(text: &str, depth: usize, piece_len: usize) -> Objects {
        let pieces = text.as_bytes().chunks(piece_len);
        let pieces: Vec<Bytes> = pieces.map(Bytes::copy_from_slice).collect();
        let body = stream::iter(pieces).map(Ok).boxed();
        Objects::new(body, depth, Duration::from_mins(1))
    }

    #[tokio::test]
    async fn items_are_found_whatever_their_strings_and_the_pieces_are() {
        let items = [json!({"a": "}]\"{", "b": [{}]}), json!({"c": "\\"})];
        let list = json!({"items": items, "metadata": {"continue": "{[", "x": "y"}});
        for piece_len in [1, 7, 1_000] {
            let mut reader = objects(&list.to_string(), 2, piece_len);
            for item in &items {
                assert_eq!(reader.next::<Value>().await.unwrap().as_ref(), Some(item));
            }
            assert_eq!(reader.next::<Value>().await.unwrap(), None);
            let frame = json!({"items": [0, 0], "metadata": list["metadata"]});
            assert_eq!(reader.frame::<Value>().unwrap(), frame);
        }
    }

    #[tokio::test]
    async fn stream_that_ends_within_an_object_fails() {
        let mut reader = objects("{\"a\":1}\n{\"b\":", 0, 4);
        assert_eq!(reader.next::<Value>().await.unwrap(), Some(json!({"a": 1})));
        assert!(reader.next::<Value>().await.is_err());
    }
}
