//! A bucket together with its source, and the state that all imports of a process share.

use std::collections::HashMap;
use std::sync::Arc;

use cairn_runtime::Mutex;
use cairn_s3::xml::encryption::parse_encryption;
use cairn_s3_client::Client;
use cairn_types::encryption::EncryptionMode;
use cairn_types::id::BucketId;
use cairn_types::namespace::data::{ListVersions, ListedVersion};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::{BucketSettings, DocumentKind};
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use tokio::sync::{Semaphore, watch};

use crate::page::{PAGE_LEN, Page, Window};
use crate::source::{SHORT_PAGE_LEN, Source};
use crate::sync::Demand;
use crate::throttle::Pacers;
use crate::{ImportError, Importer, Job, Server, StoredSource, Throttle, secret};

/// Number of cached clients at which all are forgotten.
const CLIENTS_MAX: usize = 4_096;
/// Number of long bodies that a link transfers at once on a small machine. They share their memory with the
/// requests of clients.
const LONG_BODIES_MAX: usize = 8;

/// Result of a copy that requests wait for; `None` while it runs.
type Pending = watch::Receiver<Option<Result<(), ImportError>>>;

#[derive(Default)]
pub(crate) struct LinkState {
    clients: Mutex<HashMap<(StoredSource, BucketId), (Server, Source)>>,
    pacers: Mutex<HashMap<(String, Throttle), Arc<Pacers>>>,
    pub(crate) demanded: Mutex<HashMap<(BucketId, String, Demand), Pending>>,
}

/// Bucket that is being imported.
#[derive(Clone)]
pub struct Link {
    pub(crate) importer: Importer,
    pub(crate) bucket: Arc<BucketEntry>,
    pub(crate) server: Server,
    pub(crate) source: Source,
    /// Default encryption of the bucket.
    pub(crate) encryption: Option<EncryptionMode>,
    /// Whether the bucket has Object Lock.
    pub(crate) has_lock: bool,
    /// See `Job::keeps_copies`.
    pub(crate) is_keeping: bool,
    pub(crate) long_bodies: Arc<Semaphore>,
    /// Client with which a comparison reads the copies; `None` in the link of a client's request.
    pub(crate) local: Option<Client>,
}

impl Importer {
    /// Joins a bucket with its source, without a throttle. Sends no request to the source.
    ///
    /// # Errors
    /// The secret key of the source cannot be decrypted.
    pub fn link<'a>(
        &'a self,
        bucket: Arc<BucketEntry>,
        settings: &'a BucketSettings,
        job: &'a Job,
    ) -> BoxFuture<'a, Result<Link, ImportError>> {
        Box::pin(async move {
            let id = (job.source.clone(), bucket.bucket);
            let cached = self.links.clients.lock().get(&id).cloned();
            let (server, source) = if let Some(cached) = cached {
                cached
            } else {
                let mut server = secret::connect(&self.keys, &job.source).await?;
                let mut clients = self.links.clients.lock();
                if clients.len() >= CLIENTS_MAX {
                    clients.clear();
                }
                // Buckets of one server share its connections.
                let is_same = |other: &StoredSource| {
                    (&other.url, &other.certificates) == (&id.0.url, &id.0.certificates)
                };
                let known = clients.iter().find(|((other, _), _)| is_same(other));
                if let Some((_, (known, _))) = known {
                    server.endpoint.http = known.endpoint.http.clone();
                }
                let source = server.source(bucket.name.as_str());
                clients.entry(id).or_insert((server, source)).clone()
            };
            let encryption = settings
                .documents
                .get(&DocumentKind::Encryption)
                .map(|document| parse_encryption(document.text()));
            let encryption = encryption
                .transpose()
                .map_err(|error| ImportError::unavailable(&error))?
                .and_then(|rule| rule.default);
            Ok(Link {
                importer: self.clone(),
                bucket,
                server,
                source,
                encryption,
                has_lock: settings.lock.is_some(),
                is_keeping: job.keeps_copies,
                long_bodies: Arc::new(Semaphore::new(cairn_runtime::process::scaled(
                    LONG_BODIES_MAX,
                ))),
                local: None,
            })
        })
    }
}

impl Link {
    pub(crate) fn throttled(mut self, job: &Job) -> Self {
        let id = (job.source.url.clone(), job.throttle);
        self.source.pacers = Arc::clone(
            self.importer
                .links
                .pacers
                .lock()
                .entry(id)
                .or_insert_with(|| Arc::new(job.throttle.into())),
        );
        self
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.importer.engine.buckets().meta().clock().now()
    }

    pub(crate) fn objects(&self) -> &cairn_cluster_client::Objects {
        self.importer.engine.objects()
    }

    /// Returns the fingerprint of a key if it is adopted.
    pub(crate) async fn adoption(&self, key: &str) -> Result<Option<u64>, ImportError> {
        Ok(self
            .objects()
            .adoptions(&self.bucket, &[key.to_owned()], false)
            .await?
            .pop()
            .flatten())
    }

    /// Lists the versions here.
    pub(crate) async fn versions(
        &self,
        window: Window<'_>,
    ) -> Result<Page<ListedVersion>, ImportError> {
        let listed = self
            .objects()
            .list_versions(&self.bucket, &self.query(window))
            .await?
            .value;
        let mut page = Page::new(
            listed.versions,
            |row| row.key.as_str(),
            listed.common_prefixes,
            listed.next.map(|(key, _)| key),
        );
        if let Some((key, rows)) = page.unfinished() {
            *rows = self.history(key).await?;
        }
        Ok(page)
    }

    /// Lists all versions that one key has here, newest first.
    pub(crate) async fn history(&self, key: &str) -> Result<Vec<ListedVersion>, ImportError> {
        let mut query = self.query(Window {
            prefix: key,
            limit: SHORT_PAGE_LEN,
            ..Window::after("")
        });
        let mut rows = Vec::new();
        loop {
            let page = self
                .objects()
                .list_versions(&self.bucket, &query)
                .await?
                .value;
            rows.extend(
                page.versions
                    .into_iter()
                    .filter(|row| row.key.as_str() == key),
            );
            let Some(next) = page.next.filter(|(next, _)| next == key) else {
                return Ok(rows);
            };
            (query.after_key, query.after_version) = next;
            query.limit = PAGE_LEN;
        }
    }

    fn query(&self, window: Window<'_>) -> ListVersions {
        ListVersions {
            bucket: self.bucket.bucket,
            prefix: window.prefix.to_owned(),
            delimiter: window.delimiter.to_owned(),
            after_key: window.after.to_owned(),
            after_version: None,
            limit: window.limit,
        }
    }
}

impl std::fmt::Debug for Link {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "import of {}", self.bucket.name)
    }
}
