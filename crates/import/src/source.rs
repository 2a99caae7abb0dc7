//! Listings and requests of a bucket at the source.

use std::cmp::Reverse;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_remote::{
    Bucket, BucketConfig, ByteStream, Credentials, HttpClient, Rejection, RemoteVersion,
    RemoteVersionPage,
};
use cairn_runtime::{Backoff, SystemClock};
use cairn_s3::date::parse_iso8601;
use cairn_s3::uri::encode;
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind};
use cairn_types::etag::ETag;
use cairn_types::id::{Order, VersionId};
use cairn_types::import::ForeignId;
use cairn_types::namespace::data::ListedVersion;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http::{HeaderMap, Method, Request, Response};
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use crate::ImportError;
use crate::attributes::text;
use crate::error::{is_temporary, status_of};
use crate::page::{PAGE_LEN, Page, Window};
use crate::throttle::Pacers;
use crate::walk::PARALLEL_KEYS;

/// `User-Agent` of all requests to a source.
pub const USER_AGENT: &str = "cairn-import";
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
    /// Client of the server.
    pub http: HttpClient,
    /// Region in signatures.
    pub region: String,
    /// Source of the keys.
    pub credentials: Credentials,
}

/// Bucket at the source.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) bucket: Bucket,
    pub(crate) pacers: Arc<Pacers>,
    /// Whether the server turned out not to implement `ListObjectVersions`.
    lacks_versions: Arc<AtomicBool>,
}

/// Version or delete marker at the source.
#[derive(Debug, Clone)]
pub(crate) struct SourceVersion {
    pub(crate) key: String,
    /// Id in any format; `null` or empty for the null version.
    pub(crate) id: String,
    pub(crate) is_latest: bool,
    pub(crate) time: Timestamp,
    /// `None` for a delete marker.
    pub(crate) len: Option<u64>,
    /// ETag in any format, without quotes.
    pub(crate) etag: String,
    pub(crate) class: StorageClass,
    pub(crate) checksum: Option<(ChecksumAlgorithm, ChecksumKind)>,
}

impl Server {
    /// Returns the client of a bucket, or of the service for an empty name.
    #[must_use]
    pub fn bucket(&self, name: &str) -> Bucket {
        let config = BucketConfig {
            bucket: name.to_owned(),
            prefix: String::new(),
            region: self.region.clone(),
            credentials: self.credentials.clone(),
        };
        Bucket::new(self.http.clone(), config, SystemClock::shared()).with_user_agent(USER_AGENT)
    }

    pub(crate) fn source(&self, name: &str) -> Source {
        Source {
            bucket: self.bucket(name),
            pacers: Arc::default(),
            lacks_versions: Arc::default(),
        }
    }
}

impl Source {
    /// Lists current objects.
    pub(crate) async fn objects(
        &self,
        window: Window<'_>,
    ) -> Result<Page<SourceVersion>, ImportError> {
        page_of(self.list(window, None).await?, window)
    }

    /// Lists versions and delete markers.
    pub(crate) async fn versions(
        &self,
        window: Window<'_>,
    ) -> Result<Page<SourceVersion>, ImportError> {
        let mut listed = self.list(window, Some("")).await?;
        self.correct_etags(&mut listed).await?;
        let mut page = page_of(listed, window)?;
        if let Some((key, rows)) = page.unfinished() {
            *rows = self.history(key).await?;
        }
        Ok(page)
    }

    /// Lists all versions of one key, newest first.
    pub(crate) async fn history(&self, key: &str) -> Result<Vec<SourceVersion>, ImportError> {
        let mut rows = Vec::new();
        let mut after = (String::new(), String::new());
        let mut limit = SHORT_PAGE_LEN;
        loop {
            let window = Window {
                prefix: key,
                delimiter: "/",
                after: &after.0,
                limit,
            };
            let mut page = self.list(window, Some(&after.1)).await?;
            let has_passed =
                page.versions.iter().any(|row| row.key != key) || !page.prefixes.is_empty();
            page.versions.retain(|row| row.key == key);
            self.correct_etags(&mut page).await?;
            for row in page.versions {
                rows.push(row.try_into()?);
            }
            let Some(next) = page.next.filter(|_| !has_passed) else {
                sort(&mut rows);
                return Ok(rows);
            };
            if next == after || rows.len() > HISTORY_LEN_MAX {
                return Err(ImportError::Refused(format!(
                    "the listing of {key:?} does not end within {HISTORY_LEN_MAX} versions"
                )));
            }
            after = next;
            limit = PAGE_LEN;
        }
    }

