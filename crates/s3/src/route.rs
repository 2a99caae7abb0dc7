//! Routing: parses the operation, the bucket and the key from the head of a request.

pub(crate) mod control;
mod unknown;

use cairn_types::name::{BucketName, ObjectKey, ObjectKeyError};
use http::request::Parts;
use http::{Method, header};

use crate::code::Code;
use crate::dialect::Dialect;
use crate::error::S3Error;
use crate::operations::{Operation, TargetKind};
use crate::query::Query;
use crate::uri::{self, Plus};

/// Accepted addressing styles: path style, and virtual-host style (`bucket.domain`) for configured domains.
#[derive(Debug, Clone, Default)]
pub struct Addressing {
    domains: Vec<String>,
    has_tenants: bool,
}

/// Resource that a request addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestTarget {
    /// The service itself.
    Service,
    /// Bucket in the path or in the host.
    Bucket(BucketName),
    /// Object, as its bucket and key.
    Object(BucketName, ObjectKey),
}

/// Operation and resource of a request. The signature and the operation's arguments are not checked yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// Requested operation.
    pub operation: Operation,
    /// Resource that the operation applies to.
    pub target: RequestTarget,
    /// Tenant that must own the bucket, taken from a `/tenant:bucket` path:
    ///
    /// - If it is `None`, the path names no tenant, and a bucket of any tenant matches.
    /// - If it is empty, the bucket's owner must be an account without a tenant.
    pub tenant: Option<String>,
    /// Decoded query.
    pub query: Query,
}

impl Route {
    /// Returns whether the request may address a bucket of `tenant`. It may if its path names this tenant or
    /// no tenant.
    pub fn allows_tenant(&self, tenant: &str) -> bool {
        self.tenant.as_deref().is_none_or(|named| named == tenant)
    }
}

impl Addressing {
    /// Creates addressing rules that accept path style, and virtual-host style for subdomains of `domains`. A
    /// domain has no port, as in `s3.localhost`.
    pub fn new(domains: impl IntoIterator<Item = String>) -> Self {
        let mut domains: Vec<String> = domains
            .into_iter()
            .map(|domain| domain.trim_end_matches('.').to_ascii_lowercase())
            .collect();
        // Try the longest domain first. With the domains `localhost` and `s3.localhost`, the host
        // `a.s3.localhost` must name the bucket `a`, not `a.s3`.
        domains.sort_by_key(|domain| std::cmp::Reverse(domain.len()));
        Self {
            domains,
            has_tenants: false,
        }
    }

    /// Accepts `/tenant:bucket` paths if the dialect has them.
    #[must_use]
    pub fn with_dialect(self, dialect: Dialect) -> Self {
        Self {
            has_tenants: dialect.serves_rgw_extensions(),
            ..self
        }
    }

    /// Parses the head of a request.
    ///
    /// The path is percent-decoded exactly once, and keys are opaque: `a//b` and `..` are just characters.
    /// Cost: one pass over the head; no I/O.
    ///
    /// # Errors
    /// - `InvalidURI` for invalid UTF-8 and for characters that no XML response can contain
    /// - `InvalidBucketName`, `KeyTooLongError`, `MethodNotAllowed`
    /// - `InvalidArgument` for two sub-resources in one request
    /// - `NotImplemented` for a sub-resource that is unknown or that this kind of target does not have
    /// - `InvalidRequest` for conflicting body lengths
    pub fn route(&self, parts: &Parts) -> Result<Route, S3Error> {
        check_framing(parts)?;
        let query = Query::parse(parts.uri.query())?;
        let path = decode_path(parts.uri.path())?;
        if control::is_control_request(parts) {
            return control::route(parts, &path, query);
        }
        let path = path.strip_prefix('/').unwrap_or(&path);
        let bucket_in_host = self.bucket_in_host(parts);
        let (bucket, key) = match &bucket_in_host {
            Some(bucket) => (bucket.as_str(), path),
            None => path.split_once('/').unwrap_or((path, "")),
        };
        let (tenant, target) = self.target(bucket, key)?;
        let operation = find_operation(parts, target.kind(), &query)?;
        Ok(Route {
            operation,
            target,
            tenant,
            query,
        })
    }

