//! Named objects under one prefix of a bucket, as backups and cold tiers store them.

mod uploads;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use cairn_runtime::threads;
use cairn_s3::xml::Reply;
use http::Method;
use md5::{Digest, Md5};

use crate::error::if_found;
use crate::{Client, Listing, ListingKind, Marker, Object, Page, Request, Response, Walker};
pub(crate) use uploads::OpenUpload;

/// Maximum number of pages of a listing, each with up to 1,000 names.
const PAGES_MAX: usize = 10_000;

/// Objects under one prefix of a bucket. The *name* of an object is its key without the prefix.
///
/// After an error, the outcome of a write is unknown.
#[derive(Clone)]
pub struct Bucket {
    client: Client,
    name: String,
    prefix: String,
    has_checked_expiration: Arc<AtomicBool>,
}

impl Bucket {
    /// Refers to the keys that begin with `prefix`, which is empty or ends in `/`. Sends no request.
    pub fn new(client: Client, name: String, prefix: String) -> Self {
        Self {
            client,
            name,
            prefix,
            has_checked_expiration: Arc::default(),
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
        let request = self.request(Method::PUT, name);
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
        let add = |page: Page| {
            let keys = page.versions.into_iter().map(|object| object.key);
            names.extend(keys.chain(page.prefixes).filter_map(|key| {
                let name = key.strip_prefix(&prefix)?.trim_end_matches('/');
                (!name.is_empty()).then(|| name.to_owned())
            }));
        };
        self.for_each_page(&prefix, add).await?;
        Ok(names)
    }

    /// Returns the lengths of the objects directly in `folder`, by their last components.
    ///
    /// # Errors
    /// As for [`Self::list`].
    pub async fn lengths(&self, folder: &str) -> io::Result<BTreeMap<String, u64>> {
        let prefix = self.key(folder);
        let mut lengths = BTreeMap::new();
        let add = |page: Page| {
            lengths.extend(page.versions.into_iter().filter_map(|object| {
                let name = object.key.strip_prefix(&prefix)?;
                let len = object.len?;
                (!name.is_empty()).then(|| (name.to_owned(), len))
            }));
        };
        self.for_each_page(&prefix, add).await?;
        Ok(lengths)
    }

    /// Deletes an object, if it exists. Old versions stay, because operators keep them as a protection.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request.
    pub async fn delete(&self, name: &str) -> io::Result<()> {
        let request = self.request(Method::DELETE, name);
        let response = if_found(self.client.send(request).await)?;
        if response.as_ref().is_some_and(Response::is_delete_marker)
            && !self.has_checked_expiration.swap(true, Ordering::Relaxed)
            && !self.expires_versions().await
        {
            tracing::warn!(
                bucket = self.location(),
                "a deletion freed no space in a versioned bucket: it needs a lifecycle rule that expires noncurrent versions"
            );
        }
        Ok(())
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

    /// Stores an object or a part with `Content-MD5`, which AWS requires in a bucket with a default retention.
    async fn store(&self, request: Request, content: Bytes) -> io::Result<Response> {
        let hashed = content.clone();
        let md5 = threads::spawn_blocking(move || Md5::digest(hashed)).await?;
        let request = request.content_md5(md5.into()).plain_body(content);
        Ok(self.client.send(request).await?)
    }

    /// Calls `add` with each page of the keys and folders directly below `prefix`.
    async fn for_each_page(&self, prefix: &str, mut add: impl FnMut(Page)) -> io::Result<()> {
        let listing = Listing {
            prefix: Some(prefix),
            delimiter: "/",
            // The names need no encoding, and a server that encodes without reporting it would seem to have none.
            encodes_keys: false,
            ..Listing::new(&self.name, ListingKind::Objects)
        };
        let mut walker = Walker::new(&self.client, listing, Marker::default());
        for _ in 0..PAGES_MAX {
            add(walker.next_page().await?.unwrap_or_default());
            if walker.is_finished() {
                return Ok(());
            }
        }
        Err(io::Error::other("the listing does not end"))
    }

    /// Returns whether a readable lifecycle rule expires the noncurrent versions under the prefix.
    async fn expires_versions(&self) -> bool {
        let request = Request::bucket(Method::GET, &self.name).flag("lifecycle");
        let Ok(response) = self.client.send(request).await else {
            return false;
        };
        let rules = Reply::parse(&response.body).document;
        rules.find_all(&["Rule"]).into_iter().any(|rule| {
            let prefix = rule.find("Prefix").unwrap_or_default();
            rule.find("Status") == Some("Enabled")
                && self.prefix.starts_with(prefix)
                && !rule.find_all(&["NoncurrentVersionExpiration"]).is_empty()
        })
    }

    fn request(&self, method: Method, name: &str) -> Request {
        Object::new(&self.name, &self.key(name)).request(method)
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }
}

impl std::fmt::Debug for Bucket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.location())
    }
}
