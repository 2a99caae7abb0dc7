//! Contract of the ways to an S3 server.

use futures::future::BoxFuture;

use crate::{ByteStream, Cause, Request, Response};

/// Way to an S3 server in the name of one caller.
///
/// Each method signs its request and makes one attempt, without a timeout. An error status is a response. Dropping a
/// future has the effect of a client that disconnects. Timeouts, retries and errors are the job of
/// [`Client`](crate::Client).
pub trait Transport: Send + Sync {
    /// Sends a request with its own body, and reads a response of at most `response_len_max` bytes.
    fn send(
        &self,
        request: Request,
        response_len_max: usize,
    ) -> BoxFuture<'_, Result<Response, Cause>>;

    /// Like [`Self::send`], with a streamed body of `len` bytes that the signature does not cover.
    fn upload(
        &self,
        request: Request,
        len: u64,
        body: ByteStream,
        response_len_max: usize,
    ) -> BoxFuture<'_, Result<Response, Cause>>;

    /// Sends a GET or HEAD request, and leaves the body of the response unread.
    fn download(
        &self,
        request: Request,
    ) -> BoxFuture<'_, Result<http::Response<ByteStream>, Cause>>;
}
