//! Paths of the active storage API, and the checks of a request's head.

use cairn_compute::Operation;
use cairn_s3::query::Query;
use cairn_s3::route::{Addressing, check_framing};
use http::request::Parts;
use http::{Method, header};

use super::error::ActiveStorageError;
use crate::listen::ListenerKind;

const METRICS_PATH: &str = "/metrics";

/// Path that deployments of the reference server poll to learn that it is ready.
const SCHEMA_PATH: &str = "/.well-known/reductionist-schema";

/// Meaning of a request's method and path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ActiveStorageRoute {
    Reduce(Operation),
    /// `POST /v2/<name>` with an unknown name.
    UnsupportedOperation(String),
    Metrics,
    Schema,
    /// Known path with a method other than the allowed one.
    WrongMethod {
        path: &'static str,
        allowed: &'static str,
    },
    NotFound,
}

impl ActiveStorageRoute {
    /// Routes a request. Returns `None` for an S3 request.
    ///
    /// An S3 listener gives up only path-style `POST /v2/<name>` without S3 parameters. No S3 operation has
    /// that form, and `v2` is too short for the name of a bucket.
    pub(crate) fn of(
        parts: &Parts,
        listener: ListenerKind,
        addressing: &Addressing,
    ) -> Option<Self> {
        let is_own = match listener {
            ListenerKind::ActiveStorage => true,
            ListenerKind::Website => false,
            ListenerKind::S3 => {
                parts.method == Method::POST
                    && operation_name(parts).is_some()
                    && has_only_signature_parameters(parts)
                    && addressing.is_path_style(parts)
            }
        };
        is_own.then(|| Self::parse(parts))
    }

    /// Returns the path for metrics and logs. It never contains text that the client has chosen.
    pub(super) const fn path(&self) -> &'static str {
        match self {
            Self::Reduce(Operation::Count) => "/v2/count",
            Self::Reduce(Operation::Min) => "/v2/min",
            Self::Reduce(Operation::Max) => "/v2/max",
            Self::Reduce(Operation::Sum) => "/v2/sum",
            Self::Reduce(Operation::Select) => "/v2/select",
            Self::Metrics => METRICS_PATH,
            Self::Schema => SCHEMA_PATH,
            Self::WrongMethod { path, .. } => path,
            Self::UnsupportedOperation(_) | Self::NotFound => "other",
        }
    }

    fn parse(parts: &Parts) -> Self {
        let (route, allowed) = match (operation_name(parts), parts.uri.path()) {
            (Some(name), _) => {
                let unsupported = || Self::UnsupportedOperation(name.to_owned());
                let route = Operation::parse(name).map_or_else(unsupported, Self::Reduce);
                (route, "POST")
            }
            (None, METRICS_PATH) => (Self::Metrics, "GET"),
            (None, SCHEMA_PATH) => (Self::Schema, "GET"),
            (None, _) => return Self::NotFound,
        };
        if parts.method == allowed {
            return route;
        }
        let path = route.path();
        Self::WrongMethod { path, allowed }
    }
}

/// Checks the framing, the query and the content type of a reduction. The query of a presigned URL passes, so
/// that authentication can explain its refusal.
///
/// # Errors
/// Status 400.
pub(super) fn check_head(parts: &Parts) -> Result<(), ActiveStorageError> {
    check_framing(parts)?;
    if !has_only_signature_parameters(parts) {
        return Err(ActiveStorageError::invalid(
            "the request must have no query: all parameters belong in the body",
        ));
    }
    if !is_json(parts) {
        return Err(ActiveStorageError::invalid(
            "Expected request with `Content-Type: application/json`",
        ));
    }
    Ok(())
}

/// Returns the name in `/v2/<name>`. Further slashes at both ends are ignored, because clients join the path
/// to an endpoint that may end in one.
fn operation_name(parts: &Parts) -> Option<&str> {
    let name = parts.uri.path().trim_matches('/').strip_prefix("v2/")?;
    (!name.contains('/')).then_some(name)
}

fn has_only_signature_parameters(parts: &Parts) -> bool {
    Query::parse(parts.uri.query()).is_ok_and(|query| {
        let mut names = query.iter().map(|(name, _)| name.to_ascii_lowercase());
        names.all(|name| name.starts_with("x-amz-"))
    })
}

fn is_json(parts: &Parts) -> bool {
    let value = parts.headers.get(header::CONTENT_TYPE);
    let value = value.and_then(|value| value.to_str().ok());
    let media_type = value.and_then(|value| value.split(';').next());
    let media_type = media_type.unwrap_or_default().trim().to_ascii_lowercase();
    let subtype = media_type.strip_prefix("application/");
    subtype.is_some_and(|subtype| subtype == "json" || subtype.ends_with("+json"))
}
