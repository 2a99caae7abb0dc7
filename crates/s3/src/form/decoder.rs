//! Incremental decoder for `multipart/form-data`.
//!
//! The crate `multer` (3.1) does not fit, for two reasons:
//! - It limits only the whole stream and single fields. S3 also limits everything before the file to 20 KB,
//!   and the number of fields and the length of part headers need limits too.
//! - While it reads a field, it copies all bytes that the connection has ready, into a buffer without a
//!   limit. This decoder returns slices of its input.

use bytes::{Bytes, BytesMut};

use super::error::FormError;
use crate::code::Code;
use crate::error::S3Error;

/// Maximum number of bytes before the file: fields, their headers and boundaries.
///
/// Source: AWS, "POST Object": the form data and boundaries (excluding file contents) cannot exceed 20 KB.
const FIELDS_LIMIT: usize = 20 * 1024;
/// Maximum number of fields before the file.
const FIELD_COUNT_LIMIT: usize = 200;
/// Maximum length of a boundary, more than the 70 characters that RFC 2046 allows.
const BOUNDARY_LIMIT: usize = 128;

/// Event of the form decoder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FormEvent {
    /// Field with its complete value.
    Field {
        /// Name as it was sent.
        name: String,
        /// Value, decoded as UTF-8.
        value: String,
    },
    /// Start of the file.
    File {
        /// File name sent by the client.
        filename: Option<String>,
    },
    /// Bytes of the file, never empty.
    Data(Bytes),
    /// End of the file. The rest of the form is ignored.
    End,
}

/// Incremental decoder for a form. It accepts input in pieces of any size and does no I/O. It copies bytes of
/// the file only where a delimiter may be split between two pieces.
#[derive(Debug)]
pub struct FormDecoder {
    /// Sequence that separates the parts: a line break, two hyphens and the boundary.
    delimiter: Vec<u8>,
    state: DecoderState,
    /// Received bytes that are not processed yet. Before the file starts, the buffer holds at most
    /// `FIELDS_LIMIT` bytes. Within the file, it holds only bytes that may be the start of a delimiter.
    buffer: BytesMut,
    /// Number of bytes at the start of `buffer` that were already searched.
    searched: usize,
    /// Number of bytes processed so far, counting only those that precede the file.
    consumed: usize,
    field_count: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum DecoderState {
    /// Before the first boundary.
    Preamble,
    /// Directly after a boundary.
    AfterDelimiter,
    /// In the headers of a part.
    Head,
    /// In the value of a field.
    Value {
        name: String,
    },
    File,
    Ended,
}

/// Field name and file name in the headers of a part.
#[derive(Debug, Default)]
struct PartHead {
    name: Option<String>,
    filename: Option<String>,
}

/// Returns the boundary in a `Content-Type` header.
///
/// # Errors
/// `PreconditionFailed` for another type, `MalformedPOSTRequest` for a missing or invalid boundary.
pub fn boundary(content_type: &str) -> Result<String, S3Error> {
    let mut fields = content_type.split(';');
    let kind = fields.next().unwrap_or_default().trim();
    if !kind.eq_ignore_ascii_case("multipart/form-data") {
        let condition = "Bucket POST must be of the enclosure-type multipart/form-data";
        return Err(S3Error::new(Code::PreconditionFailed).detail("Condition", condition));
    }
    let named = fields.find_map(|field| {
        let (name, value) = field.trim().split_once('=')?;
        let is_boundary = name.trim().eq_ignore_ascii_case("boundary");
        is_boundary.then(|| value.trim().trim_matches('"').to_owned())
    });
    let usable = |boundary: &String| {
        (1..=BOUNDARY_LIMIT).contains(&boundary.len())
            && boundary.bytes().all(|byte| (b' '..=b'~').contains(&byte))
    };
    named
        .filter(usable)
        .ok_or_else(|| FormError::Malformed.into())
}

impl FormDecoder {
    /// Creates a decoder for a form with this boundary.
    pub fn new(boundary: &str) -> Self {
        Self {
            delimiter: format!("\r\n--{boundary}").into_bytes(),
            state: DecoderState::Preamble,
            // A delimiter starts with a line break. The first boundary has none before it, so it is added
            // here.
            buffer: BytesMut::from(&b"\r\n"[..]),
            searched: 0,
            consumed: 0,
            field_count: 0,
        }
    }

