//! The `Source` trait, which supplies the body of a write, and a reader for it.

use std::collections::VecDeque;
use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use cairn_types::checksum::{Checksum, ObjectChecksum};

use crate::error::StageError;

/// Checksums that a source returns for its body.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeclaredChecksums {
    /// MD5 of the body. The source does not check it: the engine computes the MD5 anyway, and compares before
    /// the commit.
    pub md5: Option<[u8; 16]>,
    /// Checksum to store with the object or part. The engine does not check it: see `Source::next`.
    pub checksum: Option<ObjectChecksum>,
    /// Second checksum to store with a part: see `NewPart::default_checksum`.
    pub default_checksum: Option<Checksum>,
}

/// Length of a body in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyLength {
    /// The body has exactly this length; any other length is an error.
    Known(u64),
    /// The body ends when its source ends.
    Unknown,
}

impl From<u64> for BodyLength {
    fn from(len: u64) -> Self {
        Self::Known(len)
    }
}

impl From<Option<u64>> for BodyLength {
    fn from(len: Option<u64>) -> Self {
        len.map_or(Self::Unknown, Self::Known)
    }
}

/// Body of a write, read in chunks.
pub trait Source: Send {
    /// Whether the source is a server-side copy, which produces bytes on demand and needs memory of its own
    /// for them. If false, the source is a client that may be slow, and its `next` must be cancel safe.
    const NEEDS_MEMORY: bool = false;

    /// Failure of the source, such as a broken connection or a wrong checksum.
    type Error: Error + Send + Sync + 'static;

    /// Reserves the memory that the source itself needs for its next bytes, waiting for `timeout` at most.
    ///
    /// The engine calls this before it reserves its own memory for those bytes, so that `next` never waits
    /// for memory while the engine holds some. The default implementation does nothing.
    fn prepare(
        &mut self,
        timeout: Duration,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send {
        let _ = timeout;
        std::future::ready(Ok(()))
    }

    /// Returns the next bytes, or `None` at the end of the body. The source must verify the signature, length
    /// and checksum of the whole body before it returns `None`.
    fn next(&mut self) -> impl Future<Output = Result<Option<Bytes>, Self::Error>> + Send;

    /// Offers to compute the SHA-256 of the body's signed chunks, many at once. Called before the first `next`, if at
    /// all. A source that accepts the offer defers the verification of any number of chunks at the start of the body.
    ///
    /// The engine passes all their hashes to `verify_deferred_chunk` before it calls `next` for the end of the body.
    /// The default implementation defers nothing.
    fn defer_chunks(&mut self) {}

    /// Returns the positions in the body at which the unverified deferred chunks end, strictly ascending. Includes
    /// each such chunk of which `next` has returned a byte.
    fn deferred_chunk_ends(&self) -> Vec<u64> {
        Vec::new()
    }

    /// Verifies the first unverified deferred chunk, whose bytes have the hash `sha256`.
    ///
    /// # Errors
    /// The chunk's signature is wrong.
    fn verify_deferred_chunk(&mut self, sha256: &[u8; 32]) -> Result<(), Self::Error> {
        let _ = sha256;
        Ok(())
    }

    /// Returns the declared checksums. Called after `next` returned `None`, because a trailer may hold them.
    fn declared(&self) -> DeclaredChecksums;
}

/// Buffered reader for a `Source`. It can return any number of bytes at a time, and lets the caller put bytes
/// back to read them again.
pub(crate) struct Body<S> {
    source: S,
    /// Rest of the chunk that the source returned last.
    chunk: Bytes,
    /// Bytes that were put back, to be read again before `chunk` and the source.
    put_back: VecDeque<Bytes>,
    read_len: u64,
    has_begun: bool,
    is_retry: bool,
    has_ended: bool,
    length: BodyLength,
}

impl<S: Source> Body<S> {
    pub(crate) fn new(source: S, length: BodyLength) -> Self {
        Self {
            source,
            chunk: Bytes::new(),
            put_back: VecDeque::new(),
            read_len: 0,
            has_begun: false,
            is_retry: false,
            has_ended: false,
            length,
        }
    }

