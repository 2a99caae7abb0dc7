//! Cross-origin resource sharing (CORS): matches requests against the rules of a bucket. Pure functions.
//!
//! Source: AWS, "Using cross-origin resource sharing (CORS)", responses of S3; Fetch, "CORS protocol".

mod pattern;

use http::{HeaderMap, HeaderName, HeaderValue, Method, header};

use crate::code::Code;
use crate::dialect::Dialect;
use crate::error::S3Error;

pub use pattern::{Pattern, TooManyWildcards};

const VARY: &str = "Origin, Access-Control-Request-Headers, Access-Control-Request-Method";

/// CORS rules of a bucket, 1 to 100. The first one that matches a request applies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rules(Vec<Rule>);

/// CORS rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// Optional name of the rule. It has no effect on matching.
    pub id: Option<String>,
    /// Request headers that web pages may send. They are matched case-insensitively.
    pub allowed_headers: Vec<Pattern>,
    /// Methods that web pages may use. There is at least one.
    pub allowed_methods: Vec<CorsMethod>,
    /// Origins of the web pages that the rule applies to. There is at least one.
    pub allowed_origins: Vec<Pattern>,
    /// Response headers that web pages may read.
    pub expose_headers: Vec<String>,
    /// Number of seconds for which a browser may cache the preflight response.
    pub max_age_seconds: Option<u32>,
}

/// HTTP method that a CORS rule can allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CorsMethod {
    /// `GET`, for downloads and listings.
    Get,
    /// `PUT`, for uploads and settings.
    Put,
    /// `HEAD`, for metadata.
    Head,
    /// `POST`, for forms and multipart uploads.
    Post,
    /// `DELETE`, for objects, uploads and settings.
    Delete,
}

/// Error for an empty list of rules or more than 100 of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a bucket must have 1 to {} CORS rules", Rules::MAX_LEN)]
pub struct RuleCountError;

impl CorsMethod {
    /// All methods that a rule can allow.
    pub const ALL: [Self; 5] = [Self::Get, Self::Put, Self::Head, Self::Post, Self::Delete];

    /// Returns the name in upper case.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Put => "PUT",
            Self::Head => "HEAD",
            Self::Post => "POST",
            Self::Delete => "DELETE",
        }
    }

    /// Parses an upper-case method name.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|method| method.as_str() == name)
    }
}

impl Rules {
    /// Maximum number of rules of a bucket.
    pub const MAX_LEN: usize = 100;

    /// Creates the rules of a bucket.
    ///
    /// # Errors
    /// `RuleCountError` for no rules or more than 100.
    pub fn new(rules: Vec<Rule>) -> Result<Self, RuleCountError> {
        if (1..=Self::MAX_LEN).contains(&rules.len()) {
            Ok(Self(rules))
        } else {
            Err(RuleCountError)
        }
    }

    /// Returns the rules in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Rule> {
        self.0.iter()
    }

    /// Returns the headers of a preflight response that allows pages from `origin` to use `method` and to
    /// send `headers`. Returns `None` if no rule allows this.
    ///
    /// Cost: proportional to rules × patterns × headers.
    pub fn preflight(
        &self,
        origin: &str,
        method: CorsMethod,
        headers: &[&str],
    ) -> Option<HeaderMap> {
        let matching = self.0.iter().find_map(|rule| {
            let pattern = rule.match_origin(origin, method)?;
            let allows_headers = headers.iter().all(|header| rule.allows_header(header));
            allows_headers.then_some((rule, pattern))
        });
        let (rule, pattern) = matching?;
        let mut response = rule.response_headers(origin, pattern);
        if !headers.is_empty() {
            let list = headers.join(", ").to_ascii_lowercase();
            set(&mut response, header::ACCESS_CONTROL_ALLOW_HEADERS, &list);
        }
        Some(response)
    }
}

impl Rule {
    /// Returns the pattern that matches the origin, if the rule also allows the method.
    fn match_origin(&self, origin: &str, method: CorsMethod) -> Option<&Pattern> {
        let mut origins = self.allowed_origins.iter();
        origins
            .find(|pattern| pattern.matches(origin))
            .filter(|_| self.allowed_methods.contains(&method))
    }