    /// Returns the next event and removes its bytes from the front of `input`. Returns `None` if more input
    /// is needed.
    ///
    /// # Errors
    /// The first error in the form. The decoder must not be used afterwards.
    pub fn next(&mut self, input: &mut Bytes) -> Result<Option<FormEvent>, FormError> {
        if self.state == DecoderState::File {
            return Ok(self.read_file(input));
        }
        if self.state == DecoderState::Ended {
            input.clear();
            return Ok(None);
        }
        loop {
            if let Some(event) = self.step()? {
                if matches!(event, FormEvent::File { .. }) {
                    // The rest of the buffer belongs to the file.
                    let mut rest = std::mem::take(&mut self.buffer);
                    rest.extend_from_slice(input);
                    *input = rest.freeze();
                }
                return Ok(Some(event));
            }
            if input.is_empty() {
                return Ok(None);
            }
            let room = FIELDS_LIMIT.saturating_sub(self.consumed + self.buffer.len());
            if room == 0 {
                return Err(FormError::FieldsTooLong);
            }
            let piece = input.split_to(room.min(input.len()));
            self.buffer.extend_from_slice(&piece);
        }
    }

    /// Returns whether the end of the file was decoded.
    pub fn is_complete(&self) -> bool {
        self.state == DecoderState::Ended
    }

    /// Decodes the next event from the buffer. `None` if the buffer does not contain a complete one.
    fn step(&mut self) -> Result<Option<FormEvent>, FormError> {
        loop {
            match &self.state {
                DecoderState::Preamble => {
                    let found = find_in_new(&mut self.searched, &self.buffer, &self.delimiter);
                    let Some(at) = found else {
                        return Ok(None);
                    };
                    self.consume(at + self.delimiter.len());
                    self.state = DecoderState::AfterDelimiter;
                }
                DecoderState::AfterDelimiter => {
                    self.consume(count_padding(&self.buffer));
                    match self.buffer.get(..2) {
                        None => return Ok(None),
                        Some(b"\r\n") => {}
                        Some(b"--") => return Err(FormError::NoFile),
                        Some(_) => return Err(FormError::Malformed),
                    }
                    // Leave the line break in the buffer. The next step searches for `\r\n\r\n`, and in a
                    // part without headers this line break is the first half of that sequence.
                    self.state = DecoderState::Head;
                }
                DecoderState::Head => {
                    let found = find_in_new(&mut self.searched, &self.buffer, b"\r\n\r\n");
                    let Some(at) = found else {
                        return Ok(None);
                    };
                    let head = self.consume(at + 4);
                    if let Some(file) = self.start_part(&head)? {
                        return Ok(Some(file));
                    }
                }
                DecoderState::Value { name } => {
                    let found = find_in_new(&mut self.searched, &self.buffer, &self.delimiter);
                    let Some(at) = found else {
                        return Ok(None);
                    };
                    let name = name.clone();
                    let value = self.consume(at);
                    self.consume(self.delimiter.len());
                    self.state = DecoderState::AfterDelimiter;
                    let value =
                        String::from_utf8(value.to_vec()).map_err(|_| FormError::Malformed)?;
                    return Ok(Some(FormEvent::Field { name, value }));
                }
                DecoderState::File | DecoderState::Ended => return Ok(None),
            }
        }
    }

    /// Processes the headers of a part. Returns an event only if the part is the file. For a field, the event
    /// is returned later, once its value is complete.
    fn start_part(&mut self, head: &[u8]) -> Result<Option<FormEvent>, FormError> {
        let PartHead { name, filename } = parse_head(head)?;
        let name = name.ok_or(FormError::Malformed)?;
        if name.eq_ignore_ascii_case("file") {
            self.state = DecoderState::File;
            return Ok(Some(FormEvent::File { filename }));
        }
        self.field_count += 1;
        if self.field_count > FIELD_COUNT_LIMIT {
            return Err(FormError::FieldsTooLong);
        }
        self.state = DecoderState::Value { name };
        Ok(None)
    }

    fn consume(&mut self, len: usize) -> BytesMut {
        self.consumed += len;
        self.searched = 0;
        self.buffer.split_to(len)
    }

