//! The path of every request: route, authenticate, authorize, dispatch, respond.
//!
//! The body is not read before the request is authorized, with two exceptions:
//! - The fields of a form contain the signature and the object key, so they are read first, up to the file.
//! - Operations with `AuthorizationStage::WithinOperation` may read a document before they authorize the
//!   caller.
//!
//! Every result, including errors and panics, becomes a response that is counted and logged.
//!
//! Requests of the active storage API leave this path at its start, for the module `active_storage`, those
//! of IAM and STS for `query_api`, those of MinIO's admin API for `minio`, and those of websites for `website`.
//!
//! The module `non_s3_paths` serves some requests before these steps. `cairn dev` adds the steps in the module `dev`.

use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::disk_sleep;
use cairn_s3::auth::Verified;
use cairn_s3::code::Code;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::dialect::Dialect;
use cairn_s3::error::{ErrorContext, ErrorFormat};
use cairn_s3::input::write_condition_name;
use cairn_s3::operations::Operation;
use cairn_s3::query::Query;
use cairn_s3::route::{Addressing, Route};
use cairn_s3::website::error_page;
use cairn_s3::{empty_values, query_headers, unsupported};
use cairn_types::outcome::Outcome;
use futures::FutureExt;
use http::request::Parts;
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, Version, header,
};
use http_body::Body;
use tracing::field::{Empty, display};
use tracing::{Instrument, Span};

use crate::Gateway;
use crate::active_storage::{self, ActiveStorageRoute};
use crate::api_error::{ApiError, UnavailableReason, catch_panic};
use crate::authorize::context::RequestEnvironment;
use crate::authorize::{AuthorizedRequest, RequestCaller};
use crate::bucket_headers;
use crate::dev::DevRequest;
use crate::faults::Disconnect;
use crate::header_case;
use crate::listen::ListenerKind;
use crate::minio;
use crate::non_s3_paths::{NonS3Endpoint, is_health_path};
use crate::ops::{self, OperationContext, SettingMode, post_object};
use crate::origin::RequestOrigin;
use crate::overload::run_in_turn;
use crate::proxies::ConnectionSource;
use crate::query_api::{QueryFailure, is_query_request, presumed_service};
use crate::rate_limit::RateClass;
use crate::request_body::RequestBody;
use crate::request_id::HttpRequestId;
use crate::request_log::note;
use crate::request_metrics::RequestMetrics;
use crate::response_body::ResponseBody;

const REQUEST_ID_HEADER: HeaderName = HeaderName::from_static("x-amz-request-id");
const HOST_ID_HEADER: HeaderName = HeaderName::from_static("x-amz-id-2");

/// Value of `x-amz-id-2`, S3's extended request id. It is sent because clients expect and log it.
pub(crate) const HOST_ID: &str = "cairn";

/// Header that reports whether a failed request has changed anything.
pub(crate) const EFFECT_HEADER: &str = "x-cairn-effect";

/// Value of the header `x-cairn-effect` for a failed request that certainly had no effect. If the response
/// has already begun, the value is sent in the XML element `Effect` instead.
const NO_EFFECT: &str = "none";

/// Header that names the statement or the rule that denied a request.
pub(crate) const DENIED_BY_HEADER: &str = "x-cairn-denied-by";

/// Metric label of requests that could not be routed to an operation.
pub(crate) const UNKNOWN_OPERATION: &str = "unknown";

/// Body or form of a request.
enum RequestPayload {
    /// Ordinary body, not read yet.
    Body(RequestBody),
    /// Upload form whose fields have been read, but not its file.
    Form(Box<post_object::Form>),
}

impl RequestPayload {
    fn body_mut(&mut self) -> &mut RequestBody {
        match self {
            Self::Body(body) => body,
            Self::Form(form) => form.body_mut(),
        }
    }

