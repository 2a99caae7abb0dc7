//! Paths on the S3 port that are served before routing and authentication: health checks, and the test controls of
//! one server.

mod controls;
mod health;

use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http::{Method, Response};

use crate::Gateway;
use crate::local_call::is_local;
use crate::request_body::RequestBody;
use crate::response_body::ResponseBody;
pub use controls::ControlHandler;
pub(crate) use health::is_health_path;
pub use health::is_reserved_bucket_name;

/// Path on the S3 port that is not part of the S3 API.
pub(crate) enum NonS3Endpoint<'a> {
    /// Health check, with its result.
    Health(health::Report),
    Controls(&'a ControlHandler),
}

impl<'a> NonS3Endpoint<'a> {
    /// Returns the endpoint that a request addresses, or `None` for an S3 request.
    pub(crate) async fn of(gateway: &'a Gateway, parts: &Parts) -> Option<Self> {
        if is_local(parts) {
            return None;
        }
        if let Some(options) = &gateway.config.one_server
            && controls::is_requested(gateway, parts)
        {
            return Some(Self::Controls(&options.controls));
        }
        health::check(gateway, parts).await.map(Self::Health)
    }

    /// Responds to a request for this endpoint.
    pub(crate) async fn serve(self, parts: Parts, body: RequestBody) -> Response<ResponseBody> {
        let is_head = parts.method == Method::HEAD;
        let mut response = match self {
            Self::Health(report) => report.to_response(),
            Self::Controls(handler) => controls::serve(handler, parts, body).await,
        };
        if is_head {
            // Over HTTP/2, the HTTP library would send the body even in response to HEAD.
            let len = std::mem::take(response.body_mut()).len();
            response.headers_mut().insert(CONTENT_LENGTH, len.into());
        }
        response.map(ResponseBody::full)
    }
}
