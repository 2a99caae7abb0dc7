//! The action `cut-body`: breaks off a download or an upload after a given number of bytes.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body::Body;
use http_body_util::BodyExt;
use tokio::sync::oneshot;

use super::{Action, Disconnect, Fault};
use crate::response_body::{ResponseBody, StreamError};

/// Limit on the content of an upload that a `cut-body` rule has selected.
#[derive(Debug)]
pub(crate) struct UploadCut {
    fault: Arc<Fault>,
    /// Number of content bytes that may still be read.
    left: u64,
}

impl UploadCut {
    /// Creates the limit for a fault. Returns `None` if the fault has another action.
    pub(crate) fn of(fault: &Arc<Fault>) -> Option<Self> {
        let Action::CutBody { after } = fault.action() else {
            return None;
        };
        let fault = Arc::clone(fault);
        Some(Self { fault, left: after })
    }

    /// Counts a piece of the content that was received.
    ///
    /// # Errors
    /// The content is longer than the rule allows. The upload must then be abandoned.
    pub(crate) fn count(&mut self, piece: &Bytes) -> Result<(), Disconnect> {
        let Some(left) = self.left.checked_sub(piece.len() as u64) else {
            self.fault.record_injection();
            return Err(Disconnect);
        };
        self.left = left;
        Ok(())
    }
}

/// Piece of a response that reports when the HTTP library has sent it.
struct TrackedPiece {
    bytes: Bytes,
    /// Dropped together with the piece, which wakes the receiver.
    _on_drop: oneshot::Sender<()>,
}

impl AsRef<[u8]> for TrackedPiece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Progress of a download that is being cut.
enum CutDownload {
    /// `left` more bytes of `body` have to be sent.
    Sending {
        body: ResponseBody,
        left: u64,
    },
    /// The last piece was passed to the HTTP library. The receiver completes when that piece has been sent.
    Flushing(oneshot::Receiver<()>),
    Ended,
}

/// Returns a body that declares the full length of `body`, delivers exactly its first `after` bytes, and then
/// fails. `body` must have a known length that is greater than `after`.
///
/// When a body fails, the HTTP library discards the bytes that it has buffered but not sent yet. Therefore
/// the failure is held back until the library has dropped the last piece, which it does after sending it.
pub(super) fn download(body: ResponseBody, after: u64) -> ResponseBody {
    let len = body.size_hint().lower();
    let start = CutDownload::Sending { body, left: after };
    ResponseBody::sized(stream::unfold(start, next_piece).fuse(), len)
}

async fn next_piece(progress: CutDownload) -> Option<(Result<Bytes, StreamError>, CutDownload)> {
    match progress {
        CutDownload::Sending { mut body, left } => {
            let mut bytes = match body.frame().await? {
                Ok(frame) => frame.into_data().unwrap_or_default(),
                Err(error) => return Some((Err(error), CutDownload::Ended)),
            };
            if (bytes.len() as u64) < left {
                let left = left - bytes.len() as u64;
                return Some((Ok(bytes), CutDownload::Sending { body, left }));
            }
            bytes.truncate(usize::try_from(left).unwrap_or(usize::MAX));
            let (on_drop, sent) = oneshot::channel();
            let last = Bytes::from_owner(TrackedPiece {
                bytes,
                _on_drop: on_drop,
            });
            Some((Ok(last), CutDownload::Flushing(sent)))
        }
        CutDownload::Flushing(sent) => {
            // Nothing is ever sent on the channel, so the result is always the error for a dropped sender.
            let _ = sent.await;
            // If `after` is 0, the last piece is empty, and HTTP/1.1 drops it before the response head is
            // sent. Yielding lets the connection send the head.
            tokio::task::yield_now().await;
            Some((Err(StreamError(Box::new(Disconnect))), CutDownload::Ended))
        }
        CutDownload::Ended => None,
    }
}
