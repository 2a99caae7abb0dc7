//! Responses to slow operations, which may outlast the client's read timeout.
//!
//! Copying gigabytes produces no result until the commit, and clients disconnect after a minute without data.
//! So the gateway does what S3 does: it sends status 200 early, then spaces to keep the connection alive, and
//! finally an XML document with the result or an error. The headers of such a response describe a version that does
//! not exist yet: see `ops::announcement`.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::Tasks;
use cairn_s3::output::{xml_head, xml_response};
use cairn_s3::xml::writer::XML_DECLARATION;
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Response};

use crate::api_error::{ApiError, catch_panic};
use crate::own_task;
use crate::response_body::{ResponseBody, StreamError};

/// Time after which the response begins although the operation is still running. An operation that finishes
/// sooner gets a normal response, with an error status if it failed.
const EARLY_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval at which spaces are sent to keep the connection open. By default, the AWS SDK for Rust gives up
/// on a body that has brought less than one byte per second for five seconds.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(500);

/// Operation that may outlast `EARLY_RESPONSE_TIMEOUT`.
pub(crate) struct SlowOperation {
    pub(crate) work: Work,
    /// Headers that are known before the work is done.
    pub(crate) headers: HeaderMap,
    /// Headers that take the place of [`CompletedWork::headers`]. The future is polled only if the work is slow.
    pub(crate) early_headers: BoxFuture<'static, HeaderMap>,
}

impl SlowOperation {
    /// Creates an operation without early headers.
    pub(crate) fn new(work: Work, headers: HeaderMap) -> Self {
        Self {
            work,
            headers,
            early_headers: Box::pin(async { HeaderMap::new() }),
        }
    }
}

/// Parts of the response to a slow operation that has succeeded.
#[derive(Debug)]
pub(crate) struct CompletedWork {
    /// Log index of the commit (`x-cairn-index`).
    pub(crate) index: u64,
    /// Root element of the XML document.
    pub(crate) element: String,
    /// Additional headers. A response that has begun early has its early headers instead.
    pub(crate) headers: HeaderMap,
}

impl CompletedWork {
    /// Returns the whole response, if it has not begun yet. `headers` are those that were known before.
    pub(crate) fn into_response(self, headers: HeaderMap) -> Response<ResponseBody> {
        let mut response = xml_response(&self.element).map(ResponseBody::full);
        let response_headers = response.headers_mut();
        response_headers.insert("x-cairn-index", HeaderValue::from(self.index));
        response_headers.extend(headers);
        response_headers.extend(self.headers);
        response
    }
}

/// Future that performs a slow operation. It is boxed because it is large and becomes part of the response
/// body.
pub(crate) type Work = Pin<Box<dyn Future<Output = Result<CompletedWork, ApiError>> + Send>>;

/// State of the body stream of a response that began before its operation finished.
enum StreamState<R> {
    Start(Work, R),
    Working(Work, R),
    End,
}

/// Runs the work and responds when it is done. If it takes longer than `EARLY_RESPONSE_TIMEOUT`, the response
/// begins as soon as the early headers are ready, while the work continues. `error_element` formats an error that
/// occurs after the response has begun. The work is cancelled if the client disconnects.
///
/// # Errors
/// The error of the work, if it fails before the response has begun.
pub(crate) async fn respond<R>(
    tasks: &Tasks,
    operation: SlowOperation,
    error_element: R,
) -> Result<Response<ResponseBody>, ApiError>
where
    R: FnOnce(&ApiError) -> String + Send + 'static,
{
    let SlowOperation {
        work,
        headers,
        early_headers,
    } = operation;
    let mut work: Work = Box::pin(catch_panic(work));
    let begin_early = async {
        tokio::time::sleep(EARLY_RESPONSE_TIMEOUT).await;
        early_headers.await
    };
    let early_headers = tokio::select! {
        biased;
        completed = &mut work => return Ok(completed?.into_response(headers)),
        early_headers = begin_early => early_headers,
    };
    let work: Work = Box::pin(own_task::start(tasks, "finish operation", work));
    let stream = futures::stream::unfold(StreamState::Start(work, error_element), next_chunk);
    let mut response = xml_head().map(|()| ResponseBody::of_work(stream));
    response.headers_mut().extend(headers);
    response.headers_mut().extend(early_headers);
    Ok(response)
}

