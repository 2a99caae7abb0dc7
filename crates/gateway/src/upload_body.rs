//! Adapter that lets the engine read a request body as its `Source`.

use bytes::Bytes;
use cairn_engine::{DeclaredChecksums, Source};
use cairn_hashes::Sha256;
use cairn_s3::body::{BodyError, VerifiedBody};
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_types::checksum::ChecksumAlgorithm;
use http_body::Body;

use crate::faults::cut::UploadCut;
use crate::request_body::{RequestBody, Stalled};

/// Body of a request, or the file in a form, verified while it is read.
#[derive(Debug)]
pub(crate) struct UploadBody<B = RequestBody> {
    body: VerifiedBody<B>,
    /// Limit that a fault rule has set for this upload.
    cut: Option<UploadCut>,
}

/// Failure to receive or to verify a body.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UploadBodyError {
    /// The body is malformed or fails verification, or the client stalls.
    #[error(transparent)]
    Body(#[from] BodyError),
    /// The whole document did not arrive within its time limit.
    #[error("the document was not received in time")]
    Timeout,
}

impl<B> UploadBody<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    pub(crate) fn new(body: VerifiedBody<B>, cut: Option<UploadCut>) -> Self {
        Self { body, cut }
    }

    /// Also computes a checksum with the default algorithm, for a part whose upload specifies no algorithm.
    pub(crate) fn with_default_checksum(mut self) -> Self {
        self.body = self.body.with_second_checksum(ChecksumAlgorithm::DEFAULT);
        self
    }

    /// Reads a whole document.
    ///
    /// # Errors
    /// When the body is invalid or longer than `len_max` bytes.
    pub(crate) async fn read_document(mut self, len_max: usize) -> Result<Bytes, UploadBodyError> {
        Ok(self.body.read_document(len_max).await?)
    }
}

impl<B> Source for UploadBody<B>
where
    B: Body<Data = Bytes> + Unpin + Send,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    type Error = UploadBodyError;

    async fn next(&mut self) -> Result<Option<Bytes>, UploadBodyError> {
        let piece = self.body.next().await?;
        if let (Some(cut), Some(piece)) = (&mut self.cut, &piece) {
            cut.count(piece)
                .map_err(|error| BodyError::Transport(error.into()))?;
        }
        Ok(piece)
    }

    fn defer_chunks(&mut self) {
        if Sha256::gains_from_lanes() {
            self.body.defer_chunks();
        }
    }

    fn deferred_chunk_ends(&self) -> Vec<u64> {
        self.body.deferred_chunk_ends()
    }

    fn verify_deferred_chunk(&mut self, sha256: &[u8; 32]) -> Result<(), UploadBodyError> {
        Ok(self.body.verify_deferred_chunk(sha256)?)
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums {
            md5: self.body.declaration().md5(),
            checksum: self.body.checksum().cloned(),
            default_checksum: self.body.second_checksum(),
        }
    }
}

impl From<UploadBodyError> for S3Error {
    fn from(error: UploadBodyError) -> Self {
        match error {
            UploadBodyError::Body(BodyError::Transport(cause)) if cause.is::<Stalled>() => {
                Self::new(Code::RequestTimeout)
            }
            UploadBodyError::Body(error) => error.into(),
            UploadBodyError::Timeout => Self::new(Code::RequestTimeout),
        }
    }
}
