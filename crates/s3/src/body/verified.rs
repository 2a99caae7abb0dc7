//! Request body that is verified while it is streamed.

use std::future::poll_fn;
use std::pin::Pin;

use bytes::{Bytes, BytesMut};
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use http_body::Body;
use md5::{Digest, Md5};

use super::chunks::{ChunkDecoder, ChunkError, ChunkEvent};
use super::declaration::{BodyDeclaration, DeclaredChecksum};
use super::form::PayloadForm;
use super::signatures::ChunkSignatures;
use crate::auth::Verified;
use crate::checksum::{self, Hasher, Sha256};
use crate::code::Code;
use crate::error::S3Error;
use crate::form::FormError;

/// Maximum length of a request body in bytes: 5 GiB.
pub(crate) const BODY_LIMIT: u64 = 5 << 30;

/// Decoded content of a request body, verified while it is streamed.
///
/// Content must not become visible before `next` has returned `None`. Only then are all signatures, lengths
/// and checksums verified.
///
/// `Content-MD5` is checked by `read_document`, but not by `next`. Code that reads the body with `next` must
/// check `Content-MD5` itself when it computes the ETag.
#[derive(Debug)]
pub struct VerifiedBody<B> {
    body: B,
    declaration: BodyDeclaration,
    /// Received bytes that are not decoded yet.
    pending: Bytes,
    content: ContentVerifier,
    /// Decoder of an aws-chunked body.
    decoder: Option<ChunkDecoder>,
    /// Signatures of an aws-chunked body, if it has any. Boxed to keep request futures small.
    signatures: Option<Box<ChunkSignatures>>,
    ended: bool,
}

