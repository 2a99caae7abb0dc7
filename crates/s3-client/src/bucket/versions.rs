//! Versions and Object Lock of named objects.
//!
//! If the server rejects one of these requests, the kind of the error is `PermissionDenied` or `InvalidInput`.

use std::io;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use cairn_s3::date::{format_iso8601_seconds, parse_http_date, parse_iso8601};
use cairn_types::time::Timestamp;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use http::{Method, StatusCode};

use super::Bucket;
use crate::{Error, Listing, ListingKind, Marker, Object, Page, Request, Response, Retention};

const COMPLIANCE: &str = "COMPLIANCE";

const GOVERNANCE: &str = "GOVERNANCE";

const DAY: Duration = Duration::from_hours(24);

/// Codes for a version without a retention: that of AWS, which MinIO sends with the status 400, and that of Ceph.
const NO_RETENTION_CODES: [&str; 2] = [
    "NoSuchObjectLockConfiguration",
    "ObjectLockConfigurationNotFoundError",
];

/// Codes about the key, the signature or the connection, which any request can get. Some come with the status 400.
const GENERAL_FAULT_CODES: [&str; 8] = [
    "AuthorizationHeaderMalformed",
    "ExpiredToken",
    "InvalidAccessKeyId",
    "InvalidToken",
    "RequestTimeTooSkewed",
    "RequestTimeout",
    "SignatureDoesNotMatch",
    "TokenRefreshRequired",
];

/// Settings of Object Lock in a bucket.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LockSettings {
    /// Whether versions can be locked.
    pub is_enabled: bool,
    /// Default retention, in which years count as long as they can be; zero if there is none.
    pub default_period: Duration,
    /// Whether the default retention is in compliance mode.
    pub is_default_compliance: bool,
    /// Time of the response on the server's clock, rounded down to seconds.
    pub server_time: Option<Timestamp>,
}

/// Retention of a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredRetention {
    /// `false` in governance mode.
    pub is_compliance: bool,
    /// End of the period, which may have passed.
    pub until: Timestamp,
}

impl StoredRetention {
    fn mode(self) -> &'static str {
        if self.is_compliance {
            COMPLIANCE
        } else {
            GOVERNANCE
        }
    }
}

impl Bucket {
    /// Reads the settings of Object Lock. A server without that feature has the default settings.
    ///
    /// # Errors
    /// When the server does not reply or denies the request, or the bucket does not exist.
    pub async fn lock_settings(&self) -> io::Result<LockSettings> {
        let request = Request::bucket(Method::GET, &self.name).flag("object-lock");
        let response = match self.client.send(request).await {
            Err(error) if is_unsupported(&error) => return Ok(LockSettings::default()),
            sent => sent.map_err(classified)?,
        };
        let count = |unit| response.field(unit)?.parse::<u32>().ok();
        let days_of = |years: u32| years.saturating_mul(365).saturating_add(years.div_ceil(4));
        let days = count("Days").or_else(|| count("Years").map(days_of));
        Ok(LockSettings {
            is_enabled: response.field("ObjectLockEnabled").as_deref() == Some("Enabled"),
            default_period: DAY * days.unwrap_or(0),
            is_default_compliance: is_compliance(&response),
            server_time: response.header("date").and_then(parse_http_date),
        })
    }

    /// Whether the first object under the prefix has a version id; `false` if there is no object. Needs only the
    /// permissions to list and read objects.
    ///
    /// # Errors
    /// When the server does not reply, or rejects a request.
    pub async fn seems_versioned(&self) -> io::Result<bool> {
        let listing = Listing {
            prefix: Some(&self.prefix),
            limit: Some(1),
            ..Listing::new(&self.name, ListingKind::Objects)
        };
        let page = self.client.list(&listing, &Marker::default()).await?;
        let Some(first) = page.versions.first() else {
            return Ok(false);
        };
        let head = self.if_exists(Object::new(&self.name, &first.key).head());
        Ok(head.await?.is_some_and(|response| {
            let version = response.header("x-amz-version-id");
            version.is_some_and(|id| id != "null")
        }))
    }

