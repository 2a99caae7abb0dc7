//! Responses to slow operations, which may outlast the client's read timeout.
//!
//! Copying gigabytes produces no result until the commit, and clients disconnect after a minute without data.
//! So the gateway does what S3 does: it sends status 200 early, then spaces to keep the connection alive, and
//! finally an XML document with the result or an error.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use cairn_s3::output::{xml_head, xml_response};
use cairn_s3::xml::writer::XML_DECLARATION;
use http::{HeaderMap, HeaderValue, Response};

use crate::api_error::{ApiError, catch_panic};
use crate::response_body::{ResponseBody, StreamError};

/// Time after which the response begins although the operation is still running. An operation that finishes
/// sooner gets a normal response, with an error status if it failed.
const EARLY_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval at which spaces are sent to keep the connection open. By default, the AWS SDK for Rust gives up
/// on a body that has brought less than one byte per second for five seconds.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(500);

/// Parts of the response to a slow operation that has succeeded.
#[derive(Debug)]
pub(crate) struct CompletedWork {
    /// Log index of the commit (`x-cairn-index`).
    pub(crate) index: u64,
    /// Root element of the XML document.
    pub(crate) element: String,
    /// Additional headers. Dropped if the response has already begun.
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

/// Runs `work` and responds when it is done. If it takes longer than `EARLY_RESPONSE_TIMEOUT`, the response
/// begins after that time, while the work continues. `headers` are sent in both cases. `error_element`
/// formats an error that occurs after the response has begun. The work is cancelled if the client
/// disconnects.
///
/// # Errors
/// The error of `work`, if it fails before the response has begun.
pub(crate) async fn respond<R>(
    work: Work,
    headers: HeaderMap,
    error_element: R,
) -> Result<Response<ResponseBody>, ApiError>
where
    R: FnOnce(&ApiError) -> String + Send + 'static,
{
    let mut work: Work = Box::pin(catch_panic(work));
    let Ok(completed) = tokio::time::timeout(EARLY_RESPONSE_TIMEOUT, &mut work).await else {
        let stream = futures::stream::unfold(StreamState::Start(work, error_element), next_chunk);
        let mut response = xml_head().map(|()| ResponseBody::of_work(stream));
        response.headers_mut().extend(headers);
        return Ok(response);
    };
    Ok(completed?.into_response(headers))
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
        let response = respond(Box::pin(work), header("x-known"), error_element).await;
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
    async fn fast_work_gets_normal_response() {
        let (head, text) = respond_after(Duration::from_secs(4), false).await.unwrap();
        assert_eq!(head.headers()["x-cairn-index"], "7");
        assert_eq!(head.headers()["x-made"], "1");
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
            let (_, text) = respond_after(duration, fails).await.unwrap();
            assert_eq!(text, expected);
        }
    }
}
