//! Receives documents: request bodies, such as XML, that are buffered and parsed as a whole. A memory
//! budget bounds them.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use cairn_engine::budget::{Budget, Reservation};
use cairn_engine::{DeclaredChecksums, Source};
use cairn_s3::body::BodyError;
use futures::stream::{self, BoxStream, StreamExt};
use http_body::{Body, Frame};
use http_body_util::{BodyExt, StreamBody};

use crate::Gateway;
use crate::api_error::ApiError;
use crate::request_body::RequestBody;
use crate::upload_body::UploadBodyError;

/// Maximum time for which a request waits for the memory that its document needs. Most documents are small,
/// so requests rarely have to wait.
const DOCUMENT_MEMORY_TIMEOUT: Duration = Duration::from_secs(10);

/// Memory for a document and its parsed form, in multiples of the document's length.
const DOCUMENT_MEMORY_FACTOR: usize = 4;

/// Maximum time for receiving a document, in multiples of the idle timeout. The default idle timeout of 30 s
/// gives ten minutes, so the largest document has to arrive at 7 KiB/s or more.
const DOCUMENT_IDLE_TIMEOUTS: u32 = 20;

/// Allowance for aws-chunked encoding: with its chunk headers and trailers, a body may be this many times as
/// long as the document's size limit.
const ENCODING_FACTOR: usize = 2;

/// Number of body bytes that are verified at a time before the task yields to other tasks.
const VERIFIED_LEN: usize = 64 * 1024;

/// Maximum length of a document that is processed inline instead of on the CPU pool.
const INLINE_LEN: usize = 64 * 1024;

/// Body that is in memory, but not decoded or verified yet.
pub(crate) type ReceivedBody = StreamBody<BoxStream<'static, Result<Frame<Bytes>, Infallible>>>;

impl Gateway {
    /// Runs `work`, which parses or hashes a document. Uses the CPU pool if the document is long.
    pub(crate) async fn process_document<T: Send + 'static>(
        &self,
        document: Bytes,
        work: impl FnOnce(&[u8]) -> T + Send + 'static,
    ) -> T {
        if document.len() > INLINE_LEN {
            self.engine.cpu().run(move || work(&document)).await
        } else {
            work(&document)
        }
    }
}

/// Receives the body of a document of at most `len_max` bytes, and reserves the memory for parsing it.
///
/// # Errors
/// The body is too long or does not arrive in time, or the wait for memory times out.
pub(crate) async fn receive(
    gateway: &Gateway,
    budget: &Budget,
    body: RequestBody,
    declared_len: Option<u64>,
    len_max: usize,
) -> Result<(Bytes, Reservation), ApiError> {
    let limit = len_max as u64;
    let too_large = UploadBodyError::Body(BodyError::TooLarge { limit });
    if declared_len.is_some_and(|len| len > limit) {
        return Err(too_large.into());
    }
    let too_long = ENCODING_FACTOR * len_max + 1;
    let sent_len = body
        .size_hint()
        .exact()
        .and_then(|len| usize::try_from(len).ok());
    let len = sent_len.unwrap_or(too_long).min(too_long);
    let receiving = gateway.engine.receive(
        RawBody(body),
        len,
        budget,
        len.min(len_max) * DOCUMENT_MEMORY_FACTOR,
        DOCUMENT_MEMORY_TIMEOUT,
    );
    let timeout = gateway.config.idle_timeout * DOCUMENT_IDLE_TIMEOUTS;
    let received = tokio::time::timeout(timeout, receiving).await;
    let (bytes, memory) = received.map_err(|_| UploadBodyError::Timeout)??;
    if bytes.len() == too_long {
        return Err(too_large.into());
    }
    Ok((bytes, memory))
}

/// Returns received bytes as a body that lets other tasks run while it is verified.
pub(crate) fn frames(bytes: Bytes) -> ReceivedBody {
    let frames = stream::unfold(bytes, |mut rest| async move {
        let piece = rest.split_to(rest.len().min(VERIFIED_LEN));
        if !rest.is_empty() {
            tokio::task::yield_now().await;
        }
        (!piece.is_empty()).then(|| (Ok(Frame::data(piece)), rest))
    });
    StreamBody::new(frames.boxed())
}

/// Bytes of a request body as the client sends them.
struct RawBody(RequestBody);

impl Source for RawBody {
    type Error = UploadBodyError;

    async fn next(&mut self) -> Result<Option<Bytes>, UploadBodyError> {
        let frame = self.0.frame().await.transpose();
        let frame = frame.map_err(BodyError::Transport)?;
        Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums::default()
    }
}
