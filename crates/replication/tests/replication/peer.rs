//! Destination bucket in memory, with versioning and Object Lock. It stores no tags and no locks, and does not
//! verify signatures.

use std::collections::HashMap;
use std::fmt::Write;
use std::io;
use std::sync::{Arc, MutexGuard};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cairn_runtime::Mutex;
use cairn_s3::replication::ReplicaHeaders;
use cairn_s3_client::{ByteStream, Cause, Client, Request, Transport};
use cairn_types::etag::ETag;
use cairn_types::replication::Replica;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use md5::{Digest, Md5};

/// Server with one bucket. Clones share it.
#[derive(Clone)]
pub(crate) struct Peer(Arc<Mutex<Contents>>);

/// Kind of server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Make {
    /// It keeps the ids and times of versions.
    Native,
    /// It assigns its own ids.
    Foreign,
}

/// Way in which requests fail.
#[derive(Clone, Copy)]
pub(crate) enum Fault {
    /// Every request fails without a response.
    Down,
    /// Every request gets `RequestTimeTooSkewed`.
    WrongClock,
    /// Every read of an object's bytes gets `ServiceUnavailable`.
    LostData,
    /// Every PUT gets `InternalError`.
    FailingPuts,
    /// Every PUT gets `AccessDenied`, as from Backblaze B2 at its storage cap.
    Full,
    /// Like `Full`, but ends with the next PUT.
    FullOnce,
}

pub(crate) struct Contents {
    /// Versions and delete markers by key, and the newest of a key first.
    pub(crate) versions: Vec<StoredVersion>,
    pub(crate) fault: Option<Fault>,
    make: Make,
    /// Number of versions that were ever stored.
    created: u32,
}

#[derive(Clone)]
pub(crate) struct StoredVersion {
    pub(crate) key: String,
    pub(crate) id: String,
    /// Identity at the source; `None` at a foreign server.
    pub(crate) replica: Option<Replica>,
    /// `None` for a delete marker.
    pub(crate) body: Option<Bytes>,
    metadata: HeaderMap,
}

impl Peer {
    pub(crate) fn new(make: Make) -> Self {
        Self(Arc::new(Mutex::new(Contents {
            versions: Vec::new(),
            fault: None,
            make,
            created: 0,
        })))
    }

    pub(crate) fn contents(&self) -> MutexGuard<'_, Contents> {
        self.0.lock()
    }

    /// Returns one property of each version and delete marker.
    pub(crate) fn listed<T>(&self, property: impl Fn(StoredVersion) -> T) -> Vec<T> {
        let contents = self.contents();
        contents.versions.iter().cloned().map(property).collect()
    }

    pub(crate) fn client(&self) -> Client {
        Client::new(Arc::new(self.clone())).for_background_work()
    }

    fn serve(&self, request: Request) -> Result<Response<Bytes>, Cause> {
        let host = HeaderValue::from_static("peer");
        let (head, body) = request.into_http(host)?.into_parts();
        let mut contents = self.contents();
        let mut response = match (contents.fault, &head.method) {
            (Some(Fault::Down), _) => return Err(io::Error::other("the server is down").into()),
            (Some(Fault::WrongClock), _) => error(403, "RequestTimeTooSkewed"),
            (Some(Fault::FailingPuts), &Method::PUT) => error(500, "InternalError"),
            (Some(fault @ (Fault::Full | Fault::FullOnce)), &Method::PUT) => {
                contents.fault = matches!(fault, Fault::Full).then_some(fault);
                error(403, "AccessDenied")
            }
            _ if head
                .headers
                .get("content-md5")
                .is_some_and(|md5| *md5 != BASE64_STANDARD.encode(Md5::digest(&body))) =>
            {
                error(400, "BadDigest")
            }
            _ => contents.respond(&head, body),
        };
        if head.method == Method::HEAD {
            response.body_mut().clear();
        }
        Ok(response)
    }
}

impl Transport for Peer {
    fn send(
        &self,
        request: Request,
        _: usize,
    ) -> BoxFuture<'_, Result<cairn_s3_client::Response, Cause>> {
        Box::pin(async move { Ok(self.serve(request)?.into()) })
    }

    fn upload(
        &self,
        request: Request,
        len: u64,
        body: ByteStream,
        limit: usize,
    ) -> BoxFuture<'_, Result<cairn_s3_client::Response, Cause>> {
        Box::pin(async move {
            let body = body.try_collect::<Vec<_>>().await?.concat();
            assert_eq!(body.len() as u64, len);
            self.send(request.plain_body(body), limit).await
        })
    }

    fn download(&self, request: Request) -> BoxFuture<'_, Result<Response<ByteStream>, Cause>> {
        let streamed = |body| stream::iter([Ok(body)]).boxed();
        Box::pin(async move { Ok(self.serve(request)?.map(streamed)) })
    }
}

