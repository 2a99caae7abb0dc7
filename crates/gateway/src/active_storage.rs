//! The active storage API, version 2: reductions of arrays in objects, such as `POST /v2/sum`.
//!
//! A request passes these modules in order:
//! 1. `route` recognizes it, on the S3 address or on the API's own listener.
//! 2. `authenticate` receives the body and verifies the caller.
//! 3. `document` parses the JSON body.
//! 4. `object_url` finds bucket and key, if `endpoint` accepts the host as a name of this cluster. No URL is
//!    ever fetched.
//! 5. `reduce` authorizes the request as a `GetObject`, and calls the engine.
//! 6. `cbor` or `error` builds the response, and `metrics` counts it.

mod authenticate;
mod cbor;
mod document;
mod endpoint;
mod error;
mod metrics;
mod object_url;
mod reduce;
mod route;

use std::net::SocketAddr;
use std::pin::pin;

use cairn_compute::Operation;
use cairn_s3::encryption::CustomerKey;
use cairn_s3::endpoint::Endpoint;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use tracing::Instrument;
use tracing::field::display;

use crate::Gateway;
use crate::api_error::{ApiError, catch_panic};
use crate::origin::RequestOrigin;
use crate::pipeline::{add_common_headers, request_span};
use crate::proxies::ConnectionSource;
use crate::request_body::RequestBody;
use crate::request_id::HttpRequestId;
use crate::request_log::note;
use crate::response_body::ResponseBody;
use document::Document;
use endpoint::OwnEndpoints;
use error::ActiveStorageError;
use object_url::ObjectUrl;
pub(crate) use route::ActiveStorageRoute;

/// Settings of the active storage API.
#[derive(Debug, Clone, Default)]
pub struct ActiveStorageConfig {
    /// Whether HTTP Basic authentication and signatures that do not cover the body are accepted from a client
    /// whose connection is not encrypted.
    pub allows_basic_without_tls: bool,
    /// Addresses on which this process serves S3.
    pub s3_addresses: Vec<SocketAddr>,
    /// Further names under which clients reach the S3 API of this cluster.
    pub endpoints: Vec<Endpoint>,
}

impl Gateway {
    /// Serves one request of the active storage API. Errors and panics become error responses.
    pub(crate) async fn serve_active_storage(
        &self,
        route: ActiveStorageRoute,
        (parts, body): (Parts, RequestBody),
        source: &ConnectionSource,
    ) -> Response<ResponseBody> {
        let received_at = self.clock.monotonic();
        let labels = metrics::RequestLabels::of(&parts.method, &route);
        labels.count_request(&self.metrics);
        let request_id = HttpRequestId::new();
        let origin = source.origin_of(&parts.headers);
        note::call("active-storage", request_id, origin);
        note::operation(route.path());
        let span = request_span(request_id, origin);
        span.record("operation", display(route.path()));
        let served = match &route {
            ActiveStorageRoute::Reduce(operation) => {
                let reducing = self.serve_reduction(*operation, &parts, body, source, origin);
                catch_panic(Box::pin(reducing))
                    .instrument(span.clone())
                    .await
            }
            ActiveStorageRoute::UnsupportedOperation(name) => {
                Err(ActiveStorageError::unsupported_operation(name))
            }
            ActiveStorageRoute::Metrics => Ok(text(metrics::public_text(&self.metrics))),
            ActiveStorageRoute::Schema => Ok(text("Cairn active storage, version 2\n".to_owned())),
            ActiveStorageRoute::WrongMethod { allowed, .. } => {
                let response = with_header(ResponseBody::empty(), header::ALLOW, allowed);
                Ok(with_status(response, StatusCode::METHOD_NOT_ALLOWED))
            }
            ActiveStorageRoute::NotFound => {
                let response = Response::new(ResponseBody::empty());
                Ok(with_status(response, StatusCode::NOT_FOUND))
            }
        };
        let mut response = served.unwrap_or_else(|error| {
            span.in_scope(|| error.log());
            error.into_response()
        });
        add_common_headers(&mut response, request_id, parts.version);
        let metrics = labels.count_response(self, span, response.status(), received_at);
        response.map(|body| body.with_metrics(metrics))
    }

    async fn serve_reduction(
        &self,
        operation: Operation,
        parts: &Parts,
        body: RequestBody,
        source: &ConnectionSource,
        origin: RequestOrigin,
    ) -> Result<Response<ResponseBody>, ActiveStorageError> {
        route::check_head(parts)?;
        let received = self.receive_authenticated(parts, body, origin);
        let (authenticated, json, memory) = received.await?;
        let parsing = self.process_document(json, move |json| Document::parse(json, operation));
        let document = parsing.await?;
        drop(memory);

        let own_endpoints = OwnEndpoints::of_request(self, parts, source);
        let url = ObjectUrl::parse(&document.url, &self.addressing, &own_endpoints)?;
        note::resource(&url.route);
        let authorizing = self.authorize_read(authenticated, parts, &url, origin);
        let access = authorizing.await?;
        note::decided();
        self.check_key_transport(&parts.headers, origin)?;
        let customer = CustomerKey::parse(&parts.headers)?;
        let recheck = || self.recheck(access.caller(), Some(&access));
        let reducing = reduce::reduce(self, &access, &url, &document, customer.as_ref());
        let reduced = recheck().during(pin!(reducing)).await?;
        let mut response = cbor::response(reduced, document.layout, self.engine.cpu()).await;
        crate::bucket_headers::add_bucket_charge(response.headers_mut(), &access);
        let pace = || self.response_pace(access.caller(), Some(&access));
        Ok(response.map(|body| body.paced(pace).guarded(recheck)))
    }
}

/// Returns the JSON response for an error, without logging it.
pub(crate) fn unlogged_error_response(error: ApiError) -> Response<ResponseBody> {
    ActiveStorageError::from(error).into_response()
}

fn text(text: String) -> Response<ResponseBody> {
    let body = ResponseBody::full(text);
    with_header(body, header::CONTENT_TYPE, "text/plain; charset=utf-8")
}

fn with_header(
    body: ResponseBody,
    name: HeaderName,
    value: &'static str,
) -> Response<ResponseBody> {
    let mut response = Response::new(body);
    let value = HeaderValue::from_static(value);
    response.headers_mut().insert(name, value);
    response
}

fn with_status(mut response: Response<ResponseBody>, status: StatusCode) -> Response<ResponseBody> {
    *response.status_mut() = status;
    response
}