async fn next_chunk<R>(
    state: StreamState<R>,
) -> Option<(Result<Bytes, StreamError>, StreamState<R>)>
where
    R: FnOnce(&ApiError) -> String,
{
    let (text, next) = match state {
        StreamState::Start(work, error_element) => (
            Bytes::from_static(XML_DECLARATION.as_bytes()),
            StreamState::Working(work, error_element),
        ),
        StreamState::Working(mut work, error_element) => {
            match tokio::time::timeout(KEEP_ALIVE_INTERVAL, &mut work).await {
                Err(_) => (
                    Bytes::from_static(b" "),
                    StreamState::Working(work, error_element),
                ),
                Ok(Ok(completed)) => (completed.element.into(), StreamState::End),
                Ok(Err(error)) => (error_element(&error).into(), StreamState::End),
            }
        }
        StreamState::End => return None,
    };
    Some((Ok(text), next))
}

#[cfg(test)]
mod tests {
    use cairn_s3::code::Code;
    use http_body_util::BodyExt;

    use super::*;

    fn header(name: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(
            http::HeaderName::from_static(name),
            HeaderValue::from_static("1"),
        )])
    }

    /// Returns the response to work that takes this long, and its body without the XML declaration.
    async fn respond_after(
        duration: Duration,
        fails: bool,
    ) -> Result<(Response<()>, String), Code> {
        let work = async move {
            tokio::time::sleep(duration).await;
            if fails {
                return Err(Code::NoSuchUpload.into());
            }
            Ok(CompletedWork {
                index: 7,
                element: "<Result/>".to_owned(),
                headers: header("x-made"),
            })
        };
        let error_element = |error: &ApiError| format!("<Error>{}</Error>", error.code().name());
        let operation = SlowOperation {
            work: Box::pin(work),
            headers: header("x-known"),
            early_headers: Box::pin(async { header("x-early") }),
        };
        let response = respond(&Tasks::new(), operation, error_element).await;
        let response = response.map_err(|error| error.code())?;
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers()["content-type"], "application/xml");
        assert_eq!(response.headers()["x-known"], "1");
        let (head, body) = response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let text = String::from_utf8(body.to_vec()).unwrap();
        let text = text.strip_prefix(XML_DECLARATION).unwrap().to_owned();
        Ok((Response::from_parts(head, ()), text))
    }

    #[tokio::test(start_paused = true)]
    async fn slow_work_ends_while_its_response_is_unread_and_is_cancelled_with_it() {
        for is_kept in [true, false] {
            let (finish, finished) = tokio::sync::oneshot::channel();
            let work = Box::pin(async move {
                tokio::time::sleep(2 * EARLY_RESPONSE_TIMEOUT).await;
                finish.send(()).unwrap();
                Err(Code::NoSuchUpload.into())
            });
            let operation = SlowOperation::new(work, HeaderMap::new());
            let response = respond(&Tasks::new(), operation, |_| String::new()).await;
            let _unread = is_kept.then_some(response.unwrap());
            let finished = tokio::time::timeout(Duration::from_mins(1), finished).await;
            assert_eq!(finished.unwrap().is_ok(), is_kept);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn fast_work_gets_normal_response() {
        let (head, text) = respond_after(Duration::from_secs(4), false).await.unwrap();
        assert_eq!(head.headers()["x-cairn-index"], "7");
        assert_eq!(head.headers()["x-made"], "1");
        assert!(!head.headers().contains_key("x-early"));
        assert_eq!(text, "<Result/>");
        let failed = respond_after(Duration::from_secs(4), true).await;
        assert_eq!(failed.map(|_| ()), Err(Code::NoSuchUpload));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_work_gets_two_spaces_per_second_until_it_is_done() {
        for (millis, fails, expected) in [
            (5_100, false, "<Result/>"),
            (7_100, false, "    <Result/>"),
            (6_100, true, "  <Error>NoSuchUpload</Error>"),
        ] {
            let duration = Duration::from_millis(millis);
            let (head, text) = respond_after(duration, fails).await.unwrap();
            assert_eq!(head.headers()["x-early"], "1");
            assert_eq!(text, expected);
        }
    }
}
