//! Headers that turn an ordinary request into the transfer of a replica.
//!
//! | request | effect |
//! |---|---|
//! | `PutObject`, `CreateMultipartUpload` | inserts the version with its id, time and ETag |
//! | `DeleteObject` | inserts the delete marker with its id and time |
//! | `DeleteObject` with `versionId` | removes the version |
//! | `PutObjectTagging` with `versionId` | replaces tags and lock, unless the version's are newer |
//!
//! The names start with `x-amz-`, because every kind of signature covers such headers. The holder of a presigned
//! URL can therefore not add them.

use cairn_types::etag::ETag;
use cairn_types::id::VersionId;
use cairn_types::import::ForeignId;
use cairn_types::replication::Replica;
use cairn_types::time::Timestamp;
use http::{HeaderMap, HeaderName, HeaderValue};

use crate::error::S3Error;
use crate::input::header_text;
use crate::output::set;

const VERSION: &str = "x-amz-cairn-replica-version";
const FOREIGN_ID: &str = "x-amz-cairn-replica-foreign-id";
const MODIFIED: &str = "x-amz-cairn-replica-modified";
const ETAG: &str = "x-amz-cairn-replica-etag";
const SETTINGS_CHANGED: &str = "x-amz-cairn-replica-settings-changed";
const LOCK: &str = "x-amz-cairn-replica-lock";
const REPLACE: &str = "REPLACE";

/// Header of `GetBucketVersioning` by which a sender recognizes a cluster that accepts replicas.
const ANNOUNCEMENT: &str = "x-cairn-replicas";
const ACCEPTED: &str = "accepted";

/// Attributes of the source version in a request. Times are sent as milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaHeaders {
    /// Identity of the version. Its id must equal the request's `versionId`, if there is one.
    pub replica: Replica,
    /// Time of the last change of tags or lock at the source; 0 without such a change.
    pub settings_changed: Timestamp,
    /// Whether `PutObjectTagging` also replaces retention and legal hold by those in `x-amz-object-lock-*`.
    pub replaces_lock: bool,
}

impl ReplicaHeaders {
    /// Parses the headers; `None` for an ordinary request.
    ///
    /// # Errors
    /// `InvalidArgument` for a malformed value or a missing time.
    pub fn parse(headers: &HeaderMap) -> Result<Option<Self>, S3Error> {
        let Some(version) = field(headers, VERSION, |text| VersionId::parse(text).ok())? else {
            return Ok(None);
        };
        let version = version.with_foreign(field(headers, FOREIGN_ID, ForeignId::parse)?);
        let time = |text: &str| text.parse().ok().map(Timestamp::from_millis);
        Ok(Some(Self {
            replica: Replica {
                version,
                last_modified: field(headers, MODIFIED, time)?
                    .ok_or_else(|| invalid(MODIFIED, ""))?,
                etag: field(headers, ETAG, |text| ETag::parse(text).ok())?,
            },
            settings_changed: field(headers, SETTINGS_CHANGED, time)?.unwrap_or_default(),
            replaces_lock: field(headers, LOCK, |text| (text == REPLACE).then_some(()))?.is_some(),
        }))
    }

    /// Adds the headers to a request.
    pub fn write(&self, headers: &mut HeaderMap) {
        let mut add = |name, text: &str| set(headers, HeaderName::from_static(name), text);
        let version = self.replica.version;
        add(VERSION, &version.with_foreign(None).to_string());
        if let Some(foreign) = version.foreign() {
            add(FOREIGN_ID, foreign.as_str());
        }
        add(
            MODIFIED,
            &self.replica.last_modified.as_millis().to_string(),
        );
        add(
            SETTINGS_CHANGED,
            &self.settings_changed.as_millis().to_string(),
        );
        if let Some(etag) = &self.replica.etag {
            add(ETAG, &etag.to_string());
        }
        if self.replaces_lock {
            add(LOCK, REPLACE);
        }
    }
}

/// Whether a request has replica headers, which may be malformed.
pub fn is_replica_request(headers: &HeaderMap) -> bool {
    headers.contains_key(VERSION)
}

/// Marks a response of `GetBucketVersioning` as that of a cluster whose gateways all accept replicas.
pub fn announce_replicas(headers: &mut HeaderMap) {
    headers.insert(ANNOUNCEMENT, HeaderValue::from_static(ACCEPTED));
}

/// Whether the server that sent this response of `GetBucketVersioning` accepts [`ReplicaHeaders`]. Other
/// servers would ignore them, and assign their own version ids.
pub fn accepts_replicas(headers: &HeaderMap) -> bool {
    headers
        .get(ANNOUNCEMENT)
        .is_some_and(|value| value == ACCEPTED)
}

pub(super) fn field<T>(
    headers: &HeaderMap,
    name: &'static str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, S3Error> {
    let text = header_text(headers, name)?;
    text.map(|text| parse(&text).ok_or_else(|| invalid(name, &text)))
        .transpose()
}

pub(super) fn invalid(name: &'static str, text: &str) -> S3Error {
    S3Error::invalid_argument(
        name,
        text,
        format!("The header {name} is missing or malformed"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_headers_are_parsed_and_malformed_ones_are_named() {
        let sent = ReplicaHeaders {
            replica: Replica {
                version: VersionId::parse(&"1a".repeat(16)).unwrap(),
                last_modified: Timestamp::from_millis(1_700_000_000_123),
                etag: Some(ETag::from_parts([7; 16], 3)),
            },
            settings_changed: Timestamp::from_millis(1_700_000_000_456),
            replaces_lock: true,
        };
        let mut headers = HeaderMap::new();
        assert_eq!(ReplicaHeaders::parse(&headers).unwrap(), None);
        sent.write(&mut headers);
        assert_eq!(ReplicaHeaders::parse(&headers).unwrap(), Some(sent));
        for name in headers.keys() {
            let mut malformed = headers.clone();
            malformed.insert(name, HeaderValue::from_static("null"));
            let error = ReplicaHeaders::parse(&malformed).unwrap_err();
            assert!(error.message().contains(name.as_str()), "{error}");
        }
        headers.remove(MODIFIED);
        assert!(ReplicaHeaders::parse(&headers).is_err());
    }
}