    /// Returns the next bytes of the file. Bytes at the end that may be the start of a delimiter are kept
    /// back.
    fn read_file(&mut self, input: &mut Bytes) -> Option<FormEvent> {
        if !self.buffer.is_empty() {
            // The bytes that were kept back are searched again, together with the bytes after them.
            let mut joined = std::mem::take(&mut self.buffer);
            joined.extend_from_slice(input);
            *input = joined.freeze();
        }
        if let Some(at) = find(input, &self.delimiter) {
            if at > 0 {
                return Some(FormEvent::Data(input.split_to(at)));
            }
            self.state = DecoderState::Ended;
            input.clear();
            return Some(FormEvent::End);
        }
        let held = input.len() - partial_match_len(input, &self.delimiter);
        let data = input.split_to(held);
        self.buffer = BytesMut::from(&input[..]);
        input.clear();
        (!data.is_empty()).then_some(FormEvent::Data(data))
    }
}

/// Returns the position of a needle that starts with a carriage return.
fn find(haystack: &[u8], needle: &[u8]) -> Option<usize> {
    find_from(0, haystack, needle)
}

/// Searches only the bytes that were added to `buffer` since the last search, and updates `searched`.
fn find_in_new(searched: &mut usize, buffer: &[u8], needle: &[u8]) -> Option<usize> {
    // The needle may start in bytes that were already searched.
    let from = searched.saturating_sub(needle.len().saturating_sub(1));
    *searched = buffer.len();
    find_from(from, buffer, needle)
}

fn find_from(mut from: usize, haystack: &[u8], needle: &[u8]) -> Option<usize> {
    while let Some(rest) = haystack.get(from..) {
        let at = from + rest.iter().position(|byte| *byte == b'\r')?;
        if haystack
            .get(at..)
            .is_some_and(|rest| rest.starts_with(needle))
        {
            return Some(at);
        }
        from = at + 1;
    }
    None
}

/// Returns the length of the longest proper prefix of `needle` that `haystack` ends with.
fn partial_match_len(haystack: &[u8], needle: &[u8]) -> usize {
    let longest = haystack.len().min(needle.len().saturating_sub(1));
    (1..=longest)
        .rev()
        .find(|len| haystack.ends_with(needle.get(..*len).unwrap_or_default()))
        .unwrap_or(0)
}

/// Returns the number of spaces and tabs that follow a boundary.
fn count_padding(bytes: &[u8]) -> usize {
    let is_padding = |byte: &&u8| matches!(byte, b' ' | b'\t');
    bytes.iter().take_while(is_padding).count()
}

/// Parses the name and file name in `Content-Disposition: form-data; name="…"; filename="…"`.
fn parse_head(head: &[u8]) -> Result<PartHead, FormError> {
    let head = std::str::from_utf8(head).map_err(|_| FormError::Malformed)?;
    let mut part = PartHead::default();
    for line in head.split("\r\n").filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(':').ok_or(FormError::Malformed)?;
        if !name.trim().eq_ignore_ascii_case("content-disposition") {
            continue;
        }
        let (kind, mut rest) = value.split_once(';').unwrap_or((value, ""));
        if !kind.trim().eq_ignore_ascii_case("form-data") || part.name.is_some() {
            return Err(FormError::Malformed);
        }
        while let Some((name, value, after)) = next_parameter(rest)? {
            match name.to_ascii_lowercase().as_str() {
                "name" => part.name = Some(value),
                "filename" => part.filename = Some(value),
                _ => {}
            }
            rest = after;
        }
    }
    Ok(part)
}

/// Parses the next `name=value` or `name="value"`, and returns it with the rest of the text. Browsers escape
/// a quote as `\"` or `%22`. Only `\"` is decoded.
fn next_parameter(text: &str) -> Result<Option<(&str, String, &str)>, FormError> {
    let text = text.trim_start_matches([' ', '\t', ';']);
    if text.is_empty() {
        return Ok(None);
    }
    let (name, rest) = text.split_once('=').ok_or(FormError::Malformed)?;
    let name = name.trim();
    let rest = rest.trim_start();
    let Some(quoted) = rest.strip_prefix('"') else {
        let (value, after) = rest.split_once(';').unwrap_or((rest, ""));
        return Ok(Some((name, value.trim().to_owned(), after)));
    };
    let mut value = String::new();
    let mut letters = quoted.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '"' => {
                let after = quoted.get(at + 1..).unwrap_or_default();
                return Ok(Some((name, value, after)));
            }
            // A backslash is an escape only before a quote, because older browsers send Windows paths with
            // unescaped backslashes.
            '\\' if quoted
                .get(at + 1..)
                .is_some_and(|rest| rest.starts_with('"')) =>
            {
                value.extend(letters.next().map(|(_, letter)| letter));
            }
            letter => value.push(letter),
        }
    }
    Err(FormError::Malformed)
}

#[cfg(test)]
mod tests;
