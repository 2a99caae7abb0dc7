//! Decoder for aws-chunked bodies.
//!
//! ```text
//! 400;chunk-signature=<64 digits>\r\n<1024 bytes>\r\n … 0;chunk-signature=<64 digits>\r\n\r\n
//! 400\r\n<1024 bytes>\r\n … 0\r\nx-amz-checksum-crc32c:<base64>\r\n\r\n
//! ```

use bytes::{Buf, Bytes};

/// Maximum length of a chunk header. A length and a signature take 97 bytes; the rest is for extensions.
const HEADER_LIMIT: usize = 256;
/// Maximum length of a trailer line: a name and 64 characters of base64 or digits.
const TRAILER_LIMIT: usize = 512;
/// Maximum number of trailers.
const TRAILER_COUNT_LIMIT: usize = 8;

/// Event of the chunk decoder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChunkEvent {
    /// Start of a chunk.
    Begin {
        /// Length of the chunk in bytes; 0 for the last chunk.
        len: u64,
        /// Signature of the chunk, if chunks are signed.
        signature: Option<[u8; 32]>,
    },
    /// Bytes of the current chunk.
    Data(Bytes),
    /// End of the current chunk.
    EndOfChunk,
    /// End of the body.
    End {
        /// Trailers with lower-case names, without `x-amz-trailer-signature`.
        trailers: Vec<(String, String)>,
        /// Value of `x-amz-trailer-signature`, if present.
        signature: Option<[u8; 32]>,
    },
}

/// Error in the aws-chunked encoding of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChunkError {
    /// Malformed chunk header, or missing line break after the data of a chunk.
    #[error("malformed chunk")]
    Chunk,
    /// Malformed, repeated or unexpected trailer.
    #[error("malformed trailer")]
    Trailer,
    /// Bytes after the end of the body.
    #[error("bytes after the last chunk")]
    Excess,
}

/// Incremental decoder for aws-chunked bodies. It accepts input in pieces of any size. It does no I/O, copies
/// no data and verifies no signatures.
#[derive(Debug)]
pub struct ChunkDecoder {
    signed: bool,
    trailing: bool,
    state: DecoderState,
    /// Start of a line whose end has not arrived yet.
    line: Vec<u8>,
    trailers: Vec<(String, String)>,
    trailer_signature: Option<[u8; 32]>,
    /// Bytes that are tolerated after the end of the body. They are needed for minio-go, which ends a trailer
    /// with a bare line feed and then sends two empty lines instead of one.
    optional_end: &'static [u8],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DecoderState {
    Header,
    Data { left: u64 },
    AfterData,
    AfterLast,
    Trailer,
    Ended,
}

impl ChunkDecoder {
    /// Creates a decoder. `signed` is whether the chunks have signatures, and `trailing` is whether trailers
    /// follow the last chunk.
    pub const fn new(signed: bool, trailing: bool) -> Self {
        Self {
            signed,
            trailing,
            state: DecoderState::Header,
            line: Vec::new(),
            trailers: Vec::new(),
            trailer_signature: None,
            optional_end: b"",
        }
    }

