//! Listings and requests of a bucket at the source.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_runtime::Backoff;
use cairn_s3::compatibility::IMPORT_USER_AGENT;
use cairn_s3_client::{
    ByteStream, Cause, Client, Endpoint, Error as RequestError, Listing, ListingKind, Marker,
    Object, Page as SourcePage, Rejection, Request, Version,
};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http::{HeaderMap, Method, Response};

use crate::attributes::{content_len, text};
use crate::error::{is_temporary, status_of};
use crate::page::{PAGE_LEN, Page, Window};
use crate::throttle::Pacers;
use crate::version::{SourceVersion, sort};
use crate::walk::parallel_keys;
use crate::{ImportError, Skips};

/// Header with which Cairn marks a setting that a bucket has only from its cluster. An import leaves it out.
pub const INHERITED_HEADER: &str = "x-cairn-inherited";
const ATTEMPTS_MAX: usize = 5;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));
/// Maximum number of versions of one key, which are in memory together.
const HISTORY_LEN_MAX: usize = 1_000_000;
/// Length of the first page of one key's versions. Other keys may fill the rest.
pub(crate) const SHORT_PAGE_LEN: u32 = 16;

/// S3 server from which buckets are imported.
#[derive(Debug, Clone)]
pub struct Server {
    pub(crate) endpoint: Endpoint,
    pub(crate) skips: Skips,
}

/// Bucket at the source.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) client: Client,
    pub(crate) bucket: String,
    pub(crate) pacers: Arc<Pacers>,
    pub(crate) skips: Skips,
    /// Whether the server turned out not to implement `ListObjectVersions`.
    lacks_versions: Arc<AtomicBool>,
}

impl Server {
    pub(crate) fn client(&self) -> Client {
        self.endpoint.clone().client_named(IMPORT_USER_AGENT)
    }

    pub(crate) fn source(&self, name: &str) -> Source {
        Source {
            client: self.client(),
            bucket: name.to_owned(),
            pacers: Arc::default(),
            skips: self.skips.clone(),
            lacks_versions: Arc::default(),
        }
    }
}

impl Source {
    /// Lists current objects.
    pub(crate) async fn objects(&self, window: Window<'_>) -> Result<Page<Version>, ImportError> {
        page_of(self.list(window, None).await?, window)
    }

    /// Lists versions and delete markers.
    pub(crate) async fn versions(&self, window: Window<'_>) -> Result<Page<Version>, ImportError> {
        let mut listed = self
            .list(window, Some(""))
            .await
            .map_err(ImportError::of_listing)?;
        self.correct_etags(&mut listed).await?;
        let mut page = page_of(listed, window)?;
        if let Some((key, rows)) = page.unfinished() {
            *rows = self.history(key).await?;
        }
        Ok(page)
    }

    /// Lists all versions of one key, newest first.
    pub(crate) async fn history(&self, key: &str) -> Result<Vec<Version>, ImportError> {
        let mut rows = Vec::new();
        let mut known = HashSet::new();
        let mut after = Marker::default();
        let mut limit = SHORT_PAGE_LEN;
        let mut listed = 0;
        loop {
            let window = Window {
                prefix: key,
                delimiter: "/",
                after: &after.key,
                limit,
            };
            let mut page = self.list(window, Some(&after.version)).await?;
            let has_passed =
                page.versions.iter().any(|row| row.key != key) || !page.prefixes.is_empty();
            page.versions.retain(|row| row.key == key);
            self.correct_etags(&mut page).await?;
            listed += page.versions.len().max(1);
            append_new(&mut rows, &mut known, page.versions)?;
            let Some(next) = page.next.filter(|_| !has_passed) else {
                sort(&mut rows);
                return Ok(rows);
            };
            if next == after || listed > HISTORY_LEN_MAX {
                return Err(ImportError::Refused(format!(
                    "the listing of {key:?} does not end within {HISTORY_LEN_MAX} versions"
                )));
            }
            after = next;
            limit = PAGE_LEN;
        }
    }

    /// Returns the address of a listed version.
    pub(crate) fn object<'a>(&'a self, version: &'a Version) -> Object<'a> {
        let id = match version.name() {
            // Servers without versioning may reject the parameter.
            None if version.is_latest => None,
            None => Some("null"),
            Some(_) => Some(version.id.as_str()),
        };
        Object::new(&self.bucket, &version.key).version(id)
    }

    /// Sends a HEAD request like `download_whole`, and returns the headers of the response.
    pub(crate) async fn head(&self, request: Request) -> Result<HeaderMap, RequestError> {
        headers_of(self.download_whole(request).await?).await
    }