impl Contents {
    fn respond(&mut self, head: &Parts, body: Bytes) -> Response<Bytes> {
        let query = head.uri.query().unwrap_or_default().as_bytes();
        let query: HashMap<String, String> = form_urlencoded::parse(query).into_owned().collect();
        let Some(key) = head.uri.path().strip_prefix("/bucket/") else {
            return self.describe_bucket(&query);
        };
        let Some(id) = query.get("versionId") else {
            return self.create(
                key,
                &head.headers,
                (head.method == Method::PUT).then_some(body),
            );
        };
        let is_named = |version: &StoredVersion| version.key == key && version.id == *id;
        let Some(version) = self.versions.iter().find(|version| is_named(version)) else {
            return error(404, "NoSuchVersion");
        };
        match head.method {
            Method::DELETE => {
                self.versions.retain(|version| !is_named(version));
                Response::default()
            }
            Method::GET if query.contains_key("tagging") => {
                Response::new("<Tagging><TagSet/></Tagging>".into())
            }
            Method::GET if matches!(self.fault, Some(Fault::LostData)) => {
                error(503, "ServiceUnavailable")
            }
            // Bodies are shorter than the ranges of a comparison.
            Method::GET | Method::HEAD => version.read(),
            _ => error(501, "NotImplemented"),
        }
    }

    fn describe_bucket(&self, query: &HashMap<String, String>) -> Response<Bytes> {
        let mut response = Response::builder();
        let body = if query.contains_key("versioning") {
            if self.make == Make::Native {
                response = response.header("x-cairn-replicas", "accepted");
            }
            "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>".to_owned()
        } else if query.contains_key("object-lock") {
            "<ObjectLockConfiguration/>".to_owned()
        } else {
            self.list(query.get("prefix").map_or("", String::as_str))
        };
        response.body(body.into()).unwrap()
    }

    /// Lists all versions on one page.
    fn list(&self, prefix: &str) -> String {
        let mut rows = String::new();
        let mut previous = None;
        for StoredVersion { key, id, body, .. } in &self.versions {
            let is_latest = previous.replace(key) != Some(key);
            let (kind, len) = match body {
                _ if !key.starts_with(prefix) => continue,
                Some(body) => ("Version", body.len()),
                None => ("DeleteMarker", 0),
            };
            let name = format!("<Key>{key}</Key><VersionId>{id}</VersionId>");
            let state = format!("<IsLatest>{is_latest}</IsLatest><Size>{len}</Size>");
            write!(rows, "<{kind}>{name}{state}</{kind}>").unwrap();
        }
        format!("<ListVersionsResult><IsTruncated>false</IsTruncated>{rows}</ListVersionsResult>")
    }

    fn create(&mut self, key: &str, headers: &HeaderMap, body: Option<Bytes>) -> Response<Bytes> {
        let described = ReplicaHeaders::parse(headers).unwrap();
        let replica = described.map(|described| described.replica);
        assert_eq!(replica.is_some(), self.make == Make::Native);
        self.created += 1;
        let id = match &replica {
            Some(replica) => replica.version.to_string(),
            None => format!("own-{}", self.created),
        };
        let metadata = headers
            .iter()
            .filter(|(name, _)| name.as_str().starts_with("x-amz-meta-"))
            .map(|(name, value)| (name.clone(), value.clone()));
        let version = StoredVersion {
            key: key.to_owned(),
            id: id.clone(),
            replica,
            body,
            metadata: metadata.collect(),
        };
        self.versions.retain(|known| known.id != id);
        self.versions.insert(0, version);
        // The sort is stable, so versions without a source id stay in the order of their arrival.
        self.versions.sort_by_key(|version| {
            let order = version.replica.as_ref().map(|one| one.version.order());
            (version.key.clone(), std::cmp::Reverse(order))
        });
        let response = Response::builder().header("x-amz-version-id", id);
        response.body(Bytes::new()).unwrap()
    }
}

impl StoredVersion {
    /// Returns the ETag; `None` for a delete marker.
    pub(crate) fn etag(&self) -> Option<ETag> {
        self.body.as_deref().map(etag_of)
    }

    fn read(&self) -> Response<Bytes> {
        let Some(body) = &self.body else {
            return error(405, "MethodNotAllowed");
        };
        let response = Response::builder()
            .header("content-length", body.len())
            .header("etag", format!("\"{}\"", etag_of(body)));
        let mut response = response.body(body.clone()).unwrap();
        response.headers_mut().extend(self.metadata.clone());
        response
    }
}

pub(crate) fn etag_of(body: &[u8]) -> ETag {
    ETag::from_md5(Md5::digest(body).into())
}

fn error(status: u16, code: &str) -> Response<Bytes> {
    let mut response = Response::new(format!("<Error><Code>{code}</Code></Error>").into());
    *response.status_mut() = StatusCode::from_u16(status).unwrap();
    response
}
