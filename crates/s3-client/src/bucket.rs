//! Named objects under one prefix of a bucket, as backups and cold tiers store them.

mod deletion;
mod uploads;
mod versions;

use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_runtime::{Mutex, threads};
use cairn_types::storage_class::StorageClass;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use http::Method;
use md5::{Digest, Md5};

use crate::error::if_found;
use crate::{
    Client, Error, Listing, ListingKind, Marker, Object, Page, Request, Response, Version,
};
use deletion::VersionExpiry;
pub use deletion::{Space, VersionRules};
pub(crate) use uploads::OpenUpload;
pub use versions::{LockSettings, StoredRetention};

/// Maximum number of pages of a listing, each with up to 1,000 names.
const PAGES_MAX: usize = 10_000_000;

/// Maximum number of pages of a listing that is returned as a whole.
const COLLECTED_PAGES_MAX: usize = 10_000;

/// Length from which the signature covers only the MD5 of an object. Both sides then hash it once instead of twice.
const UNSIGNED_LEN_MIN: usize = 1 << 20;

const ENDLESS: &str = "the listing does not end";

/// Objects under one prefix of a bucket. The *name* of an object is its key without the prefix.
///
/// After an error, the outcome of a write is unknown.
#[derive(Clone)]
pub struct Bucket {
    client: Client,
    name: String,
    prefix: String,
    /// `None` until the bucket turns out to keep versions.
    version_expiry: Arc<Mutex<Option<VersionExpiry>>>,
}

impl Bucket {
    /// Refers to the keys that begin with `prefix`, which is empty or ends in `/`. Sends no request.
    pub fn new(client: Client, name: String, prefix: String) -> Self {
        Self {
            client,
            name,
            prefix,
            version_expiry: Arc::default(),
        }
    }

    /// Returns the bucket and the prefix as `s3://bucket/prefix`.
    pub fn location(&self) -> String {
        let url = format!("s3://{}/{}", self.name, self.prefix);
        url.trim_end_matches('/').to_owned()
    }

