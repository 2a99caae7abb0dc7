//! Passes requests for the test controls of `cairn dev` to their handler.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;

use super::messages::{read_body, response, text};

/// Path of the call that deletes all buckets and restores the initial state.
pub const RESET_PATH: &str = "/_cairn/reset";

/// Path of the calls that show, replace and remove the fault rules.
pub const FAULTS_PATH: &str = "/_cairn/faults";

/// Maximum length of a request body in bytes. The S3 port has the same limit for these requests.
const BODY_LIMIT: usize = 256 * 1024;

/// Timeout for receiving a request body. The body is read before the request is authenticated, and the console
/// has only a few connections.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);

/// Function that serves the test controls. It authenticates the requests itself.
pub type ControlHandler =
    Arc<dyn Fn(Request<Bytes>) -> BoxFuture<'static, Response<Bytes>> + Send + Sync>;

pub(super) async fn respond(
    handler: &ControlHandler,
    request: Request<Incoming>,
) -> Response<Full<Bytes>> {
    let (parts, body) = request.into_parts();
    let Ok(body) = tokio::time::timeout(BODY_TIMEOUT, read_body(body, BODY_LIMIT)).await else {
        return text(
            StatusCode::REQUEST_TIMEOUT,
            "the body did not arrive in time\n",
        );
    };
    match body {
        Ok(body) => handler(Request::from_parts(parts, body))
            .await
            .map(Full::new),
        Err(error) => response(Err(error)),
    }
}
