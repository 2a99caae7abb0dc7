//! S3 server in memory, with the requests that a place sends. Each page of a listing has one entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use cairn_meta::{BackupStore, VersionLock};
use cairn_runtime::Mutex;
use cairn_s3::date::{format_http_date, format_iso8601, parse_iso8601};
use cairn_s3_client::{Bucket, ByteStream, Cause, Client, Request, Response, Transport};
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use http::{HeaderValue, Method, StatusCode};

use crate::places::Location;

/// Server with one bucket.
#[derive(Default)]
pub(crate) struct S3Server(pub(crate) Mutex<Contents>);

#[derive(Default)]
pub(crate) struct Contents {
    /// Versions of each key, oldest first.
    pub(crate) objects: BTreeMap<String, Vec<Version>>,
    /// Whether the bucket has Object Lock and versioning.
    pub(crate) has_lock: bool,
    /// Whether the bucket has versioning without Object Lock.
    pub(crate) is_versioned: bool,
    /// Prefix of a lifecycle rule that expires noncurrent versions.
    pub(crate) expiring_prefix: Option<&'static str>,
    /// Status and code with which the lifecycle rules are refused.
    pub(crate) rules_fault: Option<(u16, &'static str)>,
    /// Default retention; 0 for none.
    pub(crate) default_days: u64,
    /// Whether the default retention is in governance mode.
    pub(crate) is_default_governance: bool,
    /// Status and code with which the settings of Object Lock are refused.
    pub(crate) settings_fault: Option<(u16, &'static str)>,
    /// Keys that are listed in the class `GLACIER`, each with whether it can be read.
    pub(crate) archived: BTreeMap<String, bool>,
    pub(crate) now_ms: u64,
    /// Actions without `s3:` that the key lacks.
    pub(crate) denied: BTreeSet<&'static str>,
    /// Number of locks that `PutObjectRetention` has set.
    pub(crate) extensions: usize,
    last_id: u64,
}

#[derive(Clone)]
pub(crate) struct Version {
    pub(crate) id: u64,
    /// `None` for a delete marker.
    pub(crate) content: Option<Bytes>,
    pub(crate) created_ms: u64,
    /// 0 without a lock.
    pub(crate) locked_until_ms: u64,
    pub(crate) is_governance: bool,
}

/// Body of a success, or status and code of an error.
type Reply = Result<Bytes, (u16, &'static str)>;

const DENIED: (u16, &str) = (403, "AccessDenied");

const NO_LOCK: (u16, &str) = (404, "ObjectLockConfigurationNotFoundError");

impl S3Server {
    /// Returns the prefix `own/` of the bucket.
    pub(crate) fn location(self: &Arc<Self>) -> Location {
        let client = Client::new(Arc::<Self>::clone(self));
        Location::Bucket {
            client: Bucket::new(client, "bucket".to_owned(), "own/".to_owned()),
            authority: "memory:9000".to_owned(),
        }
    }

    pub(crate) fn open(self: &Arc<Self>) -> Arc<dyn BackupStore> {
        self.location().open()
    }
}

impl Contents {
    /// Adds a version or a delete marker. Without `lock`, a version gets the default retention.
    pub(crate) fn add(&mut self, key: &str, content: Option<Bytes>, lock: Option<VersionLock>) {
        let has_default = self.default_days > 0 && content.is_some();
        let lock = lock.or(has_default.then_some(VersionLock {
            is_compliance: !self.is_default_governance,
            until_ms: self.now_ms + self.default_days * 86_400_000,
        }));
        self.last_id += 1;
        let versions = self.objects.entry(key.to_owned()).or_default();
        versions.push(Version {
            id: self.last_id,
            content,
            created_ms: self.now_ms,
            locked_until_ms: lock.map_or(0, |lock| lock.until_ms),
            is_governance: lock.is_some_and(|lock| !lock.is_compliance),
        });
        if !self.has_lock && !self.is_versioned {
            let newest = versions.pop().filter(|one| one.content.is_some());
            *versions = Vec::from_iter(newest);
        }
    }

    fn require(&self, action: &str) -> Reply {
        let is_allowed = !self.denied.contains(action);
        is_allowed.then(Bytes::new).ok_or(DENIED)
    }

    fn respond(&mut self, request: &http::Request<Bytes>) -> Reply {
        let query = request.uri().query().unwrap_or_default();
        let value = |name| query.split('&').find_map(|pair| pair.strip_prefix(name));
        let Some((_, key)) = request.uri().path()[1..].split_once('/') else {
            let prefix = value("prefix=").unwrap_or_default().replace("%2F", "/");
            return match query.split('&').next() {
                Some("object-lock") => self.lock_settings(),
                Some("lifecycle") => self.lifecycle(),
                Some("versions") => self.versions_page(&prefix, value("version-id-marker=")),
                _ => {
                    let after = value("continuation-token=").unwrap_or_default();
                    let is_delimited = value("delimiter=").is_some();
                    Ok(self.page(&prefix, &after.replace("%2F", "/"), is_delimited))
                }
            };
        };
        if let Some(id) = value("versionId=") {
            let id = id.parse().unwrap_or(0);
            return self.respond_for_version(request, key, id, query.starts_with("retention"));
        }
        match *request.method() {
            Method::PUT => {
                let until = request.headers().get("x-amz-object-lock-retain-until-date");
                let until = until.and_then(|until| parse_iso8601(until.to_str().ok()?));
                if until.is_some() {
                    self.require("PutObjectRetention")?;
                }
                let lock = until.map(|until| VersionLock {
                    is_compliance: request.headers()["x-amz-object-lock-mode"] == "COMPLIANCE",
                    until_ms: until.as_millis(),
                });
                self.add(key, Some(request.body().clone()), lock);
            }
            Method::DELETE => self.add(key, None, None),
            _ if self.archived.get(key) == Some(&false) => return Err((403, "InvalidObjectState")),
            _ => return self.current(key).ok_or((404, "NoSuchKey")),
        }
        Ok(Bytes::new())
    }

    fn respond_for_version(
        &mut self,
        request: &http::Request<Bytes>,
        key: &str,
        id: u64,
        is_retention: bool,
    ) -> Reply {
        let action = match (request.method().as_str(), is_retention) {
            ("GET", false) => "GetObjectVersion",
            ("GET", true) => "GetObjectRetention",
            ("PUT", _) => "PutObjectRetention",
            _ => "DeleteObjectVersion",
        };
        let missing = (404, "NoSuchVersion");
        // Like Cairn, the server reports a missing version before it checks the permission to read it.
        if action == "GetObjectVersion" && !self.objects.contains_key(key) {
            return Err(missing);
        }
        self.require(action)?;
        let versions = self.objects.get_mut(key).ok_or(missing)?;
        let index = versions.iter().position(|one| one.id == id);
        let index = index.ok_or(missing)?;
        let until_ms = versions[index].locked_until_ms;
        let mode = mode_name(versions[index].is_governance);
        match action {
            "GetObjectVersion" => return versions[index].content.clone().ok_or(missing),
            // This is the code of Ceph.
            "GetObjectRetention" if until_ms == 0 => return Err(NO_LOCK),
            "GetObjectRetention" => {
                let until = format_iso8601(Timestamp::from_millis(until_ms));
                let fields =
                    format!("<Mode>{mode}</Mode><RetainUntilDate>{until}</RetainUntilDate>");
                return Ok(format!("<Retention>{fields}</Retention>").into());
            }
            "PutObjectRetention" => {
                let document = cairn_s3::xml::Reply::parse(request.body()).document;
                let until = document.find("RetainUntilDate").and_then(parse_iso8601);
                if until_ms > self.now_ms && document.find("Mode") != Some(mode) {
                    return Err(DENIED);
                }
                let later = until.filter(|until| until.as_millis() >= until_ms);
                versions[index].locked_until_ms = later.ok_or(DENIED)?.as_millis();
                versions[index].is_governance = document.find("Mode") == Some("GOVERNANCE");
                self.extensions += 1;
            }
            _ if until_ms > self.now_ms => return Err(DENIED),
            _ => drop(versions.remove(index)),
        }
        Ok(Bytes::new())
    }

    fn current(&self, key: &str) -> Option<Bytes> {
        self.objects.get(key)?.last()?.content.clone()
    }

    fn lifecycle(&self) -> Reply {
        self.require("GetLifecycleConfiguration")?;
        self.rules_fault.map_or(Ok(()), Err)?;
        let missing = (404, "NoSuchLifecycleConfiguration");
        let prefix = self.expiring_prefix.ok_or(missing)?;
        Ok(Bytes::from(format!(
            "<LifecycleConfiguration><Rule><Status>Enabled</Status><Prefix>{prefix}</Prefix>\
             <NoncurrentVersionExpiration/></Rule></LifecycleConfiguration>"
        )))
    }

    fn lock_settings(&self) -> Reply {
        self.require("GetBucketObjectLockConfiguration")?;
        if let Some(fault) = self.settings_fault.or((!self.has_lock).then_some(NO_LOCK)) {
            return Err(fault);
        }
        let mode = mode_name(self.is_default_governance);
        let days = self.default_days;
        Ok(Bytes::from(format!(
            "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>\
             <Mode>{mode}</Mode><Days>{days}</Days></ObjectLockConfiguration>"
        )))
    }

    /// Returns a page of `ListObjectsV2`. A token is the name of the last entry.
    fn page(&self, prefix: &str, after: &str, is_delimited: bool) -> Bytes {
        let entries = self.objects.keys().filter_map(|key| {
            let len = self.current(key)?.len();
            let name = key.strip_prefix(prefix)?;
            let class = if self.archived.contains_key(key) {
                "GLACIER"
            } else {
                "STANDARD"
            };
            let fields = format!("<Size>{len}</Size><StorageClass>{class}</StorageClass>");
            Some(match name.split_once('/').filter(|_| is_delimited) {
                Some((folder, _)) => (format!("{folder}/"), folder_entry(prefix, folder)),
                None => (
                    name.to_owned(),
                    format!("<Contents><Key>{key}</Key>{fields}</Contents>"),
                ),
            })
        });
        let mut entries: BTreeMap<_, _> = entries.filter(|one| one.0.as_str() > after).collect();
        let (next, entry) = entries.pop_first().unwrap_or_default();
        let is_truncated = !entries.is_empty();
        Bytes::from(format!(
            "<ListBucketResult>{entry}<IsTruncated>{is_truncated}</IsTruncated>\
             <NextContinuationToken>{next}</NextContinuationToken></ListBucketResult>"
        ))
    }

    /// Returns a page of `ListObjectVersions`. The version after which it continues must still exist.
    fn versions_page(&self, prefix: &str, after: Option<&str>) -> Reply {
        self.require("ListBucketVersions")?;
        let mut entries: Vec<(u64, String)> = Vec::new();
        for (key, versions) in &self.objects {
            let Some(name) = key.strip_prefix(prefix) else {
                continue;
            };
            for (age, version) in versions.iter().rev().enumerate() {
                let entry = match name.split_once('/') {
                    Some((folder, _)) => folder_entry(prefix, folder),
                    None => version_entry(key, version, age == 0),
                };
                entries.push((version.id, entry));
            }
        }
        entries.dedup_by(|later, earlier| later.1 == earlier.1);
        let position = |after: &str| entries.iter().position(|one| one.0.to_string() == after);
        let index = after.map_or(0, |after| position(after).unwrap() + 1);
        let (id, entry) = entries.get(index).cloned().unwrap_or_default();
        let is_truncated = index + 1 < entries.len();
        Ok(Bytes::from(format!(
            "<ListVersionsResult>{entry}<IsTruncated>{is_truncated}</IsTruncated><NextKeyMarker>key</NextKeyMarker>\
             <NextVersionIdMarker>{id}</NextVersionIdMarker></ListVersionsResult>"
        )))
    }
}

fn mode_name(is_governance: bool) -> &'static str {
    if is_governance {
        "GOVERNANCE"
    } else {
        "COMPLIANCE"
    }
}

fn folder_entry(prefix: &str, folder: &str) -> String {
    format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>")
}

fn version_entry(key: &str, version: &Version, is_latest: bool) -> String {
    let id = version.id;
    let created = format_iso8601(Timestamp::from_millis(version.created_ms));
    let fields = format!(
        "<Key>{key}</Key><VersionId>{id}</VersionId><IsLatest>{is_latest}</IsLatest>\
         <LastModified>{created}</LastModified>"
    );
    match &version.content {
        Some(content) => format!("<Version>{fields}<Size>{}</Size></Version>", content.len()),
        None => format!("<DeleteMarker>{fields}</DeleteMarker>"),
    }
}

impl Transport for S3Server {
    fn send(&self, request: Request, _: usize) -> BoxFuture<'_, Result<Response, Cause>> {
        Box::pin(async move {
            let request = request.into_http(HeaderValue::from_static("memory"))?;
            let mut contents = self.0.lock();
            let mut response = Response::default();
            match contents.respond(&request) {
                Ok(body) => response.body = body,
                Err((status, code)) => {
                    response.status = StatusCode::from_u16(status).unwrap();
                    response.body = format!("<Error><Code>{code}</Code></Error>").into();
                }
            }
            let date = format_http_date(Timestamp::from_millis(contents.now_ms));
            response.headers.insert("date", date.parse().unwrap());
            if contents.is_versioned && request.method() == Method::DELETE {
                let is_marker = HeaderValue::from_static("true");
                response.headers.insert("x-amz-delete-marker", is_marker);
            }
            if contents.has_lock || contents.is_versioned {
                let id = HeaderValue::from_static("1");
                response.headers.insert("x-amz-version-id", id);
            }
            Ok(response)
        })
    }

    fn upload(
        &self,
        _: Request,
        _: u64,
        _: ByteStream,
        _: usize,
    ) -> BoxFuture<'_, Result<Response, Cause>> {
        unreachable!("a place sends no streams")
    }

    fn download(&self, _: Request) -> BoxFuture<'_, Result<http::Response<ByteStream>, Cause>> {
        unreachable!("a place reads no streams")
    }
}
