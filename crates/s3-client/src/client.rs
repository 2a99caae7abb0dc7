//! Sending of requests over any transport: timeouts, retries, and the detection of errors.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use cairn_s3::xml::{Element, Reply};
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::Notify;

use crate::retries::Attempts;
use crate::{ByteStream, Cause, Error, Rejection, Request, Response, Retries, Transport};

/// Default maximum length of a response body in bytes. A full page of a listing fits.
const RESPONSE_LEN_MAX: usize = 4 << 20;

/// Maximum length of a response body in bytes for background work, which reads objects in one piece.
const BACKGROUND_RESPONSE_LEN_MAX: usize = 64 << 20;

/// Maximum length in bytes of the response to an upload, and of the error in place of a download.
const SHORT_RESPONSE_LEN_MAX: usize = 64 << 10;

/// Timeout for one attempt of background work, which transfers about 10 MiB at most.
const BACKGROUND_TIMEOUT: Duration = Duration::from_mins(1);

/// Timeout for one attempt of background work to complete an upload. Some servers copy all parts at that point.
const COMPLETION_TIMEOUT: Duration = Duration::from_mins(15);

/// Client of one S3 server in the name of one caller. Cloning is cheap.
#[derive(Clone)]
#[must_use]
pub struct Client {
    transport: Arc<dyn Transport>,
    response_len_max: usize,
    timeouts: Option<Timeouts>,
    retries: Retries,
}

#[derive(Clone, Copy)]
struct Timeouts {
    /// Limit of one attempt, and of a pause in a streamed body.
    attempt: Duration,
    /// Limit of one attempt to complete an upload.
    completion: Duration,
}

impl Client {
    /// Creates a client that makes one attempt without a timeout, and reads responses of up to 4 MiB.
    pub fn new(transport: Arc<dyn Transport>) -> Self {
        Self {
            transport,
            response_len_max: RESPONSE_LEN_MAX,
            timeouts: None,
            retries: Retries::Never,
        }
    }

    /// Sets the limits for work that no person waits for: [`Retries::Transient`], a minute per attempt, 15 minutes
    /// for the completion of an upload, and responses of up to 64 MiB.
    pub fn for_background_work(self) -> Self {
        Self {
            response_len_max: BACKGROUND_RESPONSE_LEN_MAX,
            timeouts: Some(Timeouts {
                attempt: BACKGROUND_TIMEOUT,
                completion: COMPLETION_TIMEOUT,
            }),
            retries: Retries::Transient,
            ..self
        }
    }

    /// Limits the body of a response to [`Self::send`], in bytes.
    pub fn with_response_limit(self, response_len_max: usize) -> Self {
        Self {
            response_len_max,
            ..self
        }
    }

    /// Limits each attempt, and each pause in a streamed body.
    pub fn with_timeout(self, timeout: Duration) -> Self {
        let timeouts = Some(Timeouts {
            attempt: timeout,
            completion: timeout,
        });
        Self { timeouts, ..self }
    }

    /// Chooses the failures after which a request is repeated.
    pub fn with_retries(self, retries: Retries) -> Self {
        Self { retries, ..self }
    }

