//! Recognition of the few programs that get answers of their own.

use http::{HeaderMap, HeaderValue, header};

/// `User-Agent` of all requests that an import sends to its source.
pub const IMPORT_USER_AGENT: &str = "cairn-import";

/// Programs that a request's `User-Agent` names. Anybody can send any name, so a name must never
/// grant a right.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Client {
    /// One of MinIO's SDKs, or a program that is built on one.
    pub(super) is_minio_sdk: bool,
    pub(super) mc: LikenessToMc,
    /// Mountpoint for Amazon S3.
    pub(super) is_mountpoint: bool,
    /// Import of a Cairn.
    pub(super) is_import: bool,
}

/// Degree to which a `User-Agent` resembles that of `mc`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum LikenessToMc {
    #[default]
    None,
    /// Program that adds its name to that of MinIO's SDK for Go. `mc` adds the name of its file, which can be any.
    Sdk,
    /// Such a program with a version in the form of `mc`'s: `RELEASE` or `DEVELOPMENT`, and anything after it.
    SdkAndVersion,
}

impl LikenessToMc {
    fn of(user_agent: &HeaderValue) -> Self {
        if !names_program_after_go_sdk(user_agent) {
            Self::None
        } else if ends_with_version_of_mc(user_agent) {
            Self::SdkAndVersion
        } else {
            Self::Sdk
        }
    }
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
            mc: LikenessToMc::of(first),
            is_mountpoint: texts().flatten().any(|text| text.contains("mountpoint-s3"))
                && texts().all(|text| text.is_some()),
            is_import: first == IMPORT_USER_AGENT,
        }
    }
}

fn ends_with_version_of_mc(value: &HeaderValue) -> bool {
    let mut parts = value.as_bytes().rsplit(|byte| *byte == b'/');
    let version = parts.next().unwrap_or_default();
    version.starts_with(b"RELEASE") || version.starts_with(b"DEVELOPMENT")
}

fn names_program_after_go_sdk(value: &HeaderValue) -> bool {
    let words = value.as_bytes().split(|byte| *byte == b' ');
    let mut from_sdk = words.skip_while(|word| !word.starts_with(b"minio-go/"));
    from_sdk.nth(1).is_some()
}

fn text(value: &HeaderValue) -> Option<&str> {
    str::from_utf8(value.as_bytes()).ok()
}