    pub(crate) fn source(&self) -> &S {
        &self.source
    }

    /// Returns the source, for other purposes than reading from it.
    pub(crate) fn source_mut(&mut self) -> &mut S {
        &mut self.source
    }

    /// Returns whether any byte was ever read.
    pub(crate) fn has_begun(&self) -> bool {
        self.has_begun
    }

    /// Returns whether the current bytes were put back for a retry after a failed write.
    pub(crate) fn is_retry(&self) -> bool {
        self.is_retry
    }

    /// Calls `Source::prepare`, unless buffered bytes remain, so that the source is not needed yet.
    pub(crate) async fn prepare(&mut self, timeout: Duration) -> Result<(), StageError<S::Error>> {
        if !self.chunk.is_empty() || !self.put_back.is_empty() {
            return Ok(());
        }
        self.source
            .prepare(timeout)
            .await
            .map_err(StageError::Source)
    }

    /// Returns the number of bytes read so far, excluding those that were put back.
    pub(crate) fn read_len(&self) -> u64 {
        self.read_len
    }

    /// Waits for the next bytes, and returns whether there are any. Cancel safe if the source's `next` is.
    pub(crate) async fn has_more(&mut self) -> Result<bool, StageError<S::Error>> {
        while self.chunk.is_empty() {
            if let Some(chunk) = self.put_back.pop_front() {
                self.chunk = chunk;
                continue;
            }
            if self.has_ended {
                return Ok(false);
            }
            match self.source.next().await.map_err(StageError::Source)? {
                Some(chunk) => self.chunk = chunk,
                None => self.has_ended = true,
            }
        }
        Ok(true)
    }

    /// Waits for the next bytes; the end of the body is an error. Cancel safe if the source's `next` is.
    pub(crate) async fn await_bytes(&mut self) -> Result<(), StageError<S::Error>> {
        if self.has_more().await? {
            Ok(())
        } else {
            Err(self.wrong_length(self.read_len))
        }
    }

    /// Waits for the next bytes and returns up to `len_max` of them, or none at the end of the body. Cancel
    /// safe if the source's `next` is.
    pub(crate) async fn read(&mut self, len_max: usize) -> Result<Bytes, StageError<S::Error>> {
        self.has_begun |= self.has_more().await?;
        let piece = self.chunk.split_to(self.chunk.len().min(len_max));
        self.read_len += length_of(&piece);
        Ok(piece)
    }

    /// Appends the next `count` bytes to `buffer`. Fails if the body ends sooner.
    pub(crate) async fn fill(
        &mut self,
        buffer: &mut Vec<u8>,
        count: usize,
    ) -> Result<(), StageError<S::Error>> {
        if self.fill_some(buffer, count).await? == count {
            Ok(())
        } else {
            Err(self.wrong_length(self.read_len))
        }
    }

    /// Appends the next `count` bytes to `buffer`, or fewer at the end of the body, and returns their number.
    pub(crate) async fn fill_some(
        &mut self,
        buffer: &mut Vec<u8>,
        count: usize,
    ) -> Result<usize, StageError<S::Error>> {
        let begin = buffer.len();
        let end = begin + count;
        while buffer.len() < end && self.has_more().await? {
            let piece = self.read(end - buffer.len()).await?;
            buffer.extend_from_slice(&piece);
        }
        Ok(buffer.len() - begin)
    }

    /// Puts back the bytes that were read last, to be read again.
    pub(crate) fn unread(&mut self, piece: Bytes) {
        self.read_len -= length_of(&piece);
        self.put_back.push_front(std::mem::take(&mut self.chunk));
        self.put_back.push_front(piece);
    }

    /// Puts back the pieces that were read last, in order, to be written a second time.
    pub(crate) fn unread_for_retry(&mut self, pieces: Vec<Bytes>) {
        self.is_retry = true;
        for piece in pieces.into_iter().rev() {
            self.unread(piece);
        }
    }

    /// Checks that the body has ended, and returns its declared checksums.
    pub(crate) async fn finish(mut self) -> Result<DeclaredChecksums, StageError<S::Error>> {
        if self.has_more().await? {
            return Err(self.wrong_length(self.read_len + length_of(&self.chunk)));
        }
        Ok(self.source.declared())
    }

