//! Requests of the console. They take the same path as those from the network, including the check of their
//! signatures.

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http::{Method, Request, Response};
use http_body_util::{BodyExt, LengthLimitError, Limited};

use crate::body_drain::DrainedBody;
use crate::proxies::ConnectionSource;
use crate::request_body::UnreadFlag;
use crate::{Browser, Gateway, ResponseBody};

/// `Host` for `Gateway::call`. Without a dot, it names no bucket under any domain.
pub const LOCAL_HOST: &str = "console";

/// Failure to get the whole response to a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The response's body exceeds the caller's limit.
    #[error("the response is too long")]
    TooLong,
    /// The response is missing or incomplete. The request may have had an effect.
    #[error("the response was interrupted")]
    Interrupted,
}

/// Request extension that marks a call of the console.
#[derive(Clone)]
struct LocalCall;

impl Gateway {
    /// Serves a request of S3, IAM, STS or SNS as if `browser` had sent it. Keeps the request's extensions.
    /// Dropping the future has the same effect as a client that disconnects.
    ///
    /// # Errors
    /// See `CallError`. Errors of the APIs are responses.
    pub fn call(
        &self,
        browser: &Browser,
        request: Request<Bytes>,
        response_len_max: usize,
    ) -> BoxFuture<'_, Result<Response<Bytes>, CallError>> {
        let is_head = request.method() == Method::HEAD;
        let calling = self.call_streaming(browser, request);
        async move {
            let (parts, body) = calling.await?.into_parts();
            if is_head {
                return Ok(Response::from_parts(parts, Bytes::new()));
            }
            match Limited::new(body, response_len_max).collect().await {
                Ok(body) => Ok(Response::from_parts(parts, body.to_bytes())),
                Err(error) if error.is::<LengthLimitError>() => Err(CallError::TooLong),
                Err(_) => Err(CallError::Interrupted),
            }
        }
        .boxed()
    }

    /// Like `call`, but leaves the response's body unread.
    ///
    /// # Errors
    /// `Interrupted` if there is no response.
    pub fn call_streaming(
        &self,
        browser: &Browser,
        request: Request<Bytes>,
    ) -> BoxFuture<'_, Result<Response<ResponseBody>, CallError>> {
        let (mut parts, body) = request.into_parts();
        parts.headers.extend(browser.headers.clone());
        parts.headers.insert(CONTENT_LENGTH, body.len().into());
        parts.extensions.insert(LocalCall);
        let body = self.request_body(DrainedBody::buffered(body), UnreadFlag::default());
        let source = ConnectionSource::of_client(browser.origin);
        async move {
            let served = self.serve(Request::from_parts(parts, body), &source).await;
            served.map_err(|_| CallError::Interrupted)
        }
        .boxed()
    }
}

/// Whether a request comes from `Gateway::call`.
pub(crate) fn is_local(parts: &Parts) -> bool {
    parts.extensions.get::<LocalCall>().is_some()
}

#[cfg(test)]
mod tests {
    use cairn_runtime::SystemClock;
    use http::HeaderMap;

    use super::*;
    use crate::{TrustedProxies, test_gateway};

    #[tokio::test]
    async fn unsigned_call_is_denied_and_recorded_with_the_address_of_the_browser() {
        let gateway = test_gateway::without_metadata(&SystemClock::shared());
        let peer = "192.0.2.7:1".parse().unwrap();
        let browser = TrustedProxies::default().browser(peer, None, &HeaderMap::new());
        let call = |limit| {
            let request = Request::put("/bucket").header("host", LOCAL_HOST);
            gateway.call(&browser, request.body(Bytes::new()).unwrap(), limit)
        };

        assert_eq!(call(4096).await.unwrap().status(), 403);
        let failure = gateway.recent_failures().list().remove(0);
        assert_eq!(
            (&*failure.operation, &*failure.code),
            ("CreateBucket", "AccessDenied")
        );
        assert_eq!(failure.client, Some(peer.ip()));
        assert_eq!(call(10).await.unwrap_err(), CallError::TooLong);
    }
}