    /// Like `download` for a HEAD or GET of `len` stored bytes, which are to be neither unpacked nor packed on the way.
    /// R2 and Google unpack an object with a `Content-Encoding` unless the request accepts it, and proxies pack
    /// other objects if it does.
    pub(crate) async fn download_stored(
        &self,
        request: Request,
        len: u64,
    ) -> Result<Response<ByteStream>, RequestError> {
        let response = self.download(accepting_packed(request.clone())).await?;
        if is_packed(response.headers()) && content_len(response.headers()) != Some(len) {
            return self.download(request).await;
        }
        Ok(response)
    }

    /// Like `download` for a request without a range, whose response is to show the checksum.
    pub(crate) async fn download_whole(
        &self,
        request: Request,
    ) -> Result<Response<ByteStream>, RequestError> {
        self.download(with_checksum(request)).await
    }

    /// Sends a request, again after a temporary failure, and returns the response with a throttled body.
    pub(crate) async fn download(
        &self,
        request: Request,
    ) -> Result<Response<ByteStream>, RequestError> {
        let mut backoff = BACKOFF;
        let mut attempts = 1..ATTEMPTS_MAX;
        let response = loop {
            self.pacers.requests.take(1).await;
            match self.client.download(request.clone()).await {
                Err(error) if error.is_throttling() => return Err(error),
                Err(error) if is_temporary(&error) && attempts.next().is_some() => {
                    tokio::time::sleep(backoff.next_delay()).await;
                }
                result => break result?,
            }
        };
        let pacers = Arc::clone(&self.pacers);
        Ok(response.map(|body| {
            body.and_then(move |bytes| {
                let pacers = Arc::clone(&pacers);
                async move {
                    pacers.bytes.take(bytes.len() as u64).await;
                    Ok(bytes)
                }
            })
            .boxed()
        }))
    }

    /// Replaces the ETags that `SeaweedFS` lists for null versions by those that it serves.
    async fn correct_etags(&self, page: &mut SourcePage) -> Result<(), RequestError> {
        let mut corrections = Vec::new();
        for row in &mut page.versions {
            if page.is_seaweedfs && row.id == "null" && row.len.is_some() {
                corrections.push(self.correct_etag(row).boxed());
            }
        }
        stream::iter(corrections)
            .buffer_unordered(parallel_keys())
            .try_collect()
            .boxed()
            .await
    }

    async fn correct_etag(&self, row: &mut Version) -> Result<(), RequestError> {
        let null_version = Object::new(&self.bucket, &row.key).version(Some("null"));
        match self.head(null_version.head()).await {
            Ok(headers) => text(&headers, "etag")
                .unwrap_or_default()
                .trim_matches('"')
                .clone_into(&mut row.etag),
            Err(error) if is_temporary(&error) => return Err(error),
            // The copy of the version reports the refusal.
            Err(_) => {}
        }
        Ok(())
    }

    /// Requests a page of versions after the id `after_version`, or without one a page of objects.
    async fn list(
        &self,
        window: Window<'_>,
        after_version: Option<&str>,
    ) -> Result<SourcePage, RequestError> {
        // MinIO rejects prefixes and markers that none of its keys can have, such as `a//b`.
        let is_impossible = |rejection: &Rejection| {
            matches!(
                rejection.code.as_str(),
                "XMinioInvalidObjectName" | "XMinioInvalidResourceName"
            )
        };
        let mut page = match self.request_page(window, after_version).await {
            Ok(page) if page.is_seaweedfs && page.next.is_some() && window.limit < PAGE_LEN / 2 => {
                self.request_page(
                    Window {
                        limit: PAGE_LEN,
                        ..window
                    },
                    after_version,
                )
                .await?
            }
            Err(error) if error.rejection().is_some_and(is_impossible) => {
                // Keys can begin with `a/.` all the same.
                let prefix = window.prefix.trim_end_matches('.');
                if prefix.contains('\0') || possible_marker(prefix).is_some() {
                    return Ok(SourcePage::default());
                }
                let marker = possible_marker(window.after);
                let after = marker.as_deref().unwrap_or(window.after);
                self.request_page(
                    Window {
                        prefix,
                        after,
                        ..window
                    },
                    after_version,
                )
                .await?
            }
            result => result?,
        };
        page.versions
            .retain(|row| row.key.starts_with(window.prefix));
        page.prefixes.retain(|name| name.starts_with(window.prefix));
        Ok(page)
    }

    async fn request_page(
        &self,
        window: Window<'_>,
        after_version: Option<&str>,
    ) -> Result<SourcePage, RequestError> {
        let listing = |kind| Listing {
            prefix: Some(window.prefix).filter(|prefix| !prefix.is_empty()),
            delimiter: window.delimiter,
            limit: Some(window.limit),
            ..Listing::new(&self.bucket, kind)
        };
        let after = Marker {
            version: after_version.unwrap_or_default().to_owned(),
            ..Marker::after(window.after)
        };
        self.pacers.requests.take(1).await;
        if after_version.is_some() && !self.lacks_versions.load(Ordering::Relaxed) {
            match self
                .client
                .list(&listing(ListingKind::Versions), &after)
                .await
            {
                Err(error) if status_of(&error) == Some(501) => {
                    self.lacks_versions.store(true, Ordering::Relaxed);
                }
                result => return result,
            }
        }
        self.client
            .list(&listing(ListingKind::ObjectsV1), &after)
            .await
    }
}