    /// Stores an object in one request, and replaces an earlier one of this name.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request.
    pub async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        let request = self.put_request(name, &content);
        self.store(request, content).await.map(drop)
    }

    /// Reads an object of up to 64 MiB. Returns `None` if the object does not exist.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request.
    pub async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        let response = self.client.send(self.request(Method::GET, name)).await;
        Ok(if_found(response)?.map(|response| response.body))
    }

    /// Returns the names of the objects and folders in `folder`, which is empty or ends in `/`.
    ///
    /// # Errors
    /// When the server does not reply, rejects a request, or does not return a complete listing.
    pub async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let prefix = self.key(folder);
        let mut names = Vec::new();
        let mut pages = self.pages(prefix.clone(), ListingKind::Objects);
        for _ in 0..=COLLECTED_PAGES_MAX {
            let Some(page) = pages.try_next().await? else {
                return Ok(names);
            };
            let keys = page.versions.into_iter().map(|object| object.key);
            names.extend(keys.chain(page.prefixes).filter_map(|key| {
                let name = key.strip_prefix(&prefix)?.trim_end_matches('/');
                (!name.is_empty()).then(|| name.to_owned())
            }));
        }
        Err(io::Error::other(ENDLESS))
    }

    /// Returns the last components and the lengths of the objects directly in `folder`. Holds one page at a time, and
    /// ends after an error.
    pub fn lengths(&self, folder: &str) -> BoxStream<'_, io::Result<(String, u64)>> {
        let prefix = self.key(folder);
        let pages = self.pages(prefix.clone(), ListingKind::Objects);
        let measure = move |page: Page| {
            let lengths = page.versions.into_iter().filter_map(|object| {
                let name = object.key.strip_prefix(&prefix)?;
                let len = object.len?;
                (!name.is_empty()).then(|| (name.to_owned(), len))
            });
            stream::iter(lengths.collect::<Vec<_>>()).map(Ok::<_, Error>)
        };
        pages
            .map_ok(measure)
            .try_flatten()
            .map_err(io::Error::from)
            .boxed()
    }

    /// Returns the names of the objects directly in `folder` whose storage class requires `RestoreObject` at AWS.
    ///
    /// # Errors
    /// When the server does not reply, or rejects a request.
    pub async fn names_in_archive_class(&self, folder: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        let classes = [StorageClass::Glacier, StorageClass::DeepArchive];
        let mut pages = self.pages(self.key(folder), ListingKind::Objects);
        while let Some(page) = pages.try_next().await? {
            for object in &page.versions {
                if classes.contains(&object.storage_class) {
                    names.extend(object.key.strip_prefix(&self.prefix).map(str::to_owned));
                }
            }
        }
        Ok(names)
    }

    /// Returns the objects directly under the prefix whose names follow `after`, each with its name in place of the key.
    /// Holds one page at a time, and ends after an error.
    pub fn objects_after(&self, after: &str) -> BoxStream<'_, io::Result<Version>> {
        let start = match after {
            "" => Marker::default(),
            name => Marker::after(&self.key(name)),
        };
        let rename = move |object: Version| {
            let key = object.key.strip_prefix(&self.prefix)?.to_owned();
            Some(Ok::<_, Error>(Version { key, ..object }))
        };
        self.pages_after(self.prefix.clone(), ListingKind::Objects, start)
            .map_ok(move |page| stream::iter(page.versions.into_iter().filter_map(rename)))
            .try_flatten()
            .map_err(io::Error::from)
            .boxed()
    }

    /// Reads exactly the bytes of `range`, which has 1 byte to 64 MiB.
    pub(crate) async fn get_range(&self, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        let expected = range.end - range.start;
        let request = self.request(Method::GET, name).range(range);
        let body = self.client.send(request).await?.body;
        let got = body.len() as u64;
        if got != expected {
            let reason = format!("the server returned {got} bytes instead of {expected}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        Ok(body)
    }

    /// Returns the length of an object; `None` if the object or the bucket does not exist.
    pub(crate) async fn len_of(&self, name: &str) -> io::Result<Option<u64>> {
        let request = self.request(Method::HEAD, name);
        let Some(response) = if_found(self.client.send(request).await)? else {
            return Ok(None);
        };
        let len = response.content_len().map(Some);
        len.ok_or_else(|| io::Error::other("the response has no Content-Length"))
    }

    /// Stores an object or a part.
    async fn store(&self, request: Request, content: Bytes) -> io::Result<Response> {
        let request = with_content(request, content).await?;
        Ok(self.client.send(request).await?)
    }

    /// Returns the pages of the keys and folders directly below `prefix`. Ends after an error.
    fn pages(&self, prefix: String, kind: ListingKind) -> BoxStream<'_, Result<Page, Error>> {
        self.pages_after(prefix, kind, Marker::default())
    }

    /// Like `pages`, from a position on.
    fn pages_after(
        &self,
        prefix: String,
        kind: ListingKind,
        start: Marker,
    ) -> BoxStream<'_, Result<Page, Error>> {
        let next = move |(after, count): (Option<Marker>, usize)| {
            let prefix = prefix.clone();
            async move {
                let Some(after) = after else {
                    return Ok(None);
                };
                let listing = Listing {
                    prefix: Some(&prefix),
                    delimiter: "/",
                    // Our names need no encoding, and a server that encodes without reporting it would seem to have
                    // none. But among locked versions, nobody could delete a foreign key that XML cannot express.
                    encodes_keys: kind == ListingKind::Versions,
                    ..Listing::new(&self.name, kind)
                };
                let page = self.client.list(&listing, &after).await?;
                if count == PAGES_MAX || page.next.as_ref() == Some(&after) {
                    return Err(Error::malformed(Method::GET, ENDLESS));
                }
                let after = page.next.clone();
                Ok(Some((page, (after, count + 1))))
            }
        };
        stream::try_unfold((Some(start), 0), next).boxed()
    }

    fn put_request(&self, name: &str, content: &Bytes) -> Request {
        let payload = (content.len() >= UNSIGNED_LEN_MIN).then_some("UNSIGNED-PAYLOAD");
        self.request(Method::PUT, name)
            .optional_header("x-amz-content-sha256", payload)
    }

    fn request(&self, method: Method, name: &str) -> Request {
        Object::new(&self.name, &self.key(name)).request(method)
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }
}

/// Adds a body with `Content-MD5`, which AWS requires for an object with a retention.
async fn with_content(request: Request, content: Bytes) -> io::Result<Request> {
    let hashed = content.clone();
    let md5 = threads::spawn_blocking(move || Md5::digest(hashed)).await?;
    Ok(request.content_md5(md5.into()).plain_body(content))
}

impl std::fmt::Debug for Bucket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.location())
    }
}
