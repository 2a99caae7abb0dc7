//! Static websites. A request becomes an anonymous `GetObject`, whatever its query and its credentials are.

mod hosts;
mod visit;

use std::sync::Arc;

use cairn_s3::code::Code;
use cairn_s3::encryption::CustomerKeyUse;
use cairn_s3::error::S3Error;
use cairn_s3::operations::Operation;
use cairn_s3::query::Query;
use cairn_s3::route::{RequestTarget, Route, decode_path, host, parse_key};
use cairn_s3::website::{PageUrl, error_page, redirect};
use cairn_types::name::BucketName;
use cairn_types::object::ObjectVersion;
use futures::FutureExt;
use http::request::Parts;
use http::{HeaderMap, HeaderName, Method, Response, StatusCode, header};
use tracing::Instrument;

use crate::Gateway;
use crate::api_error::{ApiError, UnavailableReason, catch_panic};
use crate::authorize::RequestCaller;
use crate::cors;
use crate::listen::ListenerKind;
use crate::ops::{OperationContext, OperationResult};
use crate::origin::{Encryption, RequestOrigin};
use crate::pipeline::{HOST_ID, add_common_headers, add_retry_after, log_error, request_span};
use crate::proxies::ConnectionSource;
use crate::rate_limit::RateClass;
use crate::request_id::HttpRequestId;
use crate::request_log::note;
use crate::response_body::ResponseBody;
pub use hosts::Websites;
use visit::Visit;

/// Name of all requests to websites in metrics and logs.
const OPERATION: &str = "Website";

/// Maximum number of attempts while the bucket's settings keep changing.
const ATTEMPTS_MAX: usize = 8;

/// Request headers that have an effect.
const HEADERS: [HeaderName; 11] = [
    header::RANGE,
    header::IF_RANGE,
    header::IF_MATCH,
    header::IF_NONE_MATCH,
    header::IF_MODIFIED_SINCE,
    header::IF_UNMODIFIED_SINCE,
    header::REFERER,
    header::USER_AGENT,
    header::ORIGIN,
    header::ACCESS_CONTROL_REQUEST_METHOD,
    header::ACCESS_CONTROL_REQUEST_HEADERS,
];

impl Gateway {
    /// Returns the address of a bucket's website; `None` if this gateway serves no websites.
    pub fn website_url(&self, bucket: &str) -> Option<String> {
        self.config.websites.url(bucket)
    }

    /// Responds to a request on a listener for websites.
    pub(crate) async fn serve_website(
        &self,
        parts: Parts,
        source: &ConnectionSource,
    ) -> Response<ResponseBody> {
        let received_at = self.clock.monotonic();
        let request_id = HttpRequestId::new();
        let origin = source.origin_of(&parts.headers);
        note::call("website", request_id, origin);
        note::operation(OPERATION);
        let span = request_span(request_id, origin);
        span.record("operation", OPERATION);
        let served = catch_panic(self.route_website(&parts, request_id, origin).boxed())
            .instrument(span.clone())
            .await;
        let mut response = served.unwrap_or_else(|error| {
            span.in_scope(|| built_in_page(&error, None, &parts, request_id))
        });
        add_common_headers(&mut response, request_id, parts.version);
        let metrics = self.count_request(span, OPERATION, response.status(), received_at);
        response.map(|body| body.with_metrics(metrics))
    }