/// Error while reading or verifying a request body.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    /// The connection failed.
    #[error("read the request body")]
    Transport(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The body is shorter or longer than declared.
    #[error("the body does not have the declared length")]
    Length,
    /// The body exceeds the size limit.
    #[error("the body is longer than {limit} bytes")]
    TooLarge {
        /// Size limit in bytes.
        limit: u64,
    },
    /// The SHA-256 of the body differs from the signed one.
    #[error("the body does not match the signed SHA-256")]
    ContentSha256 {
        /// SHA-256 in the signed request.
        declared: [u8; 32],
        /// SHA-256 of the received body.
        computed: [u8; 32],
    },
    /// The signature of a chunk or of the trailers is wrong.
    #[error("a signature in the body does not match")]
    Signature,
    /// The aws-chunked encoding is malformed.
    #[error("decode the chunked body")]
    Chunk(#[from] ChunkError),
    /// Trailers are missing, malformed or not declared.
    #[error("the trailers do not match the declared ones")]
    Trailers,
    /// The checksum of the body differs from the declared one.
    #[error("the body does not match the declared {}", .algorithm.name())]
    Checksum {
        /// Algorithm of the mismatched value.
        algorithm: ChecksumAlgorithm,
    },
    /// The MD5 of the body differs from `Content-MD5`.
    #[error("the body does not match the declared MD5")]
    Md5 {
        /// Value of the header.
        declared: [u8; 16],
        /// MD5 of the received bytes.
        computed: [u8; 16],
    },
    /// The body is the file of an HTML form upload, and that form is malformed or violates its policy.
    #[error(transparent)]
    Form(#[from] FormError),
}

/// Running length and hashes of the content that was read so far.
#[derive(Debug)]
struct ContentVerifier {
    len: u64,
    sha256: Option<Sha256>,
    hasher: Option<Hasher>,
    second_hasher: Option<Hasher>,
    verified: Option<ObjectChecksum>,
}

impl<B> VerifiedBody<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    /// Creates a body that is verified against its declaration and the request's signature. If the request
    /// declares no checksum, a checksum is computed with the algorithm `default_checksum`.
    pub fn new(
        body: B,
        declaration: BodyDeclaration,
        verified: &Verified,
        default_checksum: Option<ChecksumAlgorithm>,
    ) -> Self {
        let form = declaration.form();
        let algorithm = declaration.checksum_algorithm().or(default_checksum);
        let decoder = form
            .is_chunked()
            .then(|| ChunkDecoder::new(form.has_signed_chunks(), form.has_trailer()));
        let chain = form.is_chunked().then(|| verified.chunks()).flatten();
        Self {
            body,
            pending: Bytes::new(),
            content: ContentVerifier {
                len: 0,
                sha256: matches!(form, PayloadForm::Signed(_)).then(Sha256::new),
                hasher: algorithm.map(Hasher::new),
                second_hasher: None,
                verified: None,
            },
            decoder,
            signatures: chain.map(|chain| Box::new(ChunkSignatures::new(chain))),
            ended: false,
            declaration,
        }
    }

    /// Makes the body compute an additional checksum with `algorithm`, regardless of the checksum that the
    /// request declares. Call this before the body is read.
    #[must_use]
    pub fn with_second_checksum(mut self, algorithm: ChecksumAlgorithm) -> Self {
        self.content.second_hasher = Some(Hasher::new(algorithm));
        self
    }

    /// Leaves the SHA-256 of signed chunks to the caller, where hashing several at once is possible. The deferred
    /// chunks are the first ones of the body. No effect if the length is unknown. Call this before the body is read.
    ///
    /// The caller must pass the hash of each deferred chunk to `verify_deferred_chunk` before it reads on after the
    /// last byte of the content. Otherwise the body fails with `BodyError::Signature`.
    pub fn defer_chunks(&mut self) {
        if let (Some(signatures), Some(len)) = (&mut self.signatures, self.declaration.len()) {
            signatures.defer(len);
        }
    }

    /// Returns the positions in the content at which the unverified deferred chunks end, ascending. The last one may
    /// not have been read completely.
    pub fn deferred_chunk_ends(&self) -> Vec<u64> {
        let signatures = self.signatures.iter();
        signatures
            .flat_map(|signatures| signatures.deferred_ends())
            .collect()
    }

    /// Verifies the signature of the first unverified deferred chunk, whose bytes have the hash `sha256`.
    ///
    /// # Errors
    /// `Signature` if the signature is wrong, or if there is no such chunk. The body must not be read afterwards.
    pub fn verify_deferred_chunk(&mut self, sha256: &[u8; 32]) -> Result<(), BodyError> {
        let signatures = self.signatures.as_mut().ok_or(BodyError::Signature)?;
        signatures.verify_deferred(sha256)
    }

    /// Returns what the request's head declares about the body.
    pub const fn declaration(&self) -> &BodyDeclaration {
        &self.declaration
    }

    /// Returns the next non-empty piece of the content, or `None` once the whole content has been read and
    /// verified.
    ///
    /// Cost: hashes the returned bytes on the polling thread. Cancel safe: no received bytes are lost.
    ///
    /// # Errors
    /// The first error in the body. The body must not be read afterwards.
    pub async fn next(&mut self) -> Result<Option<Bytes>, BodyError> {
        while !self.ended {
            while !self.pending.is_empty() {
                if let Some(content) = self.decode()? {
                    self.verify_content(&content)?;
                    return Ok(Some(content));
                }
            }
            match poll_fn(|context| Pin::new(&mut self.body).poll_frame(context)).await {
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        self.pending = data;
                    }
                }
                Some(Err(error)) => return Err(read_error(error.into())),
                None => {
                    self.finish()?;
                    self.ended = true;
                }
            }
        }
        Ok(None)
    }

    /// Returns the complete, verified content of at most `limit` bytes. Also checks `Content-MD5`.
    ///
    /// Cost: keeps the content in memory. Not cancel safe.
    ///
    /// # Errors
    /// See `next`; also `TooLarge` if the content is longer than `limit`. A declared length is checked before
    /// anything is read.
    pub async fn read_document(&mut self, limit: usize) -> Result<Bytes, BodyError> {
        let limit_len = limit as u64;
        let too_large = BodyError::TooLarge { limit: limit_len };
        if self.declaration.len().is_some_and(|len| len > limit_len) {
            return Err(too_large);
        }
        let mut md5 = self
            .declaration
            .md5()
            .map(|declared| (Md5::new(), declared));
        let mut document = BytesMut::new();
        while let Some(content) = self.next().await? {
            if document.len() + content.len() > limit {
                return Err(too_large);
            }
            // Hashing piece by piece keeps a large document from blocking the thread.
            if let Some((md5, _)) = &mut md5 {
                md5.update(&content);
            }
            document.extend_from_slice(&content);
        }
        if let Some((md5, declared)) = md5 {
            let computed: [u8; 16] = md5.finalize().into();
            if computed != declared {
                return Err(BodyError::Md5 { declared, computed });
            }
        }
        Ok(document.freeze())
    }

    /// Returns the checksum that the client declared, or the default checksum if the client declared none.
    /// Returns `None` if there is neither, or if the body has not been read to its end.
    pub const fn checksum(&self) -> Option<&ObjectChecksum> {
        self.content.verified.as_ref()
    }

    /// Returns the checksum that `with_second_checksum` selected; `None` before the end of the body.
    pub fn second_checksum(&self) -> Option<Checksum> {
        let hasher = self.content.second_hasher.as_ref().filter(|_| self.ended);
        hasher.cloned().map(Hasher::finish)
    }

    /// Decodes the next piece of content from the pending bytes. Returns `None` if this step yields no
    /// content, for example because it only consumed a chunk header.
    fn decode(&mut self) -> Result<Option<Bytes>, BodyError> {
        let Some(decoder) = &mut self.decoder else {
            return Ok(Some(std::mem::take(&mut self.pending)));
        };
        match decoder.next(&mut self.pending)? {
            None => Ok(None),
            Some(ChunkEvent::Begin { signature, len }) => {
                let declared = self.declaration.len().unwrap_or(BODY_LIMIT);
                if len > declared.saturating_sub(self.content.len) {
                    return Err(BodyError::Length);
                }
                if let Some(signatures) = &mut self.signatures {
                    let signature = signature.ok_or(BodyError::Signature)?;
                    signatures.begin_chunk(self.content.len, len, signature);
                }
                Ok(None)
            }
            Some(ChunkEvent::Data(data)) => {
                if let Some(signatures) = &mut self.signatures {
                    signatures.update(&data);
                }
                Ok(Some(data))
            }
            Some(ChunkEvent::EndOfChunk) => {
                if let Some(signatures) = &mut self.signatures {
                    signatures.end_chunk()?;
                }
                Ok(None)
            }
            Some(ChunkEvent::End {
                trailers,
                signature,
            }) => {
                match (&mut self.signatures, signature) {
                    (Some(signatures), Some(signature)) => {
                        signatures.verify_trailers(&trailers, signature)?;
                    }
                    (Some(_), None) if self.declaration.form().has_trailer() => {
                        return Err(BodyError::Trailers);
                    }
                    (Some(_), None) | (None, _) => {}
                }
                self.apply_trailers(&trailers).map(|()| None)
            }
        }
    }

    fn verify_content(&mut self, content: &Bytes) -> Result<(), BodyError> {
        self.content.len = self.content.len.saturating_add(content.len() as u64);
        match self.declaration.len() {
            Some(declared) if self.content.len > declared => return Err(BodyError::Length),
            None if self.content.len > BODY_LIMIT => {
                return Err(BodyError::TooLarge { limit: BODY_LIMIT });
            }
            _ => {}
        }
        if let Some(sha256) = &mut self.content.sha256 {
            sha256.update(content);
        }
        if let Some(hasher) = &mut self.content.hasher {
            hasher.update(content);
        }
        if let Some(hasher) = &mut self.content.second_hasher {
            hasher.update(content);
        }
        Ok(())
    }

    /// Checks that the trailers are exactly the declared ones, and stores the checksum that they declare.
    fn apply_trailers(&mut self, trailers: &[(String, String)]) -> Result<(), BodyError> {
        match (self.declaration.checksum(), trailers) {
            (DeclaredChecksum::Trailer(algorithm), [(name, value)])
                if name == checksum::header_name(*algorithm) =>
            {
                let value = checksum::decode(*algorithm, value).ok_or(BodyError::Trailers)?;
                self.declaration.set_checksum(value);
                Ok(())
            }
            (DeclaredChecksum::None | DeclaredChecksum::Value(_), []) => Ok(()),
            _ => Err(BodyError::Trailers),
        }
    }

    /// Checks the length, hash and checksum of the complete content.
    fn finish(&mut self) -> Result<(), BodyError> {
        let is_cut = self
            .decoder
            .as_ref()
            .is_some_and(|decoder| !decoder.is_complete());
        let is_short = self
            .declaration
            .len()
            .is_some_and(|declared| declared != self.content.len);
        if is_cut || is_short {
            return Err(BodyError::Length);
        }
        if let Some(signatures) = &self.signatures {
            signatures.finish()?;
        }
        if let (PayloadForm::Signed(declared), Some(sha256)) =
            (self.declaration.form(), self.content.sha256.take())
        {
            let computed = sha256.finish();
            if declared != computed {
                return Err(BodyError::ContentSha256 { declared, computed });
            }
        }
        let Some(hasher) = self.content.hasher.take() else {
            return Ok(());
        };
        let computed = hasher.finish();
        match self.declaration.checksum() {
            DeclaredChecksum::Value(declared) if *declared != computed => {
                return Err(BodyError::Checksum {
                    algorithm: declared.algorithm(),
                });
            }
            DeclaredChecksum::Trailer(_) => return Err(BodyError::Trailers),
            DeclaredChecksum::Value(_) | DeclaredChecksum::None => {}
        }
        self.content.verified = Some(ObjectChecksum {
            checksum: computed,
            kind: ChecksumKind::FullObject,
        });
        Ok(())
    }
}