    /// Parses a decoded bucket, which may name a tenant, and a decoded key. Either may be empty. Returns the
    /// tenant (see `Route::tenant`) and the resource.
    ///
    /// # Errors
    /// `InvalidBucketName`, `KeyTooLongError`, or `InvalidURI` for a character that no key can contain.
    pub fn target(
        &self,
        bucket: &str,
        key: &str,
    ) -> Result<(Option<String>, RequestTarget), S3Error> {
        let (tenant, bucket) = match bucket.split_once(':') {
            Some((tenant, bucket)) if self.has_tenants => (Some(tenant.to_owned()), bucket),
            _ => (None, bucket),
        };
        Ok((tenant, RequestTarget::parse(bucket, key)?))
    }

    /// Returns whether a request uses path style, which means that its host name contains no bucket.
    pub fn is_path_style(&self, parts: &Parts) -> bool {
        self.bucket_in_host(parts).is_none()
    }

    /// Returns the bucket of a virtual-host-style request: the part of the host name that precedes a
    /// configured domain.
    pub(crate) fn bucket_in_host(&self, parts: &Parts) -> Option<String> {
        let host = host_without_port(host(parts)?).to_ascii_lowercase();
        self.split_host(&host)?.0.map(str::to_owned)
    }

    /// Splits a host name, in lower case and without a port, into its bucket, if it has one, and the
    /// configured domain. A final dot does not count. Returns `None` for a name outside all domains.
    pub fn split_host<'a>(&self, host: &'a str) -> Option<(Option<&'a str>, &'a str)> {
        let host = host.trim_end_matches('.');
        self.domains.iter().find_map(|domain| {
            let before = host.strip_suffix(domain.as_str())?;
            let domain = host.strip_prefix(before)?;
            match before {
                "" => Some((None, domain)),
                _ => Some((Some(before.strip_suffix('.')?), domain)),
            }
        })
    }
}

impl RequestTarget {
    /// Returns the bucket, or `None` if the request addresses the service itself.
    pub const fn bucket(&self) -> Option<&BucketName> {
        match self {
            Self::Service => None,
            Self::Bucket(bucket) | Self::Object(bucket, _) => Some(bucket),
        }
    }

    /// Returns the key, or `None` if the request does not address an object.
    pub const fn key(&self) -> Option<&ObjectKey> {
        match self {
            Self::Service | Self::Bucket(_) => None,
            Self::Object(_, key) => Some(key),
        }
    }

    /// Returns the kind of resource.
    pub const fn kind(&self) -> TargetKind {
        match self {
            Self::Service => TargetKind::Service,
            Self::Bucket(_) => TargetKind::Bucket,
            Self::Object(..) => TargetKind::Object,
        }
    }

    /// Returns the resource in the form that authorization decisions use.
    pub const fn resource(&self) -> cairn_policy::Resource<'_> {
        match self {
            Self::Service => cairn_policy::Resource::Service,
            Self::Bucket(bucket) => cairn_policy::Resource::Bucket(bucket),
            Self::Object(bucket, key) => cairn_policy::Resource::Object(bucket, key),
        }
    }

    fn parse(bucket: &str, key: &str) -> Result<Self, S3Error> {
        if bucket.is_empty() && key.is_empty() {
            return Ok(Self::Service);
        }
        let bucket = parse_bucket(bucket)?;
        if key.is_empty() {
            return Ok(Self::Bucket(bucket));
        }
        Ok(Self::Object(bucket, parse_key(key)?))
    }
}

/// Percent-decodes a path once. A `+` stays a plus sign.
///
/// # Errors
/// `InvalidURI` if the path is not percent-encoded UTF-8.
pub fn decode_path(path: &str) -> Result<String, S3Error> {
    uri::decode(path, Plus::Literal).map_err(|_| S3Error::new(Code::InvalidURI))
}

pub(crate) fn parse_bucket(name: &str) -> Result<BucketName, S3Error> {
    BucketName::parse(name).map_err(|error| {
        let name: String = name.chars().take(256).collect();
        S3Error::new(Code::InvalidBucketName)
            .detail("BucketName", name)
            .hint(&error.to_string())
    })
}

/// Parses an object key. NUL, U+FFFE and U+FFFF are rejected, because XML cannot represent them, even with
/// escapes.
///
/// # Errors
/// `InvalidURI`, `KeyTooLongError`.
pub fn parse_key(key: &str) -> Result<ObjectKey, S3Error> {
    if key.contains(['\0', '\u{fffe}', '\u{ffff}']) {
        return Err(S3Error::new(Code::InvalidURI));
    }
    ObjectKey::parse(key).map_err(|error| match error {
        ObjectKeyError::TooLong { len } => S3Error::new(Code::KeyTooLongError)
            .detail("Size", len.to_string())
            .detail("MaxSizeAllowed", ObjectKey::MAX_LEN.to_string()),
        ObjectKeyError::Empty => S3Error::new(Code::InvalidURI),
    })
}

