//! Requests that are sent only once, with a body of any length.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use http::request::Builder;
use http::{Response, header};
use tokio::sync::Notify;

use super::{Bucket, REQUEST_TIMEOUT};
use crate::ByteStream;

/// Maximum length in bytes of the response to a write.
const RESPONSE_LIMIT: usize = 64 * 1024;

impl Bucket {
    /// Sends a GET or HEAD request once, and returns its successful response as it arrives.
    ///
    /// # Errors
    /// When the server does not reply within a minute, or rejects the request.
    pub async fn download(&self, request: Builder) -> io::Result<Response<ByteStream>> {
        let request = request
            .header(header::HOST, self.http.host())
            .header("x-amz-content-sha256", "UNSIGNED-PAYLOAD")
            .body(Bytes::new())
            .map_err(io::Error::other)?;
        let method = request.method().clone();
        let mut response = self
            .http
            .open(self.signed(request).await?, REQUEST_TIMEOUT)
            .await?;
        if response.status().is_success() {
            return Ok(response);
        }
        let mut text = Vec::new();
        while text.len() < RESPONSE_LIMIT
            && let Some(piece) = response.body_mut().next().await
        {
            text.extend(piece?);
        }
        Err(super::rejection(&method, &response.map(|_| text.into())))
    }

    /// Sends a request once, with a body of `len` bytes, and returns its successful response. The signature does
    /// not cover the body, so the request should have a `Content-MD5`.
    ///
    /// # Errors
    /// When the body fails, the transfer stalls for a minute, or the server rejects the request.
    pub async fn call_once(
        &self,
        request: Builder,
        len: u64,
        body: ByteStream,
    ) -> io::Result<Response<Bytes>> {
        let progress = Arc::new(Notify::new());
        let reported = Arc::clone(&progress);
        let request = request
            .header(header::HOST, self.http.host())
            .header(header::CONTENT_LENGTH, len)
            .header("x-amz-content-sha256", "UNSIGNED-PAYLOAD")
            .body(body.inspect(move |_| reported.notify_one()).boxed())
            .map_err(io::Error::other)?;
        let method = request.method().clone();
        let request = self.signed(request).await?;
        let mut sending = Box::pin(self.http.send_once(request, RESPONSE_LIMIT));
        loop {
            tokio::select! {
                biased;
                sent = &mut sending => return self.outcome(&method, sent?),
                () = progress.notified() => {}
                () = tokio::time::sleep(REQUEST_TIMEOUT) => return Err(io::Error::other("no response in time")),
            }
        }
    }
}
