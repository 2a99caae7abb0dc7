//! Route of the test controls, such as `/_cairn/reset`. The gateway only passes these requests on; the handler
//! authenticates and executes them.

use std::sync::Arc;

use bytes::Bytes;
use cairn_types::console_paths::CONTROLS_PREFIX;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body::Body;
use http_body_util::{BodyExt, LengthLimitError, Limited};

use crate::Gateway;
use crate::request_body::RequestBody;

/// Maximum length of a request body in bytes.
const BODY_LEN_MAX: usize = 256 * 1024;

/// Function that responds to a request for a path below `/_cairn/`. The request is not authenticated yet, and
/// its body is at most 256 KiB long.
pub type ControlHandler =
    Arc<dyn Fn(Request<Bytes>) -> BoxFuture<'static, Response<Bytes>> + Send + Sync>;

/// Whether a request is for the test controls. In a virtual-hosted request, the same path is an object key.
/// `_cairn` is not a valid bucket name, so no bucket is hidden.
pub(super) fn is_requested(gateway: &Gateway, parts: &Parts) -> bool {
    parts.uri.path().starts_with(CONTROLS_PREFIX) && gateway.addressing.is_path_style(parts)
}

/// Reads the body of a request, and passes the request to `handler`.
pub(super) async fn serve(
    handler: &ControlHandler,
    parts: Parts,
    body: RequestBody,
) -> Response<Bytes> {
    if body.size_hint().lower() > BODY_LEN_MAX as u64 {
        return too_large();
    }
    let body = match Limited::new(body, BODY_LEN_MAX).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) if error.is::<LengthLimitError>() => return too_large(),
        Err(error) => {
            let message = format!("the request body could not be read: {error}\n");
            return text_response(StatusCode::BAD_REQUEST, message);
        }
    };
    handler(Request::from_parts(parts, body)).await
}

fn too_large() -> Response<Bytes> {
    let limit_kib = BODY_LEN_MAX / 1024;
    let message = format!("the request body must not be longer than {limit_kib} KiB\n");
    text_response(StatusCode::PAYLOAD_TOO_LARGE, message)
}

fn text_response(status: StatusCode, message: String) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(message));
    *response.status_mut() = status;
    let text = HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(header::CONTENT_TYPE, text);
    response
}
