//! Comparison of a bucket with a destination, page by page.
//!
//! The first phase looks up each version of the source at the destination, and the second one the reverse. So
//! neither the order of the other server's listing nor the number of a key's versions matters.

mod attributes;

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use cairn_runtime::timer_now;
use cairn_s3_client::{Marker, Version};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::ListedVersion;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};

use crate::error::CopyError;
use crate::link::Link;
use crate::status::destinations;
use crate::{Omission, Replication, ReplicationError, parallel_keys};

/// Time after which a page starts no further listing.
const PAGE_TIMEOUT: Duration = Duration::from_secs(3);

/// Number of differences after which a page starts no further listing.
const PAGE_DIFFERENCES: usize = 500;

/// Number of versions per listing, and the same when their bytes are read.
const LISTING_LEN: u32 = 200;
const CONTENT_LISTING_LEN: u32 = 8;

/// Request for one page of a comparison.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CompareRequest {
    /// Source bucket.
    pub bucket: String,
    /// Name or ARN of the destination; needed if the bucket has several.
    pub destination: Option<String>,
    /// Start of the keys to compare.
    pub prefix: String,
    /// Whether to read and compare all bytes.
    pub content: bool,
    /// Whether the destination must also have the versions that are replicas themselves.
    pub replicas: bool,
    /// `next` of the previous page.
    pub after: Option<String>,
}

/// Page of a comparison.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparePage {
    /// Name of the destination.
    pub destination: String,
    /// Number of the source's versions that this page has compared.
    pub compared: u64,
    /// Numbers of the source's versions that the rules leave out, wholly or in part.
    pub skipped: BTreeMap<Omission, u64>,
    /// At most one difference per version and side.
    pub differences: Vec<Difference>,
    /// Position of the next page; `None` after the last one.
    pub next: Option<String>,
}

/// Version that is not the same on both sides.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    /// Key of the version.
    pub key: String,
    /// Id at the source; for `Extra` and `Order`, at the destination.
    pub version: String,
    /// Aspect that differs.
    pub kind: DifferenceKind,
    /// Explanation for people.
    pub detail: String,
}

/// Aspect in which two sides differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DifferenceKind {
    /// Only the source has the version.
    Missing,
    /// Only the destination has the version.
    Extra,
    /// Another version is the current one at the destination.
    Order,
    /// Length, ETag or bytes.
    Content,
    /// Stored headers or user metadata.
    Metadata,
    /// Keys or values of tags.
    Tags,
    /// Retention or legal hold.
    Lock,
    /// Grants of the ACL.
    Acl,
    /// One side does not return the version.
    Unreadable,
}

impl std::fmt::Display for DifferenceKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(&format!("{self:?}").to_lowercase())
    }
}

/// Result for one version.
enum Verdict {
    /// There is nothing to compare, for example because the version no longer exists.
    Skipped,
    Omitted(Omission),
    Equal,
    Differs(DifferenceKind, String),
}

/// Key and version id after which a phase continues.
#[derive(Serialize, Deserialize)]
enum ComparePosition {
    Source(String, String),
    Destination(String, String),
}

struct Comparison<'a> {
    link: Link,
    request: &'a CompareRequest,
}

impl Replication {
    /// Compares the next versions of a bucket and its destination. Changes nothing. Takes a few seconds, or the
    /// time to read eight objects.
    pub fn compare<'a>(
        &'a self,
        request: &'a CompareRequest,
    ) -> BoxFuture<'a, Result<ComparePage, ReplicationError>> {
        Box::pin(async move {
            let start = ComparePosition::parse(request.after.as_deref());
            let start = start.ok_or_else(|| {
                ReplicationError::Invalid(
                    "the position is not one that a comparison has returned".to_owned(),
                )
            })?;
            let bucket = BucketName::parse(&request.bucket)
                .map_err(|error| ReplicationError::Invalid(error.to_string()))?;
            let (_, batches) = destinations(
                self.services.engine.buckets(),
                &bucket,
                request.destination.as_deref(),
            )
            .await?;
            let [batch] = batches.as_slice() else {
                let names: Vec<_> = batches
                    .into_iter()
                    .map(|batch| batch.consumer.id.name)
                    .collect();
                return Err(ReplicationError::Invalid(format!(
                    "choose one of the destinations {}",
                    names.join(", ")
                )));
            };
            let link = Link::open(&self.services, &batch.consumer, &batch.periods).await?;
            Ok(Comparison { link, request }.page(start).await?)
        })
    }
}

