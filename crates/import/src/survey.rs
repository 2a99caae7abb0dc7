//! Dry run over the versions of a bucket at the source.

use std::collections::BTreeSet;

use cairn_s3_client::{Object, Request, Version};
use cairn_types::etag::ETag;
use cairn_types::import::Proof;
use cairn_types::name::ObjectKey;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http::Method;
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use crate::error::{is_temporary, status_of};
use crate::page::Window;
use crate::proof::allow_mismatch;
use crate::source::Source;
use crate::version::SourceVersion;
use crate::walk::parallel_keys;
use crate::{ImportError, Problem, Server, Skip, Tally};

const TAGS_PERMISSION: &str = "s3:GetObjectTagging";
/// Largest number of versions on a page whose ETag is held against their bytes.
const SAMPLES_MAX: usize = 8;
/// Largest total length of these versions, in bytes.
const SAMPLES_LEN_MAX: u64 = 16 << 20;

/// Effort for one version.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Depth {
    Listing,
    Headers,
    Bytes,
}

/// Findings for one page of a bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {
    /// Versions on the page.
    pub total: Tally,
    /// Time of the newest of them, in milliseconds since 1970.
    #[serde(default)]
    pub newest_ms: u64,
    /// Versions that cannot be carried over.
    pub problems: Vec<Problem>,
    /// Kinds of change that versions will undergo.
    pub notes: BTreeSet<String>,
    /// Key after which the next page starts; `None` on the last page.
    pub next: Option<String>,
}

impl Server {
    /// Examines the versions after a key. If `is_thorough`, that costs a request for each, and a few are read.
    ///
    /// # Errors
    /// The source is unavailable, or refuses the listing.
    pub async fn survey(
        &self,
        bucket: &str,
        after: &str,
        is_thorough: bool,
    ) -> Result<Survey, ImportError> {
        let source = &self.source(bucket);
        let page = source.versions(Window::after(after)).await?;
        let mut survey = Survey {
            next: page.next,
            ..Survey::default()
        };
        let versions: Vec<_> = page.keys.into_values().flatten().collect();
        let mut samples = 0;
        let mut samples_len = 0;
        let checks = versions.into_iter().map(|version| {
            let len = version.len.unwrap_or_default();
            let depth = if !is_thorough {
                Depth::Listing
            } else if samples < SAMPLES_MAX && (1..=SAMPLES_LEN_MAX - samples_len).contains(&len) {
                samples += 1;
                samples_len += len;
                Depth::Bytes
            } else {
                Depth::Headers
            };
            async move { (examine(source, &version, depth).await, version) }.boxed()
        });
        let mut checks = stream::iter(checks).buffered(parallel_keys());
        while let Some((result, version)) = checks.next().await {
            survey.total += Tally::one(version.len);
            survey.newest_ms = survey.newest_ms.max(version.time().as_millis());
            match result {
                Ok(notes) => survey.notes.extend(notes.into_iter().map(str::to_owned)),
                Err(ImportError::Changed) => {}
                Err(error @ (ImportError::Refused(_) | ImportError::Archived)) => {
                    survey.problems.push(Problem {
                        key: version.key,
                        version: Some(version.id),
                        reason: error.to_string(),
                    });
                }
                Err(error) => {
                    return Err(ImportError::Unavailable(format!(
                        "read {:?}: {error}",
                        version.key
                    )));
                }
            }
        }
        Ok(survey)
    }

    /// Checks the rights on the first object of a bucket. Without them, servers omit tags and locks in silence.
    ///
    /// # Errors
    /// `Refused` names the missing permissions.
    pub async fn check_rights(&self, bucket: &str) -> Result<(), ImportError> {
        let source = self.source(bucket);
        let page = source
            .versions(Window {
                limit: 100,
                ..Window::after("")
            })
            .await?;
        let sample = page
            .keys
            .values()
            .flatten()
            .find(|version| version.len.is_some());
        let object = sample.map_or(Object::new(bucket, "key"), |version| source.object(version));
        let read = |setting| object.setting(Method::GET, setting);
        let mut checks = vec![("s3:GetObject", object.head())];
        if !self.skips.contains(&Skip::ObjectTags) {
            checks.push((TAGS_PERMISSION, read("tagging")));
        }
        let lock = Request::bucket(Method::GET, bucket).flag("object-lock");
        if !matches!(rejection(&source, lock).await?, Some(404 | 501)) {
            checks.push(("s3:GetObjectRetention", read("retention")));
            checks.push(("s3:GetObjectLegalHold", read("legal-hold")));
        }
        let mut missing = Vec::new();
        for (action, request) in checks {
            if rejection(&source, request).await? == Some(403) {
                missing.push(action);
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        let remedy = if missing == [TAGS_PERMISSION] {
            format!(" (to go on without tags, {})", Skip::ObjectTags.advice())
        } else {
            String::new()
        };
        Err(ImportError::Refused(format!(
            "the key for the source lacks {} on {bucket}/*{remedy}",
            missing.join(", ")
        )))
    }
}

/// Returns the status with which the source refuses a request.
async fn rejection(source: &Source, request: Request) -> Result<Option<u16>, ImportError> {
    match source.client.send(request).await {
        Err(error) if is_temporary(&error) => Err(error.into()),
        result => Ok(result.err().as_ref().and_then(status_of)),
    }
}

async fn examine(
    source: &Source,
    version: &Version,
    depth: Depth,
) -> Result<Vec<&'static str>, ImportError> {
    ObjectKey::parse(&version.key).map_err(|error| ImportError::Refused(error.to_string()))?;
    let mut notes = Vec::new();
    if version
        .name()
        .is_some_and(|name| name.as_str() != version.id)
    {
        notes.push(
            "version ids that do not have 26 to 36 letters, digits, '.', '_' and '-' are replaced",
        );
    }
    if version.len.is_some() && ETag::parse(&version.etag).is_err() {
        notes.push("ETags that do not have the form of an MD5 are replaced");
    }
    if depth != Depth::Listing && version.len.is_some() {
        let attributes = source.describe(version).await?;
        source.require_readable(version, &attributes).await?;
        let proof = attributes.expected_proof(version);
        if proof == Proof::ETag && depth == Depth::Bytes && !source.skips.contains(&Skip::Etag) {
            check_etag(source, version).await?;
        }
        if proof == Proof::SecondRead {
            notes.push(
                "objects without a checksum and an MD5 at the source are read twice to verify them",
            );
        }
        if attributes.encryption.is_some_and(|mode| mode != "AES256") {
            notes.push("objects with SSE-KMS get the bucket's default encryption, or else SSE-S3");
        }
    }
    Ok(notes)
}

/// Reads a version, and refuses it as its copy would if its ETag only looks like an MD5.
async fn check_etag(source: &Source, version: &Version) -> Result<(), ImportError> {
    let mut body = source
        .read(version, 0..version.len.unwrap_or_default())
        .await?;
    let mut md5 = Md5::new();
    while let Some(bytes) = body.try_next().await? {
        md5.update(&bytes);
    }
    if version.stored_etag().md5() == <[u8; 16]>::from(md5.finalize()) {
        return Ok(());
    }
    allow_mismatch(Skip::Etag, &source.skips)
}