    /// Returns the path of a version with a query, which may be empty.
    pub(crate) fn target(&self, version: &SourceVersion, query: &str) -> String {
        let id = match version.name() {
            // Servers without versioning may reject the parameter.
            None if version.is_latest => String::new(),
            None => "versionId=null".to_owned(),
            Some(_) => format!("versionId={}", encode(&version.id)),
        };
        let query = format!("{query}&{id}");
        let target = format!(
            "{}?{}",
            self.bucket.path(&version.key),
            query.trim_matches('&')
        );
        target.trim_end_matches('?').to_owned()
    }

    pub(crate) async fn head(&self, target: &str) -> io::Result<HeaderMap> {
        let (head, mut body) = self.request(Method::HEAD, target, None).await?.into_parts();
        // The end of the body releases the connection.
        body.try_next().await?;
        Ok(head.headers)
    }

    /// Sends a request, again if the source is overloaded, and returns the response with a throttled body.
    pub(crate) async fn request(
        &self,
        method: Method,
        target: &str,
        range: Option<&str>,
    ) -> io::Result<Response<ByteStream>> {
        let mut backoff = BACKOFF;
        let mut attempts = 1..ATTEMPTS_MAX;
        let response = loop {
            let request = Request::builder().method(&method).uri(target);
            let request = match range {
                Some(range) => request.header("range", range),
                None => request.header("x-amz-checksum-mode", "ENABLED"),
            };
            self.pacers.requests.take(1).await;
            match self.bucket.download(request).await {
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
    async fn correct_etags(&self, page: &mut RemoteVersionPage) -> io::Result<()> {
        let mut corrections = Vec::new();
        for row in &mut page.versions {
            if page.is_seaweedfs && row.id == "null" && row.len.is_some() {
                corrections.push(self.correct_etag(row).boxed());
            }
        }
        stream::iter(corrections)
            .buffer_unordered(PARALLEL_KEYS)
            .try_collect()
            .boxed()
            .await
    }

    async fn correct_etag(&self, row: &mut RemoteVersion) -> io::Result<()> {
        match self
            .head(&format!("{}?versionId=null", self.bucket.path(&row.key)))
            .await
        {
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
    ) -> io::Result<RemoteVersionPage> {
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
            Err(error) if Rejection::of(&error).is_some_and(is_impossible) => {
                // Keys can begin with `a/.` all the same.
                let prefix = window.prefix.trim_end_matches('.');
                if prefix.contains('\0') || possible_marker(prefix).is_some() {
                    return Ok(RemoteVersionPage::default());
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
    ) -> io::Result<RemoteVersionPage> {
        let prefix = ("prefix", window.prefix);
        let delimiter = ("delimiter", window.delimiter);
        self.pacers.requests.take(1).await;
        if let Some(id) = after_version.filter(|_| !self.lacks_versions.load(Ordering::Relaxed)) {
            let parameters = [
                ("versions", ""),
                prefix,
                delimiter,
                ("key-marker", window.after),
                ("version-id-marker", id),
            ];
            match self.bucket.list_page(&parameters, window.limit).await {
                Err(error) if status_of(&error) == Some(501) => {
                    self.lacks_versions.store(true, Ordering::Relaxed);
                }
                result => return result,
            }
        }
        self.bucket
            .list_page(&[prefix, delimiter, ("marker", window.after)], window.limit)
            .await
    }
}

impl SourceVersion {
    /// Returns the id that the version has here; `None` for the null version. An unusable id is hashed.
    pub(crate) fn name(&self) -> Option<ForeignId> {
        if matches!(self.id.as_str(), "" | "null") {
            return None;
        }
        ForeignId::parse(&self.id)
            .or_else(|| ForeignId::parse(&format!("{:032x}", xxh3_128(self.id.as_bytes()))))
    }

    /// Returns the lowest order for a copy. The id of a Cairn contains its order, by which a listing continues after
    /// the deletion of its marker.
    pub(crate) fn order(&self) -> Order {
        let second = Order::first_at(self.time)..Order::first_at(self.time.plus_millis(1000));
        let own = VersionId::parse(&self.id).ok().map(VersionId::order);
        own.filter(|order| second.contains(order))
            .unwrap_or(second.start)
    }

    /// Returns the id to show while the version has no place here.
    pub(crate) fn unplaced_id(&self) -> VersionId {
        VersionId::new(Order::new(0), 0).with_foreign(self.name())
    }

    /// Returns the ETag that the version has here. An unusable one is hashed.
    pub(crate) fn stored_etag(&self) -> ETag {
        ETag::parse(&self.etag)
            .unwrap_or_else(|_| ETag::from_md5(xxh3_128(self.etag.as_bytes()).to_be_bytes()))
    }

    /// Whether listings show the same for both versions.
    pub(crate) fn matches(&self, copy: &ListedVersion) -> bool {
        let content = copy
            .object
            .as_ref()
            .map(|object| (object.len, object.etag.clone()));
        self.name() == copy.version.foreign()
            && self.time == copy.last_modified
            && self.len.map(|len| (len, self.stored_etag())) == content
    }
}

impl TryFrom<RemoteVersion> for SourceVersion {
    type Error = ImportError;

    fn try_from(row: RemoteVersion) -> Result<Self, ImportError> {
        let time = parse_iso8601(&row.last_modified).ok_or_else(|| {
            ImportError::Refused(format!(
                "the source lists {:?} without a valid time",
                row.key
            ))
        })?;
        Ok(Self {
            key: row.key,
            id: row.id,
            is_latest: row.is_latest,
            time,
            len: row.len,
            etag: row.etag,
            checksum: ChecksumAlgorithm::parse(&row.checksum.0).zip(
                match row.checksum.1.as_str() {
                    "COMPOSITE" => Some(ChecksumKind::Composite),
                    "FULL_OBJECT" => Some(ChecksumKind::FullObject),
                    _ => None,
                },
            ),
            class: StorageClass::parse(&row.storage_class).unwrap_or_default(),
        })
    }
}

/// Returns a hash of what listings show of a key's versions.
pub(crate) fn fingerprint(history: &[SourceVersion]) -> u64 {
    let mut hash = Xxh3::new();
    for version in history {
        hash.update(
            format!(
                "{} {} {}\n",
                version.id,
                version.time.as_millis(),
                version.etag
            )
            .as_bytes(),
        );
    }
    hash.digest()
}

fn page_of(
    listed: RemoteVersionPage,
    window: Window<'_>,
) -> Result<Page<SourceVersion>, ImportError> {
    // MinIO appends the id of a cached listing, which would be outdated.
    let next = listed.next.map(|(mut key, _)| {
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
        .map(SourceVersion::try_from);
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

/// Puts a key's versions in order. Times can tie, so they decide only where the delete markers are listed apart.
fn sort(history: &mut [SourceVersion]) {
    // SeaweedFS lists the null version last, whatever its time.
    let ends_with_null = history
        .last()
        .is_some_and(|last| last.name().is_none() && last.len.is_some());
    let (named, _) = history.split_at_mut(history.len() - usize::from(ends_with_null));
    if named
        .chunk_by(|left, right| left.len.is_some() == right.len.is_some())
        .count()
        == 2
    {
        named.sort_by_key(|version| Reverse(version.time));
    }
    // SeaweedFS also marks an old null version as the latest.
    for version in history
        .iter_mut()
        .filter(|version| version.is_latest)
        .skip(1)
    {
        version.is_latest = false;
    }
    history.sort_by_key(|version| !version.is_latest);
}

#[cfg(test)]
mod tests {
    use super::{SourceVersion, StorageClass, Timestamp, possible_marker, sort};

    #[test]
    fn times_order_markers_that_are_listed_apart_but_not_a_trailing_null_version() {
        // A letter for a version, a marker or the null version, and a time.
        for (listed, expected) in [
            ("v3 v1 m2", "v3 m2 v1"),
            ("m3 m1 n2", "m3 m1 n2"),
            ("v4 v2 m3 n1", "v4 m3 v2 n1"),
            ("v1 m3 v2", "v1 m3 v2"),
        ] {
            let version = |text: &str| SourceVersion {
                key: text.to_owned(),
                id: if text.starts_with('n') { "null" } else { text }.to_owned(),
                is_latest: false,
                time: Timestamp::from_millis(text[1..].parse().unwrap()),
                len: (!text.starts_with('m')).then_some(0),
                etag: String::new(),
                class: StorageClass::default(),
                checksum: None,
            };
            let mut history: Vec<_> = listed.split(' ').map(version).collect();
            sort(&mut history);
            let keys: Vec<_> = history.into_iter().map(|version| version.key).collect();
            assert_eq!(keys.join(" "), expected);
        }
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