impl ComparePosition {
    fn parse(text: Option<&str>) -> Option<Self> {
        match text {
            Some(text) => serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(text).ok()?).ok(),
            None => Some(Self::Source(String::new(), String::new())),
        }
    }

    fn encode(&self) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).expect("a position has only text"))
    }
}

impl ComparePage {
    fn add(&mut self, key: &str, version: String, verdict: Verdict) {
        if let Verdict::Omitted(omission) = verdict {
            *self.skipped.entry(omission).or_default() += 1;
        } else if let Verdict::Differs(kind, detail) = verdict {
            self.differences.push(Difference {
                key: key.to_owned(),
                version,
                kind,
                detail,
            });
        }
    }
}

impl Comparison<'_> {
    async fn page(&self, mut position: ComparePosition) -> Result<ComparePage, CopyError> {
        let mut page = ComparePage {
            destination: self.link.name.clone(),
            ..ComparePage::default()
        };
        let deadline = timer_now() + PAGE_TIMEOUT;
        while timer_now() < deadline && page.differences.len() < PAGE_DIFFERENCES {
            position = match &position {
                ComparePosition::Source(key, id) => self.list_source(key, id, &mut page).await?,
                ComparePosition::Destination(key, id) => {
                    match self.list_destination(key, id, &mut page).await? {
                        Some(next) => next,
                        None => return Ok(page),
                    }
                }
            };
        }
        page.next = Some(position.encode());
        Ok(page)
    }

    async fn list_source(
        &self,
        key: &str,
        id: &str,
        page: &mut ComparePage,
    ) -> Result<ComparePosition, CopyError> {
        let limit = if self.request.content {
            CONTENT_LISTING_LEN
        } else {
            LISTING_LEN
        };
        let listing = self
            .link
            .source
            .list(
                &self.request.prefix,
                (key, NamedVersion::parse(id).ok()),
                limit,
            )
            .await?;
        let checks = listing
            .versions
            .iter()
            .map(|listed| self.check_original(listed).boxed())
            .collect();
        let verdicts = run_checks(checks).await?;
        for (listed, verdict) in listing.versions.iter().zip(verdicts) {
            page.compared += u64::from(matches!(
                verdict,
                Verdict::Equal | Verdict::Differs(..) | Verdict::Omitted(Omission::Acl)
            ));
            page.add(
                listed.key.as_str(),
                NamedVersion::of(listed.version, listed.is_null).to_string(),
                verdict,
            );
        }
        Ok(match listing.next {
            Some((key, id)) => ComparePosition::Source(key, id.map_or_default(|id| id.to_string())),
            None => ComparePosition::Destination(String::new(), String::new()),
        })
    }

    async fn list_destination(
        &self,
        key: &str,
        id: &str,
        page: &mut ComparePage,
    ) -> Result<Option<ComparePosition>, CopyError> {
        let after = Marker {
            version: id.to_owned(),
            ..Marker::after(key)
        };
        let prefix = &self.request.prefix;
        let listing = self.link.list(prefix, &after, LISTING_LEN).await?;
        if listing.next == Some(after) {
            return Err(CopyError::Unavailable(
                "the listing of the destination does not advance".to_owned(),
            ));
        }
        let checks = listing
            .versions
            .iter()
            .map(|listed| self.check_copy(listed).boxed())
            .collect();
        let verdicts = run_checks(checks).await?;
        for (listed, verdict) in listing.versions.into_iter().zip(verdicts) {
            page.add(&listed.key, listed.id, verdict);
        }
        Ok(listing
            .next
            .map(|next| ComparePosition::Destination(next.key, next.version)))
    }

    async fn check_original(&self, listed: &ListedVersion) -> Result<Verdict, CopyError> {
        let link = &self.link;
        let key = &listed.key;
        let version = link
            .source
            .version(key, listed.version, listed.is_null)
            .await?;
        let Some(version) = version else {
            return Ok(Verdict::Skipped);
        };
        let rule = match link.rules.of_version(key, version.object.as_deref()) {
            Ok(rule) => rule,
            Err(omission) => return Ok(Verdict::Omitted(omission)),
        };
        let copy = version.state.copy(&link.name);
        if let Some(id) = link.remote_id(version.id, copy)
            && let Some(found) = link.head(key, &id, version.object.as_deref()).await?
        {
            return match &version.object {
                Some(object) => Box::pin(self.check_attributes(object, rule, &id, &found)).await,
                None if found.is_empty() => Ok(Verdict::Equal),
                None => Ok(Verdict::Differs(
                    DifferenceKind::Content,
                    "the copy of a delete marker is an object".to_owned(),
                )),
            };
        }
        if version.state.origin.is_replicated() && !self.request.replicas {
            return Ok(Verdict::Omitted(Omission::Replica));
        }
        if link.has_copy_without_id(&version) {
            return Ok(Verdict::Skipped);
        }
        let detail = copy.map_or("it has not been sent", |copy| {
            copy.failure.as_deref().unwrap_or("its copy was deleted")
        });
        Ok(Verdict::Differs(DifferenceKind::Missing, detail.to_owned()))
    }

    async fn check_copy(&self, copy: &Version) -> Result<Verdict, CopyError> {
        let link = &self.link;
        let is_unversioned_folder =
            copy.id == "null" && copy.len == Some(0) && copy.key.ends_with('/');
        if is_unversioned_folder || link.rules.of_key(&copy.key).is_empty() {
            return Ok(Verdict::Skipped);
        }
        let original = match ObjectKey::parse(&copy.key) {
            Ok(key) if copy.id == "null" && link.capabilities.is_native => {
                link.replica_of_null_version(&key).await?
            }
            Ok(key) => link.original(&key, &copy.id).await?,
            Err(_) => None,
        };
        let Some(original) = original else {
            let detail = copy
                .len
                .map_or_else(|| "delete marker".to_owned(), |len| format!("{len} bytes"));
            return Ok(Verdict::Differs(DifferenceKind::Extra, detail));
        };
        // A native destination orders by id. If the source's current version is missing, that is reported already.
        if copy.is_latest
            && !original.is_latest
            && !link.capabilities.is_native
            && let Some(current) = link.source.list_key(&original.key, None).await?.0.first()
            && let Some(id) = link.remote_id(current.version, link.copy_of(current))
            && link.head(&original.key, &id, None).await?.is_some()
        {
            return Ok(Verdict::Differs(
                DifferenceKind::Order,
                format!("version {id} should be the current one"),
            ));
        }
        Ok(Verdict::Equal)
    }
}

/// Returns the verdicts in order. An error that concerns only one version does not end the comparison.
async fn run_checks(
    checks: Vec<BoxFuture<'_, Result<Verdict, CopyError>>>,
) -> Result<Vec<Verdict>, CopyError> {
    let results = futures::stream::iter(checks).buffered(parallel_keys());
    let verdicts = results.map(|result| match result {
        Err(CopyError::Refused(reason) | CopyError::Doubtful(reason)) => {
            Ok(Verdict::Differs(DifferenceKind::Unreadable, reason))
        }
        Err(CopyError::Unfinished) => Ok(Verdict::Skipped),
        result => result,
    });
    verdicts.try_collect().boxed().await
}
