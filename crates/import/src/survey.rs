//! Dry run over the versions of a bucket at the source.

use std::collections::BTreeSet;

use cairn_s3_client::{Object, Request, Version};
use cairn_types::etag::ETag;
use cairn_types::import::Proof;
use cairn_types::name::ObjectKey;
use futures::{FutureExt, StreamExt, stream};
use http::Method;
use serde::{Deserialize, Serialize};

use crate::error::{is_temporary, status_of};
use crate::page::Window;
use crate::source::Source;
use crate::version::SourceVersion;
use crate::walk::PARALLEL_KEYS;
use crate::{ImportError, Problem, Server, Skip, Tally};

const TAGS_PERMISSION: &str = "s3:GetObjectTagging";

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
    /// Examines the versions after a key. If `is_thorough`, that costs a request for each.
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
        let checks = versions.into_iter().map(|version| {
            async move { (examine(source, &version, is_thorough).await, version) }.boxed()
        });
        let mut checks = stream::iter(checks).buffered(PARALLEL_KEYS);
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
            .await
            .map_err(|error| match error {
                ImportError::Refused(reason) if !reason.contains("--region") => {
                    ImportError::Refused(format!(
                        "cannot list versions (s3:ListBucket, s3:ListBucketVersions): {reason}"
                    ))
                }
                error => error,
            })?;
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
            format!(
                " (to go on without tags, run `cairn admin import start` with {})",
                Skip::ObjectTags
            )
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
    is_thorough: bool,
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
    if is_thorough && version.len.is_some() {
        let attributes = source.describe(version).await?;
        source.require_readable(version, &attributes).await?;
        if attributes.expected_proof(version) == Proof::SecondRead {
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