    /// Lists the versions and folders whose names start with `prefix` and have no further `/`. The keys and prefixes
    /// of the pages are names. Ends after an error.
    pub fn versions(&self, prefix: &str) -> BoxStream<'_, io::Result<Page>> {
        let as_names = move |mut page: Page| {
            let keys = page.versions.iter_mut().map(|version| &mut version.key);
            for key in keys.chain(&mut page.prefixes) {
                if let Some(name) = key.strip_prefix(&self.prefix) {
                    *key = name.to_owned();
                }
            }
            page
        };
        let pages = self.pages(self.key(prefix), ListingKind::Versions);
        pages.map_ok(as_names).map_err(classified).boxed()
    }

    /// Reads a version of up to 64 MiB, or a range that may reach beyond its end. Without `version`, reads the
    /// current one. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request.
    pub async fn read(
        &self,
        name: &str,
        version: Option<&str>,
        range: Option<Range<u64>>,
    ) -> io::Result<Option<Bytes>> {
        let request = self.request(Method::GET, name).version(version);
        let Some(range) = range else {
            let response = self.if_exists(request).await?;
            return Ok(response.map(|response| response.body));
        };
        // HTTP has no empty range.
        let request = request.range(range.start..range.end.max(range.start + 1));
        let response = match self.client.send(request).await {
            Err(error) if error.status() == Some(StatusCode::RANGE_NOT_SATISFIABLE) => {
                return Ok(Some(Bytes::new()));
            }
            Err(error) if is_missing(&error) => return Ok(None),
            sent => sent.map_err(classified)?,
        };
        // A server may ignore the range.
        let is_partial = response.status == StatusCode::PARTIAL_CONTENT;
        let skipped = if is_partial { range.start } else { 0 };
        let index = |offset: u64| {
            let index = usize::try_from(offset.saturating_sub(skipped));
            index.unwrap_or(usize::MAX).min(response.body.len())
        };
        let end = index(range.end);
        Ok(Some(response.body.slice(index(range.start).min(end)..end)))
    }

    /// Like [`Self::put`], with a retention that replaces the bucket's default, even a longer one.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request.
    pub async fn put_locked(
        &self,
        name: &str,
        content: Bytes,
        retention: StoredRetention,
    ) -> io::Result<()> {
        let request = self
            .put_request(name, &content)
            .header("x-amz-object-lock-mode", retention.mode())
            .header(
                "x-amz-object-lock-retain-until-date",
                rounded_up(retention.until),
            );
        let request = super::with_content(request, content).await?;
        self.client.send(request).await.map_err(classified)?;
        Ok(())
    }

    /// Returns the retention of a version; `None` if it has none, or does not exist.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request.
    pub async fn retention(
        &self,
        name: &str,
        version: &str,
    ) -> io::Result<Option<StoredRetention>> {
        let request = self.request(Method::GET, name).flag("retention");
        let response = match self.client.send(request.version(Some(version))).await {
            Err(error) if has_code(&error, &NO_RETENTION_CODES) => return Ok(None),
            Err(error) if is_missing(&error) => return Ok(None),
            sent => sent.map_err(classified)?,
        };
        let until = response.field("RetainUntilDate");
        let until = until.as_deref().and_then(parse_iso8601);
        Ok(until.map(|until| StoredRetention {
            is_compliance: is_compliance(&response),
            until,
        }))
    }

    /// Gives a version a retention. Never bypasses governance mode, so the server refuses to shorten one.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request. The kind is `NotFound` if there is no such version.
    pub async fn retain(
        &self,
        name: &str,
        version: &str,
        retention: StoredRetention,
    ) -> io::Result<()> {
        let key = self.key(name);
        let object = Object::new(&self.name, &key).version(Some(version));
        let request = object.put_retention(Some(Retention {
            mode: retention.mode(),
            until: &rounded_up(retention.until),
        }));
        self.client.send(request).await.map_err(classified)?;
        Ok(())
    }

    /// Deletes a version or a delete marker, if it exists.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request, as it does for a locked version.
    pub async fn delete_version(&self, name: &str, version: &str) -> io::Result<()> {
        let request = self.request(Method::DELETE, name).version(Some(version));
        self.if_exists(request).await.map(drop)
    }

    async fn if_exists(&self, request: Request) -> io::Result<Option<Response>> {
        match self.client.send(request).await {
            Err(error) if is_missing(&error) => Ok(None),
            sent => sent.map(Some).map_err(classified),
        }
    }
}

/// Formats the end of a retention in whole seconds, to which some servers would round it down.
fn rounded_up(until: Timestamp) -> String {
    format_iso8601_seconds(until.plus_millis(999))
}

fn is_compliance(response: &Response) -> bool {
    response.field("Mode").as_deref() == Some(COMPLIANCE)
}

fn has_code(error: &Error, codes: &[&str]) -> bool {
    let rejection = error.rejection();
    rejection.is_some_and(|rejection| codes.contains(&rejection.code.as_str()))
}

fn is_missing(error: &Error) -> bool {
    error.is_not_found() || has_code(error, &["NoSuchVersion"])
}

/// Whether the server reports that the bucket lacks a setting, or that no bucket can have it.
fn is_unsupported(error: &Error) -> bool {
    let status = error.status().map(|status| status.as_u16());
    let is_other_fault =
        has_code(error, &["NoSuchBucket"]) || has_code(error, &GENERAL_FAULT_CODES);
    matches!(status, Some(400 | 404 | 405 | 501)) && !is_other_fault
}

/// Converts an error, so that its kind shows whether the server has rejected this request in particular.
fn classified(error: Error) -> io::Error {
    let kind = match error.status().map(|status| status.as_u16()) {
        _ if has_code(&error, &GENERAL_FAULT_CODES) => return error.into(),
        _ if error.is_lack_of_space() => return error.into(),
        _ if is_missing(&error) => io::ErrorKind::NotFound,
        Some(401 | 403) => io::ErrorKind::PermissionDenied,
        Some(400 | 405 | 409) => io::ErrorKind::InvalidInput,
        _ => return error.into(),
    };
    io::Error::new(kind, error)
}