    /// Runs the request's operation.
    async fn dispatch(
        mut self,
        context: OperationContext<'_>,
    ) -> Result<Response<ResponseBody>, ApiError> {
        let gateway = context.gateway;
        gateway.admit_upload(context, self.body_mut()).await?;
        let turn = gateway.take_turn(context, Some(self.body_mut())).await?;
        let operation = match self {
            Self::Body(body) => ops::dispatch(context, body),
            Self::Form(form) => post_object::serve(context, *form).boxed(),
        };
        let response = run_in_turn(turn, operation).await?;
        let len = response.body().size_hint().lower();
        gateway.admit_listing(context, len).await?;
        Ok(response)
    }
}

/// Facts that are collected while a request is processed, and that are needed even if the request fails.
struct RequestRecord {
    /// Name of the operation, for metrics; `UNKNOWN_OPERATION` until the request is routed.
    operation: &'static str,
    dev: DevRequest,
}

impl Gateway {
    /// Responds to one request. Errors and panics become error responses.
    ///
    /// # Errors
    /// A fault rule requires that the client gets no response.
    pub(crate) async fn respond(
        &self,
        request: Request<RequestBody>,
        source: &ConnectionSource,
    ) -> Result<Response<ResponseBody>, Disconnect> {
        let received_at = self.clock.monotonic();
        let (mut parts, body) = request.into_parts();
        if !is_health_path(parts.uri.path()) {
            disk_sleep::wake().await;
        }
        if source.listener() == ListenerKind::Website {
            return Ok(self.serve_website(parts, source).boxed().await);
        }
        let origin = source.origin_of(&parts.headers);
        parts.extensions.insert(origin);
        if let Some(route) = ActiveStorageRoute::of(&parts, source.listener(), &self.addressing) {
            return Ok(self
                .serve_active_storage(route, (parts, body), source)
                .boxed()
                .await);
        }
        if is_query_request(&parts, &self.addressing) {
            return Ok(self.serve_query(parts, body, origin).boxed().await);
        }
        if minio::is_admin_request(self, &parts) {
            return Ok(self.serve_minio_admin(parts, body, origin).boxed().await);
        }
        if let Some(endpoint) = NonS3Endpoint::of(self, &parts).await {
            if let NonS3Endpoint::Controls(_) = endpoint {
                note::call("admin", HttpRequestId::new(), origin);
                note::operation("test-controls");
            }
            return Ok(Box::pin(endpoint.serve(parts, body)).await);
        }
        let request_id = HttpRequestId::new();
        note::call("s3", request_id, origin);
        let span = request_span(request_id, origin);
        let mut record = RequestRecord {
            operation: UNKNOWN_OPERATION,
            dev: DevRequest::default(),
        };
        // Boxed: the future holds the state of the largest operation, and would be moved together with the
        // connection's future. Erasing its type keeps the check for `Send` within the compiler's recursion limit.
        let processing = self
            .process(&mut parts, body, request_id, origin, &mut record)
            .boxed();
        let mut response = match catch_panic(processing).instrument(span.clone()).await {
            Ok(response) => response,
            Err(error) => {
                let mut error = error.with_condition(write_condition_name(&parts.headers));
                if let Some(server) = &self.config.one_server {
                    server.explain_full_memory(&mut error);
                }
                let format = ErrorFormat::of(&parts, self.config.compatibility.dialect());
                let mut response =
                    span.in_scope(|| error_response(&error, &parts, &format, request_id));
                self.add_rgw_delete_marker_header(&error, &parts, response.headers_mut());
                response
            }
        };
        let RequestRecord { operation, dev } = record;
        self.add_cors_headers(&parts, &mut response).await;
        bucket_headers::add_region(&mut response, operation, &self.config.region);
        add_common_headers(&mut response, request_id, parts.version);
        let metrics = self.count_request(span.clone(), operation, response.status(), received_at);
        let response = dev.finish(response).instrument(span).await?;
        Ok(response.map(|body| body.with_metrics(metrics)))
    }

