//! Protocol between the gateway and the process that decodes a Parquet file.
//!
//! The gateway writes the length of the file as 8 bytes, big-endian. The decoder then writes one [`Message`]
//! per line, as JSON. The gateway responds to each `Read` with exactly the requested bytes.

use std::io::{self, BufReader, Read, Write};

use bytes::Bytes;
use parquet::errors::Result;
use parquet::file::reader::{ChunkReader, Length};
use serde::{Deserialize, Serialize};

/// Most bytes that one message may request.
pub(super) const MAX_READ_LEN: u64 = 4 << 20;

/// Output of the decoder.
#[derive(Deserialize, Serialize)]
pub(super) enum Message {
    Read { offset: u64, len: u64 },
    Table(Table),
    Invalid { reason: String },
}

impl Message {
    pub(super) fn send(&self) -> io::Result<()> {
        let mut output = io::stdout().lock();
        serde_json::to_writer(&mut output, self)?;
        writeln!(output)?;
        output.flush()
    }
}

/// First rows of a file, in the form that `preview.js` displays.
#[derive(Deserialize, Serialize)]
pub(super) struct Table {
    pub(super) columns: Vec<Column>,
    /// Sentence with the numbers of rows and columns.
    pub(super) note: String,
}

#[derive(Deserialize, Serialize)]
pub(super) struct Column {
    pub(super) name: String,
    /// Data type, or the remark that the column cannot be decoded.
    pub(super) detail: String,
    pub(super) cells: Vec<String>,
}

/// The decoder's view of the object, which it reads through the gateway.
pub(super) struct PipedFile {
    len: u64,
    offset: u64,
}

impl PipedFile {
    pub(super) fn open() -> io::Result<Self> {
        let mut len = [0; 8];
        io::stdin().read_exact(&mut len)?;
        Ok(Self {
            len: u64::from_be_bytes(len),
            offset: 0,
        })
    }
}

impl Read for PipedFile {
    fn read(&mut self, mut buffer: &mut [u8]) -> io::Result<usize> {
        let offset = self.offset;
        let len = self
            .len
            .saturating_sub(offset)
            .min(buffer.len() as u64)
            .min(MAX_READ_LEN);
        if len > 0 {
            Message::Read { offset, len }.send()?;
        }
        let received = io::copy(&mut io::stdin().take(len), &mut buffer)?;
        self.offset += received;
        usize::try_from(received).map_err(io::Error::other)
    }
}

impl Length for PipedFile {
    fn len(&self) -> u64 {
        self.len
    }
}

impl ChunkReader for PipedFile {
    type T = BufReader<Self>;

    fn get_read(&self, offset: u64) -> Result<Self::T> {
        Ok(BufReader::new(Self { offset, ..*self }))
    }

    fn get_bytes(&self, offset: u64, len: usize) -> Result<Bytes> {
        let mut bytes = vec![0; len];
        Self { offset, ..*self }.read_exact(&mut bytes)?;
        Ok(bytes.into())
    }
}