/// Returns the host with its port: the `Host` header or, in HTTP/2, the authority.
pub fn host(parts: &Parts) -> Option<&str> {
    match parts.headers.get(header::HOST) {
        Some(host) => host.to_str().ok(),
        None => parts.uri.authority().map(http::uri::Authority::as_str),
    }
}

fn host_without_port(host: &str) -> &str {
    if host.starts_with('[') {
        return host;
    }
    host.split_once(':').map_or(host, |(host, _)| host)
}

/// Rejects a request that declares its body length in two ways. Two HTTP parsers could disagree about where
/// such a body ends, which allows request smuggling.
///
/// # Errors
/// `InvalidRequest`.
pub fn check_framing(parts: &Parts) -> Result<(), S3Error> {
    let lengths = parts.headers.get_all(header::CONTENT_LENGTH).iter().count();
    let chunked = parts.headers.contains_key(header::TRANSFER_ENCODING);
    if lengths > 1 || (lengths == 1 && chunked) {
        return Err(S3Error::invalid_request(
            "A request must have either one Content-Length header or a Transfer-Encoding header, not both",
        ));
    }
    Ok(())
}

fn find_operation(parts: &Parts, kind: TargetKind, query: &Query) -> Result<Operation, S3Error> {
    let found = Operation::find(&parts.method, kind, query, &parts.headers);
    // The query of a preflight request belongs to the request that the browser is about to send.
    if let Some(preflight @ (Operation::OptionsBucket | Operation::OptionsObject)) = found {
        return Ok(preflight);
    }
    let left_over = query.iter().map(|(name, _)| name).find(|name| {
        let is_used = found.is_some_and(|found| found.row().has_parameter(name));
        !is_used && is_subresource(&parts.method, kind, name)
    });
    match (found, left_over) {
        (Some(found), None) => unknown::refuse(found, parts, query).map(|()| found),
        (None, None) => Err(method_not_allowed(&parts.method)),
        (found, Some(name)) => Err(refuse_subresource(found, &parts.method, kind, name)),
    }
}

/// Returns the error for a sub-resource that the request must not have.
fn refuse_subresource(
    found: Option<Operation>,
    method: &Method,
    kind: TargetKind,
    name: &str,
) -> S3Error {
    if found.is_some_and(|found| {
        found
            .row()
            .selectors
            .iter()
            .any(|selector| is_subresource_selector(*selector))
    }) {
        return S3Error::invalid_argument(
            "ResourceType",
            name,
            "Conflicting values provided in query parameters",
        );
    }
    if *method == Method::PUT && matches!(name, "partNumber" | "uploadId") {
        return S3Error::with_message(
            Code::InvalidArgument,
            "A PUT request must have both uploadId and partNumber, or neither",
        );
    }
    let has_row =
        |row: &crate::operations::OperationRow| row.kind == kind && row.has_parameter(name);
    if Operation::rows().iter().any(has_row) {
        return method_not_allowed(method).detail("ResourceType", name.to_ascii_uppercase());
    }
    S3Error::unsupported_parameter(name)
}

fn method_not_allowed(method: &Method) -> S3Error {
    S3Error::new(Code::MethodNotAllowed).detail("Method", method.as_str())
}

/// Returns whether a parameter changes the operation, so that it must not be ignored.
fn is_subresource(method: &Method, kind: TargetKind, name: &str) -> bool {
    let reads = *method == Method::GET || *method == Method::HEAD;
    match name {
        // In a read, `partNumber` selects the part to return.
        "partNumber" => !reads,
        // In other object stores, this parameter appends to the object. If it were ignored, the request would
        // replace the object.
        "append" => true,
        // S3 does not reserve these names, so web pages may append them to the URLs of objects.
        "changes" | "change-feed" => kind == TargetKind::Bucket,
        name => Operation::rows()
            .iter()
            .flat_map(|row| row.selectors)
            .any(|selector| {
                selector.parameter() == Some(name) && is_subresource_selector(*selector)
            }),
    }
}

/// Returns whether a selector is a sub-resource. Parameters that only refine another parameter
/// (`select-type`) are not sub-resources, nor are those that clients add for their own use (`x-id`).
fn is_subresource_selector(selector: crate::operations::OperationSelector) -> bool {
    let refines = [
        "annotationName",
        "id",
        "list-type",
        "part",
        "select-type",
        "x-id",
    ];
    selector
        .parameter()
        .is_some_and(|name| !refines.contains(&name))
}

#[cfg(test)]
mod tests;