    /// Sends a request, and returns its successful response.
    ///
    /// # Errors
    /// Every other status is `Rejected`, and so is an error in the body of a successful response to a change.
    pub fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(async move {
            let timeout = self.timeouts.map(|timeouts| timeouts.of(&request));
            let mut attempts = Attempts::new(self.retries);
            loop {
                let sending = self.transport.send(request.clone(), self.response_len_max);
                let sent = within(timeout, sending).await;
                let sent = sent.unwrap_or(Err(Cause::TimedOut));
                let Some(pause) = attempts.next_pause(&sent) else {
                    let result = sent.and_then(|response| successful(&request, response));
                    return result.map_err(|cause| failure(&request, cause, &attempts));
                };
                tokio::time::sleep(pause).await;
            }
        })
    }

    /// Sends a request once, with a body of `len` bytes, and returns its successful response. The signature does
    /// not cover the body, so the request should have a `Content-MD5`.
    ///
    /// # Errors
    /// As for [`Self::send`]; also if the body fails, or the transfer stalls for the timeout.
    pub fn upload(
        &self,
        request: Request,
        len: u64,
        body: ByteStream,
    ) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(async move {
            let progress = Arc::new(Notify::new());
            let reported = Arc::clone(&progress);
            let body = body.inspect(move |_| reported.notify_one()).boxed();
            let timeout = self.timeouts.map(|timeouts| timeouts.attempt);
            let stalling = async { while within(timeout, progress.notified()).await.is_ok() {} };
            let sending = self
                .transport
                .upload(request.clone(), len, body, SHORT_RESPONSE_LEN_MAX);
            let sent = tokio::select! {
                biased;
                sent = sending => sent,
                () = stalling => Err(Cause::TimedOut),
            };
            sent.and_then(|response| successful(&request, response))
                .map_err(|cause| Error::new(request.method().clone(), cause))
        })
    }

    /// Like [`Self::upload`], and repeats the request while [`Retries::Patient`] waits for the server. `open` returns
    /// the body for each attempt.
    ///
    /// # Errors
    /// Those of [`Self::upload`] and of `open`.
    pub async fn upload_from<E: From<Error>, F: Future<Output = Result<ByteStream, E>>>(
        &self,
        request: Request,
        len: u64,
        open: impl Fn() -> F,
    ) -> Result<Response, E> {
        let mut attempts = Attempts::new(self.retries);
        loop {
            let body = open().await?;
            let cause = match self.upload(request.clone(), len, body).await {
                Ok(response) => return Ok(response),
                Err(error) => error.cause,
            };
            let Some(pause) = attempts.next_pause_of_stream(&cause) else {
                return Err(failure(&request, cause, &attempts).into());
            };
            tokio::time::sleep(pause).await;
        }
    }

    /// Sends a GET or HEAD request, and returns its successful response as it arrives. The body may have any
    /// length, and fails if it stalls for the timeout.
    ///
    /// # Errors
    /// As for [`Self::send`].
    pub fn download(
        &self,
        request: Request,
    ) -> BoxFuture<'_, Result<http::Response<ByteStream>, Error>> {
        Box::pin(async move {
            let mut attempts = Attempts::new(self.retries);
            loop {
                let cause = match self.open(request.clone()).await {
                    Ok(response) => return Ok(response),
                    Err(cause) => cause,
                };
                let Some(pause) = attempts.next_pause_of_stream(&cause) else {
                    return Err(failure(&request, cause, &attempts));
                };
                tokio::time::sleep(pause).await;
            }
        })
    }

    /// Like [`Self::send`], but returns the root element of the response.
    pub(crate) async fn document(&self, request: Request) -> Result<Element, Error> {
        let method = request.method().clone();
        let root = self.send(request).await?.root();
        root.ok_or_else(|| Error::not_xml(method))
    }

    async fn open(&self, request: Request) -> Result<http::Response<ByteStream>, Cause> {
        let timeout = self.timeouts.map(|timeouts| timeouts.attempt);
        let response = within(timeout, self.transport.download(request)).await??;
        let mut response = response.map(|body| failing_on_stall(body, timeout));
        if response.status().is_success() {
            return Ok(response);
        }
        let mut text = Vec::new();
        while text.len() < SHORT_RESPONSE_LEN_MAX
            && let Some(piece) = response.body_mut().try_next().await?
        {
            text.extend(piece);
        }
        let response = response.map(|_| bytes::Bytes::from(text));
        Err(Rejection::new(response.into()).into())
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Timeouts {
    const fn of(self, request: &Request) -> Duration {
        if request.completes_upload() {
            self.completion
        } else {
            self.attempt
        }
    }
}

fn failure(request: &Request, cause: Cause, attempts: &Attempts) -> Error {
    Error {
        method: request.method().clone(),
        cause,
        follows_unknown_outcome: attempts.has_unknown_outcome(),
    }
}

fn successful(request: &Request, response: Response) -> Result<Response, Cause> {
    if response.status.is_success() && !has_failed_late(request, &response) {
        return Ok(response);
    }
    Err(Rejection::new(response).into())
}

/// Whether the server has sent the status 200 first, and an error in the body later.
fn has_failed_late(request: &Request, response: &Response) -> bool {
    if request.completes_upload() {
        // Even a cut error counts, because the object would be missing.
        let document = Reply::parse(&response.body).document;
        return !document.find_all(&["Code"]).is_empty();
    }
    // The body of a GET may be an object that only looks like an error.
    !request.method().is_safe() && response.root().is_some_and(|root| root.name() == "Error")
}

/// Waits for `work`, without a limit for `None`. The kind of the error is `TimedOut`.
async fn within<T>(timeout: Option<Duration>, work: impl Future<Output = T>) -> io::Result<T> {
    match timeout {
        Some(timeout) => Ok(tokio::time::timeout(timeout, work).await?),
        None => Ok(work.await),
    }
}

fn failing_on_stall(body: ByteStream, timeout: Option<Duration>) -> ByteStream {
    let next = move |mut body: ByteStream| async move {
        let piece = within(timeout, body.try_next()).await??;
        Ok::<_, io::Error>(piece.map(|piece| (piece, body)))
    };
    stream::try_unfold(body, next).boxed()
}
