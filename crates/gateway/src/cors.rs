//! Cross-origin resource sharing (CORS): applies a bucket's CORS rules to requests from web pages.

pub(crate) mod console;

use cairn_engine::Engine;
use cairn_s3::code::Code;
use cairn_s3::cors::{CorsMethod, Pattern, Rule, Rules, actual, preflight};
use cairn_s3::output;
use cairn_s3::route::{RequestTarget, Route};
use cairn_s3::xml::cors::parse_cors;
use cairn_types::name::BucketName;
use cairn_types::settings::DocumentKind;
use http::request::Parts;
use http::{HeaderMap, Method, Response, header};

use crate::Gateway;
use crate::api_error::ApiError;
use crate::response_body::ResponseBody;

/// Response headers that the default rules expose. Browsers ignore `*` if the request has credentials.
const EXPOSED_HEADERS: &str =
    "Accept-Ranges Content-Disposition Content-Encoding Content-Range Date ETag Location *";

impl Gateway {
    /// Responds to a preflight request, the unsigned `OPTIONS` request with which a browser checks whether a
    /// web page may send its actual request.
    ///
    /// # Errors
    /// `BadRequest` for a malformed preflight request, `AccessForbidden`, or the metadata is unavailable.
    pub(crate) async fn preflight(
        &self,
        parts: &Parts,
        route: &Route,
    ) -> Result<Response<ResponseBody>, ApiError> {
        if let Some(headers) = self.console_cors_headers(parts) {
            return Ok(output::preflight(headers).map(ResponseBody::full));
        }
        let (bucket, resource_type) = match &route.target {
            RequestTarget::Service => return Err(Code::MethodNotAllowed.into()),
            RequestTarget::Bucket(bucket) => (bucket, "BUCKET"),
            RequestTarget::Object(bucket, _) => (bucket, "OBJECT"),
        };
        let dialect = self.config.compatibility.dialect();
        let headers = match self.cors_rules(Some(bucket)).await {
            Ok(rules) => preflight(rules.as_ref(), &parts.headers, resource_type, dialect),
            Err(error) if error.code() == Code::NoSuchBucket => {
                let rejected = preflight(None, &parts.headers, resource_type, dialect);
                rejected.map_err(|error| match error.code() {
                    Code::AccessForbidden => {
                        error.replace_message("CORSResponse: Bucket not found")
                    }
                    _ => error,
                })
            }
            Err(error) => return Err(error),
        };
        Ok(output::preflight(headers?).map(ResponseBody::full))
    }

    /// Adds the headers that allow the requesting web page to read the response, if the bucket's rules permit
    /// that. See `applies_to` for error responses.
    pub(crate) async fn add_cors_headers(
        &self,
        parts: &Parts,
        response: &mut Response<ResponseBody>,
    ) {
        let is_cross_origin = parts.headers.contains_key(header::ORIGIN);
        if !is_cross_origin || parts.method == Method::OPTIONS {
            return;
        }
        if let Some(headers) = self.console_cors_headers(parts) {
            response.headers_mut().extend(headers);
            return;
        }
        if !applies_to(response) {
            return;
        }
        let Ok(route) = self.addressing.route(parts) else {
            return;
        };
        self.add_bucket_cors_headers(route.target.bucket(), parts, response)
            .await;
    }

    /// Adds the headers that the rules of `bucket` grant to a request from a web page.
    pub(crate) async fn add_bucket_cors_headers(
        &self,
        bucket: Option<&BucketName>,
        parts: &Parts,
        response: &mut Response<ResponseBody>,
    ) {
        // If the metadata is unavailable, the response has no CORS headers, as if the bucket had no rules.
        if let Ok(Some(rules)) = self.cors_rules(bucket).await {
            let headers: HeaderMap = actual(&rules, &parts.method, &parts.headers);
            response.headers_mut().extend(headers);
        }
    }

    /// Responds to a preflight request for the list of buckets, which S3 lacks, if the default rules allow it.
    pub(crate) fn service_preflight(&self, parts: &Parts) -> Option<Response<ResponseBody>> {
        if parts.method != Method::OPTIONS
            || parts.uri.path() != "/"
            || !self.addressing.is_path_style(parts)
        {
            return None;
        }
        let rules = self.default_cors_rules();
        let dialect = self.config.compatibility.dialect();
        let headers = preflight(rules.as_ref(), &parts.headers, "SERVICE", dialect).ok()?;
        Some(output::preflight(headers).map(ResponseBody::full))
    }

    /// Returns the rules of a bucket, or else the default ones.
    async fn cors_rules(&self, bucket: Option<&BucketName>) -> Result<Option<Rules>, ApiError> {
        let Some(bucket) = bucket else {
            return Ok(self.default_cors_rules());
        };
        match stored_rules(bucket, &self.engine).await {
            Ok(None) => Ok(self.default_cors_rules()),
            Err(error) if error.code() == Code::NoSuchBucket => {
                self.default_cors_rules().map(Some).ok_or(error)
            }
            stored => stored,
        }
    }

    /// Returns rules that allow everything to the origins in `dev.cors_origins`.
    fn default_cors_rules(&self) -> Option<Rules> {
        let origins = &self.config.one_server.as_ref()?.cors_origins;
        if origins.is_empty() {
            return None;
        }
        let rule = Rule {
            id: None,
            allowed_headers: vec![Pattern::new("*".to_owned()).ok()?],
            allowed_methods: CorsMethod::ALL.into(),
            allowed_origins: origins.clone(),
            expose_headers: EXPOSED_HEADERS.split(' ').map(str::to_owned).collect(),
            max_age_seconds: None,
        };
        Rules::new(vec![rule]).ok()
    }
}

/// Whether a response gets the headers of its bucket's rules. Among server errors, only `SlowDown` does: the others may
/// be due to the metadata, which would have to be queried for the rules.
pub(crate) fn applies_to(response: &Response<ResponseBody>) -> bool {
    !response.status().is_server_error() || response.headers().contains_key(header::RETRY_AFTER)
}

/// Fetches the current CORS rules of a bucket; `None` if it has none.
async fn stored_rules(name: &BucketName, engine: &Engine) -> Result<Option<Rules>, ApiError> {
    let buckets = engine.buckets();
    let bucket = buckets.lookup(name).await?;
    let current = buckets.settings(&bucket).await?.value;
    let Some(document) = current.settings.documents.get(&DocumentKind::Cors) else {
        return Ok(None);
    };
    let rules = parse_cors(document.text()).map_err(|error| {
        ApiError::internal(format!("parse the CORS configuration of a bucket: {error}"))
    });
    rules.map(Some)
}