    /// Routes, authenticates, authorizes and dispatches a request, and returns the response of its operation.
    /// CORS preflight requests are neither authenticated nor authorized. Sets `record.operation` as soon as
    /// the request is routed, so that a failed request is counted under its operation.
    async fn process(
        &self,
        parts: &mut Parts,
        body: RequestBody,
        request_id: HttpRequestId,
        origin: RequestOrigin,
        record: &mut RequestRecord,
    ) -> Result<Response<ResponseBody>, ApiError> {
        if let Some(response) = self.service_preflight(parts) {
            return Ok(response);
        }
        minio::refuse_api(self, parts)?;
        let compatibility = self.config.compatibility.for_client(&parts.headers);
        let mut route = self.route(parts).await?;
        if minio::is_event_stream(compatibility, &route) {
            minio::route_event_stream(self, &mut route).boxed().await?;
        }
        let row = route.operation.row();
        note::route(&route);
        if parts.extensions.get() == Some(&SettingMode::Check) {
            note::setting_check();
        }
        record.operation = row.name;
        Span::current().record("operation", display(row.name));
        if matches!(
            route.operation,
            Operation::OptionsBucket | Operation::OptionsObject
        ) {
            return self.preflight(parts, &route).await;
        }

        let ((verified, signer), payload) = if route.operation == Operation::PostObject {
            let (authenticated, form) = post_object::open(self, parts, &mut route, body).await?;
            note::resource(&route);
            (authenticated, RequestPayload::Form(Box::new(form)))
        } else {
            let class = RateClass::of(route.operation);
            let authenticated = self.authenticate(parts, &route.query, class).await?;
            (authenticated, RequestPayload::Body(body))
        };
        if !row.is_implemented {
            // Anonymous callers do not learn which operations are implemented.
            let known = verified.identity().ok_or(Code::AccessDenied);
            return Err(known.map_or_else(ApiError::from, |_| ops::not_implemented(row.operation)));
        }
        normalize(parts, &mut route, &verified, &payload, compatibility)?;

        let environment = self.environment(origin);
        let caller = RequestCaller::new(&verified, parts, &route, environment, compatibility)
            .with_signer(signer)
            .with_request(request_id, row.operation);
        let dev = &mut record.dev;
        dev.prepare(self, parts, (row.operation, &route), &caller)
            .await?;
        let authorized = self
            .authorizer
            .authorize(caller, parts, &route, &self.engine)
            .await
            .map_err(|error| error.with_resource(&route))?;
        if let Some(access) = &authorized.bucket {
            access.remove_ignored_acl(&mut parts.headers);
        }
        self.admit(parts, &route, origin, &authorized).await?;

        let context = OperationContext {
            gateway: self,
            parts,
            route: &route,
            verified: &verified,
            authorized: &authorized,
            request_id,
            fault: dev.fault(),
        };
        let response = payload.dispatch(context).await;
        let mut response = response.map_err(|error| error.with_resource(&route))?;
        self.observe_write(row.operation).await;
        bucket_headers::add_charge(&mut response, &authorized);
        Ok(response.map(|body| context.supervise(body)))
    }

    /// Runs the checks whose results only an authorized caller may see.
    async fn admit(
        &self,
        parts: &Parts,
        route: &Route,
        origin: RequestOrigin,
        authorized: &AuthorizedRequest,
    ) -> Result<(), ApiError> {
        note::decided();
        // Rejects headers and parameters that need unimplemented features.
        unsupported::refuse(parts, &route.query)?;
        minio::refuse_headers(authorized.compatibility(), route.operation, &parts.headers)?;
        self.check_key_transport(&parts.headers, origin)?;
        if let Some(access) = &authorized.bucket {
            access.prepare_for_import(route).await?;
            access.check_key_of_write(route, &parts.headers).await?;
        }
        Ok(())
    }