/// Lets the response for a whole object show its checksum.
pub(crate) fn with_checksum(request: Request) -> Request {
    request.header("x-amz-checksum-mode", "ENABLED")
}

/// Adds the header outside the signature, where it has to be because Google's front end changes it.
pub(crate) fn accepting_packed(request: Request) -> Request {
    request.header("accept-encoding", "gzip, br")
}

pub(crate) fn is_packed(headers: &HeaderMap) -> bool {
    text(headers, "content-encoding")
        .is_some_and(|codings| codings.contains("gzip") || codings.contains("br"))
}

/// Returns the headers of the response to a HEAD request.
pub(crate) async fn headers_of(response: Response<ByteStream>) -> Result<HeaderMap, RequestError> {
    let (head, mut body) = response.into_parts();
    // The end of the body releases the connection.
    let end = body.try_next().await;
    end.map_err(|error| RequestError::new(Method::HEAD, Cause::Io(error)))?;
    Ok(head.headers)
}

/// Adds the versions whose ids no earlier page had. MinIO before April 2024 starts a key again after its null version.
fn append_new(
    rows: &mut Vec<Version>,
    known: &mut HashSet<String>,
    mut page: Vec<Version>,
) -> Result<(), ImportError> {
    page.retain(|row| !known.contains(&row.id));
    for row in page {
        known.insert(row.id.clone());
        rows.push(dated(row)?);
    }
    Ok(())
}

/// Rejects a version without a time, which could not be placed in the history of its key.
fn dated(version: Version) -> Result<Version, ImportError> {
    if version.modified.is_none() {
        return Err(ImportError::Refused(format!(
            "the source lists {:?} without a valid time",
            version.key
        )));
    }
    Ok(version)
}

fn page_of(listed: SourcePage, window: Window<'_>) -> Result<Page<Version>, ImportError> {
    // MinIO appends the id of a cached listing, which would be outdated.
    let next = listed.next.map(|Marker { mut key, .. }| {
        key.truncate(key.rfind("[minio_cache:").unwrap_or(key.len()));
        key
    });
    if next.as_deref() == Some(window.after) {
        return Err(ImportError::Refused(format!(
            "the source's listing does not go on after {:?}",
            window.after
        )));
    }
    let rows = listed
        .versions
        .into_iter()
        .filter(|row| row.key != window.after)
        .map(dated);
    let mut page = Page::new(
        rows.collect::<Result<_, _>>()?,
        |row| &row.key,
        listed.prefixes,
        next,
    );
    for rows in page.keys.values_mut() {
        sort(rows);
    }
    Ok(page)
}

/// If MinIO cannot have a key like `marker`, returns a marker at the same place among the keys that it can have.
fn possible_marker(marker: &str) -> Option<String> {
    let mut start = String::new();
    for piece in marker.split_inclusive('/') {
        let segment = piece.trim_end_matches('/');
        if segment.is_empty() || matches!(segment.trim(), "." | "..") {
            // The dot is the last character before the slash.
            let end = if segment == piece {
                "\u{1}"
            } else {
                ".\u{10ffff}"
            };
            return Some(start + segment + end);
        }
        start += piece;
    }
    None
}

#[cfg(test)]
mod tests {
    use cairn_types::time::Timestamp;

    use super::{HashSet, Version, append_new, possible_marker};

    #[test]
    fn repeated_versions_of_a_key_count_once() {
        let version = |id: &str| Version {
            id: id.to_owned(),
            modified: Some(Timestamp::from_millis(1)),
            ..Version::default()
        };
        let mut rows = Vec::new();
        let mut known = HashSet::new();
        for page in ["b null", "b null a"] {
            append_new(
                &mut rows,
                &mut known,
                page.split(' ').map(version).collect(),
            )
            .unwrap();
        }
        assert_eq!(rows, ["b", "null", "a"].map(version));
    }

    #[test]
    fn replaced_marker_keeps_its_place_among_possible_keys() {
        assert_eq!(possible_marker("a/..b/"), None);
        for marker in ["/k", "a//k", "a/../k", "a/./", "a/..", "."] {
            let replaced = possible_marker(marker).unwrap();
            assert_eq!(possible_marker(&replaced), None);
            for key in [
                "-", ".k", "0", "a", "a/", "a/-", "a/..-", "a/...", "a/..0", "a/.0", "a/0",
            ] {
                assert_eq!(key > marker, key > replaced.as_str(), "{marker} {key}");
            }
        }
    }
}
