//! Presents the file in an HTML form as an HTTP body.

use std::error::Error;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body, Frame};

use super::decoder::{FormDecoder, FormEvent};
use super::error::FormError;
use super::fields::Fields;
use super::policy::LengthRange;
use crate::body::BodyError;

/// Maximum number of bytes after the file that are read and discarded to keep the connection usable.
const TAIL_LIMIT: usize = 1024 * 1024;

/// HTTP body that streams the file of a form. It ends with an error if the closing boundary is missing, or if
/// the file's length is outside the range that the policy allows.
#[derive(Debug)]
pub struct FormFile<B> {
    body: B,
    decoder: FormDecoder,
    /// Received bytes that are not decoded yet.
    pending: Bytes,
    range: LengthRange,
    len: u64,
    /// Number of bytes received after the end of the file, or `None` if the file has not ended yet.
    tail: Option<usize>,
}

/// Reads the fields that precede the file in a form, and replaces `${filename}` in their values with the name
/// of the file.
///
/// Not cancel safe.
///
/// # Errors
/// `BodyError::Form` for a malformed form, `BodyError::Transport` if the connection fails.
pub async fn read_form<B>(mut body: B, boundary: &str) -> Result<(Fields, FormFile<B>), BodyError>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    let mut decoder = FormDecoder::new(boundary);
    let mut pending = Bytes::new();
    let mut fields = Fields::default();
    loop {
        match decoder.next(&mut pending)? {
            Some(FormEvent::Field { name, value }) => fields.push(&name, value),
            Some(FormEvent::File { filename }) => {
                if fields.has_duplicates() {
                    return Err(FormError::Malformed.into());
                }
                if let Some(filename) = filename {
                    fields.insert_filename(&filename);
                }
                let file = FormFile {
                    body,
                    decoder,
                    pending,
                    range: LengthRange::default(),
                    len: 0,
                    tail: None,
                };
                return Ok((fields, file));
            }
            Some(FormEvent::Data(_) | FormEvent::End) => return Err(FormError::Malformed.into()),
            None => match poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
                Some(Ok(frame)) => pending = frame.into_data().unwrap_or_default(),
                Some(Err(error)) => return Err(BodyError::Transport(error.into())),
                None => return Err(FormError::Malformed.into()),
            },
        }
    }
}

impl<B> FormFile<B> {
    /// Limits the length of the file. A length outside `range` is an error.
    #[must_use]
    pub fn within(self, range: LengthRange) -> Self {
        Self { range, ..self }
    }

    /// Returns the HTTP body of the form. Reading from it corrupts the file.
    pub const fn body_mut(&mut self) -> &mut B {
        &mut self.body
    }

    /// Processes one event of the decoder and returns the data that it contains.
    fn handle_event(&mut self, event: FormEvent) -> Result<Option<Bytes>, FormError> {
        match event {
            FormEvent::Data(data) => {
                self.len = self.len.saturating_add(data.len() as u64);
                if self.len > self.range.max {
                    return Err(FormError::FileTooLong {
                        len: self.len,
                        max: self.range.max,
                    });
                }
                Ok(Some(data))
            }
            FormEvent::End if self.len < self.range.min => Err(FormError::FileTooShort {
                len: self.len,
                min: self.range.min,
            }),
            FormEvent::End => {
                self.tail = Some(0);
                Ok(None)
            }
            FormEvent::Field { .. } | FormEvent::File { .. } => Err(FormError::Malformed),
        }
    }
}

impl<B> Body for FormFile<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    type Data = Bytes;
    type Error = Box<dyn Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = &mut *self;
        loop {
            while !this.pending.is_empty() && this.tail.is_none() {
                let Some(event) = this.decoder.next(&mut this.pending)? else {
                    break;
                };
                if let Some(data) = this.handle_event(event)? {
                    return Poll::Ready(Some(Ok(Frame::data(data))));
                }
            }
            let frame = match ready!(Pin::new(&mut this.body).poll_frame(cx)) {
                Some(frame) => frame.map_err(Into::into)?,
                None if this.tail.is_some() => return Poll::Ready(None),
                None => return Poll::Ready(Some(Err(FormError::Malformed.into()))),
            };
            let data = frame.into_data().unwrap_or_default();
            match &mut this.tail {
                None => this.pending = data,
                Some(tail) => {
                    *tail += data.len();
                    if *tail > TAIL_LIMIT {
                        return Poll::Ready(None);
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::body::tests::Pieces;

    fn pieces(text: &str, len: usize) -> Pieces {
        let pieces = text.as_bytes().chunks(len);
        Pieces(pieces.map(Bytes::copy_from_slice).collect())
    }

    async fn read(text: &str, len: usize, range: LengthRange) -> Result<(Fields, Vec<u8>), String> {
        let read = read_form(pieces(text, len), "B").await;
        let (fields, file) = read.map_err(|error| format!("{error:?}"))?;
        let mut file = file.within(range);
        let mut content = Vec::new();
        while let Some(frame) = poll_fn(|cx| Pin::new(&mut file).poll_frame(cx)).await {
            let frame = frame.map_err(|error| format!("{error:?}"))?;
            content.extend_from_slice(&frame.into_data().unwrap());
        }
        Ok((fields, content))
    }

    fn form(fields: &[(&str, &str)], tail: &str) -> String {
        let fields: Vec<String> = fields
            .iter()
            .map(|(name, value)| {
                format!("--B\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
            })
            .collect();
        format!(
            "{}--B\r\nContent-Disposition: form-data; name=\"file\"; filename=\"C:\\d\\n.txt\"\r\n\r\ncontent{tail}",
            fields.concat()
        )
    }

    #[tokio::test]
    async fn file_is_complete_however_the_form_is_split() {
        let text = form(
            &[("Key", "a/${filename}"), ("acl", "private")],
            "\r\n--B--\r\nmore",
        );
        for len in [1, 2, 7, 64, 1000] {
            let (fields, content) = read(&text, len, LengthRange::default()).await.unwrap();
            assert_eq!(fields.get("key"), Some("a/n.txt"));
            assert_eq!(content, b"content");
        }
    }

    #[tokio::test]
    async fn file_without_end_or_with_wrong_length_is_rejected() {
        let whole = form(&[], "\r\n--B--\r\n");
        let range = |min, max| LengthRange { min, max };
        assert!(read(&whole, 9, range(7, 7)).await.is_ok());
        let short = read(&whole, 9, range(8, 9)).await.unwrap_err();
        assert!(short.contains("FileTooShort"), "{short}");
        let long = read(&whole, 9, range(0, 6)).await.unwrap_err();
        assert!(long.contains("FileTooLong"), "{long}");
        for broken in [form(&[], ""), form(&[], "\r\n--")] {
            let error = read(&broken, 9, range(0, 100)).await.unwrap_err();
            assert!(error.contains("Malformed"), "{error}");
        }
        let duplicates = form(&[("key", "a"), ("KEY", "b")], "\r\n--B--");
        assert!(read(&duplicates, 9, range(0, 100)).await.is_err());
        assert!(read("--B--", 9, range(0, 100)).await.is_err());
        assert!(read("", 9, range(0, 100)).await.is_err());
    }
}