    /// Returns the next event and removes its bytes from the front of `input`. Returns `None` if more input
    /// is needed.
    ///
    /// `Data` events contain slices of `input`. Splitting the body into different inputs changes the lengths
    /// of these slices, but not the decoded content.
    ///
    /// # Errors
    /// The first error in the encoding. The decoder must not be used afterwards.
    pub fn next(&mut self, input: &mut Bytes) -> Result<Option<ChunkEvent>, ChunkError> {
        loop {
            if input.is_empty() {
                return Ok(None);
            }
            match self.state {
                DecoderState::Header => {
                    let Some(line) = self.read_line(input, HEADER_LIMIT, ChunkError::Chunk)? else {
                        return Ok(None);
                    };
                    let (len, signature) = parse_header(&line, self.signed)?;
                    self.state = match len {
                        0 => DecoderState::AfterLast,
                        len => DecoderState::Data { left: len },
                    };
                    return Ok(Some(ChunkEvent::Begin { len, signature }));
                }
                DecoderState::Data { left: 0 } => self.state = DecoderState::AfterData,
                DecoderState::Data { left } => {
                    let len =
                        usize::try_from(left).map_or(input.len(), |left| left.min(input.len()));
                    self.state = DecoderState::Data {
                        left: left - len as u64,
                    };
                    return Ok(Some(ChunkEvent::Data(input.split_to(len))));
                }
                DecoderState::AfterData => {
                    if !self.read_chunk_end(input)? {
                        return Ok(None);
                    }
                    self.state = DecoderState::Header;
                    return Ok(Some(ChunkEvent::EndOfChunk));
                }
                DecoderState::AfterLast => {
                    // The last chunk has no data, so it ends with its header.
                    self.state = DecoderState::Trailer;
                    return Ok(Some(ChunkEvent::EndOfChunk));
                }
                DecoderState::Trailer => {
                    let Some(line) = self.read_line(input, TRAILER_LIMIT, ChunkError::Trailer)?
                    else {
                        return Ok(None);
                    };
                    if self.read_trailer(&line)? {
                        self.state = DecoderState::Ended;
                        return Ok(Some(ChunkEvent::End {
                            trailers: std::mem::take(&mut self.trailers),
                            signature: self.trailer_signature,
                        }));
                    }
                }
                DecoderState::Ended => {
                    let rest = self.optional_end.strip_prefix(&**input);
                    self.optional_end = rest.ok_or(ChunkError::Excess)?;
                    input.clear();
                }
            }
        }
    }

    /// Returns whether the end of the body was decoded.
    pub fn is_complete(&self) -> bool {
        self.state == DecoderState::Ended
    }

    /// Removes a line from the input and returns it without its line feed. If the line is incomplete, stores
    /// the received part and returns `None`.
    fn read_line(
        &mut self,
        input: &mut Bytes,
        limit: usize,
        error: ChunkError,
    ) -> Result<Option<Vec<u8>>, ChunkError> {
        let room = limit.saturating_sub(self.line.len());
        let end = input.iter().take(room + 1).position(|byte| *byte == b'\n');
        let len = end.unwrap_or(input.len());
        if len > room {
            return Err(error);
        }
        self.line.extend_from_slice(&input.split_to(len));
        if end.is_none() {
            return Ok(None);
        }
        input.advance(1);
        Ok(Some(std::mem::take(&mut self.line)))
    }

    /// Reads the line break after the data of a chunk. Returns whether the whole line break has arrived.
    fn read_chunk_end(&mut self, input: &mut Bytes) -> Result<bool, ChunkError> {
        while let Some(byte) = input.first().copied() {
            input.advance(1);
            match (byte, self.line.is_empty()) {
                (b'\r', true) => self.line.push(byte),
                (b'\n', false) => {
                    self.line.clear();
                    return Ok(true);
                }
                _ => return Err(ChunkError::Chunk),
            }
        }
        Ok(false)
    }

    /// Reads a line after the last chunk. Returns whether the body ends with this line.
    fn read_trailer(&mut self, line: &[u8]) -> Result<bool, ChunkError> {
        if line.last().is_some_and(|last| *last != b'\r') {
            self.optional_end = b"\r\n";
        }
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let line = std::str::from_utf8(line).map_err(|_| ChunkError::Trailer)?;
        if line.is_empty() {
            let is_signature_missing =
                self.signed && self.trailing && self.trailer_signature.is_none();
            // The example in AWS's documentation has an empty line between the trailers and their signature.
            return Ok(!is_signature_missing || self.trailers.is_empty());
        }
        if !self.trailing || self.trailers.len() >= TRAILER_COUNT_LIMIT {
            return Err(ChunkError::Trailer);
        }
        let (name, value) = line.split_once(':').ok_or(ChunkError::Trailer)?;
        let name = name.trim().to_ascii_lowercase();
        let value = value.trim();
        if name == "x-amz-trailer-signature" {
            let signature = parse_signature(value).ok_or(ChunkError::Trailer)?;
            let is_twice = self.trailer_signature.replace(signature).is_some();
            return if is_twice || !self.signed {
                Err(ChunkError::Trailer)
            } else {
                Ok(false)
            };
        }
        let is_late = self.trailer_signature.is_some();
        let is_twice = self.trailers.iter().any(|(known, _)| *known == name);
        if is_late || is_twice {
            return Err(ChunkError::Trailer);
        }
        self.trailers.push((name, value.to_owned()));
        Ok(false)
    }
}