    /// Returns the error for a body whose actual length, `got`, differs from the declared one.
    pub(crate) fn wrong_length(&self, got: u64) -> StageError<S::Error> {
        let expected = match self.length {
            BodyLength::Known(len) => len,
            // Not reached: a body of unknown length is read until it ends, and no further.
            BodyLength::Unknown => self.read_len,
        };
        StageError::Length { expected, got }
    }
}

fn length_of(piece: &Bytes) -> u64 {
    u64::try_from(piece.len()).expect("a length fits")
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::VecDeque;

    use super::*;

    /// Test source that returns the given chunks.
    #[derive(Default)]
    pub(crate) struct Chunks(pub(crate) VecDeque<Bytes>);

    #[derive(Debug, thiserror::Error)]
    #[error("cut off")]
    pub(crate) struct CutOff;

    impl Source for Chunks {
        type Error = CutOff;

        async fn next(&mut self) -> Result<Option<Bytes>, CutOff> {
            Ok(self.0.pop_front())
        }

        fn declared(&self) -> DeclaredChecksums {
            DeclaredChecksums::default()
        }
    }

    fn body(chunks: &[&'static [u8]], len: impl Into<BodyLength>) -> Body<Chunks> {
        let chunks = chunks.iter().map(|chunk| Bytes::from_static(chunk));
        Body::new(Chunks(chunks.collect()), len.into())
    }

    #[tokio::test]
    async fn chunks_of_any_size_fill_buffers_of_any_size() {
        let mut body = body(&[b"ab", b"", b"cdefg", b"h"], 8_u64);
        let mut buffer = Vec::new();
        for count in [0, 1, 3, 4] {
            body.fill(&mut buffer, count).await.unwrap();
        }
        assert_eq!(buffer, b"abcdefgh");
        assert!(body.finish().await.is_ok());
    }

    #[tokio::test]
    async fn unread_bytes_are_read_again_before_the_rest() {
        let mut body = body(&[b"abcdefg", b"h"], 8_u64);
        let mut buffer = Vec::new();
        body.fill(&mut buffer, 5).await.unwrap();
        let pieces = ["ab", "c", "de"].map(|piece| Bytes::from_static(piece.as_bytes()));
        body.unread_for_retry(pieces.to_vec());
        assert!(body.has_begun() && body.is_retry());
        let mut again = Vec::new();
        body.fill(&mut again, 8).await.unwrap();
        assert_eq!(again, b"abcdefgh");
        assert!(body.finish().await.is_ok());
    }

    #[tokio::test]
    async fn body_of_another_length_than_declared_is_rejected() {
        let mut short = body(&[b"abc"], 4_u64);
        let error = short.fill(&mut Vec::new(), 4).await.unwrap_err();
        assert!(matches!(
            error,
            StageError::Length {
                expected: 4,
                got: 3
            }
        ));

        let mut long = body(&[b"abc", b"de"], 4_u64);
        long.fill(&mut Vec::new(), 4).await.unwrap();
        let error = long.finish().await.unwrap_err();
        assert!(matches!(
            error,
            StageError::Length {
                expected: 4,
                got: 5
            }
        ));

        let empty = body(&[b""], 0_u64);
        assert!(empty.finish().await.is_ok());
    }

    #[tokio::test]
    async fn body_of_unknown_length_ends_with_its_source() {
        let mut body = body(&[b"abc", b"", b"de"], None);
        let mut buffer = Vec::new();
        assert_eq!(body.fill_some(&mut buffer, 4).await.unwrap(), 4);
        body.unread(Bytes::from_static(b"bcd"));
        assert_eq!(body.read_len(), 1);
        assert!(!body.is_retry());
        assert!(body.has_more().await.unwrap());
        let mut rest = Vec::new();
        assert_eq!(body.fill_some(&mut rest, 100).await.unwrap(), 4);
        assert_eq!(rest, b"bcde");
        assert!(!body.has_more().await.unwrap());
        assert_eq!(body.read_len(), 5);
        assert!(body.finish().await.is_ok());
    }
}