    /// Returns the inputs of policy conditions that are not in the request's head.
    pub(crate) fn environment(&self, origin: RequestOrigin) -> RequestEnvironment<'_> {
        RequestEnvironment {
            client: origin.client,
            encryption: origin.encryption,
            region: &self.config.region,
            now: self.clock.now(),
        }
    }

    /// Finds the operation, the bucket and the key of a request. If that fails and the signature is wrong too,
    /// returns the signature error, so that a caller with a wrong secret learns no details about the request.
    async fn route(&self, parts: &Parts) -> Result<Route, ApiError> {
        let routed = self.addressing.route(parts);
        if routed.is_err()
            && let Ok(query) = Query::parse(parts.uri.query())
        {
            self.authenticate(parts, &query, RateClass::Data).await?;
        }
        Ok(routed?)
    }

    /// Adds `x-amz-delete-marker: false` to a `NoSuchKey` response if the key has no delete marker. Only for
    /// GET and HEAD in the Ceph dialect, as in Ceph's gateway (RGW).
    fn add_rgw_delete_marker_header(
        &self,
        error: &ApiError,
        parts: &Parts,
        headers: &mut HeaderMap,
    ) {
        let is_read = matches!(parts.method, Method::GET | Method::HEAD);
        let is_missing = error.code() == Code::NoSuchKey && error.delete_marker.is_none();
        if self.config.compatibility.dialect().serves_rgw_extensions() && is_read && is_missing {
            headers.insert("x-amz-delete-marker", HeaderValue::from_static("false"));
        }
    }

    /// Increments the request counter. Returns a `RequestMetrics` that records the duration and the bytes
    /// sent while the response goes out.
    pub(crate) fn count_request(
        &self,
        span: Span,
        operation: &'static str,
        status: StatusCode,
        received_at: Duration,
    ) -> RequestMetrics {
        let seconds = self.request_series.count(&self.metrics, operation, status);
        if matches!(status.as_u16(), 500 | 503) && !note::is_throttled() {
            self.server_errors.inc();
        }
        RequestMetrics {
            span,
            operation,
            status,
            clock: Arc::clone(&self.clock),
            received_at,
            seconds,
            sent_total: self.sent_bytes.clone(),
            sent_bytes: 0,
        }
    }
}

/// Turns query parameters into headers, and removes empty options. This follows authentication, because the
/// signature covers the request as it was sent.
fn normalize(
    parts: &mut Parts,
    route: &mut Route,
    verified: &Verified,
    payload: &RequestPayload,
    compatibility: Compatibility,
) -> Result<(), ApiError> {
    // The signature of a form covers only its fields.
    if let RequestPayload::Body(_) = payload {
        let signature = verified.signature_method();
        query_headers::hoist(&mut parts.headers, &route.query, signature)?;
    }
    empty_values::remove(&mut parts.headers, &mut route.query);
    if compatibility.accepts_empty_checksum_and_ownership() {
        empty_values::remove_checksums_and_ownership(&mut parts.headers);
    }
    if compatibility.accepts_empty_values_as_minio() {
        minio::remove_empty_values(parts, &mut route.query);
    }
    Ok(())
}

/// Creates the span of a request. Its field `operation` is recorded once the request is routed.
pub(crate) fn request_span(request_id: HttpRequestId, origin: RequestOrigin) -> Span {
    let peer = origin.peer;
    let client = origin.forwarded_client().map(display);
    tracing::info_span!("request", %request_id, operation = Empty, %peer, client)
}

/// Returns the response for an error, and logs server errors.
fn error_response(
    error: &ApiError,
    parts: &Parts,
    format: &ErrorFormat,
    request_id: HttpRequestId,
) -> Response<ResponseBody> {
    log_error(error);
    unlogged_error_response(error, parts, format, request_id)
}