/// Converts an error of the underlying body. A `FormFile` can fail with a `FormError`; every other error is a
/// transport error.
fn read_error(error: Box<dyn std::error::Error + Send + Sync>) -> BodyError {
    match error.downcast::<FormError>() {
        Ok(error) => BodyError::Form(*error),
        Err(error) => BodyError::Transport(error),
    }
}

impl From<BodyError> for S3Error {
    fn from(error: BodyError) -> Self {
        match error {
            BodyError::Transport(_) | BodyError::Length => Self::new(Code::IncompleteBody),
            BodyError::TooLarge { limit } if limit == BODY_LIMIT => {
                Self::new(Code::EntityTooLarge).detail("MaxSizeAllowed", limit.to_string())
            }
            BodyError::TooLarge { limit } => Self::new(Code::MaxMessageLengthExceeded)
                .detail("MaxMessageLengthBytes", limit.to_string()),
            BodyError::ContentSha256 { declared, computed } => {
                Self::new(Code::XAmzContentSHA256Mismatch)
                    .detail("ClientComputedContentSHA256", hex::encode(declared))
                    .detail("S3ComputedContentSHA256", hex::encode(computed))
            }
            BodyError::Signature => Self::new(Code::SignatureDoesNotMatch),
            BodyError::Chunk(ChunkError::Trailer) | BodyError::Trailers => {
                Self::new(Code::MalformedTrailerError)
            }
            BodyError::Chunk(ChunkError::Chunk | ChunkError::Excess) => Self::with_message(
                Code::InvalidRequest,
                "The chunked encoding of the request body is malformed",
            ),
            BodyError::Checksum { algorithm } => Self::with_message(
                Code::BadDigest,
                format!(
                    "The {} you specified did not match the calculated checksum.",
                    algorithm.name()
                ),
            ),
            BodyError::Md5 { declared, computed } => Self::bad_md5(declared, computed),
            BodyError::Form(error) => error.into(),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
