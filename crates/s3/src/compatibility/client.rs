//! Recognition of the few programs that get answers of their own.

use http::{HeaderMap, HeaderValue, header};

/// `User-Agent` of all requests that an import sends to its source.
pub const IMPORT_USER_AGENT: &str = "cairn-import";

/// Programs that a request's `User-Agent` names. Anybody can send any name, so a name must never
/// grant a right.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "one header can name several programs"
)]
pub(super) struct Client {
    /// One of MinIO's SDKs, or a program that is built on one.
    pub(super) is_minio_sdk: bool,
    /// MinIO's command line, under one of its two names.
    pub(super) is_mc: bool,
    /// Mountpoint for Amazon S3.
    pub(super) is_mountpoint: bool,
    /// Import of a Cairn.
    pub(super) is_import: bool,
}

impl Client {
    pub(super) fn of(headers: &HeaderMap) -> Self {
        let values = headers.get_all(header::USER_AGENT);
        let Some(first) = values.iter().next() else {
            return Self::default();
        };
        let texts = || values.iter().map(text);
        Self {
            is_minio_sdk: first.as_bytes().starts_with(b"MinIO "),
            is_mc: text(first).is_some_and(|text| text.contains(" mc/") || text.contains(" mcli/"))
                && first.as_bytes().is_ascii(),
            is_mountpoint: texts().flatten().any(|text| text.contains("mountpoint-s3"))
                && texts().all(|text| text.is_some()),
            is_import: first == IMPORT_USER_AGENT,
        }
    }
}

fn text(value: &HeaderValue) -> Option<&str> {
    str::from_utf8(value.as_bytes()).ok()
}