/// Returns the response (503) of a gateway that has not joined its cluster yet.
pub(crate) fn starting_response(parts: &Parts, listener: ListenerKind) -> Response<ResponseBody> {
    let request_id = HttpRequestId::new();
    let cause = "the gateway has not joined its cluster yet";
    let error = ApiError::unavailable(UnavailableReason::Starting, &cause);
    let route = ActiveStorageRoute::of(parts, listener, &Addressing::default());
    let mut response = if route.is_some() {
        active_storage::unlogged_error_response(error)
    } else if listener == ListenerKind::Website {
        error_page(
            &error.s3_error,
            None,
            &parts.method,
            &request_id.to_string(),
            HOST_ID,
        )
        .map(ResponseBody::full)
    } else if is_query_request(parts, &Addressing::default()) {
        QueryFailure::from(error).to_response(presumed_service(parts), request_id)
    } else {
        let format = ErrorFormat::of(parts, Dialect::default());
        unlogged_error_response(&error, parts, &format, request_id)
    };
    add_common_headers(&mut response, request_id, parts.version);
    response
}

/// Returns the response for an error: status, XML document and headers.
fn unlogged_error_response(
    error: &ApiError,
    parts: &Parts,
    format: &ErrorFormat,
    request_id: HttpRequestId,
) -> Response<ResponseBody> {
    let request_id = request_id.to_string();
    let context = error_context(format, &request_id);
    let mut response = error
        .s3_error
        .to_response(&parts.method, context)
        .map(ResponseBody::full);
    let is_error = response.status() != StatusCode::NOT_MODIFIED;
    let headers = response.headers_mut();
    if is_error && error.outcome == Outcome::Refused {
        headers.insert(EFFECT_HEADER, HeaderValue::from_static(NO_EFFECT));
    }
    if let Some(marker) = &error.delete_marker {
        marker.add_headers(headers);
    }
    add_reason(headers, error);
    response
}

/// Adds `Retry-After` to `SlowDown`. The time is short, because rates refill within a second and a retry that cannot be
/// served at once waits in a queue.
pub(crate) fn add_retry_after(headers: &mut HeaderMap, error: &ApiError) {
    if error.code() == Code::SlowDown && !error.is_injected {
        headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    }
}

/// Adds `x-cairn-reason` and `Retry-After` for a temporary error, and `x-cairn-denied-by` for a denial.
pub(crate) fn add_reason(headers: &mut HeaderMap, error: &ApiError) {
    add_retry_after(headers, error);
    if let Some(reason) = error.reason {
        headers.insert("x-cairn-reason", HeaderValue::from_static(reason.name()));
    }
    if let Some(denied_by) = &error.denied_by {
        headers.insert(DENIED_BY_HEADER, HeaderValue::clone(denied_by));
    }
}

/// Returns the XML element of an error, for a response that began with status 200 before the request failed.
/// If the request certainly had no effect, the element contains `Effect`, because the header `x-cairn-effect`
/// can no longer be sent. Logs server errors.
pub(crate) fn delayed_error_element(
    error: &ApiError,
    format: &ErrorFormat,
    request_id: HttpRequestId,
) -> String {
    log_error(error);
    let mut s3_error = error.s3_error.clone();
    if error.outcome == Outcome::Refused {
        s3_error = s3_error.detail("Effect", NO_EFFECT);
    }
    s3_error.to_xml_element(error_context(format, &request_id.to_string()))
}

fn error_context<'a>(format: &'a ErrorFormat, request_id: &'a str) -> ErrorContext<'a> {
    ErrorContext {
        format,
        request_id,
        host_id: HOST_ID,
    }
}

/// Notes an error for the logs of requests, and logs server errors.
/// `NotImplemented` and exceeded rates have a 5xx status, but are the client's mistakes.
/// Injected errors are not logged either, because their fault rule has already logged them, and an overload is logged
/// only at its start.
pub(crate) fn log_error(error: &ApiError) {
    note::error(error);
    let code = error.code();
    let is_client_fault =
        code == Code::NotImplemented || error.reason == Some(UnavailableReason::RateLimit);
    let is_logged = error.is_injected || error.reason == Some(UnavailableReason::Overload);
    if code.status().is_server_error() && !is_client_fault && !is_logged {
        let cause = error.cause.as_deref().unwrap_or("");
        let reason = error.reason.map(UnavailableReason::name);
        tracing::warn!(
            code = code.name(),
            reason,
            cause,
            outcome = ?error.outcome,
            "request failed"
        );
    }
}