    async fn route_website(
        &self,
        sent: &Parts,
        request_id: HttpRequestId,
        origin: RequestOrigin,
    ) -> OperationResult {
        let host = host(sent).unwrap_or_default();
        let bucket = self.config.websites.bucket(host)?;
        let path = decode_path(sent.uri.path())?;
        let url = PageUrl {
            protocol: if origin.encryption == Encryption::Plain {
                "http"
            } else {
                "https"
            },
            host,
            key: path.strip_prefix('/').unwrap_or(&path),
            query: sent.uri.query().unwrap_or_default(),
        };
        let parts = without_s3_features(sent);
        let route = Route {
            operation: if parts.method == Method::HEAD {
                Operation::HeadObject
            } else {
                Operation::GetObject
            },
            target: match parse_key(url.key) {
                Ok(key) => RequestTarget::Object(bucket.clone(), key),
                Err(_) => RequestTarget::Bucket(bucket.clone()),
            },
            tenant: None,
            query: Query::default(),
        };
        note::resource(&route);
        match parts.method {
            Method::GET | Method::HEAD => {}
            Method::OPTIONS => return self.preflight(&parts, &route).boxed().await,
            _ => return Err(method_not_allowed(&parts.method).into()),
        }
        if let Some(response) = self.config.websites.redirect_to_https(url) {
            return Ok(response.map(ResponseBody::full));
        }
        let (verified, _) = self
            .authenticate(&parts, &route.query, RateClass::Data)
            .await?;
        let compatibility = self.config.compatibility.for_client(&parts.headers);
        let environment = self.environment(origin);
        let caller = RequestCaller::new(&verified, &parts, &route, environment, compatibility)
            .with_request(request_id, route.operation);
        let authorized = self
            .authorizer
            .authorize(caller, &parts, &route, &self.engine)
            .await
            .map_err(|error| error.with_resource(&route))?;
        note::decided();
        let context = OperationContext {
            gateway: self,
            parts: &parts,
            route: &route,
            verified: &verified,
            authorized: &authorized,
            request_id,
            fault: None,
        };
        let mut response = respond_by_current_rules(context, &bucket, url).await?;
        if parts.headers.contains_key(header::ORIGIN) && cors::applies_to(&response) {
            self.add_bucket_cors_headers(Some(&bucket), &parts, &mut response)
                .boxed()
                .await;
        }
        Ok(response.map(|body| context.supervise(body)))
    }
}

/// Returns the redirect that a website's visitor gets instead of an object with `x-amz-website-redirect-location`.
pub(crate) async fn redirect_of_object(
    context: OperationContext<'_>,
    object: &ObjectVersion,
) -> Result<Option<Response<ResponseBody>>, ApiError> {
    let Some(location) = &object.headers.website_redirect else {
        return Ok(None);
    };
    if context.parts.extensions.get() != Some(&ListenerKind::Website) {
        return Ok(None);
    }
    // The location is all that a visitor gets of the object, so it has the protection of the content.
    let gateway = context.gateway;
    gateway.authorize_source_key(context.bucket_access()?, object)?;
    gateway
        .check_customer_key(&object.headers, None, CustomerKeyUse::Version)
        .await?;
    let response = redirect(StatusCode::MOVED_PERMANENTLY, location, "");
    Ok(Some(response.map(ResponseBody::full)))
}

/// Serves a page with the cached configuration, and again if the visit has found a newer one.
async fn respond_by_current_rules(
    context: OperationContext<'_>,
    bucket: &BucketName,
    url: PageUrl<'_>,
) -> OperationResult {
    let access = context.bucket_access()?;
    for _ in 0..ATTEMPTS_MAX {
        let rules = access.rules();
        let response = Visit {
            context,
            bucket,
            url,
        }
        .respond(rules.website.as_ref())
        .await;
        let current = access.rules();
        if Arc::ptr_eq(&rules, &current) || rules.website == current.website {
            return response.map_err(|error| error.with_resource(context.route));
        }
    }
    Err(ApiError::unavailable(
        UnavailableReason::SettingsChanged,
        &"the bucket's settings keep changing",
    ))
}

fn without_s3_features(sent: &Parts) -> Parts {
    let (mut parts, ()) = http::Request::new(()).into_parts();
    parts.method = sent.method.clone();
    let kept = sent
        .headers
        .iter()
        .filter(|(name, _)| HEADERS.contains(name));
    parts.headers = kept
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect::<HeaderMap>();
    parts.extensions.insert(ListenerKind::Website);
    parts
}

fn method_not_allowed(method: &Method) -> S3Error {
    S3Error::new(Code::MethodNotAllowed)
        .detail("Method", method.as_str())
        .detail("ResourceType", "OBJECT")
}

fn built_in_page(
    error: &ApiError,
    document_error: Option<&S3Error>,
    parts: &Parts,
    request_id: HttpRequestId,
) -> Response<ResponseBody> {
    if error.code().status().is_server_error() {
        log_error(error);
    } else {
        note::visitor_error(error);
    }
    let mut page = error_page(
        &error.s3_error,
        document_error,
        &parts.method,
        &request_id.to_string(),
        HOST_ID,
    );
    add_retry_after(page.headers_mut(), error);
    page.map(ResponseBody::full)
}