    fn allows_header(&self, header: &str) -> bool {
        let header = header.to_ascii_lowercase();
        self.allowed_headers
            .iter()
            .any(|pattern| pattern.matches_lower_case(&header))
    }

    fn response_headers(&self, origin: &str, pattern: &Pattern) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let methods: Vec<&str> = self
            .allowed_methods
            .iter()
            .map(|method| method.as_str())
            .collect();
        if pattern.is_everything() {
            set(&mut headers, header::ACCESS_CONTROL_ALLOW_ORIGIN, "*");
        } else {
            // Browsers reject credentials together with `*`, so the response repeats the request's origin.
            set(&mut headers, header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            set(
                &mut headers,
                header::ACCESS_CONTROL_ALLOW_CREDENTIALS,
                "true",
            );
        }
        let methods = methods.join(", ");
        set(&mut headers, header::ACCESS_CONTROL_ALLOW_METHODS, &methods);
        if !self.expose_headers.is_empty() {
            let list = self.expose_headers.join(", ");
            set(&mut headers, header::ACCESS_CONTROL_EXPOSE_HEADERS, &list);
        }
        if let Some(seconds) = self.max_age_seconds {
            headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from(seconds));
        }
        headers.insert(header::VARY, HeaderValue::from_static(VARY));
        headers
    }
}

/// Returns the headers of the response to a preflight request. The response is a 200 without a body. `rules`
/// are the bucket's CORS rules, if it has any.
///
/// # Errors
/// `BadRequest` for a malformed preflight request, `AccessForbidden` if no rule allows the request.
pub fn preflight(
    rules: Option<&Rules>,
    request: &HeaderMap,
    resource_type: &'static str,
    dialect: Dialect,
) -> Result<HeaderMap, S3Error> {
    let Some(origin) = text(request, &header::ORIGIN) else {
        return Err(S3Error::with_message(
            Code::BadRequest,
            "Insufficient information. Origin request header needed.",
        ));
    };
    let name = text(request, &header::ACCESS_CONTROL_REQUEST_METHOD);
    let method = name.and_then(CorsMethod::parse);
    if method.is_none() && (name.is_some() || dialect.requires_method_in_preflight()) {
        return Err(S3Error::with_message(
            Code::BadRequest,
            format!(
                "Invalid Access-Control-Request-Method: {}",
                name.unwrap_or("null")
            ),
        ));
    }
    let requested = requested_headers(request);
    let forbidden = |resource_type: &str| {
        S3Error::new(Code::AccessForbidden)
            .detail("Method", name.unwrap_or("OPTIONS"))
            .detail("ResourceType", resource_type)
    };
    let Some(rules) = rules else {
        let message = "CORSResponse: CORS is not enabled for this bucket.";
        return Err(forbidden("BUCKET").replace_message(message));
    };
    method
        .and_then(|method| rules.preflight(origin, method, &requested))
        .ok_or_else(|| forbidden(resource_type))
}

/// Returns the CORS response headers for an actual (non-preflight) request. The map is empty if no rule
/// matches. Error responses need these headers too.
///
/// As on AWS, `Access-Control-Request-Method` and `Access-Control-Request-Headers` count as in a preflight.
pub fn actual(rules: &Rules, method: &Method, request: &HeaderMap) -> HeaderMap {
    let Some(origin) = text(request, &header::ORIGIN) else {
        return HeaderMap::new();
    };
    let requested = text(request, &header::ACCESS_CONTROL_REQUEST_METHOD);
    CorsMethod::parse(requested.unwrap_or(method.as_str()))
        .and_then(|method| rules.preflight(origin, method, &requested_headers(request)))
        .unwrap_or_default()
}

fn requested_headers(request: &HeaderMap) -> Vec<&str> {
    let list = text(request, &header::ACCESS_CONTROL_REQUEST_HEADERS).unwrap_or_default();
    let names = list.split(',').map(str::trim);
    names.filter(|name| !name.is_empty()).collect()
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name)?.to_str().ok().map(str::trim)
}

/// Sets a header, or omits it if `value` is not a valid header value. The header names listed in rules are
/// always valid here, because the parser has checked them.
fn set(headers: &mut HeaderMap, name: HeaderName, value: &str) {
    if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
        headers.insert(name, value);
    }
}

#[cfg(test)]
mod tests;
