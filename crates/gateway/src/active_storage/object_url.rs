//! The field `url`: bucket, key and version of an object in this cluster.
//!
//! The path is read as S3 reads it, not as a browser does: dot segments, backslashes and spaces are
//! characters of the key. A parser that normalizes URLs would name another object.

use cairn_s3::endpoint::Endpoint;
use cairn_s3::operations::Operation;
use cairn_s3::query::Query;
use cairn_s3::route::{Addressing, Route, decode_path};
use cairn_types::name::ObjectKey;
use cairn_types::version::NamedVersion;

use super::endpoint::OwnEndpoints;
use super::error::ActiveStorageError;

/// Object that a request names.
#[derive(Debug)]
pub(super) struct ObjectUrl {
    /// The `GetObject` request that reads the object.
    pub(super) route: Route,
    pub(super) key: ObjectKey,
    /// For `bucket//key`, the key without its first slash. `PyActiveStorage` writes `s3://bucket/key` that
    /// way, so the URL has two readings.
    pub(super) key_without_slash: Option<ObjectKey>,
    pub(super) version: Option<NamedVersion>,
}

impl ObjectUrl {
    /// Parses the URL of an object.
    ///
    /// # Errors
    /// Status 400 if the URL is malformed, names no object, or names a host that is not in `own_endpoints`.
    pub(super) fn parse(
        url: &str,
        addressing: &Addressing,
        own_endpoints: &OwnEndpoints<'_>,
    ) -> Result<Self, ActiveStorageError> {
        let (endpoint, rest) = Endpoint::split_url(url)
            .ok_or_else(|| invalid("must have the form http(s)://HOST[:PORT]/BUCKET/KEY"))?;
        if !own_endpoints.contains(&endpoint) {
            return Err(invalid(&format!(
                "{endpoint} is not a known name of this cluster, and objects of other servers are never \
                 fetched. If it is this cluster, add it to active_storage.endpoints."
            )));
        }
        if rest.contains('#') {
            return Err(invalid("has a fragment: write a # in a key as %23"));
        }
        let (path, query) = match rest.split_once('?') {
            Some((path, query)) => (path, Some(query)),
            None => (rest, None),
        };
        let version = query.map(parse_version).transpose()?;
        let (bucket, encoded_key) =
            if let Some((Some(bucket), _)) = addressing.split_host(endpoint.host()) {
                (bucket, path.strip_prefix('/').unwrap_or(path))
            } else {
                // Slashes before the bucket come from an endpoint that ends in one.
                let path = path.trim_start_matches('/');
                path.split_once('/').unwrap_or((path, ""))
            };
        let target = addressing.target(&decode(bucket)?, &decode(encoded_key)?);
        let (tenant, target) = target.map_err(|error| invalid(&error.to_string()))?;
        let key = target.key().cloned();
        let key = key.ok_or_else(|| invalid("must name a bucket and a key"))?;
        let key_without_slash = (key.as_str().strip_prefix('/'))
            .filter(|_| encoded_key.starts_with('/'))
            .and_then(|rest| ObjectKey::parse(rest).ok());
        Ok(Self {
            route: Route {
                operation: Operation::GetObject,
                target,
                tenant,
                query: Query::parse(query)?,
            },
            key,
            key_without_slash,
            version,
        })
    }
}

/// Parses a query, which must be `versionId=…`. Anything else is probably the rest of a key with a `?`.
fn parse_version(query: &str) -> Result<NamedVersion, ActiveStorageError> {
    let id = query.strip_prefix("versionId=").ok_or_else(|| {
        invalid("may have no query other than versionId: write a ? in a key as %3F")
    })?;
    NamedVersion::parse(id).map_err(|_| invalid("has an invalid versionId"))
}

/// Percent-decodes a bucket or a key. Clients insert keys without encoding them, so a `%` is literal in a
/// text that has no escape at all.
fn decode(encoded: &str) -> Result<String, ActiveStorageError> {
    let is_escape = |bytes: &[u8]| match bytes {
        [b'%', digits @ ..] => digits.iter().all(u8::is_ascii_hexdigit),
        _ => false,
    };
    if !encoded.as_bytes().windows(3).any(is_escape) {
        return Ok(encoded.to_owned());
    }
    decode_path(encoded)
        .map_err(|_| invalid("is not percent-encoded UTF-8: write a % in a key as %25"))
}

fn invalid(problem: &str) -> ActiveStorageError {
    ActiveStorageError::invalid(format!("url: {problem}"))
}