/// Parses `<digits>[;chunk-signature=<64 digits>]\r`. Unknown extensions are ignored.
fn parse_header(line: &[u8], signed: bool) -> Result<(u64, Option<[u8; 32]>), ChunkError> {
    let line = line.strip_suffix(b"\r").ok_or(ChunkError::Chunk)?;
    let line = std::str::from_utf8(line).map_err(|_| ChunkError::Chunk)?;
    let mut fields = line.split(';');
    let digits = fields.next().unwrap_or_default();
    let is_number =
        (1..=16).contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_number {
        return Err(ChunkError::Chunk);
    }
    let len = u64::from_str_radix(digits, 16).map_err(|_| ChunkError::Chunk)?;
    let signature = fields
        .find_map(|field| field.strip_prefix("chunk-signature="))
        .and_then(parse_signature);
    match (signed, signature) {
        (true, None) => Err(ChunkError::Chunk),
        (true, Some(signature)) => Ok((len, Some(signature))),
        (false, _) => Ok((len, None)),
    }
}

fn parse_signature(text: &str) -> Option<[u8; 32]> {
    let mut signature = [0; 32];
    hex::decode_to_slice(text, &mut signature).ok()?;
    Some(signature)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::{Just, Strategy, any, prop, proptest};

    /// Decodes a body that is split at `cuts`. Adjacent data is joined.
    fn decode(
        body: &[u8],
        cuts: &[usize],
        signed: bool,
        trailing: bool,
    ) -> Result<(Vec<ChunkEvent>, bool), ChunkError> {
        let mut decoder = ChunkDecoder::new(signed, trailing);
        let mut events: Vec<ChunkEvent> = Vec::new();
        let mut from = 0;
        let ends = cuts.iter().copied().chain([body.len()]);
        for end in ends {
            let mut input = Bytes::copy_from_slice(&body[from..end]);
            from = end;
            while let Some(event) = decoder.next(&mut input)? {
                match (events.last_mut(), event) {
                    (Some(ChunkEvent::Data(before)), ChunkEvent::Data(data)) => {
                        *before = [before.as_ref(), data.as_ref()].concat().into();
                    }
                    (_, event) => events.push(event),
                }
            }
        }
        Ok((events, decoder.is_complete()))
    }

    fn data_of(events: &[ChunkEvent]) -> Vec<u8> {
        let data = events.iter().filter_map(|event| match event {
            ChunkEvent::Data(data) => Some(data.to_vec()),
            _ => None,
        });
        data.collect::<Vec<_>>().concat()
    }

    fn end_of(events: &[ChunkEvent]) -> (&[(String, String)], bool) {
        match events.last() {
            Some(ChunkEvent::End {
                trailers,
                signature,
            }) => (trailers, signature.is_some()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn signed_chunks_are_decoded() {
        let signature = "0f".repeat(32);
        let body = format!(
            "5;chunk-signature={signature}\r\nhello\r\n0;chunk-signature={signature}\r\n\r\n"
        );
        let (events, complete) = decode(body.as_bytes(), &[], true, false).unwrap();
        assert!(complete);
        assert_eq!(data_of(&events), b"hello");
        assert_eq!(
            events[0],
            ChunkEvent::Begin {
                len: 5,
                signature: Some([15; 32])
            }
        );
        assert_eq!(end_of(&events), (&[][..], false));
    }

    #[test]
    fn trailers_are_decoded_with_both_line_endings() {
        let signature = "0f".repeat(32);
        for between in ["\r\n", "\n", "\n\r\n"] {
            let body = format!(
                "0;chunk-signature={signature}\r\nX-Amz-Checksum-CRC32: AAAA {between}\
                 x-amz-trailer-signature:{signature}\r\n\r\n"
            );
            let (events, complete) = decode(body.as_bytes(), &[], true, true).unwrap();
            assert!(complete);
            let expected = [("x-amz-checksum-crc32".to_owned(), "AAAA".to_owned())];
            assert_eq!(end_of(&events), (&expected[..], true));
        }
        let body = b"2\r\nab\r\n0\r\nx-amz-checksum-crc32:AAAA\r\n\r\n";
        let (events, _) = decode(body, &[], false, true).unwrap();
        assert_eq!(data_of(&events), b"ab");
        assert!(!end_of(&events).1);
    }

    #[test]
    fn malformed_bodies_are_rejected() {
        let long = format!("5;{}\r\nhello\r\n0\r\n\r\n", "x".repeat(1_000_000));
        let endless = "0".repeat(1_000_000);
        let lines: Vec<String> = (0..9).map(|number| format!("a{number}:b\r\n")).collect();
        let many = format!("0\r\n{}\r\n", lines.concat());
        let long_trailer = format!("0\r\na:{}\r\n\r\n", "b".repeat(600));
        for (body, error) in [
            ("\r\n", ChunkError::Chunk),
            ("x\r\n", ChunkError::Chunk),
            ("-5\r\nhello\r\n", ChunkError::Chunk),
            ("+5\r\nhello\r\n", ChunkError::Chunk),
            ("0x5\r\nhello\r\n", ChunkError::Chunk),
            ("10000000000000000\r\n", ChunkError::Chunk),
            ("5\nhello\r\n", ChunkError::Chunk),
            ("5\r\nhello!\r\n", ChunkError::Chunk),
            ("5\r\nhello\n", ChunkError::Chunk),
            ("0\r\n\r\nx", ChunkError::Excess),
            ("0\r\na:1\n\r\n\r\n\r\n", ChunkError::Excess),
            ("0\r\nno colon\r\n\r\n", ChunkError::Trailer),
            ("0\r\na:1\r\na:1\r\n\r\n", ChunkError::Trailer),
            (
                "0\r\nx-amz-trailer-signature:00\r\n\r\n",
                ChunkError::Trailer,
            ),
            (&long, ChunkError::Chunk),
            (&endless, ChunkError::Chunk),
            (&many, ChunkError::Trailer),
            (&long_trailer, ChunkError::Trailer),
        ] {
            assert_eq!(
                decode(body.as_bytes(), &[], false, true),
                Err(error),
                "{body:.40}"
            );
        }
        let unsigned = decode(b"5\r\nhello\r\n", &[], true, false);
        assert_eq!(unsigned, Err(ChunkError::Chunk));
        let unwanted = decode(b"0\r\na:b\r\n\r\n", &[], false, false);
        assert_eq!(unwanted, Err(ChunkError::Trailer));
    }

    #[test]
    fn maximum_chunk_length_does_not_overflow() {
        let (events, complete) = decode(b"ffffffffffffffff\r\nabc", &[], false, true).unwrap();
        assert_eq!(data_of(&events), b"abc");
        assert!(!complete);
    }

    fn bodies() -> impl Strategy<Value = (Vec<u8>, Vec<Vec<u8>>, Vec<usize>)> {
        prop::collection::vec(prop::collection::vec(any::<u8>(), 1..40), 0..6)
            .prop_flat_map(|chunks| {
                let mut body = Vec::new();
                for chunk in &chunks {
                    body.extend_from_slice(format!("{:x}\r\n", chunk.len()).as_bytes());
                    body.extend_from_slice(chunk);
                    body.extend_from_slice(b"\r\n");
                }
                body.extend_from_slice(b"0\r\nx-amz-checksum-sha1:abc=\r\n\r\n");
                let cuts = prop::collection::vec(0..=body.len(), 0..20);
                (Just(body), Just(chunks), cuts)
            })
            .prop_map(|(body, chunks, mut cuts)| {
                cuts.sort_unstable();
                (body, chunks, cuts)
            })
    }

    proptest! {
        #[test]
        fn valid_bodies_decode_the_same_however_they_are_split((body, chunks, cuts) in bodies()) {
            let whole = decode(&body, &[], false, true).unwrap();
            let cut = decode(&body, &cuts, false, true).unwrap();
            assert_eq!(&cut, &whole);
            assert_eq!(data_of(&whole.0), chunks.concat());
            assert!(whole.1);
        }

        #[test]
        fn arbitrary_bytes_decode_the_same_however_they_are_split(
            body in prop::collection::vec(prop::sample::select(b"05af\r\n;:x ".to_vec()), 0..60),
            cut in 0..60usize,
        ) {
            let cut = cut.min(body.len());
            let whole = decode(&body, &[], false, true).map(|(events, _)| data_of(&events));
            let split = decode(&body, &[cut], false, true).map(|(events, _)| data_of(&events));
            assert_eq!(whole, split);
        }
    }
}