/// Adds the headers that every response has, and sets the letter case of all header names.
pub(crate) fn add_common_headers(
    response: &mut Response<ResponseBody>,
    request_id: HttpRequestId,
    version: Version,
) {
    let headers = response.headers_mut();
    headers.insert(REQUEST_ID_HEADER, request_id.to_header());
    headers.insert(HOST_ID_HEADER, HeaderValue::from_static(HOST_ID));
    headers.insert(header::SERVER, HeaderValue::from_static("Cairn"));
    header_case::apply(response, version);
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    fn response_to(method: &str, error: &ApiError) -> Response<ResponseBody> {
        let request = Request::builder().method(method).uri("/bucket/key");
        let parts = request.body(()).unwrap().into_parts().0;
        error_response(error, &parts, &ErrorFormat::Plain, HttpRequestId::new())
    }

    #[test]
    fn errors_without_effect_are_marked() {
        let effect = |error: &ApiError| {
            let response = response_to("PUT", error);
            let effect = response.headers().get("x-cairn-effect");
            effect.map(|effect| effect.to_str().unwrap().to_owned())
        };
        let none = Some("none".to_owned());
        for code in [
            Code::AccessDenied,
            Code::InvalidArgument,
            Code::PreconditionFailed,
            Code::NotImplemented,
        ] {
            assert_eq!(effect(&code.into()), none, "{code:?}");
        }
        assert_eq!(effect(&ApiError::slow_down()), none);
        let unavailable = ApiError::unavailable(UnavailableReason::NoMetadataLeader, &"");
        assert_eq!(effect(&unavailable), none);
        assert_eq!(effect(&ApiError::unknown_outcome(&"")), None);
        assert_eq!(effect(&Code::NotModified.into()), None);
    }

    #[tokio::test]
    async fn temporary_error_has_machine_readable_reason() {
        let unavailable = ApiError::unavailable(UnavailableReason::NoMetadataLeader, &"");
        for method in ["PUT", "HEAD"] {
            let response = response_to(method, &unavailable);
            assert_eq!(response.status(), 503);
            assert_eq!(response.headers()["x-cairn-reason"], "no-metadata-leader");
        }
        let body = response_to("PUT", &unavailable).into_body();
        let text = body.collect().await.unwrap().to_bytes();
        let text = String::from_utf8(text.to_vec()).unwrap();
        assert!(text.contains("<Code>ServiceUnavailable</Code>"), "{text}");
        assert!(
            text.contains("<Reason>no-metadata-leader</Reason>"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn starting_gateway_responds_to_sts_in_the_query_form() {
        let request = Request::get("/?Action=GetCallerIdentity").body(()).unwrap();
        let response = starting_response(&request.into_parts().0, ListenerKind::S3);
        assert_eq!(response.status(), 503);
        assert_eq!(response.headers()["x-cairn-reason"], "starting");
        let text = response.into_body().collect().await.unwrap().to_bytes();
        assert!(text.starts_with(b"<ErrorResponse"), "{text:?}");
    }

    #[test]
    fn delayed_error_element_contains_effect() {
        let refused = delayed_error_element(
            &ApiError::slow_down(),
            &ErrorFormat::Plain,
            HttpRequestId::new(),
        );
        assert!(
            refused.starts_with("<Error><Code>SlowDown</Code>"),
            "{refused}"
        );
        assert!(refused.contains("<Effect>none</Effect>"), "{refused}");
        let unknown = delayed_error_element(
            &ApiError::unknown_outcome(&""),
            &ErrorFormat::Plain,
            HttpRequestId::new(),
        );
        assert!(!unknown.contains("Effect"), "{unknown}");
    }
}
